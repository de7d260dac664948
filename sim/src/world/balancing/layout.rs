//! The true layout at one moment, and the moves that it certainly permits.

use super::settings::Settings;
use super::timeline::State;
use crate::heap::SECOND;
use crate::scenario::rack;
use crate::world::World;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_core::metadata::{Metadata, NodeId, Partition, Resource, Topic};
use sordini_log::LogId;

/// A registered node.
#[derive(Clone, Debug)]
pub(super) struct Machine {
    pub id: u32,
    pub state: State,
    pub rack: Option<String>,
    /// The size of its disk, if the broker is told it.
    pub disk: Option<u64>,
    pub used: u64,
    /// The bytes that running and queued moves have yet to copy to it, and those that its replicas
    /// lack while they have no leader.
    pub incoming: u64,
    pub is_voter: bool,
    /// By an operator.
    pub is_demoted: bool,
    /// It is cordoned, or being decommissioned.
    pub is_closed: bool,
    /// The controller has given it up, and so it no longer counts for the brakes.
    pub is_lost: bool,
    /// The same for a node that is slow or failing.
    pub is_draining: bool,
    /// It has a mark as slow, flapping or failing, and whether the time of that mark is over.
    pub mark: Option<bool>,
}

impl Machine {
    /// Whether nothing speaks against giving it replicas and leaderships.
    pub fn is_open(&self) -> bool {
        self.state == State::Well
            && self.mark.is_none()
            && !(self.is_closed || self.is_demoted || self.is_lost)
    }

    /// How full it would be with more bytes, in percent.
    pub fn fill_with(&self, bytes: u64) -> u64 {
        self.disk.map_or(0, |disk| (self.used + bytes) * 100 / disk)
    }
}

/// A partition.
#[derive(Clone, Debug)]
pub(super) struct Placed {
    pub name: String,
    pub log: LogId,
    pub replicas: Vec<u32>,
    /// The replicas that have no vote, such as one whose node has a new disk.
    pub voteless: Vec<u32>,
    pub leader: Option<u32>,
    pub bytes: u64,
    /// Bytes per second.
    pub rate: u64,
    /// The same, or the average over `balance.window.ms` if that is higher.
    pub growth: u64,
    pub is_moving: bool,
    /// By `balance=false`.
    pub is_pinned: bool,
    pub leader_racks: Vec<String>,
}

pub(super) struct Layout {
    pub settings: Settings,
    pub nodes: BTreeMap<u32, Machine>,
    pub partitions: Vec<Placed>,
}

pub(super) fn ids(nodes: &[NodeId]) -> Vec<u32> {
    nodes.iter().map(|node| node.0 as u32).collect()
}

pub(super) fn is_pinned(metadata: &Metadata, topic: &Topic) -> bool {
    metadata.configs(&Resource::topic(&topic.name)).get("balance").is_some_and(|v| v == "false")
}

impl Layout {
    /// How many racks these nodes are in.
    pub fn spread(&self, nodes: impl Iterator<Item = u32>) -> usize {
        let racks = nodes.filter_map(|id| self.nodes.get(&id)).map(|node| &node.rack);
        racks.collect::<BTreeSet<_>>().len()
    }

    /// The racks of a partition after one of its replicas has moved.
    pub fn spread_after(&self, partition: &Placed, from: u32, to: u32) -> usize {
        self.spread(partition.replicas.iter().map(|id| if *id == from { to } else { *id }))
    }

    /// Whether any goal may move a partition.
    pub fn is_movable(&self, partition: &Placed) -> bool {
        let is_well = |id: &u32| self.nodes.get(id).is_some_and(|node| node.state == State::Well);
        !partition.is_moving
            && !partition.is_pinned
            && partition.leader.is_some()
            && partition.replicas.iter().all(is_well)
    }

