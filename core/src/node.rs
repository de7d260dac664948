//! The node: it owns the components, and routes events between them.
//!
//! It decides nothing but the order. Components call only those below them; what concerns a
//! higher one is returned as an event, and handled here. Handlers and the shard call the
//! components directly.

mod balancing;
mod batch_sizes;
mod clients;
mod compat;
mod dynamic;
mod invariants;
mod lending;
mod lifecycle;
mod metadata;
mod mirrors;
mod peers;
mod replication;
mod shares;
mod state;
mod store_status;
mod tiering;

pub use crate::context::{RequestContext, Stage, Ticket, TurnContext};
pub use crate::replicas::remote::StoreCounts;
pub use crate::response::Reply;
pub use compat::*;
pub(crate) use lending::Lent;
pub use tiering::TieringStatus;

use crate::admission::{Admission, DiskProbe, StopLease};
use crate::auth::confidence::Confidence;
use crate::auth::renewal::Renewal;
use crate::base::ConnId;
use crate::config::broker::BrokerConfig;
use crate::context::Local;
use crate::controller::{Controller, Drafting};
use crate::coordinator::{Coordinators, LoadRead};
use crate::delivery::Deliveries;
use crate::fetch::ReadError;
use crate::limits::Limits;
use crate::maintenance::Maintenance;
use crate::mirror::{Mirrors, Port};
use crate::peers::Peers;
use crate::peers::listeners::Listeners;
use crate::read::Reads;
use crate::replicas::Replicas;
use crate::seam::{Completion, DiskError, DiskErrorKind, Done, FileSlice, Lane, Outbox};
use crate::validation::Unfit;
use crate::waits::{Served, Wait, Waits};
use batch_sizes::BatchSizes;
use clients::Clients;
use dynamic::DynamicSettings;
use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;
use sordini_log::clean::Output;
use sordini_log::{Generation, LogId, Mono, Note, StorageConfig};
use sordini_marks::Mark;
use sordini_raft::NodeId;
use sordini_wire::batch::Batch;

/// One broker's state, but for the sessions of its clients.
#[derive(Clone, Debug)]
pub struct Node {
    /// Only the node changes it.
    pub(crate) local: Local,
    pub(crate) peers: Peers,
    /// The requests that wait, and the responses that are ready.
    pub(crate) waits: Waits,
    pub(crate) rng: ChaCha8Rng,
    pub(crate) clients: Clients,
    /// Results that depend on secrets, which a recording stores in place of those.
    pub(crate) confidence: Confidence,
    pub(crate) replicas: Replicas,
    admission: Admission,
    stop_lease: StopLease,
    disk_probe: DiskProbe,
    pub(crate) controller: Controller,
    pub(crate) coordinators: Coordinators,
    maintenance: Maintenance,
    pub(crate) reads: Reads,
    pub(crate) deliveries: Deliveries,
    mirrors: Mirrors,
    source_port: Port,
    settings: DynamicSettings,
    batch_sizes: BatchSizes,
    /// When the next tick of the cluster is due.
    tick_at: Mono,
}

impl Node {
    /// A node that has not booted. All its randomness comes from `seed`.
    pub fn new(
        config: BrokerConfig,
        limits: Limits,
        storage: StorageConfig,
        seed: [u8; 32],
    ) -> Node {
        let others = config.members.iter().copied().filter(|node| *node != config.node_id);
        let peers = Peers::new(config.node_id, others).with_roster(config.roster.clone());
        Node {
            replicas: Replicas::new(storage, !config.members.is_empty(), limits.scan_items_max),
            clients: Clients::new(&config, seed),
            peers: peers.with_listeners(Listeners::of(&config)),
            local: Local { config, limits, stage: Stage::Booting },
            waits: Waits::default(),
            rng: ChaCha8Rng::from_seed(seed),
            confidence: Confidence::default(),
            admission: Admission::default(),
            stop_lease: StopLease::default(),
            disk_probe: DiskProbe::default(),
            controller: Controller::new(),
            coordinators: Coordinators::default(),
            maintenance: Maintenance::default(),
            reads: Reads::default(),
            deliveries: Deliveries::default(),
            mirrors: Mirrors::default(),
            source_port: Port::default(),
            settings: DynamicSettings::default(),
            batch_sizes: BatchSizes::default(),
            tick_at: Mono::default(),
        }
    }

