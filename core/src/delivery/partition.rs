//! One group's window at the leader of a partition, and how it is loaded and written.
//!
//! Loading takes a new lease at the group's coordinator, which fences the previous leader. After
//! that the whole window is written, one write at a time; later changes share the next. A change is
//! never rolled back: its write is repeated until it is committed or fenced.
//!
//! If a write is capped, delivery goes on from memory, since only that can make the window smaller.
//! No acknowledgement is confirmed until a later write succeeds.

use super::dead_letters::DeadLetters;
use super::position::Search;
use super::reader::Reading;
use super::{Common, Output};
use crate::base;
use crate::config::share::{Backoff, ShareConfig};
use crate::context::Context;
use crate::metadata::internal::{OFFSETS_TOPIC, partition_of};
use crate::replicas::Replicas;
use crate::seam::Fact;
use crate::share::messages::{Message, StateError, StateRequest, Tag, WindowKey};
use crate::share::stored;
use crate::share::window::{Rules, Window};
use sordini_btree::BTreeSet;
use sordini_log::{Epoch, LogId, Mono, Now, Offset};
use sordini_marks::Mark;
use sordini_mutant::mutant;
use sordini_wire::record::group::ShareWindowValue;

/// The pauses before a request to the coordinator is repeated.
const RETRY: base::Backoff = base::Backoff::new(100, 1000);
/// How long a refused load stands, ms.
const REFUSAL_MS: u64 = 200;
/// The pause before a capped write is repeated, ms.
const REWRITE_MS: u64 = 1000;
/// How often a window in use checks that it was not reset or deleted, ms.
const VALIDATION_MS: u64 = 5000;
/// By how many records a batch may take the window beyond the lock limit.
const OVERSHOOT_MAX: u64 = 10_000;
/// Memory of a partition, and of a record in its window if each has a range of its own.
pub(super) const PARTITION_BYTES: u64 = 1024;
const RECORD_BYTES: u64 = 48;

#[derive(Clone, Debug)]
pub(super) enum Phase {
    Loading,
    /// The load was refused, and a fetch may repeat it from this time on.
    Refused(StateError, Mono),
    /// The group has no position here yet.
    Positioning(Search),
    Open,
    /// Another lease has replaced this one.
    Fenced,
}

/// A request that is repeated until it has a response.
#[derive(Clone, Debug)]
pub(super) struct Retry {
    pub sequence: i64,
    message: Message,
    pub backoff: base::Backoff,
}

impl Retry {
    pub fn new(sequence: i64, message: Message, backoff: base::Backoff) -> Retry {
        Retry { sequence, message, backoff }
    }

    /// Sends the request to the leader of `log`, if that is due.
    pub fn send(
        &mut self,
        replicas: &Replicas,
        cx: &Context<'_, '_>,
        common: &mut Common,
        log: Option<LogId>,
    ) {
        if self.backoff.is_due(cx.now()) {
            self.backoff.schedule(cx.now());
            let to = log.and_then(|log| replicas.leader_node(cx.local, log));
            common.output.extend(to.map(|to| Output::Send(to, self.message.clone())));
        }
    }
}

/// See the module.
#[derive(Clone, Debug)]
pub(super) struct SharePartition {
    pub number: i64,
    pub key: WindowKey,
    /// The leader epoch that it ends with.
    pub epoch: Epoch,
    pub phase: Phase,
    pub window: Window,
    /// Nothing is delivered before this version, the first position, is committed.
    pub ready_at: u64,
    /// The version that the coordinator has. A capped one counts as committed in the window only.
    pub stored: u64,
    /// When a capped write is repeated.
    rewrite_at: Option<Mono>,
    lease: i64,
    /// The request to the coordinator, and the version that it writes.
    request: Option<(Retry, u64)>,
    validated_at: Mono,
    /// No lock or pause ends earlier.
    pub expiry: Option<Mono>,
    /// The backoff that its pauses obey.
    backoff: Backoff,
    pub reading: Reading,
    /// When a failed read may be repeated.
    pub reread_at: Option<Mono>,
    /// When its cached pieces of the log are dropped.
    pub piece_until: Option<Mono>,
    pub dead_letters: DeadLetters,
    /// The coordinator has asked for the load, so it goes on without a session.
    pub is_resumed: bool,
    /// The sessions that use it.
    pub sessions: usize,
    /// The requests that wait for it.
    pub waiters: BTreeSet<i64>,
    /// Its entry among the timers.
    pub due: Option<Mono>,
    pub memory: u64,
}

