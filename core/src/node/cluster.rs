//! A node among others: how a cluster begins, who leads what, and what is passed on.
//!
//! A new data directory has a metadata log without members, and a life of its own. Once a node has
//! met all others and every one of them is new, the one with the lowest number names the members;
//! from then on they are what the log says. Nobody else joins that way: a directory that was lost
//! comes back as another replica, and the controller gives it the place of the lost one
//! ([`super::members`]).

use super::catch_up::{Piece, States};
use super::confirming::Confirming;
use super::congestion::Congestion;
use super::forwarding::Forwarding;
pub use super::forwarding::PassedOn;
use super::health::Health;
use super::leaders::Leaders;
use super::log_reader::LogReader;
use super::members::Changing;
use super::resting::Wakeful;
use super::transfer::Transfers;
use super::{Node, Stage, TurnContext};
use crate::base::{ConnId, ListenerId, Need, RequestId};
use crate::config::broker::Endpoint;
use crate::partition::Partition;
use crate::partition::leadership::Leadership;
use crate::partition::replica::TICK_MS;
use crate::peers::frame::{Frame, LeaderReport};
use crate::seam::Fact;
use sordini_log::{Epoch, LogId, Mono, Offset};
use sordini_raft::NodeId;
use sordini_raft::consensus::{Cause, Message, ReplicaId};
use std::collections::{BTreeMap, VecDeque};

/// How long an answer waits for other nodes to know of a change of the metadata, ms.
const SPREAD_MS_MAX: u64 = 1000;
/// What a frame has beside its batches, or a request beside what a client may send.
const FRAME_BYTES: u32 = 1 << 20;
/// How often open transactions are looked after, in ticks.
const ORPHANS_TICKS: u64 = 10;
/// How often changes of members are looked after, in ticks.
const MEMBERS_TICKS: u64 = 2;

/// What a node knows of the others, but for the connections.
#[derive(Clone, Debug, Default)]
pub struct Cluster {
    /// The logs that this node leads, and since which epoch.
    pub(super) leading: BTreeMap<LogId, Epoch>,
    /// Logs that have got records since the last turn, which followers may lack.
    appended: Vec<LogId>,
    /// What leaders have reported.
    pub leaders: Leaders,
    /// This node's own condition.
    pub health: Health,
    /// Leaderships that are moving.
    pub transfers: Transfers,
    /// The last logs that got a tick: one with a leader, and one without.
    pub(super) last_ticked: [Option<LogId>; 2],
    /// What leaders ask who may have been deposed.
    pub(super) confirming: Confirming,
    /// Logs for which time goes on, and the nodes that are heard.
    pub(super) wakeful: Wakeful,
    /// When replicas are told that time goes on.
    pub(super) tick_at: Mono,
    pub(super) ticks: u64,
    /// Appends that wait on a link, or for room.
    pub(super) congestion: Congestion,
    /// The leader of the metadata log has said that they are committed up to here.
    pub(super) metadata_committed: u64,
    /// How far each of the others has come with the metadata, as it says.
    knows: BTreeMap<NodeId, Offset>,
    /// Until when answers wait for those that have not come so far.
    spreading: VecDeque<(Offset, Mono)>,
    /// Nobody is waited for any more below this offset.
    spread: Offset,
    /// Old records that are read for a follower, and the message that they go with.
    pub(super) reads: BTreeMap<(LogId, ReplicaId), (LogReader, Message)>,
    /// What records amount to that leaders have let go.
    pub(super) states: States,
    /// Requests on their way to the controller.
    pub(super) forwarding: Forwarding,
    /// When producer ids were asked for last.
    asked_ids_at: Option<Mono>,
    /// Logs whose members change.
    pub(super) changing: Changing,
}

impl Cluster {
    /// A log was deleted.
    pub fn forget(&mut self, log: LogId) {
        self.leading.remove(&log);
        self.wakeful.forget(log);
        self.confirming.remove(&log);
        self.reads.retain(|(of, _), _| *of != log);
        self.states.forget(log);
    }