    /// Borrows the controller, and what a proposal takes.
    pub(crate) fn lend_controller(
        &mut self,
    ) -> (&mut Controller, &mut Replicas, &Local, &mut Peers, Drafting<'_>) {
        let Node { controller, replicas, local, peers, rng, clients, confidence, .. } = self;
        (
            controller,
            replicas,
            local,
            peers,
            Drafting { rng, meters: &mut clients.meters, confidence },
        )
    }

    /// Puts changed dynamic broker settings into effect.
    pub fn apply_dynamic_settings(&mut self, out: &mut Outbox) {
        if self.settings.apply(&self.replicas.metadata, &self.local, out) {
            self.batch_sizes.check(&self.replicas, &self.local, &mut out.facts);
        }
    }

    /// Starts recovery.
    pub fn boot(&mut self, ctx: &mut TurnContext<'_>) {
        self.replicas.store.boot(ctx);
    }

    /// A disk operation has completed.
    pub fn disk(&mut self, ctx: &mut TurnContext<'_>, completion: Completion) {
        let Done::Ticket(number) = completion.done else {
            let notes = self.replicas.store.complete(&self.local, ctx, completion);
            return self.handle_notes(ctx, notes);
        };
        let result = completion.result;
        if let Err(error) = &result {
            self.replicas.health.read_failed(error);
            if error.kind == DiskErrorKind::Io {
                self.replicas.load.on_disk_error(ctx.now.mono);
            }
        }
        let Some(ticket) =
            self.replicas.disk_tasks.complete(&self.replicas.partitions, &self.waits, ctx, number)
        else {
            return;
        };
        match ticket {
            Ticket::Request { id, slot } => {
                let (Lent { reads, replicas, .. }, mut cx) = self.lend(ctx);
                reads.on_request_read(replicas, &mut cx, id, slot, result)
            }
            Ticket::Damage(suspicion) => {
                let Some(damage) = self.replicas.cold_reads().on_verified(ctx, suspicion, result)
                else {
                    return;
                };
                let corrupt = self.replicas.mark_corrupt(ctx, damage);
                if corrupt.is_replicated {
                    self.drive(ctx, corrupt.log);
                }
                if let Some(rest) = corrupt.rest {
                    self.replicas.cold_reads().verify_range(ctx, rest);
                }
            }
            Ticket::Compaction(number) => {
                self.maintenance.on_cleaning_io(
                    &mut self.replicas,
                    &self.local,
                    ctx,
                    number,
                    result,
                );
                self.propose_compaction(ctx);
            }
            Ticket::Aborted(log) => {
                let is_rewritten = self.maintenance.is_rewriting(log);
                let Some(lost) = self.replicas.on_aborted_index_io(
                    &self.local,
                    &mut self.waits,
                    ctx,
                    log,
                    is_rewritten,
                    result,
                ) else {
                    return;
                };
                self.drive(ctx, log);
                if lost.is_sole_voter {
                    self.replicas.load_aborted_index(ctx, log);
                    self.waits.look_again(log);
                }
            }
            Ticket::Load { topic, index, log } => {
                let (Lent { coordinators, controller, replicas, .. }, mut cx) = self.lend(ctx);
                coordinators.on_read(
                    controller,
                    replicas,
                    &mut cx,
                    topic,
                    LoadRead { index, log, result },
                )
            }
            Ticket::Share(number) => {
                let (Lent { deliveries, replicas, .. }, mut cx) = self.lend(ctx);
                deliveries.on_read(replicas, &mut cx, number, result)
            }
            Ticket::Mirror(log, number) => self.on_mirror_read(ctx, log, number, result),
            Ticket::Cut => {
                let (Lent { tiering, replicas, .. }, mut cx) = self.lend(ctx);
                tiering.cuts.on_disk(replicas, &mut cx, result)
            }
            Ticket::Upload(log) => {
                let (Lent { tiering, replicas, .. }, mut cx) = self.lend(ctx);
                tiering.on_disk(replicas, &mut cx, log, result)
            }
            Ticket::Groups(..) | Ticket::Transactions(..) => unreachable!("loads use `Load`"),
            Ticket::Follower(log, to) => {
                self.replicas.on_follower_read(&self.local, &mut self.peers, ctx, (log, to), result)
            }
            Ticket::Scrub(piece) => self.maintenance.on_scrub_located(
                &mut self.replicas,
                &self.local,
                ctx,
                piece,
                result,
            ),
            Ticket::Repair(number) => self.maintenance.on_repair_io(
                &mut self.replicas,
                &self.local,
                &mut self.peers,
                ctx,
                number,
                result,
            ),
        }
    }

