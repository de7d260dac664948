//! A restore that has found its source and passed its guards, and has written nothing yet.

use super::{Access, Found, Origin, Point, bucket, history, rewind};
use crate::Remedy;
use crate::cluster::manifest::Manifest;
use crate::host::{Course, Host, Total};
use crate::import::kafka::{KafkaLog, Place, Source};
use crate::import::log::Cut;
use crate::import::{Order, Report, TRANSACTION_TOPIC, Target, batches, replicas, take, target};
use crate::text::count;
use crate::workers;
use anyhow::{Result, bail, ensure};
use sordini_core::metadata::PartitionId;
use sordini_core::metadata::remote::CutId;
use sordini_core::seam::NodeId;
use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};
use std::path::{Path, PathBuf};

const READ_ONLY_KEY: &str = "remote.log.storage.read.only";

/// What a restore will do. Until [`Plan::execute`], neither the target nor the object store is
/// changed. It keeps brokers from the source's directories.
#[non_exhaustive]
pub struct Plan {
    source: Source,
    dirs: Vec<PathBuf>,
    target: Target,
    node: NodeId,
    cuts: Option<BTreeMap<Place, Cut>>,
    origin: Origin,
    lost: Vec<(PartitionId, Range<u64>)>,
    /// The notes on how to start the result.
    advice: Vec<String>,
}

impl Plan {
    /// Plans what [`run_with`](super::run_with) does.
    pub fn from_dirs(
        host: &dyn Host,
        dirs: &[PathBuf],
        point: &Point,
        target: &Target,
        access: Access,
    ) -> Result<Plan> {
        let found = match dirs {
            [dir] if Manifest::is_in(host.disk(), dir) => {
                ensure!(
                    access == Access::ReadOnly,
                    Remedy::OmitTakeOver.error(
                        "this backup has all its records, and needs a new prefix: omit --take-over"
                    )
                );
                super::backup(host, dir)?
            }
            dirs => {
                check_target(host, dirs, target, access)?;
                let mut found = super::stopped_nodes(host, dirs)?;
                history::attach(host, &mut found, access, target.skip_damaged, point)?;
                found
            }
        };
        Plan::new(host, found, dirs, point, target)
    }

    /// Plans a restore of only the records that a data directory has on its disk, for when its
    /// object store is lost. Of several, the most recent replica would hide older records.
    pub fn from_disk(host: &dyn Host, dir: &Path, point: &Point, target: &Target) -> Result<Plan> {
        let dirs = &[dir.to_owned()];
        if Manifest::is_in(host.disk(), dir) {
            return Plan::from_dirs(host, dirs, point, target, Access::ReadOnly);
        }
        let mut found = super::read_nodes(host, dirs, true)?;
        history::omit(&mut found);
        Plan::new(host, found, dirs, point, target)
    }

    /// Plans what [`from_store`](super::from_store) does.
    pub fn from_store(
        host: &dyn Host,
        until_ms: Option<i64>,
        target: &Target,
        access: Access,
    ) -> Result<Plan> {
        check_target(host, &[], target, access)?;
        let found = bucket::find(host, until_ms, target, access)?;
        Plan::new(host, found, &[], &Point::default(), target)
    }

    fn new(
        host: &dyn Host,
        mut found: Found,
        dirs: &[PathBuf],
        point: &Point,
        target: &Target,
    ) -> Result<Plan> {
        let (origin, node) = (found.origin, found.node.unwrap_or(NodeId(1)));
        let is_clustered = matches!(origin, Origin::Nodes | Origin::Bucket(_))
            || !found.metadata.nodes().is_empty();
        let lost = std::mem::take(&mut found.lost);
        found.source.notes.extend(crate::import::kept::note(host.disk(), dirs));
        let store = found.source.store.as_ref();
        let mut advice = Vec::from_iter(store.map(|store| history::advice(store.access).into()));
        let mut source = super::source(host, found, is_clustered, &mut advice)?;
        if let Some((topic, index)) = point.offsets.keys().find(|p| !source.logs.contains_key(p)) {
            bail!("--offset {topic}-{index}: the backup has no such partition");
        }
        let is_rewound = point.is_rewind();
        let mut cuts = match origin {
            Origin::Broker if !is_rewound => None,
            Origin::Backup | Origin::Bucket(_) if !is_rewound => Some(BTreeMap::new()),
            _ => {
                let skip_damaged = target.skip_damaged;
                Some(rewind::plan(host, &mut source, point, origin, is_clustered, skip_damaged)?)
            }
        };
        cuts.iter().try_for_each(|cuts| history::refuse_rewind(&source, point, cuts))?;
        // Their state is of another instant than the partitions, whose transactions are all ended.
        let coordinators = source.logs.iter().filter(|((topic, _), _)| topic == TRANSACTION_TOPIC);
        if let Some(cuts) = cuts.as_mut().filter(|_| coordinators.clone().next().is_some()) {
            let emptied = Cut { end: Some(0), ..Cut::default() };
            cuts.extend(coordinators.map(|(place, _)| (place.clone(), emptied.clone())));
            source.notes.push(
                "transactional IDs were reset: each gets a new producer ID when its producer \
                 restarts"
                    .into(),
            );
        }
        let (dirs, target) = (dirs.to_vec(), target.clone());
        Ok(Plan { source, dirs, target, node, cuts, origin, lost, advice })
    }

