//! `sordini check`: verifies a stopped data directory and names what is wrong with it.
//!
//! What is checked is decided in `sordini-log`; here it gets the files. Reads only, under the lock that a
//! broker would hold, so that none can start meanwhile.

use crate::output::{Progress, count, json_text, print, size, visible};
use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use clap::Args;
use serde_json::json;
use sordini_log::disk::{DirEntry, DiskError, DiskErrorKind, ReadAt};
use sordini_log::storage::check::{Severity, Tree, check};
use std::cell::RefCell;
use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// `sordini check`
#[derive(Args, Debug)]
pub struct CheckArgs {
    /// The data directory of a stopped broker, or a backup
    #[arg(default_value = "sordini-data")]
    dir: PathBuf,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// Runs the command. Damage is an error; remarks are not.
pub fn run(args: &CheckArgs) -> Result<()> {
    let dir = &args.dir;
    if crate::backup::cluster::is_backup(dir) {
        return if args.json { backup_as_json(dir) } else { crate::backup::cluster::check(dir) };
    }
    let _lock = hold(dir)?;
    let progress = Progress::bytes(bytes_below(dir).unwrap_or(0));
    let tree = Rest { dir, read: RefCell::new((0, progress)) };
    let mut problems = Vec::new();
    let checked = check(&tree, &mut |problem| problems.push(problem));
    drop(tree);
    problems.sort_by_key(|problem| std::cmp::Reverse(problem.severity));
    let mut text = String::new();
    for problem in &problems {
        let severity = match problem.severity {
            Severity::Damage => "DAMAGE",
            Severity::Remark => "remark",
        };
        text += &format!("{severity}  {}: {}\n", visible(&problem.file), visible(&problem.what));
    }
    text += &format!(
        "{}: {}, {} with {} ({}), {} since the checkpoint ({})\n",
        dir.display(),
        count(checked.logs, "log"),
        count(checked.segments, "segment"),
        count(checked.batches, "batch"),
        size(checked.bytes),
        count(checked.groups, "journal commit"),
        size(checked.journal_bytes),
    );
    let damaged = problems.iter().filter(|p| p.severity == Severity::Damage).count();
    if args.json {
        let problems = problems.iter().map(|problem| {
            json!({ "damage": problem.severity == Severity::Damage, "file": problem.file,
                    "message": problem.what })
        });
        text = json_text(json!({
            "ok": damaged == 0, "problems": Vec::from_iter(problems), "logs": checked.logs,
            "segments": checked.segments, "batches": checked.batches, "bytes": checked.bytes,
            "journal_commits": checked.groups, "journal_bytes": checked.journal_bytes,
        }));
    }
    // A failed write must not hide the verdict.
    let printed = print(&text);
    if damaged > 0 {
        bail!("{} in {}; see above", count(damaged as u64, "corrupt location"), dir.display());
    }
    Ok(printed?)
}

fn backup_as_json(dir: &Path) -> Result<()> {
    let found = sordini_backup::cluster::check(&crate::backup::System::default(), dir)?;
    let problems = found.damage.iter().map(|what| json!({ "damage": true, "message": what }));
    let printed = print(&json_text(json!({
        "ok": found.damage.is_empty(), "problems": Vec::from_iter(problems),
        "cluster": found.cluster_id, "taken_ms": found.taken_ms, "partitions": found.partitions,
        "bytes": found.bytes,
    })));
    let damaged = count(found.damage.len() as u64, "corrupt location");
    ensure!(found.damage.is_empty(), "{damaged} in {}; see above", dir.display());
    Ok(printed?)
}

/// A data directory of a stopped broker: holds off brokers for as long as the file lives.
pub fn hold(dir: &Path) -> Result<Option<File>> {
    ensure!(
        dir.join(".sordini").is_file(),
        "{} is not a Sordini data directory (it has no file .sordini); pass a broker's --data \
         directory",
        dir.display()
    );
    sordini_disk::check_format(dir)?;
    let path = dir.join(".lock");
    let file = match File::open(&path) {
        // A copy of a data directory may lack it.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        opened => opened.with_context(|| format!("cannot open {}", path.display()))?,
    };
    match file.try_lock() {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::WouldBlock) => {
            let holder = fs::read_to_string(&path).unwrap_or_default();
            let holder = holder.lines().next().unwrap_or("a process").to_owned();
            bail!("{} is in use by {holder}; stop that broker first", dir.display())
        }
        Err(TryLockError::Error(error)) => {
            Err(error).with_context(|| format!("cannot lock {}", path.display()))
        }
    }
}