    /// The nodes that could take a replica of a partition, and stay clearly below a limit.
    pub fn targets<'a>(
        &'a self,
        partition: &'a Placed,
        percent: u64,
    ) -> impl Iterator<Item = &'a Machine> {
        // The controller reserves room for growth during the copy.
        let copy_s = 1 + partition.bytes / self.settings.copy_rate.max(1);
        let bytes = partition.bytes + 2 * partition.growth * copy_s;
        self.nodes.values().filter(move |node| {
            node.is_open()
                && !partition.replicas.contains(&node.id)
                && node.fill_with(node.incoming + bytes) + 5 <= percent
        })
    }

    /// Whether a brake may keep the controller from acting on a node.
    pub fn may_spare(&self, node: &Machine) -> bool {
        let counted = || self.nodes.values().filter(|other| !other.is_lost && !other.is_draining);
        let is_affected = |other: &&Machine| other.state != State::Well || other.mark.is_some();
        let rack = || counted().filter(|other| node.rack.is_some() && other.rack == node.rack);
        let is_rack_down = rack().count() >= 2 && rack().all(|other| other.state != State::Well);
        !node.is_lost
            && (3 * counted().filter(is_affected).count() > counted().count()
                || is_rack_down && node.state == State::Down)
    }
}

impl World {
    /// The layout in the controller's metadata, if there is a controller.
    pub(super) fn layout(&self) -> Option<Layout> {
        self.layout_in(self.leader(LogId::METADATA)?.shard.node().metadata())
    }

    pub(super) fn layout_in(&self, metadata: &Metadata) -> Option<Layout> {
        let timeline = &self.balancing.timeline;
        let sample = timeline.samples().last()?;
        let machine = |node: &NodeId| {
            let (id, marks) = (node.0 as u32, metadata.balance().marks(*node));
            let configs = metadata.configs(&Resource::broker(Some(*node)));
            let troubled = marks.filter(|marks| marks.trouble.is_some());
            let all = metadata.topics().flat_map(|topic| &topic.partitions);
            let awaits = |one: &&Partition| {
                one.added().any(|to| to == *node)
                    || one.replicas.contains(node) && self.leader(one.log).is_none()
            };
            let incoming = all.filter(awaits).map(|one| {
                let copied = self.nodes[id as usize].bytes_of(one.log);
                timeline.size(one.log, self.now).saturating_sub(copied)
            });
            let machine = Machine {
                id,
                state: sample.states[id as usize],
                rack: self.scenario.rack_of(id).map(rack),
                disk: self.scenario.disk_bytes_of(id),
                used: sample.used[id as usize],
                incoming: incoming.sum(),
                is_voter: metadata.members().voters.iter().any(|voter| voter.node == *node),
                is_demoted: configs.get("broker.demoted").is_some_and(|value| value == "true"),
                is_closed: crate::world::resizing::is_closed(metadata, *node),
                is_lost: marks.is_some_and(|marks| marks.is_lost),
                is_draining: marks.is_some_and(|marks| marks.is_draining),
                mark: troubled.map(|marks| marks.until_ms < self.wall_ms()),
            };
            (id, machine)
        };
        let settings = Settings::read(&self.scenario, metadata);
        let rate = |log, length| timeline.rate(log, self.now, length);
        let window = (settings.window + 2 * SECOND).min(self.now - timeline.samples()[0].at);
        let mut partitions = Vec::new();
        for topic in metadata.topics() {
            let racks = metadata.configs(&Resource::topic(&topic.name)).get("leader.racks");
            let racks = racks.iter().flat_map(|racks| racks.split(',')).map(str::trim);
            let racks: Vec<String> = racks.filter(|r| !r.is_empty()).map(str::to_owned).collect();
            partitions.extend(topic.partitions.iter().enumerate().map(|(index, one)| {
                Placed {
                    name: format!("{}-{index}", topic.name),
                    log: one.log,
                    replicas: ids(&one.replicas),
                    voteless: (one
                        .replicas
                        .iter()
                        .filter(|node| !metadata.has_replica(one, **node)))
                    .map(|node| node.0 as u32)
                    .collect(),
                    leader: self.leader(one.log).map(|leader| leader.id),
                    bytes: timeline.size(one.log, self.now),
                    rate: rate(one.log, 2 * SECOND),
                    growth: rate(one.log, 2 * SECOND).max(rate(one.log, window)),
                    is_moving: !one.target.is_empty() || !one.members.incoming.is_empty(),
                    is_pinned: is_pinned(metadata, topic),
                    leader_racks: racks.clone(),
                }
            }));
        }
        Some(Layout { settings, nodes: metadata.nodes().keys().map(machine).collect(), partitions })
    }
}
