//! `sordini backup`: a running broker's data, copied into a directory that is a data directory
//! itself.
//!
//! A checkpoint says all that a broker knows at one instant, and names files that only grow or go.
//! So it is enough to have the broker take one, to copy what it names, and then to put it into the
//! backup: until that is done, the backup says what it said before. Files that go while they are
//! copied (retention, compaction) are noticed, and the next checkpoint names others.
//!
//! The journal is not copied. The backup has one in which nothing was ever written.
//!
//! A cluster is backed up over the network instead ([`cluster`]).

pub mod cluster;
mod directory;
mod files;
mod places;
pub mod restore;
mod rewind;

use crate::connect::BrokerArg;
use crate::output::{Progress, count, print, size};
use crate::private;
use crate::resting::{Resting, metadata_of};
use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use files::{Copied, Copy};
use places::Places;
use sordini_broker::data_dir::{CHECKPOINT_REQUEST, read_journal};
use sordini_log::checkpoint::{Checkpoint, SavedLog};
use sordini_log::{GroupSeq, LogDir, LogId, SegmentName};
use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// How long a broker may take to hear that a checkpoint is wanted.
const HEARD_WITHIN: Duration = Duration::from_secs(30);
/// How often it is looked whether there is one.
const LOOK: Duration = Duration::from_millis(10);
/// So often files may go while they are copied. Each time less is left to copy.
const PASSES_MAX: u32 = 20;

/// Unlike in other commands, `--broker` has no default: without it, `--data` applies.
const BROKER_HELP: &str = "Back up over the network, through these bootstrap brokers, separated by \
    commas. $SORDINI_BROKER replaces this option only if --command-config or -X is given";

/// `sordini backup`
#[derive(Args, Debug)]
#[command(mut_arg("broker", |arg| arg.help(BROKER_HELP)))]
pub struct BackupArgs {
    /// Backup directory: a new one, or a previous backup to update incrementally
    dir: PathBuf,
    /// The data directory of a running single broker. For a cluster, use --broker
    #[arg(long, short, value_name = "DIR", default_value = "sordini-data")]
    #[arg(conflicts_with_all = ["broker", "command_config", "properties"])]
    data: PathBuf,
    #[command(flatten)]
    cluster: BrokerArg,
}

/// What a backup has durably, by log and name: so many bytes.
type Known = BTreeMap<(LogId, SegmentName), u64>;

/// Runs the command.
pub fn run(args: &BackupArgs) -> Result<()> {
    let began = Instant::now();
    private::restrict_umask();
    if args.cluster.is_given() {
        return cluster::run(&args.dir, &args.cluster);
    }
    refuse_stopped(&args.data)?;
    let untouched = read_journal(&args.dir)?.iter().all(|(_, b)| b.iter().all(|byte| *byte == 0));
    ensure!(
        untouched,
        "a broker has run in {}, so it is no longer a backup: choose another directory",
        args.dir.display()
    );
    let mut backup = Resting::open(&args.dir)?;
    prune(&args.dir, &backup.checkpoint)?;
    // Earlier versions left files readable by everyone, and those are not written again. Some
    // file systems have no modes, which is no reason to go without a backup.
    if let Err(error) = private::restrict_contents(&args.dir) {
        eprintln!("sordini: other users may be able to read {}: {error}", args.dir.display());
    }
    let mut known = Known::new();
    for log in &backup.checkpoint.logs {
        known.extend(log.segments.iter().map(|s| ((log.dir.log, s.name()), s.bytes)));
    }
    let mut places = Places::new(&args.dir, &backup.checkpoint)?;
    let first = number(&args.data)?;
    let (mut copied, mut pass) = (0, 0);
    let checkpoint = loop {
        pass += 1;
        let mut checkpoint = next_checkpoint(&args.data)?;
        refuse_strangers(&checkpoint, &backup, &args.dir)?;
        let sources: Vec<LogDir> = checkpoint.logs.iter().map(|log| log.dir.clone()).collect();
        let mut is_whole = true;
        for log in &mut checkpoint.logs {
            is_whole &= places.assign(log, &args.data, &mut known)? == Copied::Whole;
        }
        let missing = |log: &SavedLog| -> u64 {
            let known = |name| known.get(&(log.dir.log, name)).copied().unwrap_or(0);
            log.segments.iter().map(|s| s.bytes.saturating_sub(known(s.name()))).sum()
        };
        let bytes = checkpoint.logs.iter().map(missing).sum();
        ensure!(
            backup.free() > bytes,
            "{} has {} free, but {} are needed",
            args.dir.display(),
            size(backup.free()),
            size(bytes)
        );
        let mut progress = Progress::bytes(bytes);
        let mut done = 0;
        for (log, from) in checkpoint.logs.iter().zip(&sources).filter(|(log, _)| log.made) {
            let from = args.data.join(&*from.name);
            let copy = Copy { from: &from, to: &args.dir.join(&*log.dir.name), log };
            let mut tell = |more| {
                done += more;
                progress.set(done);
            };
            is_whole &= copy.run(&mut known, &mut tell)? == Copied::Whole;
        }
        copied += done;
        // The first may have been under way when this command began, and lack what came before.
        if is_whole && checkpoint.number >= first + 2 {
            break checkpoint;
        }
        ensure!(pass < PASSES_MAX, "the broker removes files faster than they can be copied");
    };
    File::open(&args.dir).and_then(|dir| dir.sync_all()).context("cannot sync the backup")?;
    backup.checkpoint = Checkpoint {
        number: backup.checkpoint.number,
        from: GroupSeq(1),
        skip: 0,
        removals: Vec::new(),
        ..checkpoint
    };
    backup.checkpoint.logs.iter_mut().for_each(|log| log.replaced.clear());
    // Twice: then nothing needs what only the backup before had.
    backup.replace()?;
    backup.replace()?;
    prune(&args.dir, &backup.checkpoint)?;
    let logs = backup.checkpoint.logs.len() as u64 - 1;
    Ok(print(&format!(
        "{} ({} new) in {}, {:.1} s\n",
        count(logs, "partition"),
        size(copied),
        args.dir.display(),
        began.elapsed().as_secs_f64()
    ))?)
}

