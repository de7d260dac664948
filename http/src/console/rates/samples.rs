//! Turns the nodes' counters into rates, and keeps a bounded history of them.

use crate::console::log_dirs::{Counters, Directory};
use serde_json::{Value, json};
use sordini_client::Str;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// With these limits the history takes at most 10 MiB, and the names.
const SAMPLES_MAX: usize = 360;
const TOPICS_MAX: usize = 500;
const AGE_MS_MAX: i64 = 3_600_000;

/// [`Counters`] per second.
pub type Rate = [f64; 3];

/// The average rates since the previous reading.
pub struct Sample {
    /// Milliseconds since the Unix epoch.
    pub time: i64,
    /// None for a node that missed one of the two readings. It is empty if the nodes are unknown.
    nodes: BTreeMap<i32, Option<Rate>>,
    /// The topics with traffic, the busiest first.
    topics: Vec<(Str, Rate)>,
    /// Whether the limit has left some out.
    is_cut: bool,
}

impl Sample {
    /// The sum of the nodes that are known.
    pub fn total(&self) -> Rate {
        self.nodes.values().flatten().fold(Rate::default(), |sum, rate| add(sum, *rate))
    }

    /// The same for one topic, unless it was left out.
    pub fn topic(&self, name: &str) -> Option<Rate> {
        let found = self.topics.iter().find(|(own, _)| **own == *name).map(|(_, rate)| *rate);
        found.or((!self.is_cut).then(Rate::default))
    }

    /// The topics with traffic, the busiest first.
    pub fn busiest(&self) -> Vec<&str> {
        self.topics.iter().map(|(name, _)| &**name).collect()
    }

    /// The point of one node.
    pub fn of_node(&self, node: i32) -> Value {
        self.point(self.nodes.get(&node).copied().flatten(), Some(&BTreeSet::from([node])))
    }

    /// A sum over these nodes or all. It is a lower bound unless `unknown` is 0, and null if no
    /// node is known.
    pub fn point(&self, sum: Option<Rate>, nodes: Option<&BTreeSet<i32>>) -> Value {
        let terms =
            self.nodes.iter().filter(|(node, _)| nodes.is_none_or(|all| all.contains(node)));
        let known = terms.clone().filter(|(_, rate)| rate.is_some()).count();
        let unknown = terms.count().max(1) - known;
        let [bytes_in, records_in, bytes_out] =
            [0, 1, 2].map(|at| sum.filter(|_| known > 0).map(|sum| (sum[at] * 1e3).ceil() / 1e3));
        json!({
            "time": self.time, "bytes_in": bytes_in, "records_in": records_in,
            "bytes_out": bytes_out, "unknown": unknown,
        })
    }
}

/// The history, and the readings from which the next sample is computed.
#[derive(Default)]
pub struct Samples {
    all: VecDeque<Arc<Sample>>,
    /// All topics with traffic in the last sample.
    topics: Arc<BTreeMap<Str, Rate>>,
    /// None before the first reading.
    readings: Option<BTreeMap<i32, Directory>>,
}

impl Samples {
    /// The oldest first.
    pub fn all(&self) -> &VecDeque<Arc<Sample>> {
        &self.all
    }

    /// All topics with traffic in the last sample.
    pub fn topics(&self) -> Arc<BTreeMap<Str, Rate>> {
        self.topics.clone()
    }

    /// The replicas in the last reading.
    pub fn replicas(&self) -> usize {
        self.readings.iter().flat_map(BTreeMap::values).map(|one| one.replicas.len()).sum()
    }

    /// Adds the readings of those of the `nodes` that have responded.
    pub fn add(&mut self, time: i64, nodes: &[i32], readings: BTreeMap<i32, Directory>) {
        if let Some(earlier) = self.readings.take() {
            let mut topics = BTreeMap::new();
            let rate = |node: &i32| {
                let both = earlier.get(node).zip(readings.get(node));
                (*node, both.and_then(|(old, new)| self.difference(old, new, &mut topics)))
            };
            let nodes = nodes.iter().map(rate).collect();
            let mut busiest = Vec::from_iter(topics.clone());
            busiest.sort_by(|(_, a), (_, b)| (b[0] + b[2]).total_cmp(&(a[0] + a[2])));
            let is_cut = busiest.len() > TOPICS_MAX;
            busiest.truncate(TOPICS_MAX);
            busiest.shrink_to_fit();
            self.topics = Arc::new(topics);
            self.all.retain(|sample| time - sample.time < AGE_MS_MAX);
            if self.all.len() == SAMPLES_MAX {
                self.all.pop_front();
            }
            self.all.push_back(Arc::new(Sample { time, nodes, topics: busiest, is_cut }));
        }
        self.readings = Some(readings);
    }

