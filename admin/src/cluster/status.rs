//! `sordini cluster`: the nodes, what they lead and hold, and the partitions that are unhealthy.

pub mod survey;
pub mod versions;

use crate::connect::BrokerArg;
use crate::output::{count, json_text, print, table, visible};
use crate::terminal::IsTerminal;
use anyhow::Result;
use clap::Args;
use serde_json::{Value, json};
use sordini_core::metadata::is_internal;
use std::io::stdout;
use survey::{Configs, Node, Partition, Survey};

/// How many partitions the text names; JSON has all.
pub const NAMED_MAX: usize = 20;

/// The states of a partition, the worst first: JSON key, text, and test.
type State = (&'static str, &'static str, fn(&Partition) -> bool);
const STATES: [State; 3] = [
    ("without_leader", "without a leader", |partition| partition.leader.is_none()),
    ("incomplete", "under-replicated", Partition::is_under_replicated),
    ("moving", "being reassigned", |partition| partition.is_moving),
];

/// `sordini cluster`
#[derive(Args, Debug)]
pub struct StatusArgs {
    /// Print JSON
    #[arg(long)]
    json: bool,
    /// Show each node's version, as is the default on a terminal and in JSON
    #[arg(long)]
    versions: bool,
    #[command(flatten)]
    broker: BrokerArg,
}

/// Runs the command.
pub fn run(args: &StatusArgs) -> Result<()> {
    let mut survey = survey::take(&args.broker, Configs::Skip)?;
    // Scripts may rely on the table's columns.
    let has_versions = args.versions || args.json || stdout().is_terminal();
    if has_versions {
        versions::add(&mut survey);
    }
    Ok(print(&match args.json {
        true => json_text(as_json(&survey)),
        false => text(&survey, has_versions),
    })?)
}

/// How many partitions a node leads, how many replicas it has, and how many are outside the ISR.
fn load(survey: &Survey, id: i32) -> [usize; 3] {
    let own = || survey.partitions.iter().filter(|partition| partition.replicas.contains(&id));
    let leads = survey.partitions.iter().filter(|partition| partition.leader == Some(id));
    [leads.count(), own().count(), own().filter(|partition| !partition.isr.contains(&id)).count()]
}

/// The partitions that are in one of the [`STATES`], each with the index of its worst.
fn affected(survey: &Survey) -> Vec<(usize, &Partition)> {
    let state = |partition| Some((STATES.iter().position(|(.., is)| is(partition))?, partition));
    let mut all: Vec<_> = survey.partitions.iter().filter_map(state).collect();
    all.sort_by_key(|(state, partition)| (*state, partition.topic.starts_with("__")));
    all
}

fn number_in(survey: &Survey, (.., is): State) -> usize {
    survey.partitions.iter().filter(|partition| is(partition)).count()
}

/// The result of `--json`.
pub fn as_json(survey: &Survey) -> Value {
    let node = |(id, node): (&i32, &Node)| {
        let [leads, replicas, behind] = load(survey, *id);
        json!({ "id": id, "address": node.address, "rack": node.rack, "leads": leads,
                "replicas": replicas, "behind": behind, "metadata": node.role,
                "state": if node.address.is_some() { "up" } else { "down" },
                "last_address": node.last_address, "version": node.version,
                "metadata_lag": node.lag, "impairment": node.impairment })
    };
    let partition = |(state, of): (usize, &Partition)| {
        json!({ "topic": &*of.topic, "partition": of.index, "state": STATES[state].0,
                "leader": of.leader, "replicas": of.replicas, "isr": of.isr,
                "adding": of.adding, "removing": of.removing })
    };
    let numbers = STATES.map(|state| (state.0.to_owned(), json!(number_in(survey, state))));
    let mut numbers = Value::Object(numbers.into_iter().collect());
    if survey.controller.is_none() {
        numbers["moving"] = Value::Null; // only a controller lists reassignments
    }
    json!({
        "cluster": survey.cluster_id,
        "controller": survey.controller.unwrap_or(-1),
        "quorum": survey.controller.is_some(),
        "nodes": survey.nodes.iter().map(node).collect::<Vec<_>>(),
        "partitions": numbers,
        "hidden_topics": survey.controller.map(|_| survey.hidden_topics),
        "affected": affected(survey).into_iter().map(partition).collect::<Vec<_>>(),
    })
}