/// The directory's files as `sordini-log` wants to see them.
struct Rest<'a> {
    dir: &'a Path,
    /// Bytes read so far, and who shows them.
    read: RefCell<(u64, Progress)>,
}

impl Rest<'_> {
    fn has_read(&self, bytes: u64) {
        let (done, progress) = &mut *self.read.borrow_mut();
        *done += bytes;
        progress.set(*done);
    }
}

impl Tree for Rest<'_> {
    fn list(&self, dir: &str) -> Result<Vec<DirEntry>, DiskError> {
        let path = self.dir.join(dir);
        let entry = |entry: io::Result<fs::DirEntry>| {
            let entry = entry?;
            let meta = entry.metadata()?;
            let len = if meta.is_dir() { 0 } else { meta.len() };
            let name = entry.file_name().to_string_lossy().into_owned();
            Ok(DirEntry { name, is_dir: meta.is_dir(), len })
        };
        let entries = fs::read_dir(&path).and_then(|all| all.map(entry).collect());
        entries.map_err(|error| failed(&path, error))
    }

    fn open(&self, file: &str) -> Result<Box<dyn ReadAt + '_>, DiskError> {
        let path = self.dir.join(file);
        let opened = File::open(&path).map_err(|error| failed(&path, error))?;
        Ok(Box::new(Opened { file: opened, path, rest: self }))
    }

    fn read(&self, file: &str) -> Result<Bytes, DiskError> {
        let path = self.dir.join(file);
        let bytes = fs::read(&path).map_err(|error| failed(&path, error))?;
        self.has_read(bytes.len() as u64);
        Ok(Bytes::from(bytes))
    }
}

struct Opened<'a> {
    file: File,
    path: PathBuf,
    rest: &'a Rest<'a>,
}

impl ReadAt for Opened<'_> {
    fn read_at(&self, at: u64, buf: &mut [u8]) -> Result<usize, DiskError> {
        let mut done = 0;
        while done < buf.len() {
            match self.file.read_at(&mut buf[done..], at + done as u64) {
                Ok(0) => break,
                Ok(read) => done += read,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(failed(&self.path, error)),
            }
        }
        self.rest.has_read(done as u64);
        Ok(done)
    }
}

fn failed(path: &Path, error: io::Error) -> DiskError {
    let kind = match error.kind() {
        io::ErrorKind::NotFound => DiskErrorKind::NotFound,
        _ => DiskErrorKind::Io,
    };
    DiskError { kind, detail: format!("cannot read {}: {error}", path.display()) }
}

/// Bytes of all files in a directory and the directories in it.
fn bytes_below(dir: &Path) -> io::Result<u64> {
    let mut bytes = 0;
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let meta = entry.metadata()?;
        bytes += if meta.is_dir() { bytes_below(&entry.path())? } else { meta.len() };
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_that_is_not_ours_or_in_use_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let args = CheckArgs { dir: dir.path().to_owned(), json: false };
        assert!(run(&args).unwrap_err().to_string().contains("has no file .sordini"));
        for (text, said) in [("format 9\n", "has format 9"), ("x", "expected \"format ")] {
            fs::write(dir.path().join(".sordini"), text).unwrap();
            let error = run(&args).unwrap_err().to_string();
            assert!(error.contains(said), "{text:?}: {error}");
        }
        fs::write(dir.path().join(".sordini"), "format 1\n").unwrap();
        fs::write(dir.path().join(".lock"), "pid 4711\n").unwrap();
        let holder = File::open(dir.path().join(".lock")).unwrap();
        holder.lock().unwrap();
        assert!(run(&args).unwrap_err().to_string().contains("in use by pid 4711"));
    }
}
