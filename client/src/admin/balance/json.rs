//! The balancer's values as JSON, in the form of `sordini cluster balance --json`.

use super::{BalanceStatus, Blocked, Event, Move, NodeLoad, NodeMark, Plan};
use crate::time::rfc3339;
use serde_json::{Value, json};

fn all<T>(items: &[T], one: fn(&T) -> Value) -> Value {
    items.iter().map(one).collect()
}

fn text(text: &str) -> Option<&str> {
    Some(text).filter(|text| !text.is_empty())
}

/// What only a node's own report tells is null without one.
fn node(load: &NodeLoad) -> Value {
    let mark = |NodeMark { mark, is_in_effect, detail, .. }: &NodeMark| {
        let mark = mark.name();
        json!({ "mark": mark, "in_effect": is_in_effect, "detail": detail })
    };
    let has_disk = load.has_report && load.disk_bytes > 0;
    json!({
        "node": load.node, "rack": text(&load.rack), "up": load.is_up, "voter": load.is_voter,
        "marks": all(&load.marks, mark),
        "disk_bytes": has_disk.then_some(load.disk_bytes),
        "used_bytes": has_disk.then_some(load.used_bytes),
        "stored_bytes": load.stored_bytes, "replicas": load.replicas, "leaders": load.leaders,
        "leader_bytes_per_second": load.leader_rate, "requests_per_second": load.request_rate,
        "write_bytes_per_second": load.write_rate,
        "sync_us": (load.has_report && load.sync_us > 0).then_some(load.sync_us),
        "paused_percent": load.has_report.then_some(load.paused_percent),
    })
}

fn moved(one: &Move) -> Value {
    json!({
        "topic": one.topic, "partition": one.partition, "from": one.from, "to": one.to,
        "change": change(one), "reason": one.reason.name(),
        "goal": one.reason.goal().map(|goal| goal.name()),
        "bytes": one.bytes, "duration_ms": one.duration_ms, "detail": one.detail,
        "blocked": one.is_blocked,
    })
}

fn blocked(one: &Blocked) -> Value {
    json!({
        "goal": one.goal.name(), "obstacle": one.obstacle.name(),
        "needs_operator": one.needs_operator(), "node": one.node,
        "partition": text(&one.partition), "count": one.count, "detail": one.detail,
    })
}

/// What a move changes, in a few words: `node 2 -> 4`, or `leader 1 -> 3`.
pub fn change(one: &Move) -> String {
    let except = |nodes: &[i32], others: &[i32]| {
        let nodes = nodes.iter().filter(|node| !others.contains(node));
        Vec::from_iter(nodes.map(i32::to_string)).join(",")
    };
    let (removed, added) = (except(&one.from, &one.to), except(&one.to, &one.from));
    match (removed.as_str(), added.as_str(), one.from.first().zip(one.to.first())) {
        ("", "", Some((from, to))) if from != to => format!("leader {from} -> {to}"),
        ("", "", _) => format!("stays on {}", except(&one.to, &[])),
        ("", ..) => format!("adds node {added}"),
        (_, "", _) => format!("leaves node {removed}"),
        _ => format!("node {removed} -> {added}"),
    }
}

/// The balancer's status.
pub fn status(status: &BalanceStatus) -> Value {
    json!({
        "controller": status.controller, "mode": status.mode.name(), "paused": status.is_paused,
        "disk_max_percent": status.disk_max_percent, "nodes": all(&status.nodes, node),
        "running": status.running, "planned": status.planned,
        "blocked": all(&status.blocked, blocked),
    })
}

/// A plan.
pub fn plan(plan: &Plan) -> Value {
    json!({
        "mode": plan.mode.name(), "paused": plan.is_paused, "executed": plan.is_executed,
        "running": all(&plan.running, moved), "moves": all(&plan.moves, moved),
        "omitted": plan.omitted, "bytes": plan.bytes, "blocked": all(&plan.blocked, blocked),
        "vote": plan.vote.map(|(from, to)| json!({ "from": from, "to": to })),
        "before": all(&plan.before, node), "after": all(&plan.after, node),
    })
}

/// An entry of the history. It has either a `move` or a `mark`.
pub fn event(event: &Event) -> Value {
    let mark = event.marked.as_ref().map(|(node, what)| json!({ "node": node, "detail": what }));
    json!({ "time": rfc3339(event.at_ms), "move": event.moved.as_ref().map(moved), "mark": mark })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_names_only_the_nodes_that_differ() {
        let words = |from: &[i32], to: &[i32]| {
            let mut one = Move::default();
            (one.from, one.to) = (from.to_vec(), to.to_vec());
            change(&one)
        };
        assert_eq!(words(&[1, 2, 3], &[1, 4, 3]), "node 2 -> 4");
        assert_eq!(words(&[1, 2, 3], &[3, 1, 2]), "leader 1 -> 3");
        assert_eq!(words(&[1], &[1, 2, 3]), "adds node 2,3");
        assert_eq!(words(&[1, 2], &[2]), "leaves node 1");
        assert_eq!(words(&[1, 2], &[1, 2]), "stays on 1,2");
    }

    #[test]
    fn a_node_without_a_report_has_no_disk_figures() {
        let mut load = NodeLoad::default();
        (load.disk_bytes, load.used_bytes) = (100, 40);
        assert_eq!(node(&load)["used_bytes"], Value::Null);
        load.has_report = true;
        assert_eq!(node(&load)["used_bytes"], 40);
    }
}
