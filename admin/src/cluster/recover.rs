//! `sordini cluster recover`: unclean elections for partitions that have lost their majority.

use crate::cluster::visibility::Visibility;
use crate::confirm::Deferred;
use crate::connect::BrokerArg;
use crate::output::{Progress, count, json_text, print, remark, size, story, table, visible, warn};
use anyhow::{Result, bail, ensure};
use clap::Args;
use serde_json::{Value, json};
use sordini_client::group_offsets::Offsets;
use sordini_client::host::{Instant, sleep};
use sordini_client::{Cluster, RETRY_BACKOFF, check_code, group_offsets};
use sordini_wire::error::ErrorCode;
use sordini_wire::message::describe_cluster::DescribeClusterRequest;
use sordini_wire::message::describe_log_dirs::DescribeLogDirsRequest;
use sordini_wire::message::elect_leaders::{ElectLeadersRequest, TopicPartitions};
use sordini_wire::message::metadata::MetadataResponsePartition;
use sordini_wire::message::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use sordini_wire::primitive::Str;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// ElectLeaders' election type.
const UNCLEAN: i8 = 1;
/// How long a node repeats the request to the controller, and a little more.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(15);
/// A node that has just died is listed for 9 s.
const GROUPS_TIMEOUT: Duration = Duration::from_secs(10);
/// An election skips twice as many leader epochs, so this far back lies between the two histories.
const SKIPPED_EPOCHS: i32 = 512;

pub const EXAMPLES: &str = "\
Examples:
  sordini cluster recover                              list the partitions without a leader
  sordini cluster recover --stopped 4,5 --execute      continue them without nodes 4 and 5
  sordini cluster recover --topic orders --partition 3 --stopped 4 --execute

This gives up acknowledged records. If a stopped node can be started with its data, start it.";

