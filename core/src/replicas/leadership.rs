//! Routes ticks, elections, transfers and step-downs between the parts of [`Replicas`].

use super::Replicas;
use super::elections::{Elections, Timer};
use super::events::{LeaderChanged, Step};
use super::health::Observation;
use super::successors::Successors;
use super::transfer::{Advance, Transfer};
use crate::base::{ListenerId, Need};
use crate::context::{Local, TurnContext};
use crate::metadata::draft::Broker;
use crate::metadata::is_internal;
use crate::partition_answers::PartDone;
use crate::peers::Peers;
use crate::seam::Fact;
use crate::waits::Waits;
use rand_chacha::ChaCha8Rng;
use rand_core::Rng;
use sordini_log::{Epoch, LogId, Mono};
use sordini_raft::NodeId;
use sordini_raft::consensus::Cause;

impl Replicas {
    /// Begins a tick: assesses this node's health and sends its heartbeats.
    pub(crate) fn heartbeat(
        &mut self,
        local: &Local,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
    ) {
        let controller = self.partition(LogId::METADATA).replicated.replica.standing().leader;
        let is_heard =
            controller.is_some_and(|id| id.node == peers.me() || peers.is_heard(id.node));
        let end = self.metadata.end();
        let seen = Observation {
            stage: local.stage,
            is_stopping: self.transfers.is_stopping(),
            oldest_read: self.disk_tasks.oldest_awaited(),
            is_validating: self.validation.is_away(),
            stale_metadata_end: (!is_heard || end < self.metadata.known_end()).then_some(end.0),
        };
        self.health.tick(&self.store.storage, peers, ctx, seen);
        peers.tick(ctx.now.mono, self.health.ticks(), self.health.condition());
    }

    /// Sets the election timeout of a replica, and returns its tick if time passes for it.
    pub(crate) fn prepare_tick(
        &mut self,
        peers: &Peers,
        rng: &mut ChaCha8Rng,
        log: LogId,
    ) -> Option<Step> {
        let Replicas { partitions, health, transfers, leaders, .. } = self;
        let successors = Successors { partitions, peers, health };
        let elections = Elections { successors, transfers, leaders };
        match elections.timer(log) {
            Timer::Stopped => {
                self.active.forget(log);
                None
            }
            Timer::Paused => None,
            Timer::Running(timing) => {
                let chance = elections.chance(log, timing, rng.next_u32());
                let partition = partitions.get_mut(&log).expect("it has a timer");
                partition.replicated.replica.set_timing(timing);
                Some(Step { log, cause: Cause::Tick { chance } })
            }
        }
    }

    /// Recomputes the ISR of a log that this node leads, and reports it if it is new.
    pub(crate) fn update_isr(&mut self, local: &Local, peers: &mut Peers, now: Mono, log: LogId) {
        let level = self.metadata.feature_level();
        let lag = (now, local.config.replica_lag_ms, self.health.is_partially_connected());
        self.leaders.update_isr(&mut self.partitions, peers, level, lag, log);
    }

    /// Advances or ends one transfer. Returns the leader's resignation once that is due.
    pub(crate) fn advance_transfer(
        &mut self,
        peers: &mut Peers,
        waits: &mut Waits,
        now: Mono,
        transfer @ (log, _): (LogId, Transfer),
    ) -> Option<Step> {
        let Replicas { partitions, health, transfers, leaders, store, .. } = self;
        let successors = Successors { partitions, peers, health };
        match transfers.advance(successors, leaders, waits, store.marks(), now, transfer) {
            Advance::Waiting => None,
            Advance::Resign(step) => {
                // A single broker succeeds itself at once, and does not watch its leaderships.
                if !partitions.is_clustered() {
                    self.end_leadership(waits, log);
                    self.leadership_changes += 1;
                    self.note_tiered(log);
                }
                Some(step)
            }
            Advance::Ended => {
                if !partitions.leads(log) {
                    leaders.report_resignation(peers, self.metadata.feature_level(), log);
                }
                // The requests that were held go to this leader or to its successor.
                waits.told(log);
                None
            }
        }
    }

