//! The guards of a take-over from data directories: the store must be theirs, and must have no
//! records that they lack. Whatever cannot be read leaves the question open, and so refuses.

use super::later::{Later, Reach, name_of};
use super::{Access, Found};
use crate::Remedy;
use crate::bucket::point::{self, RecoveryPoint};
use crate::bucket::survey::{Object, Survey};
use crate::bucket::{absent, chunks, claim};
use crate::host::{Course, Host, Total};
use crate::import::batches;
use crate::import::kafka::KafkaLog;
use crate::text::names;
use crate::workers;
use anyhow::{Result, ensure};
use sordini_core::metadata::PartitionId;
use sordini_core::metadata::remote::{CutEntry, CutId, Owner};
use sordini_mutant::mutant;
use sordini_wire::batch::{BatchView, HEADER_SIZE};
use std::ops::ControlFlow;
use std::sync::atomic::Ordering::Relaxed;

const REMEDY: &str = "Restore from the URL, add the directories of other nodes, or give those \
                      records up with --force";

/// How many chunks that no listing has are asked for, to test the listings.
const UNLISTED_MAX: usize = 64;

/// The newest recovery point that can be read.
#[derive(Default)]
pub struct Newest {
    pub point: Option<RecoveryPoint>,
    /// A later one that cannot.
    unreadable: Option<CutId>,
}

impl Newest {
    /// The source's metadata may name a point that no listing has.
    pub fn read(host: &dyn Host, survey: &Survey, found: &Found, access: Access) -> Result<Newest> {
        let (mut ids, mut newest) = (survey.named_points(), Newest::default());
        ids.extend(found.metadata.kept_cuts().cuts.last().map(|cut| cut.id));
        while newest.point.is_none()
            && let Some(id) = ids.pop_last()
        {
            newest.point = match point::read(host, id) {
                Err(_) if access == Access::Force => None,
                read => read?,
            };
            newest.unreadable = newest.unreadable.or(newest.point.is_none().then_some(id));
        }
        Ok(newest)
    }
}

/// Fails unless a claim, a recovery point or a chunk shows that the store is the source's.
pub fn refuse_foreign(
    host: &dyn Host,
    (survey, newest): (&Survey, &Newest),
    (found, own): (&Found, Owner),
    is_insistent: bool,
) -> Result<()> {
    let of_point = newest.point.as_ref().and_then(|point| point.metadata.store_owner());
    if let Some(owner) = claim::newest(host, survey, own.number)?.or(of_point) {
        ensure!(
            owner.bucket == own.bucket,
            "--take-over names the object store of another cluster: pass the source's \
             remote.log.storage.url"
        );
        return Ok(());
    }
    let is_own = |Object { place, name, .. }: &Object| {
        found.metadata.manifest(*place).is_some_and(|manifest| manifest.object(*name).is_some())
    };
    ensure!(
        is_insistent || survey.objects.iter().any(is_own),
        Remedy::ForceAndSkipDamaged.error(
            "nothing in this object store shows that it is the source's: pass the exact value of \
             its remote.log.storage.url. If that has lost its objects, add --force and \
             --skip-damaged"
        )
    );
    Ok(())
}

/// Fails if the store may have records that the source lacks. With `--force` returns the notes.
pub fn refuse_later(
    host: &dyn Host,
    (survey, newest): (&Survey, &Newest),
    (found, own): (&Found, Owner),
    access: Access,
) -> Result<Vec<String>> {
    if mutant!(O41, false, newest.point.as_ref().is_none_or(|point| lacks_objects(host, point))) {
        return Ok(Vec::new());
    }
    let (reach, mut later, mut diverged) = (reach(found, own), Later::default(), Vec::new());
    if let Some(point) = &newest.point {
        let kept = found.metadata.kept_cuts().cuts.last();
        let is_older =
            kept.is_some_and(|cut| cut.id.owner == own.number && cut.id >= point.header.id);
        later.add_point(&reach, point, is_older);
        if !is_older {
            diverged = self::diverged(host, found, point)?;
        }
    }
    let cut = newest.point.as_ref().map(|point| point.header.id).unwrap_or_default();
    later.add_objects(host, (survey, &reach), cut, usize::MAX)?;
    let unreadable = newest.unreadable.map(CutId::key);
    let unreadable = unreadable.or_else(|| later.unreadable.first().map(Object::key));
    let mut doubts = Vec::new();
    if !diverged.is_empty() {
        doubts.push(format!(
            "the newest recovery point has other records of {} than the source, or cannot be \
             compared with it",
            names(diverged)
        ));
    }
    doubts
        .extend(unreadable.map(|key| {
            format!("{key} cannot be read, so the object store may have later records")
        }));
    let unlisted = match unlisted(host, (survey, newest), (found, own)) {
        Err(_) if access == Access::Force => None,
        unlisted => unlisted?,
    };
    if let Some(key) = unlisted.filter(|_| mutant!(O44, true, false)) {
        doubts.push(format!(
            "the object store has {key} but does not list it, so its listings may omit later \
             records. Try again"
        ));
    }
    if access == Access::Force {
        return Ok(later.describe(host).into_iter().chain(doubts).collect());
    }
    let ahead = names(later.names());
    if !ahead.is_empty() {
        let amount = later.amount(host);
        let message = format!("the object store has later records of {ahead} ({amount}). {REMEDY}");
        return Err(Remedy::Force.error(message));
    }
    ensure!(doubts.is_empty(), Remedy::Force.error(format!("{}. {REMEDY}", doubts.join("; "))));
    Ok(Vec::new())
}

