//! Unclean elections: a partition without a majority continues from its best surviving replica.
//!
//! One begins when an operator requests it, which vouches that the silent replicas are stopped.
//! With `unclean.leader.election.enable` it also begins once a majority is lost for good, but then
//! waits for every voter that may still exist. The controller surveys the survivors, and proposes
//! the records of [`crate::metadata::unclean`].
//!
//! A request alone never starts a partition empty, even if its last replica stops during the
//! survey. That takes a confirmation of the stopped nodes, given to the controller itself.

use super::{Controller, Drafting};
use crate::config::topic::TopicConfig;
use crate::context::{Local, TurnContext};
use crate::metadata::placement::planner::{Node, Role};
use crate::metadata::{Admin, FeatureLevel, Metadata, PartitionId, ResourceKind};
use crate::peers::Peers;
use crate::peers::frame::{Frame, LogPosition, Unclean, UncleanStep};
use crate::replicas::{Replicas, version_above};
use crate::seam::Fact;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::{LogId, Mono, Offset};
use sordini_raft::NodeId;
use sordini_raft::consensus::ReplicaId;

const KEY: &str = "unclean.leader.election.enable";
/// How long a node repeats an operator's request to the controller, ms.
const REQUEST_MS: u64 = 10_000;
/// How long the controller acts on one such message, ms.
const VOUCHED_MS: u64 = 1000;
/// How long an empty start waits for a node that keeps no removed replica, ms.
const BETTER_NODE_MS: u64 = 3000;

/// The unclean elections in progress.
#[derive(Clone, Debug, Default)]
pub(super) struct UncleanElections {
    /// The end of the committed metadata from which `automatic` was computed.
    seen: Offset,
    /// The partitions that have lost their majority, and whose topic enables the election.
    automatic: Vec<PartitionId>,
    has_announced_key: bool,
    /// Operators' requests to this node: the version of the replica set, and their deadline.
    requests: BTreeMap<PartitionId, (u64, Mono)>,
    /// On the controller.
    surveys: BTreeMap<PartitionId, Survey>,
    /// On the controller: the partitions that may start empty.
    permits: BTreeMap<PartitionId, Permit>,
}

/// An operator's confirmation that a partition may start empty.
#[derive(Clone, Debug)]
struct Permit {
    /// The version of the replica set for which it was given.
    version: u64,
    /// The nodes whose replicas are given up.
    stopped: Vec<NodeId>,
    until: Mono,
}

#[derive(Clone, Debug, Default)]
struct Survey {
    version: u64,
    /// Until when silent replicas count as stopped.
    vouched_until: Mono,
    positions: BTreeMap<NodeId, Option<LogPosition>>,
    /// When it first found only nodes that may keep a removed replica.
    lacks_node_since: Option<Mono>,
}

impl UncleanElections {
    /// The survey of this version of a partition's replica set.
    fn survey(&mut self, place: PartitionId, version: u64) -> &mut Survey {
        let survey = self.surveys.entry(place).or_default();
        if survey.version != version {
            *survey = Survey { version, ..Survey::default() };
        }
        survey
    }

    fn refresh(&mut self, metadata: &Metadata, local: &Local, ctx: &mut TurnContext<'_>) {
        if std::mem::replace(&mut self.seen, metadata.end()) == self.seen {
            return;
        }
        if !is_key_set(metadata, local) {
            return self.automatic.clear();
        }
        let is_enabled = |name: &str| TopicConfig::elects_uncleanly(metadata, &local.config, name);
        self.automatic = metadata.without_majority();
        self.automatic.retain(|(topic, _)| {
            metadata.feature_level() >= FeatureLevel::UNCLEAN_ELECTION
                && metadata.topic_by_id(*topic).is_some_and(|topic| is_enabled(&topic.name))
        });
        self.automatic.sort_unstable();
        if !std::mem::replace(&mut self.has_announced_key, true) {
            ctx.facts.push(Fact::Warning(format!(
                "{KEY}=true: from feature level {} on, a partition whose majority is replaced or \
                 unregistered continues without the records that only those replicas had. Earlier \
                 releases ignored this key",
                FeatureLevel::UNCLEAN_ELECTION
            )));
        }
    }
}

