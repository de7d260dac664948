//! Backs up a running broker into a directory that is a data directory itself.
//!
//! A checkpoint says all that a broker knows at one instant, and names files that only grow or go.
//! So it is enough to have the broker take one, to copy what it names, and then to put it into the
//! backup: until that is done, the backup says what it said before. Files that go while they are
//! copied (retention, compaction) are noticed. The next checkpoint names others, and those are kept
//! open until they are copied.
//!
//! The journal is not copied. The backup has one in which nothing was ever written.
//!
//! A cluster is backed up over the network instead ([`crate::cluster`]).

mod files;
mod pins;
mod places;
mod tiered;

use crate::disk::{Disk, Lock, Mode};
use crate::host::{Host, Total};
use crate::resting::{Resting, committed_of, metadata_of, read_checkpoint, read_journal};
use crate::{CHECKPOINT_REQUEST, FORMAT_FILE, LOCK_FILE, Remedy, owned, workers};
use anyhow::{Context, Result, bail, ensure};
use files::{Copied, Copy, Suspects};
use pins::Pins;
use places::Places;
use sordini_core::metadata::Metadata;
use sordini_core::partition::Saved;
use sordini_log::checkpoint::{Checkpoint, SavedLog};
use sordini_log::format::section;
use sordini_log::{GroupSeq, LogDir, LogId, Offset, SegmentName};
use sordini_mutant::mutant;
use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// How long a broker may take to hear that a checkpoint is wanted.
const HEARD_WITHIN: Duration = Duration::from_secs(30);
/// How often it is looked whether there is one.
const LOOK: Duration = Duration::from_millis(10);
/// So often files may go while they are copied. Each time less is left to copy.
const PASSES_MAX: u32 = 20;
/// So many checkpoints may be outdated when they appear. Nothing is copied for those.
const OUTDATED_MAX: u32 = 20;

/// What a backup has done.
#[derive(Clone, Debug)]
pub struct Report {
    /// The number of partitions in it.
    pub partitions: u64,
    /// The bytes that this run has added.
    pub new_bytes: u64,
    /// The backup's own files and directories, without what else lies among them.
    pub paths: Vec<PathBuf>,
}

/// What a backup has durably, by log and name: so many bytes.
type Known = BTreeMap<(LogId, SegmentName), u64>;

/// Creates or updates the backup in `dir` of the broker that runs in `data`.
pub fn run(host: &dyn Host, data: &Path, dir: &Path) -> Result<Report> {
    let disk = host.disk();
    refuse_stopped(disk, data)?;
    let untouched = read_journal(disk, dir)?.iter().all(|(_, b)| b.iter().all(|byte| *byte == 0));
    ensure!(
        untouched,
        "a broker has run in {}, so it is no longer a backup: choose another directory",
        dir.display()
    );
    let mut backup = Resting::open(host, dir)?;
    prune(disk, dir, &backup.checkpoint)?;
    let mut known = Known::new();
    for log in &backup.checkpoint.logs {
        known.extend(log.segments.iter().map(|s| ((log.dir.log, s.name()), s.bytes)));
    }
    let mut places = Places::new(disk, dir, &backup.checkpoint)?;
    let first = number(host, data)?;
    let (mut copied, mut pass, mut outdated) = (0_u64, 0, 0);
    // The logs that have lost files go first, before the broker can remove more of them.
    let mut volatile = BTreeSet::<LogId>::new();
    let (mut pins, mut suspects) = (Pins::default(), Suspects::new());
    let checkpoint = loop {
        ensure!(
            pass < PASSES_MAX,
            "the broker removes files faster than they can be copied, and too few can be kept \
             open: free space on its disk, raise `ulimit -n`, or back up with --broker"
        );
        let mut checkpoint = next_checkpoint(host, data)?;
        let committed = committed_of(&checkpoint)?;
        refuse_strangers(&committed.drafted_state()?, &backup, dir)?;
        omit_covered_metadata(&mut checkpoint, committed.end());
        let sources: Vec<LogDir> = checkpoint.logs.iter().map(|log| log.dir.clone()).collect();
        let mut is_whole = true;
        for log in &mut checkpoint.logs {
            is_whole &= places.assign(log, data, &mut known)? == Copied::Whole;
        }
        let mut order: Vec<_> = checkpoint.logs.iter().zip(&sources).collect();
        order.retain(|(log, _)| log.made);
        order.sort_by_key(|(log, _)| !volatile.contains(&log.dir.log));
        // Files that are removed after this checkpoint are already open for the next one.
        if mutant!(E05, !volatile.is_empty(), false)
            && (pins.renew(disk, data, &order, &known) == Copied::Gone || !is_whole)
        {
            outdated += 1;
            if outdated == OUTDATED_MAX {
                return Err(Remedy::KeepSegments.error(
                    "the broker deletes new segments in less time than a checkpoint takes: keep \
                     records longer, or back up with --broker",
                ));
            }
            continue;
        }
        pass += 1;
        let missing = |log: &SavedLog| -> u64 {
            let known = |name| known.get(&(log.dir.log, name)).copied().unwrap_or(0);
            log.segments.iter().map(|s| s.bytes.saturating_sub(known(s.name()))).sum()
        };
        let bytes = checkpoint.logs.iter().map(missing).sum();
        ensure!(
            backup.free() > bytes,
            "{} has {} free, but {} are needed",
            dir.display(),
            host.show_size(backup.free()),
            host.show_size(bytes)
        );
        let made = backup.checkpoint.logs.iter().chain(&checkpoint.logs).filter(|log| log.made);
        owned::note(disk, dir, made.map(|log| log.dir.name.to_string()))?;
        let mut gone = Vec::new();
        let job = vec![(&mut known, (&mut pins, &mut suspects), &mut gone, &mut copied)];
        workers::run(
            host,
            job,
            Total::Bytes(bytes),
            |host, (known, (pins, suspects), gone, copied), course| {
                for &(log, from) in &order {
                    let (from, to) = (&data.join(&*from.name), &dir.join(&*log.dir.name));
                    let mut tell = |more| {
                        *copied += more;
                        course.done.fetch_add(more, Relaxed);
                    };
                    let copy = Copy { disk: host.disk(), from, to, log };
                    if copy.run(known, (pins, suspects), &mut tell)? == Copied::Gone {
                        gone.push(log.dir.log);
                    }
                }
                Ok(())
            },
        )?;
        is_whole &= gone.is_empty();
        volatile.extend(gone);
        // The first may have been under way when this command began, and lack what came before.
        if is_whole && checkpoint.number >= first + 2 {
            break checkpoint;
        }
    };
    disk.sync(dir)?;
    backup.checkpoint = Checkpoint {
        number: backup.checkpoint.number,
        from: GroupSeq(1),
        skip: 0,
        removals: Vec::new(),
        ..checkpoint
    };
    backup.checkpoint.logs.iter_mut().for_each(|log| log.replaced.clear());
    tiered::detach(host, &mut backup.checkpoint)?;
    // Twice: then nothing needs what only the backup before had.
    backup.replace()?;
    backup.replace()?;
    prune(disk, dir, &backup.checkpoint)?;
    let paths = own_paths(disk, dir, &backup.checkpoint)?;
    Ok(Report { partitions: backup.checkpoint.logs.len() as u64 - 1, new_bytes: copied, paths })
}

