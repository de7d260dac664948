//! Reports of a broker's state, for metrics and status pages.
//!
//! The event loop builds a report itself, a few rows per turn, so that no client waits for it.
//! While one is pending, the machine's deadline keeps the loop turning.

use crate::audit::TopicWriter;
use crate::cluster_log::ClusterLog;
use crate::readiness::Gate;
pub use crate::stages::Stages;
use crate::stages::{CommitTimes, Sampler};
use rustix::time::{ClockId, clock_gettime};
use sordini_core::Shard;
use sordini_core::base::balance::BalanceStatus;
use sordini_core::base::mirror::MirrorOverview;
use sordini_core::base::store_status::StoreStatus;
use sordini_core::counts::Times;
use sordini_core::report::{ClientMetricsRow, Place, Row};
use sordini_core::seam::{
    Completion, ConnId, Done, Event, Fact, LogId, Machine, Mono, Now, Outbox,
};
use sordini_core::trace::recording::{Recorder, RecordingSink};
use sordini_log::GroupSeq;
use sordini_net::LoopWaker;
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// Rows added per turn, which takes some tens of microseconds.
const ROWS_PER_TURN: usize = 64;

/// The most inspections that wait for a stalled loop.
const INSPECTIONS_MAX: usize = 10_000;
/// How long a thread waits for an inspection.
const INSPECTION_TIMEOUT: Duration = Duration::from_secs(10);

/// A broker's state.
#[derive(Debug, Default)]
pub struct Report {
    /// The rows, in one chunk per turn.
    pieces: Vec<Vec<Row>>,
    /// What is requested of each client that has a row of metrics, by its instance ID.
    requested: BTreeMap<[u8; 16], Arc<[String]>>,
    /// The node's view of the object store; only in a whole report.
    store: StoreStatus,
    /// The balancer's status; only in a whole report of the controller.
    balance: Option<BalanceStatus>,
    /// Likewise, once there has been a mirror or a fence.
    mirrors: Option<MirrorOverview>,
    mirrored_bytes: Vec<(String, u64)>,
    /// Latencies of journal commits since the start.
    pub syncs: Times,
    /// Where the time of Produce requests went.
    pub stages: Stages,
    /// How long the oldest journal commit in flight has been waiting.
    pub pending_sync: Duration,
    /// Events since the start.
    pub events: EventCounts,
    /// Event-loop time spent on this report.
    pub loop_time: Duration,
    /// CPU time of the event loop's thread since its start.
    pub loop_busy: Duration,
}

/// Counts of the core's facts.
#[derive(Clone, Copy, Debug, Default)]
pub struct EventCounts {
    /// Leaderships of partitions that this node has gained, by election or by transfer.
    pub leaderships_gained: u64,
    /// Those that it has lost or handed over.
    pub leaderships_lost: u64,
    /// Ranges of offsets that were found to be corrupt.
    pub corrupt_ranges: u64,
    /// Those that were repaired from another replica.
    pub repaired_ranges: u64,
}

impl EventCounts {
    fn add(&mut self, fact: &Fact) {
        match fact {
            Fact::Leads { log: LogId::METADATA, .. } => {}
            Fact::Leads { epoch: Some(_), .. } => self.leaderships_gained += 1,
            Fact::Leads { epoch: None, .. } => self.leaderships_lost += 1,
            Fact::Faulty { .. } => self.corrupt_ranges += 1,
            Fact::Mended { .. } => self.repaired_ranges += 1,
            _ => {}
        }
    }
}

impl Report {
    /// All rows, to be completed with what other nodes know.
    pub fn rows_mut(&mut self) -> impl Iterator<Item = &mut Row> {
        self.pieces.iter_mut().flatten()
    }

    /// The prefixes of the metrics that subscriptions request of a client, or `*` for all.
    pub fn requested_metrics(&self, client: &ClientMetricsRow) -> &[String] {
        self.requested.get(&client.instance.0).map_or(&[], |prefixes| prefixes)
    }

