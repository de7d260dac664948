//! Logs what happens in a node's cluster: peers, quorum, controller and leaderships.
//!
//! It compares successive views, so the number of lines depends on time and on the number of nodes,
//! never on the number of partitions.

use crate::report::EventCounts;
use sordini_core::report::{ClusterRow, Condition, Readiness};
use sordini_core::seam::{Mono, NodeId};
use std::collections::BTreeMap;

/// How often the view is compared, ms.
const INTERVAL_MS: u64 = 100;
/// A starting node says what it waits for after this long, ms: most starts are quicker.
const WAITING_MS: u64 = 1000;
/// How often it says so again, ms.
const REMINDER_MS: u64 = 30_000;
/// Leader changes are summarised once none has happened for this long, ms.
const SETTLED_MS: u64 = 1000;
/// While they go on, they are summarised this often, ms.
const SUMMARY_MS: u64 = 10_000;

#[derive(Debug, PartialEq, Eq)]
enum Line {
    Info(String),
    Warn(String),
}

/// What was last logged.
#[derive(Default)]
pub(crate) struct ClusterLog {
    /// The peer addresses of the other nodes; empty for a single broker.
    addresses: BTreeMap<NodeId, String>,
    next: Mono,
    view: ClusterRow,
    /// The last controller that was logged.
    controller: Option<(NodeId, u32)>,
    /// When the current wait is logged next.
    reminder: Option<Mono>,
    /// Whether a wait was logged since the node was last ready.
    has_waited: bool,
    /// Leaderships gained and lost: as of the last summary, and as of the last view.
    summarised: (u64, u64),
    seen: (u64, u64),
    /// The times of the first and the last leader change since that summary.
    changes: Option<(Mono, Mono)>,
}

impl ClusterLog {
    pub fn new(addresses: BTreeMap<NodeId, String>) -> ClusterLog {
        ClusterLog { addresses, ..ClusterLog::default() }
    }

    /// Whether it wants a view. The ticks of a cluster node keep the event loop turning.
    pub fn is_due(&self, now: Mono) -> bool {
        !self.addresses.is_empty() && now >= self.next
    }

    /// Logs what has changed since the last view.
    pub fn write(&mut self, now: Mono, view: ClusterRow, events: EventCounts) {
        for line in self.lines(now, view, events) {
            match line {
                Line::Info(text) => tracing::info!("{text}"),
                Line::Warn(text) => tracing::warn!("{text}"),
            }
        }
    }

    fn lines(&mut self, now: Mono, view: ClusterRow, events: EventCounts) -> Vec<Line> {
        self.next = now.after_ms(INTERVAL_MS);
        let mut lines: Vec<Line> = view.peers.iter().filter_map(|peer| self.peer(*peer)).collect();
        if let Some((node, epoch)) = view.controller.filter(|_| view.controller != self.controller)
        {
            lines.push(Line::Info(format!("node {} is the controller in epoch {epoch}", node.0)));
            self.controller = view.controller;
        }
        lines.extend(self.readiness(now, &view.readiness));
        lines.extend(self.leaderships(now, events));
        self.view = view;
        lines
    }

    fn name(&self, node: NodeId) -> String {
        match self.addresses.get(&node) {
            Some(address) => format!("node {} at {address}", node.0),
            None => format!("node {}", node.0),
        }
    }

    fn peer(&self, (node, condition): (NodeId, Option<Condition>)) -> Option<Line> {
        let before = self.view.peers.iter().find(|(peer, _)| *peer == node).and_then(|peer| peer.1);
        if before == condition {
            return None;
        }
        let name = self.name(node);
        Some(match (before, condition) {
            (Some(Condition::Stopping), None) => Line::Info(format!("{name} has shut down")),
            (_, None) => Line::Warn(format!("lost contact with {name}")),
            (None, _) => Line::Info(format!("{name} is up")),
            (_, Some(Condition::DiskFull)) => Line::Warn(format!("{name} has a full disk")),
            (_, Some(Condition::Stalled)) => {
                Line::Warn(format!("{name} has a stalled disk or CPU"))
            }
            (Some(Condition::DiskFull | Condition::Stalled), Some(Condition::Healthy)) => {
                Line::Info(format!("{name} is healthy again"))
            }
            _ => return None,
        })
    }

