//! The calls that differ between Linux and other systems. `--cfg sordini_portable` selects the
//! latter on Linux, where they can be tested.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

pub use variant::*;

/// Why a [`Confinement`] ends its process.
pub enum Verdict {
    /// The broker is gone.
    Orphaned,
    /// The memory limit was exceeded.
    #[allow(dead_code)] // on Linux an allocation fails instead
    OutOfMemory,
}

/// Sets a limit of this process, unless the inherited one is lower.
pub fn lower(resource: Resource, limit: u64) -> rustix::io::Result<()> {
    let limit = Some(getrlimit(resource).current.map_or(limit, |current| current.min(limit)));
    setrlimit(resource, Rlimit { current: limit, maximum: limit })
}

#[cfg(all(target_os = "linux", not(sordini_portable)))]
mod variant {
    use super::{Resource, Verdict, lower};
    use anyhow::{Context, Result};
    use rustix::event::{PollFd, PollFlags, poll};
    use rustix::io::Errno;
    use std::fs;
    use std::os::unix::net::UnixStream;

    /// Lowers the priority of the calling thread, and of those that it starts. Best effort.
    pub fn nice_thread(niceness: i32) {
        let _ = rustix::process::nice(niceness);
    }

    /// The limits of a worker process, which the kernel enforces.
    pub struct Confinement;

    impl Confinement {
        /// Lets this process add at most `bytes` to its address space.
        pub fn begin(name: &str, bytes: u64) -> Result<Confinement> {
            // Best effort: a name for `top`, and precedence over the broker for the OOM killer.
            let _ = fs::write("/proc/self/comm", name);
            let _ = fs::write("/proc/self/oom_score_adj", "1000");
            let mapped = mapped_bytes().context("cannot read /proc/self/status")?;
            lower(Resource::As, mapped + bytes)?;
            Ok(Confinement)
        }

        /// Blocks until the process must end.
        pub fn wait(&self, broker: &UnixStream) -> Verdict {
            // PR_SET_PDEATHSIG would fire as soon as the broker's spawning thread exits.
            let mut hangup = [PollFd::new(broker, PollFlags::empty())];
            while poll(&mut hangup, None) == Err(Errno::INTR) {}
            Verdict::Orphaned
        }
    }

    /// The address space in use, most of which is the program's code.
    fn mapped_bytes() -> Option<u64> {
        let status = fs::read_to_string("/proc/self/status").ok()?;
        let size = status.lines().find_map(|line| line.strip_prefix("VmSize:"))?;
        Some(size.split_whitespace().next()?.parse::<u64>().ok()? << 10)
    }
}

#[cfg(any(not(target_os = "linux"), sordini_portable))]
mod variant {
    use super::Verdict;
    use anyhow::{Context, Result};
    use sordini_broker::process::resident;
    use std::os::unix::net::UnixStream;
    use std::os::unix::process::parent_id;
    use std::time::Duration;
    use std::{process, thread};

    /// A thread can touch some tens of megabytes in this time.
    const INTERVAL: Duration = Duration::from_millis(10);

    /// Does nothing: outside Linux, `nice` applies to the whole process.
    pub fn nice_thread(_niceness: i32) {}

    /// The limits of a worker process, which it samples itself: macOS does not enforce
    /// `RLIMIT_AS`, and its `poll` reports no hangup without also reporting data.
    pub struct Confinement {
        parent: u32,
        resident_max: u64,
    }

    impl Confinement {
        /// Lets this process add at most `bytes` to its resident memory.
        pub fn begin(_name: &str, bytes: u64) -> Result<Confinement> {
            let resident = resident(process::id()).context("its resident size is unknown")?;
            Ok(Confinement { parent: parent_id(), resident_max: resident + bytes })
        }

        /// Blocks until the process must end.
        pub fn wait(&self, _broker: &UnixStream) -> Verdict {
            while parent_id() == self.parent {
                if resident(process::id()) > Some(self.resident_max) {
                    return Verdict::OutOfMemory;
                }
                thread::sleep(INTERVAL);
            }
            Verdict::Orphaned
        }
    }
}
