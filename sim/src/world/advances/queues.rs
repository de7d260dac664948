//! Share groups that fetch in vain, although a partition has new records and nobody holds a lock.

use super::tap::{Exchange, Tap};
use super::{IDLE, Party, Survey, Tries};
use crate::heap::{MS, Nanos};
use crate::ledger::Part;
use crate::world::World;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_core::metadata::PartitionId;
use sordini_core::seam::ConnId;
use sordini_wire::message::share_acknowledge::{ShareAcknowledgeRequest, ShareAcknowledgeResponse};
use sordini_wire::message::share_fetch::{FetchTopic, ShareFetchRequest, ShareFetchResponse};
use sordini_wire::primitive::Str;

const RENEW: i8 = 4;
const CLOSES: i32 = -1;

/// The share session of a connection.
#[derive(Clone, Debug, Default)]
pub(super) struct Session {
    group: Str,
    fetched: BTreeSet<PartitionId>,
    /// The records that it has acquired and not acknowledged.
    held: BTreeSet<(PartitionId, i64)>,
    /// When it last acquired or renewed any.
    locked_at: Nanos,
}

#[derive(Clone, Debug, Default)]
struct Queue {
    /// No record from here on was ever acquired.
    next: i64,
    /// Whether a fetch without a response may have acquired later ones.
    is_uncertain: bool,
    acquisitions: u64,
    misses: Tries,
}

/// By group and partition, from its first acquisition on.
#[derive(Clone, Debug, Default)]
pub(super) struct Queues(BTreeMap<(Str, PartitionId), Queue>);

impl Session {
    fn acknowledge(&mut self, topics: &[FetchTopic], now: Nanos) {
        for topic in topics {
            for partition in &topic.partitions {
                let place = (topic.topic_id.into(), partition.partition_index);
                for batch in &partition.acknowledgement_batches {
                    let offsets = batch.first_offset..=batch.last_offset;
                    match batch.acknowledge_types.contains(&RENEW) {
                        true => self.locked_at = now,
                        false => self.held.retain(|(of, at)| *of != place || !offsets.contains(at)),
                    }
                }
            }
        }
    }
}

impl Queues {
    pub fn on_exchange(&mut self, world: &World, session: &mut Session, exchange: &Exchange<'_>) {
        let now = world.now;
        if let Some((q, r)) = exchange.bodies::<ShareAcknowledgeRequest, ShareAcknowledgeResponse>()
        {
            let mut results = r.responses.iter().flat_map(|topic| &topic.partitions);
            if r.error_code == 0 && results.all(|result| result.error_code == 0) {
                session.acknowledge(&q.topics, now);
                session.held.retain(|_| q.share_session_epoch != CLOSES);
            }
        }
        let Some((q, r)) = exchange.bodies::<ShareFetchRequest, ShareFetchResponse>() else {
            return;
        };
        if r.error_code != 0 {
            return;
        }
        session.group = q.group_id.clone().unwrap_or_default();
        session.fetched.retain(|_| q.share_session_epoch > 0);
        for topic in &q.topics {
            let indexes = topic.partitions.iter().map(|partition| partition.partition_index);
            session.fetched.extend(indexes.map(|index| (topic.topic_id.into(), index)));
        }
        for topic in &q.forgotten_topics_data {
            session
                .fetched
                .retain(|(id, p)| *id != topic.topic_id.into() || !topic.partitions.contains(p));
        }
        let results = r.responses.iter().flat_map(|t| t.partitions.iter().map(|p| (t.topic_id, p)));
        if results.clone().all(|(_, data)| data.acknowledge_error_code == 0) {
            session.acknowledge(&q.topics, now);
            session.held.retain(|_| q.share_session_epoch != CLOSES);
        }
        let mut is_miss = q.max_records > 0 && q.max_bytes > 0 && q.share_session_epoch != CLOSES;
        for (topic, data) in results {
            let place = (topic.into(), data.partition_index);
            is_miss &= data.error_code == 0 && data.acquired_records.is_empty();
            for range in &data.acquired_records {
                let queue = self.0.entry((session.group.clone(), place)).or_default();
                queue.next = queue.next.max(range.last_offset + 1);
                (queue.acquisitions, queue.misses) = (queue.acquisitions + 1, Tries::default());
                session.held.extend((range.first_offset..=range.last_offset).map(|at| (place, at)));
                session.locked_at = now;
            }
        }
        for place in session.fetched.iter().filter(|_| is_miss && !q.is_renew_ack) {
            if let Some(queue) = self.0.get_mut(&(session.group.clone(), *place)) {
                queue.misses.add(now);
            }
        }
    }

    /// A fetch whose response is lost or late may have acquired anything.
    pub fn note_unanswered(&mut self, world: &World, tap: &Tap, is_open: bool) {
        let late = tap.pending.iter().filter(|request| !is_open || request.at + IDLE < world.now);
        for fetch in late.filter_map(|request| request.body::<ShareFetchRequest>()) {
            let own =
                self.0.iter_mut().filter(|((group, _), _)| Some(group) == fetch.group_id.as_ref());
            own.for_each(|(_, queue)| queue.is_uncertain = true);
        }
    }

    pub fn survey(&mut self, survey: &mut Survey<'_>, taps: &BTreeMap<ConnId, Tap>) {
        let (world, calm, now) = (survey.world, survey.calm, survey.world.now);
        let (ledger, metadata) = (&world.ledger, calm.metadata);
        for ((name, place), queue) in &mut self.0 {
            let Some(topic) = metadata.topic_by_id(place.0) else { continue };
            let Some(log) = topic.partition(place.1).map(|partition| partition.log) else {
                continue;
            };
            let Some(leader) = world.leader(log) else { continue };
            let partition = &leader.shard.node().partitions()[&log];
            if std::mem::take(&mut queue.is_uncertain) {
                queue.next = queue.next.max(partition.end().wire());
            }
            // The ledger's topics have no transactions, so all their records are deliverable.
            let mut numbers = ledger.named(&topic.name);
            let (Some(number), None) = (numbers.next(), numbers.next()) else { continue };
            let end = ledger.known(Part { topic: number, partition: place.1 }).end;
            let is_waiting = queue.next.max(partition.log_start().wire()) < end;
            let group = ledger.shares.groups.get(&**name);
            let Some(group) = group.filter(|_| is_waiting && queue.misses.is_recent(now)) else {
                continue;
            };
            let settings = &group.settings;
            let holds = |session: &Session| {
                session.group == *name
                    && now <= session.locked_at + ledger.latest(settings.lock_ms)
                    && session.held.iter().any(|(of, _)| of == place)
            };
            let may_have_skipped = group.met_defaults
                || group.may_be_reset(&topic.name, (0, now))
                || ledger.groups.are_swept
                || ledger.is_share_damaged(name, &topic.name, place.1);
            let lacks_queue = settings.queue.is_some() && !(group.has_queue && calm.is_writable);
            let is_locked = taps.values().any(|tap| holds(&tap.shares));
            if calm.is_lossless && !(may_have_skipped || lacks_queue || is_locked) {
                let position = queue.acquisitions ^ (queue.next as u64) << 24;
                let pause = settings.pause_ms_max() * MS;
                survey.note(Party::Queue(name.clone(), log), position, pause, queue.misses);
            }
        }
    }
}
