//! The network threads. Each has a runtime, a [`Conns`], and a mailbox that it shares with the
//! machine's thread.
//!
//! A turn's commands enter a mailbox together and only at the end of the turn, so a turn with a
//! fatal fact sends nothing. Waking a thread costs more than a small request, so credits alone
//! wake it only if it waits for them.

use crate::alarm::{Alarm, runtime};
use crate::conns::Conns;
use crate::messages::{Command, Note, Reports};
use crate::outflow::FileBytes;
use crate::waker::{LoopWaker, lock};
use crate::{NetError, Options};
use sordini_core::seam::{ConnId, Event, Mono};
use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Instant;

/// The machine thread's handle. Dropping it ends the threads and closes their sockets, without
/// writing what is queued.
pub(crate) struct Threads {
    links: Vec<Link>,
    /// Whose reports are collected next; it rotates, so that a full turn starves no thread.
    next: usize,
}

struct Link {
    mailbox: Arc<Mutex<Mailbox>>,
    waker: LoopWaker,
    thread: JoinHandle<()>,
    /// The commands of this turn.
    commands: Vec<Command>,
}

#[derive(Default)]
struct Mailbox {
    commands: Vec<Command>,
    reports: Reports,
    /// Whether [`Command::Seen`] must wake the thread.
    awaits_credit: bool,
    /// Why the thread has ended by itself.
    failure: Option<NetError>,
}

/// What a network thread is given.
struct NetworkThread {
    mailbox: Arc<Mutex<Mailbox>>,
    waker: LoopWaker,
    /// Wakes the machine's thread.
    machine: LoopWaker,
    options: Options,
    held: FileBytes,
}

impl Threads {
    /// Starts the threads, and waits until each has its runtime: later, clients may have used up
    /// the file descriptors.
    pub fn start(machine: &LoopWaker, options: &Options) -> Result<Threads, NetError> {
        let mut threads = Threads { links: Vec::new(), next: 0 };
        let (held, (starting, started)) = (FileBytes::default(), channel());
        for index in 0..options.network_threads {
            let (mailbox, waker) = (Arc::<Mutex<Mailbox>>::default(), LoopWaker::new());
            let body = NetworkThread {
                mailbox: mailbox.clone(),
                waker: waker.clone(),
                machine: machine.clone(),
                options: options.clone(),
                held: held.clone(),
            };
            let (starting, span) = (starting.clone(), tracing::Span::current());
            let thread = thread::Builder::new().name(format!("network-{index}"));
            let thread = thread.spawn(move || span.in_scope(|| body.run(starting)));
            let thread = thread.map_err(NetError::Runtime)?;
            threads.links.push(Link { mailbox, waker, thread, commands: Vec::new() });
        }
        drop(starting);
        // Nothing is sent; this returns once every thread has dropped its sender.
        let _ = started.recv();
        Ok(threads)
    }

    /// Queues a command for the owner of `conn`. Connections are dealt round-robin, as in Kafka.
    pub fn send(&mut self, conn: ConnId, command: Command) {
        let index = conn.0 % self.links.len() as u64;
        self.links[index as usize].commands.push(command);
    }

    /// Queues a command for every thread.
    pub fn broadcast(&mut self, command: impl Fn() -> Command) {
        self.links.iter_mut().for_each(|link| link.commands.push(command()));
    }

    /// Gives the queued commands to the threads.
    pub fn hand_over(&mut self) {
        for link in self.links.iter_mut().filter(|link| !link.commands.is_empty()) {
            let has_work = link.commands.iter().any(|command| !matches!(command, Command::Seen(_)));
            let mut mailbox = lock(&link.mailbox);
            mailbox.commands.append(&mut link.commands);
            let must_wake = has_work || mailbox.awaits_credit;
            drop(mailbox);
            if must_wake {
                link.waker.ring();
            }
        }
    }

    /// Takes the reports of one thread after another, until there are `events_max` events.
    ///
    /// # Errors
    /// If a thread has failed.
    pub fn collect(
        &mut self,
        events: &mut Vec<Event>,
        notes: &mut Vec<Note>,
        events_max: usize,
    ) -> Result<(), NetError> {
        let count = self.links.len();
        for _ in 0..count {
            let link = &mut self.links[self.next];
            self.next = (self.next + 1) % count;
            let mut mailbox = lock(&link.mailbox);
            if let Some(failure) = mailbox.failure.take() {
                return Err(failure);
            }
            let reads = mailbox.reports.take(events, notes);
            drop(mailbox);
            link.commands.extend((reads > 0).then_some(Command::Seen(reads)));
            if events.len() >= events_max {
                break;
            }
        }
        Ok(())
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        self.links.iter().for_each(|link| link.waker.shutdown());
        for link in self.links.drain(..) {
            let _ = link.thread.join(); // it catches its panics
        }
    }
}

impl NetworkThread {
    fn run(self, starting: Sender<()>) {
        let ran = catch_unwind(AssertUnwindSafe(|| {
            let runtime = runtime();
            drop(starting);
            // The runtime's budget of a task would count all connections as one.
            runtime?.block_on(tokio::task::unconstrained(self.serve()))
        }));
        if let Err(failure) = ran.unwrap_or_else(|panic| Err(panicked(&*panic))) {
            lock(&self.mailbox).failure = Some(failure);
            self.machine.ring();
        }
    }

    async fn serve(&self) -> Result<(), NetError> {
        let mut conns = Conns::new(self.waker.clone(), self.options.clone(), self.held.clone());
        let mut alarm = Alarm::new(self.waker.clone(), false)?;
        let (started, mut commands) = (Instant::now(), Vec::new());
        while !alarm.rings() {
            let now = Mono(started.elapsed().as_nanos() as u64);
            conns.hear(now);
            std::mem::swap(&mut commands, &mut lock(&self.mailbox).commands);
            commands.drain(..).for_each(|command| conns.apply(command));
            conns.write();
            // The next chunks are read while those that have come are written.
            if request_reads(&mut conns) {
                self.post(&mut conns);
            }
            conns.gather(self.options.turn_events_max, false);
            request_reads(&mut conns);
            if self.post(&mut conns) && !conns.has_handshakes() {
                alarm.pace().await;
            } else if conns.is_idle() {
                alarm.wait(now, conns.deadline()).await;
            } else {
                alarm.breathe().await;
            }
        }
        Ok(())
    }

    /// Gives the reports to the machine's thread. Returns whether commands wait: credits among
    /// them may have come without a wake-up.
    fn post(&self, conns: &mut Conns) -> bool {
        let has_reports = !conns.reports.is_empty();
        let mut mailbox = lock(&self.mailbox);
        let Reports { events, notes, reads } = &mut mailbox.reports;
        *reads += conns.reports.take(events, notes);
        mailbox.awaits_credit = conns.awaits_credit();
        let has_commands = !mailbox.commands.is_empty();
        drop(mailbox);
        if has_reports {
            self.machine.ring();
        }
        has_commands
    }
}

/// Reports the file reads that responses wait for; returns whether there were any.
fn request_reads(conns: &mut Conns) -> bool {
    let mut reads = Vec::new();
    conns.start_reads(|want, reply| reads.push(Note::Read(want, reply)));
    let is_any = !reads.is_empty();
    conns.reports.notes.append(&mut reads);
    is_any
}

fn panicked(panic: &(dyn Any + Send)) -> NetError {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    let message = text.or(panic.downcast_ref::<&str>().copied()).unwrap_or("no message").into();
    NetError::Panicked { name: thread::current().name().unwrap_or_default().into(), message }
}