/// Whether the key is true as a default, or on any topic.
fn is_key_set(metadata: &Metadata, local: &Local) -> bool {
    let topics = metadata.configured(ResourceKind::Topic);
    let mut values = topics.filter_map(|topic| metadata.configs(topic).get(KEY));
    TopicConfig::elects_uncleanly(metadata, &local.config, "")
        || values.any(|value| value.trim().eq_ignore_ascii_case("true"))
}

/// An empty voter replaces a removed replica, which may be a lost chunk's last copy, and a learner
/// waits for it. So this marks the nodes that may keep one as down, if `needed` others are open.
/// Returns whether they are.
fn avoid_keeping_nodes(nodes: &mut [Node], needed: usize, may_keep: &[NodeId]) -> bool {
    let others = nodes.iter().filter(|node| !may_keep.contains(&node.id));
    let has_enough = others.filter(|node| node.role == Role::Open).count() >= needed;
    let avoided = nodes.iter_mut().filter(|node| has_enough && may_keep.contains(&node.id));
    avoided.for_each(|node| node.role = Role::Down);
    has_enough
}

fn version_of(metadata: &Metadata, place: PartitionId) -> Option<u64> {
    metadata.partition_at(place).map(|partition| partition.members.version)
}

fn name_of(metadata: &Metadata, (topic, index): PartitionId) -> String {
    format!("{}-{index}", metadata.topic_by_id(topic).map_or("", |topic| &topic.name))
}

impl Controller {
    /// An operator has requested an unclean election from this node.
    pub(crate) fn request_unclean(&mut self, metadata: &Metadata, now: Mono, place: PartitionId) {
        if let Some(version) = version_of(metadata, place) {
            self.unclean.requests.insert(place, (version, now.after_ms(REQUEST_MS)));
        }
    }

    /// Lets a requested election start a partition empty, if only these nodes may have a replica.
    pub(crate) fn permit_empty(
        &mut self,
        metadata: &Metadata,
        now: Mono,
        place: PartitionId,
        stopped: &BTreeSet<NodeId>,
    ) {
        let Some(known) = metadata.partition_at(place) else { return };
        let stopped = stopped.iter().copied().filter(|node| known.involves(*node)).collect();
        let (version, until) = (known.members.version, now.after_ms(REQUEST_MS));
        self.unclean.permits.insert(place, Permit { version, stopped, until });
    }

    /// Repeats requests. The controller advances its surveys.
    pub(crate) fn unclean_tick(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &mut Peers,
        drafting: &mut Drafting<'_>,
        ctx: &mut TurnContext<'_>,
    ) {
        self.unclean.refresh(&replicas.metadata, local, ctx);
        self.repeat_requests(replicas, local, peers, ctx);
        self.unclean.permits.retain(|_, permit| ctx.now.mono < permit.until);
        if !replicas.is_controller() || replicas.transfers.has(LogId::METADATA) {
            return self.unclean.surveys.clear();
        }
        let (now, unclean) = (ctx.now.mono, &mut self.unclean);
        let automatic = unclean.automatic.clone();
        let is_wanted = |place: &PartitionId| automatic.binary_search(place).is_ok();
        unclean.surveys.retain(|place, survey| now < survey.vouched_until || is_wanted(place));
        for place in &automatic {
            if let Some(version) = version_of(&replicas.metadata, *place) {
                unclean.survey(*place, version);
            }
        }
        for place in self.unclean.surveys.keys().copied().collect::<Vec<_>>() {
            self.advance_survey(replicas, local, peers, drafting, ctx, place);
        }
    }

