//! CPU time and memory of a thread, as another thread sees them. `--cfg sordini_portable` selects
//! the variant for other systems on Linux, where it can be tested.

pub use variant::Meter;

#[cfg(all(target_os = "linux", not(sordini_portable)))]
mod variant {
    use std::path::{Path, PathBuf};
    use std::time::Duration;

    /// The unit of CPU time in /proc.
    const TICK_MS: u64 = 10;

    /// A thread's directory in /proc.
    pub struct Meter(Option<PathBuf>);

    impl Meter {
        /// For the calling thread.
        pub fn new() -> Meter {
            Meter(Path::new("/proc/thread-self").canonicalize().ok())
        }

        /// The thread's CPU time, and the process's resident KiB.
        pub fn read(&self) -> Option<(Duration, u64)> {
            let read = |name| std::fs::read_to_string(self.0.as_ref()?.join(name)).ok();
            let number = |text: &str, n| text.split_whitespace().nth(n)?.parse::<u64>().ok();
            let (stat, status) = (read("stat")?, read("status")?);
            let fields = stat.rsplit_once(')')?.1;
            let ticks = number(fields, 11)? + number(fields, 12)?; // utime and stime
            let resident_kib = number(status.split_once("VmRSS:")?.1, 0)?;
            Some((Duration::from_millis(ticks * TICK_MS), resident_kib))
        }
    }
}

#[cfg(any(not(target_os = "linux"), sordini_portable))]
mod variant {
    use crate::watchdog::{INTERVAL, lock};
    use rustix::time::{ClockId, clock_gettime};
    use std::sync::Mutex;
    use std::time::Duration;

    /// The process's CPU time at the last reading, and how much the thread was charged so far.
    ///
    /// No safe call reads another thread's clock here. So the thread is charged what the process
    /// has used, up to what one thread can use between two readings.
    pub struct Meter(Mutex<(Duration, Duration)>);

    impl Meter {
        /// For the calling thread.
        pub fn new() -> Meter {
            Meter(Mutex::default())
        }

        /// The thread's estimated CPU time, and the process's resident KiB.
        pub fn read(&self) -> Option<(Duration, u64)> {
            let used: Duration = clock_gettime(ClockId::ProcessCPUTime).try_into().ok()?;
            let (last, charged) = &mut *lock(&self.0);
            *charged += used.saturating_sub(*last).min(INTERVAL);
            *last = used;
            Some((*charged, memory_stats::memory_stats()?.physical_mem as u64 >> 10))
        }
    }
}
