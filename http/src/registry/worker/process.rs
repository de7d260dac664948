//! One worker process, seen from the broker: its start, calls with a deadline, and its end.

use super::child::IS_ENABLED;
use super::protocol::{self, OUTPUT_BYTES_MAX, Reply};
use super::{ARGUMENT, Failure, NAME, OUT_OF_MEMORY, PANICKED};
use rustix::process::Signal;
use std::io::{self, ErrorKind, Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::Ordering;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

const START_TIME_MAX: Duration = Duration::from_secs(30);
/// The longest single wait for a worker, and the most that one is charged.
const SLICE: Duration = Duration::from_millis(200);

/// A worker. Dropping it kills and reaps the process.
pub struct Worker {
    child: Child,
    socket: UnixStream,
}

impl Worker {
    /// Starts a worker and waits until its limits are in force.
    pub fn start() -> Result<Worker, Failure> {
        let failed = |why: String| Failure::Unavailable(format!("cannot start a worker: {why}"));
        // Otherwise the child would run the embedding program instead of a worker.
        if !IS_ENABLED.load(Ordering::Relaxed) {
            return Err(failed("main does not call sordini_http::run_schema_worker".into()));
        }
        let program = sordini_broker::process::executable();
        let mut command = Command::new(program.map_err(|error| failed(error.to_string()))?);
        // The broker's environment holds secrets. A separate process group keeps Ctrl-C from
        // killing a job that the broker is still draining.
        command.arg0(NAME).arg(ARGUMENT).env_clear().process_group(0);
        for name in ["LD_LIBRARY_PATH", "DYLD_LIBRARY_PATH"] {
            command.envs(std::env::var_os(name).map(|value| (name, value)));
        }
        // By default mimalloc reserves 1 GiB before `main`, which would escape the memory limit.
        command.env("MIMALLOC_ARENA_RESERVE", "32MiB");
        // glibc would reserve 64 MiB of that limit for the second thread.
        command.env("MALLOC_ARENA_MAX", "1");
        let mut worker = Worker::spawn(command).map_err(|error| failed(error.to_string()))?;
        match worker.exchange(&[], START_TIME_MAX) {
            Ok((Reply::Ready, _)) => Ok(worker),
            Ok((Reply::Unfit(why), _)) => Err(failed(why)),
            Ok((other, _)) => Err(failed(format!("it replied {other:?}"))),
            Err(error) => Err(failed(error.to_string())),
        }
    }

    pub(super) fn spawn(mut command: Command) -> io::Result<Worker> {
        // macOS sets close-on-exec in a second call. A worker that started in between would keep
        // this socket open, and so hide the other's end.
        static SPAWNING: Mutex<()> = Mutex::new(());
        let _alone = SPAWNING.lock().unwrap_or_else(PoisonError::into_inner);
        let (socket, theirs) = UnixStream::pair()?;
        command.stdin(OwnedFd::from(theirs)).stdout(Stdio::null()).stderr(Stdio::null());
        Ok(Worker { child: command.spawn()?, socket })
    }

    /// Sends a job's frame and waits for the reply. After a failure the worker is dead.
    pub fn call(&mut self, job: &[u8], time: Duration) -> Result<(Reply, Vec<u8>), Failure> {
        self.exchange(job, time).map_err(|error| {
            // A process that is already dying keeps its own exit status.
            let _ = self.child.kill();
            let status = self.child.wait();
            if error.kind() == ErrorKind::TimedOut {
                return Failure::Time;
            }
            let is_crash =
                |signal| [Signal::ABORT, Signal::SEGV].map(Signal::as_raw).contains(&signal);
            match status {
                Ok(status) if status.signal().is_some_and(is_crash) => Failure::Memory,
                Ok(status) if status.code() == Some(OUT_OF_MEMORY.into()) => Failure::Memory,
                Ok(status) if status.code() == Some(PANICKED) => Failure::Panic,
                Ok(status) => Failure::Unavailable(format!("it ended with {status}")),
                Err(_) => Failure::Unavailable(error.to_string()),
            }
        })
    }

    fn exchange(&mut self, mut job: &[u8], time: Duration) -> io::Result<(Reply, Vec<u8>)> {
        let mut timed = Timed { socket: &self.socket, left: time };
        while !job.is_empty() {
            let written = timed.wait(|mut socket, time| {
                socket.set_write_timeout(Some(time))?;
                socket.write(job)
            });
            match written {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                written => job = &job[written?..],
            }
        }
        protocol::read(&mut timed, OUTPUT_BYTES_MAX)
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A socket with one time limit for all reads and writes. A pause of the broker or its machine
/// does not count, because running out of time is blamed on the schema.
struct Timed<'a> {
    socket: &'a UnixStream,
    left: Duration,
}

impl Timed<'_> {
    /// Repeats a call, which gets its timeout, until it succeeds or the time is up.
    fn wait(
        &mut self,
        mut call: impl FnMut(&UnixStream, Duration) -> io::Result<usize>,
    ) -> io::Result<usize> {
        while !self.left.is_zero() {
            let (began, time) = (Instant::now(), self.left.min(SLICE));
            let result = call(self.socket, time);
            self.left -= began.elapsed().min(time);
            match result {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                result => return result,
            }
        }
        Err(ErrorKind::TimedOut.into())
    }
}

impl Read for Timed<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.wait(|mut socket, time| {
            match socket.set_read_timeout(Some(time)) {
                // macOS says so once the worker has ended. Its last reply may still be unread.
                Err(error) if error.kind() == ErrorKind::InvalidInput => {}
                result => result?,
            }
            socket.read(into)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failure(script: &str, job: &[u8], time: Duration) -> Failure {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        Worker::spawn(command).unwrap().call(job, time).unwrap_err()
    }

    #[test]
    fn a_worker_that_hangs_times_out_whether_or_not_the_job_fits_the_socket() {
        for job in [vec![0; 1], vec![0; 8 << 20]] {
            let failure = failure("exec sleep 1000", &job, Duration::from_millis(50));
            assert!(matches!(failure, Failure::Time), "{failure:?}");
        }
    }

    #[test]
    fn a_pause_of_the_broker_does_not_use_up_the_time() {
        let (socket, mut theirs) = UnixStream::pair().unwrap();
        theirs.write_all(b"reply").unwrap();
        let mut timed = Timed { socket: &socket, left: 2 * SLICE };
        let paused = timed.wait(|_, _| {
            std::thread::sleep(3 * SLICE);
            Ok(0)
        });
        assert_eq!((paused.unwrap(), timed.read(&mut [0; 8]).unwrap()), (0, 5));
    }

    #[test]
    fn only_a_crash_is_blamed_on_the_input() {
        let ended = |script: &str| failure(script, b"job", Duration::from_secs(60));
        assert!(matches!(ended("ulimit -c 0; kill -ABRT $$"), Failure::Memory));
        assert!(matches!(ended("exit 102"), Failure::Memory));
        assert!(matches!(ended("exit 101"), Failure::Panic));
        assert!(matches!(ended("kill -KILL $$"), Failure::Unavailable(_)));
        assert!(matches!(ended("printf zzzzzzzz >&0; exec sleep 1000"), Failure::Unavailable(_)));
    }
}