    fn repeat_requests(
        &mut self,
        replicas: &Replicas,
        local: &Local,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
    ) {
        for (partition, (version, deadline)) in std::mem::take(&mut self.unclean.requests) {
            let Some(known) = replicas.metadata.partition_at(partition) else { continue };
            let is_up = |node| node == local.me() || peers.is_reachable(node);
            if known.members.version != version || replicas.metadata.can_elect(known, is_up) {
                continue;
            }
            if deadline <= ctx.now.mono {
                ctx.facts.push(Fact::Warning(format!(
                    "{}: the unclean election has timed out. It needs a running replica, and a \
                     controller that reaches all of those. Check `sordini cluster recover`, and \
                     request it again",
                    name_of(&replicas.metadata, partition)
                )));
                continue;
            }
            self.unclean.requests.insert(partition, (version, deadline));
            if let Some((controller, _)) = replicas.leader_of(LogId::METADATA) {
                let request = Unclean { partition, version, step: UncleanStep::Request };
                self.send_unclean(replicas, local, peers, ctx.now.mono, controller, request);
            }
        }
    }

    fn send_unclean(
        &mut self,
        replicas: &Replicas,
        local: &Local,
        peers: &mut Peers,
        now: Mono,
        to: NodeId,
        message: Unclean,
    ) {
        match to == local.me() {
            true => self.on_unclean(replicas, local, peers, now, to, message),
            false => peers.say(to, &Frame::Unclean(message), &[]),
        }
    }

    /// Handles a message of an unclean election.
    pub(crate) fn on_unclean(
        &mut self,
        replicas: &Replicas,
        local: &Local,
        peers: &mut Peers,
        now: Mono,
        from: NodeId,
        message @ Unclean { partition, version, step }: Unclean,
    ) {
        let known = replicas.metadata.partition_at(partition);
        let Some(known) = known.filter(|known| known.members.version == version) else { return };
        match step {
            UncleanStep::Request if replicas.is_controller() => {
                self.unclean.survey(partition, version).vouched_until = now.after_ms(VOUCHED_MS);
            }
            UncleanStep::Request => {}
            // A replica that has a leader does not respond, which holds up the election.
            UncleanStep::Survey if replicas.partitions.has_leader(known.log) => {}
            UncleanStep::Survey => {
                let step = UncleanStep::Position(replicas.position(known.log));
                self.send_unclean(replicas, local, peers, now, from, Unclean { step, ..message });
            }
            UncleanStep::Position(position) => {
                let survey = self.unclean.surveys.get_mut(&partition);
                if let Some(survey) = survey.filter(|survey| survey.version == version) {
                    survey.positions.insert(from, position);
                }
            }
        }
    }

    /// Asks the replicas that have not responded, or elects the best one.
    fn advance_survey(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &mut Peers,
        drafting: &mut Drafting<'_>,
        ctx: &mut TurnContext<'_>,
        place: PartitionId,
    ) {
        let Survey { version, vouched_until, ref positions, .. } = self.unclean.surveys[&place];
        let is_vouched = ctx.now.mono < vouched_until;
        let is_up = |node| node == local.me() || peers.is_reachable(node);
        let counts = |node| is_up(node) || !is_vouched;
        let known = self.proposed.partition_at(place).filter(|known| {
            known.members.version == version && !self.proposed.can_elect(known, counts)
        });
        let Some(known) = known else { return drop(self.unclean.surveys.remove(&place)) };
        let mut survivors = self.proposed.survivors(known);
        let may_start_empty = !is_vouched
            || self.unclean.permits.get(&place).is_some_and(|permit| {
                let is_given_up = |id: &ReplicaId| permit.stopped.contains(&id.node);
                permit.version == version
                    && survivors.iter().all(|id| is_up(id.node) || is_given_up(id))
            });
        survivors.retain(|id| is_up(id.node) || !is_vouched && known.members.is_voter(*id));
        let nodes = survivors.iter().map(|id| id.node);
        let awaited: Vec<NodeId> = nodes.filter(|node| !positions.contains_key(node)).collect();
        if awaited.is_empty() {
            let best = survivors.iter().filter_map(|id| Some((positions[&id.node]?, *id))).max();
            if best.is_some() || may_start_empty {
                self.elect(replicas, local, peers, drafting, ctx, (place, best));
            }
            return;
        }
        for node in awaited {
            let survey = Unclean { partition: place, version, step: UncleanStep::Survey };
            self.send_unclean(replicas, local, peers, ctx.now.mono, node, survey);
        }
    }

