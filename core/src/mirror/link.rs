//! The fetches from one broker of a source, in one fetch session (KIP-227).

use super::Env;
use super::copier::Copier;
use super::port::{Lane, Line, Port, Reply, Source, error_text};
use super::view::{self, EARLIEST};
use bytes::Bytes;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{LogId, Mono, Offset, Room};
use sordini_mutant::mutant;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::fetch::{FetchPartition, FetchRequest, FetchResponse};
use sordini_wire::message::fetch::{FetchTopic, ForgottenTopic};
use sordini_wire::message::list_offsets::ListOffsetsResponse;
use sordini_wire::primitive::Uuid;
use std::collections::VecDeque;

/// The most records of one partition in a response, in bytes.
const PARTITION_BYTES_MAX: i32 = 4 << 20;
/// A request visits all partitions, so a small response is followed by a pause of 1 ms for so many.
const PARTITIONS_PER_MS: usize = 100;

/// What the links of one mirror share.
#[derive(Clone, Debug, Default)]
pub(super) struct Shared {
    /// The copiers whose last records must be read.
    pub unread: BTreeSet<LogId>,
    /// Whether the view of the source's leaders may be out of date.
    pub is_stale: bool,
    pub response_bytes_max: u64,
    /// This node's part of the throttle in bytes per second, or 0.
    pub rate: u64,
    pub throttled_until: Mono,
    pub fetched_bytes: u64,
}

impl Shared {
    /// What is left of a pause follows the new rate.
    pub fn set_rate(&mut self, now: Mono, rate: u64) {
        let owed = u128::from(self.throttled_until.ms_since(now)) * u128::from(self.rate);
        if std::mem::replace(&mut self.rate, rate) != rate {
            let ms = owed.checked_div(rate.into()).unwrap_or(0);
            self.throttled_until = now.after_ms(u64::try_from(ms).unwrap_or(u64::MAX));
        }
    }
}

/// A partition in the session.
#[derive(Clone, Copy, Debug)]
struct Slot {
    log: LogId,
    offset: u64,
    epoch: i32,
    /// The log start offset and the high watermark. An incremental response omits unchanged ones.
    source: Option<(u64, u64)>,
}

#[derive(Clone, Debug, Default)]
enum State {
    #[default]
    Idle,
    Fetching,
    /// The rest of a response, and the partitions that were out of range.
    Appending(VecDeque<(LogId, Bytes)>, Vec<Slot>),
    /// Asks where those start.
    Listing(Vec<Slot>),
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Link {
    pub logs: Vec<LogId>,
    line: Line,
    state: State,
    /// Its ID and the next epoch.
    session: (i32, i32),
    slots: BTreeMap<(Uuid, i32), Slot>,
    /// Without a session, the partitions take turns to come first.
    requests: usize,
    ready_at: Mono,
    failures: u32,
    /// The gates that the next request waits for, at most until then.
    gates: (Vec<(LogId, Offset)>, Mono),
}

/// A link's fetcher.
pub(super) struct Owner<'a> {
    pub source: &'a Source,
    pub copiers: &'a mut BTreeMap<LogId, Copier>,
    pub shared: &'a mut Shared,
}

impl Link {
    pub fn abandon(&mut self, port: &mut Port) {
        self.line.abandon(port);
    }

    pub fn advance(&mut self, env: &mut Env<'_, '_>, owner: &mut Owner<'_>, address: &str) {
        if let State::Fetching = self.state {
            let Some(mut replies) = self.line.poll(env) else { return };
            self.on_response(env, owner, address, replies.pop().expect("a request was sent"));
        }
        if let State::Appending(..) = self.state {
            self.append(env, owner, address);
        }
        if let State::Listing(slots) = &mut self.state {
            let Some(mut replies) = self.line.poll(env) else { return };
            let slots = std::mem::take(slots);
            self.on_starts(env, owner, &slots, replies.pop().expect("a request was sent"));
        }
        if matches!(self.state, State::Idle) && self.may_fetch(env, owner.shared) {
            self.fetch(env, owner, address);
        }
    }