    /// What will be left out or changed. The report adds what only the copy shows: the open
    /// transactions that it ends, the offsets that it moves back, and what retention will delete.
    pub fn notes(&self) -> &[String] {
        &self.source.notes
    }

    /// The recovery point that was chosen, if the source is an object store.
    pub fn recovery_point(&self) -> Option<CutId> {
        if let Origin::Bucket(id) = self.origin { Some(id) } else { None }
    }

    /// The offsets that are given up because their objects are missing or corrupt.
    pub fn lost(&self) -> &[(PartitionId, Range<u64>)] {
        &self.lost
    }

    /// The number of topics.
    pub fn topics(&self) -> u64 {
        self.source.topics.len() as u64
    }

    /// The number of partitions.
    pub fn partitions(&self) -> u64 {
        self.source.topics.values().map(|topic| u64::from(topic.partitions)).sum()
    }

    /// The most bytes that will be copied.
    pub fn bytes(&self) -> u64 {
        self.source.logs.values().map(KafkaLog::bytes).sum()
    }

    /// Checks the target, and reads the source's files. Their damage is then in the notes, or is
    /// the error that it would be for [`Plan::execute`]. Objects have been verified already.
    pub fn verify(&mut self, host: &dyn Host) -> Result<()> {
        target::refuse_unfit(host.disk(), &self.dirs, &self.target.data)?;
        let end = |place: &Place| self.cuts.as_ref()?.get(place)?.end;
        let files = self.source.logs.iter().filter(|(_, log)| log.chunks.is_empty());
        let jobs: Vec<_> = files.map(|(place, log)| (place, log, end(place))).collect();
        let total = Total::Bytes(jobs.iter().map(|(_, log, _)| log.bytes()).sum());
        let found = workers::run(host, jobs, total, |host, (place, log, end), course| {
            let notes = damage(host, (place, log), end, course)?;
            if !notes.is_empty()
                && let Some(repaired) = replicas::repair(host.disk(), log, course)?
            {
                return damage(host, (place, &repaired), end, course);
            }
            Ok(notes)
        })?;
        let notes = found.concat();
        if !notes.is_empty() && !self.target.skip_damaged {
            notes.iter().for_each(|note| host.warn(note));
            let message = "the source is damaged (see above); --skip-damaged copies the rest";
            return Err(Remedy::SkipDamaged.error(message));
        }
        self.source.notes.extend(notes);
        Ok(())
    }

    /// Writes the target, and then takes the object store over if that was asked for.
    pub fn execute(self, host: &dyn Host) -> Result<Report> {
        let Plan { mut source, dirs, target, node, cuts, advice, .. } = self;
        source.notes.extend(advice);
        take(host, source, &Order { sources: &dirs, args: &target, node, cuts })
    }
}

/// A take-over is slow and lasting, so what would make its result useless is refused first.
fn check_target(host: &dyn Host, dirs: &[PathBuf], args: &Target, access: Access) -> Result<()> {
    let key = args.config.iter().rfind(|(key, _)| key == READ_ONLY_KEY);
    let is_read_only = key.is_some_and(|(_, on)| on.trim().eq_ignore_ascii_case("true"));
    ensure!(
        !is_read_only || access != Access::TakeOver,
        "the configuration has {READ_ONLY_KEY}=true, so the result would take the object store \
         over and never write to it. Remove that key, or restore a copy (--read-only for a URL, no \
         --take-over for directories)"
    );
    match access {
        Access::ReadOnly => Ok(()),
        Access::TakeOver | Access::Force => target::refuse_unfit(host.disk(), dirs, &args.data),
    }
}

/// A note for each run of offsets below `end` that a log's files have lost.
fn damage(
    host: &dyn Host,
    ((topic, index), log): (&Place, &KafkaLog),
    end: Option<u64>,
    course: &Course,
) -> Result<Vec<String>> {
    let (mut holes, mut next, mut before_ms) = (Vec::new(), log.first(), None);
    let found = batches::read(host.disk(), log, course, &mut |batch, origin| {
        let time_ms = Some(batch.max_timestamp()).filter(|ms| *ms >= 0);
        if origin.follows_damage {
            holes.push((next..batch.base_offset() as u64, before_ms, time_ms));
        }
        (next, before_ms) = (batch.next_offset() as u64, time_ms);
        let is_beyond = end.is_some_and(|end| next > end);
        Ok(if is_beyond { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
    })?;
    holes.extend(found.tail_bytes.map(|_| (next..log.end, before_ms, None)));
    holes.retain(|(offsets, ..)| !offsets.is_empty());
    let Some(cause) = found.places.first() else { return Ok(Vec::new()) };
    let describe = |(Range { start, end }, from_ms, until_ms): (Range<u64>, _, _)| {
        let show = |word: &str, ms: Option<i64>| {
            ms.map(|ms| format!(", {word} {}", host.show_time(ms))).unwrap_or_default()
        };
        format!(
            "LOST, since its files are damaged ({cause}): offsets {start} to {} of {topic}-{index} \
             (up to {}{}{})",
            end - 1,
            count(end - start, "record"),
            show("from", from_ms),
            show("until", until_ms)
        )
    };
    let notes: Vec<String> = holes.into_iter().map(describe).collect();
    Ok(if notes.is_empty() { found.places.clone() } else { notes })
}
