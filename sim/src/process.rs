//! A real command line, such as `store skip t --offset 5 --yes`, as a coroutine.
//!
//! The command runs on a thread whose clock and network are [`Call`]s to the simulator. It learns
//! of nothing but their replies, so its calls are deterministic. A world cannot fork meanwhile.

use crate::failure::Failure;
use crate::heap::{MS, Nanos};
use bytes::Bytes;
use sordini_admin::terminal;
pub(crate) use sordini_admin::terminal::Exit;
use sordini_client::Address;
use sordini_client::host::{self, Host};
use std::cell::Cell;
use std::io;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

/// That of the program's main thread.
const STACK_BYTES: usize = 8 << 20;

/// What a command asks of its machine. The driver chooses the numbers of connections.
#[derive(Debug)]
pub(crate) enum Call {
    Connect(Address),
    /// A whole frame. It takes no time.
    Send(u64, Bytes),
    /// With the timeout.
    Receive(u64, Nanos),
    /// It takes no time.
    Close(u64),
    Sleep(Nanos),
    Exit(Exit),
}

/// The result of a [`Call`].
#[derive(Debug)]
pub(crate) enum Reply {
    /// The call has no result, the connection was refused, or nothing has arrived in time.
    Nothing,
    Connected(u64),
    /// Empty once the connection is closed.
    Received(Bytes),
}

/// A running command. Dropping it kills the command.
#[derive(Debug)]
pub(crate) struct Process {
    calls: Receiver<Call>,
    replies: Sender<(Nanos, Reply)>,
    is_blocked: bool,
}

impl Process {
    /// `begins_ms` is the wall clock at virtual time zero.
    pub fn start(args: Vec<String>, now: Nanos, begins_ms: i64) -> Process {
        let ((caller, calls), (replies, replied)) = (channel(), channel());
        let machine = Machine { calls: caller.clone(), replied, now: Cell::new(now), begins_ms };
        let main = move || {
            host::install(Box::new(machine));
            let _ = caller.send(Call::Exit(terminal::run(&args)));
        };
        std::thread::Builder::new().stack_size(STACK_BYTES).spawn(main).expect("a thread starts");
        Process { calls, replies, is_blocked: false }
    }

    /// Completes the last call, if there was one, and returns the next.
    pub fn resume(&mut self, now: Nanos, reply: Reply) -> Result<Call, Failure> {
        if self.is_blocked {
            let _ = self.replies.send((now, reply));
        }
        let call = self.calls.recv().map_err(|_| Failure::new("no_panic", "a command panicked"))?;
        self.is_blocked = !matches!(call, Call::Send(..) | Call::Close(_));
        match call {
            Call::Exit(exit) if exit.code == Exit::USAGE => {
                Err(Failure::new("harness", exit.stderr))
            }
            call => Ok(call),
        }
    }
}

/// The command's end of the channels.
struct Machine {
    calls: Sender<Call>,
    replied: Receiver<(Nanos, Reply)>,
    now: Cell<Nanos>,
    begins_ms: i64,
}

impl Machine {
    fn call(&self, call: Call) -> Reply {
        let _ = self.calls.send(call);
        let (now, reply) = match self.replied.recv() {
            Ok(replied) => replied,
            // A destructor of the killed command: let its timeouts expire.
            Err(_) if std::thread::panicking() => (self.now.get() + 60_000 * MS, Reply::Nothing),
            Err(_) => std::panic::resume_unwind(Box::new("killed")),
        };
        self.now.set(now);
        reply
    }
}

impl Host for Machine {
    fn elapsed(&self) -> Duration {
        Duration::from_nanos(self.now.get())
    }

    fn now_ms(&self) -> i64 {
        self.begins_ms + (self.now.get() / MS) as i64
    }

    fn sleep(&self, time: Duration) {
        self.call(Call::Sleep(time.as_nanos() as Nanos));
    }

    fn connect(&self, address: &Address) -> io::Result<u64> {
        match self.call(Call::Connect(address.clone())) {
            Reply::Connected(id) => Ok(id),
            _ => Err(io::ErrorKind::ConnectionRefused.into()),
        }
    }

    fn send(&self, connection: u64, frame: Bytes) {
        let _ = self.calls.send(Call::Send(connection, frame));
    }

    fn receive(&self, connection: u64, wait: Duration) -> Option<Bytes> {
        match self.call(Call::Receive(connection, wait.as_nanos() as Nanos)) {
            Reply::Received(bytes) => Some(bytes),
            _ => None,
        }
    }

    fn close(&self, connection: u64) {
        let _ = self.calls.send(Call::Close(connection));
    }
}
