//! The loop: gather, turn, sleep.
//!
//! The loop is one future on a runtime of one thread; listeners, timers, machine and journal
//! hand-over all live on it. Without network threads, so do the connections.
//! While there is something to do it does not give up the thread except to let the runtime look at
//! the sockets, every few turns.

use crate::alarm::Alarm;
use crate::network::Network;
use crate::source::SourceQueue;
use crate::store::StoreQueue;
use crate::system::Listeners;
use crate::waker::LoopWaker;
use crate::workers::Workers;
use crate::{Exit, Host, NetError, Options};
use sordini_core::seam::{Adapters, Completion, ConnId, Event, Fact, Machine, Mono, Outbox, turn};
use std::time::Duration;

/// The longest time that shutdown hooks get.
const SHUTDOWN_DELAY_MAX: Duration = Duration::from_secs(5);

/// Turns in a row that were about one and the same connection, before we believe that it is alone.
const TURNS_ALONE_MIN: u32 = 3;

/// Runs the loop on the current runtime, which must be of the current-thread kind, until the end;
/// see [`crate::run`].
pub async fn drive<M: Machine, H: Host>(
    machine: &mut M,
    host: &mut H,
    listeners: Listeners,
    waker: LoopWaker,
    options: Options,
) -> Result<Exit, NetError> {
    let mut drive = Loop {
        // First, so that no signal is missed while threads start.
        alarm: Alarm::new(waker.clone(), options.signals)?,
        network: Network::new(listeners, waker.clone(), options.clone())?,
        workers: Workers::new(waker.clone(), options.worker_threads),
        store: StoreQueue::new(options.store.clone(), waker.clone()),
        sources: SourceQueue::new(host.sources(), waker.clone()),
        waker,
        options,
        machine,
        host,
        batch: vec![Event::Boot],
        completions: Vec::new(),
        out: Outbox::default(),
        stop: None,
        is_told_to_stop: false,
        delayed: None,
        alone: Alone::default(),
    };
    // The runtime's budget of a task would count all connections as one.
    tokio::task::unconstrained(drive.run()).await
}

struct Loop<'a, M, H> {
    machine: &'a mut M,
    host: &'a mut H,
    network: Network,
    workers: Workers,
    store: StoreQueue,
    sources: SourceQueue,
    alarm: Alarm,
    waker: LoopWaker,
    options: Options,
    batch: Vec<Event>,
    completions: Vec<Completion>,
    out: Outbox,
    /// When patience with an orderly end is over; none before it was asked for, and while the
    /// machine waits for the stop lease.
    stop: Option<Mono>,
    is_told_to_stop: bool,
    /// While shutdown hooks are at work: when the shutdown begins regardless.
    delayed: Option<Mono>,
    alone: Alone,
}