/// An object that can be read although no listing has it.
fn unlisted(
    host: &dyn Host,
    (survey, newest): (&Survey, &Newest),
    (found, own): (&Found, Owner),
) -> Result<Option<String>> {
    let point = newest.point.as_ref();
    if let Some(id) = point.map(|point| point.header.id).filter(|id| !survey.points.contains(id)) {
        return Ok(Some(id.key()));
    }
    let entries = point.into_iter().flat_map(|point| &point.index);
    let manifests = entries.map(|(place, entry)| (*place, &entry.manifest));
    // A partition's last chunk is the least likely to have expired.
    let last = manifests.chain(found.metadata.manifests()).filter_map(|(place, manifest)| {
        Some(Object { place, is_tail: false, name: manifest.objects().last()?.name })
    });
    let missing = last.filter(|object| !survey.objects.contains(object));
    let keys = Vec::from_iter(missing.take(UNLISTED_MAX).map(|object| object.key()));
    let absent = absent(host, keys.clone(), String::clone)?;
    match keys.into_iter().find(|key| !absent.contains(key)) {
        Some(key) => Ok(Some(key)),
        None => survey.omitted(host, own.number),
    }
}

#[allow(dead_code)] // only a planted bug gives up then
fn lacks_objects(host: &dyn Host, point: &RecoveryPoint) -> bool {
    let keys = point.index.iter().flat_map(|(place, entry)| entry.objects(*place));
    let lost = absent(host, keys.map(|(key, _)| key).collect(), String::clone);
    !lost.is_ok_and(|lost| lost.is_empty())
}

fn reach(found: &Found, own: Owner) -> Reach<'_> {
    let ends = found.logs.iter().map(|(&(id, index), log)| {
        let place = (id, index as i32);
        let tiered = found.metadata.manifest(place).map(|manifest| manifest.end.0);
        // The metadata may be older than the log, and lack the chunks before its start.
        let end = tiered.filter(|end| *end < log.first()).unwrap_or(log.end);
        (place, (tiered.unwrap_or(0), end.max(tiered.unwrap_or(0))))
    });
    Reach { metadata: &found.metadata, owner: own.number, ends: ends.collect() }
}

/// The partitions whose last batch in a point is not the source's. Offsets and epochs cannot tell
/// that: a read-only copy gives the same ones to records of its own.
fn diverged(host: &dyn Host, found: &Found, point: &RecoveryPoint) -> Result<Vec<String>> {
    let jobs = point.index.iter().filter_map(|(place, entry)| {
        let log = found.logs.get(&(place.0, place.1 as u32))?;
        (log.first() + 1..=log.end).contains(&entry.position.end.0).then_some((*place, entry, log))
    });
    let jobs: Vec<_> = jobs.collect();
    let total = Total::Pieces(jobs.len() as u64, "partitions compared");
    let differing = workers::run(host, jobs, total, |host, (place, entry, log), course| {
        course.done.fetch_add(1, Relaxed);
        Ok((!has_last_batch(host, log, place, entry).unwrap_or(false)).then_some(place))
    })?;
    Ok(differing.into_iter().flatten().map(|at| name_of(&[&found.metadata], at)).collect())
}

fn has_last_batch(
    host: &dyn Host,
    log: &KafkaLog,
    place: PartitionId,
    entry: &CutEntry,
) -> Result<bool> {
    let Some((key, chunk)) = entry.objects(place).last() else { return Ok(true) };
    let Some(stored) = chunks::last_batch(host, &key, chunk)? else { return Ok(false) };
    let base = stored.base_offset() as u64;
    if base < log.first().max(log.compacted_through).max(entry.decided.through.0) {
        return Ok(true);
    }
    // A restore may have changed the outcome of a marker.
    let contents = |batch: &BatchView<'_>| {
        let records = (!batch.attributes().control()).then(|| &batch.bytes()[HEADER_SIZE..]);
        (batch.base_offset(), batch.max_timestamp(), records.map(crc32fast::hash))
    };
    let (rest, mut local) = (KafkaLog { start: base, ..log.clone() }, None);
    batches::read(host.disk(), &rest, &Course::default(), &mut |batch, _| {
        if batch.next_offset() as u64 <= base {
            return Ok(ControlFlow::Continue(()));
        }
        local = Some(contents(batch));
        Ok(ControlFlow::Break(()))
    })?;
    Ok(local == Some(contents(&stored.view())))
}
