//! Keeps a returning replica from deleting the last copy of offloaded records.
//!
//! A leader raises the local start only after it has read the chunks back. A replica that was down,
//! paused or cut off hears of it much later, so it reads them itself: first all footers, and then
//! whole chunks for up to [`WAIT_MS`]. Meanwhile it ignores the messages with that start, which
//! their sender repeats. A lost chunk keeps it waiting until the object is back, or the manifest no
//! longer lists it. An outage must not stop replication, so a replica that cannot read the chunks
//! [sets its records aside](aside) and goes on, unless the controller reports a loss.

mod aside;
mod contacts;
mod removed;
mod reports;

use super::invariants::logs_of;
use super::scrub::{Check, Damage, Finding, Object, Part};
use super::{Tiering, Warning};
use crate::base::store_status::KEEPS_RECORDS;
use crate::context::{Context, Stage};
use crate::metadata::FeatureLevel;
use crate::metadata::remote::Chunk;
use crate::replicas::Replicas;
use crate::replicas::events::Inbound;
use crate::replicas::remote::Purpose;
use crate::seam::store::{StoreErrorKind, StoreResult};
use contacts::Contacts;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{LogId, Mono, Offset};
use sordini_mutant::mutant;
use sordini_raft::consensus::Body;

/// How long a replica waits for its next footer, and then for all whole chunks, ms.
const WAIT_MS: u64 = 5000;
/// The same while its node joins and gets no reports, or a second read checks a loss, ms.
const LONG_WAIT_MS: u64 = 60_000;
/// How long reads count after the last message, or beside a loss, ms.
const FOUND_MS: u64 = 60_000;
/// The most reads in flight. Whole ones leave half of them to footers.
const READS_MAX: usize = 16;
/// The least mean time between a node's reads of lost chunks, and the longest for a single one, ms.
const REREAD_MS: (u64, u64) = (100, 30_000);

/// See the module.
#[derive(Clone, Debug, Default)]
pub(crate) struct LastCopies {
    contacts: Contacts,
    asides: aside::Asides,
    audits: BTreeMap<LogId, Audit>,
    reading: BTreeMap<LogId, Check>,
    /// The logs whose next footer waits for a read to end.
    waiting: BTreeSet<LogId>,
    /// When any footer was last read.
    progress_at: Mono,
    /// When any whole chunk was last intact.
    whole_read_at: Mono,
    /// When a lost chunk was last read.
    reread_at: Mono,
    /// When a lost chunk was last found to be back. The others probably are too.
    recovered_at: Mono,
    /// When a replica first waited after this node had joined.
    joined_at: Option<Mono>,
    /// Until when this node counts as waiting.
    waits_until: Mono,
    /// On the controller: when it next reports its losses.
    report_at: Mono,
    prune_at: Mono,
    warning: Warning,
}

/// The reads of one replica.
#[derive(Clone, Debug, Default)]
struct Audit {
    /// The end of the records that it is to delete.
    target: Offset,
    /// Up to where it has read the footers, and the whole chunks.
    footers: Offset,
    whole: Offset,
    /// When those reads began.
    began: Mono,
    /// Whether it waits for the manifest to list its next chunk.
    is_unlisted: bool,
    /// When it began to wait for its next footer, and when it had first read all of them.
    since: Mono,
    whole_since: Option<Mono>,
    /// When it last ignored a message.
    asked_at: Mono,
    /// What it has found itself, and what the controller has last reported.
    loss: Option<Loss>,
    reported: Option<Loss>,
}

#[derive(Clone, Copy, Debug)]
struct Loss {
    /// Only the check that has failed can clear it.
    check: Check,
    damage: Damage,
    checked_at: Mono,
}