impl<M: Machine, H: Host> Loop<'_, M, H> {
    async fn run(&mut self) -> Result<Exit, NetError> {
        loop {
            let now = self.host.now();
            self.gather(now.mono)?;
            if self.stop.is_some_and(|grace| grace <= now.mono) {
                return Ok(Exit::GraceOver);
            }
            if self.alarm.insists() {
                return Ok(Exit::Insisted);
            }
            if self.batch.is_empty() {
                self.network.hand_over();
                self.network.start_reads(self.host);
                if self.network.is_idle() {
                    self.alarm.wait(now.mono, self.deadline()).await;
                } else {
                    self.alarm.breathe().await;
                }
                continue;
            }
            // Network threads may bring work at any moment, so with them the loop never syncs.
            let idle = self.options.network_threads == 0
                && self.alone.see(&self.batch)
                && self.network.is_idle();
            let mut events = self.batch.drain(..);
            let adapters = Adapters {
                net: &mut self.network,
                disk: self.host.disk(),
                workers: &mut self.workers,
            };
            let ok = turn(self.machine, now, &mut events, idle, adapters, &mut self.out);
            drop(events);
            self.store.submit(&mut self.out.store);
            self.sources.submit(&mut self.out.source);
            let drained = self.tell(ok)?;
            self.network.start_reads(self.host);
            if drained {
                return self.finish().await;
            }
            match self.network.has_handshakes() {
                true => self.alarm.breathe().await,
                false => self.alarm.pace().await,
            }
        }
    }

    /// Collects the events of the next turn.
    fn gather(&mut self, now: Mono) -> Result<(), NetError> {
        self.waker.begin_turn();
        self.host.completions(&mut self.completions);
        self.batch.extend(self.completions.drain(..).map(Event::Disk));
        self.workers.done(&mut self.batch);
        self.store.done(&mut self.batch);
        self.sources.done(&mut self.batch);
        self.alarm.note(now);
        if !self.is_told_to_stop && self.alarm.rings() {
            self.is_told_to_stop = true;
            self.stop = Some(now + self.options.grace);
            self.delayed = Some(now + SHUTDOWN_DELAY_MAX.min(self.options.grace / 2));
        }
        if self.delayed.take_if(|until| self.waker.prepare_shutdown() || *until <= now).is_some() {
            self.batch.push(Event::Shutdown);
        }
        let machine = &*self.machine;
        self.network.gather(now, &mut self.batch, self.host, |conn| machine.owes(conn))?;
        if self.machine.deadline().is_some_and(|at| at <= now) {
            self.batch.push(Event::Tick);
        }
        Ok(())
    }

    fn deadline(&self) -> Option<Mono> {
        let all = [self.machine.deadline(), self.network.deadline(), self.stop, self.delayed];
        all.into_iter().flatten().min()
    }

    /// Hands the facts on; says whether the machine is drained.
    fn tell(&mut self, ok: bool) -> Result<bool, NetError> {
        let mut drained = false;
        let mut fatal = None;
        for fact in self.out.facts.drain(..) {
            match &fact {
                Fact::Drained => drained = true,
                Fact::StopDelayed(_) => self.stop = None,
                Fact::StopResumed { .. } => {
                    self.stop = Some(self.host.now().mono + self.options.grace)
                }
                Fact::Fatal(text) => fatal = fatal.or_else(|| Some(text.clone())),
                _ => {}
            }
            self.host.fact(fact);
        }
        assert_eq!(ok, fatal.is_none(), "a turn fails by a fatal fact only");
        fatal.map_or(Ok(drained), |text| Err(NetError::Fatal(text)))
    }

    /// Nothing is under way any more; the last responses leave.
    async fn finish(&mut self) -> Result<Exit, NetError> {
        let start = self.host.now().mono;
        let until = start + self.options.linger;
        self.network.close_all();
        loop {
            let now = self.host.now().mono;
            self.network.gather(now, &mut self.batch, self.host, |_| false)?;
            let is_quiet = self.batch.is_empty();
            self.batch.clear();
            self.network.hand_over();
            self.network.start_reads(self.host);
            if self.network.is_flushed() || now >= until {
                return Ok(Exit::Drained);
            }
            if is_quiet && self.network.is_idle() {
                self.alarm.wait(now, Some(until)).await;
            } else {
                self.alarm.breathe().await;
            }
        }
    }
}

/// Whether one connection has the broker to itself, in which case a write to the disk on this
/// thread keeps nobody waiting.
#[derive(Default)]
struct Alone {
    last: Option<ConnId>,
    turns: u32,
}

impl Alone {
    /// Looks at a turn's events.
    fn see(&mut self, batch: &[Event]) -> bool {
        let mut heard = false;
        for event in batch {
            if let Event::Bytes { conn, .. } = event {
                if self.last != Some(*conn) {
                    (self.last, self.turns) = (Some(*conn), 0);
                }
                heard = true;
            }
        }
        self.turns = self.turns.saturating_add(u32::from(heard));
        self.last.is_none() || self.turns >= TURNS_ALONE_MIN
    }
}
