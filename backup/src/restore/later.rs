//! The records that the store has beyond the source of a restore. They stay there.

use crate::bucket::chunks::last_unlisted_batch;
use crate::bucket::point::RecoveryPoint;
use crate::bucket::survey::{Object, Survey};
use crate::host::{Host, Total};
use crate::text::count;
use crate::workers;
use anyhow::Result;
use sordini_core::metadata::remote::CutId;
use sordini_core::metadata::{Metadata, PartitionId};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;

/// What the source has.
pub struct Reach<'a> {
    pub metadata: &'a Metadata,
    /// The number of its claim.
    pub owner: u64,
    /// The end of each partition's manifest, and of its log.
    pub ends: BTreeMap<PartitionId, (u64, u64)>,
}

/// See the module.
#[derive(Default)]
pub struct Later {
    partitions: BTreeMap<PartitionId, Excess>,
    /// The objects that the source does not name, in those partitions.
    objects: u64,
    /// The time of the last record or of its recovery point, ms.
    last_ms: Option<i64>,
    /// Objects that may have such records, but cannot be read.
    pub unreadable: Vec<Object>,
}

struct Excess {
    name: String,
    from: u64,
    to: u64,
    /// Whether its last object was not read, so that `to` is too low.
    is_partial: bool,
}

/// A partition's name in the first metadata that have its topic, or else with the topic's ID.
pub fn name_of(all: &[&Metadata], (id, index): PartitionId) -> String {
    let topic = all.iter().find_map(|metadata| metadata.topic_by_id(id));
    format!("{}-{index}", topic.map_or_else(|| id.to_string(), |topic| topic.name.to_string()))
}

impl Reach<'_> {
    fn of(&self, place: PartitionId) -> (u64, u64) {
        let tiered = self.metadata.manifest(place).map_or(0, |manifest| manifest.end.0);
        self.ends.get(&place).copied().unwrap_or((tiered, tiered))
    }

    /// Whether an object may have later records. The tails up to `cut` are accounted for.
    fn may_lack(&self, Object { place, is_tail, name }: &Object, cut: CutId) -> bool {
        if *is_tail {
            name.owner >= self.owner && CutId { owner: name.owner, number: name.seen.0 } > cut
        } else if name.owner != self.owner {
            name.owner > self.owner
        } else if self.metadata.topic_by_id(place.0).is_some() {
            name.base.0 >= self.of(*place).0
        } else {
            // Otherwise the source had the topic, and has deleted it.
            name.seen > self.metadata.end()
        }
    }
}

impl Later {
    /// Adds what a recovery point has, except in the topics that the source has deleted since.
    pub fn add_point(&mut self, reach: &Reach<'_>, point: &RecoveryPoint, is_older: bool) {
        for (place, entry) in &point.index {
            let is_deleted = is_older && reach.metadata.topic_by_id(place.0).is_none();
            let from = reach.of(*place).1.max(entry.manifest.start.0);
            if entry.position.end.0 > from && !is_deleted {
                let name = name_of(&[reach.metadata, &point.metadata], *place);
                let excess = Excess { name, from, to: entry.position.end.0, is_partial: false };
                self.partitions.insert(*place, excess);
                self.last_ms = self.last_ms.max(Some(point.header.taken_ms));
            }
        }
    }

    /// Adds what chunks have, and the tails after `cut`. A key tells only where an object begins,
    /// so the last ones of each partition are read, but no more than `reads_max`.
    pub fn add_objects(
        &mut self,
        host: &dyn Host,
        (survey, reach): (&Survey, &Reach<'_>),
        cut: CutId,
        reads_max: usize,
    ) -> Result<()> {
        let all: Vec<&Object> = survey.objects.iter().filter(|o| reach.may_lack(o, cut)).collect();
        let runs: Vec<_> =
            all.chunk_by(|a, b| (a.place, a.is_tail) == (b.place, b.is_tail)).collect();
        let last = |run: &[&Object]| *run[run.len() - 1];
        let jobs: Vec<Object> = runs.iter().take(reads_max).map(|run| last(run)).collect();
        let total = Total::Pieces(jobs.len() as u64, "later objects read");
        let read = workers::run(host, jobs, total, |host, object, course| {
            course.done.fetch_add(1, Relaxed);
            // It may be archived. That must close a guard, but not stop a restore.
            let batch = last_unlisted_batch(host, &object.key()).unwrap_or(None);
            Ok(batch.map(|batch| (batch.next_offset() as u64, batch.max_timestamp())))
        })?;
        for (at, run) in runs.into_iter().enumerate() {
            let (object, found) = (last(run), read.get(at).copied().flatten());
            self.unreadable.extend((at < read.len() && found.is_none()).then_some(object));
            let (to, time_ms) = found.unwrap_or((object.name.base.0 + 1, -1));
            let from = reach.of(object.place).1;
            if to > from {
                let name = name_of(&[reach.metadata], object.place);
                let from = from.max(run[0].name.base.0).min(to - 1);
                let new = Excess { name, from, to, is_partial: false };
                let excess = self.partitions.entry(object.place).or_insert(new);
                excess.is_partial |= found.is_none() && to >= excess.to;
                excess.to = excess.to.max(to);
                self.objects += run.len() as u64;
                self.last_ms = self.last_ms.max(Some(time_ms).filter(|ms| *ms >= 0));
            }
        }
        Ok(())
    }

    /// The partitions that have any.
    pub fn names(&self) -> Vec<&str> {
        self.partitions.values().map(|excess| excess.name.as_str()).collect()
    }

    /// "40 records, until TIME". Transaction markers count as records.
    pub fn amount(&self, host: &dyn Host) -> String {
        let all = || self.partitions.values();
        let records = count(all().map(|excess| excess.to - excess.from).sum(), "record");
        let least = if all().any(|excess| excess.is_partial) { "at least" } else { "about" };
        let until = self.last_ms.map(|ms| format!(", until {}", host.show_time(ms)));
        format!("{least} {records}{}", until.unwrap_or_default())
    }

    /// The note, if there is anything.
    pub fn describe(&self, host: &dyn Host) -> Option<String> {
        let line = |Excess { name, from, to, is_partial }: &Excess| {
            let more = if *is_partial { " and later" } else { "" };
            format!("\n    {name}: offsets {from} to {}{more}", to - 1)
        };
        let lines: String = self.partitions.values().map(line).collect();
        let objects = match self.objects {
            0 => String::new(),
            objects => format!("; {} uploaded later", count(objects, "object")),
        };
        let amount = self.amount(host);
        (!lines.is_empty()).then(|| {
            format!(
                "NOT RESTORED, although the object store has them: later records ({amount}\
                 {objects}). The restore deletes none of them:{lines}"
            )
        })
    }
}