    /// A worker has validated a batch.
    pub fn checked(
        &mut self,
        ctx: &mut TurnContext<'_>,
        job: (LogId, u32),
        result: Result<Batch, Unfit>,
    ) {
        self.replicas.checked(&self.local, &mut self.peers, &mut self.waits, ctx, job, result)
    }

    /// A worker has completed a task of a cleaning.
    pub fn compacted(
        &mut self,
        ctx: &mut TurnContext<'_>,
        number: u64,
        output: Result<Output, DiskError>,
    ) {
        self.maintenance.compacted(&mut self.replicas, &self.local, ctx, number, output);
        self.propose_compaction(ctx);
    }

    /// The file part of a response could not be sent.
    pub fn file_failed(
        &mut self,
        ctx: &mut TurnContext<'_>,
        log: (LogId, Generation),
        slice: &FileSlice,
        error: DiskError,
    ) {
        self.replicas.file_failed(ctx, log, slice, error)
    }

    /// A connection to a peer was opened, or has failed.
    pub fn dialled(&mut self, ctx: &TurnContext<'_>, to: (NodeId, Lane), conn: Option<ConnId>) {
        self.admission.dialled(&self.replicas, &self.local, &mut self.peers, ctx, to, conn)
    }

    /// Asks for a checkpoint soon.
    pub fn want_checkpoint(&mut self) {
        self.replicas.checkpoints.request(self.local.stage)
    }

    /// Replaces the secrets of the configuration.
    pub(crate) fn renew_secrets(&mut self, renewal: Renewal) {
        self.clients.accounts.renew(&mut self.local.config, renewal);
    }

    /// The file system has been resized.
    pub fn set_disk_size(&mut self, bytes: u64) {
        self.local.config.disk_bytes = Some(bytes);
    }

    /// Runs the timers that are due.
    pub fn tick(&mut self, ctx: &mut TurnContext<'_>) {
        let notes = self.replicas.store.tick(&self.local, ctx);
        self.handle_notes(ctx, notes);
        self.expire_requests(ctx);
        self.report_lost_leaders(ctx);
        self.cluster_tick(ctx);
        self.continue_balancing(ctx);
        self.replicas.producer_count.continue_count(
            &self.replicas.partitions,
            &self.local.limits,
            ctx.now.mono,
        );
        let (Lent { coordinators, controller, replicas, .. }, mut cx) = self.lend(ctx);
        coordinators.tick(controller, replicas, &mut cx);
        self.maintenance.tick(&mut self.replicas, &self.local, ctx);
    }

    /// End of a turn: completes what has become ready, replicates, and closes the commit batch.
    pub fn flush(&mut self, ctx: &mut TurnContext<'_>) {
        while let Some(inbound) = self.replicas.congestion.next_deferred(&self.replicas.store) {
            self.deliver(ctx, inbound);
        }
        self.flush_tiering(ctx);
        self.flush_mirrors(ctx);
        let (Lent { reads, replicas, .. }, mut cx) = self.lend(ctx);
        reads.retry_fetches(replicas, &mut cx);
        self.flush_shares(ctx);
        let (Lent { coordinators, controller, replicas, .. }, mut cx) = self.lend(ctx);
        coordinators.flush(controller, replicas, &mut cx);
        self.maintenance.compact(&mut self.replicas, &self.local, ctx);
        self.propose_compaction(ctx);
        self.replicas.send_queued(&self.local, &mut self.peers, ctx);
        self.replicate(ctx);
        self.advance_transfers(ctx);
        self.replicas.flush_storage(&self.local, &self.waits, ctx);
        self.replicas.time_sync(ctx.now.mono);
    }

