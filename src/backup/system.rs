//! The real machine as the host of [`sordini_backup`]: locks, clocks, threads and progress bars.

use super::cluster::{Client, classify};
use super::disk::Files;
use super::store::Execute;
use crate::interrupt;
use crate::output::{Progress, size, visible};
use anyhow::{Context, Result, anyhow, ensure};
use sordini_backup::cluster;
use sordini_backup::disk::{Disk, Guard};
use sordini_backup::host::{Claim, Course, Host, Job, Total};
use sordini_client::connection::RESPONSE_TIMEOUT;
use sordini_client::{Address, BrokerError, Connection, ErrorCode, Security, time};
use sordini_core::seam::store::{StoreRequest, StoreResult};
use sordini_disk::RealDisk;
use sordini_log::disk::{BootStep, DirName, Disk as _, DiskOp, Done, OpKind};
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};

/// Jobs that run at the same time: while one waits for a sync or a response, another works.
const THREADS: usize = 6;

/// This machine.
pub struct System {
    began: Instant,
    security: Security,
    store: Option<Execute>,
}

impl Default for System {
    fn default() -> System {
        System::secured(Security::default())
    }
}

impl System {
    /// With these settings for its connections.
    pub fn secured(security: Security) -> System {
        System { began: Instant::now(), security, store: None }
    }

    /// With an object store.
    pub fn with_store(self, store: Execute) -> System {
        System { store: Some(store), ..self }
    }
}

impl Host for System {
    fn disk(&self) -> &dyn Disk {
        &Files
    }

    fn claim(&self, dir: &Path) -> Result<Box<dyn Claim + '_>> {
        let (wake, woken) = channel();
        let wake = Arc::new(move || _ = wake.send(()));
        let disk = RealDisk::open(dir, sordini_disk::Options::default(), wake)?;
        Ok(Box::new(Claimed { dir: dir.into(), disk, woken }))
    }

    fn hold(&self, dir: &Path) -> Result<Option<Guard>> {
        Ok(crate::check::hold(dir)?.map(|lock| Box::new(lock) as Guard))
    }

    fn now_ms(&self) -> i64 {
        time::now_ms()
    }

    fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    fn sleep(&self, time: Duration) {
        std::thread::sleep(time);
    }

    fn random(&self) -> Result<[u8; 16]> {
        let mut bytes = [0; 16];
        let read = File::open("/dev/urandom").and_then(|mut file| file.read_exact(&mut bytes));
        read.map(|()| bytes).context("cannot read /dev/urandom")
    }

    fn run(&self, jobs: usize, total: Total, job: &Job<'_>) -> Result<()> {
        let mut progress = match total {
            Total::Bytes(bytes) => Progress::bytes(bytes),
            Total::Pieces(pieces, what) => Progress::pieces(pieces, what),
        };
        let (course, taken, mut failure) = (Course::default(), AtomicUsize::new(0), None);
        let next = || {
            Some(taken.fetch_add(1, Relaxed))
                .filter(|at| *at < jobs && !course.is_over.load(Relaxed))
        };
        std::thread::scope(|scope| {
            let (sender, errors) = channel();
            for sender in vec![sender; jobs.min(THREADS)] {
                let (course, next) = (&course, &next);
                scope.spawn(move || {
                    while let Some(at) = next() {
                        if let Err(error) = job(self, at, course) {
                            let _ = sender.send(error);
                        }
                    }
                });
            }
            loop {
                match errors.recv_timeout(Duration::from_millis(20)) {
                    Ok(error) => _ = failure.get_or_insert(error),
                    Err(RecvTimeoutError::Timeout) => {}
                    Err(RecvTimeoutError::Disconnected) => break,
                }
                progress.set(course.done.load(Relaxed));
                if failure.is_some() || interrupt::came().is_some() {
                    course.is_over.store(true, Relaxed);
                }
            }
        });
        ensure!(interrupt::came().is_none(), "interrupted; run the command again to start over");
        failure.map_or(Ok(()), Err)
    }

    fn defer_interrupts(&self) {
        interrupt::heed("stopping; press Ctrl-C again to exit now");
    }

    fn connect(&self, host: &str, port: u16) -> Result<Box<dyn cluster::Connection + '_>> {
        let address = Address { host: host.to_owned(), port };
        let connection = Connection::open(&address, &self.security, RESPONSE_TIMEOUT);
        Ok(Box::new(Client(connection.map_err(classify)?)))
    }

    fn store(&self, request: StoreRequest) -> StoreResult {
        self.store.as_ref().expect("a command that uses the store opens it")(request)
    }

    fn refusal(&self, code: ErrorCode, operation: String) -> anyhow::Error {
        BrokerError { code, operation, message: None }.into()
    }

    fn warn(&self, line: &str) {
        eprintln!("{}", visible(line));
    }

    fn show_time(&self, ms: i64) -> String {
        time::rfc3339(ms)
    }

    fn show_size(&self, bytes: u64) -> String {
        size(bytes)
    }
}

/// A data directory that is locked as a broker locks it.
struct Claimed {
    dir: PathBuf,
    disk: RealDisk,
    woken: Receiver<()>,
}

impl Claim for Claimed {
    fn free(&mut self) -> u64 {
        self.disk.free()
    }

    /// The disk raises the format before the first operation that can change anything.
    fn raise_format(&mut self) -> Result<()> {
        let kind = OpKind::MakeDir { dir: DirName::Checkpoint };
        self.disk.submit(&mut vec![DiskOp { kind, done: Done::Boot(BootStep::Made) }], false);
        let mut answers = Vec::new();
        while answers.is_empty() {
            self.woken.recv().context("the disk's threads have ended")?;
            self.disk.completions(&mut answers);
        }
        let failed = answers.into_iter().find_map(|answer| answer.result.err());
        failed.map_or(Ok(()), |error| {
            Err(anyhow!("{error}")).with_context(|| format!("in {}", self.dir.display()))
        })
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_library_and_the_broker_use_the_same_file_names() {
        assert_eq!(sordini_backup::INCOMPLETE, sordini_disk::INCOMPLETE);
        assert_eq!(sordini_backup::BACKUP_MANIFEST, sordini_disk::BACKUP_MANIFEST);
        assert_eq!(
            sordini_backup::CHECKPOINT_REQUEST,
            sordini_broker::data_dir::CHECKPOINT_REQUEST
        );
    }
}
