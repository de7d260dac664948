//! The [`Host`] of a test broker, on the simulator's in-memory disk.

use super::DataImage;
use super::controls::Controls;
use crate::jwks::Refetch;
use crate::sources::{CONNECTIONS_MAX, CredentialStore, SourceThreads};
use sordini_core::seam::{Completion, DiskError, DiskErrorKind, Fact, FileSlice, Now};
use sordini_log::disk::{Disk, DiskOk, DiskOp, Done, OpKind};
use sordini_log::{Mono, Wall};
use sordini_net::{Host, ReadReply, Sources};
use sordini_sim_disk::platter::{Fate, Platter};
use sordini_wire::batch::{BatchError, BatchView};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

/// A disk whose operations complete at once, or after an injected delay.
pub(super) struct MemoryDisk {
    platter: Platter,
    /// Completions and when they were submitted, in order. They are due after the current delay,
    /// not the one of that time, so that restoring a slow disk also releases what it holds.
    done: VecDeque<(Mono, Completion)>,
    controls: Arc<Controls>,
    started: Instant,
}

impl MemoryDisk {
    fn now(&self) -> Mono {
        Mono(self.started.elapsed().as_nanos() as u64)
    }
}

impl Disk for MemoryDisk {
    fn submit(&mut self, ops: &mut Vec<DiskOp>, idle: bool) {
        if ops.is_empty() {
            return;
        }
        let now = self.now();
        self.platter.submit(ops, idle);
        while let Some(done) = self.platter.step(0) {
            self.done.push_back((now, done));
        }
        self.controls.set_disk_busy(self.done.front().map(|(since, _)| *since));
        self.controls.waker.ring();
    }
}

/// The environment of a test broker.
pub(super) struct MemoryHost {
    disk: MemoryDisk,
    /// Requests a JWKS refresh when a token names an unknown key.
    pub refetch: Refetch,
    /// See [`crate::sources::token_endpoints`].
    pub token_endpoints: String,
    /// Those of its mirrors, which survive a restart.
    credentials: CredentialStore,
}

impl MemoryHost {
    /// A host with an empty disk of `capacity` bytes.
    pub fn new(capacity: u64, controls: Arc<Controls>) -> MemoryHost {
        let mut platter = Platter::default();
        platter.capacity = capacity;
        let (done, started) = (VecDeque::new(), Instant::now());
        MemoryHost {
            disk: MemoryDisk { platter, done, controls, started },
            refetch: Refetch::default(),
            token_endpoints: String::new(),
            credentials: CredentialStore::Memory(Arc::default()),
        }
    }

    /// Fills the empty disk.
    pub fn load(&mut self, image: &DataImage) {
        image.put_on(&mut self.disk.platter);
    }

    /// The event loop has ended. With `loses_power`, everything that was not synced is lost.
    pub fn halt(&mut self, loses_power: bool) {
        self.disk.done.clear();
        match loses_power {
            true => self.disk.platter.crash(&mut |_| Fate::Lost),
            false => self.disk.platter.kill(),
        }
        self.disk.controls.set_disk_busy(None);
    }

    /// Starts the monotonic clock from zero, as a new process does.
    pub fn boot(&mut self) {
        self.disk.started = Instant::now();
    }

    /// Reads whole batches from the start of a slice, about `about` bytes.
    fn batches(&mut self, slice: &FileSlice, about: u32) -> Result<bytes::Bytes, DiskError> {
        let len = u64::from(slice.len);
        let kind = OpKind::Read { file: slice.file.clone(), at: slice.at, len };
        // Nothing else is pending, because every operation completes on submission.
        self.disk.platter.submit(&mut vec![DiskOp { kind, done: Done::Nothing }], true);
        let done = self.disk.platter.step(0).expect("a read was asked for");
        let DiskOk::Bytes(bytes) = done.result? else { unreachable!("a read gives bytes") };
        let mut through = 0;
        while through < bytes.len().min(about.max(1) as usize) {
            let corrupt = |e: BatchError| DiskError {
                kind: DiskErrorKind::Corrupt,
                detail: format!("the batch at {} is corrupt: {e}", slice.at + through as u64),
            };
            let batch = BatchView::parse(&bytes[through..]).map_err(corrupt)?;
            batch.check_crc().map_err(corrupt)?;
            through += batch.size();
        }
        Ok(bytes.slice(..through))
    }
}

impl Host for MemoryHost {
    type Disk = MemoryDisk;

    fn sources(&mut self) -> Option<Box<dyn Sources>> {
        Some(Box::new(SourceThreads::new(
            self.credentials.clone(),
            CONNECTIONS_MAX,
            self.token_endpoints.clone(),
        )))
    }

    fn now(&mut self) -> Now {
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Now {
            mono: self.disk.now(),
            wall: Wall(wall.as_millis() as i64),
            disk_free: self.disk.platter.free(),
        }
    }

    fn disk(&mut self) -> &mut MemoryDisk {
        &mut self.disk
    }

    fn completions(&mut self, into: &mut Vec<Completion>) {
        let (now, disk) = (self.disk.now(), &mut self.disk);
        if disk.done.is_empty() {
            return;
        }
        let delay = disk.controls.disk_behavior().delay;
        while let Some((_, done)) = disk.done.pop_front_if(|(since, _)| *since + delay <= now) {
            into.push(done);
        }
        disk.controls.set_disk_busy(disk.done.front().map(|(since, _)| *since));
    }

    fn read(&mut self, slice: &FileSlice, len: u32, reply: ReadReply) {
        reply(self.batches(slice, len));
    }

    fn fact(&mut self, fact: Fact) {
        match fact {
            Fact::UnknownKey { listener } => self.refetch.request(listener),
            Fact::Warning(what) => tracing::warn!("{what}"),
            // The loop returns it as an error.
            Fact::Fatal(_) => {}
            Fact::Client { what, .. } => tracing::info!("{what}"),
            _ => {}
        }
    }
}