    /// The rate of a node by its own clock, which is added to `topics`. None if it has restarted.
    fn difference(
        &self,
        old: &Directory,
        new: &Directory,
        topics: &mut BTreeMap<Str, Rate>,
    ) -> Option<Rate> {
        let ms = new.uptime_ms?.checked_sub(old.uptime_ms?).filter(|ms| *ms > 0)?;
        let mut total = Rate::default();
        for (id, replica) in &new.replicas {
            let after: Counters = replica.traffic.unwrap_or_default();
            // The counters of a replica that was created meanwhile began at 0.
            let before = old.replicas.get(id).and_then(|replica| replica.traffic);
            let before = before.filter(|before| before.iter().zip(&after).all(|(a, b)| a <= b));
            let before = before.unwrap_or_default();
            if before != after {
                let rate = [0, 1, 2].map(|at| (after[at] - before[at]) as f64 * 1e3 / ms as f64);
                // Consecutive samples share a name.
                let name = self.topics.get_key_value(&id.0).map_or(&id.0, |(name, _)| name);
                let sum = topics.entry(name.clone()).or_default();
                (*sum, total) = (add(*sum, rate), add(total, rate));
            }
        }
        Some(total)
    }
}

fn add(a: Rate, b: Rate) -> Rate {
    [0, 1, 2].map(|at| a[at] + b[at])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::console::log_dirs::Replica;

    /// A node with the bytes that were produced to topics 0, 1 and so on.
    fn reading(uptime_s: u64, bytes: &[u64]) -> Directory {
        let replica = |(topic, bytes): (usize, &u64)| {
            let replica = Replica { bytes: 0, remote_bytes: None, traffic: Some([*bytes, 0, 0]) };
            ((topic.to_string().into(), 0), replica)
        };
        let replicas = bytes.iter().enumerate().map(replica).collect();
        Directory { uptime_ms: Some(uptime_s * 1000), replicas, ..Default::default() }
    }

    #[test]
    fn a_node_that_is_down_or_has_restarted_leaves_a_lower_bound() {
        let mut samples = Samples::default();
        let mut add = |first: Directory, second: Option<Directory>| {
            let readings = [(1, first)].into_iter().chain(second.map(|one| (2, one)));
            samples.add(0, &[1, 2], readings.collect());
            let last = samples.all().back()?;
            let point = last.point(Some(last.total()), None);
            Some(json!([point["bytes_in"], point["unknown"], last.of_node(2)["bytes_in"]]))
        };
        assert_eq!(add(reading(10, &[500]), Some(reading(70, &[900]))), None);
        let with_new_topic = add(reading(12, &[520, 6]), Some(reading(72, &[902])));
        assert_eq!(with_new_topic, Some(json!([14.0, 0, 1.0])));
        let restarted = add(reading(14, &[540, 6]), Some(reading(1, &[9999])));
        assert_eq!(restarted, Some(json!([10.0, 1, null])));
        let recreated_and_down = add(reading(16, &[8]), None);
        assert_eq!(recreated_and_down, Some(json!([4.0, 1, null])));
    }

    #[test]
    fn the_history_is_bounded_and_knows_what_it_left_out() {
        let mut samples = Samples::default();
        let busy = Vec::from_iter(1..=TOPICS_MAX as u64 + 1);
        samples.add(0, &[1], [(1, reading(0, &[]))].into());
        samples.add(1, &[1], [(1, reading(1, &busy))].into());
        let last = samples.all()[0].clone();
        assert_eq!((last.topic("0"), last.topic("1")), (None, Some([2.0, 0.0, 0.0])));
        assert_eq!(samples.topics().len(), busy.len());
        (2..1000).for_each(|time| samples.add(time, &[], BTreeMap::new()));
        assert_eq!(samples.all().len(), SAMPLES_MAX);
        assert_eq!(samples.all()[0].point(Some(Rate::default()), None)["bytes_in"], Value::Null);
        samples.add(1000 + AGE_MS_MAX, &[], BTreeMap::new());
        assert_eq!(samples.all().len(), 1);
    }
}