    fn may_fetch(&mut self, env: &mut Env<'_, '_>, shared: &Shared) -> bool {
        let (gates, until) = &mut self.gates;
        let partitions = &env.replicas.partitions;
        let is_open = |(log, gate): &mut (LogId, Offset)| {
            partitions.get(log).is_none_or(|partition| partition.high_watermark() >= *gate)
        };
        while gates.pop_if(is_open).is_some() {}
        (gates.is_empty() || env.is_due(*until))
            && env.is_due(self.ready_at.max(shared.throttled_until))
    }

    /// The partitions that can take records now, and how long the source may wait for some.
    fn wanted(
        &self,
        env: &Env<'_, '_>,
        owner: &mut Owner<'_>,
    ) -> (BTreeMap<(Uuid, i32), Slot>, u64) {
        let (mut slots, mut wait_ms) = (BTreeMap::new(), env.interval_ms(10));
        let is_clustered = env.local.is_clustered();
        for log in self.logs.iter().copied() {
            let Some(copier) = owner.copiers.get_mut(&log) else { continue };
            let (Some(entry), Some(route)) = (copier.entry(env), &copier.route) else { continue };
            let (key, epoch) = ((Uuid(route.topic), copier.index), route.epoch);
            let partition = env.replicas.partition(log);
            let is_full = env.replicas.storage().room() == Room::ReadOnly
                || is_clustered && !env.replicas.has_space(env.peers, log);
            let divisor = match copier.position(partition) {
                _ if is_full => {
                    copier.problem = "the disk is full".into();
                    10
                }
                None => {
                    owner.shared.unread.insert(log);
                    500
                }
                _ if copier.retry_at > env.now() || copier.gate > partition.high_watermark() => 50,
                Some(offset) => {
                    let known = self.slots.get(&key).filter(|slot| slot.log == log);
                    // Only an incremental response says something by omitting a partition.
                    let source = known.and_then(|slot| slot.source).filter(|_| self.session.1 > 0);
                    slots.insert(key, Slot { log, offset, epoch, source });
                    if entry.phase.is_stopping() { 50 } else { 10 }
                }
            };
            wait_ms = wait_ms.min(env.interval_ms(divisor));
        }
        (slots, wait_ms)
    }

    fn fetch(&mut self, env: &mut Env<'_, '_>, owner: &mut Owner<'_>, address: &str) {
        let (slots, wait_ms) = self.wanted(env, owner);
        if slots.is_empty() {
            self.ready_at = env.after_ms(wait_ms.min(env.interval_ms(50)));
            return;
        }
        let known = std::mem::replace(&mut self.slots, slots);
        let is_incremental = self.session.1 > 0;
        let is_known = |key: &(Uuid, i32), slot: &Slot| {
            let same = |old: &Slot| (old.offset, old.epoch) == (slot.offset, slot.epoch);
            is_incremental && known.get(key).is_some_and(same)
        };
        let mut changed: Vec<_> = self.slots.iter().filter(|(k, s)| !is_known(k, s)).collect();
        self.requests += 1;
        let first = self.requests % changed.len().max(1);
        changed.rotate_left(first);
        let partition = |((_, index), slot): &(&(Uuid, i32), &Slot)| FetchPartition {
            partition: *index,
            current_leader_epoch: slot.epoch,
            fetch_offset: slot.offset as i64,
            partition_max_bytes: PARTITION_BYTES_MAX,
            ..Default::default()
        };
        let topics = changed.chunk_by(|a, b| a.0.0 == b.0.0).map(|run| FetchTopic {
            topic_id: run[0].0.0,
            partitions: run.iter().map(partition).collect(),
            ..Default::default()
        });
        let gone: Vec<_> =
            known.keys().filter(|key| is_incremental && !self.slots.contains_key(key)).collect();
        let forgotten = gone.chunk_by(|a, b| a.0 == b.0).map(|run| ForgottenTopic {
            topic_id: run[0].0,
            partitions: run.iter().map(|(_, index)| *index).collect(),
            ..Default::default()
        });
        let request = FetchRequest {
            max_wait_ms: wait_ms as i32,
            min_bytes: 1,
            max_bytes: owner.shared.response_bytes_max as i32,
            session_id: self.session.0,
            session_epoch: self.session.1,
            topics: topics.collect(),
            forgotten_topics_data: forgotten.collect(),
            ..Default::default()
        };
        self.line.send(env, owner.source, Lane::Fetch, address, &request);
        self.state = State::Fetching;
    }

