//! The file that records a broker's events for deterministic replay.
//!
//! A thread writes it at least every [`WRITE_EVERY`], so a kill -9 loses at most that much. Earlier
//! recordings are rotated to `FILE.1`, `FILE.2` and so on, up to [`RECORDINGS_KEPT`].

use anyhow::{Context, Result};
use sordini_core::trace::recording::RecordingSink;
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

/// Longest time that a record stays in memory.
const WRITE_EVERY: Duration = Duration::from_millis(20);
/// Bytes that wake the writer before that.
const WRITE_BYTES: usize = 256 << 10;
/// Bytes in memory at which the loop waits for the writer.
const MEMORY_BYTES_MAX: usize = 32 << 20;
/// Recordings of earlier processes that are kept.
const RECORDINGS_KEPT: u32 = 9;

/// A file that is written by a thread.
pub struct RecordingFile {
    shared: Arc<Shared>,
    writer: Option<JoinHandle<()>>,
}

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    /// Signalled when there is enough to write, or at the end.
    filled: Condvar,
    /// Something was written.
    emptied: Condvar,
}

#[derive(Default)]
struct State {
    waiting: Vec<u8>,
    ended: bool,
    failed: bool,
}

impl RecordingFile {
    /// Creates the file, rotating earlier recordings.
    pub fn create(path: &Path) -> Result<RecordingFile> {
        let advice = "give --record a file in a writable directory";
        rotate(path).with_context(|| {
            format!(
                "cannot rename the recording {} of an earlier process; {advice}",
                path.display()
            )
        })?;
        let mut options = File::options();
        // It contains records, so it gets the mode of the data files.
        let file =
            options.mode(0o640).write(true).create_new(true).open(path).with_context(|| {
                format!("cannot create the recording {}; {advice}", path.display())
            })?;
        let shared = Arc::new(Shared::default());
        let writer = {
            let shared = Arc::clone(&shared);
            let work = move || shared.write_all(file);
            std::thread::Builder::new().name("record".into()).spawn(work)?
        };
        Ok(RecordingFile { shared, writer: Some(writer) })
    }
}

impl RecordingSink for RecordingFile {
    fn write(&mut self, records: &[u8]) -> bool {
        let mut state = self.shared.lock();
        while state.waiting.len() > MEMORY_BYTES_MAX && !state.failed {
            let waited = self.shared.emptied.wait(state);
            state = waited.unwrap_or_else(PoisonError::into_inner);
        }
        let before = state.waiting.len();
        state.waiting.extend_from_slice(records);
        if before < WRITE_BYTES && state.waiting.len() >= WRITE_BYTES {
            self.shared.filled.notify_one();
        }
        !state.failed
    }
}

impl Drop for RecordingFile {
    fn drop(&mut self) {
        self.shared.lock().ended = true;
        self.shared.filled.notify_one();
        if let Some(writer) = self.writer.take() {
            // A panic has already been reported by its thread.
            let _ = writer.join();
        }
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The writer thread.
    fn write_all(&self, mut file: File) {
        let mut records = Vec::new();
        loop {
            let enough = |state: &mut State| !state.ended && state.waiting.len() < WRITE_BYTES;
            let waited = self.filled.wait_timeout_while(self.lock(), WRITE_EVERY, enough);
            let (mut state, _) = waited.unwrap_or_else(PoisonError::into_inner);
            records.clear();
            std::mem::swap(&mut records, &mut state.waiting);
            let ended = state.ended;
            drop(state);
            self.emptied.notify_one();
            if let Err(error) = file.write_all(&records) {
                tracing::error!("recording stopped: cannot write the file: {error}");
                self.lock().failed = true;
                self.emptied.notify_one();
                return;
            }
            if ended {
                return;
            }
        }
    }
}

/// Renames each earlier recording to the next number, dropping the oldest.
fn rotate(path: &Path) -> std::io::Result<()> {
    let numbered = |n: u32| match n {
        0 => path.to_path_buf(),
        n => PathBuf::from(format!("{}.{n}", path.display())),
    };
    for n in (0..RECORDINGS_KEPT).rev() {
        let from = numbered(n);
        if from.exists() {
            std::fs::rename(from, numbered(n + 1))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_written_is_in_the_file_and_earlier_lives_beside_it() {
        let dir = tempfile::tempdir().expect("a scratch directory");
        let path = dir.path().join("life");
        for run in 0..RECORDINGS_KEPT + 3 {
            let mut file = RecordingFile::create(&path).expect("a file");
            for _ in 0..1000 {
                assert!(file.write(format!("{run};").as_bytes()));
            }
        }
        let read = |name: &str| std::fs::read_to_string(dir.path().join(name)).expect("text");
        assert_eq!(read("life"), "11;".repeat(1000));
        assert_eq!(read("life.1"), "10;".repeat(1000));
        assert_eq!(read("life.9"), "2;".repeat(1000));
        assert!(!dir.path().join("life.10").exists());
    }

    #[test]
    fn a_record_does_not_wait_long_for_others() {
        let dir = tempfile::tempdir().expect("a scratch directory");
        let path = dir.path().join("life");
        let mut file = RecordingFile::create(&path).expect("a file");
        file.write(b"one");
        let is_there = || std::fs::read(&path).is_ok_and(|bytes| bytes == b"one");
        let since = std::time::Instant::now();
        while !is_there() {
            assert!(since.elapsed().as_secs() < 60, "the record was never written");
            std::thread::sleep(std::time::Duration::from_millis(5));
        }
    }
}