impl SharePartition {
    pub fn new(number: i64, key: WindowKey, epoch: Epoch) -> SharePartition {
        SharePartition {
            number,
            key,
            epoch,
            phase: Phase::Loading,
            window: Window::default(),
            ready_at: 0,
            stored: 0,
            rewrite_at: None,
            lease: 0,
            request: None,
            validated_at: Mono::default(),
            expiry: None,
            backoff: Backoff::default(),
            reading: Reading::default(),
            reread_at: None,
            piece_until: None,
            dead_letters: DeadLetters::default(),
            is_resumed: false,
            sessions: 0,
            waiters: BTreeSet::new(),
            due: None,
            memory: 0,
        }
    }

    pub fn is_live(&self, replicas: &Replicas) -> bool {
        let epoch = replicas.partitions.get(&self.key.log).and_then(|partition| partition.leads());
        epoch == Some(self.epoch) && !matches!(self.phase, Phase::Fenced)
    }

    pub fn is_open(&self) -> bool {
        matches!(self.phase, Phase::Open)
    }

    /// Whether dropping it would lose or delay anything.
    pub fn is_needed(&self) -> bool {
        self.sessions > 0
            || !self.waiters.is_empty()
            || self.stored < self.window.version()
            || self.dead_letters.is_busy()
            || self.is_resumed && matches!(self.phase, Phase::Loading)
    }

    pub fn deadline(&self) -> Option<Mono> {
        let retry = self.request.as_ref().map(|(retry, _)| retry.backoff.due());
        let (reads, letters) = ([self.reread_at, self.piece_until], self.dead_letters.due());
        // A closing session also sets it on a window that is not open, where nothing clears it.
        let expiry = self.expiry.filter(|_| mutant!(Q15, self.is_open(), true));
        let all = [retry, self.rewrite_at, expiry, letters].into_iter().chain(reads);
        all.flatten().min()
    }

    pub fn rules(&self, replicas: &Replicas, config: &ShareConfig, now: Now) -> Rules {
        let fits = stored::records_max(replicas.record_bytes_max(), &self.key.group);
        Rules {
            attempts_max: config.attempts_max,
            locks_max: config.locks_max,
            records_max: fits.min(config.locks_max + OVERSHOOT_MAX),
            has_dead_letter_queue: config.dead_letter_topic.is_some(),
            backoff: config.backoff,
            now,
        }
    }

    /// A lock was taken or renewed.
    pub fn note_lock(&mut self, until: Mono) {
        self.expiry = Some(self.expiry.map_or(until, |known| known.min(until)));
    }

    /// Records may have been released, and so paused.
    pub fn note_release(&mut self, rules: Rules) {
        if rules.backoff.first_ms > 0 {
            self.note_lock(rules.now.mono.after_ms(rules.backoff.pause_ms(1)));
        }
    }

    pub fn charge(&mut self, common: &mut Common) {
        let bytes = PARTITION_BYTES + RECORD_BYTES * self.window.records();
        common.charge(&mut self.memory, bytes + self.key.group.len() as u64);
    }

    /// A fetch wants records. Returns whether the coordinator is to be asked again.
    pub fn refresh(&mut self, now: Mono) -> bool {
        match self.phase {
            Phase::Refused(_, until) if until <= now => self.phase = Phase::Loading,
            Phase::Open if now.ms_since(self.validated_at) >= VALIDATION_MS => {
                self.validated_at = now;
                self.window.touch();
            }
            _ => return false,
        }
        true
    }

    /// Does what is due, and sends the next requests.
    pub fn advance(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        common: &mut Common,
    ) {
        let (now, config) =
            (cx.now(), cx.local.config.groups.share.of(&replicas.metadata, &self.key.group));
        self.reread_at.take_if(|at| *at <= now);
        if self.piece_until.take_if(|at| *at <= now).is_some() {
            common.pieces.forget(self.number);
        }
        if self.rewrite_at.take_if(|at| *at <= now).is_some() {
            self.window.touch();
        }
        self.find_position(replicas, cx, config.reset);
        if self.is_open() {
            let backoff = std::mem::replace(&mut self.backoff, config.backoff);
            if self.expiry.is_some_and(|at| at <= now) || backoff != config.backoff {
                let rules = self.rules(replicas, &config, cx.turn.now);
                let before = common.counts.expired;
                self.expiry = self.window.expire(now, rules, &mut common.counts);
                let marks = replicas.store.marks();
                marks.mark_if(Mark::ShareLockExpired, common.counts.expired > before);
            }
            self.send_dead_letters(replicas, cx, common, &config);
        }
        if self.request.is_none() {
            self.request = self.next_request(replicas, cx, common);
        }
        if let Some((retry, _)) = &mut self.request {
            let offsets = replicas.metadata.topic(OFFSETS_TOPIC).map(|t| &t.partitions);
            let log = offsets.map(|all| all[partition_of(&self.key.group, all.len()) as usize].log);
            retry.send(replicas, cx, common, log);
        }
        self.charge(common);
    }