impl Tiering {
    /// Whether a replica must ignore a message that would have it delete records.
    pub fn ignores(
        &mut self,
        replicas: &mut Replicas,
        cx: &Context<'_, '_>,
        Inbound { from, log, message, .. }: &Inbound,
    ) -> bool {
        let is_guarded = is_guarded(replicas, cx) && *log != LogId::METADATA;
        let Some(partition) = is_guarded.then(|| replicas.partitions.get(log)).flatten() else {
            return false;
        };
        let own = &mut self.last_copies;
        let contact = own.contacts.renew(*from, cx.now());
        let is_current =
            mutant!(O50, partition.followed_in == contact.number, partition.followed_in > 0);
        // A follower reports a former leader's start only once it is durable, which can take long,
        // and the response to a repair request has a start of any age. So has a node that leads
        // again, after a leader that this replica never heard.
        let known = partition.replicated.replica.standing();
        let is_from_leader = matches!(message.body, Body::Append(_))
            && known.epoch == message.epoch
            && known.leader.is_some();
        let may_be_old = !is_from_leader && partition.offloaded_by(&message.body).is_some();
        if is_current && !may_be_old {
            return false;
        }
        let has_store = !self.custody.has_wrong_store(cx.now());
        let is_exchange = match message.body {
            Body::Append(_) => true,
            Body::Appended { .. } => !own.contacts.lasts(partition.followed_in, cx.now()),
            _ => false,
        };
        if let Some(target) = partition.offloaded_by(&message.body)
            && mutant!(O48, own.waits(replicas, cx, (*log, target), has_store), false)
        {
            replicas.partitions.note_followed(*log, 0);
            return true;
        }
        if is_exchange && contact.is_settled(cx.now()) {
            replicas.partitions.note_followed(*log, contact.number);
        }
        false
    }

    /// A read of a returning replica has completed.
    pub(super) fn on_last_copy_read(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        log: LogId,
        mut result: StoreResult,
    ) {
        if let Some(error) = result.as_mut().err().filter(|error| error.is_store_gone()) {
            error.kind = StoreErrorKind::NotFound;
        }
        let own = &mut self.last_copies;
        let lost = own.judge(replicas, cx, log, &result);
        while own.reading.len() < READS_MAX
            && let Some(next) = own.waiting.pop_first()
        {
            own.advance(replicas, cx, next);
        }
        // Old metadata also list chunks that have been replaced or have expired.
        if let Some(Object::Chunk(_, chunk)) = lost
            && replicas.has_current_metadata(cx.peers)
        {
            own.warn(replicas, cx, log);
            self.report_unreadable(replicas, cx, log, chunk.name);
        }
    }
}

impl LastCopies {
    /// End of a turn.
    pub(super) fn flush(&mut self, replicas: &mut Replicas, cx: &mut Context<'_, '_>) {
        let now = cx.now();
        self.asides.flush(replicas, cx);
        if !replicas.has_store(cx.local) {
            return;
        }
        self.contacts.observe(cx.peers, now);
        if !self.audits.is_empty() && self.prune_at <= now {
            self.prune_at = now.after_ms(WAIT_MS);
            self.audits.retain(|log, audit| {
                audit.expire_report(replicas, *log, now);
                replicas.local_records(*log).is_some_and(|(_, local)| local.start < audit.target)
                    && (audit.loss.is_some() || now < audit.asked_at.after_ms(FOUND_MS))
            });
        }
    }

    /// What this node keeps because of a lost chunk, and the remedy.
    pub fn report(&self, replicas: &Replicas) -> Option<String> {
        let kept = self.audits.keys().find_map(|log| self.describe(replicas, *log));
        kept.into_iter().chain(self.asides.report(replicas)).reduce(|a, b| format!("{a}. It {b}"))
    }

    /// Whether some replica is behind because it waits for its chunks, and whether records that
    /// were set aside wait for theirs.
    pub(super) fn waits_for(&self, replicas: &Replicas, now: Mono) -> (bool, bool) {
        (now < self.waits_until && !self.audits.is_empty(), self.asides.is_waiting(replicas))
    }

    pub(super) fn deadline(&self, replicas: &Replicas) -> Option<Mono> {
        self.asides.deadline(replicas)
    }

    fn warn(&mut self, replicas: &Replicas, cx: &mut Context<'_, '_>, log: LogId) {
        if let Some(what) = self.describe(replicas, log) {
            self.warning.report(cx.turn, &format!("this node {what}"));
        }
    }

