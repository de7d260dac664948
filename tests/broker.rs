//! A real broker in a process of its own, for one test.

use crate::ports::reserve;
use crate::process::{DEADLINE, serve};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

const PROGRAM: &str = env!("CARGO_BIN_EXE_sordini");

/// A running broker; killed when it is dropped.
pub struct Broker {
    child: Child,
    /// Where it listens.
    pub addr: SocketAddr,
    /// Where it shows itself, if it was told `--http`.
    pub http: Option<SocketAddr>,
    /// From its start to its word that it is ready.
    pub ready_after: Duration,
}

impl Broker {
    /// Starts a broker on a reserved port, on which it can be restarted.
    pub fn start(data: &Path, args: &[&str]) -> Broker {
        Broker::start_at(&reserve().to_string(), data, args)
    }

    /// Starts a broker; waits until it says that it listens.
    pub fn start_at(listen: &str, data: &Path, args: &[&str]) -> Broker {
        Broker::start_by(Command::new(PROGRAM), listen, data, args)
    }

    /// Starts a broker that may have so many file descriptors.
    pub fn start_with_descriptors(limit: u32, data: &Path, args: &[&str]) -> Broker {
        let mut shell = Command::new("sh");
        let limit = limit.to_string();
        shell.args(["-c", "ulimit -n \"$0\" && exec \"$@\"", &limit, PROGRAM]);
        Broker::start_by(shell, &reserve().to_string(), data, args)
    }

    /// Starts a broker with something more in its environment.
    #[allow(dead_code)] // used by the interop target
    pub fn start_with_variable(name: &str, value: &Path, data: &Path, args: &[&str]) -> Broker {
        let mut command = Command::new(PROGRAM);
        command.env(name, value);
        Broker::start_by(command, &reserve().to_string(), data, args)
    }

    /// Starts a broker through a command that has been prepared.
    pub fn start_by(mut command: Command, listen: &str, data: &Path, args: &[&str]) -> Broker {
        let started = Instant::now();
        command.arg("serve");
        // Several secured listeners take their addresses only from `listeners`.
        if !listen.is_empty() {
            command.args(["--listen", listen]);
        }
        command.arg("--data").arg(data).args(args);
        let (mut child, line) = serve(command.env("RUST_LOG", "warn"));
        let said = line.strip_prefix("sordini is listening on ");
        let addr = said.and_then(|rest| rest.split([' ', ',', '\n']).next()).map(str::parse);
        let Some(Ok(addr)) = addr else {
            let _ = child.kill();
            panic!("expected the broker to say where it listens, it said {line:?}");
        };
        let http = line.split_once("http://").and_then(|(_, rest)| rest.split('/').next());
        let http = http.map(|http| http.parse().expect("an address"));
        Broker { child, addr, http, ready_after: started.elapsed() }
    }

    /// The process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Resident memory, KiB.
    pub fn resident_kib(&self) -> u64 {
        crate::process::resident_kib(self.pid()).expect("the broker runs")
    }

    /// kill -9.
    pub fn kill(mut self) {
        self.child.kill().expect("it runs");
        self.child.wait().expect("it ends");
    }

    /// Sends a signal, as `-TERM`.
    pub fn signal(&self, which: &str) {
        crate::process::signal(self.pid(), which);
    }

    /// SIGTERM, then its exit; panics if it hangs or does not end well.
    pub fn stop(self) {
        self.signal("-TERM");
        self.wait();
    }

    /// Waits for a successful exit.
    pub fn wait(mut self) {
        let until = Instant::now() + DEADLINE;
        loop {
            if let Some(status) = self.child.try_wait().expect("waited for") {
                assert!(status.success(), "the broker ended with {status}");
                return;
            }
            assert!(Instant::now() < until, "the broker does not end");
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
