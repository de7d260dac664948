//! Nodes and reassignments: leaders report progress, and the controller proposes the next step.
//!
//! A node whose data directory was lost returns with an empty one. The controller records the new
//! directory id, and each log with a replica on the old one gets a new replica, step by step
//! ([`crate::metadata::members`]). Messages may be lost, so all are repeated until the change ends.

use super::balancer::Urgency;
use super::internal_topics::INTERNAL_REPLICAS;
use super::resizing::{Resizing, is_healthy, is_reachable};
use super::{Controller, Drafting};
use crate::base::scan::Scan;
use crate::config::lookup::{Layer, Lookup};
use crate::context::{Local, TurnContext};
use crate::metadata::members::Progress;
use crate::metadata::members::nodes::PeerEntry;
use crate::metadata::{Changing, FeatureLevel, Metadata, MetadataRecord, PartitionId, TopicId};
use crate::partition;
use crate::peers::Peers;
use crate::peers::frame::{Frame, Loss};
use crate::replicas::Replicas;
use crate::seam::Fact;
use sordini_btree::BTreeMap;
use sordini_log::{LogId, Offset};
use sordini_mutant::mutant;
use sordini_raft::NodeId;
use sordini_raft::consensus::Configuration;
use sordini_raft::consensus::{Follower, ReplicaId};

/// A learner becomes a voter once it lacks at most this many records.
const READY_RECORDS: u64 = 1000;
/// Of the reassignments that wait for their turn, at most so many are reported in one tick.
const QUEUED_REPORTS: usize = 256;
/// A tick visits so many scan slices of the running ones. After a disk loss, all run at once.
const RUNNING_SLICES: usize = 8;
/// A copy that corrupt records block is logged once in so many rounds: every 20 s.
const WARNING_ROUNDS: usize = 100;
/// An upper bound of the size of a replica set in a record.
const MEMBERS_BYTES: usize = 400;

/// The reassignments in progress.
#[derive(Clone, Debug, Default)]
pub(super) struct Reassignments {
    /// The end of the committed metadata for which `quarantined` and `goals` were updated.
    seen: Offset,
    /// The queued reassignments take turns: to be reported, and to be considered by the controller.
    reported: Scan<LogId>,
    considered: Scan<LogId>,
    /// A faster pass over them, which reports only repairs.
    repairs_reported: Scan<LogId>,
    /// The running ones take turns too.
    running_reported: Scan<LogId>,
    running_considered: Scan<LogId>,
    /// Counts the ticks.
    round: usize,
    /// This node's replicas that lost their hard state and are still members.
    pub quarantined: Vec<(PartitionId, LogId)>,
    /// The losses that nodes have reported, for the controller.
    pub losses: BTreeMap<PartitionId, (NodeId, Loss)>,
    /// The high watermark when each follower first came close to it. It must get that far: a voter
    /// that is stuck before a corrupt or oversized batch would block commits.
    goals: BTreeMap<(LogId, ReplicaId), u64>,
    /// The progress that their leaders have reported, on the controller.
    progress: BTreeMap<LogId, Progress>,
}

impl Reassignments {
    /// Whether the leader has reported that a quorum has stored a partition's replica set.
    pub fn is_settled(&self, partition: &crate::metadata::Partition) -> bool {
        self.progress.get(&partition.log).is_some_and(|p| p.version == partition.members.version)
    }
}

impl Controller {
    /// Tells the controller of the progress of reassignments, and of lost replicas.
    pub(crate) fn report_reassignments(
        &mut self,
        replicas: &Replicas,
        local: &Local,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
        has_conflicts: bool,
    ) {
        let end = replicas.metadata.end();
        if self.reassignments.seen != end {
            self.reassignments.quarantined = replicas.unclaimed.quarantined(
                &replicas.partitions,
                &replicas.metadata,
                local.me(),
            );
            self.reassignments.seen = end;
            self.reassignments.goals.retain(|(log, _), _| replicas.metadata.is_changing(*log));
        }
        self.reassignments.round += 1;
        let (round, count) = (self.reassignments.round, local.limits.scan_items_max);
        let Changing { queued, running, .. } = replicas.metadata.changing_partitions();
        let running = self.reassignments.running_reported.rotate(running, running_max(local));
        let mut repairs = self.reassignments.repairs_reported.rotate(queued, running_max(local));
        repairs.retain(|log| is_repair(&replicas.metadata, *log));
        let mut queued = self.reassignments.reported.rotate(queued, count.min(QUEUED_REPORTS));
        queued.extend(repairs);
        for (topic, index, log) in replicas.metadata.changing_among(running.iter().chain(&queued)) {
            self.report_progress(replicas, local, peers, log);
            if round.is_multiple_of(WARNING_ROUNDS) {
                ctx.facts.extend(replicas.blocked_copy(log).map(Fact::Warning));
                ctx.facts.extend(held_move(replicas, (topic, index)).map(Fact::Warning));
            }
            self.report_survival(replicas, local, peers, (topic, index), has_conflicts);
        }
        self.report_quarantined(replicas, local, peers);
    }