    fn describe(&self, replicas: &Replicas, log: LogId) -> Option<String> {
        let audit = self.audits.get(&log)?;
        let Loss { check, damage, .. } = audit.loss.or(audit.reported)?;
        let Object::Chunk((topic, index), chunk) = check.object else { return None };
        let (_, local) = replicas.local_records(log).filter(|_| is_needed(replicas, log, check))?;
        let effect = match replicas.removed.contains(log) {
            true => "keeps the removed replica, and takes no new one of that partition,",
            false => "stays out of their ISRs",
        };
        Some(format!(
            "{KEEPS_RECORDS}, such as those of {}-{index} from offset {}, because {} is {damage}. \
             It {effect} until the object is back. Before `sordini store skip` or `sordini store \
             move` gives them up, stop it and copy its data directory, for `sordini restore \
             --local-only`",
            replicas.metadata.topic_by_id(topic)?.name,
            chunk.name.base.max(local.start),
            check.object.key(),
        ))
    }

    /// Like [`LastCopies::holds`], and lets the controller know of a wait.
    fn waits(
        &mut self,
        replicas: &mut Replicas,
        cx: &Context<'_, '_>,
        records: (LogId, Offset),
        has_store: bool,
    ) -> bool {
        if !cx.local.config.remote.is_enabled {
            return !replicas.set_aside(records.0, records.1);
        }
        let holds = self.holds(replicas, cx, records, has_store);
        if holds {
            self.waits_until = cx.now().after_ms(WAIT_MS);
        }
        holds
    }

    /// Whether a replica must still keep its records below `target`. Its own findings count only
    /// if its node has the cluster's store.
    fn holds(
        &mut self,
        replicas: &mut Replicas,
        cx: &Context<'_, '_>,
        (log, target): (LogId, Offset),
        has_store: bool,
    ) -> bool {
        let now = cx.now();
        let audit = self.audits.entry(log).or_default();
        let is_new = replicas.local_records(log).is_none_or(|(_, own)| audit.target <= own.start);
        if is_new || audit.loss.is_none() && audit.asked_at.after_ms(FOUND_MS) <= now {
            *audit = Audit { began: now, since: now, ..Audit::default() };
        }
        (audit.target, audit.asked_at) = (audit.target.max(target), now);
        if self.waiting.contains(&log) {
            audit.since = audit.since.max(self.progress_at);
        }
        let is_pending = self.advance(replicas, cx, log);
        let is_joining = cx.local.stage == Stage::Joining
            && replicas.leader_node(cx.local, LogId::METADATA).is_some();
        let is_suspect = self.reading.get(&log).is_some_and(|check| check.strikes > 0);
        let audit = self.audits.get_mut(&log).expect("it was inserted");
        audit.expire_report(replicas, log, now);
        if audit.reported.is_some() {
            // It may have other lost chunks, whose reports must have time to arrive.
            (audit.since, audit.whole_since) = (now, None);
            return true;
        }
        let is_long = is_suspect && has_store || is_joining;
        let wait_ms = if is_long { LONG_WAIT_MS } else { WAIT_MS };
        let since = match audit.footers < audit.target {
            true => audit.since,
            false => *audit.whole_since.get_or_insert(now),
        };
        if cx.local.stage != Stage::Joining {
            self.joined_at.get_or_insert(now);
        }
        // Neither a pause nor the join may use up the wait.
        let since = since.max(self.contacts.resumed_at).max(self.joined_at.unwrap_or(since));
        // Records that are set aside take their space while the replica catches up.
        let is_short = cx.turn.now.disk_free < cx.local.config.disk_bytes.unwrap_or(0) / 2;
        let since = if is_short { since.max(self.whole_read_at) } else { since };
        let is_read = !is_pending && audit.loss.is_none();
        audit.loss.is_some() && has_store
            || is_pending && now < since.after_ms(wait_ms)
            || mutant!(O54, !is_read, false) && !replicas.set_aside(log, audit.target)
    }