/// A mirror's copies in a backup whose producers have ended transactions, of which other partitions
/// may lack parts.
pub fn torn_copies(host: &dyn Host, dir: &Path) -> Result<BTreeSet<String>> {
    let (_, checkpoint) = read_checkpoint(host.disk(), dir)?.context("it has no checkpoint")?;
    let metadata = metadata_of(&checkpoint)?;
    let sections = checkpoint.sections.iter().filter(|saved| saved.name == section::PARTITION);
    let sections = BTreeMap::from_iter(sections.filter_map(|saved| Some((saved.log?, saved))));
    let has_transactions = |log: LogId| {
        let saved = sections.get(&log).and_then(|saved| Saved::load(saved.version, &saved.bytes));
        saved.is_some_and(|saved| saved.producers.list().any(|one| one.coordinator_epoch >= 0))
    };
    let copies = metadata.topics().filter(|topic| metadata.mirrors().is_copy(topic.id));
    let torn = copies.filter(|topic| topic.partitions.iter().any(|one| has_transactions(one.log)));
    Ok(torn.map(|topic| topic.name.to_string()).collect())
}

fn own_paths(disk: &dyn Disk, dir: &Path, backup: &Checkpoint) -> Result<Vec<PathBuf>> {
    let mut paths = vec![dir.join(FORMAT_FILE), dir.join(LOCK_FILE)];
    let mut add = |name: &str, is_ours: &dyn Fn(&str) -> bool| -> Result<()> {
        let dir = dir.join(name);
        if disk.is_dir(&dir) {
            let names = disk.names(&dir)?;
            paths.extend(names.iter().filter(|name| is_ours(name)).map(|name| dir.join(name)));
            paths.push(dir);
        }
        Ok(())
    };
    add("journal", &|name| name.ends_with(".journal"))?;
    add("checkpoint", &|name| matches!(name, "current" | "previous"))?;
    for log in backup.logs.iter().filter(|log| log.made) {
        add(&log.dir.name, &owned::is_log_file)?;
    }
    Ok(paths)
}

/// What a stopped broker has can simply be copied.
fn refuse_stopped(disk: &dyn Disk, data: &Path) -> Result<()> {
    match disk.lock(&data.join(LOCK_FILE), Lock::Shared) {
        Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(()),
        Err(error) => Err(error).context(format!(
            "{} is not a data directory: pass the broker's with --data, or back up a cluster with \
             --broker",
            data.display()
        )),
        Ok(_) => bail!(
            "no broker is running in {}: copy the whole directory with `cp -r`, or start the \
             broker",
            data.display()
        ),
    }
}

