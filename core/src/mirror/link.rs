//! The fetches from one broker of a source.

mod session;
#[cfg(test)]
mod tests;

use super::copier::{Actions, Copier, Draft, Logs, Taken};
use super::port::{Lane, Line, Port, Reply, Source, error_text};
use super::view::{self, EARLIEST, Listed};
use crate::base::Backoff;
use bytes::Bytes;
use session::{Session, Slot, Slots};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{LogId, Mono};
use sordini_mutant::mutant;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::fetch::{FetchRequest, FetchResponse};
use sordini_wire::message::list_offsets::ListOffsetsResponse;
use std::collections::VecDeque;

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

/// A partition whose log start is asked for, with the offset that was out of range, if any.
type Listing = (LogId, Option<u64>);

#[derive(Clone, Debug)]
enum State {
    Idle,
    Fetching,
    /// The rest of a response, and the partitions that were out of range.
    Appending(VecDeque<(LogId, Bytes)>, Vec<Listing>),
    Listing(Vec<Listing>),
}

/// One connection, with one request at a time.
#[derive(Clone, Debug)]
pub(super) struct Link {
    pub logs: Vec<LogId>,
    address: String,
    line: Line,
    state: State,
    session: Session,
    ready_at: Mono,
    retry: Backoff,
    /// The logs whose gates the next request waits for, at most until then.
    gates: (Vec<LogId>, Mono),
    /// Whether a full disk has kept a partition out of the last fetch.
    is_full: bool,
    /// When the starts of all logs were last asked for.
    listed_at: Mono,
}

/// A link's fetcher.
pub(super) struct Owner<'a> {
    pub source: &'a Source,
    pub copiers: &'a mut BTreeMap<LogId, Copier>,
    pub shared: &'a mut Shared,
}

impl Owner<'_> {
    /// A copier and its log, unless it was routed to another address meanwhile.
    fn find<'l>(
        &mut self,
        logs: &'l dyn Logs,
        address: &str,
        log: LogId,
    ) -> Option<(&mut Copier, Draft<'l>)> {
        let copier = self.copiers.get_mut(&log)?;
        copier.route.as_ref().filter(|route| route.address == address)?;
        let log = copier.draft(logs)?;
        Some((copier, log))
    }
}

impl Link {
    pub fn new(address: &str, retry: Backoff) -> Link {
        Link {
            logs: Vec::new(),
            address: address.into(),
            line: Line::default(),
            state: State::Idle,
            session: Session::default(),
            ready_at: Mono::default(),
            retry,
            gates: Default::default(),
            is_full: false,
            listed_at: Mono::default(),
        }
    }

    pub fn abandon(&mut self, port: &mut Port) {
        self.line.abandon(port);
    }

    /// Works until it must wait, or has decisions. The caller carries those out, and calls again.
    pub fn advance(
        &mut self,
        logs: &dyn Logs,
        port: &mut Port,
        owner: &mut Owner<'_>,
        out: &mut Actions,
    ) {
        assert!(out.is_empty(), "the logs reflect all earlier decisions");
        if let State::Fetching = self.state {
            let Some(mut replies) = self.line.poll(port) else { return };
            self.on_response(logs, port, owner, replies.pop().expect("a request was sent"));
        }
        if let State::Appending(..) = self.state {
            self.append(logs, port, owner, out);
        } else if let State::Listing(asked) = &mut self.state {
            let Some(mut replies) = self.line.poll::<ListOffsetsResponse>(port) else { return };
            let (asked, reply) = (std::mem::take(asked), replies.pop().expect("one was sent"));
            if let Some(response) = self.received(port, owner, reply) {
                self.on_starts(logs, owner, &asked, &view::listed([response]), out);
            }
        }
        if !(out.is_empty() && matches!(self.state, State::Idle) && port.is_due(self.ready_at)) {
            return;
        }
        if self.must_list(port, owner.shared) {
            self.listed_at = port.now();
            self.list(port, owner, self.logs.iter().map(|log| (*log, None)).collect());
        } else if self.may_fetch(logs, port, owner) {
            self.fetch(logs, port, owner);
        }
    }

    /// Logs that are not fetched must still follow the source's start, or a full disk would stay
    /// full. That also keeps a throttled connection open: a new one compares all its logs again.
    fn must_list(&self, port: &Port, shared: &Shared) -> bool {
        let is_old = |at| port.now().ms_since(at) >= port.timing.log_start_ms;
        let is_throttled = shared.throttled_until > port.now() && is_old(self.line.sent);
        is_throttled || mutant!(Y16, self.is_full, false) && is_old(self.listed_at)
    }

    fn may_fetch(&mut self, logs: &dyn Logs, port: &mut Port, owner: &mut Owner<'_>) -> bool {
        let (gates, until) = &mut self.gates;
        let mut is_open = |log: &mut LogId| {
            let found = owner.find(logs, &self.address, *log);
            found.is_none_or(|(copier, log)| log.high_watermark >= copier.gate)
        };
        while gates.pop_if(&mut is_open).is_some() {}
        (gates.is_empty() || port.is_due(*until)) && port.is_due(owner.shared.throttled_until)
    }

