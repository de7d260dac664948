//! Finds the idle partitions of fetches without a session ([`Layout`]), and wakes those fetches.
//!
//! librdkafka names every partition in every fetch. A table, which all fetches share, has the few
//! numbers that decide whether one is idle and that its response shows. An entry is valid until its
//! log moves, so a fetch visits only the partitions that have news.

use super::Reads;
use crate::base::RequestId;
use crate::fetch::layout::{Layout, Slot};
use crate::fetch::session::are_distinct;
use crate::fetch::{Target, TopicKey};
use crate::partition::Partition;
use crate::peers::Peers;
use crate::replicas::Replicas;
use crate::waits::{Wait, Waits};
use smallvec::SmallVec;
use sordini_log::{LogId, LogMap, Offset};
use sordini_marks::Mark;
use sordini_mutant::mutant;
use sordini_wire::message::fetch::{FetchPartition, FetchRequest};

/// From this many watchers on, those that no longer wait are dropped before the list grows.
const WATCHERS_PRUNED_MIN: usize = 16;

/// How a client names partitions, and where it may read them.
#[derive(Clone, Copy)]
pub(crate) struct Access<'a> {
    pub by_id: bool,
    pub knows_followers: bool,
    /// Its rack, if a follower there would be nearer than this node.
    pub other_rack: Option<(&'a Peers, &'a str)>,
}

/// The logs that this node serves, and that a fetch without a session has named.
#[derive(Clone, Debug, Default)]
pub(super) struct IdleLogs {
    logs: LogMap<Entry>,
    /// Counts the fetches.
    fetches: u64,
}

#[derive(Clone, Debug, Default)]
struct Entry {
    /// `None` since the log has moved, and on a follower: not all its changes are signalled.
    end: Option<LogEnd>,
    /// The last fetch that has named the log, to notice one that names it twice.
    named_by: u64,
    /// The last fetch of each connection that found it idle, with the position of its slot. Most
    /// have had their response: removing them would take a second pass over all partitions.
    watchers: SmallVec<[(RequestId, usize); 1]>,
}

/// What a client at the end of a log is told.
#[derive(Clone, Copy, Debug)]
struct LogEnd {
    epoch: i32,
    high_watermark: Offset,
    log_start: Offset,
}

impl LogEnd {
    /// `None` unless every fetch at the high watermark gets the same response, and at once.
    fn of(partition: &Partition) -> Option<LogEnd> {
        let (epoch, high_watermark) = (partition.leads()?.wire(), partition.high_watermark());
        let is_settled = partition.last_stable_offset() == high_watermark
            && partition.knows_log_start()
            && partition.holds(partition.started());
        is_settled.then(|| LogEnd { epoch, high_watermark, log_start: partition.log_start() })
    }

    /// The same on a follower.
    fn followed(partition: &Partition) -> Option<LogEnd> {
        let (high_watermark, log_start) = (partition.high_watermark(), partition.start_shown());
        let is_settled = partition.last_stable_offset() == high_watermark
            && partition.log_start() <= high_watermark;
        is_settled.then(|| LogEnd { epoch: partition.epoch().wire(), high_watermark, log_start })
    }

    fn is_reached_by(self, asked: &FetchPartition) -> bool {
        asked.fetch_offset == self.high_watermark.wire()
            && (asked.current_leader_epoch < 0 || asked.current_leader_epoch == self.epoch)
            && asked.last_fetched_epoch < 0
    }

    /// A new log start offset is shown only once it is durable, which moves the log.
    fn is_current(self, replicas: &Replicas, log: LogId) -> bool {
        replicas.partitions.get(&log).is_some_and(|partition| {
            (partition.epoch().wire(), partition.high_watermark())
                == (self.epoch, self.high_watermark)
                && (partition.leads().is_some() || !replicas.partitions.is_clustered())
        })
    }
}

impl Entry {
    /// A connection has at most one fetch in progress, so this replaces its earlier one.
    fn watch(&mut self, waits: &Waits, id: RequestId, position: usize) {
        let watchers = &mut self.watchers;
        mutant!(B30, (), watchers.clear());
        if let Some(own) = watchers.iter_mut().find(|(other, _)| other.conn == id.conn) {
            *own = (id, position);
            return;
        }
        if watchers.len() >= WATCHERS_PRUNED_MIN && watchers.len() == watchers.capacity() {
            watchers.retain(|(other, _)| waits.has(*other));
        }
        watchers.push((id, position));
    }
}

