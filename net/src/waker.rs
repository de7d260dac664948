//! What wakes the loop: a waker that any thread may ring, and the list of sockets that became ready.
//!
//! The loop is one future. Every socket has a waker of its own which puts the socket's connection on
//! the ready list before it wakes the loop, so that a turn looks at those sockets that have something
//! to say and at no others.

use crate::system::{Detached, Visitors};
use bytes::Bytes;
use sordini_core::seam::{ConnId, DiskError, DiskErrorKind, Event, ListenerId};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Wake, Waker};

/// Wakes the loop from any thread. Clones are handles to the same waker.
#[derive(Clone, Default)]
pub struct LoopWaker {
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    /// The waker was rung since the loop last looked.
    rung: AtomicBool,
    /// Somebody asked for the orderly end.
    stop: AtomicBool,
    /// Wakes the loop's future; none while it is awake.
    sleeper: Mutex<Option<Waker>>,
    ready: Mutex<Vec<ConnId>>,
    answers: Mutex<Vec<FileAnswer>>,
    visitors: Mutex<Visitors>,
    told: Mutex<Vec<Event>>,
    hooks: Mutex<Vec<ShutdownHook>>,
    /// The [`ShutdownDelay`]s that exist.
    delays: AtomicUsize,
}

type ShutdownHook = Box<dyn FnOnce(ShutdownDelay) + Send>;

/// Keeps the machine serving until it is dropped, or for a few seconds at most.
pub struct ShutdownDelay(LoopWaker);

impl Drop for ShutdownDelay {
    fn drop(&mut self) {
        self.0.shared.delays.fetch_sub(1, Ordering::AcqRel);
        self.0.ring();
    }
}

/// What came of a read of file bytes for a connection.
pub(crate) struct FileAnswer {
    pub conn: ConnId,
    pub result: Result<Bytes, DiskError>,
}

/// The waker of one socket.
pub(crate) struct SocketWaker {
    waker: LoopWaker,
    /// None for a listener, which is not put on the ready list: the acceptor asks each of them.
    conn: Option<ConnId>,
    /// Whether it was woken since it was last taken.
    listed: AtomicBool,
}

/// Owed to a connection: dropped unused, it answers with an error, so that no connection waits for ever.
pub(crate) struct FileReply {
    waker: LoopWaker,
    conn: ConnId,
    given: bool,
}

impl LoopWaker {
    /// A waker that nobody listens to yet.
    pub fn new() -> LoopWaker {
        LoopWaker::default()
    }

    /// Makes the loop look for disk completions. Cheap if it is awake.
    pub fn ring(&self) {
        if !self.shared.rung.swap(true, Ordering::AcqRel)
            && let Some(waker) = &*lock(&self.shared.sleeper)
        {
            waker.wake_by_ref();
        }
    }

    /// Asks for the orderly end, as SIGTERM does.
    pub fn shutdown(&self) {
        self.shared.stop.store(true, Ordering::Release);
        self.ring();
    }

    /// Calls `hook` when a shutdown is requested, before the machine learns of it. The hook runs on
    /// the loop, so it must pass its work and the delay to another thread.
    pub fn before_shutdown(&self, hook: impl FnOnce(ShutdownDelay) + Send + 'static) {
        lock(&self.shared.hooks).push(Box::new(hook));
    }

    /// Calls the hooks that have not run, and returns whether all of them have finished.
    pub(crate) fn prepare_shutdown(&self) -> bool {
        let hooks = std::mem::take(&mut *lock(&self.shared.hooks));
        for hook in hooks {
            self.shared.delays.fetch_add(1, Ordering::AcqRel);
            hook(ShutdownDelay(self.clone()));
        }
        self.shared.delays.load(Ordering::Acquire) == 0
    }

    /// Has the machine hear of something that is no business of the network.
    pub fn tell(&self, event: Event) {
        lock(&self.shared.told).push(event);
        self.ring();
    }

    /// Moves what it is to hear to the end of `into`.
    pub(crate) fn take_told(&self, into: &mut Vec<Event>) {
        into.append(&mut lock(&self.shared.told));
    }