    /// The response, unless the request has failed.
    fn received<R>(
        &mut self,
        env: &mut Env<'_, '_>,
        owner: &mut Owner<'_>,
        reply: Reply<R>,
    ) -> Option<R> {
        self.state = State::Idle;
        if reply.is_first {
            for log in &self.logs {
                if let Some(copier) = owner.copiers.get_mut(log) {
                    copier.on_new_connection();
                }
            }
        }
        reply.result.map_err(|why| self.back_off(env, owner, &why)).ok()
    }

    fn back_off(&mut self, env: &mut Env<'_, '_>, owner: &mut Owner<'_>, why: &str) {
        self.session.1 = 0;
        self.slots.clear();
        self.ready_at = env.after_ms(env.interval_ms(100) << self.failures.min(5));
        (self.failures, owner.shared.is_stale) = (self.failures + 1, true);
        for log in &self.logs {
            if let Some(copier) = owner.copiers.get_mut(log) {
                copier.problem = why.into();
            }
        }
    }

    /// The copier that a slot was asked for, if it is still at that position on this link.
    fn copier<'o>(
        env: &Env<'_, '_>,
        owner: &'o mut Owner<'_>,
        address: &str,
        slot: &Slot,
    ) -> Option<&'o mut Copier> {
        let copier = owner.copiers.get_mut(&slot.log)?;
        let route = copier.route.as_ref()?;
        let is_current = (route.address.as_str(), route.epoch) == (address, slot.epoch)
            && copier.position(copier.partition(env)?) == Some(slot.offset);
        is_current.then_some(copier)
    }

    fn on_response(
        &mut self,
        env: &mut Env<'_, '_>,
        owner: &mut Owner<'_>,
        address: &str,
        reply: Reply<FetchResponse>,
    ) {
        let Some(response) = self.received(env, owner, reply) else { return };
        if response.error_code != 0 {
            self.session.0 = 0;
            return self.back_off(env, owner, &error_text(response.error_code));
        }
        self.failures = 0;
        self.session = match (response.session_id, self.session.1) {
            // A throttled response is empty, and ends no session.
            (0, epoch) if response.throttle_time_ms > 0 && epoch > 0 => (self.session.0, 0),
            (0, _) => (0, 0),
            (id, epoch) => (id, epoch.checked_add(1).unwrap_or(1)),
        };
        let (mut records, mut out_of_range, mut bytes) = (VecDeque::new(), Vec::new(), 0);
        for topic in response.responses {
            for data in topic.partitions {
                let key = (topic.topic_id, data.partition_index);
                let Some(slot) = self.slots.get_mut(&key) else { continue };
                let bounds =
                    [data.log_start_offset, data.high_watermark].map(|at| at.max(0) as u64);
                let fetched = data.records.and_then(|all| all.contiguous()).unwrap_or_default();
                let start = mutant!(W08, bounds[0], if fetched.is_empty() { 0 } else { bounds[0] });
                let is_known = data.error_code == 0 && data.high_watermark >= 0;
                slot.source = is_known.then_some((start, bounds[1]));
                bytes += fetched.len() as u64;
                let Some(copier) = Link::copier(env, owner, address, slot) else { continue };
                match ErrorCode(data.error_code) {
                    ErrorCode::NONE => records.push_back((slot.log, fetched)),
                    ErrorCode::OFFSET_OUT_OF_RANGE => out_of_range.push(*slot),
                    code => {
                        copier.delay(env, view::Absence::Error(code.0).to_string());
                        owner.shared.is_stale = true;
                    }
                }
            }
        }
        // It says nothing of the others if it was throttled.
        let is_throttled = response.throttle_time_ms > 0 && records.is_empty();
        for slot in self.slots.values_mut() {
            if is_throttled || Link::copier(env, owner, address, slot).is_none() {
                slot.offset = u64::MAX;
            }
        }
        self.pace(env, owner.shared, bytes, response.throttle_time_ms.max(0) as u64);
        self.gates = (Vec::new(), env.now().after_ms(env.interval_ms(25)));
        for (log, _) in records.iter().filter(|(_, fetched)| !fetched.is_empty()) {
            let (end, copier) = (env.replicas.partition(*log).end(), owner.copiers.get_mut(log));
            copier.expect("it was found").gate = end;
            self.gates.0.push((*log, end));
        }
        self.state = State::Appending(records, out_of_range);
    }

    fn pace(&mut self, env: &Env<'_, '_>, shared: &mut Shared, bytes: u64, throttle_ms: u64) {
        shared.fetched_bytes += bytes;
        if let Some(ms) = (bytes * 1000).checked_div(shared.rate) {
            shared.throttled_until = shared.throttled_until.max(self.line.sent).after_ms(ms);
        }
        let is_small = bytes < shared.response_bytes_max / 8;
        let pause_ms = if is_small { self.logs.len() / PARTITIONS_PER_MS } else { 0 };
        // A source that responds at once without records must not cause a busy loop.
        let idle_ms = if bytes == 0 { env.interval_ms(500) } else { 0 };
        let paced = self.line.sent.after_ms(idle_ms.max(pause_ms as u64));
        self.ready_at = paced.max(env.now().after_ms(throttle_ms.min(6 * env.interval_ms(1))));
    }

    /// Gives the records to their copiers, as far as the journal has room.
    fn append(&mut self, env: &mut Env<'_, '_>, owner: &mut Owner<'_>, address: &str) {
        let State::Appending(records, out_of_range) = &mut self.state else { return };
        // A copier that was rerouted meanwhile has left, or compares its records again.
        let is_here = |copier: &&mut Copier| {
            copier.route.as_ref().is_some_and(|route| route.address == address)
        };
        while let Some((log, fetched)) = records.front_mut() {
            let copier = owner.copiers.get_mut(log).filter(is_here);
            if copier.is_some_and(|copier| !copier.take(env, self.line.sent, fetched)) {
                env.after_interval(50);
                return;
            }
            records.pop_front();
        }
        for slot in self.slots.values().filter(|slot| slot.offset != u64::MAX) {
            let copier = owner.copiers.get_mut(&slot.log).filter(is_here);
            if let (Some(copier), Some(source)) = (copier, slot.source) {
                copier.on_fetched(env, self.line.sent, source);
            }
        }
        let slots = std::mem::take(out_of_range);
        let partitions = slots.iter().filter_map(|slot| {
            let partition = env.replicas.partitions.get(&slot.log)?;
            Some((&*partition.name, partition.index, slot.epoch))
        });
        let request = view::list_offsets(partitions, EARLIEST, false);
        self.state = State::Idle;
        if !request.topics.is_empty() {
            self.line.send(env, owner.source, Lane::Fetch, address, &request);
            self.state = State::Listing(slots);
        }
    }

    fn on_starts(
        &mut self,
        env: &mut Env<'_, '_>,
        owner: &mut Owner<'_>,
        slots: &[Slot],
        reply: Reply<ListOffsetsResponse>,
    ) {
        let starts = view::listed(self.received(env, owner, reply));
        for slot in slots {
            let Some(copier) = owner.copiers.get_mut(&slot.log) else { continue };
            let Some(partition) = copier.partition(env) else { continue };
            match starts.get(&(partition.name.to_string(), partition.index)) {
                Some(start) => {
                    owner.shared.is_stale |= *start <= slot.offset;
                    copier.on_out_of_range(env, slot.offset, *start);
                }
                None => {
                    copier.delay(env, "the source does not say where its log starts".into());
                    owner.shared.is_stale = true;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_higher_throttle_shortens_the_pause_that_a_lower_one_has_imposed() {
        let now = Mono::default().after_ms(1000);
        let mut shared =
            Shared { rate: 10, throttled_until: now.after_ms(8000), ..Shared::default() };
        shared.set_rate(now, 40);
        assert_eq!(shared.throttled_until, now.after_ms(2000));
        shared.set_rate(now, 0);
        assert_eq!(shared.throttled_until, now);
    }
}
