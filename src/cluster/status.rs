//! `sordini cluster`: which nodes there are, what they lead and hold, and what is amiss.

use crate::cli::BrokerArg;
use crate::output::{count, print, table};
use anyhow::Result;
use clap::Args;
use serde_json::{Value, json};
use sordini_client::RETRY_BACKOFF;
use sordini_client::check_code;
use sordini_client::is_disconnected;
use sordini_client::is_retriable;
use sordini_wire::message::describe_cluster::DescribeClusterRequest;
use sordini_wire::message::describe_quorum::{
    DescribeQuorumPartition, DescribeQuorumRequest, DescribeQuorumTopic, QuorumPartition,
};
use sordini_wire::message::list_partition_reassignments::ListPartitionReassignmentsRequest;
use sordini_wire::message::metadata::MetadataResponsePartition;
use sordini_wire::primitive::Str;
use std::collections::BTreeMap;
use std::thread::sleep;
use std::time::Instant;

/// Kafka's name of the log that all nodes vote on.
const METADATA_TOPIC: &str = "__cluster_metadata";

/// `sordini cluster`
#[derive(Args, Debug)]
pub struct StatusArgs {
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// What a node has.
#[derive(Clone, Debug, Default)]
struct Node {
    address: Option<String>,
    rack: Option<String>,
    leads: u64,
    replicas: u64,
    /// Replicas that lack something.
    behind: u64,
    /// What it does with the metadata log.
    role: &'static str,
    /// Records of the metadata log that it lacks.
    lag: Option<i64>,
}

/// What is amiss with partitions.
#[derive(Clone, Copy, Debug, Default)]
struct Amiss {
    without_leader: u64,
    incomplete: u64,
    moving: u64,
}

/// Runs the command. A cluster that is looked at may just be electing somebody.
pub fn run(args: &StatusArgs) -> Result<()> {
    let until = Instant::now() + args.broker.timeout();
    loop {
        match look(args) {
            Err(why) if (is_disconnected(&why) || is_retriable(&why)) && Instant::now() < until => {
                sleep(RETRY_BACKOFF);
            }
            done => return done,
        }
    }
}

fn look(args: &StatusArgs) -> Result<()> {
    let mut cluster = args.broker.connect()?;
    let described = cluster.call(&DescribeClusterRequest::default())?;
    let what = || "describe the cluster".to_owned();
    check_code(described.error_code, described.error_message.as_deref(), what)?;
    let mut nodes = BTreeMap::<i32, Node>::new();
    for broker in &described.brokers {
        let node = nodes.entry(broker.broker_id).or_default();
        node.address = Some(format!("{}:{}", broker.host, broker.port));
        node.rack = broker.rack.as_deref().map(str::to_owned);
    }
    let mut amiss = Amiss::default();
    for topic in cluster.metadata(None, false)?.topics {
        topic.partitions.iter().for_each(|partition| add(&mut nodes, &mut amiss, partition));
    }
    let partitions = vec![DescribeQuorumPartition::default()];
    let topic_name = Str::from(METADATA_TOPIC);
    let topic = DescribeQuorumTopic { topic_name, partitions, ..DescribeQuorumTopic::default() };
    let request = DescribeQuorumRequest { topics: vec![topic], ..Default::default() };
    let quorum = cluster.call_controller(&request)?;
    check_code(quorum.error_code, quorum.error_message.as_deref(), what)?;
    quorum.topics.iter().flat_map(|t| &t.partitions).for_each(|p| vote(&mut nodes, p));
    let moves = cluster.call_controller(&ListPartitionReassignmentsRequest::default())?;
    check_code(moves.error_code, moves.error_message.as_deref(), what)?;
    amiss.moving = moves.topics.iter().map(|topic| topic.partitions.len() as u64).sum();
    if args.json {
        let shown = json!({
            "cluster": &*described.cluster_id,
            "controller": described.controller_id,
            "nodes": nodes.iter().map(|(id, node)| as_json(*id, node)).collect::<Vec<_>>(),
            "partitions": { "without_leader": amiss.without_leader,
                            "incomplete": amiss.incomplete, "moving": amiss.moving },
        });
        return Ok(print(&format!("{}\n", serde_json::to_string_pretty(&shown)?))?);
    }
    Ok(print(&text(&described.cluster_id, &nodes, amiss))?)
}

fn add(nodes: &mut BTreeMap<i32, Node>, amiss: &mut Amiss, of: &MetadataResponsePartition) {
    match of.leader_id {
        -1 => amiss.without_leader += 1,
        leader => nodes.entry(leader).or_default().leads += 1,
    }
    amiss.incomplete += u64::from(of.isr_nodes.len() < of.replica_nodes.len());
    for id in &of.replica_nodes {
        let node = nodes.entry(*id).or_default();
        node.replicas += 1;
        node.behind += u64::from(!of.isr_nodes.contains(id));
    }
}

fn vote(nodes: &mut BTreeMap<i32, Node>, of: &QuorumPartition) {
    let voters = of.current_voters.iter().map(|replica| (replica, "votes"));
    let observers = of.observers.iter().map(|replica| (replica, "listens"));
    for (replica, role) in voters.chain(observers) {
        let node = nodes.entry(replica.replica_id).or_default();
        node.role = if replica.replica_id == of.leader_id { "controls" } else { role };
        let end = replica.log_end_offset;
        node.lag = (end >= 0).then(|| (of.high_watermark - end).max(0));
    }
}

fn as_json(id: i32, node: &Node) -> Value {
    json!({ "id": id, "address": node.address, "rack": node.rack, "leads": node.leads,
            "replicas": node.replicas, "behind": node.behind, "metadata": node.role,
            "metadata_lag": node.lag })
}

fn text(id: &str, nodes: &BTreeMap<i32, Node>, amiss: Amiss) -> String {
    let row = |(id, node): (&i32, &Node)| {
        vec![
            id.to_string(),
            node.address.clone().unwrap_or_else(|| "gone".to_owned()),
            node.rack.clone().unwrap_or_else(|| "-".to_owned()),
            node.leads.to_string(),
            node.replicas.to_string(),
            node.behind.to_string(),
            node.role.to_owned(),
            node.lag.map_or_else(|| "-".to_owned(), |lag| lag.to_string()),
        ]
    };
    let rows: Vec<Vec<String>> = nodes.iter().map(row).collect();
    let headings = ["node", "address", "rack", "leads", "replicas", "behind", "metadata", "lag"];
    let mut text = format!("cluster {id}\n\n{}", table(&headings, &rows));
    let Amiss { without_leader, incomplete, moving } = amiss;
    let all = [
        (without_leader, "without a leader"),
        (incomplete, "under-replicated"),
        (moving, "being reassigned"),
    ];
    for (number, what) in all.into_iter().filter(|(number, _)| *number > 0) {
        text.push_str(&format!("\n{} {what}", count(number, "partition")));
    }
    if !text.ends_with('\n') {
        text.push('\n');
    }
    text
}
