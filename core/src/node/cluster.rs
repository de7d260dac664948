//! A node among others: how a cluster begins, who leads what, and what is passed on.
//!
//! A new data directory has a metadata log without members, and a life of its own. Once a node has
//! met all others and every one of them is new, the one with the lowest number names the members;
//! from then on they are what the log says. Nobody else joins that way: a directory that was lost
//! comes back as another replica, and the controller gives it the place of the lost one
//! ([`super::members`]).

use super::catch_up::{Piece, States};
use super::confirming::Confirming;
use super::log_reader::LogReader;
use super::members::Changing;
use super::resting::Wakeful;
use super::{Node, Reply, Stage, TurnContext};
use crate::auth::Principal;
use crate::config::broker::Endpoint;
use crate::metadata::members::directory;
use crate::partition::Partition;
use crate::partition::leadership::Leadership;
use crate::partition::replica::TICK_MS;
use crate::peers::Peers;
use crate::peers::frame::Frame;
use crate::seam::{ConnId, Fact, ListenerId};
use crate::session::RequestId;
use crate::waits::Need;
use bytes::Bytes;
use rand_core::Rng;
use sordini_log::{Epoch, LogId, Mono, Offset};
use sordini_raft::NodeId;
use sordini_raft::consensus::{Cause, Message, ReplicaId};
use std::collections::{BTreeMap, VecDeque};

/// How long an answer waits for other nodes to know of a change of the metadata, ms.
const SPREAD_MS_MAX: u64 = 1000;
/// How long another node may take over a client's request, ms.
const PASSED_ON_MS: u64 = 30_000;
/// What a frame has beside its batches, or a request beside what a client may send.
const FRAME_BYTES: u32 = 1 << 20;
/// How often a leader looks whether another one is preferred, in ticks.
const PREFERENCE_TICKS: u64 = 10;
/// How often changes of members are looked after, in ticks.
const MEMBERS_TICKS: u64 = 2;

/// What a node knows of the others, but for the connections.
#[derive(Clone, Debug, Default)]
pub struct Cluster {
    /// The logs that this node leads, and since which epoch.
    pub(super) leading: BTreeMap<LogId, Epoch>,
    /// Logs that have got records since the last turn, which followers may lack.
    appended: Vec<LogId>,
    /// Who leads logs that this node does not have, as the leaders say.
    told: BTreeMap<LogId, (u32, NodeId)>,
    /// What leaders ask who may have been deposed.
    pub(super) confirming: Confirming,
    /// Logs for which time goes on, and the nodes that are heard.
    pub(super) wakeful: Wakeful,
    /// When replicas are told that time goes on.
    tick_at: Mono,
    ticks: u64,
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
    /// Requests of clients that another node serves, which one, and until when.
    passed_on: BTreeMap<u64, (RequestId, NodeId, Mono)>,
    passed_next: u64,
    /// When producer ids were asked for last.
    asked_ids_at: Option<Mono>,
    /// Requests that came from other nodes and are to be served.
    asked: Vec<PassedOn>,
    /// Logs whose members change.
    pub(super) changing: Changing,
}

/// A client's request that came from another node.
#[derive(Clone, Debug)]
pub struct PassedOn {
    /// Its place among those of that node.
    pub id: RequestId,
    /// The listener that it came through there.
    pub listener: u16,
    /// Who sent it.
    pub host: Option<std::net::IpAddr>,
    /// In whose name.
    pub principal: Principal,
    /// Its frame.
    pub request: Bytes,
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
        std::mem::take(&mut self.asked)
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
        if let Some(partition) = partitions.get(&log) {
            let standing = partition.replicated.replica.standing();
            return standing.leader.map(|leader| (leader.node, Epoch(standing.epoch)));
        }
        self.told.get(&log).map(|(epoch, node)| (*node, Epoch(*epoch)))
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

    /// Who leads a log, as far as this node knows.
    pub fn leader_of(&self, log: LogId) -> Option<(NodeId, Epoch)> {
        self.cluster.leader_of(&self.partitions, log)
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
        self.peers.tick();
        self.admission_tick(ctx, self.cluster.ticks);
        if !self.peers.is_admitted {
            return;
        }
        self.see_nodes(ctx);
        self.ask_majorities_again();
        self.barriers_tick(ctx);
        for log in self.cluster.wakeful.logs() {
            let chance = self.rng.next_u32();
            if let Some(partition) = self.partitions.get_mut(&log) {
                partition.step(Cause::Tick { chance }, &mut self.storage);
                self.follow_up(ctx, log);
            }
            self.see_rest(log);
        }
        if self.cluster.ticks.is_multiple_of(PREFERENCE_TICKS) {
            self.prefer_leaders(ctx);
            self.orphans_tick(ctx);
        }
        if self.cluster.ticks.is_multiple_of(MEMBERS_TICKS) {
            self.members_tick(ctx);
            self.repairs_tick(ctx);
        }
        self.see_spread(now);
        self.give_up_passed_on(|_, due, _| due <= now);
    }

