//! The state through which a test controls one node: its life cycle, its links and its disk.

use anyhow::{Result, anyhow};
use sordini_btree::BTreeSet;
use sordini_core::Shard;
use sordini_core::seam::{ListenerId, Mono, Now, Outbox};
use sordini_net::LoopWaker;
use std::io;
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::sync::mpsc::channel;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Work for the event loop.
pub(super) type Task = Box<dyn FnOnce(&mut Shard, Now, &mut Outbox) + Send>;

/// What a test has requested of a node, and how far the node has come.
pub(super) struct Controls {
    /// The node's ID.
    pub id: i32,
    /// Wakes its event loop.
    pub waker: LoopWaker,
    state: Mutex<State>,
    changed: Condvar,
}

/// The behaviour of the in-memory disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskBehavior {
    /// It reports no free space.
    pub is_full: bool,
    /// The latency of each operation.
    pub delay: Duration,
}

/// How a run of the event loop ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Halt {
    /// After transferring its leaderships and syncing.
    Orderly,
    /// At once, losing unsynced data.
    Crash,
}

/// Where a node is in its life cycle.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    /// Its ports refuse connections.
    Down,
    /// It listens, but has not joined its cluster yet.
    #[default]
    Starting,
    /// It accepts clients.
    Serving,
}

#[derive(Default)]
struct State {
    phase: Phase,
    /// How the current run is to end.
    halt: Option<Halt>,
    /// Whether the node stays down after the current run.
    is_stopped: bool,
    /// Whether its thread is to end, or has.
    is_ended: bool,
    /// Counts the runs that have ended.
    runs: u64,
    tasks: Vec<Task>,
    /// In-process connections to client listeners that the node has not seen yet.
    logins: BTreeSet<(ListenerId, SocketAddr)>,
    /// The peers to which its links are cut.
    cut: BTreeSet<i32>,
    disk: DiskBehavior,
    /// When the disk's oldest pending operation was submitted.
    disk_busy_since: Option<Mono>,
}

impl State {
    fn is_up(&self) -> bool {
        self.phase != Phase::Down && self.halt.is_none()
    }
}

