//! The state through which a test controls one node: crashes, aging and its disk.

use sordini_core::seam::Mono;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::SyncSender;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// What a test has requested of a node's event loop.
#[derive(Default)]
pub(super) struct Controls {
    /// Whether a crash is pending.
    crashes: AtomicBool,
    /// Pending aging, and who waits for it.
    ages: Mutex<Option<(Duration, SyncSender<()>)>>,
    disk: Mutex<Disk>,
}

/// The behaviour of the in-memory disk.
#[derive(Clone, Copy, Debug, Default)]
pub struct DiskBehavior {
    /// It reports no free space.
    pub is_full: bool,
    /// The latency of each operation.
    pub delay: Duration,
}

#[derive(Default)]
struct Disk {
    behavior: DiskBehavior,
    /// When the next operation completes, if one is pending.
    due: Option<Mono>,
}

impl Controls {
    /// Requests a simulated power loss.
    pub(super) fn crash(&self) {
        self.crashes.store(true, Ordering::SeqCst);
    }

    /// Whether a crash is pending.
    pub(super) fn is_crash_pending(&self) -> bool {
        self.crashes.load(Ordering::SeqCst)
    }

    /// Clears a pending crash, and returns whether there was one.
    pub(super) fn take_crash(&self) -> bool {
        self.crashes.swap(false, Ordering::SeqCst)
    }

    /// Requests aging; `done` is signalled when it has been applied.
    pub(super) fn age(&self, by: Duration, done: SyncSender<()>) {
        *self.ages.lock().unwrap_or_else(PoisonError::into_inner) = Some((by, done));
    }

    /// Takes the pending aging.
    pub(super) fn take_age(&self) -> Option<(Duration, SyncSender<()>)> {
        self.ages.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    fn disk(&self) -> MutexGuard<'_, Disk> {
        self.disk.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The disk's current behaviour.
    pub(super) fn disk_behavior(&self) -> DiskBehavior {
        self.disk().behavior
    }

    /// Sets the disk's behaviour.
    pub(super) fn set_disk_behavior(&self, behavior: DiskBehavior) {
        self.disk().behavior = behavior;
    }

    /// Records when the disk's next operation completes.
    pub(super) fn set_disk_due(&self, due: Option<Mono>) {
        self.disk().due = due;
    }

    /// When the event loop must next run on behalf of the test.
    pub(super) fn deadline(&self) -> Option<Mono> {
        let is_aged = self.ages.lock().unwrap_or_else(PoisonError::into_inner).is_some();
        match self.is_crash_pending() || is_aged {
            true => Some(Mono(0)),
            false => self.disk().due,
        }
    }
}
