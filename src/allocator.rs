//! The allocator, and when it returns freed memory to the system.
//!
//! By itself mimalloc purges every second under load, which costs page faults and splits the huge
//! pages that direct writes benefit from, and never while it is idle. A broker wants the opposite.
//! The two calls for that have no safe binding, and are the project's only `unsafe` code.

#![allow(unsafe_code)]

use libmimalloc_sys::{mi_collect, mi_option_set_default, mi_option_t};
use rustix::time::{ClockId, clock_gettime};
use std::ffi::c_long;
use std::time::Duration;
use std::{io, thread};

/// Frames of some kilobytes are freed in any order, which costs glibc's allocator long searches.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// `mi_option_purge_delay`, which the binding does not name.
const PURGE_DELAY: mi_option_t = 15;
const BUSY_PURGE_MS: c_long = 60_000;
const INTERVAL: Duration = Duration::from_secs(2);
/// A process that used less CPU in an interval is idle.
const IDLE_CPU: Duration = Duration::from_millis(100);

/// Keeps freed memory while the process is busy, and releases it when it is idle. Must be called
/// before any other thread is started.
pub fn release_when_idle() -> io::Result<()> {
    // SAFETY: options are not synchronized, and no other thread exists yet.
    unsafe { mi_option_set_default(PURGE_DELAY, BUSY_PURGE_MS) };
    let release = || {
        loop {
            let before = cpu_time();
            thread::sleep(INTERVAL);
            if cpu_time().saturating_sub(before) < IDLE_CPU {
                // SAFETY: it has no preconditions, and is thread-safe.
                unsafe { mi_collect(true) };
            }
        }
    };
    thread::Builder::new().name("allocator".into()).spawn(release).map(drop)
}

fn cpu_time() -> Duration {
    clock_gettime(ClockId::ProcessCPUTime).try_into().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_option_is_the_purge_delay() {
        // SAFETY: no test sets an option.
        assert_eq!(unsafe { libmimalloc_sys::mi_option_get(super::PURGE_DELAY) }, 1000);
    }
}
