//! The node: it owns the components, and routes events between them.
//!
//! It decides nothing but the order. Components call only those below them; what concerns a
//! higher one is returned as an event, and handled here. Handlers use the methods in `requests`.

mod compat;
mod dynamic;
mod lifecycle;
mod metadata;
mod peers;
mod replication;
mod requests;
mod state;

pub use crate::env::{RequestContext, Stage, Ticket, TurnContext};
pub use crate::response::Reply;
pub use compat::*;

use crate::admission::Admission;
use crate::auth::accounts::Accounts;
use crate::base::ConnId;
use crate::config::broker::BrokerConfig;
use crate::controller::Controller;
use crate::coordinator::{Coordinators, LoadRead};
use crate::env::Env;
use crate::fetch::ReadError;
use crate::limits::Limits;
use crate::maintenance::Maintenance;
use crate::read::Reads;
use crate::replicas::Replicas;
use crate::seam::{Completion, Done, Outbox};
use crate::waits::{Served, Wait};
use dynamic::DynamicSettings;
use sordini_log::{LogId, Mono, Note, StorageConfig};
use sordini_marks::Mark;

/// One broker's state, but for the sessions of its clients.
#[derive(Clone, Debug)]
pub struct Node {
    env: Env,
    replicas: Replicas,
    admission: Admission,
    controller: Controller,
    coordinators: Coordinators,
    maintenance: Maintenance,
    reads: Reads,
    accounts: Accounts,
    settings: DynamicSettings,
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
        Node {
            replicas: Replicas::new(storage, !config.members.is_empty()),
            accounts: Accounts::new(&config, seed),
            env: Env::new(config, limits, seed),
            admission: Admission::default(),
            controller: Controller::new(),
            coordinators: Coordinators::default(),
            maintenance: Maintenance::default(),
            reads: Reads::default(),
            settings: DynamicSettings::default(),
            tick_at: Mono::default(),
        }
    }

    /// Puts changed dynamic broker settings into effect.
    pub fn apply_dynamic_settings(&mut self, out: &mut Outbox) {
        self.settings.apply(&self.replicas.metadata, &self.env, out);
    }

    /// Starts recovery.
    pub fn boot(&mut self, ctx: &mut TurnContext<'_>) {
        self.replicas.store.boot(ctx);
    }

    /// A disk operation has completed.
    pub fn disk(&mut self, ctx: &mut TurnContext<'_>, completion: Completion) {
        let Done::Ticket(number) = completion.done else {
            let notes = self.replicas.store.complete(&mut self.env, ctx, completion);
            return self.handle_notes(ctx, notes);
        };
        let result = completion.result;
        if let Err(error) = &result {
            self.replicas.health.read_failed(error);
        }
        let Some(ticket) = self.replicas.disk_tasks.complete(&self.replicas.partitions, number)
        else {
            return;
        };
        match ticket {
            Ticket::Request { id, slot } => {
                self.reads.on_request_read(&mut self.replicas, &mut self.env, ctx, id, slot, result)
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
            Ticket::Compaction(number) => self.maintenance.on_cleaning_io(
                &mut self.controller,
                &mut self.replicas,
                &mut self.env,
                ctx,
                number,
                result,
            ),
            Ticket::Aborted(log) => {
                let is_rewritten = self.maintenance.is_rewriting(log);
                let Some(lost) = self.replicas.on_aborted_index_io(
                    &mut self.env,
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
                    self.env.waits.look_again(log);
                }
            }
            Ticket::Load { topic, index, log } => self.coordinators.on_read(
                &mut self.controller,
                &mut self.replicas,
                &mut self.env,
                ctx,
                topic,
                LoadRead { index, log, result },
            ),
            Ticket::Groups(..) | Ticket::Transactions(..) => unreachable!("loads use `Load`"),
            Ticket::Follower(log, to) => {
                self.replicas.on_follower_read(&mut self.env, ctx, (log, to), result)
            }
            Ticket::Scrub(piece) => self.maintenance.on_scrub_located(
                &mut self.replicas,
                &mut self.env,
                ctx,
                piece,
                result,
            ),
            Ticket::Repair(number) => self.maintenance.on_repair_io(
                &mut self.replicas,
                &mut self.env,
                ctx,
                number,
                result,
            ),
        }
    }

    /// Runs the timers that are due.
    pub fn tick(&mut self, ctx: &mut TurnContext<'_>) {
        let notes = self.replicas.store.tick(&mut self.env, ctx);
        self.handle_notes(ctx, notes);
        self.expire_requests(ctx);
        self.report_lost_leaders(ctx);
        self.cluster_tick(ctx);
        self.replicas.producer_count.continue_count(
            &self.replicas.partitions,
            &self.env.limits,
            ctx.now.mono,
        );
        self.coordinators.tick(&mut self.controller, &mut self.replicas, &mut self.env, ctx);
        self.maintenance.tick(&mut self.replicas, &mut self.env, ctx);
    }

    /// End of a turn: completes what has become ready, replicates, and closes the commit batch.
    pub fn flush(&mut self, ctx: &mut TurnContext<'_>) {
        while let Some(inbound) = self.replicas.congestion.next_deferred(&self.replicas.store) {
            self.receive(ctx, inbound);
        }
        self.reads.retry_fetches(&mut self.replicas, &mut self.env, ctx);
        self.coordinators.flush(&mut self.controller, &mut self.replicas, &mut self.env, ctx);
        self.maintenance.compact(&mut self.controller, &mut self.replicas, &mut self.env, ctx);
        self.replicate(ctx);
        self.advance_transfers(ctx);
        self.replicas.flush_storage(&self.env, ctx);
    }

    /// When the node wants a tick.
    pub fn deadline(&self) -> Option<Mono> {
        let deadlines = [
            self.replicas.storage().deadline(),
            self.replicas.scan_deadline(),
            self.env.waits.deadline(),
            self.cluster_deadline(),
            self.coordinators.deadline(),
            self.maintenance.deadline(&self.replicas, &self.env),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Completes the requests that have timed out. Their changes may still be committed.
    fn expire_requests(&mut self, ctx: &mut TurnContext<'_>) {
        while let Some(id) = self.env.waits.next_due(ctx.now.mono) {
            let (call, served) = match self.env.waits.take(id).expect("it is due") {
                Wait::Answer { call, mut answer, .. } => {
                    self.replicas.store.marks().mark(Mark::AnswerExpired);
                    answer.time_out();
                    (call, Served::now(answer))
                }
                Wait::Fetch(fetch) => {
                    self.replicas.store.marks().mark(Mark::FetchExpired);
                    (fetch.call, self.reads.fetch(&mut self.replicas, &mut self.env, ctx, *fetch))
                }
                Wait::Lookup(mut lookup) => {
                    lookup.answers.fill_rest(&Err(ReadError::TimedOut));
                    (
                        lookup.answers.call,
                        self.reads.lookup_response(&self.replicas, &self.env, *lookup),
                    )
                }
                Wait::Produce(produce) => {
                    self.replicas.store.marks().mark(Mark::AnswerExpired);
                    (produce.call(), produce.time_out())
                }
                Wait::Members => unreachable!("the group says when its time is up"),
                Wait::Stalled(_) | Wait::Held(_) => {
                    self.env.waits.stop_holding(id.conn);
                    continue;
                }
            };
            self.replicas.partitions.complete_request(&mut self.env.waits, call, served);
        }
    }

    /// A connection has closed: drops the requests that wait on it.
    pub fn forget(&mut self, conn: ConnId) {
        self.env.waits.forget(conn);
        self.coordinators.connection_closed(conn);
    }

    /// Begins the last checkpoint, and responds to fetches with what there is.
    fn drain(&mut self, ctx: &mut TurnContext<'_>) {
        self.replicas.checkpoints.request(self.env.stage);
        self.env.stage = Stage::Draining;
        self.reads.complete_idle_fetches(&mut self.replicas, &mut self.env, ctx);
        self.coordinators.drain(&mut self.controller, &mut self.replicas, &mut self.env, ctx);
    }

    /// Routes what the storage reports.
    fn handle_notes(&mut self, ctx: &mut TurnContext<'_>, mut notes: Vec<Note>) {
        for note in notes.drain(..) {
            match note {
                Note::Recovered(found) => self.on_recovered(ctx, *found),
                Note::Durable(through) => {
                    if matches!(self.env.stage, Stage::Starting(batch) if batch <= through) {
                        self.open(ctx);
                    }
                    if self.admission.finish_admission(&self.replicas, &mut self.env, through) {
                        self.found_cluster(ctx);
                        self.check_leadership(ctx, LogId::METADATA);
                    }
                }
                Note::CheckpointDone => {
                    self.replicas.on_checkpoint();
                    self.replicas.write_aborted_indexes(&self.env, ctx, |log| {
                        self.maintenance.is_rewriting(log)
                    });
                }
                note => {
                    if let Some(log) = self.replicas.on_note(&mut self.env, ctx, note) {
                        self.drive(ctx, log);
                    }
                }
            }
        }
        self.replicas.store.recycle_notes(notes);
    }
}