    fn next_request(
        &self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        common: &mut Common,
    ) -> Option<(Retry, u64)> {
        let is_dirty = self.window.committed() < self.window.version();
        if !(matches!(self.phase, Phase::Loading) || self.is_open() && is_dirty) {
            return None;
        }
        let (sequence, owner) = (common.next_number(cx.rng), common.owner);
        let request = match self.phase {
            Phase::Loading => StateRequest::Load { owner, leader_epoch: self.epoch.0 },
            _ => {
                replicas.store.marks().mark(Mark::ShareWriteSent);
                let (value, lease) = (stored::encode(&self.window), self.lease);
                let log = replicas.partition(self.key.log);
                let last = stored::end(&value) - 1;
                let last = Some(Offset(last as u64)).filter(|_| last >= log.log_start().wire());
                let end_epoch = last.and_then(|last| log.epoch_of(last)).map_or(-1, |e| e as i32);
                StateRequest::Write(ShareWindowValue { lease, owner, sequence, end_epoch, ..value })
            }
        };
        let tag = Tag { window: self.number, sequence };
        let message = Message::State(tag, self.key.clone(), request);
        Some((Retry::new(sequence, message, RETRY), self.window.version()))
    }

    /// Takes a response of the coordinator or the dead letter queue, unless it is outdated.
    pub fn on_response(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        common: &mut Common,
        sequence: i64,
        response: Message,
    ) {
        let Some((_, version)) = self.request.take_if(|(retry, _)| retry.sequence == sequence)
        else {
            return self.on_dead_letters_stored(common, sequence);
        };
        self.validated_at = cx.now();
        match response {
            Message::Loaded(_, value) if self.is_live(replicas) => self.open(replicas, cx, &value),
            Message::Committed(_) => {
                self.window.commit(version);
                (self.stored, self.rewrite_at) = (version, None);
            }
            Message::Refused(_, why) if matches!(self.phase, Phase::Loading) => {
                self.phase = Phase::Refused(why, cx.now().after_ms(REFUSAL_MS));
            }
            Message::Refused(_, StateError::Capped) => {
                self.window.commit(version);
                self.rewrite_at = Some(cx.now().after_ms(REWRITE_MS));
            }
            _ => {
                replicas.store.marks().mark(Mark::ShareWindowFenced);
                self.phase = Phase::Fenced;
            }
        }
    }

    fn open(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        value: &ShareWindowValue,
    ) {
        self.lease = value.lease;
        let Some(window) = stored::decode(value) else {
            self.phase = Phase::Positioning(Search::default());
            return;
        };
        (self.window, self.phase) = (window, Phase::Open);
        // After an unclean election, other records may have the offsets that were settled.
        let log = replicas.partition(self.key.log);
        let epoch = u32::try_from(value.end_epoch).ok();
        let end = epoch.and_then(|epoch| log.end_of(epoch, log.end())).map(|(_, end)| end);
        let end = end.unwrap_or(log.end()).clamp(log.log_start(), log.end()).0;
        if end < self.window.end() {
            warn_of_truncation(replicas, cx, &self.key, end, self.window.end());
            self.window.truncate(end);
        }
        self.ready_at = self.window.version();
        // Its pauses have yet to be resumed.
        self.expiry = Some(cx.now());
        replicas.store.marks().mark(Mark::ShareWindowLoaded);
    }
}

fn warn_of_truncation(
    replicas: &Replicas,
    cx: &mut Context<'_, '_>,
    key: &WindowKey,
    end: u64,
    known: u64,
) {
    let log = replicas.partition(key.log);
    cx.turn.facts.push(Fact::Warning(format!(
        "share group {:?} is at offset {known} of {}-{}, but the log it has read ends at {end}: \
         it continues from there",
        &*key.group, log.name, log.index
    )));
}
