//! What the loop needs of the world besides sockets: disk, clocks, and somebody who writes down what happens.

use super::keys::Refetch;
use super::ready::Announcement;
use sordini_core::seam::{Completion, Fact, FileSlice, Mono, Now, Wall};
use sordini_disk::{FileReader, RealDisk};
use sordini_net::{Host, ReadReply};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Lines about refused clients within [`CLIENTS_TIME`]: one that tries again and again must not
/// fill the log.
const CLIENT_LINES_MAX: u32 = 30;
const CLIENTS_TIME: Duration = Duration::from_secs(60);

/// See the module.
pub struct World {
    disk: RealDisk,
    reader: FileReader,
    started: Instant,
    /// What was said last of the free space: the same again is no news.
    read_only: bool,
    /// When lines about refused clients were counted anew, and how many came since.
    refused: (Instant, u32),
    /// What happens when the broker is ready.
    announcement: Announcement,
    /// Told when a token names an unknown key.
    pub refetch: Refetch,
}

impl World {
    /// A world around a disk. `started` is when this life began.
    pub fn new(disk: RealDisk, started: Instant, announcement: Announcement) -> World {
        World {
            reader: disk.reader(),
            disk,
            started,
            read_only: false,
            refused: (started, 0),
            announcement,
            refetch: Refetch::default(),
        }
    }

    fn read_only(&mut self, now: bool) {
        self.read_only = now;
        match now {
            true => tracing::warn!(
                "the disk is nearly full: records are refused until space is freed; delete topics, \
                 lower their retention, or enlarge the file system"
            ),
            false => tracing::info!("the disk has room: records are taken again"),
        }
    }

    /// A client was refused.
    fn refused(&mut self, what: &str) {
        let (since, lines) = &mut self.refused;
        if since.elapsed() > CLIENTS_TIME {
            if let Some(more @ 1..) = lines.checked_sub(CLIENT_LINES_MAX) {
                tracing::info!("{more} more clients were refused since the last such line");
            }
            (*since, *lines) = (Instant::now(), 0);
        }
        *lines = lines.saturating_add(1);
        if *lines <= CLIENT_LINES_MAX {
            tracing::info!("{what}");
        }
    }
}

impl Host for World {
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

    fn fact(&mut self, fact: Fact) {
        match fact {
            Fact::Recovered { boot, logs, groups, replayed_bytes } => {
                let ms = self.started.elapsed().as_millis() as u64;
                tracing::info!(boot, logs, groups, replayed_bytes, ms, "recovered");
                self.announcement.make();
            }
            Fact::Warning(what) => tracing::warn!("{what}"),
            // The loop ends with it, and the program says it last.
            Fact::Fatal(why) => tracing::error!("{why}"),
            Fact::Faulty { log, from, to } => {
                tracing::error!(%log, %from, %to, "these offsets cannot be read");
            }
            Fact::Mended { log, from, to } => {
                tracing::warn!(%log, %from, %to, "these offsets are back, from another node");
            }
            Fact::ReadOnly(now) if now == self.read_only => {}
            Fact::ReadOnly(now) => self.read_only(now),
            Fact::PartitionCreated { topic, partition, log } => {
                tracing::debug!(topic, partition, %log, "partition created");
            }
            Fact::PartitionDeleted { log } => tracing::debug!(%log, "partition deleted"),
            Fact::Client { what, .. } => self.refused(&what),
            Fact::UnknownKey { listener } => self.refetch.request(listener),
            Fact::Drained => tracing::debug!("drained"),
            Fact::Leads { log, epoch: Some(epoch) } => {
                tracing::debug!(%log, epoch, "this node leads it");
            }
            Fact::Leads { log, epoch: None } => tracing::debug!(%log, "leads it no more"),
            Fact::HighWatermark { log, offset } => {
                tracing::trace!(%log, offset, "high watermark");
            }
        }
    }
}
