//! At rest, all nodes and all APIs describe the same brokers, partitions and offsets.

use super::agreement::{Attempt, Miss, TIMEOUT, ensure, first, same, served};
use crate::failure::Failure;
use crate::heap::MS;
use crate::load::wire;
use crate::world::audit::PATIENCE;
use crate::world::{Death, World};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::message::describe_cluster::{DescribeClusterRequest, DescribeClusterResponse};
use sordini_wire::message::describe_log_dirs::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use sordini_wire::message::describe_topic_partitions::{
    DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse,
};
use sordini_wire::message::fetch::{FetchRequest, FetchResponse, PartitionData};
use sordini_wire::message::list_offsets::ListOffsetsResponse;
use sordini_wire::message::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};
use sordini_wire::primitive::Str;

/// One seed in so many is judged with a node down.
const DEGRADED_ONE_IN: u64 = 4;

/// The leader, its epoch, and the replicas: all, in sync and offline.
type Placement = (i32, i32, [Vec<i32>; 3]);

/// The placement of each partition that has a leader, from either API that describes topics.
macro_rules! placements {
    ($topics:expr) => {{
        let all = $topics.iter().flat_map(|t| t.partitions.iter().map(move |p| (&t.name, p)));
        all.filter(|(_, p)| p.leader_id >= 0).map(|(name, p)| {
            let mut sets = [&p.replica_nodes, &p.isr_nodes, &p.offline_replicas].map(Vec::clone);
            sets[1].sort_unstable();
            let place = (name.clone().unwrap_or_default(), p.partition_index);
            (place, (p.leader_id, p.leader_epoch, sets))
        })
    }};
}

fn led(metadata: &MetadataResponse) -> BTreeMap<(Str, i32), Placement> {
    placements!(metadata.topics).collect()
}

impl World {
    /// It may stop a node, so it needs a fork.
    pub(in crate::world) fn audit_descriptions(&mut self) -> Result<(), Failure> {
        let mut nodes = Vec::from_iter(self.members().filter(|n| n.listening).map(|n| n.id));
        if nodes.is_empty() {
            return Ok(());
        }
        let turn = (self.seed / DEGRADED_ONE_IN) as usize % nodes.len();
        nodes.rotate_left(turn);
        if self.seed.is_multiple_of(DEGRADED_ONE_IN)
            && self.scenario.cluster
            && nodes.len() >= 3
            && self.survives_loss_of(&nodes[..1])
        {
            self.down(nodes.remove(0), Death::Kill);
        }
        let patience = PATIENCE + self.scenario.broker.session_ms * MS;
        for node in &nodes {
            self.uphold(*node, patience, World::compare_metadata)?;
        }
        let rules = [
            World::compare_topic_apis,
            World::compare_offsets,
            World::compare_group_lists,
            World::compare_transaction_lists,
        ];
        rules.into_iter().try_for_each(|rule| self.uphold(nodes[0], patience, rule))
    }

    fn all_metadata(&mut self, node: u32) -> Attempt<MetadataResponse> {
        self.call(node, &MetadataRequest { topics: None, ..Default::default() }, 12)
    }

    /// A single broker's `node.id` is not its index.
    pub(super) fn broker_id(&self, node: u32) -> i32 {
        self.nodes[node as usize].shard.node().me().0
    }

    /// Metadata lists the running nodes, equals the controller's, and names what is on this disk.
    fn compare_metadata(&mut self, node: u32) -> Attempt {
        let (shown, id) = (self.all_metadata(node)?, self.broker_id(node));
        let listed = BTreeSet::from_iter(shown.brokers.iter().map(|broker| broker.node_id));
        for other in self.members().filter(|_| self.scenario.cluster) {
            let what = format!("whether Metadata lists node {}", other.id);
            same(&what, other.up, listed.contains(&(other.id as i32)))?;
        }
        let (own, home) = (led(&shown), self.home(node));
        let decided = self.all_metadata(home)?;
        same("the controller", self.broker_id(home), shown.controller_id)?;
        same("the brokers of the controller", &decided.brokers, &shown.brokers)?;
        same("the partitions of the controller", &led(&decided), &own)?;
        let request = DescribeLogDirsRequest { topics: None, ..Default::default() };
        let dirs: DescribeLogDirsResponse = self.call(node, &request, 4)?;
        let topics = first(dirs.results)?.topics;
        for (place, (.., [replicas, _, offline])) in &own {
            let absent = Vec::from_iter(replicas.iter().copied().filter(|id| !listed.contains(id)));
            same(&format!("the offline replicas of {place:?}"), &absent, offline)?;
            let mut stored =
                topics.iter().filter(|t| t.name == place.0).flat_map(|t| &t.partitions);
            let is_stored = stored.any(|p| p.partition_index == place.1);
            same(&format!("whether it stores {place:?}"), replicas.contains(&id), is_stored)?;
        }
        Ok(())
    }