fn text(survey: &Survey, has_versions: bool) -> String {
    let row = |(id, node): (&i32, &Node)| {
        let mut row = vec![
            id.to_string(),
            node.address.clone().unwrap_or_else(|| "gone".to_owned()),
            node.rack.clone().unwrap_or_else(|| "-".to_owned()),
        ];
        row.extend(load(survey, *id).map(|number| number.to_string()));
        row.push(node.role.to_owned());
        let lag = node.lag.filter(|_| node.address.is_some());
        row.push(lag.map_or_else(|| "-".to_owned(), |lag| lag.to_string()));
        row.push(match (&node.address, &node.last_address, node.impairment) {
            (None, Some(last), _) => format!("down, last at {last}"),
            (None, None, _) => "down".to_owned(),
            (Some(_), _, Some(_)) => "impaired".to_owned(),
            (Some(_), _, None) => "up".to_owned(),
        });
        if has_versions {
            row.push(visible(node.version.as_deref().unwrap_or("-")));
        }
        row
    };
    let rows: Vec<Vec<String>> = survey.nodes.iter().map(row).collect();
    let mut headings =
        vec!["node", "address", "rack", "leads", "replicas", "behind", "metadata", "lag", "state"];
    headings.extend(has_versions.then_some("version"));
    let sections = [
        format!("cluster {}\n", visible(&survey.cluster_id)),
        table(&headings, &rows),
        summary(survey),
        partitions(survey),
    ];
    sections.into_iter().filter(|section| !section.is_empty()).collect::<Vec<_>>().join("\n")
}

fn summary(survey: &Survey) -> String {
    let mut lines = Vec::new();
    if survey.controller.is_none() {
        lines.push(format!("no metadata quorum: this is the view of {}\n", survey.source));
    }
    for (id, node) in &survey.nodes {
        lines.extend(node.impairment.map(|impairment| format!("node {id} {impairment}\n")));
    }
    for state in STATES {
        if let number @ 1.. = number_in(survey, state) {
            lines.push(format!("{} {}\n", count(number as u64, "partition"), state.1));
        }
    }
    if survey.hidden_topics > 0 {
        lines.push(format!("{} hidden by ACLs\n", count(survey.hidden_topics, "topic")));
    }
    lines.concat()
}

/// A topic's partitions in one state share a row if it is internal, or if the rows are too many.
fn partitions(survey: &Survey) -> String {
    let all = affected(survey);
    let row = |(state, partition): &(usize, &Partition)| {
        vec![
            format!("{}-{}", partition.topic, partition.index),
            partition.leader.map_or_else(|| "-".to_owned(), |leader| leader.to_string()),
            list(&partition.replicas),
            list(&partition.isr),
            STATES[*state].1.to_owned(),
        ]
    };
    let is_crowded = all.iter().filter(|(_, one)| !is_internal(&one.topic)).count() > NAMED_MAX;
    let topics = all.chunk_by(|a, b| (a.0, &a.1.topic) == (b.0, &b.1.topic));
    let rows = topics.flat_map(|same| match same {
        [(state, first), _, ..] if is_crowded || is_internal(&first.topic) => {
            let name = format!("{} ({} partitions)", first.topic, same.len());
            vec![[name.as_str(), "*", "*", "*", STATES[*state].1].map(str::to_owned).to_vec()]
        }
        _ => same.iter().map(row).collect(),
    });
    let rows: Vec<Vec<String>> = rows.collect();
    let shown = &rows[..rows.len().min(NAMED_MAX)];
    let text = table(&["partition", "leader", "replicas", "isr", "state"], shown);
    match rows.len() {
        0 => String::new(),
        1..=NAMED_MAX => text,
        more => format!("{text}and {} more; --json lists all\n", more - NAMED_MAX),
    }
}

/// Node IDs, as `1,2,3`.
pub fn list(nodes: &[i32]) -> String {
    match nodes {
        [] => "-".to_owned(),
        _ => nodes.iter().map(i32::to_string).collect::<Vec<_>>().join(","),
    }
}