    /// When the node wants a tick.
    pub fn deadline(&self) -> Option<Mono> {
        let deadlines = [
            self.replicas.storage().deadline(),
            self.replicas.scan_deadline(),
            self.waits.deadline(),
            self.cluster_deadline(),
            self.balance_deadline(),
            self.coordinators.deadline(),
            self.coordinators.has_share_messages().then_some(Mono::default()),
            self.deliveries.deadline(),
            self.source_port.deadline(),
            self.replicas.store_tasks.deadline(),
            self.replicas.remote_cache.deadline(),
            self.maintenance.tiering.deadline(&self.replicas, &self.local),
            self.maintenance.deadline(&self.replicas, &self.local),
        ];
        Mono::earliest(deadlines)
    }

    /// Completes the requests that have timed out. Their changes may still be committed.
    fn expire_requests(&mut self, ctx: &mut TurnContext<'_>) {
        while let Some(id) = self.waits.next_due(ctx.now.mono) {
            let (call, served) = match self.waits.take(id).expect("it is due") {
                Wait::Answer { call, mut answer, needs, .. } => {
                    self.replicas.store.marks().mark(Mark::AnswerExpired);
                    self.replicas.partitions.time_out(&self.waits, &mut answer, &needs);
                    (call, Served::now(answer))
                }
                Wait::Fetch(fetch) => {
                    self.replicas.store.marks().mark(Mark::FetchExpired);
                    let (Lent { reads, replicas, .. }, mut cx) = self.lend(ctx);
                    (fetch.call, reads.fetch(replicas, &mut cx, *fetch))
                }
                Wait::Lookup(mut lookup) => {
                    lookup.answers.fill_rest(&Err(ReadError::TimedOut));
                    (
                        lookup.answers.call,
                        self.reads.lookup_response(&self.replicas, &self.waits, *lookup),
                    )
                }
                Wait::Produce(produce) => {
                    self.replicas.store.marks().mark(Mark::AnswerExpired);
                    (produce.call(), produce.time_out())
                }
                Wait::Members => unreachable!("the group says when its time is up"),
                Wait::Stalled(_) | Wait::Held(_) => {
                    self.waits.stop_holding(id.conn);
                    continue;
                }
            };
            self.replicas.partitions.complete_request(&mut self.waits, call, served);
        }
    }

    /// A connection has closed: drops the requests that wait on it.
    pub fn forget(&mut self, conn: ConnId) {
        self.waits.forget(conn);
        self.coordinators.connection_closed(conn);
        self.deliveries.connection_closed(conn);
        self.replicas.pipelines.connection_closed(conn);
        self.replicas.sending.connection_closed(&mut self.replicas.store, conn);
        self.clients.telemetry.connection_closed(conn);
    }

    /// Begins the last checkpoint, and responds to fetches with what there is.
    fn drain(&mut self, ctx: &mut TurnContext<'_>) {
        self.replicas.checkpoints.request(self.local.stage);
        self.local.stage = Stage::Draining;
        self.deliveries.drain();
        let (Lent { reads, replicas, .. }, mut cx) = self.lend(ctx);
        reads.complete_idle_fetches(replicas, &mut cx);
        let (Lent { coordinators, controller, replicas, .. }, mut cx) = self.lend(ctx);
        coordinators.drain(controller, replicas, &mut cx);
    }

    /// Routes what the storage reports.
    fn handle_notes(&mut self, ctx: &mut TurnContext<'_>, mut notes: Vec<Note>) {
        self.peers.durable = self.replicas.storage().durable().0;
        for note in notes.drain(..) {
            match note {
                Note::Recovered(found) => self.on_recovered(ctx, *found),
                Note::Durable(through) => {
                    self.replicas.load.on_durable(ctx.now.mono);
                    if matches!(self.local.stage, Stage::Starting(batch) if batch <= through) {
                        self.open(ctx);
                    }
                    if self.admission.finish_admission(&self.replicas, &mut self.peers, through) {
                        self.found_cluster(ctx);
                        self.check_leadership(ctx, LogId::METADATA);
                    }
                }
                Note::CheckpointDone => {
                    self.replicas.on_checkpoint();
                    self.replicas.write_aborted_indexes(&self.local, ctx, |log| {
                        self.maintenance.is_rewriting(log)
                    });
                }
                note => {
                    if let Some(log) = self.replicas.on_note(
                        &self.local,
                        &mut self.peers,
                        &mut self.waits,
                        ctx,
                        note,
                    ) {
                        self.drive(ctx, log);
                    }
                }
            }
        }
        self.replicas.store.recycle_notes(notes);
    }
}
