//! Metadata is true: what each healthy node says of leaders and ISRs, against the replicas.

use super::probe::{Attempt, Miss, Probe};
use crate::check::{AVAILABLE, METADATA_TRUE};
use crate::failure::Failure;
use crate::heap::MS;
use crate::world::World;
use sordini_btree::BTreeMap;
use sordini_core::metadata::Partition;
use sordini_core::report::Readiness;
use sordini_core::seam::NodeId;
use sordini_log::{LogId, Offset};
use sordini_wire::message::metadata::{
    MetadataRequest, MetadataResponse, MetadataResponsePartition,
};

/// How far a mirrored partition was at some time.
#[derive(Debug, Default, PartialEq, Eq)]
struct Progress {
    high_watermark: Offset,
    /// The log end offset on each node.
    ends: BTreeMap<u32, Offset>,
}

type Copies = BTreeMap<LogId, Progress>;

impl World {
    fn copies(&self) -> Copies {
        let nodes = self.nodes.iter().filter(|node| node.up);
        let mut copies = Copies::new();
        for (id, node) in nodes.map(|node| (node.id, node.shard.node())) {
            for (log, one) in node.partitions().iter() {
                if node.metadata().mirrors().is_copy(one.place().0) {
                    let known = copies.entry(*log).or_default();
                    known.high_watermark = one.high_watermark().max(known.high_watermark);
                    known.ends.insert(id, one.end());
                }
            }
        }
        copies
    }
}

impl Probe<'_> {
    /// Clients write nothing any more, so every answer must come true within the lag time. A
    /// mirror goes on copying, so its ISRs need only what was committed when the comparison began.
    pub fn compare_metadata(&mut self) -> Result<(), Failure> {
        let lag = (self.world.scenario.broker.replica_lag_ms * MS).max(1);
        for node in self.majority.0.clone() {
            let what = format!("Metadata of node {node}");
            let copies = self.world.copies();
            let compared = self.operation(&what, &[], lag, |probe| probe.compare_at(node, &copies));
            let was_written = self.world.copies() != copies;
            self.world.ledger.tolerates("changing ISRs while a mirror copies", was_written);
            let compared = compared.map_err(|failure| match failure.check {
                AVAILABLE => Failure { check: METADATA_TRUE, ..failure },
                _ => failure,
            })?;
            self.world.looks.entry(METADATA_TRUE).or_default().excuses(compared.is_none());
        }
        Ok(())
    }

    fn compare_at(&mut self, node: u32, copies: &Copies) -> Attempt<()> {
        // A decommission may end during the check.
        let is_member = |world: &World, id: &u32| {
            world.ledger.fleet.members.contains(id) && !world.cannot_join(self.majority, *id)
        };
        if !is_member(self.world, &node) {
            return Ok(());
        }
        let everything = MetadataRequest { topics: None, ..Default::default() };
        let response: MetadataResponse = self.ask_node(node, &everything, 12)?;
        let is_listed = |id: u32| response.brokers.iter().any(|broker| broker.node_id == id as i32);
        if let Some(id) =
            self.majority.0.iter().find(|id| is_member(self.world, id) && !is_listed(**id))
        {
            return Err(Miss::Retry(format!("node {id} is not listed")));
        }
        let Some(informed) = self.world.informed(self.majority) else { return Ok(()) };
        let readiness = self.world.nodes[node as usize].shard.readiness();
        if readiness != Readiness::Ready && self.world.can_control(self.majority) {
            return Err(Miss::Retry(format!("it is not ready: {readiness}")));
        }
        let new = Progress::default();
        for topic in informed.metadata().topics() {
            let shown = response.topics.iter().find(|t| t.name.as_deref() == Some(&*topic.name));
            for (index, partition) in topic.partitions.iter().enumerate() {
                let shown = shown.and_then(|topic| topic.partitions.get(index));
                let is_copy = informed.metadata().mirrors().is_copy(topic.id);
                let copied = is_copy.then(|| copies.get(&partition.log).unwrap_or(&new));
                let untrue = shown.map_or(Some("is missing".into()), |shown| {
                    let (leader, isr) = (shown.leader_id, &shown.isr_nodes);
                    let why = self.untruth(partition, shown, copied)?;
                    Some(format!("has leader {leader} and ISR {isr:?}, but {why}"))
                });
                if let Some(why) = untrue {
                    return Err(Miss::Retry(format!("{}-{index} {why}", topic.name)));
                }
            }
        }
        Ok(())
    }

    fn untruth(
        &self,
        partition: &Partition,
        shown: &MetadataResponsePartition,
        copied: Option<&Progress>,
    ) -> Option<String> {
        let (world, log) = (&*self.world, partition.log);
        let replica_at = |id: i32| {
            let node = world.nodes.get(usize::try_from(id).ok()?).filter(|node| node.up)?;
            node.shard.node().partitions().get(&log)
        };
        let is_healthy = |id: i32| self.majority.0.contains(&(id as u32));
        let must_serve = world.can_serve(self.majority, partition);
        // A broken link to the leader is no excuse while another healthy node reaches it.
        let is_known = world.leader(log).is_some_and(|leader| {
            let mut healthy =
                self.majority.0.iter().map(|id| world.nodes[*id as usize].shard.node());
            healthy.any(|node| node.peers().is_linked(NodeId(leader.id as i32)))
        });
        let Some(leader) = replica_at(shown.leader_id) else {
            let describe = |id: i32| {
                let raft = &replica_at(id)?.replicated.replica;
                Some(format!("; node {id} ends at {} with {:?}", raft.log().end(), raft.hard()))
            };
            let replicas =
                || (0..world.nodes.len() as i32).filter_map(describe).collect::<String>();
            return (must_serve || is_known || shown.leader_id >= 0)
                .then(|| format!("no such replica runs{}", replicas()));
        };
        let raft = &leader.replicated.replica;
        if raft.standing().leader != Some(raft.me()) {
            return Some("that replica does not lead".into());
        }
        if !must_serve {
            return None;
        }
        if leader.leads().map(|epoch| epoch.wire()) != Some(shown.leader_epoch) {
            return Some(format!("that replica does not serve epoch {}", shown.leader_epoch));
        }
        let committed = leader.high_watermark();
        let committed = copied.map_or(committed, |earlier| committed.min(earlier.high_watermark));
        let is_behind = |id: &&i32| {
            replica_at(**id).is_none_or(|replica| {
                let synced = world.nodes[**id as usize].shard.node().storage().synced(log);
                **id != shown.leader_id && synced.max(replica.start()) < committed
            })
        };
        if let Some(id) = shown.isr_nodes.iter().find(is_behind) {
            return Some(format!("node {id} is down or is missing committed records"));
        }
        // A healthy follower may be slower than the mirror's source.
        let is_catching_up = |id: i32| {
            let (Some(earlier), Some(replica)) = (copied, replica_at(id)) else { return false };
            let has_advanced = earlier.ends.get(&(id as u32)) < Some(&replica.end());
            let synced = world.nodes[id as usize].shard.node().storage().synced(log);
            has_advanced && synced < leader.end()
        };
        // A leader outside the majority may be unable to reach some of it.
        let voters = partition.members.voters.iter();
        let mut owed = voters
            .filter(|id| is_healthy(shown.leader_id) && world.is_healthy(self.majority, **id));
        let missing =
            owed.find(|id| !shown.isr_nodes.contains(&id.node.0) && !is_catching_up(id.node.0))?;
        Some(format!("node {} is healthy", missing.node.0))
    }
}