    /// This node is no longer the controller.
    pub(super) fn resign_control(&mut self) {
        self.spreading.clear();
        self.changing.forget();
    }

    /// Takes the requests that came from other nodes.
    pub fn asked(&mut self) -> Vec<PassedOn> {
        std::mem::take(&mut self.forwarding.received)
    }

    /// Takes the logs that have got records since the last time.
    pub fn appended(&mut self) -> Vec<LogId> {
        std::mem::take(&mut self.appended)
    }

    /// Who leads a log, as far as this node knows, and in which epoch.
    pub fn leader_of(
        &self,
        partitions: &BTreeMap<LogId, Partition>,
        log: LogId,
    ) -> Option<(NodeId, Epoch)> {
        self.leaders.of(partitions, log)
    }
}

impl Node {
    /// Whether there are other nodes.
    pub fn is_clustered(&self) -> bool {
        !self.config.members.is_empty()
    }

    /// Whether there are other nodes, and this one is ready for them.
    pub fn speaks_to_peers(&self) -> bool {
        let has_booted = !matches!(self.stage, Stage::Booting | Stage::Starting(_));
        // One that was asked to end before that has nothing to say.
        self.is_clustered() && has_booted && self.partitions.contains_key(&LogId::METADATA)
    }

    /// A log has got records, which go to the followers at the end of the turn.
    pub(super) fn note_append(&mut self, log: LogId) {
        if self.is_clustered() && self.cluster.appended.last() != Some(&log) {
            self.cluster.appended.push(log);
            self.cluster.wakeful.rouse(log);
        }
    }

    /// Whether this node leads a log, and knows all that was ever shown of it.
    pub fn leads(&self, log: LogId) -> bool {
        self.partitions.get(&log).is_some_and(|partition| partition.leads().is_some())
    }

    /// Whether it has a replica of a log that hears its leader, and has missed nothing that only the
    /// leader could tell.
    pub fn follows(&self, log: LogId) -> bool {
        self.partitions.get(&log).is_some_and(|partition| {
            let replica = &partition.replicated.replica;
            partition.lacks().is_none()
                && replica.standing().leader.is_some_and(|leader| leader != replica.me())
        })
    }

    /// A follower of a log that this node leads, in this rack, with all records up to `end`.
    pub fn follower_in(&self, log: LogId, rack: &str, end: Offset) -> Option<NodeId> {
        let followers = self.partition(log).replicated.replica.followers();
        let is_there = |node: NodeId| {
            let hello = self.peers.hello(node).filter(|_| self.peers.is_alive(node));
            hello.is_some_and(|hello| hello.rack.as_deref() == Some(rack))
        };
        let there = followers.iter().filter(|follower| is_there(follower.id.node));
        let able = there.filter(|follower| follower.ack.held >= Some(end.0));
        able.max_by_key(|follower| follower.ack.held).map(|follower| follower.id.node)
    }

    /// Whether this node decides about the metadata.
    pub fn is_controller(&self) -> bool {
        self.leads(LogId::METADATA)
    }

    /// When [`Node::cluster_tick`] is wanted.
    pub(super) fn cluster_deadline(&self) -> Option<Mono> {
        if !self.speaks_to_peers() {
            return None;
        }
        let dials = self.peers.deadline();
        dials.into_iter().chain([self.cluster.tick_at]).min()
    }

    /// Time goes on for all replicas.
    pub(super) fn cluster_tick(&mut self, ctx: &mut TurnContext<'_>) {
        let now = ctx.now.mono;
        if !self.speaks_to_peers() || self.cluster.tick_at > now {
            return;
        }
        self.cluster.tick_at = now.after_ms(TICK_MS);
        self.cluster.ticks += 1;
        self.health_tick(ctx);
        self.peers.tick(now, self.cluster.ticks, self.cluster.health.condition);
        self.admission_tick(ctx, self.cluster.ticks);
        if !self.peers.is_admitted {
            return;
        }
        self.see_nodes(ctx);
        self.relays_tick(self.cluster.ticks);
        self.resign_superseded();
        self.congestion_tick();
        self.ask_majorities_again();
        self.barriers_tick(ctx);
        self.tick_replicas(ctx);
        self.transfers_tick(ctx);
        if self.cluster.ticks.is_multiple_of(ORPHANS_TICKS) {
            self.orphans_tick(ctx);
        }
        if self.cluster.ticks.is_multiple_of(MEMBERS_TICKS) {
            self.members_tick(ctx);
            self.repairs_tick(ctx);
        }
        self.see_spread(now);
        self.forwarding_tick(now);
    }