    fn elect(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &Peers,
        drafting: &mut Drafting<'_>,
        ctx: &mut TurnContext<'_>,
        (place, best): (PartitionId, Option<(LogPosition, ReplicaId)>),
    ) {
        let (mut nodes, survivor) =
            (self.planner_nodes(replicas, local, peers), best.map(|(_, id)| id));
        if self.proposed.manifest(place).is_some() {
            let factor = self.proposed.partition_at(place).map(|known| known.destination().len());
            let needed = survivor.and(factor).unwrap_or(1);
            let health = &replicas.health;
            let may_keep = [&health.keeping_removed[..], &health.without_view].concat();
            // After an outage, a better node may be about to return.
            if !avoid_keeping_nodes(&mut nodes, needed, &may_keep) && survivor.is_none() {
                let survey = self.unclean.surveys.get_mut(&place).expect("it is complete");
                let since = *survey.lacks_node_since.get_or_insert(ctx.now.mono);
                if ctx.now.mono < since.after_ms(BETTER_NODE_MS) {
                    return;
                }
            }
        }
        let log = self.proposed.partition_at(place).map(|partition| partition.log);
        let reported = log.and_then(|log| replicas.leaders.epoch(log));
        let known = reported.max(best.map(|(position, _)| position.epoch)).unwrap_or(0);
        let version = version_above(&local.limits, known, self.unclean.surveys[&place].version);
        let elect =
            |admin: &mut Admin<'_>| admin.elect_uncleanly_from(version, place, survivor, &nodes);
        let (Some(node), _) = self.propose(replicas, local, peers, drafting, ctx, elect) else {
            return;
        };
        self.unclean.surveys.remove(&place);
        let manifest = self.proposed.manifest(place).filter(|manifest| !manifest.chunks.is_empty());
        let tiered_end = manifest.map_or(0, |manifest| manifest.end.0);
        let outcome = match best {
            _ if best.map_or(0, |(position, _)| position.end) < tiered_end => format!(
                "continues on node {} after its tiered records, at offset {tiered_end}. Any \
                 acknowledged records after that are lost",
                node.0
            ),
            None => format!("starts empty on node {}, and all its records are lost", node.0),
            Some((LogPosition { epoch, end, is_intact }, _)) => format!(
                "continues from the replica on node {}, which ends at offset {end} in epoch \
                 {epoch}{}. Any acknowledged records after that are lost",
                node.0,
                if is_intact { "" } else { " and has corrupt records" }
            ),
        };
        let name = name_of(&self.proposed, place);
        ctx.facts.push(Fact::Warning(format!("{name}: unclean election: it {outcome}")));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether other nodes suffice, and which of the nodes 1 to 3 stay open.
    fn remaining(needed: usize, may_keep: &[i32]) -> (bool, Vec<i32>) {
        let may_keep = Vec::from_iter(may_keep.iter().copied().map(NodeId));
        let mut nodes = [1, 2, 3].map(|id| Node { id: NodeId(id), rack: None, role: Role::Open });
        let has_enough = avoid_keeping_nodes(&mut nodes, needed, &may_keep);
        let open = nodes.iter().filter(|node| node.role == Role::Open);
        (has_enough, open.map(|node| node.id.0).collect())
    }

    #[test]
    fn a_node_that_may_keep_a_removed_replica_is_the_last_choice() {
        assert_eq!(remaining(1, &[1, 2]), (true, vec![3]));
        assert_eq!(remaining(2, &[1]), (true, vec![2, 3]));
        assert_eq!(remaining(3, &[1]), (false, vec![1, 2, 3]));
        assert_eq!(remaining(1, &[1, 2, 3]), (false, vec![1, 2, 3]));
    }
}