    /// The node's view of the object store, without the corrupt records of its replicas.
    pub fn store_status(&self) -> &StoreStatus {
        &self.store
    }

    /// The balancer's status, if this node is the controller of a cluster that has one.
    pub fn balance_status(&self) -> Option<&BalanceStatus> {
        self.balance.as_ref()
    }

    /// The mirrors and fences, if this node is the controller of a cluster that has had any.
    pub fn mirror_overview(&self) -> Option<&MirrorOverview> {
        self.mirrors.as_ref()
    }

    /// The bytes that this process has fetched for each mirror.
    pub fn mirrored_bytes(&self) -> &[(String, u64)] {
        &self.mirrored_bytes
    }

    /// All rows; the first is the broker.
    pub fn rows(&self) -> impl Iterator<Item = &Row> + Clone {
        self.pieces.iter().flatten()
    }
}

/// A pending request for a report.
struct ReportRequest {
    /// False for the first row only, which shows that the loop is alive.
    whole: bool,
    reply: oneshot::Sender<Report>,
}

/// A quick look at the broker's state, between two turns.
type Inspection = Box<dyn FnOnce(&Shard, Now) + Send>;

/// Requests reports from a broker's event loop.
pub struct ReportChannel {
    /// Whether a request is pending; the only thing that a turn checks otherwise.
    is_pending: AtomicBool,
    pending: Mutex<Option<ReportRequest>>,
    /// Whether inspections are waiting.
    has_inspections: AtomicBool,
    inspections: Mutex<VecDeque<Inspection>>,
    /// Serializes requests, to bound their cost to the loop.
    turn: tokio::sync::Mutex<()>,
    waker: LoopWaker,
    /// Finds the channel that takes this one's requests while a test has stopped its node.
    pub(crate) stand_in: OnceLock<StandIn>,
}

type StandIn = Box<dyn Fn() -> Option<Arc<ReportChannel>> + Send + Sync>;

impl ReportChannel {
    /// A channel to the loop that `waker` wakes.
    pub fn new(waker: LoopWaker) -> ReportChannel {
        ReportChannel {
            is_pending: AtomicBool::new(false),
            pending: Mutex::default(),
            has_inspections: AtomicBool::new(false),
            inspections: Mutex::default(),
            turn: tokio::sync::Mutex::default(),
            waker,
            stand_in: OnceLock::new(),
        }
    }

    fn stand_in(&self) -> Option<Arc<ReportChannel>> {
        self.stand_in.get().and_then(|find| find())
    }

    /// A whole report, or only its first row. `None` if the loop has ended.
    pub async fn request(&self, whole: bool) -> Option<Report> {
        let stand_in = self.stand_in();
        let channel = stand_in.as_deref().unwrap_or(self);
        let _turn = channel.turn.lock().await;
        let (reply, report) = oneshot::channel();
        *channel.pending.lock().unwrap_or_else(PoisonError::into_inner) =
            Some(ReportRequest { whole, reply });
        channel.is_pending.store(true, Ordering::Release);
        channel.waker.ring();
        report.await.ok()
    }

    /// Waits for a turn of the loop, but not for pending reports. False if the loop has ended.
    pub async fn ping(&self) -> bool {
        let (reply, replied) = oneshot::channel();
        self.enqueue(Box::new(move |_, _| _ = reply.send(())));
        replied.await.is_ok()
    }