    /// Whether a member of a log that this node leads is alive and has all that is committed.
    pub(super) fn may_take_over(&self, log: LogId, id: ReplicaId) -> bool {
        let replica = &self.partition(log).replicated.replica;
        let follower = replica.followers().iter().find(|follower| follower.id == id);
        self.is_present(id)
            && self.peers.condition(id.node).is_some_and(|condition| !condition.is_impaired())
            && follower.is_some_and(|f| f.ack.held >= Some(replica.high_watermark()))
    }

    /// Another node has dialled this one.
    pub fn peer_accepted(&mut self, conn: ConnId) {
        self.peers.accept(conn, self.limits.request_bytes_max + FRAME_BYTES);
    }

    /// A connection between nodes is gone.
    pub fn peer_closed(&mut self, ctx: &mut TurnContext<'_>, conn: ConnId) {
        if let Some(from) = self.peers.speaker(conn) {
            self.cluster.states.lost(from);
        }
        self.peers.closed(ctx.now.mono, conn);
        self.forget(conn);
        if self.see_nodes(ctx) {
            // A closed connection leaves no doubt, so elections need not wait for the next tick.
            self.cluster.tick_at = ctx.now.mono;
        }
    }

    /// Another node has said something.
    pub(super) fn told_by(
        &mut self,
        ctx: &mut TurnContext<'_>,
        conn: ConnId,
        from: NodeId,
        frame: Frame,
    ) {
        match frame {
            // These belong to the handshake.
            Frame::Hello(_)
            | Frame::Handshake(_)
            | Frame::Members(_)
            | Frame::Alive { .. }
            | Frame::Forgotten { .. } => {}
            Frame::Log { log, lives, message, batches } => {
                self.replica_said(ctx, (from, lives), log, message, batches);
            }
            Frame::Progress { log, progress } => self.cluster.changing.told(log, progress),
            Frame::Status(status) => self.peers.status_received(from, status),
            Frame::Ping { tick } => self.peers.ping_received(from, tick),
            Frame::Leads { log, epoch } => self.leader_reported(ctx, (from, log), (epoch, 0), None),
            Frame::Leader(LeaderReport { log, epoch, version, isr }) => {
                self.leader_reported(ctx, (from, log), (epoch, version), Some(isr));
            }
            Frame::Relay { from: origin, to, frame } => {
                self.relayed(ctx, from, (origin, to), frame)
            }
            Frame::Declined { number } => self.was_declined(number),
            Frame::Elect { log } => self.elect_preferred(log),
            Frame::WantMetadataEnd { round } => self.metadata_end_requested(from, round),
            Frame::MetadataEnd { round, end } => self.metadata_end_received(from, round, end),
            Frame::Rebuild { topic, partition, loss } => {
                self.loss_reported(from, (topic, partition), loss);
            }
            Frame::Listeners(all) => {
                ctx.facts.extend(self.peers.listeners_received(from, all).map(Fact::Warning));
            }
            Frame::Request { number, listener, host, principal, request } => {
                let listener = self.peers.own_listener(from, listener);
                let id = RequestId { conn, seq: number };
                let asked = PassedOn { id, listener, host, principal, request, due: None };
                if self.peers.is_new_request(conn, number) {
                    self.cluster.forwarding.received.push(asked);
                }
            }
            Frame::Cleaned { log, life, point } => {
                self.clean_point_reported(ReplicaId { node: from, life }, log, point);
            }
            Frame::Draft { record } => self.draft_for(ctx, &record),
            Frame::WantState { log, end, at } => self.give_state(ctx, from, log, (end, at)),
            Frame::State { log, end, at, len, bytes } => {
                self.state_came(ctx, from, log, Piece { end, at, len, bytes });
            }
            Frame::Rests { log, epoch, end } => self.leader_rests(from, log, epoch, end),
            Frame::Confirm { log, epoch, round } => self.confirm(from, (log, epoch, round)),
            Frame::Confirmed { log, epoch, round } => self.confirmed(from, (log, epoch, round)),
            Frame::Knows { end } => {
                self.cluster.knows.insert(from, end);
                self.see_spread(ctx.now.mono);
            }
            Frame::Answer { number, answer } => self.was_answered(number, answer),
            Frame::Transaction(message) => self.deliver(ctx, message),
            Frame::WantProducerIds => self.give_producer_ids(ctx, from),
            Frame::ProducerIds(ids) => self.take_producer_ids(ids),
            Frame::Query(query) => self.handle_query(ctx, from, query),
        }
    }