    /// Metadata by ID, DescribeTopicPartitions in pages, and DescribeCluster equal Metadata.
    fn compare_topic_apis(&mut self, node: u32) -> Attempt {
        let shown = self.all_metadata(node)?;
        let by_id = |topic_id| MetadataRequestTopic { topic_id, name: None, ..Default::default() };
        let topics = Some(shown.topics.iter().map(|topic| by_id(topic.topic_id)).collect());
        let found = self.call(node, &MetadataRequest { topics, ..Default::default() }, 12)?;
        same("Metadata by topic ID", led(&shown), led(&found))?;

        let count: usize = shown.topics.iter().map(|topic| topic.partitions.len()).sum();
        let response_partition_limit = (count as u64 / 4 + 1 + self.seed % 3) as i32;
        let mut request =
            DescribeTopicPartitionsRequest { response_partition_limit, ..Default::default() };
        let mut paged = Vec::new();
        for _ in 0..=count {
            let page: DescribeTopicPartitionsResponse = self.call(node, &request, 0)?;
            paged.extend(placements!(page.topics));
            request.cursor = page.next_cursor;
            if request.cursor.is_none() {
                break;
            }
        }
        same("DescribeTopicPartitions", Vec::from_iter(led(&shown)), paged)?;

        let request = DescribeClusterRequest { include_fenced_brokers: true, ..Default::default() };
        let cluster: DescribeClusterResponse = self.call(node, &request, 2)?;
        served(cluster.error_code)?;
        let unfenced = cluster.brokers.into_iter().filter(|broker| !broker.is_fenced);
        let found = Vec::from_iter(unfenced.map(|b| (b.broker_id, b.host, b.port, b.rack)));
        let listed = shown.brokers.into_iter().map(|b| (b.node_id, b.host, b.port, b.rack));
        let expected =
            (shown.cluster_id.unwrap_or_default(), shown.controller_id, listed.collect());
        same("DescribeCluster", expected, (cluster.cluster_id, cluster.controller_id, found))
    }

    /// Asks for one partition that the node leads, and for one that it does not.
    fn compare_offsets(&mut self, node: u32) -> Attempt {
        let (shown, id) = (self.all_metadata(node)?, self.broker_id(node));
        let (own, others): (Vec<_>, Vec<_>) = led(&shown).into_iter().partition(|(_, p)| p.0 == id);
        let turn = self.seed as usize / 16;
        if let Some((place, _)) = others.get(turn % others.len().max(1)) {
            let request = wire::list_offsets(&place.0, &[(place.1, -1)]);
            let found: ListOffsetsResponse = self.call(node, &request, 7)?;
            let code = first(first(found.topics)?.partitions)?.error_code;
            ensure(code != 0, || format!("it lists offsets of {place:?}, and is not the leader"))?;
            self.fetch_error_at_once(node, place)?;
        }
        let Some((place, (_, epoch, [_, isr, _]))) = own.get(turn % own.len().max(1)) else {
            return Ok(());
        };
        self.fetch_error_at_once(node, place)?;
        let mut list = |timestamp, isolation_level| {
            let mut request = wire::list_offsets(&place.0, &[(place.1, timestamp)]);
            request.isolation_level = isolation_level;
            let response: ListOffsetsResponse = self.call(node, &request, 7)?;
            let found = first(first(response.topics)?.partitions)?;
            served(found.error_code).map(|()| (found.offset, found.leader_epoch))
        };
        let (start, stable, end) = (list(-2, 0)?.0, list(-1, 1)?.0, list(-1, 0)?);
        same(&format!("the leader epoch of {place:?} in ListOffsets"), *epoch, end.1)?;
        let mut request = wire::fetch(&place.0, place.1, end.0, 1, 0);
        let data = self.fetch_one(node, &request, 10)?;
        served(data.error_code)?;
        let found = [data.log_start_offset, data.last_stable_offset, data.high_watermark];
        same(&format!("the offsets of {place:?} in Fetch"), [start, stable, end.0], found)?;

        // KIP-392: a consumer is sent to an in-sync replica in its rack, unless the leader is.
        let rack_of = |id: i32| shown.brokers.iter().find(|b| b.node_id == id)?.rack.clone();
        for rack in isr.iter().filter_map(|id| rack_of(*id)) {
            request.rack_id = rack;
            let data = self.fetch_one(node, &request, 12)?;
            served(data.error_code)?;
            let is_far = |rack: &Str| Some(rack) != rack_of(id).as_ref();
            let expected = Some(request.rack_id.clone()).filter(is_far);
            let expected = expected.filter(|_| self.scenario.broker.reads_nearby);
            let what = format!("the rack of the read replica of {place:?}");
            same(&what, expected, rack_of(data.preferred_read_replica))?;
        }
        Ok(())
    }

    fn fetch_error_at_once(&mut self, node: u32, (topic, index): &(Str, i32)) -> Attempt {
        let (wait, began) = (TIMEOUT * 3 / 4, self.now);
        let request = wire::fetch(topic, *index, -5, 1, (wait / MS) as i32);
        let code = self.fetch_one(node, &request, 10)?.error_code;
        let is_prompt = code != 0 && self.now < began + wait;
        same(&format!("whether an error ends a fetch of {topic}-{index} at once"), true, is_prompt)
    }

    fn fetch_one(
        &mut self,
        node: u32,
        request: &FetchRequest,
        version: i16,
    ) -> Attempt<PartitionData> {
        match self.call::<_, FetchResponse>(node, request, version)? {
            response if response.throttle_time_ms > 0 => Err(Miss::Unanswered),
            response => first(first(response.responses)?.partitions),
        }
    }
}