impl IdleLogs {
    /// A log has moved: wakes the fetches that found it idle.
    pub(super) fn wake(&mut self, replicas: &mut Replicas, waits: &mut Waits, log: LogId) {
        let Some(entry) = self.logs.get_mut(&log) else { return };
        entry.end = None;
        for (id, position) in entry.watchers.drain(..) {
            if let Some(Wait::Fetch(fetch)) = waits.get_mut(id)
                && let Some(layout) = &mut fetch.layout
            {
                layout.wake(position);
                waits.wake_fetch(id);
                replicas.store.marks().mark(Mark::IdleFetchWoken);
            }
        }
        if !replicas.partitions.leads(log) {
            self.logs.remove(&log);
        }
    }

    /// The entry of a log with its end, unless it has none or the client may be redirected.
    #[inline]
    fn entry(
        &mut self,
        replicas: &Replicas,
        log: LogId,
        access: Access<'_>,
    ) -> Option<(&mut Entry, LogEnd)> {
        let partitions = &replicas.partitions;
        let known = self.logs.get(&log).and_then(|entry| entry.end);
        if known.is_none() && access.knows_followers && partitions.follows(log) {
            let end = partitions.get(&log).and_then(LogEnd::followed)?;
            return Some((self.logs.or_default(log), end));
        }
        let end = known.or_else(|| partitions.get(&log).and_then(LogEnd::of))?;
        if let Some((peers, rack)) = access.other_rack
            && partitions.follower_in(peers, log, rack, end.high_watermark).is_some()
        {
            return None;
        }
        let entry = self.logs.or_default(log);
        entry.end = Some(end);
        Some((entry, end))
    }
}

impl Reads {
    /// Splits the partitions of a fetch without a session: returns those that must be read, and the
    /// layout if any others are idle. `None` if it names a partition twice.
    ///
    /// `may_read` says whether the client may read the topic at an index of the request.
    pub(crate) fn split_idle(
        &mut self,
        replicas: &mut Replicas,
        waits: &mut Waits,
        id: RequestId,
        request: &FetchRequest,
        access: Access<'_>,
        may_read: impl Fn(usize) -> bool,
    ) -> Option<(Vec<Target>, Option<Layout>)> {
        self.wake_idle(replicas, waits);
        let count = request.topics.iter().map(|topic| topic.partitions.len()).sum();
        let mut layout = Layout::with_capacity(request.topics.len(), count);
        let mut targets = Vec::new();
        self.idle_logs.fetches += 1;
        let number = self.idle_logs.fetches;
        let topics = request.topics.iter().enumerate();
        for (index, topic) in topics.filter(|(_, topic)| !topic.partitions.is_empty()) {
            let key = TopicKey::of(access.by_id, &topic.topic, topic.topic_id);
            let known = match &key {
                TopicKey::Name(name) => replicas.metadata.topic(name),
                TopicKey::Id(id) => replicas.metadata.topic_by_id(*id),
            };
            let known = known.filter(|_| may_read(index));
            for asked in &topic.partitions {
                let mut idle = None;
                if let Some(log) = known.and_then(|t| t.partition(asked.partition)).map(|p| p.log)
                    && let Some((entry, end)) = self.idle_logs.entry(replicas, log, access)
                {
                    if std::mem::replace(&mut entry.named_by, number) == number {
                        return None;
                    }
                    if end.is_reached_by(asked) {
                        sordini_log::cross_check!(
                            entry.end.is_none() || end.is_current(replicas, log),
                            "{log} has moved from {end:?} without a signal"
                        );
                        entry.watch(waits, id, layout.next_position());
                        idle = Some((end.high_watermark, end.log_start));
                    }
                }
                if idle.is_none() {
                    targets.push(Target::of(key.clone(), asked));
                }
                layout.push(Slot {
                    partition: asked.partition,
                    leader_epoch: asked.current_leader_epoch,
                    bytes_max: asked.partition_max_bytes,
                    idle,
                });
            }
            layout.end_topic(key);
        }
        are_distinct(&targets).then(|| (targets, layout.has_idle().then_some(layout)))
    }
}