    /// A connection of this process to its own machine. It goes through no listener, so nobody else
    /// can have one, and needs neither TLS nor a password.
    #[cfg(not(madsim))]
    pub fn visit(&self) -> std::io::Result<std::net::TcpStream> {
        self.visit_as(ListenerId::OWN, std::net::Ipv4Addr::LOCALHOST.into())
    }

    /// A connection that the machine takes for one from `host` to `listener`. It has no TLS, and
    /// must authenticate if the listener uses SASL.
    #[cfg(not(madsim))]
    pub fn visit_as(
        &self,
        listener: ListenerId,
        host: std::net::IpAddr,
    ) -> std::io::Result<std::net::TcpStream> {
        let stream = lock(&self.shared.visitors).add(listener, host)?;
        self.ring();
        Ok(stream)
    }

    /// Whether somebody waits who has called [`LoopWaker::visit`].
    pub(crate) fn has_visitors(&self) -> bool {
        !lock(&self.shared.visitors).is_empty()
    }

    /// Takes the machine's ends of those connections.
    pub(crate) fn take_visitors(&self) -> Vec<(Detached, ListenerId, SocketAddr)> {
        lock(&self.shared.visitors).take()
    }

    /// Whether the orderly end was asked for.
    pub(crate) fn shutdown_asked(&self) -> bool {
        self.shared.stop.load(Ordering::Acquire)
    }

    /// Whether the waker was rung since the last call; if not, `waker` is woken when it is.
    pub(crate) fn listen(&self, waker: &Waker) -> bool {
        {
            let mut sleeper = lock(&self.shared.sleeper);
            if !sleeper.as_ref().is_some_and(|w| w.will_wake(waker)) {
                *sleeper = Some(waker.clone());
            }
        }
        self.shared.rung.swap(false, Ordering::AcqRel)
    }

    /// The loop is about to look at all its sources. Until it listens again, a ring does not
    /// schedule it: that would cost an empty poll of the sockets after each inline sync.
    pub(crate) fn begin_turn(&self) {
        *lock(&self.shared.sleeper) = None;
        self.shared.rung.swap(false, Ordering::AcqRel);
    }

    /// Whether nothing waits to be looked at.
    pub(crate) fn is_quiet(&self) -> bool {
        lock(&self.shared.ready).is_empty()
            && lock(&self.shared.answers).is_empty()
            && lock(&self.shared.told).is_empty()
    }

    /// Moves the ready list to the end of `into`.
    pub(crate) fn take_ready(&self, into: &mut Vec<ConnId>) {
        into.append(&mut lock(&self.shared.ready));
    }

    /// Moves the file answers to the end of `into`.
    pub(crate) fn take_answers(&self, into: &mut Vec<FileAnswer>) {
        into.append(&mut lock(&self.shared.answers));
    }

    /// A waker for one socket.
    pub(crate) fn socket(&self, conn: Option<ConnId>) -> Arc<SocketWaker> {
        Arc::new(SocketWaker { waker: self.clone(), conn, listed: AtomicBool::new(false) })
    }

    /// The promise of an answer to `conn`.
    pub(crate) fn reply(&self, conn: ConnId) -> FileReply {
        FileReply { waker: self.clone(), conn, given: false }
    }
}

impl SocketWaker {
    /// Whether it was woken since the last call. The next wake puts it on the ready list again.
    pub fn take(&self) -> bool {
        self.listed.swap(false, Ordering::AcqRel)
    }
}

impl Wake for SocketWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if !self.listed.swap(true, Ordering::AcqRel) {
            lock(&self.waker.shared.ready).extend(self.conn);
            self.waker.ring();
        }
    }
}

impl FileReply {
    /// Answers.
    pub fn give(mut self, result: Result<Bytes, DiskError>) {
        self.given = true;
        self.push(result);
    }

    fn push(&self, result: Result<Bytes, DiskError>) {
        lock(&self.waker.shared.answers).push(FileAnswer { conn: self.conn, result });
        self.waker.ring();
    }
}

impl Drop for FileReply {
    fn drop(&mut self) {
        if !self.given {
            let detail = "the read was cancelled".into();
            self.push(Err(DiskError { kind: DiskErrorKind::NotFound, detail }));
        }
    }
}

/// The lists hold plain values, so a panic elsewhere leaves them whole.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