    /// A replica may have begun to lead, or have ceased to.
    pub(super) fn see_leader(&mut self, ctx: &mut TurnContext<'_>, log: LogId) {
        let Some(partition) = self.partitions.get(&log) else { return };
        let (leads, name) = (partition.leads(), partition.name.clone());
        let before = self.cluster.leading.get(&log).copied();
        if leads != before {
            let epoch = leads.map(|epoch| epoch.0);
            ctx.facts.push(Fact::Leads { log, epoch });
            if before.is_some() {
                self.lost_lead(log);
            }
            match leads {
                None => {
                    self.cluster.leading.remove(&log);
                    // Followers would contest the election of the successor.
                    if !self.cluster.transfers.has(log) {
                        self.report_resignation(log);
                    }
                }
                Some(epoch) => {
                    self.cluster.leading.insert(log, epoch);
                    self.cluster.transfers.displaced.insert(log);
                    self.update_isr(ctx.now.mono, log);
                    if log == LogId::METADATA {
                        self.begin_to_control(ctx);
                    }
                }
            }
            if crate::metadata::is_internal(&name) {
                self.groups_follow(ctx);
                self.transactions_follow(ctx);
            }
        }
        if log == LogId::METADATA && self.stage == Stage::Joining && self.knows_cluster() {
            self.serve(ctx);
        }
    }

    fn begin_to_control(&mut self, ctx: &mut TurnContext<'_>) {
        match self.metadata.drafted_state() {
            Ok(drafted) => self.drafted = drafted,
            Err(why) => return ctx.facts.push(super::fencing::diverged_metadata(&why)),
        }
        self.name_cluster(ctx);
    }

    /// Whether the metadata here are as new as those of their leader when it was heard first.
    fn knows_cluster(&self) -> bool {
        let replica = &self.partition(LogId::METADATA).replicated.replica;
        // A new leader's high watermark is stale until it reaches the start of its epoch.
        let epoch_start = replica.log().history().entries().last().map_or(0, |last| last.1);
        self.peers.is_admitted
            && self.metadata.cluster_id().is_some()
            && replica.hard().log_epoch == replica.epoch()
            && replica.high_watermark() >= epoch_start
            && replica.standing().leader.is_some()
            && replica.high_watermark() >= self.cluster.metadata_committed
    }

    /// Asks for producer ids, and says what must come true before it makes sense to look again.
    pub(super) fn want_producer_ids(&mut self, ctx: &mut TurnContext<'_>) -> Need {
        let now = ctx.now.mono;
        if self.is_controller() {
            self.give_producer_ids(ctx, self.me());
        } else if self.cluster.asked_ids_at.is_none_or(|at| at.after_ms(10 * TICK_MS) <= now)
            && let Some((to, _)) = self.leader_of(LogId::METADATA)
        {
            self.cluster.asked_ids_at = Some(now);
            self.peers.say(to, &Frame::WantProducerIds, &[]);
        }
        Need::Told { log: LogId::METADATA }
    }