/// `sordini cluster recover`
#[derive(Args, Debug)]
pub struct RecoverArgs {
    /// Only this topic [default: all]
    #[arg(long)]
    topic: Option<String>,
    /// Only this partition of the topic
    #[arg(long, requires = "topic")]
    partition: Option<i32>,
    /// Confirm that these nodes are stopped. Their replicas are deleted when they return
    #[arg(long, value_name = "NODES", value_delimiter = ',')]
    stopped: Vec<i32>,
    #[command(flatten)]
    mode: Deferred,
    /// Print the partitions as JSON, after an election with the offsets at which they continue
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

type Partitions = BTreeMap<(Str, i32), MetadataResponsePartition>;
/// The node and the size of each partition's running replicas.
type Copies = BTreeMap<(Str, i32), Vec<(i32, u64)>>;
/// The log end offset of each partition.
type Ends = BTreeMap<(Str, i32), i64>;

/// Runs the command.
pub fn run(args: &RecoverArgs) -> Result<()> {
    let mut cluster = args.mode.connect(&args.broker, "hold unclean elections")?;
    if args.mode.executes() {
        cluster.with_retries(args.broker.timeout(), require_controller)?;
    } else if let Err(error) = require_controller(&mut cluster) {
        warn(&story(&error));
    }
    let mut offline = selected(&mut cluster, args)?;
    offline.retain(|_, partition| partition.leader_id < 0);
    let (copies, mut ends) = (copies(&mut cluster, &offline)?, Ends::new());
    let seen = if args.topic.is_some() { Visibility::All } else { Visibility::of(&mut cluster) };
    let done = match (offline.is_empty(), seen) {
        (true, Visibility::All) => {
            remark(args.json, "every partition has a leader; there is nothing to recover\n")
        }
        (true, _) => remark(args.json, "every partition that you may describe has a leader\n"),
        (false, _) => recover(&mut cluster, args, (&offline, &copies), &mut ends),
    };
    if args.json {
        let row = |(place, partition): (&(Str, i32), &MetadataResponsePartition)| {
            let running = copies.get(place).into_iter().flatten();
            let running = running.map(|(node, bytes)| json!({ "node": node, "bytes": bytes }));
            json!({ "topic": &*place.0, "partition": place.1, "down": partition.offline_replicas,
                    "running_copies": Vec::from_iter(running), "continues_at": ends.get(place) })
        };
        print(&json_text(Value::from_iter(offline.iter().map(row))))?;
    }
    seen.warn();
    done
}

/// Metadata cannot tell: without a controller, it names another node.
fn require_controller(cluster: &mut Cluster) -> Result<()> {
    if cluster.version::<DescribeClusterRequest>().is_err()
        || cluster.call(&DescribeClusterRequest::default())?.controller_id >= 0
    {
        return Ok(());
    }
    let why = "there is no metadata quorum; start a majority of the nodes, or see docs/recovery.md";
    check_code(ErrorCode::NOT_CONTROLLER.0, Some(why), || "hold an unclean election".to_owned())
}

fn recover(
    cluster: &mut Cluster,
    args: &RecoverArgs,
    (offline, copies): (&Partitions, &Copies),
    ends: &mut Ends,
) -> Result<()> {
    let say = |text: &str| remark(args.json, text);
    say(&plan(offline, copies))?;
    let down: BTreeSet<i32> = offline.values().flat_map(|p| p.offline_replicas.clone()).collect();
    let confirmation = match down.is_empty() {
        true => "--execute".to_owned(),
        false => format!("--stopped {} --execute", list(down.iter().copied())),
    };
    if !args.mode.executes() {
        return say(&format!("\nnothing was changed; to proceed, add {confirmation}\n"));
    }
    ensure!(
        down.iter().all(|node| args.stopped.contains(node)),
        "a node that is only cut off would go on acknowledging records that are then lost. Make \
         sure that the nodes that are down are stopped, and confirm it with {confirmation}"
    );
    // Afterwards, consumers commit offsets of new records.
    let groups = committed(cluster);
    let elected = request(cluster, offline, &args.stopped)?;
    *ends = wait_for_leaders(cluster, args, &elected)?;
    say(&outcome(ends, offline.len() - elected.len()))?;
    say(&groups_ahead(&groups, ends))
}

/// The partitions that the arguments name.
fn selected(cluster: &mut Cluster, args: &RecoverArgs) -> Result<Partitions> {
    let names = args.topic.as_deref().map(|name| vec![Str::from(name)]);
    let mut all = Partitions::new();
    for topic in cluster.metadata(names, false)?.topics {
        let name = topic.name.unwrap_or_default();
        check_code(topic.error_code, None, || format!("describe topic {name}"))?;
        all.extend(topic.partitions.into_iter().map(|p| ((name.clone(), p.partition_index), p)));
    }
    if let (Some(topic), Some(wanted)) = (&args.topic, args.partition) {
        all.retain(|(_, index), _| *index == wanted);
        ensure!(!all.is_empty(), "topic {topic} has no partition {wanted}");
    }
    Ok(all)
}

fn list(nodes: impl Iterator<Item = i32>) -> String {
    let nodes: Vec<String> = nodes.map(|node| node.to_string()).collect();
    if nodes.is_empty() { "-".to_owned() } else { nodes.join(",") }
}

/// The running nodes that store records of each partition. A node with a new disk has none.
fn copies(cluster: &mut Cluster, offline: &Partitions) -> Result<Copies> {
    let running = |p: &MetadataResponsePartition| {
        let nodes = p.replica_nodes.iter().filter(|node| !p.offline_replicas.contains(node));
        nodes.copied().collect::<Vec<_>>()
    };
    let mut copies = Copies::new();
    for node in offline.values().flat_map(running).collect::<BTreeSet<_>>() {
        let request = DescribeLogDirsRequest { topics: None, ..Default::default() };
        let response = cluster.broker(node)?.call(&request)?;
        check_code(response.error_code, None, || format!("list the replicas of node {node}"))?;
        for topic in response.results.into_iter().flat_map(|directory| directory.topics) {
            for stored in topic.partitions.iter().filter(|stored| stored.partition_size > 0) {
                let copy = (node, stored.partition_size as u64);
                copies.entry((topic.name.clone(), stored.partition_index)).or_default().push(copy);
            }
        }
    }
    Ok(copies)
}

fn plan(offline: &Partitions, copies: &Copies) -> String {
    let row = |(place @ (topic, index), partition): (&(Str, i32), &MetadataResponsePartition)| {
        let (running, effect) = match copies.get(place) {
            None => ("-".to_owned(), "starts empty: all records are lost, unless tiered"),
            Some(copies) => {
                let copies =
                    copies.iter().map(|(node, bytes)| format!("{node} ({})", size(*bytes)));
                (Vec::from_iter(copies).join(", "), "keeps the most complete of these copies")
            }
        };
        let down = list(partition.offline_replicas.iter().copied());
        vec![format!("{topic}-{index}"), down, running, effect.to_owned()]
    };
    let rows: Vec<_> = offline.iter().map(row).collect();
    table(&["partition", "down", "running copies", "effect"], &rows)
}

/// Requests the elections. Returns the partitions that need one.
fn request(
    cluster: &mut Cluster,
    offline: &Partitions,
    stopped: &[i32],
) -> Result<BTreeSet<(Str, i32)>> {
    let mut topics = BTreeMap::<Str, Vec<i32>>::new();
    for (topic, index) in offline.keys() {
        topics.entry(topic.clone()).or_default().push(*index);
    }
    let topic = |(topic, partitions)| TopicPartitions { topic, partitions, ..Default::default() };
    let mut request = ElectLeadersRequest {
        election_type: UNCLEAN,
        topic_partitions: Some(topics.into_iter().map(topic).collect()),
        ..Default::default()
    };
    request.confirm_stopped(stopped.iter().copied());
    let response = cluster.call_controller(&request)?;
    check_code(response.error_code, None, || "hold an unclean election".to_owned())?;
    let mut elected = BTreeSet::new();
    for topic in response.replica_election_results {
        for result in topic.partition_result {
            if result.error_code != ErrorCode::ELECTION_NOT_NEEDED.0 {
                check_code(result.error_code, result.error_message.as_deref(), || {
                    format!("elect a leader for {}-{}", topic.topic, result.partition_id)
                })?;
                elected.insert((topic.topic.clone(), result.partition_id));
            }
        }
    }
    Ok(elected)
}

fn wait_for_leaders(
    cluster: &mut Cluster,
    args: &RecoverArgs,
    elected: &BTreeSet<(Str, i32)>,
) -> Result<Ends> {
    let (mut ends, mut progress) =
        (Ends::new(), Progress::pieces(elected.len() as u64, "elections"));
    let deadline = Instant::now() + ELECTION_TIMEOUT + args.broker.timeout();
    while let Some((topic, index)) = elected.iter().find(|place| !ends.contains_key(*place)) {
        if Instant::now() > deadline {
            bail!(
                "{topic}-{index} still has no leader; {} of {} were recovered. See the log of the \
                 controller, and repeat the command",
                ends.len(),
                count(elected.len() as u64, "partition")
            );
        }
        sleep(RETRY_BACKOFF);
        let mut led = selected(cluster, args)?;
        led.retain(|at, p| p.leader_id >= 0 && elected.contains(at) && !ends.contains_key(at));
        for (place, partition) in led {
            let end = surviving_end(cluster, &place.0, &partition)?;
            ends.extend(end.map(|end| (place, end)));
        }
        progress.set(ends.len() as u64);
    }
    Ok(ends)
}

/// Where the log ended at the election, whatever was produced since. None until its leader serves.
fn surviving_end(
    cluster: &mut Cluster,
    topic: &Str,
    of: &MetadataResponsePartition,
) -> Result<Option<i64>> {
    let (partition, leader_epoch) = (of.partition_index, (of.leader_epoch - SKIPPED_EPOCHS).max(0));
    let partitions =
        vec![OffsetForLeaderPartition { partition, leader_epoch, ..Default::default() }];
    let topics =
        vec![OffsetForLeaderTopic { topic: topic.clone(), partitions, ..Default::default() }];
    // With a replica ID, a mirror's copy too responds from its own epochs.
    let request =
        OffsetForLeaderEpochRequest { replica_id: of.leader_id, topics, ..Default::default() };
    let response = cluster.broker(of.leader_id)?.call(&request)?;
    let mut ends = response.topics.iter().flat_map(|topic| &topic.partitions);
    Ok(ends.find(|end| end.error_code == 0).map(|end| end.end_offset.max(0)))
}

fn outcome(ends: &Ends, not_needed: usize) -> String {
    let mut text = String::from("\n");
    for ((topic, index), end) in ends {
        text += &format!("{topic}-{index} continues at offset {end}");
        text += match &**topic {
            "__consumer_offsets" => "; groups may read records again\n",
            "__transaction_state" => {
                "; restart transactional producers, and look for hanging transactions in the log\n"
            }
            _ => "; any acknowledged records from there on are lost\n",
        };
    }
    if !ends.is_empty() {
        text += "Each has a single copy until its new replicas have caught up.\n\
                 A backup may have the lost records: set it aside before the next backup.\n";
    }
    if not_needed > 0 {
        let partitions = count(not_needed as u64, "partition");
        text +=
            &format!("{partitions} with a running majority did not need an unclean election.\n");
    }
    text
}

/// The offsets of the groups that have a coordinator. A failure must not prevent the recovery.
fn committed(cluster: &mut Cluster) -> BTreeMap<Str, Offsets> {
    let mut read = || {
        let groups = crate::group::all(cluster, GROUPS_TIMEOUT)?;
        groups.missing.iter().for_each(|why| eprintln!("warning: {}", visible(why)));
        let names = groups.found.into_iter().map(|group| group.group_id);
        let all = group_offsets::committed(cluster, names.collect(), GROUPS_TIMEOUT)?.into_iter();
        all.map(|(group, offsets)| Ok((group, offsets?))).collect::<Result<_>>()
    };
    read().unwrap_or_else(|error| {
        eprintln!("warning: cannot check the offsets of consumer groups: {}", story(&error));
        BTreeMap::new()
    })
}

/// The groups that have consumed records which are gone, and would skip the ones that replace them.
fn groups_ahead(groups: &BTreeMap<Str, Offsets>, ends: &Ends) -> String {
    let mut text = String::new();
    for (group, offsets) in groups {
        let group = visible(group);
        for (place @ (topic, index), committed) in offsets {
            if let Some(end) = ends.get(place).filter(|end| **end < committed.offset) {
                text += &format!(
                    "group {group} had reached offset {} of {topic}-{index}, so at least {} are \
                     lost. Unless its consumers go back by themselves, it skips as many new ones; \
                     see `sordini group reset`\n",
                    committed.offset,
                    count((committed.offset - end) as u64, "record")
                );
            }
        }
    }
    text
}
