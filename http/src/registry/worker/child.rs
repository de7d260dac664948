//! The `main` of a worker process: it limits itself, then serves the socket on its standard input.

use super::jobs::Jobs;
use super::protocol::{self, Reply};
use super::{ARGUMENT, MEMORY_BYTES_MAX, NAME, OUT_OF_MEMORY, PANICKED, STACK_BYTES};
use crate::os::{Confinement, Verdict, lower};
use anyhow::{Context, Result};
use rustix::process::Resource;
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
    // Notes which file this build is, before an upgrade can replace it.
    let _ = sordini_broker::process::executable();
    std::env::args_os().skip(1).eq([ARGUMENT]).then(run)
}

/// Serves jobs until the broker closes its end of the socket.
fn run() -> ExitCode {
    std::panic::set_hook(Box::new(|_| exit(PANICKED)));
    let stdin = io::stdin();
    let Ok(mut socket) = stdin.as_fd().try_clone_to_owned().map(UnixStream::from) else {
        return ExitCode::FAILURE;
    };
    // This thread ends the process even during a job, however the broker ended.
    match start(&socket).map(|confinement| confinement.wait(&socket)) {
        Ok(Verdict::Orphaned) => ExitCode::SUCCESS,
        Ok(Verdict::OutOfMemory) => ExitCode::from(OUT_OF_MEMORY),
        Err(error) => {
            let _ = socket.write_all(&protocol::frame(&Reply::Unfit(format!("{error:#}")), &[]));
            ExitCode::FAILURE
        }
    }
}

fn start(socket: &UnixStream) -> Result<Confinement> {
    // Aborting is how a worker hits its limit; that must not fill the disk.
    lower(Resource::Core, 0).context("cannot disable core dumps")?;
    let confinement =
        Confinement::begin(NAME, MEMORY_BYTES_MAX).context("cannot limit its memory")?;
    let socket = socket.try_clone()?;
    let work = move || exit(i32::from(serve(socket).is_err()));
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
    thread.spawn(work).context("cannot start a thread")?;
    Ok(confinement)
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