    /// Begins a log's next read, if it can. Returns whether any remains.
    fn advance(&mut self, replicas: &mut Replicas, cx: &Context<'_, '_>, log: LogId) -> bool {
        let (now, interval_ms) = (cx.now(), cx.local.config.remote.interval_ms.min(REREAD_MS.1));
        let pause_ms = interval_ms.max(REREAD_MS.0 * self.audits.len() as u64);
        let Some(audit) = self.audits.get_mut(&log) else { return false };
        if audit.loss.take_if(|loss| !is_needed(replicas, log, loss.check)).is_some() {
            audit.resume(now);
        }
        // One read in each interval finds out soon that the whole store is back.
        let is_due = |at: Mono| {
            at.after_ms(pause_ms).min(self.reread_at.after_ms(interval_ms)) <= now
                || at < self.recovered_at
        };
        let check = match audit.loss {
            Some(loss) if !is_due(loss.checked_at) => return true,
            Some(loss) => Check::confirming(loss.check.object, loss.check.part),
            None => match audit.next(replicas, log, now) {
                Some(check) => check,
                None => return audit.footers < audit.target,
            },
        };
        if self.reading.contains_key(&log) {
            return true;
        }
        let whole = self.reading.values().chain([&check]).filter(|one| one.part == Part::Whole);
        let sizes = Vec::from_iter(whole.map(|one| one.object.size()));
        let fits = sizes.len() <= 1 || sizes.iter().sum::<u64>() <= cx.local.limits.chunk_bytes_max;
        let has_room = match check.part {
            Part::Whole => fits && self.reading.len() < READS_MAX / 2,
            _ => self.reading.len() < READS_MAX,
        };
        if has_room {
            self.reread_at = if check.strikes > 0 { now } else { self.reread_at };
            self.waiting.remove(&log);
            self.read(replicas, log, check);
        } else if check.part == Part::Summary {
            self.waiting.insert(log);
        }
        true
    }

    /// Takes the result of a read. Returns the object, if it is lost.
    fn judge(
        &mut self,
        replicas: &mut Replicas,
        cx: &Context<'_, '_>,
        log: LogId,
        result: &StoreResult,
    ) -> Option<Object> {
        let (check, now) = (self.reading.remove(&log).expect("it waits for its read"), cx.now());
        let audit = self.audits.get_mut(&log)?;
        let Object::Chunk(_, chunk) = check.object.as_listed(&replicas.metadata) else {
            unreachable!("only chunks are read")
        };
        let from = if check.part == Part::Whole { audit.whole } else { audit.footers };
        let is_next = first_object(replicas, log, from).is_some_and(|one| one.name == chunk.name);
        match (check.judge(result), &mut audit.loss) {
            _ if !is_needed(replicas, log, check) => {}
            (_, Some(Loss { check: failed, .. }))
                if (failed.object, failed.part) != (check.object, check.part) => {}
            (Finding::Lost(damage @ (Damage::Missing | Damage::Corrupt)), loss) => {
                (*loss, self.reread_at) = (Some(Loss { check, damage, checked_at: now }), now);
                self.progress_at = if check.part == Part::Summary { now } else { self.progress_at };
                return Some(check.object);
            }
            (Finding::Intact(_), loss @ Some(_)) => {
                (*loss, self.recovered_at) = (None, now);
                audit.resume(now);
            }
            (_, Some(loss)) => loss.checked_at = now,
            (Finding::Suspect(again) | Finding::Unknown(again), None) => {
                self.read(replicas, log, again);
                return None;
            }
            // The reads have begun again since this one was sent.
            (Finding::Intact(_), None) if !is_next => {}
            (Finding::Intact(_), None) if check.part == Part::Whole => {
                (audit.whole, self.whole_read_at) = (chunk.next, now);
            }
            (Finding::Intact(_), None) => {
                (audit.footers, audit.since, self.progress_at) = (chunk.next, now, now);
            }
            // The leader's next message begins another read, until the wait ends.
            (Finding::Lost(Damage::Unreadable), None) => return None,
        }
        self.advance(replicas, cx, log);
        None
    }

    fn read(&mut self, replicas: &mut Replicas, log: LogId, check: Check) {
        replicas.store_tasks.submit(check.request(), Purpose::LastCopy(log));
        self.reading.insert(log, check);
    }