/// What a stopped broker has can simply be copied.
fn refuse_stopped(data: &Path) -> Result<()> {
    let path = data.join(".lock");
    let lock = File::open(&path).with_context(|| {
        format!(
            "{} is not a data directory: pass the broker's with --data, or back up a cluster with \
             --broker",
            data.display()
        )
    })?;
    match lock.try_lock_shared() {
        Err(TryLockError::WouldBlock) => Ok(()),
        _ => bail!(
            "no broker is running in {}: copy the whole directory with `cp -r`, or start the \
             broker",
            data.display()
        ),
    }
}

fn refuse_strangers(checkpoint: &Checkpoint, backup: &Resting, dir: &Path) -> Result<()> {
    let metadata = metadata_of(checkpoint)?;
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
fn number(data: &Path) -> Result<u64> {
    Ok(current(data)?.map_or(0, |checkpoint| checkpoint.number))
}

/// The broker's last checkpoint.
fn current(data: &Path) -> Result<Option<Checkpoint>> {
    let [path, before] = ["current", "previous"].map(|name| data.join("checkpoint").join(name));
    loop {
        match fs::read(&path) {
            // While it is replaced, there is none for a moment.
            Err(error) if error.kind() == ErrorKind::NotFound && before.exists() => {
                refuse_stopped(data)?;
                std::thread::sleep(LOOK);
            }
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            read => {
                let bytes = read.with_context(|| format!("cannot read {}", path.display()))?;
                return Ok(Some(Checkpoint::decode(bytes.into())?));
            }
        }
    }
}

/// Has the broker take a checkpoint, and waits for it as long as the broker lives.
fn next_checkpoint(data: &Path) -> Result<Checkpoint> {
    let before = number(data)?;
    let wish = data.join(CHECKPOINT_REQUEST);
    File::create(&wish).with_context(|| format!("cannot create {}", wish.display()))?;
    let asked = Instant::now();
    while wish.exists() {
        refuse_stopped(data)?;
        if asked.elapsed() > HEARD_WITHIN {
            let _ = fs::remove_file(&wish);
            bail!("the broker in {} does not respond; is it an older version?", data.display());
        }
        std::thread::sleep(LOOK);
    }
    loop {
        if let Some(checkpoint) = current(data)?.filter(|found| found.number > before) {
            return Ok(checkpoint);
        }
        refuse_stopped(data)?;
        std::thread::sleep(LOOK);
    }
}

/// Removes what earlier and interrupted backups have left. Other files and directories stay.
fn prune(dir: &Path, backup: &Checkpoint) -> Result<()> {
    let logs: BTreeMap<&str, &SavedLog> =
        backup.logs.iter().map(|log| (&*log.dir.name, log)).collect();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let (path, name) = (entry.path(), entry.file_name());
        match logs.get(&*name.to_string_lossy()) {
            Some(log) if path.is_dir() => files::prune(&path, log)?,
            None if entry.file_type()?.is_dir() && files::is_log_dir(&path) => {
                fs::remove_dir_all(&path)
                    .with_context(|| format!("cannot remove {}", path.display()))?;
            }
            _ => {}
        }
    }
    Ok(())
}
