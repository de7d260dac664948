//! The balancer's metrics, which only the controller has.

use super::Text;
use sordini_core::base::balance::{BalanceStatus, Goal, Mark, Mode, NodeLoad, Obstacle, Reason};

/// A name, its help text, and a node's value if that is known.
type Gauge = (&'static str, &'static str, fn(&NodeLoad) -> Option<f64>);

const OF_NODES: [Gauge; 7] = [
    ("disk_used_ratio", "Used share of the node's disk.", |node| {
        let is_known = node.has_report && node.disk_bytes > 0;
        is_known.then(|| node.used_bytes as f64 / node.disk_bytes as f64)
    }),
    ("stored_bytes", "Local bytes of the node's replicas.", |node| Some(node.stored_bytes as f64)),
    ("replicas", "Replicas of the node.", |node| Some(node.replicas as f64)),
    ("leader_bytes_per_second", "Client traffic of the partitions that the node leads.", |node| {
        Some(node.leader_rate as f64)
    }),
    ("requests_per_second", "Their batches and fetches.", |node| Some(node.request_rate as f64)),
    ("write_bytes_per_second", "Writes of all the node's replicas, in the long average.", |node| {
        Some(node.write_rate as f64)
    }),
    ("sync_seconds", "Median journal sync of the node.", |node| {
        (node.has_report && node.sync_us > 0).then_some(node.sync_us as f64 / 1e6)
    }),
];

/// Adds them to the page.
pub(super) fn write(text: &mut Text, status: &BalanceStatus) {
    text.family("sordini_balance_mode", "gauge", "1 for the value of balance.mode.");
    for mode in Mode::ALL {
        let is_set = u8::from(*mode == status.mode);
        text.sample("sordini_balance_mode", &[("mode", &mode.name())], is_set);
    }
    let help = "1 while an operator has paused balancing.";
    text.one("sordini_balance_paused", "gauge", help, u8::from(status.is_paused));
    let help = "Moves that wait for their turn, or are only advised.";
    text.one("sordini_balance_planned_moves", "gauge", help, status.planned);
    let help = "Bytes to copy of the moves that this process has begun.";
    text.one("sordini_balance_move_bytes_total", "counter", help, status.bytes_begun);
    let name = "sordini_balance_moves_total";
    text.family(name, "counter", "Moves that this process has begun or cancelled.");
    let is_own = |reason: &&Reason| reason.goal().is_some() || **reason == Reason::Cancelled;
    for reason in Reason::ALL.iter().filter(is_own) {
        let begun = status.moves_begun.iter().filter(|(of, _)| of == reason);
        text.sample(name, &[("reason", &reason.name())], begun.map(|(_, n)| n).sum::<u64>());
    }
    let name = "sordini_balance_blocked";
    text.family(name, "gauge", "Partitions and nodes for which a goal needs an operator.");
    for goal in Goal::ALL {
        let all = status.blocked.iter().filter(|b| b.goal == *goal && b.needs_operator());
        text.sample(name, &[("goal", &goal.name())], all.map(|one| one.count).sum::<u64>());
    }
    let name = "sordini_balance_repairs_blocked";
    text.family(name, "gauge", "Partitions and nodes whose repair needs an operator, by cause.");
    let repairs = status.blocked.iter().filter(|one| one.goal == Goal::Replication);
    for obstacle in Obstacle::ALL {
        let all = repairs.clone().filter(|one| one.obstacle == *obstacle && one.needs_operator());
        text.sample(name, &[("obstacle", &obstacle.name())], all.map(|one| one.count).sum::<u64>());
    }
    nodes(text, &status.nodes);
}

fn nodes(text: &mut Text, nodes: &[NodeLoad]) {
    let name = "sordini_balance_node_marked";
    text.family(name, "gauge", "1 while the node has the mark.");
    for (node, mark) in nodes.iter().flat_map(|node| Mark::ALL.iter().map(move |m| (node, m))) {
        let is_marked = node.marks.iter().any(|one| one.mark == *mark);
        text.sample(name, &[("peer", &node.node), ("mark", &mark.name())], u8::from(is_marked));
    }
    for (suffix, help, value) in OF_NODES {
        let name = format!("sordini_balance_node_{suffix}");
        text.family(&name, "gauge", help);
        for (node, value) in nodes.iter().filter_map(|node| Some((node.node, value(node)?))) {
            text.sample(&name, &[("peer", &node)], value);
        }
    }
}