    /// The partitions that can take records now, and how long the source may wait for some.
    fn wanted(&mut self, logs: &dyn Logs, port: &Port, owner: &mut Owner<'_>) -> (Slots, u64) {
        let timing = &port.timing;
        let (mut slots, mut wait_ms) = (Slots::new(), timing.fetch_wait_ms);
        self.is_full = false;
        for id in self.logs.iter().copied() {
            let Some(copier) = owner.copiers.get_mut(&id) else { continue };
            let log = copier.draft(logs).filter(|log| copier.is_active(log));
            let (Some(log), Some(route)) = (log, &copier.route) else { continue };
            let is_held = copier.retry_at > port.now() || copier.gate > log.high_watermark;
            match copier.position(&log) {
                _ if logs.is_full(id) => {
                    (copier.problem, self.is_full) = ("the disk is full".into(), true);
                }
                None => {
                    owner.shared.unread.insert(id);
                    wait_ms = timing.step_ms;
                }
                Some(_) if is_held => wait_ms = wait_ms.min(timing.poll_ms),
                offset => {
                    let (topic, epoch) = (route.topic, route.epoch);
                    let slot = Slot { log: id, topic, epoch, offset, source: None };
                    slots.insert((route.name.clone(), copier.index), slot);
                    if log.entry.phase.is_stopping() {
                        wait_ms = wait_ms.min(timing.poll_ms);
                    }
                }
            }
        }
        (slots, wait_ms)
    }

    fn fetch(&mut self, logs: &dyn Logs, port: &mut Port, owner: &mut Owner<'_>) {
        let (slots, wait_ms) = self.wanted(logs, port, owner);
        if slots.is_empty() {
            self.ready_at = port.after_ms(wait_ms.min(port.timing.poll_ms));
            return;
        }
        let request = FetchRequest {
            max_wait_ms: wait_ms as i32,
            min_bytes: 1,
            max_bytes: owner.shared.response_bytes_max as i32,
            ..self.session.request(slots)
        };
        match mutant!(Y11, self.session.has_ids, true) {
            true => self.line.fetch_by_id(port, owner.source, Lane::Fetch, &self.address, &request),
            false => self.line.send(port, owner.source, Lane::Fetch, &self.address, &request),
        }
        self.state = State::Fetching;
    }

    /// The response, unless the request has failed.
    fn received<R>(&mut self, port: &Port, owner: &mut Owner<'_>, reply: Reply<R>) -> Option<R> {
        self.state = State::Idle;
        if reply.is_first {
            for log in &self.logs {
                if let Some(copier) = owner.copiers.get_mut(log) {
                    copier.on_interruption();
                    copier.expire_comparison(port.wall());
                }
            }
        }
        reply.result.map_err(|why| self.back_off(port.now(), owner, &why)).ok()
    }

    fn back_off(&mut self, now: Mono, owner: &mut Owner<'_>, why: &str) {
        self.session.restart();
        (self.ready_at, owner.shared.is_stale) = (self.retry.schedule(now), true);
        for log in &self.logs {
            if let Some(copier) = owner.copiers.get_mut(log) {
                copier.problem = why.into();
            }
        }
    }

    fn on_response(
        &mut self,
        logs: &dyn Logs,
        port: &Port,
        owner: &mut Owner<'_>,
        reply: Reply<FetchResponse>,
    ) {
        let Some(response) = self.received(port, owner, reply) else { return };
        self.session.on_response(&response);
        if response.error_code != 0 {
            return self.back_off(port.now(), owner, &error_text(response.error_code));
        }
        self.retry.reset();
        // A copier that has moved on meanwhile learns nothing from this response.
        for slot in self.session.slots.values_mut() {
            let is_current =
                owner.find(logs, &self.address, slot.log).is_some_and(|(copier, log)| {
                    copier.route.as_ref().is_some_and(|route| route.epoch == slot.epoch)
                        && copier.position(&log) == slot.offset
                });
            slot.offset.take_if(|_| !is_current);
        }
        self.gates = (Vec::new(), port.now().after_ms(port.timing.commit_wait_ms));
        let (mut records, mut out_of_range, mut bytes) = (VecDeque::new(), Vec::new(), 0);
        for topic in response.responses {
            let name = self.session.name_of(&topic);
            for data in topic.partitions {
                let key = (name.clone(), data.partition_index);
                let Some(slot) = self.session.slots.get_mut(&key) else { continue };
                let bounds =
                    [data.log_start_offset, data.high_watermark].map(|at| at.max(0) as u64);
                let fetched = data.records.and_then(|all| all.contiguous()).unwrap_or_default();
                let start = mutant!(W08, bounds[0], if fetched.is_empty() { 0 } else { bounds[0] });
                let is_known = data.error_code == 0 && data.high_watermark >= 0;
                slot.source = is_known.then_some((start, bounds[1]));
                bytes += fetched.len() as u64;
                let found = slot.offset.and(owner.find(logs, &self.address, slot.log));
                let Some((copier, log)) = found else { continue };
                match ErrorCode(data.error_code) {
                    ErrorCode::NONE => {
                        if !fetched.is_empty() {
                            copier.gate = log.end;
                            self.gates.0.push(slot.log);
                        }
                        records.push_back((slot.log, fetched));
                    }
                    ErrorCode::OFFSET_OUT_OF_RANGE => out_of_range.push((slot.log, slot.offset)),
                    code => {
                        copier.on_error(&log, view::Absence::Error(code.0).to_string());
                        owner.shared.is_stale = true;
                    }
                }
            }
        }
        // A throttled response says nothing of the partitions that it omits.
        if response.throttle_time_ms > 0 && records.is_empty() {
            self.session.slots.values_mut().for_each(|slot| slot.offset = None);
        }
        self.pace(port, owner.shared, bytes, response.throttle_time_ms.max(0) as u64);
        self.state = State::Appending(records, out_of_range);
    }

