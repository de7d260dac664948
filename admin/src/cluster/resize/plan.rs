//! Shows a plan: the partitions that move, largest first, and each node before and after.

use super::survey::{Move, Survey};
use super::{MoveArgs, SHOWN_MAX};
use crate::output::{cell, count, json_text, print, size, table};
use anyhow::Result;
use serde_json::{Value, json};
use sordini_core::metadata::placement::planner::Role;
use sordini_core::metadata::{NodeId, is_internal};
use std::cmp::Reverse;

pub fn show(survey: &Survey, moves: &[Move], args: &MoveArgs) -> Result<()> {
    let (nodes, bytes) = (nodes(survey, moves), bytes_of(moves));
    if args.json {
        let mut sorted = Vec::from_iter(moves);
        sorted.sort_by_key(|one| Reverse(one.bytes_to_copy()));
        let sorted = sorted.into_iter().map(|one| {
            json!({ "topic": &*one.topic, "partition": one.index, "from": ids(&one.from),
                    "to": ids(&one.to), "bytes": one.bytes_to_copy() })
        });
        let plan = json!({ "moves": Vec::from_iter(sorted), "nodes": nodes, "bytes": bytes });
        return Ok(print(&json_text(plan))?);
    }
    let row = |node: &Value| {
        let change = |key: &str| format!("{} -> {}", node[key]["before"], node[key]["after"]);
        let [id, rack, state] = ["node", "rack", "state"].map(|key| cell(&node[key]));
        vec![id, rack, state, change("replicas"), change("preferred_leader_of")]
    };
    let headings = ["node", "rack", "state", "replicas", "preferred leader of"];
    Ok(print(&format!(
        "{}{}\n{} to reassign, {} to copy\n",
        partitions(moves, args.dry_run),
        table(&headings, &Vec::from_iter(nodes.iter().map(row))),
        count(moves.len() as u64, "partition"),
        size(bytes)
    ))?)
}

fn bytes_of(moves: &[Move]) -> u64 {
    moves.iter().map(Move::bytes_to_copy).sum()
}

fn ids(nodes: &[NodeId]) -> Value {
    nodes.iter().map(|node| node.0).collect()
}

/// Unless the whole plan is wanted, an internal topic has one row.
fn partitions(moves: &[Move], is_whole: bool) -> String {
    let is_folded = |a: &Move, b: &Move| !is_whole && a.topic == b.topic && is_internal(&a.topic);
    let mut rows = Vec::from_iter(moves.chunk_by(is_folded));
    rows.sort_by_key(|some| (Reverse(bytes_of(some)), is_internal(&some[0].topic)));
    let hidden = rows.split_off(if is_whole { rows.len() } else { rows.len().min(SHOWN_MAX) });
    let row = |some: &&[Move]| {
        let (name, from, to) = match some {
            [one] => {
                (format!("{}-{}", one.topic, one.index), cell(&ids(&one.from)), cell(&ids(&one.to)))
            }
            _ => (format!("{} ({} partitions)", some[0].topic, some.len()), "*".into(), "*".into()),
        };
        vec![name, from, to, size(bytes_of(some))]
    };
    let headings = ["partition", "from", "to", "to copy"];
    let text = table(&headings, &Vec::from_iter(rows.iter().map(row)));
    match hidden.iter().map(|some| some.len()).sum::<usize>() {
        _ if rows.is_empty() => String::new(),
        0 => text + "\n",
        more => format!("{text}and {more} more, which --dry-run lists\n\n"),
    }
}

fn nodes(survey: &Survey, moves: &[Move]) -> Vec<Value> {
    let change = |has: &dyn Fn(&[NodeId]) -> bool| {
        let before = survey.partitions.iter().filter(|p| has(&p.layout.replicas)).count();
        let gained = moves.iter().filter(|one| has(&one.to)).count();
        let lost = moves.iter().filter(|one| has(&one.from)).count();
        json!({ "before": before, "after": before + gained - lost })
    };
    let nodes = survey.nodes.iter().map(|node| {
        let state = match node.role {
            Role::Open => "up",
            Role::Cordoned => "cordoned",
            Role::Down => "down",
            Role::Leaving => "leaving",
        };
        json!({ "node": node.id.0, "rack": node.rack, "state": state,
                "replicas": change(&|replicas| replicas.contains(&node.id)),
                "preferred_leader_of": change(&|replicas| replicas[0] == node.id) })
    });
    nodes.collect()
}