    /// Begins or ends this node's leadership of a log, if its replica's role has changed.
    pub(crate) fn update_leadership(
        &mut self,
        local: &Local,
        peers: &mut Peers,
        waits: &mut Waits,
        ctx: &mut TurnContext<'_>,
        log: LogId,
    ) -> Option<LeaderChanged> {
        let partition = self.partitions.get(&log)?;
        let (leads, before) = (partition.leads(), self.leading.get(&log).copied());
        if leads == before {
            return None;
        }
        let is_internal = is_internal(&partition.name);
        ctx.facts.push(Fact::Leads { log, epoch: leads.map(|epoch| epoch.0) });
        if before.is_some() {
            self.end_leadership(waits, log);
        }
        match leads {
            None => {
                self.leading.remove(&log);
                self.leadership_changes += 1;
                // Followers would contest the election of the successor.
                if !self.transfers.has(log) {
                    self.leaders.report_resignation(peers, self.metadata.feature_level(), log);
                }
            }
            Some(epoch) => {
                self.leading.insert(log, epoch);
                self.leadership_changes += 1;
                self.transfers.note_displaced(log);
                self.partitions.note_transactional(log);
                self.note_tiered(log);
                self.rewrite_markers(local, ctx.now, log);
                self.update_isr(local, peers, ctx.now.mono, log);
            }
        }
        Some(LeaderChanged {
            was_leader: before.is_some(),
            is_leader: leads.is_some(),
            is_internal,
        })
    }

    /// Whether this node has stopped leading a log and has not yet acted on it.
    pub(crate) fn is_deposed(&self, log: LogId) -> bool {
        self.leading.contains_key(&log) && !self.partitions.leads(log)
    }

    /// Who leads a log, as far as this node knows.
    pub(crate) fn leader_of(&self, log: LogId) -> Option<(NodeId, Epoch)> {
        self.leaders.of(&self.partitions, log)
    }

    /// The node to which a message for a log's leader goes.
    pub(crate) fn leader_node(&self, local: &Local, log: LogId) -> Option<NodeId> {
        match local.is_clustered() {
            true => self.leader_of(log).map(|(node, _)| node),
            false => Some(local.me()),
        }
    }

    /// The quorum round that confirms this node as a log's leader, if it needs one.
    pub(crate) fn confirm_leadership(&mut self, peers: &mut Peers, log: LogId) -> Option<Need> {
        self.read_index.confirm_leadership(&mut self.partitions, peers, log)
    }

    /// Who leads a log and in which epoch, for a client that came through this listener.
    pub(crate) fn leader_for(
        &self,
        local: &Local,
        peers: &Peers,
        log: LogId,
        listener: ListenerId,
    ) -> Option<(Broker, Epoch)> {
        let is_current = |(node, _): &(_, _)| *node != local.me() || self.partitions.leads(log);
        let (node, epoch) = self.leader_of(log).filter(is_current)?;
        let own = || Broker {
            node,
            endpoint: local.config.endpoint(listener).clone(),
            rack: local.config.rack.clone(),
        };
        let broker = match node == local.me() {
            true => Some(own()),
            false => peers.broker(node, listener),
        };
        Some((broker?, epoch))
    }

    /// This node no longer leads a log: fails everything that waited for that leadership.
    pub(super) fn end_leadership(&mut self, waits: &mut Waits, log: LogId) {
        waits.deposed(log);
        if log == LogId::METADATA {
            waits.end_propagation();
        }
        self.validation.fail(&mut self.partitions, waits, log, &PartDone::NotLeader);
        waits.retry_stalled();
        if self.health.has_stalled_read() {
            self.disk_tasks.abandon_requests(waits);
        }
    }
}
