//! `sordini cluster elect`: preferred leader elections.

use crate::cluster::visibility::Visibility;
use crate::connect::BrokerArg;
use crate::output::{complete, count, listing, story};
use crate::topic::{Selection, selection, selects};
use anyhow::Result;
use clap::Args;
use serde_json::json;
use sordini_client::admin::{describe_topic, describe_topics};
use sordini_client::host::{Instant, sleep};
use sordini_client::{Cluster, ErrorCode, Partition, check_code};
use sordini_wire::message::elect_leaders::{ElectLeadersRequest, TopicPartitions};
use sordini_wire::primitive::Str;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The most partitions that one sentence names.
const NAMED_MAX: usize = 10;
/// About the longest that a transfer takes with slow disks.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const NOT_TAKEN: &str =
    "the preferred replica was not seen to take over. Try again, or see `sordini cluster check`";

/// The partitions whose election has failed, by error code and message.
type Refusals = BTreeMap<(i16, Option<Str>), Vec<String>>;

pub const EXAMPLES: &str = "\
Examples:
  sordini cluster elect --dry-run                 the partitions that another replica leads
  sordini cluster elect --topic orders:0

The preferred leader is the first replica. It must be in sync, so no record is lost. For unclean
elections, see `sordini cluster recover`.";

/// `sordini cluster elect`
#[derive(Args, Debug)]
pub struct ElectArgs {
    /// Topic, optionally with partitions as in orders:0,3; may be repeated [default: all]
    #[arg(long = "topic", value_name = "TOPIC[:PARTITIONS]", value_parser = selection)]
    topics: Vec<Selection>,
    /// Only show the partitions
    #[arg(long)]
    dry_run: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// Runs the command.
pub fn run(args: &ElectArgs) -> Result<()> {
    let (cluster, wait) = (&mut args.broker.connect()?, args.broker.timeout());
    for (name, some) in &args.topics {
        describe_topic(cluster, name, false)?.select_partitions(some)?;
    }
    let (mut rows, mut topics, mut missing) = (BTreeMap::new(), Vec::new(), Vec::new());
    for topic in describe_topics(cluster)? {
        let (mut partitions, mut behind) = (Vec::new(), Vec::new());
        for Partition { index, leader, replicas, in_sync, .. } in &topic.partitions {
            let Some(preferred) = replicas.first().filter(|first| *first != leader) else {
                continue;
            };
            if args.topics.is_empty() || selects(&args.topics, &topic.name, *index) {
                let is_ready = *leader >= 0 && in_sync.contains(preferred);
                let list = if is_ready { &mut partitions } else { &mut behind };
                list.push(*index);
                let row = json!({ "topic": &*topic.name, "partition": index, "leader": leader,
                                  "preferred": preferred,
                                  "result": if is_ready { "possible" } else { "unavailable" } });
                rows.insert((topic.name.clone(), *index), row);
            }
        }
        if !behind.is_empty() && !args.dry_run {
            let which = topic.name_partitions(&behind);
            missing.push(format!("the preferred leader is not in sync for {which}"));
        }
        if !partitions.is_empty() {
            topics.push(TopicPartitions { topic: topic.name, partitions, ..Default::default() });
        }
    }
    let mut elected = 0;
    if !args.dry_run && !topics.is_empty() {
        let request = ElectLeadersRequest { topic_partitions: Some(topics), ..Default::default() };
        let response = cluster.with_retries(wait, |cluster| {
            let response = cluster.call_controller(&request)?;
            check_code(response.error_code, None, || "elect leaders".into()).map(|()| response)
        })?;
        let (mut refused, mut pending) = (Refusals::new(), BTreeSet::new());
        for topic in response.replica_election_results {
            for one in topic.partition_result {
                let Some(row) = rows.get_mut(&(topic.topic.clone(), one.partition_id)) else {
                    continue;
                };
                if [0, ErrorCode::ELECTION_NOT_NEEDED.0].contains(&one.error_code) {
                    (row["result"], elected) = (json!("elected"), elected + 1);
                    pending.insert((topic.topic.clone(), one.partition_id));
                } else {
                    row["result"] = json!("failed");
                    let names = refused.entry((one.error_code, one.error_message)).or_default();
                    names.push(format!("{}-{}", topic.topic, one.partition_id));
                }
            }
        }
        await_leaders(cluster, &mut pending, wait.min(TRANSFER_TIMEOUT));
        for ((topic, index), row) in rows.iter_mut().filter(|(key, _)| pending.contains(*key)) {
            (row["result"], elected) = (json!("failed"), elected - 1);
            let cause = (ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE.0, Some(Str::of(NOT_TAKEN)));
            refused.entry(cause).or_default().push(format!("{topic}-{index}"));
        }
        missing.extend(explain(&refused));
    }
    let columns = ["topic", "partition", "leader", "preferred", "result"];
    listing(args.json, &columns, &Vec::from_iter(rows.into_values()))?;
    if !args.dry_run {
        eprintln!("elected {}", count(elected, "preferred leader"));
    }
    if args.topics.is_empty() {
        Visibility::of(cluster).warn();
    }
    complete(missing)
}

/// The response only says that the elections have begun. Removes the partitions that get their
/// preferred leader, until none has for `patience`.
fn await_leaders(cluster: &mut Cluster, pending: &mut BTreeSet<(Str, i32)>, patience: Duration) {
    let (mut advanced_at, mut pause) = (Instant::now(), POLL_INTERVAL);
    while !pending.is_empty() {
        sleep(pause);
        pause = (2 * pause).min(10 * POLL_INTERVAL);
        // What cannot be described stays unconfirmed.
        for topic in cluster.with_retries(patience, describe_topics).unwrap_or_default() {
            for one in topic.partitions.iter().filter(|p| p.replicas.first() == Some(&p.leader)) {
                if pending.remove(&(topic.name.clone(), one.index)) {
                    advanced_at = Instant::now();
                }
            }
        }
        if advanced_at.elapsed() >= patience {
            break;
        }
    }
}

/// One sentence for each cause.
fn explain(refused: &Refusals) -> Vec<String> {
    let errors = refused.iter().filter_map(|((code, message), names)| {
        let (named, rest) = names.split_at(names.len().min(NAMED_MAX));
        let more =
            if rest.is_empty() { String::new() } else { format!(" and {} more", rest.len()) };
        let what = || format!("elect a leader for {}{more}", named.join(", "));
        check_code(*code, message.as_deref(), what).err()
    });
    errors.map(|error| story(&error)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_is_named_once() {
        let cause = |text: &str| (ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE.0, Some(text.into()));
        let names = |count: usize| Vec::from_iter((0..count).map(|index| format!("t-{index}")));
        let said = explain(&Refusals::from([(cause("a"), names(1)), (cause("b"), names(12))]));
        assert_eq!(said.len(), 2);
        assert!(said[0].starts_with("cannot elect a leader for t-0: a "), "{said:?}");
        assert!(said[1].contains("t-8, t-9 and 2 more: b "), "{said:?}");
    }
}