/// The test's side.
impl Controls {
    /// The controls of a node that is starting.
    pub fn new(id: i32, waker: LoopWaker) -> Controls {
        Controls { id, waker, state: Mutex::default(), changed: Condvar::new() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let result = change(&mut self.state());
        self.changed.notify_all();
        self.waker.ring();
        result
    }

    fn wait(&self, timeout: Duration, is_done: impl Fn(&State) -> bool) -> Result<()> {
        let is_pending = |state: &mut State| !is_done(state) && !state.is_ended;
        let waited = self.changed.wait_timeout_while(self.state(), timeout, is_pending);
        let (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        match (is_done(&state), state.is_ended) {
            (true, _) => Ok(()),
            (false, true) => Err(anyhow!("node {} has ended", self.id)),
            (false, false) => Err(anyhow!("node {} does not respond", self.id)),
        }
    }

    /// Ends the current run; the node restarts unless it `stays_down`. Returns the argument for
    /// [`Controls::wait_for_halt`], or `None` if the node is stopped already.
    pub fn halt(&self, halt: Halt, stays_down: bool) -> Option<u64> {
        self.change(|state| {
            if state.is_stopped {
                return None;
            }
            state.is_stopped = stays_down;
            if state.phase == Phase::Down {
                return Some(state.runs);
            }
            state.halt = state.halt.max(Some(halt));
            Some(state.runs + 1)
        })
    }

    /// Waits until so many runs have ended.
    pub fn wait_for_halt(&self, runs: u64, timeout: Duration) -> Result<()> {
        self.wait(timeout, |state| state.runs >= runs)
    }

    /// Lets a stopped node start. Returns whether it was stopped.
    pub fn start(&self) -> bool {
        self.change(|state| std::mem::take(&mut state.is_stopped))
    }

    /// Waits until the node has reached `phase`, unless it is stopped.
    pub fn wait_for(&self, phase: Phase, timeout: Duration) -> Result<()> {
        self.wait(timeout, |state| state.is_stopped || state.is_up() && state.phase >= phase)
    }

    /// Ends the node for good.
    pub fn end(&self) {
        self.change(|state| (state.is_ended, state.halt) = (true, Some(Halt::Crash)));
    }

    /// Whether the node was ended, or has failed.
    pub fn is_ended(&self) -> bool {
        self.state().is_ended
    }

    /// Whether the node is running or restarting.
    pub fn is_running(&self) -> bool {
        let state = self.state();
        !state.is_stopped && !state.is_ended
    }

    /// Its phase; `Down` as soon as it is told to halt.
    pub fn phase(&self) -> Phase {
        let state = self.state();
        if state.is_up() { state.phase } else { Phase::Down }
    }

    /// Whether its ports are open, which they still are while it shuts down.
    pub fn is_listening(&self) -> bool {
        self.state().phase != Phase::Down
    }

    /// Opens an in-process connection, unless the node is down.
    pub fn connect(&self, listener: ListenerId, host: IpAddr) -> io::Result<TcpStream> {
        // The lock is held, so that no connection arrives after the loop's last turn.
        let mut state = self.state();
        if !state.is_up() {
            let why = format!("node {} is stopped", self.id);
            return Err(io::Error::new(io::ErrorKind::ConnectionRefused, why));
        }
        let stream = self.waker.visit_as(listener, host)?;
        if listener != ListenerId::OWN {
            state.logins.insert((listener, SocketAddr::new(host, stream.local_addr()?.port())));
        }
        Ok(stream)
    }

    /// Runs `task` on the event loop and waits for it. `None` if the node is or goes down.
    pub fn run<T: Send + 'static>(
        &self,
        task: impl FnOnce(&mut Shard, Now, &mut Outbox) -> T + Send + 'static,
    ) -> Option<T> {
        let (reply, replied) = channel();
        let task: Task = Box::new(move |shard, now, out| _ = reply.send(task(shard, now, out)));
        self.change(|state| state.is_up().then(|| state.tasks.push(task)))?;
        replied.recv().ok()
    }

    /// Cuts or heals the link to a peer. Returns whether that is a change.
    pub fn set_cut(&self, peer: i32, is_cut: bool) -> bool {
        self.change(|state| if is_cut { state.cut.insert(peer) } else { state.cut.remove(&peer) })
    }

    /// The peers to which its links are cut.
    pub fn cut(&self) -> BTreeSet<i32> {
        self.state().cut.clone()
    }

    /// The disk's current behaviour.
    pub fn disk_behavior(&self) -> DiskBehavior {
        self.state().disk
    }

    /// Sets the disk's behaviour.
    pub fn set_disk_behavior(&self, behavior: DiskBehavior) {
        self.change(|state| state.disk = behavior);
    }
}

/// The node's side.
impl Controls {
    /// How the current run is to end, if it is.
    pub fn pending_halt(&self) -> Option<Halt> {
        self.state().halt
    }

    /// Whether a new connection is one through which a service logs in as a user.
    pub fn take_login(&self, listener: ListenerId, peer: SocketAddr) -> bool {
        self.state().logins.remove(&(listener, peer))
    }

    /// Takes the pending tasks.
    pub fn take_tasks(&self) -> Vec<Task> {
        std::mem::take(&mut self.state().tasks)
    }

    /// Records when the disk's oldest pending operation was submitted.
    pub fn set_disk_busy(&self, since: Option<Mono>) {
        self.state().disk_busy_since = since;
    }

    /// When the event loop must next run for tasks or for the disk.
    pub fn deadline(&self) -> Option<Mono> {
        let state = self.state();
        let disk_due = state.disk_busy_since.map(|since| since + state.disk.delay);
        if state.tasks.is_empty() { disk_due } else { Some(Mono(0)) }
    }

    /// The node accepts clients now.
    pub fn serving(&self) {
        self.change(|state| state.phase = Phase::Serving);
    }

    /// The event loop has ended, and the ports are closed.
    pub fn halted(&self) {
        self.change(|state| {
            (state.phase, state.halt, state.runs) = (Phase::Down, None, state.runs + 1);
            state.tasks.clear();
        });
    }

    /// Waits until the node is to start again, and then calls `listen`. `None` if it is to end.
    pub fn restart<T>(&self, listen: impl FnOnce() -> T) -> Option<T> {
        let waited = self.changed.wait_while(self.state(), |s| s.is_stopped && !s.is_ended);
        let mut state = waited.unwrap_or_else(PoisonError::into_inner);
        if state.is_ended {
            return None;
        }
        // Under the lock, so that the ports are open exactly while the node is not down.
        let listening = listen();
        state.phase = Phase::Starting;
        self.changed.notify_all();
        Some(listening)
    }
}