    fn readiness(&mut self, now: Mono, readiness: &Readiness) -> Option<Line> {
        match readiness {
            Readiness::Recovering | Readiness::Stopping => return None,
            Readiness::Ready => {
                self.reminder = None;
                let text = "the metadata quorum is available, and this node has caught up";
                return std::mem::take(&mut self.has_waited).then(|| Line::Info(text.into()));
            }
            _ => {}
        }
        let has_lost_quorum = self.view.readiness == Readiness::Ready;
        if *readiness != self.view.readiness {
            let soon = now.after_ms(if has_lost_quorum { 0 } else { WAITING_MS });
            self.reminder = Some(self.reminder.map_or(soon, |at| at.min(soon)));
        }
        self.reminder.take_if(|at| *at <= now)?;
        self.reminder = Some(now.after_ms(REMINDER_MS));
        let text = format!("not ready: {}", readiness.describe(|node| self.name(node)));
        // Nodes start one after another, so a first wait is no fault.
        let is_fault = std::mem::replace(&mut self.has_waited, true) || has_lost_quorum;
        Some(if is_fault { Line::Warn(text) } else { Line::Info(text) })
    }

    fn leaderships(&mut self, now: Mono, events: EventCounts) -> Option<Line> {
        let counts = (events.leaderships_gained, events.leaderships_lost);
        if std::mem::replace(&mut self.seen, counts) != counts {
            self.changes = Some((self.changes.map_or(now, |(first, _)| first), now));
        }
        self.changes.take_if(|(first, last)| {
            now.ms_since(*last) >= SETTLED_MS || now.ms_since(*first) >= SUMMARY_MS
        })?;
        let before = std::mem::replace(&mut self.summarised, counts);
        let (gained, lost) = (counts.0 - before.0, counts.1 - before.1);
        Some(Line::Info(format!(
            "partition leaderships of this node: {gained} gained, {lost} lost"
        )))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TWO: NodeId = NodeId(2);

    fn log() -> ClusterLog {
        ClusterLog::new([(TWO, "b:1".to_owned())].into())
    }

    fn see(log: &mut ClusterLog, ms: u64, node: Readiness, peer: Option<Condition>) -> Vec<Line> {
        let view = ClusterRow { readiness: node, peers: vec![(TWO, peer)], ..Default::default() };
        log.lines(Mono(0).after_ms(ms), view, EventCounts::default())
    }

    #[test]
    fn a_waiting_node_names_its_peers_and_repeats_that_rarely() {
        let mut log = log();
        let lines =
            (0..400).flat_map(|n| see(&mut log, n * 100, Readiness::Forming(vec![TWO]), None));
        let text = "not ready: waiting for node 2 at b:1 to form or join the cluster";
        assert_eq!(lines.collect::<Vec<_>>(), [Line::Info(text.into()), Line::Warn(text.into())]);
    }

    #[test]
    fn a_lost_peer_and_a_lost_quorum_are_warnings_and_a_shutdown_is_not() {
        let (mut log, healthy) = (log(), Some(Condition::Healthy));
        let up = || Line::Info("node 2 at b:1 is up".into());
        assert_eq!(see(&mut log, 0, Readiness::Ready, healthy), [up()]);
        let lost = Line::Warn("lost contact with node 2 at b:1".into());
        assert_eq!(see(&mut log, 100, Readiness::Ready, None), [lost]);
        let quorum = Line::Warn("not ready: no metadata quorum: waiting for node 2 at b:1".into());
        assert_eq!(see(&mut log, 200, Readiness::NoQuorum(vec![TWO]), None), [quorum]);
        let back =
            Line::Info("the metadata quorum is available, and this node has caught up".into());
        assert_eq!(see(&mut log, 300, Readiness::Ready, healthy), [up(), back]);
        assert_eq!(see(&mut log, 400, Readiness::Ready, Some(Condition::Stopping)), []);
        let stopped = Line::Info("node 2 at b:1 has shut down".into());
        assert_eq!(see(&mut log, 500, Readiness::Ready, None), [stopped]);
    }

    #[test]
    fn an_election_storm_takes_few_lines_that_add_up() {
        let mut log = log();
        let lines = (1..200).filter_map(|n: u64| {
            let events = EventCounts { leaderships_gained: 100 * n.min(150), ..Default::default() };
            log.leaderships(Mono(0).after_ms(n * 100), events)
        });
        let line =
            |n| Line::Info(format!("partition leaderships of this node: {n} gained, 0 lost"));
        assert_eq!(lines.collect::<Vec<_>>(), [line(10_100), line(4900)]);
    }
}