    /// On the controller: proposes the next steps of all reassignments.
    pub(crate) fn propose_reassignments(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &mut Peers,
        drafting: &mut Drafting<'_>,
        ctx: &mut TurnContext<'_>,
    ) {
        if replicas.is_controller() && !replicas.transfers.has(LogId::METADATA) {
            resend_voters(replicas, peers);
            if let Some(level) = self.late_founding_level(local, peers) {
                self.propose(replicas, local, peers, drafting, ctx, |admin| {
                    admin.found_level(level, false)
                });
            }
            self.propose_membership(replicas, local, peers, drafting, ctx);
            self.propose_resizing(replicas, local, peers, drafting, ctx);
        }
    }

    /// The leader of a log tells the controller which replicas have caught up.
    fn report_progress(
        &mut self,
        replicas: &Replicas,
        local: &Local,
        peers: &mut Peers,
        log: LogId,
    ) {
        // A sole voter with incomplete state needs other voters before it can hand over.
        let leads = |p: &&partition::Partition| {
            p.leads().is_some() || p.is_sole_voter() && p.replicated.replica.knows_committed()
        };
        let Some(partition) = replicas.partitions.get(&log).filter(leads) else { return };
        let replica = &partition.replicated.replica;
        let Some(version) = replica.settled() else { return };
        let end = replica.log().end();
        let (committed, goals) = (replica.high_watermark(), &mut self.reassignments.goals);
        let is_ready = |f: &&Follower| {
            let Some(held) = f.ack.held.filter(|held| held + READY_RECORDS >= end) else {
                return false;
            };
            let goal = *goals.entry((log, f.id)).or_insert(committed);
            held >= goal.min(committed)
                && replicas.throttle.has_caught_up(&replicas.partitions, &replicas.metadata, log, f)
        };
        let ready = replica.followers().iter().filter(is_ready).map(|f| f.id).collect();
        let progress = Progress { version, ready };
        match replicas.leader_of(LogId::METADATA) {
            Some((node, _)) if node == local.me() => self.on_progress(log, progress),
            Some((node, _)) => peers.say(node, &Frame::Progress { log, progress }, &[]),
            None => {}
        }
    }

    /// Proposes the nodes that have joined, and the next step of each reassignment.
    fn propose_membership(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &Peers,
        drafting: &mut Drafting<'_>,
        ctx: &mut TurnContext<'_>,
    ) {
        let mut records = self.newcomers(peers, ctx);
        // A directory that has returned keeps its vote until it is replaced, so it can be elected.
        let (node, own) = (local.me(), replicas.partitions.directory_id());
        if self.proposed.nodes().get(&node).is_some_and(|known| known.directory() != own)
            && !self.proposed.has_decommissioned(node, own)
        {
            let what = format!("node {} is back with an earlier data directory", node.0);
            ctx.facts.push(Fact::Warning(what));
            records.push(MetadataRecord::NodeJoined { node, life: own.0 });
        }
        // A proposed reassignment is picked up once it is committed.
        let mut losses = std::mem::take(&mut self.reassignments.losses);
        let Changing { queued, running, .. } = replicas.metadata.changing_partitions();
        let is_idle = queued.is_empty()
            && running.is_empty()
            && !replicas.metadata.is_changing(LogId::METADATA);
        if records.is_empty() && !(is_idle && losses.is_empty()) {
            let Reassignments { considered, running_considered, progress, .. } =
                &mut self.reassignments;
            let mut reported = considered.rotate(progress, local.limits.scan_items_max);
            for log in reported.iter().filter(|log| !self.proposed.is_changing(**log)) {
                progress.remove(log);
            }
            let copies = self.balancer.copies().iter().take(running_max(local));
            reported
                .extend(copies.filter_map(|place| Some(self.proposed.partition_at(*place)?.log)));
            let running = &self.proposed.changing_partitions().running;
            let running = running_considered.rotate(running, running_max(local));
            let changing = self.proposed.changing_among(running.iter().chain(&reported));
            let progress = &self.reassignments.progress;
            let (mut free, mut space) = ([None; 2], None);
            let next = |(topic, index, log): (TopicId, i32, LogId)| {
                let place = (topic, index);
                self.rebuild_step(place, losses.remove(&place)).or_else(|| {
                    let is_up = |node| is_reachable(local, peers, node);
                    let partition =
                        self.proposed.topic_by_id(topic).and_then(|t| t.partition(index));
                    let waiting = partition.filter(|partition| partition.is_queued());
                    if waiting.is_some_and(|p| !p.added().all(is_up)) {
                        return None;
                    }
                    let record = self.proposed.next_members(place, progress.get(&log)?, is_up)?;
                    let before = partition.map(|partition| &partition.members);
                    if may_lose_quorum(replicas, local, before, &record) {
                        return None;
                    }
                    if let Some(partition) = waiting {
                        let for_repairs = is_repair(&self.proposed, log);
                        let count = || self.free_copies(replicas, local, peers, for_repairs);
                        let free: &mut usize =
                            free[usize::from(for_repairs)].get_or_insert_with(count);
                        let (balancer, left) = (&self.balancer, free.checked_sub(1)?);
                        let space =
                            space.get_or_insert_with(|| balancer.free_space(&self.proposed));
                        balancer.reserve(space, partition).then_some(())?;
                        *free = left;
                    }
                    Some(record)
                })
            };
            records.extend(changing.into_iter().filter_map(next));
            records.extend(losses.into_iter().filter_map(|(at, l)| self.rebuild_step(at, Some(l))));
        }
        if records.is_empty() {
            return;
        }
        let has_grown = records.iter().any(|r| matches!(r, MetadataRecord::NodeJoined { .. }));
        self.propose(replicas, local, peers, drafting, ctx, |admin| {
            for record in records {
                // What finds no place comes with the next tick.
                if admin.draft.has_room(1, MEMBERS_BYTES) {
                    admin.draft.put(record);
                }
            }
            if has_grown {
                admin.widen_internal_topics(INTERNAL_REPLICAS);
            }
        });
    }

