//! The text of `sordini cluster balance`.

use crate::cluster::status::NAMED_MAX;
use crate::output::{count, size, table, visible};
use sordini_client::admin::balance::json::change;
use sordini_client::admin::balance::{
    BalanceStatus, Blocked, Event, Mode, Move, NodeLoad, NodeMark, Plan, WhatIf,
};
use sordini_client::time::rfc3339;

/// A heading, and a node's cell below it.
type Column = (&'static str, fn(&NodeLoad) -> String);

/// What moves change.
const LOAD: [Column; 7] = [
    ("disk", |node| match node.disk_bytes {
        whole @ 1.. if node.has_report => {
            format!("{} %", u128::from(node.used_bytes) * 100 / u128::from(whole))
        }
        _ => "-".to_owned(),
    }),
    ("stored", |node| size(node.stored_bytes)),
    ("replicas", |node| node.replicas.to_string()),
    ("leaders", |node| node.leaders.to_string()),
    ("traffic/s", |node| size(node.leader_rate)),
    ("requests/s", |node| node.request_rate.to_string()),
    ("writes/s", |node| size(node.write_rate)),
];

pub fn status(status: &BalanceStatus) -> String {
    let work = match status.running + status.planned {
        0 => String::new(),
        _ => format!(
            "{} in progress, {} planned; `sordini cluster balance explain` lists them\n",
            count(status.running, "move"),
            status.planned
        ),
    };
    sections([
        mode(status.mode, status.is_paused),
        nodes(&status.nodes, &status.nodes),
        marks(&status.nodes),
        blocked(&status.blocked),
        work,
    ])
}

pub fn plan(plan: &Plan, what_if: &WhatIf) -> String {
    let vote = plan.vote.map(|(from, to)| format!("metadata vote: node {from} -> {to}\n"));
    sections([
        mode(plan.mode, plan.is_paused),
        moves(plan) + &vote.unwrap_or_default(),
        blocked(&plan.blocked),
        nodes(&plan.before, &plan.after),
        marks(&plan.before),
        summary(plan, what_if),
    ])
}

pub fn history(events: &[Event]) -> String {
    let row = |event: &Event| {
        let (subject, what, why) = match (&event.moved, &event.marked) {
            (Some(one), _) => (name(one), change(one), reason(one)),
            (_, Some((node, text))) => (format!("node {node}"), "mark".to_owned(), text.clone()),
            _ => return None,
        };
        Some(vec![rfc3339(event.at_ms), subject, what, why])
    };
    match Vec::from_iter(events.iter().filter_map(row)) {
        rows if rows.is_empty() => "nothing has been moved or marked\n".to_owned(),
        rows => table(&["time", "subject", "change", "reason"], &rows),
    }
}

fn sections<const N: usize>(all: [String; N]) -> String {
    Vec::from_iter(all.into_iter().filter(|section| !section.is_empty())).join("\n")
}

fn mode(mode: Mode, is_paused: bool) -> String {
    let paused = if is_paused { ", paused until `sordini cluster balance resume`" } else { "" };
    format!("mode {}{paused}\n", mode.name())
}

/// A figure that the plan changes shows both values.
fn nodes(before: &[NodeLoad], after: &[NodeLoad]) -> String {
    let find = |all: &'_ [NodeLoad], id: i32| all.iter().position(|node| node.node == id);
    let added = after.iter().filter(|node| find(before, node.node).is_none());
    let row = |old: &NodeLoad| {
        let new = find(after, old.node).map_or(old, |at| &after[at]);
        let rack = if old.rack.is_empty() { "-" } else { &old.rack };
        let mut row = vec![old.node.to_string(), rack.to_owned(), state(old)];
        row.extend(LOAD.iter().map(|(_, cell)| match (cell(old), cell(new)) {
            (old, new) if old == new => old,
            (old, new) => format!("{old} -> {new}"),
        }));
        row.push(match old.sync_us {
            us @ 1.. if old.has_report => format!("{:.1} ms", us as f64 / 1000.0),
            _ => "-".to_owned(),
        });
        row
    };
    let load = LOAD.map(|(heading, _)| heading);
    let headings = [&["node", "rack", "state"][..], &load, &["sync"]].concat();
    table(&headings, &Vec::from_iter(before.iter().chain(added).map(row)))
}

fn state(node: &NodeLoad) -> String {
    match (&node.marks[..], node.is_up) {
        ([], true) => "up".to_owned(),
        ([], false) => "down".to_owned(),
        (marks, _) => Vec::from_iter(marks.iter().map(|mark| mark.mark.name())).join(","),
    }
}

/// A mark as the rest of a sentence about its node.
pub fn mark(mark: &NodeMark) -> String {
    let detail = if mark.detail.is_empty() { String::new() } else { format!(": {}", mark.detail) };
    let note = if mark.is_in_effect { "" } else { " (the controller does not act on it)" };
    format!("is {}{detail}{note}", mark.mark.name())
}

fn marks(nodes: &[NodeLoad]) -> String {
    let all = nodes.iter().flat_map(|node| node.marks.iter().map(move |one| (node.node, one)));
    all.map(|(node, one)| format!("node {node} {}\n", visible(&mark(one)))).collect()
}

fn name(one: &Move) -> String {
    format!("{}-{}", one.topic, one.partition)
}

fn reason(one: &Move) -> String {
    match one.detail.as_str() {
        "" => one.reason.name().replace('_', " "),
        detail => detail.to_owned(),
    }
}

fn duration(ms: u64) -> String {
    match ms.div_ceil(1000) {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7200 => format!("{} min", seconds / 60),
        seconds => format!("{} h", seconds / 3600),
    }
}

fn moves(plan: &Plan) -> String {
    let row = |state: &str, one: &Move| {
        let copy = match (one.bytes, one.duration_ms) {
            (0, _) => "-".to_owned(),
            (bytes, 0) => size(bytes),
            (bytes, ms) => format!("{}, {}", size(bytes), duration(ms)),
        };
        vec![name(one), state.to_owned(), change(one), copy, reason(one)]
    };
    let begun = |one: &Move| row(if one.is_blocked { "blocked" } else { "running" }, one);
    let running = plan.running.iter().take(NAMED_MAX).map(begun);
    let planned = plan.moves.iter().take(NAMED_MAX).map(|one| row("planned", one));
    let rows = Vec::from_iter(running.chain(planned));
    let text = table(&["partition", "state", "change", "to copy", "reason"], &rows);
    match (plan.running.len() + plan.moves.len() - rows.len()) as u64 + plan.omitted {
        _ if rows.is_empty() => String::new(),
        0 => text,
        more => format!("{text}and {more} more; --json lists the first {}\n", Plan::MOVES_MAX),
    }
}

/// What an obstacle holds up, and why.
pub fn obstacle(one: &Blocked) -> String {
    match (one.partition.as_str(), one.count) {
        ("", _) => one.detail.clone(),
        (first, ..=1) => format!("{first}: {}", one.detail),
        (first, all) => format!("{first} and {} more: {}", all - 1, one.detail),
    }
}

fn blocked(all: &[Blocked]) -> String {
    let mut all = Vec::from_iter(all);
    all.sort_by_key(|one| !one.needs_operator());
    let row = |one: &&Blocked| {
        let state = if one.needs_operator() { "blocked" } else { "deferred" };
        vec![one.goal.name().replace('_', " "), state.to_owned(), obstacle(one)]
    };
    let rows = Vec::from_iter(all.iter().take(NAMED_MAX).map(row));
    let text = table(&["goal", "state", "obstacle"], &rows);
    match all.len() - rows.len() {
        _ if rows.is_empty() => String::new(),
        0 => text,
        more => format!("{text}and {more} more; --json lists all\n"),
    }
}

fn summary(plan: &Plan, what_if: &WhatIf) -> String {
    let moves = plan.moves.len() as u64 + plan.omitted;
    if moves == 0 && plan.running.is_empty() && !plan.blocked.is_empty() {
        return "no move can begin now; see the obstacles above\n".into();
    }
    if moves == 0 {
        return if plan.running.is_empty() { "nothing to move\n" } else { "no further moves\n" }
            .into();
    }
    let acts = plan.mode == Mode::Full || plan.mode == Mode::Repair && !what_if.all_goals;
    let fate = if !what_if.without.is_empty() || !what_if.add.is_empty() {
        "nothing has been changed"
    } else if plan.is_executed {
        "the controller carries this out"
    } else if plan.is_paused && acts {
        "the controller carries this out after the pause"
    } else {
        "only advice, which `sordini cluster rebalance --by load` carries out"
    };
    format!("{}, {} to copy; {fate}\n", count(moves, "move"), size(plan.bytes))
}