    pub(super) fn invariants(&self, pending: &[Purpose]) {
        let requested = logs_of(pending, |purpose| match purpose {
            Purpose::LastCopy(log) => Some(log),
            _ => None,
        });
        self.asides.invariants(pending);
        assert!(self.reading.keys().eq(&requested), "the requests of returning replicas");
        assert!(self.reading.len() <= READS_MAX, "too many reads of returning replicas");
        assert!(self.waiting.is_empty() || !self.reading.is_empty(), "replicas wait for no read");
    }
}

impl Audit {
    /// A loss has ended. After a long one, the chunks before it are read again.
    fn resume(&mut self, now: Mono) {
        (self.since, self.whole_since) = (now, None);
        if self.began.after_ms(FOUND_MS) <= now {
            (self.began, self.footers, self.whole) = (now, Offset(0), Offset(0));
        }
    }

    /// Whether the controller's report of a loss concerns this replica, and no read refutes it.
    fn heeds(&self, replicas: &Replicas, log: LogId, report: &Loss, now: Mono) -> bool {
        let Object::Chunk(_, chunk) = report.check.object else { return false };
        let was_read = chunk.next <= self.whole && now < self.began.after_ms(FOUND_MS);
        chunk.name.base < self.target && !was_read && is_needed(replicas, log, report.check)
    }

    /// A report that is not repeated becomes this replica's own loss, which a read must clear. A
    /// new controller may only have forgotten it.
    fn expire_report(&mut self, replicas: &Replicas, log: LogId, now: Mono) {
        if self.reported.is_some_and(|report| !self.heeds(replicas, log, &report, now)) {
            self.reported = None;
            self.resume(now);
        }
        if let Some(old) = self.reported.take_if(|one| one.checked_at.after_ms(WAIT_MS) <= now) {
            self.loss.get_or_insert(Loss { checked_at: Mono(0), ..old });
        }
    }

    /// The next read, if the manifest lists its chunk.
    fn next(&mut self, replicas: &Replicas, log: LogId, now: Mono) -> Option<Check> {
        let (place, local) = replicas.local_records(log)?;
        let manifest = replicas.metadata.manifest(place)?;
        let (start, target) = (local.start.max(manifest.start), self.target);
        let read = |from: Offset, part| {
            let chunk = first_object(replicas, log, from)?;
            let is_due = from.max(start).max(chunk.name.base) < target;
            is_due.then(|| Check::new(Object::Chunk(place, *chunk), part))
        };
        let footer = read(self.footers, Part::Summary);
        if footer.is_some() && std::mem::take(&mut self.is_unlisted) {
            self.since = now;
        }
        footer.or_else(|| {
            self.footers = self.footers.max(start).max(manifest.end.min(target));
            self.is_unlisted = self.footers < target;
            mutant!(O49, read(self.whole, Part::Whole), None)
        })
    }
}

/// The first chunk with an object that ends after `from` and the replica's start.
fn first_object(replicas: &Replicas, log: LogId, from: Offset) -> Option<&Chunk> {
    let (place, local) = replicas.local_records(log)?;
    let manifest = replicas.metadata.manifest(place)?;
    let later = manifest.chunks_from(from.max(local.start).max(manifest.start));
    later.iter().find(|chunk| !chunk.is_gap())
}

/// Below that feature level, no command could end a wait.
fn is_guarded(replicas: &Replicas, cx: &Context<'_, '_>) -> bool {
    replicas.has_store(cx.local) && replicas.metadata.feature_level() >= FeatureLevel::CUSTODY
}

/// Whether the manifest lists a chunk, and the replica has some of its records.
fn is_needed(replicas: &Replicas, log: LogId, check: Check) -> bool {
    let Object::Chunk(place, chunk) = check.object else { return false };
    let Some(manifest) = replicas.metadata.manifest(place) else { return false };
    // The chunk ends earlier once its last records have been uploaded again.
    let own = replicas.local_records(log).zip(manifest.object(chunk.name));
    own.is_some_and(|((_, own), listed)| own.start.max(manifest.start) < listed.next.min(own.end))
}