    /// Hands leadership to the first member of a log that is alive and has all that is committed.
    fn prefer_leaders(&mut self, ctx: &mut TurnContext<'_>) {
        for log in self.cluster.leading.keys().copied().collect::<Vec<_>>() {
            let replica = &self.partition(log).replicated.replica;
            let voters = replica.hard().configuration.voters.iter().copied();
            let mut before = voters.take_while(|id| *id != replica.me());
            let Some(to) = before.find(|id| self.may_take_over(log, *id)) else { continue };
            let partition = self.partitions.get_mut(&log).expect("as above");
            partition.step(Cause::HandOver { to }, &mut self.storage);
            self.follow_up(ctx, log);
        }
    }

    /// Whether a member of a log that this node leads is alive and has all that is committed.
    pub(super) fn may_take_over(&self, log: LogId, id: ReplicaId) -> bool {
        let replica = &self.partition(log).replicated.replica;
        let follower = replica.followers().iter().find(|follower| follower.id == id);
        let hello = self.peers.hello(id.node).filter(|_| self.peers.is_alive(id.node));
        hello.is_some_and(|hello| hello.life == directory(id.life))
            && follower.is_some_and(|f| f.ack.held >= Some(replica.high_watermark()))
    }

    /// Tells a peer which logs this node leads.
    pub(super) fn announce_leaders(&mut self, to: NodeId) {
        for (log, epoch) in &self.cluster.leading {
            self.peers.say(to, &Frame::Leads { log: *log, epoch: epoch.0 }, &[]);
        }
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
        self.see_nodes(ctx);
        self.give_up_passed_on(|node, _, peers| !peers.is_alive(node));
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
            Frame::Leads { epoch, .. } if i32::try_from(epoch).is_err() => {} // no such epoch
            Frame::Leads { log, epoch } => {
                let told = self.cluster.told.entry(log).or_insert((epoch, from));
                if told.0 <= epoch {
                    *told = (epoch, from);
                }
            }
            Frame::Request { number, listener, host, principal, request } => {
                let id = RequestId { conn, seq: number };
                let asked = PassedOn { id, listener, host, principal, request };
                if self.peers.is_new_request(conn, number) {
                    self.cluster.asked.push(asked);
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
                None => drop(self.cluster.leading.remove(&log)),
                Some(epoch) => {
                    self.cluster.leading.insert(log, epoch);
                    self.peers.say_all(&Frame::Leads { log, epoch: epoch.0 });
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

    /// Passes a client's request on to the leader of the metadata log; false if nobody is known.
    pub fn pass_on(&mut self, ctx: &TurnContext<'_>, id: RequestId, request: &Bytes) -> bool {
        let leader = self.leader_of(LogId::METADATA).map(|(node, _)| node);
        let Some(to) = leader.filter(|node| self.peers.is_alive(*node)) else { return false };
        let number = self.cluster.passed_next;
        self.cluster.passed_next += 1;
        let due = ctx.now.mono.after_ms(PASSED_ON_MS);
        self.cluster.passed_on.insert(number, (id, to, due));
        let (listener, host) = (ctx.listener.0, ctx.client.host);
        let (principal, request) = (ctx.principal.clone(), request.clone());
        let frame = Frame::Request { number, listener, host, principal, request };
        self.peers.say(to, &frame, &[]);
        true
    }

    /// Nobody will answer these requests any more.
    fn give_up_passed_on(&mut self, is_lost: impl Fn(NodeId, Mono, &Peers) -> bool) {
        let all = self.cluster.passed_on.iter();
        let lost = all.filter(|(_, (_, node, due))| is_lost(*node, *due, &self.peers));
        let lost: Vec<u64> = lost.map(|(number, _)| *number).collect();
        lost.into_iter().for_each(|number| self.was_answered(number, None));
    }

    fn was_answered(&mut self, number: u64, answer: Option<Bytes>) {
        let Some((id, ..)) = self.cluster.passed_on.remove(&number) else { return };
        let reply = match answer {
            Some(answer) => Reply::Answer(answer.into()),
            None => Reply::Close("the cluster's controller did not answer".into()),
        };
        self.replies.push((id, reply));
    }

    /// The answer to a request that another node has passed on.
    pub fn answer_peer(&mut self, id: RequestId, reply: Reply) {
        let Some(to) = self.peers.speaker(id.conn) else { return };
        let answer = match reply {
            Reply::Answer(body) => body.joined(),
            Reply::Silence | Reply::Close(_) => None,
        };
        self.peers.say(to, &Frame::Answer { number: id.seq, answer }, &[]);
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
            replies.push((call.id, Reply::Answer(answer.encode(call))));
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
