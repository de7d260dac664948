//! The calls that differ between Linux and other systems. `--cfg sordini_portable` selects the
//! latter on Linux, where they can be tested.

pub use variant::*;

#[cfg(all(target_os = "linux", not(sordini_portable)))]
mod variant {
    use std::path::PathBuf;
    use std::time::Duration;
    use std::{fs, io};

    /// Linux shows CPU time in hundredths of a second, whatever its own tick is.
    const TICK_MS: u64 = 10;

    /// CPU time that a process has used so far, all its threads together.
    pub fn used(pid: u32) -> Option<Duration> {
        cpu_time(&fs::read_to_string(format!("/proc/{pid}/stat")).ok()?)
    }

    fn cpu_time(stat: &str) -> Option<Duration> {
        // The name in the second field may hold anything; the last parenthesis ends it.
        let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
        let ticks = |field: usize| fields.get(field)?.parse::<u64>().ok();
        Some(Duration::from_millis((ticks(11)? + ticks(12)?) * TICK_MS))
    }

    /// The resident memory of a process, in bytes.
    pub fn resident(pid: u32) -> Option<u64> {
        let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
        Some(line.trim().strip_suffix("kB")?.trim().parse::<u64>().ok()? * 1024)
    }

    /// A path that executes the running build, even after its file was replaced or removed.
    pub fn executable() -> io::Result<PathBuf> {
        Ok("/proc/self/exe".into())
    }

    /// Makes a bound socket refuse connections and let a listener share its address, which Linux
    /// does by itself.
    #[cfg(feature = "testing")]
    pub fn park(_: &socket2::Socket) -> io::Result<Option<socket2::Socket>> {
        Ok(None)
    }

    #[test]
    fn cpu_time_does_not_wrap_at_32_bits() {
        let stat = "7 (a) b) S 1 7 7 0 -1 0 0 0 0 0 5000000000 4000000001 0 0";
        assert_eq!(cpu_time(stat), Some(Duration::from_millis(90_000_000_010)));
    }
}

#[cfg(any(not(target_os = "linux"), sordini_portable))]
mod variant {
    use rustix::time::{ClockId, clock_gettime};
    use std::os::unix::fs::MetadataExt;
    use std::path::{Path, PathBuf};
    use std::sync::OnceLock;
    use std::time::Duration;
    use std::{env, io, process};

    /// CPU time that a process has used so far. Known only for this process.
    pub fn used(pid: u32) -> Option<Duration> {
        (pid == process::id()).then(|| clock_gettime(ClockId::ProcessCPUTime).try_into().ok())?
    }

    /// The resident memory of a process, in bytes. Known only for this process.
    pub fn resident(pid: u32) -> Option<u64> {
        let stats = (pid == process::id()).then(memory_stats::memory_stats)??;
        Some(stats.physical_mem as u64)
    }

    /// A path that executes the running build. Fails if the file has changed since the first
    /// call, because another build may not understand this one.
    pub fn executable() -> io::Result<PathBuf> {
        type Identity = (u64, u64, i64, i64);
        static FIRST: OnceLock<Option<(PathBuf, Identity)>> = OnceLock::new();
        let identity = |path: &Path| {
            let file = path.metadata().ok()?;
            Some((file.ino(), file.len(), file.mtime(), file.mtime_nsec()))
        };
        let first = FIRST.get_or_init(|| {
            let path = env::current_exe().ok()?.canonicalize().ok()?;
            identity(&path).map(|identity| (path, identity))
        });
        match first {
            Some((path, first)) if identity(path) == Some(*first) => Ok(path.clone()),
            _ => Err(io::Error::other("the program's file was replaced or removed; restart it")),
        }
    }

    /// Makes a bound socket refuse connections and let a listener share its address, for as long
    /// as the result is kept.
    ///
    /// On BSD systems a socket that is only bound drops connection attempts, and conflicts with a
    /// listener despite `SO_REUSEADDR`. A connected one does neither, and still keeps its port
    /// from being assigned.
    #[cfg(feature = "testing")]
    pub fn park(socket: &socket2::Socket) -> io::Result<Option<socket2::Socket>> {
        use std::net::{Ipv4Addr, Ipv6Addr, TcpListener};
        let mut address = socket.local_addr()?.as_socket().ok_or(io::ErrorKind::InvalidData)?;
        let port = address.port();
        address.set_port(0);
        match address.ip().is_unspecified() {
            true if address.is_ipv4() => address.set_ip(Ipv4Addr::LOCALHOST.into()),
            true => address.set_ip(Ipv6Addr::LOCALHOST.into()),
            false => {}
        }
        let listener = TcpListener::bind(address)?;
        socket.connect(&listener.local_addr()?.into())?;
        // Otherwise the port would stay in TIME_WAIT.
        socket.set_linger(Some(Duration::ZERO))?;
        loop {
            // Somebody else may have found the listener in the meantime.
            let (other_end, peer) = listener.accept()?;
            if peer.port() == port {
                return Ok(Some(other_end.into()));
            }
        }
    }
}