    fn pace(&mut self, port: &Port, shared: &mut Shared, bytes: u64, throttle_ms: u64) {
        shared.fetched_bytes += bytes;
        if let Some(ms) = (bytes * 1000).checked_div(shared.rate) {
            shared.throttled_until = shared.throttled_until.max(self.line.sent).after_ms(ms);
        }
        let is_small = bytes < shared.response_bytes_max / 8;
        let pause_ms = if is_small { self.logs.len() / PARTITIONS_PER_MS } else { 0 };
        // A source that responds at once without records must not cause a busy loop.
        let idle_ms = if bytes == 0 { port.timing.step_ms } else { 0 };
        let paced = self.line.sent.after_ms(idle_ms.max(pause_ms as u64));
        self.ready_at =
            paced.max(port.now().after_ms(throttle_ms.min(port.timing.throttle_max_ms)));
    }

    /// Gives the batches to their copiers, one for each call, so that the journal can push back.
    fn append(
        &mut self,
        logs: &dyn Logs,
        port: &mut Port,
        owner: &mut Owner<'_>,
        out: &mut Actions,
    ) {
        let State::Appending(records, out_of_range) = &mut self.state else { return };
        let sent = self.line.sent;
        while let Some((id, fetched)) = records.front_mut() {
            let mut taken = Taken::Done;
            if let Some((copier, mut log)) = owner.find(logs, &self.address, *id) {
                taken = copier.take(&mut log, sent, fetched, |bytes| logs.has_room_for(bytes));
                out.append(&mut log.actions);
            }
            match taken {
                Taken::More => {}
                Taken::Done => _ = records.pop_front(),
                Taken::Blocked => return port.wake_at(port.now().after_ms(port.timing.poll_ms)),
            }
            if !out.is_empty() {
                return;
            }
        }
        for slot in self.session.slots.values().filter(|slot| slot.offset.is_some()) {
            if let Some(source) = slot.source
                && let Some((copier, mut log)) = owner.find(logs, &self.address, slot.log)
            {
                copier.on_fetched(&mut log, sent, source);
                out.append(&mut log.actions);
            }
        }
        let asked = std::mem::take(out_of_range);
        self.list(port, owner, asked);
    }

    /// Asks where these logs start, if there are any.
    fn list(&mut self, port: &mut Port, owner: &Owner<'_>, asked: Vec<Listing>) {
        let partitions = asked.iter().filter_map(|(log, _)| {
            let copier = owner.copiers.get(log)?;
            copier.route.as_ref().map(|route| (&*route.name, copier.index, route.epoch))
        });
        let request = view::list_offsets(partitions, EARLIEST, false);
        self.state = State::Idle;
        if !request.topics.is_empty() {
            self.line.send(port, owner.source, Lane::Fetch, &self.address, &request);
            self.state = State::Listing(asked);
        }
    }

    fn on_starts(
        &self,
        logs: &dyn Logs,
        owner: &mut Owner<'_>,
        asked: &[Listing],
        starts: &Listed,
        out: &mut Actions,
    ) {
        for &(id, offset) in asked {
            let Some((copier, mut log)) = owner.find(logs, &self.address, id) else { continue };
            let start = starts.get(&(log.name.to_owned(), copier.index)).copied();
            match (start, offset) {
                (Some(start), Some(offset)) => copier.on_out_of_range(&mut log, offset, start),
                (Some(start), None) => copier.on_start(&log, start, logs.is_full(id)),
                (None, _) => {
                    copier.on_error(&log, "the source does not say where its log starts".into())
                }
            }
            owner.shared.is_stale |= start.is_none_or(|start| Some(start) <= offset);
            out.append(&mut log.actions);
        }
    }

    pub fn invariants(&self) {
        let waits = matches!(self.state, State::Fetching | State::Listing(_));
        assert_eq!(waits, !self.line.is_idle(), "{}: the request in flight", self.address);
        self.session.invariants();
    }
}