    fn give_producer_ids(&mut self, ctx: &mut TurnContext<'_>, to: NodeId) {
        if self.control().is_some_and(|led| led.id_blocks.iter().all(|(node, ..)| *node != to)) {
            let ids = self.set_producer_ids_aside(ctx);
            let end = self.partition(LogId::METADATA).end();
            self.control().expect("checked above").id_blocks.push((to, end, ids));
        }
    }

    fn take_producer_ids(&mut self, ids: std::ops::Range<i64>) {
        if self.producer_ids.is_empty() {
            self.producer_ids = ids;
        }
        self.cluster.asked_ids_at = None;
        self.waits.told(LogId::METADATA);
    }

    /// The leadership of the metadata log, if this node is the controller.
    fn control(&mut self) -> Option<&mut Leadership> {
        self.partitions.get_mut(&LogId::METADATA)?.leadership_mut()
    }

    /// The metadata are committed up to `end`, and done here: others are told.
    pub(super) fn spread_metadata(&mut self, ctx: &TurnContext<'_>, end: Offset) {
        if !self.is_clustered() {
            return;
        }
        if self.is_controller() {
            self.cluster.spreading.push_back((end, ctx.now.mono.after_ms(SPREAD_MS_MAX)));
            let partition = self.partitions.get_mut(&LogId::METADATA).expect("it is committed");
            partition.step(Cause::Announce, &mut self.storage);
            self.see_spread(ctx.now.mono);
        } else if let Some((leader, _)) = self.leader_of(LogId::METADATA) {
            self.peers.say(leader, &Frame::Knows { end }, &[]);
        }
        self.producer_ids_committed(end);
    }

    /// Lets go the answers whose changes every node that lives knows by now.
    fn see_spread(&mut self, now: Mono) {
        let alive = self.peers.nodes().filter(|node| self.peers.is_alive(*node));
        let known = alive.map(|node| self.cluster.knows.get(&node).copied().unwrap_or(Offset(0)));
        let known = known.min().unwrap_or(Offset(u64::MAX));
        let is_over = |(end, due): &mut (Offset, Mono)| *end <= known || *due <= now;
        while let Some((end, _)) = self.cluster.spreading.pop_front_if(is_over) {
            self.cluster.spread = self.cluster.spread.max(end);
        }
        let replies = &mut self.replies;
        self.waits.spread(self.cluster.spread, &mut |call, answer| {
            replies.push((call.id, answer.reply(call)));
        });
    }

    /// What an answer needs that tells of a change of the metadata: whoever asks any node next must
    /// find it.
    pub fn spread_everywhere(&self) -> Option<Need> {
        let end = self.partition(LogId::METADATA).end();
        self.is_clustered().then_some(Need::Spread { end })
    }

    /// Whether nobody is waited for any more who does not know the metadata up to `end`.
    pub fn is_spread(&self, end: Offset) -> bool {
        // What was committed before this node decided is not in the list.
        let committed = self.partition(LogId::METADATA).high_watermark();
        end <= self.cluster.spread || self.cluster.spreading.is_empty() && end <= committed
    }

    /// Producer ids that the metadata set aside may be used.
    fn producer_ids_committed(&mut self, end: Offset) {
        let Some(led) = self.control() else { return };
        let blocks: Vec<_> = led.id_blocks.extract_if(.., |(_, at, _)| *at <= end).collect();
        for (to, _, ids) in blocks {
            match to == self.me() {
                true => self.take_producer_ids(ids),
                false => self.peers.say(to, &Frame::ProducerIds(ids), &[]),
            }
        }
    }

    /// Where clients who came through this listener reach a node, if it lives.
    pub fn endpoint_of(&self, node: NodeId, listener: ListenerId) -> Option<Endpoint> {
        match node == self.me() {
            true => Some(self.config.endpoint(listener).clone()),
            false => self.peers.broker(node, listener).map(|broker| broker.endpoint),
        }
    }
}
