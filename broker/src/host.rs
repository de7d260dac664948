//! The production [`Host`]: real files, the system clocks and the log.

use crate::audit::AuditLog;
use crate::jwks::Refetch;
use crate::sources::SourceThreads;
use sordini_core::seam::{Completion, Fact, FileSlice, Mono, Now, Wall};
use sordini_disk::{FileReader, RealDisk};
use sordini_net::{Host, ReadReply, Sources};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Rejected clients logged per [`CLIENT_LOG_WINDOW`], so that a retrying client cannot flood the
/// log.
const CLIENT_LINES_MAX: u32 = 30;
const CLIENT_LOG_WINDOW: Duration = Duration::from_secs(60);

/// The environment of a broker with a data directory.
pub struct DiskHost {
    disk: RealDisk,
    reader: FileReader,
    started: Instant,
    /// The last reported state, so that only changes are logged.
    read_only: bool,
    /// The start of the current log window, and the rejections in it.
    rejected: (Instant, u32),
    /// Requests a JWKS refresh when a token names an unknown key.
    pub refetch: Refetch,
    /// Until the event loop takes it.
    pub sources: Option<SourceThreads>,
    audit: AuditLog,
}

impl DiskHost {
    /// Closes the disk for a process that is to end even if the disk hangs. The data directory
    /// stays locked for as long as an operation may still run.
    pub fn abandon(self) {
        let (disk, (closed, wait)) = (self.disk, std::sync::mpsc::channel::<()>());
        let _ = std::thread::Builder::new().spawn(move || drop((disk, closed)));
        let _ = wait.recv_timeout(std::time::Duration::from_secs(1));
    }

    /// `started` is the origin of the monotonic clock.
    pub fn new(disk: RealDisk, started: Instant, audit: AuditLog) -> DiskHost {
        DiskHost {
            reader: disk.reader(),
            disk,
            started,
            read_only: false,
            rejected: (started, 0),
            refetch: Refetch::default(),
            sources: None,
            audit,
        }
    }

    fn read_only(&mut self, now: bool) {
        self.read_only = now;
        match now {
            true if self.disk.lacks_inodes() => tracing::warn!(
                "the file system has no free inodes: produce requests are rejected until files can \
                 be created; delete files or topics, or enlarge the file system"
            ),
            true => tracing::warn!(
                "the disk is nearly full: produce requests are rejected until space is freed; \
                 delete topics, lower their retention, or enlarge the file system"
            ),
            false => tracing::info!("disk space is available again: produce requests are accepted"),
        }
    }

    /// Logs a rejected client, within the rate limit.
    fn rejected(&mut self, what: &str) {
        let (since, lines) = &mut self.rejected;
        if since.elapsed() > CLIENT_LOG_WINDOW {
            if let Some(more @ 1..) = lines.checked_sub(CLIENT_LINES_MAX) {
                tracing::info!("{more} more rejected clients were not logged");
            }
            (*since, *lines) = (Instant::now(), 0);
        }
        *lines = lines.saturating_add(1);
        if *lines <= CLIENT_LINES_MAX {
            tracing::info!("{what}");
        }
    }
}

impl Host for DiskHost {
    type Disk = RealDisk;

    fn now(&mut self) -> Now {
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Now {
            mono: Mono(self.started.elapsed().as_nanos() as u64),
            wall: Wall(wall.as_millis() as i64),
            disk_free: self.disk.free(),
        }
    }

    fn disk(&mut self) -> &mut RealDisk {
        &mut self.disk
    }

    fn completions(&mut self, into: &mut Vec<Completion>) {
        self.disk.completions(into);
    }

    fn read(&mut self, slice: &FileSlice, len: u32, reply: ReadReply) {
        self.reader.read_checked(slice.file.clone(), slice.at, slice.len, len, reply);
    }

    fn certificate_refused(&mut self, peer: std::net::SocketAddr, why: &str) {
        self.audit.failed_login(peer.ip(), "TLS", why);
    }

    fn sources(&mut self) -> Option<Box<dyn Sources>> {
        Some(Box::new(self.sources.take()?))
    }

    fn fact(&mut self, fact: Fact) {
        match fact {
            Fact::Recovered { boot, logs, groups, replayed_bytes } => {
                let ms = self.started.elapsed().as_millis() as u64;
                tracing::info!(boot, logs, groups, replayed_bytes, ms, "recovered");
            }
            Fact::Warning(what) => tracing::warn!("{what}"),
            // The loop ends and returns this as its error.
            Fact::Fatal(why) => tracing::error!("{why}"),
            Fact::Faulty { log, from, to } => {
                tracing::error!(%log, %from, %to, "corrupt records: these offsets cannot be read");
            }
            Fact::Mended { log, from, to } => {
                tracing::warn!(%log, %from, %to, "repaired corrupt records from another replica");
            }
            Fact::ReadOnly(now) if now == self.read_only => {}
            Fact::ReadOnly(now) => self.read_only(now),
            Fact::PartitionCreated { topic, partition, log } => {
                tracing::debug!(topic, partition, %log, "partition created");
            }
            Fact::PartitionDeleted { log } => tracing::debug!(%log, "partition deleted"),
            Fact::Client { what, .. } => self.rejected(&what),
            Fact::UnknownKey { listener } => self.refetch.request(listener),
            Fact::StopDelayed(why) => tracing::info!("waiting for the stop lease: {why}"),
            Fact::StopResumed { is_granted: true } => tracing::info!("stop lease granted"),
            // A warning has the cause.
            Fact::StopResumed { is_granted: false } => {}
            Fact::Drained => tracing::debug!("drained"),
            Fact::Leads { log, epoch: Some(epoch) } => {
                tracing::debug!(%log, epoch, "became leader");
            }
            Fact::Leads { log, epoch: None } => tracing::debug!(%log, "no longer leader"),
            Fact::HighWatermark { log, offset } => {
                tracing::trace!(%log, offset, "high watermark");
            }
        }
    }
}