    /// Runs `look` on the loop, whose clients wait meanwhile, and blocks until it is done.
    pub(crate) fn inspect<T: Send + 'static>(
        &self,
        look: impl FnOnce(&Shard, Now) -> T + Send + 'static,
    ) -> anyhow::Result<T> {
        let (reply, replied) = std::sync::mpsc::channel();
        self.enqueue(Box::new(move |shard, now| _ = reply.send(look(shard, now))));
        let replied = replied.recv_timeout(INSPECTION_TIMEOUT);
        replied.map_err(|_| anyhow::anyhow!("the broker's event loop does not respond"))
    }

    fn enqueue(&self, inspection: Inspection) {
        let stand_in = self.stand_in();
        let channel = stand_in.as_deref().unwrap_or(self);
        let mut all = channel.inspections.lock().unwrap_or_else(PoisonError::into_inner);
        if all.len() < INSPECTIONS_MAX {
            all.push_back(inspection);
        }
        channel.has_inspections.store(true, Ordering::Release);
        channel.waker.ring();
    }

    fn next_inspection(&self) -> Option<Inspection> {
        self.has_inspections.load(Ordering::Acquire).then_some(())?;
        let mut all = self.inspections.lock().unwrap_or_else(PoisonError::into_inner);
        self.has_inspections.store(all.len() > 1, Ordering::Release);
        all.pop_front()
    }

    fn is_wanted(&self) -> bool {
        self.is_pending.load(Ordering::Acquire) || self.has_inspections.load(Ordering::Acquire)
    }

    fn take(&self) -> Option<ReportRequest> {
        let asked = self.is_pending.swap(false, Ordering::AcqRel);
        let pending = || self.pending.lock().unwrap_or_else(PoisonError::into_inner).take();
        asked.then(pending).flatten()
    }
}

/// A machine that contains a shard.
pub(crate) trait HasShard: Machine {
    /// The shard.
    fn shard(&self) -> &Shard;
}

impl HasShard for Shard {
    fn shard(&self) -> &Shard {
        self
    }
}

impl<T: RecordingSink> HasShard for Recorder<Shard, T> {
    fn shard(&self) -> &Shard {
        self.machine()
    }
}

/// Wraps a machine to serve a [`ReportChannel`], to report its readiness and to log its cluster.
pub(crate) struct Reporting<M> {
    machine: M,
    channel: Option<Arc<ReportChannel>>,
    /// The report in progress, and its cursor.
    open: Option<(ReportRequest, Report, Place)>,
    syncs: Times,
    /// Journal commits in flight, with their start times.
    groups: VecDeque<(GroupSeq, Mono)>,
    sampler: Sampler,
    events: EventCounts,
    observers: Option<(Gate, ClusterLog)>,
    audit: TopicWriter,
    /// The current size of the file system, and what the machine was told last.
    disk_size: (Arc<AtomicU64>, u64),
}

impl<M: HasShard> Reporting<M> {
    /// Without a channel, it makes no reports.
    pub fn new(
        machine: M,
        channel: Option<Arc<ReportChannel>>,
        observers: Option<(Gate, ClusterLog)>,
        audit: TopicWriter,
    ) -> Reporting<M> {
        let (open, syncs, groups) = (None, Times::default(), VecDeque::new());
        Reporting {
            machine,
            channel,
            open,
            syncs,
            groups,
            sampler: Sampler::default(),
            events: EventCounts::default(),
            observers,
            audit,
            disk_size: Default::default(),
        }
    }

    /// Tells the machine whenever this size of its file system changes.
    pub fn following(mut self, disk_size: Arc<AtomicU64>) -> Reporting<M> {
        self.disk_size.0 = disk_size;
        self
    }

    /// Reports these times of the disk.
    pub fn timing(mut self, commits: CommitTimes) -> Reporting<M> {
        self.sampler.commits = commits;
        self
    }

    /// Passes on what has changed in this turn.
    fn observe(&mut self, now: Now, out: &Outbox) {
        // Nothing of a fatal turn takes effect, so it must not announce readiness either.
        if out.facts.iter().any(|fact| matches!(fact, Fact::Fatal(_))) {
            return;
        }
        out.facts.iter().for_each(|fact| self.events.add(fact));
        let shard = self.machine.shard();
        // Before the effects of this turn leave, so that no change commits without its event.
        shard.audit_events().iter().for_each(|event| self.audit.log.record(event.clone()));
        let Some((gate, log)) = &mut self.observers else { return };
        gate.update(shard.readiness());
        if log.is_due(now.mono) {
            log.write(now.mono, shard.cluster_row(), self.events);
        }
    }