    /// How many more partitions may begin to copy. One that cannot advance holds up no other.
    /// Repairs wait only for repairs, and by default only for the balancer's slots.
    fn free_copies(
        &self,
        replicas: &Replicas,
        local: &Local,
        peers: &Peers,
        for_repairs: bool,
    ) -> usize {
        const KEY: &str = "reassignment.max.concurrent.copies";
        let lookup = Lookup { metadata: &self.proposed, config: &local.config };
        if for_repairs && lookup.broker(KEY).is_none_or(|(_, layer)| layer == Layer::Default) {
            return usize::MAX;
        }
        let max = lookup.number(KEY) as usize;
        let running = self.proposed.changing_partitions().running.values();
        let running = running.filter(|place| !self.balancer.is_stalled(**place));
        let partitions = running.filter_map(|place| self.proposed.partition_at(*place));
        // The last leader of an offline partition stays on record.
        let is_led =
            |log| replicas.leader_of(log).is_some_and(|(node, _)| is_reachable(local, peers, node));
        let copying = partitions.filter(|partition| {
            !partition.target.is_empty()
                && (!for_repairs || is_repair(&self.proposed, partition.log))
                && !self.proposed.would_strand(partition)
                && is_led(partition.log)
                && partition
                    .members
                    .learners
                    .iter()
                    .any(|id| is_healthy(replicas, local, peers, id.node))
        });
        max - copying.take(max).count()
    }

    /// Nodes that are connected with another data directory or address than the metadata have.
    fn newcomers(&self, peers: &Peers, ctx: &mut TurnContext<'_>) -> Vec<MetadataRecord> {
        let mut records = Vec::new();
        for node in peers.nodes().filter(|node| peers.is_alive(*node)) {
            let Some(directory) = peers.hello(node).map(|hello| hello.directory()) else {
                continue;
            };
            let known = self.proposed.nodes().get(&node);
            if self.proposed.has_decommissioned(node, directory) {
                continue;
            }
            // The others have the address of a founder in their configuration.
            let has_joined = matches!(self.proposed.peer_entry(node), Some(PeerEntry::Joined(_)));
            let profile = peers.profile(node).filter(|profile| profile.joins || has_joined);
            let entry = profile.map(|profile| PeerEntry::Joined(&profile.address));
            records.extend(self.proposed.peer_entry_record(node, entry));
            if known.is_some_and(|known| known.directory() == directory) {
                continue;
            }
            if known.is_some() {
                ctx.facts.push(Fact::Warning(format!(
                    "node {} has restarted with a new data directory: replicating its partitions \
                     to it",
                    node.0
                )));
            }
            records.push(MetadataRecord::NodeJoined { node, life: directory.0 });
        }
        records
    }

