//! The `main` of a worker process: it limits itself, then serves the socket on its standard input.

use super::jobs::Jobs;
use super::protocol::{self, Reply};
use super::{ARGUMENT, MEMORY_BYTES_MAX, NAME, PANICKED, STACK_BYTES};
use anyhow::{Context, Result};
use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::Errno;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::fs;
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::process::{ExitCode, exit};
use std::sync::atomic::{AtomicBool, Ordering};

/// Whether the program's `main` calls [`run_schema_worker`].
pub(super) static IS_ENABLED: AtomicBool = AtomicBool::new(false);

/// Call this first in `main`, and return its exit code if there is one.
///
/// The registry parses schemas in child processes with limits on memory and time, which it starts
/// by executing the current program again. In such a child, this function does the work and ends
/// the process. In a program that does not call it, requests that need a parser fail.
pub fn run_schema_worker() -> Option<ExitCode> {
    IS_ENABLED.store(true, Ordering::Relaxed);
    std::env::args_os().skip(1).eq([ARGUMENT]).then(run)
}

/// Serves jobs until the broker closes its end of the socket.
fn run() -> ExitCode {
    std::panic::set_hook(Box::new(|_| exit(PANICKED)));
    let stdin = io::stdin();
    let Ok(mut socket) = stdin.as_fd().try_clone_to_owned().map(UnixStream::from) else {
        return ExitCode::FAILURE;
    };
    if let Err(error) = start(&socket) {
        let _ = socket.write_all(&protocol::frame(&Reply::Unfit(format!("{error:#}")), &[]));
        return ExitCode::FAILURE;
    }
    // The hangup ends the process even during a job, however the broker ended. PR_SET_PDEATHSIG
    // would fire as soon as the broker's spawning thread exits.
    let mut hangup = [PollFd::new(&socket, PollFlags::empty())];
    while poll(&mut hangup, None) == Err(Errno::INTR) {}
    ExitCode::SUCCESS
}

fn start(socket: &UnixStream) -> Result<()> {
    // Best effort: a name for `top`, and precedence over the broker for the OOM killer.
    let _ = fs::write("/proc/self/comm", NAME);
    let _ = fs::write("/proc/self/oom_score_adj", "1000");
    // Aborting is how a worker hits its limit; that must not fill the disk.
    lower(Resource::Core, 0).context("cannot disable core dumps")?;
    let mapped = mapped_bytes().context("cannot read /proc/self/status")?;
    lower(Resource::As, mapped + MEMORY_BYTES_MAX).context("cannot limit its memory")?;
    let socket = socket.try_clone()?;
    let work = move || exit(i32::from(serve(socket).is_err()));
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
    thread.spawn(work).map(drop).context("cannot start a thread")
}

fn serve(mut socket: UnixStream) -> io::Result<()> {
    socket.write_all(&protocol::frame(&Reply::Ready, &[]))?;
    let mut jobs = Jobs::default();
    loop {
        let (job, payload) = match protocol::read(&mut socket, usize::MAX) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(()),
            frame => frame?,
        };
        let (reply, payload) = jobs.run(job, &payload);
        socket.write_all(&protocol::frame(&reply, &payload))?;
    }
}

/// Sets a limit, unless the inherited one is lower.
fn lower(resource: Resource, limit: u64) -> rustix::io::Result<()> {
    let limit = Some(getrlimit(resource).current.map_or(limit, |current| current.min(limit)));
    setrlimit(resource, Rlimit { current: limit, maximum: limit })
}

/// The address space in use, most of which is the program's code.
fn mapped_bytes() -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let size = status.lines().find_map(|line| line.strip_prefix("VmSize:"))?;
    Some(size.split_whitespace().next()?.parse::<u64>().ok()? << 10)
}
