//! `sordini reassignment`: moves that the operator chooses.

use super::features::is_sordini;
use super::resize::survey::{self, Move, Survey};
use super::resize::{self, MoveArgs};
use crate::confirm::{self, Confirm};
use crate::connect::BrokerArg;
use crate::output::{cell, count, json_text, listing, print, size, table, warn};
use crate::topic::{Selection, selection, selects};
use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand};
use serde::Deserialize;
use serde_json::{Value, json};
use sordini_client::{Cluster, Str, check_code};
use sordini_core::metadata::NodeId;
use sordini_wire::message::list_partition_reassignments::ListPartitionReassignmentsRequest;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

const COLUMNS: [&str; 5] = ["topic", "partition", "replicas", "adding", "removing"];

/// What to do with reassignments.
#[derive(Debug, Subcommand)]
pub enum ReassignmentCommand {
    /// Move partitions to the given nodes, and watch until they are there
    #[command(after_help = START_EXAMPLES)]
    Start(StartArgs),
    /// List the reassignments in progress, with the most bytes left first
    #[command(after_help = "Examples:\n  sordini reassignment list")]
    List {
        /// Print JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        broker: BrokerArg,
    },
    /// Cancel reassignments: the partitions keep their old replicas, and new copies are deleted
    #[command(after_help = "Examples:\n  sordini reassignment cancel --topic orders:0 --yes")]
    Cancel {
        /// Topic, optionally with partitions as in orders:0,3; may be repeated [default: all]
        #[arg(long = "topic", value_name = "TOPIC[:PARTITIONS]", value_parser = selection)]
        topics: Vec<Selection>,
        #[command(flatten)]
        confirm: Confirm,
        /// Print JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        broker: BrokerArg,
    },
}

/// `sordini reassignment start`
#[derive(Args, Debug)]
pub struct StartArgs {
    /// A partition and its new replicas, the preferred leader first, such as orders-0=2,3,4
    #[arg(value_name = "PARTITION=NODES", value_parser = target, required_unless_present = "file")]
    targets: Vec<Target>,
    /// A JSON file in Kafka's format: {"partitions": [{"topic": "orders", "partition": 0,
    /// "replicas": [2, 3, 4]}]}
    #[arg(long, visible_alias = "reassignment-json-file", value_name = "FILE")]
    file: Option<PathBuf>,
    #[command(flatten)]
    moves: MoveArgs,
    #[command(flatten)]
    broker: BrokerArg,
}

#[derive(Clone, Debug, Deserialize)]
struct Target {
    topic: String,
    partition: i32,
    replicas: Vec<i32>,
    #[serde(default)]
    log_dirs: Vec<String>,
}

#[derive(Deserialize)]
struct File {
    partitions: Vec<Target>,
}

fn target(text: &str) -> Result<Target> {
    let parse = || {
        let (place, nodes) = text.split_once('=')?;
        let (topic, index) = place.rsplit_once('-')?;
        let replicas = nodes.split(',').map(|node| node.parse().ok()).collect::<Option<_>>()?;
        Some(Target {
            topic: topic.into(),
            partition: index.parse().ok()?,
            replicas,
            log_dirs: vec![],
        })
    };
    parse().context("expected a partition and its nodes, such as orders-0=2,3,4")
}

/// Runs a command on reassignments.
pub fn run(command: ReassignmentCommand) -> Result<()> {
    match command {
        ReassignmentCommand::Start(args) => start(args),
        ReassignmentCommand::List { json, broker } => {
            let rows = list(&mut broker.connect()?, broker.timeout())?;
            let cells = |row: &Value| {
                let left = row["bytes_left"].as_u64().map_or("-".to_owned(), size);
                COLUMNS.iter().map(|key| cell(&row[key])).chain([left]).collect()
            };
            let headings = [&COLUMNS[..], &["left to copy"]].concat();
            let text = table(&headings, &Vec::from_iter(rows.iter().map(cells)));
            Ok(print(&if json { json_text(rows) } else { text })?)
        }
        ReassignmentCommand::Cancel { topics, confirm, json, broker } => {
            let mut cluster = broker.connect()?;
            let mut rows = list(&mut cluster, broker.timeout())?;
            let place = |row: &Value| {
                let index = row["partition"].as_i64().unwrap_or_default() as i32;
                (Str::from(cell(&row["topic"])), index)
            };
            rows.retain(|row| topics.is_empty() || selects(&topics, &place(row).0, place(row).1));
            listing(json, &COLUMNS, &rows)?;
            let what = count(rows.len() as u64, "reassignment");
            // A partition's next reassignment was not shown.
            let is_unchanged = || {
                let target = |row: &Value| (place(row), COLUMNS.map(|key| row[key].clone()));
                let shown = BTreeMap::from_iter(rows.iter().map(target));
                let mut now = list(&mut cluster, broker.timeout())?.into_iter().map(|r| target(&r));
                Ok(now.all(|(place, new)| shown.get(&place).is_none_or(|old| *old == new)))
            };
            if rows.is_empty() || confirm.to_shown(&format!("cancel {what}"), is_unchanged)? {
                let mut targets = Vec::from_iter(rows.iter().map(|row| (place(row), None)));
                targets.sort();
                resize::reassign(&mut cluster, broker.timeout(), &targets)?;
                eprintln!("cancelled {what}");
            }
            Ok(())
        }
    }
}

