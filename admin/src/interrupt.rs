//! Whether a signal has asked the command to end.

use std::sync::atomic::{AtomicU8, Ordering};

/// The exit code of the signal that came; 0 before.
static CAME: AtomicU8 = AtomicU8::new(0);

/// Records a signal by its exit code.
pub fn record(code: u8) {
    CAME.store(code, Ordering::Relaxed);
}

/// The exit code for a command that was interrupted; none if nobody did.
pub fn came() -> Option<u8> {
    Some(CAME.load(Ordering::Relaxed)).filter(|code| *code != 0)
}
