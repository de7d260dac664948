//! The cluster's topics and leaders, which all instances share.
//!
//! They are read as the operator, so they may direct an instance's calls but must not be shown.

use super::nodes::{Nodes, Work};
use anyhow::Result;
use sordini_client::{Cluster, Str, TopicPartition};
use sordini_wire::primitive::Uuid;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// How old the topology may be while all is well, and after an error.
pub const USUAL_AGE: Duration = Duration::from_secs(2);
pub const RECENT: Duration = Duration::from_millis(300);
/// The leader of a partition that has none or does not exist.
pub const NO_LEADER: i32 = -1;

/// All topics at one time.
#[derive(Default)]
pub struct Topology {
    /// By name.
    pub topics: BTreeMap<Str, Topic>,
    /// A hash of the topics and their partition counts.
    pub shape: u64,
}

/// A topic's metadata.
pub struct Topic {
    pub id: Uuid,
    pub is_internal: bool,
    /// By partition index.
    pub leaders: BTreeMap<i32, i32>,
}

impl Topology {
    fn read(cluster: &mut Cluster) -> Result<Topology> {
        let topics = cluster.metadata(None, false)?.topics.into_iter().filter_map(|topic| {
            let leaders = topic.partitions.iter().map(|p| (p.partition_index, p.leader_id));
            let (id, is_internal) = (topic.topic_id, topic.is_internal);
            Some((topic.name?.detached(), Topic { id, is_internal, leaders: leaders.collect() }))
        });
        let (topics, mut shape): (BTreeMap<_, _>, _) = (topics.collect(), DefaultHasher::new());
        for (name, topic) in &topics {
            (&**name, topic.id, topic.leaders.len()).hash(&mut shape);
        }
        Ok(Topology { topics, shape: shape.finish() })
    }

    /// The node ID of a partition's leader, or [`NO_LEADER`].
    pub fn leader(&self, (topic, index): &TopicPartition) -> i32 {
        let leader = self.topics.get(topic).and_then(|topic| topic.leaders.get(index));
        leader.copied().unwrap_or(NO_LEADER)
    }

    /// The ID of a topic, if it exists.
    pub fn id(&self, topic: &Str) -> Option<Uuid> {
        self.topics.get(topic).map(|topic| topic.id).filter(|id| !id.is_zero())
    }

    /// The partitions of a topic; zero if it does not exist.
    pub fn count(&self, topic: &Str) -> usize {
        self.topics.get(topic).map_or(0, |topic| topic.leaders.len())
    }
}

/// The latest topology, and when it was asked for.
#[derive(Default)]
pub struct Cache(Mutex<Option<(Instant, Arc<Topology>)>>);

impl Cache {
    /// A topology that is at most `age` old. Concurrent calls share one request.
    pub async fn get(&self, nodes: &Nodes, age: Duration) -> Result<Arc<Topology>> {
        let called = Instant::now();
        let mut latest = self.0.lock().await;
        if let Some((_, topology)) = latest.as_ref().filter(|(asked, _)| *asked + age >= called) {
            return Ok(topology.clone());
        }
        let asked = Instant::now();
        let read = nodes.call(nodes.operator(), nodes.local(), Work::Lookup, Topology::read);
        Ok(latest.insert((asked, Arc::new(read.await?))).1.clone())
    }
}