    /// Proposes the cluster id at the first start, and the nodes once there are several.
    pub(crate) fn register_cluster(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &Peers,
        drafting: &mut Drafting<'_>,
        ctx: &mut TurnContext<'_>,
    ) {
        let is_named = self.proposed.cluster_id().is_some();
        let is_enrolled = !local.is_clustered() || !self.proposed.nodes().is_empty();
        if is_named && is_enrolled {
            return;
        }
        let metadata = &replicas.partition(LogId::METADATA).replicated.replica;
        let members = metadata.hard().configuration.clone();
        let nodes = members.members().into_iter().map(|id| id.node);
        let (met, late): (Vec<NodeId>, Vec<NodeId>) =
            nodes.partition(|node| local.levels_of(peers, *node).is_some());
        let level = local.common_level(peers, met.into_iter());
        if let Some(node) = late.first().filter(|_| !is_named) {
            ctx.facts.push(Fact::Warning(format!(
                "node {} is unreachable while the cluster forms, so the cluster stays at feature \
                 level 1 until that node is back or unregistered",
                node.0
            )));
        }
        self.propose(replicas, local, peers, drafting, ctx, |admin| {
            if !is_named {
                admin.found_cluster();
                admin.found_level(level, !late.is_empty());
            }
            if !is_enrolled {
                admin.enrol(&members);
            }
        });
    }

    /// The level of a new cluster whose last founder has arrived. It is never above the one that
    /// was noted at the founding, so no upgrade raises it.
    fn late_founding_level(&self, local: &Local, peers: &Peers) -> Option<FeatureLevel> {
        let pending = self.proposed.pending_level().filter(|_| mutant!(Z16, true, false))?;
        let mut nodes = self.proposed.nodes().keys();
        nodes.try_fold(pending, |level, node| Some(level.min(local.levels_of(peers, *node)?.max)))
    }

    /// The leader of a log has reported the progress of its reassignment.
    pub(crate) fn on_progress(&mut self, log: LogId, progress: Progress) {
        self.reassignments.progress.insert(log, progress);
    }

    /// This node is no longer the controller.
    pub(crate) fn resign(&mut self) {
        self.reassignments.progress.clear();
        self.reassignments.losses.clear();
        self.resizing = Resizing::default();
        self.balancer.resign();
    }
}

/// On the controller: the warning about a reassignment that waits for a node's directory.
fn held_move(replicas: &Replicas, (topic, index): PartitionId) -> Option<String> {
    let topic = replicas.metadata.topic_by_id(topic).filter(|_| replicas.is_controller())?;
    let partition = topic.partition(index).filter(|p| replicas.metadata.would_strand(p))?;
    Some(format!(
        "{}-{index}: the reassignment waits, because offline partitions still need the previous \
         data directory of node {}. Restart that node with it, or run `sordini cluster recover`",
        topic.name, partition.target[0].0
    ))
}

/// Whether a reassignment replaces a failed node's replica, or relieves a disk.
fn is_repair(metadata: &Metadata, log: LogId) -> bool {
    mutant!(Z02, Urgency::of(metadata.balance().reason(log).goal()) < Urgency::Ordinary, false)
}

fn running_max(local: &Local) -> usize {
    local.limits.scan_items_max.saturating_mul(RUNNING_SLICES)
}

/// Repeats the replica set of the metadata log to members that lack it: a new one takes no
/// records before.
fn resend_voters(replicas: &Replicas, peers: &mut Peers) {
    let replica = &replicas.partition(LogId::METADATA).replicated.replica;
    let members = replica.hard().configuration.clone();
    let lacking = replica.followers().iter().filter(|f| f.ack.version < members.version);
    let lacking: Vec<NodeId> = lacking.map(|f| f.id.node).collect();
    let frame = Frame::Members(members);
    lacking.into_iter().for_each(|node| peers.say(node, &frame, &[]));
}

/// Whether a record begins a change to voters of which too few have acknowledged the committed
/// metadata. A node that has just vanished still counts as reachable, and a joint configuration
/// without a quorum cannot be undone. `before` has a partition's members: its leader vouches for the
/// new ones, so only a shrink is at risk.
fn may_lose_quorum(
    replicas: &Replicas,
    local: &Local,
    before: Option<&Configuration>,
    record: &MetadataRecord,
) -> bool {
    let MetadataRecord::MembersChanged { members: Configuration { incoming, .. }, .. } = record
    else {
        return false;
    };
    if incoming.is_empty() || before.is_some_and(|set| set.voters.len() <= incoming.len()) {
        return false;
    }
    let log = &replicas.partition(LogId::METADATA).replicated.replica;
    let current = log.followers().iter().filter(|one| one.ack.held >= Some(log.high_watermark()));
    let current = Vec::from_iter(current.map(|one| one.id.node).chain([local.me()]));
    incoming.iter().filter(|id| current.contains(&id.node)).count() <= incoming.len() / 2
}