    /// Adds a few rows to the pending report, if any.
    fn report(&mut self, now: Now) {
        let Some(channel) = &self.channel else { return };
        if let Some(inspection) = channel.next_inspection() {
            inspection(self.machine.shard(), now);
        }
        if self.open.is_none() {
            self.open =
                channel.take().map(|pending| (pending, Report::default(), Place::default()));
        }
        let Some((pending, report, place)) = &mut self.open else { return };
        let started = Instant::now();
        let rows_max = if pending.whole { ROWS_PER_TURN } else { 1 };
        let mut rows = Vec::with_capacity(rows_max + 2);
        self.machine.shard().report(now, place, rows_max, &mut rows);
        for row in &rows {
            if let Row::ClientMetrics(client) = row {
                let requested = self.machine.shard().requested_metrics(client.instance);
                report.requested.extend(requested.map(|prefixes| (client.instance.0, prefixes)));
            }
        }
        report.pieces.push(rows);
        report.loop_time += started.elapsed();
        if *place == Place::End || !pending.whole {
            let (pending, mut report, _) = self.open.take().expect("just seen");
            (report.syncs, report.events) = (self.syncs.clone(), self.events);
            if pending.whole {
                report.balance = self.machine.shard().node().balance_status(now);
                report.store = self.machine.shard().node().store_status(now.mono);
                let (node, started) = (self.machine.shard().node(), Instant::now());
                if !node.metadata().mirrors().is_unused() {
                    report.mirrors = node.mirror_overview(now);
                    report.mirrored_bytes = node.mirrored_bytes();
                }
                report.loop_time += started.elapsed();
            }
            report.loop_busy = clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap_or_default();
            report.stages = self.sampler.stages();
            let oldest = self.groups.front().map(|(_, since)| now.mono - *since);
            report.pending_sync = oldest.unwrap_or_default();
            let _ = pending.reply.send(report); // the requester may be gone
        }
    }

    /// Notes the journal commits submitted in this turn.
    fn time_commits(&mut self, now: Now, out: &Outbox) {
        if self.channel.is_none() {
            return;
        }
        for op in &out.disk {
            if let Done::Group(seq) = op.done {
                self.groups.push_back((seq, now.mono));
            }
        }
        let submitted = self.groups.back().map(|(seq, _)| *seq);
        self.sampler.on_flush(now.mono, self.machine.shard(), submitted, out);
    }
}

impl<M> Drop for Reporting<M> {
    fn drop(&mut self) {
        self.observers.iter_mut().for_each(|(gate, _)| gate.close());
    }
}

impl<M: HasShard> Machine for Reporting<M> {
    fn step(&mut self, now: Now, event: Event, out: &mut Outbox) {
        if let Event::Disk(Completion { done: Done::Group(seq), .. }) = &event
            && let Some(at) = self.groups.iter().position(|(group, _)| group == seq)
            && let Some((_, since)) = self.groups.remove(at)
        {
            self.syncs.add((now.mono - since).as_nanos() as u64);
        }
        self.sampler.on_event(now.mono, &event);
        self.machine.step(now, event, out);
    }

    fn flush(&mut self, now: Now, out: &mut Outbox) {
        let size = self.disk_size.0.load(Ordering::Relaxed);
        if std::mem::replace(&mut self.disk_size.1, size) != size {
            self.machine.step(now, Event::DiskSize(size), out);
        }
        self.machine.flush(now, out);
        self.time_commits(now, out);
        self.observe(now, out);
        self.report(now);
    }

    fn deadline(&self) -> Option<Mono> {
        match self.open.is_some() || self.channel.as_deref().is_some_and(ReportChannel::is_wanted) {
            true => Some(Mono(0)),
            false => self.machine.deadline(),
        }
    }

    fn owes(&self, conn: ConnId) -> bool {
        self.machine.owes(conn)
    }
}
