//! The last report of each node, and their sum for a topic.

use crate::base::mirror::Failure;
use crate::base::mirror::messages::{MirrorReport, NodeReport, PartitionRow, TopicReport};
use crate::metadata::TopicId;
use crate::metadata::mirrors::MirrorTopic;
use crate::seam::NodeId;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::Mono;

#[derive(Clone, Debug)]
struct Received {
    at: Mono,
    mirrors: Vec<MirrorReport>,
    topics: BTreeMap<TopicId, TopicReport>,
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Reports(BTreeMap<NodeId, Received>);

/// What the leaders of a topic's partitions say. An old and a new leader may both be counted.
#[derive(Debug, Default)]
pub(super) struct Summary {
    pub partitions: usize,
    pub lag_ms: u64,
    /// The earliest of their times at which the source had nothing more, if each has one.
    pub synced: Option<Mono>,
    pub behind: u64,
    pub copied: u64,
    pub producers: BTreeSet<i64>,
    pub problem: String,
    pub failures: Vec<Failure>,
    /// With the time at which each arrived.
    pub rows: BTreeMap<i32, (PartitionRow, Mono)>,
}

/// So long before a time. A clock that began later gives its start.
pub(super) fn before(at: Mono, ms: u64) -> Mono {
    Mono(at.0.saturating_sub(Mono::default().after_ms(ms).0))
}

impl Reports {
    pub fn insert(&mut self, from: NodeId, at: Mono, report: NodeReport) {
        let topics = report.topics.into_iter().map(|topic| (TopicId(topic.topic), topic)).collect();
        self.0.insert(from, Received { at, mirrors: report.mirrors, topics });
    }

    pub fn expire(&mut self, now: Mono, age_ms: u64) {
        self.0.retain(|_, received| now.ms_since(received.at) <= age_ms);
    }

    pub fn of_mirror<'a>(
        &'a self,
        name: &'a str,
    ) -> impl Iterator<Item = (NodeId, Mono, &'a MirrorReport)> {
        self.0.iter().filter_map(move |(node, received)| {
            Some((*node, received.at, received.mirrors.iter().find(|one| one.name == name)?))
        })
    }

    /// Only those count that have acted on this entry.
    pub fn of_topic(&self, id: TopicId, entry: &MirrorTopic) -> Summary {
        let (mut sum, mut synced) = (Summary::default(), Vec::new());
        for Received { at, topics, .. } in self.0.values() {
            let Some(report) = topics.get(&id).filter(|one| one.revision == entry.revision) else {
                continue;
            };
            sum.partitions += report.partitions as usize;
            sum.lag_ms = sum.lag_ms.max(report.lag_ms);
            synced.push(report.synced_ms.map(|ms| before(*at, ms)));
            sum.behind = sum.behind.saturating_add(report.behind);
            sum.copied = sum.copied.saturating_add(report.copied);
            sum.producers.extend(&report.producers);
            sum.failures.extend(&report.failures);
            if sum.problem.is_empty() {
                sum.problem.clone_from(&report.problem);
            }
            for row in &report.rows {
                let known = sum.rows.entry(row.partition).or_insert((*row, *at));
                if (known.0.settled, known.1) < (row.settled, *at) {
                    *known = (*row, *at);
                }
            }
        }
        sum.synced = synced.into_iter().min().flatten();
        sum
    }
}