fn start(mut args: StartArgs) -> Result<()> {
    if let Some(path) = &args.file {
        let file = serde_json::from_str::<File>(&sordini_client::text::read(path)?);
        args.targets.extend(file.with_context(|| format!("in {}", path.display()))?.partitions);
    }
    let (cluster, timeout) = (&mut args.broker.connect()?, args.broker.timeout());
    ensure!(
        args.moves.throttle.is_none() || is_sordini(cluster)?,
        "--throttle needs Sordini; on Kafka, set its replication.throttled keys with `sordini \
         broker config` and `sordini topic alter`"
    );
    let survey = Survey::take(cluster, timeout)?;
    let known = BTreeMap::from_iter(survey.partitions.iter().map(|p| ((&*p.topic, p.index), p)));
    let mut moves = BTreeMap::new();
    for Target { topic, partition: index, replicas, log_dirs } in &args.targets {
        let name = format!("{topic}-{index}");
        let partition = known.get(&(topic.as_str(), *index));
        let partition =
            partition.with_context(|| format!("there is no partition {name}, or ACLs hide it"))?;
        let to = Vec::from_iter(replicas.iter().copied().map(NodeId));
        let is_set = !to.is_empty() && BTreeSet::from_iter(&to).len() == to.len();
        ensure!(is_set, "{name}: expected one or more different nodes, got {replicas:?}");
        for node in &to {
            let is_known = survey.nodes.iter().any(|known| known.id == *node);
            ensure!(is_known, "{name}: there is no node {}; see `sordini cluster`", node.0);
        }
        ensure!(log_dirs.iter().all(|dir| dir == "any"), "{name}: log_dirs can only be \"any\"");
        let (topic, from) = (partition.topic.clone(), partition.layout.replicas.clone());
        let one = Move { topic, index: *index, from, to, bytes: partition.bytes };
        ensure!(moves.insert(one.place(), one).is_none(), "{name} is given twice");
    }
    let moves = Vec::from_iter(moves.into_values().filter(|one| one.from != one.to));
    match reduction(&moves).filter(|_| !args.moves.yes) {
        Some(risk) if args.moves.dry_run => warn(&risk),
        Some(risk) => confirm::despite(&risk, "delete these replicas")?,
        None => confirm::announce(),
    }
    resize::execute(cluster, timeout, (&survey, &moves), &args.moves)
}

/// Describes the moves that lower a replication factor: `t-0=2` is an easy slip for "lead on 2".
fn reduction(moves: &[Move]) -> Option<String> {
    let mut fewer = moves.iter().filter(|one| one.to.len() < one.from.len());
    let Move { topic, index, from, to, .. } = fewer.next()?;
    let others = match fewer.count() {
        0 => String::new(),
        more => format!(", and {} will also have fewer", count(more as u64, "other partition")),
    };
    Some(format!(
        "{topic}-{index} goes from {} replicas to {}{others}. To change only a leader, list all \
         replicas with the leader first; if fewer are meant, add --yes",
        from.len(),
        to.len()
    ))
}

/// The rows of `reassignment list`. The bytes are null while a new replica has no size.
pub fn list(cluster: &mut Cluster, timeout: Duration) -> Result<Vec<Value>> {
    let topics = cluster.with_retries(timeout, |cluster| {
        let response = cluster.call_controller(&ListPartitionReassignmentsRequest::default())?;
        let what = || "list the reassignments".to_owned();
        check_code(response.error_code, response.error_message.as_deref(), what)?;
        Ok(response.topics)
    })?;
    let (mut sizes, mut rows) = (BTreeMap::new(), Vec::new());
    for topic in &topics {
        for one in &topic.partitions {
            let mut size_on = |node: &i32| {
                let all =
                    sizes.entry(*node).or_insert_with(|| survey::sizes(cluster, NodeId(*node)));
                all.get(&(topic.name.clone(), one.partition_index)).copied()
            };
            let whole = one.replicas.iter().filter_map(&mut size_on).max();
            let lacks = |node| Some(whole? - size_on(node)?);
            let left: Option<u64> = one.adding_replicas.iter().map(lacks).sum();
            rows.push(json!({ "topic": &*topic.name, "partition": one.partition_index,
                              "replicas": one.replicas, "adding": one.adding_replicas,
                              "removing": one.removing_replicas, "bytes_left": left }));
        }
    }
    rows.sort_by_key(|row| std::cmp::Reverse(row["bytes_left"].as_u64()));
    Ok(rows)
}

pub const START_EXAMPLES: &str = "\
Examples:
  sordini reassignment start orders-0=2,1 --dry-run
  sordini reassignment start --file moves.json             Ctrl-C only stops watching";
