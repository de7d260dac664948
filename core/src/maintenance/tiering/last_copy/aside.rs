//! Removes the records that a replica has set aside, once it has read all their chunks.

use super::{FOUND_MS, REREAD_MS};
use crate::base::store_status::SET_ASIDE;
use crate::context::{Context, Stage};
use crate::maintenance::tiering::scrub::{Check, Damage, Finding, Object, Part};
use crate::maintenance::tiering::{Tiering, Warning};
use crate::metadata::PartitionId;
use crate::replicas::Replicas;
use crate::replicas::remote::Purpose;
use crate::replicas::removed::ONLY_COPY;
use crate::seam::Fact;
use crate::seam::store::StoreResult;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::storage::{Aside, AsideId};
use sordini_log::{Mono, Offset};
use sordini_mutant::mutant;
use std::cmp::Reverse;

/// The longest time between two looks at the directories, ms.
const LOOK_MS: u64 = 500;

/// See the module. One chunk is read at a time.
#[derive(Clone, Debug, Default)]
pub(super) struct Asides {
    audits: BTreeMap<AsideId, Audit>,
    /// All but the one that is reading, by the time of their next step.
    queue: BTreeSet<(Mono, AsideId)>,
    reading: Option<(AsideId, Check)>,
    /// Those that stay because the manifest does not list some of their records.
    given_up: BTreeSet<AsideId>,
    due: Mono,
    lacks_store: bool,
    warning: Warning,
}

#[derive(Clone, Copy, Debug, Default)]
struct Audit {
    /// `None` if its topic is deleted.
    place: Option<PartitionId>,
    /// The end of the chunks that were intact.
    read: Offset,
    /// The last chunk that was not.
    failure: Option<(Object, Damage)>,
    /// Until when the earlier reads count, if a later one has failed.
    expires: Option<Mono>,
}

impl Asides {
    pub fn deadline(&self, replicas: &Replicas) -> Option<Mono> {
        (self.reading.is_none() && replicas.storage().aside_count() > 0).then_some(self.due)
    }

    /// Whether some directory waits for its chunks.
    pub fn is_waiting(&self, replicas: &Replicas) -> bool {
        replicas.storage().aside_count() > self.given_up.len()
    }

    /// Names such a directory, if possible one with a lost chunk.
    pub fn report(&self, replicas: &Replicas) -> Option<String> {
        let failure = |id| self.audits.get(&id).and_then(|audit| audit.failure);
        let waits = |one: &&Aside| one.tag != ONLY_COPY && !self.given_up.contains(&one.id);
        let all = replicas.storage().asides().filter(waits);
        let rank =
            |id| failure(id).map_or(2, |(_, how)| u8::from(matches!(how, Damage::Unreadable)));
        // A crash may have left an earlier one incomplete.
        let aside = all.min_by_key(|one| (rank(one.id), Reverse(one.id.1)))?;
        let more = match replicas.storage().aside_count() - self.given_up.len() {
            1 => String::new(),
            all => format!(" (1 of {all})"),
        };
        let why = match failure(aside.id) {
            Some((object, damage)) => format!("; {} is {damage}", object.key()),
            None if self.lacks_store => "; that needs tiered storage on this node".into(),
            None => String::new(),
        };
        Some(format!(
            "{SET_ASIDE} in the directory {}{more}, until it has read their chunks{why}. If those \
             are lost, rescue the records with `sordini import`",
            aside.name()
        ))
    }

    /// End of a turn.
    pub fn flush(&mut self, replicas: &mut Replicas, cx: &mut Context<'_, '_>) {
        let now = cx.now();
        if self.deadline(replicas).is_none_or(|due| now < due) {
            return;
        }
        (self.due, self.lacks_store) = (now.after_ms(LOOK_MS), !cx.local.config.remote.is_enabled);
        // Old metadata lack chunks, and whole topics.
        if cx.local.stage != Stage::Serving || !replicas.has_current_metadata(cx.peers) {
            return;
        }
        if replicas.storage().aside_count() > self.audits.len() {
            let places = replicas.metadata.places();
            for id in replicas.storage().asides().map(|aside| aside.id) {
                if !self.audits.contains_key(&id) {
                    let place = places.get(&id.0).copied();
                    self.audits.insert(id, Audit { place, ..Audit::default() });
                    self.queue.insert((now, id));
                }
            }
            if let Some(what) = self.report(replicas) {
                self.warning.report(cx.turn, &format!("this node {what}"));
            }
        }
        self.advance(replicas, cx);
    }

    fn advance(&mut self, replicas: &mut Replicas, cx: &mut Context<'_, '_>) {
        let is_current = replicas.has_current_metadata(cx.peers);
        while is_current
            && self.reading.is_none()
            && self.queue.first().is_some_and(|(due, _)| *due <= cx.now())
            && let Some((_, id)) = self.queue.pop_first()
        {
            self.step(replicas, cx, id);
        }
    }