/// A checkpoint has the state of the metadata below `end`, so the broker deletes those segments as
/// soon as it is complete.
fn omit_covered_metadata(checkpoint: &mut Checkpoint, end: Offset) {
    let Some(log) = checkpoint.logs.iter_mut().find(|log| log.dir.log == LogId::METADATA) else {
        return;
    };
    let covered = log.segments.iter().take_while(|segment| segment.next <= end).count();
    if let Some(last) = log.segments.drain(..covered).next_back() {
        log.start = log.start.max(last.next);
        log.faulty.remove(Offset(0), log.start);
    }
    if log.segments.is_empty() {
        log.last_block.clear();
    }
}

fn refuse_strangers(metadata: &Metadata, backup: &Resting<'_>, dir: &Path) -> Result<()> {
    ensure!(
        metadata.nodes().is_empty(),
        "a cluster node cannot be backed up through its data directory: back up the whole cluster \
         with --broker HOST:PORT instead of --data"
    );
    ensure!(
        backup.is_new || backup.metadata.cluster_id() == metadata.cluster_id(),
        "{} is the backup of another cluster",
        dir.display()
    );
    Ok(())
}

/// The number of the broker's last checkpoint; 0 if there is none.
fn number(host: &dyn Host, data: &Path) -> Result<u64> {
    Ok(current(host, data)?.map_or(0, |checkpoint| checkpoint.number))
}

/// The broker's last checkpoint.
fn current(host: &dyn Host, data: &Path) -> Result<Option<Checkpoint>> {
    let disk = host.disk();
    let [path, before] = ["current", "previous"].map(|name| data.join("checkpoint").join(name));
    loop {
        match disk.read(&path) {
            // While it is replaced, there is none for a moment.
            Err(error) if error.kind() == ErrorKind::NotFound && disk.exists(&before) => {
                refuse_stopped(disk, data)?;
                host.sleep(LOOK);
            }
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            read => {
                let bytes = read.with_context(|| format!("cannot read {}", path.display()))?;
                return Checkpoint::decode(bytes.into()).map(Some).with_context(|| {
                    format!("cannot use {}; back up with --broker instead", path.display())
                });
            }
        }
    }
}

/// Has the broker take a checkpoint, and waits for it as long as the broker lives.
fn next_checkpoint(host: &dyn Host, data: &Path) -> Result<Checkpoint> {
    let (disk, before) = (host.disk(), number(host, data)?);
    let wish = data.join(CHECKPOINT_REQUEST);
    match disk.open(&wish, Mode::Create) {
        // Another backup has asked too.
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
        created => _ = created.with_context(|| format!("cannot create {}", wish.display()))?,
    }
    let asked = host.elapsed();
    while disk.exists(&wish) {
        refuse_stopped(disk, data)?;
        if host.elapsed() - asked > HEARD_WITHIN {
            let _ = disk.remove(&wish);
            bail!("the broker in {} does not respond; is it an older version?", data.display());
        }
        host.sleep(LOOK);
    }
    loop {
        if let Some(checkpoint) = current(host, data)?.filter(|found| found.number > before) {
            return Ok(checkpoint);
        }
        refuse_stopped(disk, data)?;
        host.sleep(LOOK);
    }
}

/// Removes what earlier and interrupted backups have left. Other files and directories stay.
fn prune(disk: &dyn Disk, dir: &Path, backup: &Checkpoint) -> Result<()> {
    let mut needed = BTreeSet::new();
    for log in backup.logs.iter().filter(|log| log.made) {
        needed.insert(&*log.dir.name);
        let path = dir.join(&*log.dir.name);
        if disk.is_dir(&path) {
            files::prune(disk, &path, log)?;
        }
    }
    owned::prune(disk, dir, &|name| needed.contains(name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resting::empty_log;
    use sordini_core::metadata::TopicId;
    use sordini_log::{Segment, Wall};

    #[test]
    fn only_metadata_segments_with_uncommitted_records_are_copied() {
        let log = |log| SavedLog {
            end: Offset(20),
            segments: Vec::from([0, 10].map(|base| Segment {
                next: Offset(base + 10),
                ..Segment::new(Offset(base), Wall(0))
            })),
            last_block: vec![1].into(),
            ..empty_log(LogDir { name: "any".into(), log }, TopicId::METADATA, 0)
        };
        for (committed, start, left) in [(9, 0, 2), (10, 10, 1), (19, 10, 1), (20, 20, 0)] {
            let logs = vec![log(LogId::METADATA), log(LogId(7))];
            let mut checkpoint = Checkpoint { logs, ..Checkpoint::default() };
            omit_covered_metadata(&mut checkpoint, Offset(committed));
            let metadata = &checkpoint.logs[0];
            assert_eq!((metadata.start, metadata.segments.len()), (Offset(start), left));
            assert_eq!(metadata.last_block.is_empty(), left == 0);
            assert_eq!(checkpoint.logs[1], log(LogId(7)));
        }
    }
}