    /// Reads a directory's next chunk, removes the directory, or queues it again.
    fn step(&mut self, replicas: &mut Replicas, cx: &mut Context<'_, '_>, id: AsideId) {
        let Some(aside) = replicas.storage().aside(id) else {
            self.queue.insert((cx.now().after_ms(LOOK_MS), id));
            return;
        };
        let audit = self.audits.get_mut(&id).expect("it was queued");
        if aside.tag == ONLY_COPY && audit.place.is_some() {
            if self.given_up.insert(id) {
                cx.turn.facts.push(Fact::Warning(format!(
                    "the directory {} has the records of a partition's only replica, whose state \
                     was corrupt. Rescue them with `sordini import`, and delete it while this node \
                     is stopped",
                    aside.name()
                )));
            }
            return self.postpone(cx, id);
        }
        let manifest = audit.place.and_then(|place| replicas.metadata.manifest(place));
        let (Some(place), Some(manifest)) = (audit.place, manifest) else {
            return self.remove(replicas, id);
        };
        let (start, end) = (aside.offsets.start.max(manifest.start), aside.offsets.end);
        let chunks = |from: Offset| {
            let all = manifest.chunks_from(from).iter();
            all.take_while(move |chunk| chunk.name.base.max(from) < end)
        };
        // A move gives up the first chunks by raising the start, which then proves no expiry.
        let has_moved = aside.tag < replicas.claim() && aside.offsets.start < manifest.start;
        let is_whole = || end <= manifest.end && chunks(start).all(|chunk| !chunk.is_gap());
        let is_listed = || !has_moved && (end <= start || is_whole());
        if self.given_up.contains(&id) && is_listed() {
            self.given_up.remove(&id);
            audit.read = Offset(0);
        }
        let next = chunks(start.max(audit.read)).find(|chunk| !chunk.is_gap());
        match mutant!(O55, next, None) {
            Some(chunk) if !self.lacks_store => {
                let check = Check::new(Object::Chunk(place, *chunk), Part::Whole);
                return self.read(replicas, id, check);
            }
            Some(_) => {}
            None if is_listed() => return self.remove(replicas, id),
            None if self.given_up.insert(id) => cx.turn.facts.push(Fact::Warning(format!(
                "tiered storage: the directory {} has records that the store may lack. Rescue \
                 them with `sordini import`, and delete it while this node is stopped",
                aside.name()
            ))),
            None => {}
        }
        self.postpone(cx, id);
    }

    fn postpone(&mut self, cx: &Context<'_, '_>, id: AsideId) {
        let pause_ms = cx.local.config.remote.interval_ms.clamp(REREAD_MS.0, REREAD_MS.1);
        self.queue.insert((cx.now().after_ms(pause_ms), id));
    }

    fn read(&mut self, replicas: &mut Replicas, id: AsideId, check: Check) {
        replicas.store_tasks.submit(check.request(), Purpose::Aside);
        self.reading = Some((id, check));
    }

    fn remove(&mut self, replicas: &mut Replicas, id: AsideId) {
        self.audits.remove(&id);
        self.given_up.remove(&id);
        replicas.remove_aside(id);
    }

    pub fn invariants(&self, pending: &[Purpose]) {
        let reads = pending.iter().filter(|purpose| matches!(purpose, Purpose::Aside)).count();
        assert_eq!(reads, usize::from(self.reading.is_some()), "the read for a kept directory");
        assert_eq!(self.queue.len() + reads, self.audits.len(), "a kept directory is forgotten");
    }
}

impl Tiering {
    /// The read of such a chunk has completed.
    pub(in crate::maintenance::tiering) fn on_aside_read(
        &mut self,
        replicas: &mut Replicas,
        cx: &mut Context<'_, '_>,
        result: &StoreResult,
    ) {
        let own = &mut self.last_copies.asides;
        let (id, check) = own.reading.take().expect("it waits for its read");
        let Object::Chunk(place, chunk) = check.object.as_listed(&replicas.metadata) else {
            unreachable!("only chunks are read")
        };
        let audit = own.audits.get_mut(&id).expect("it was reading");
        let listed = replicas.metadata.manifest(place).and_then(|own| own.object(chunk.name));
        match check.judge(result) {
            Finding::Suspect(again) | Finding::Unknown(again) => own.read(replicas, id, again),
            Finding::Intact(_) => {
                audit.failure = None;
                // What ends a loss or a long outage may not have brought the earlier chunks back.
                audit.read = match audit.expires.take().is_some_and(|at| at <= cx.now()) {
                    true => Offset(0),
                    // The chunk that has replaced it needs its own read.
                    false => listed.map_or(audit.read, |chunk| chunk.next),
                };
                own.queue.insert((Mono(0), id));
                own.advance(replicas, cx);
            }
            Finding::Lost(damage) => {
                audit.failure = Some((check.object, damage));
                let is_lost = !matches!(damage, Damage::Unreadable);
                let expires = audit.expires.unwrap_or(cx.now().after_ms(FOUND_MS));
                audit.expires = Some(if is_lost { cx.now() } else { expires });
                own.postpone(cx, id);
                own.due = cx.now().after_ms(REREAD_MS.0);
                if is_lost {
                    self.report_unreadable(replicas, cx, id.0, chunk.name);
                }
            }
        }
    }
}
