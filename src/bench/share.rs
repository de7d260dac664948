//! Which connection of a load speaks to whom: each to one node, of partitions that this node leads.

use sordini_client::Topic;
use std::collections::BTreeMap;

/// What one connection has to do with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Share {
    /// Its topic, by its place among those of the load.
    pub topic: usize,
    /// The node that it speaks to.
    pub leader: i32,
    /// The partitions of the topic that this node leads.
    pub partitions: Vec<i32>,
    /// Which one it is of the connections that share them.
    pub place: usize,
    /// How many share them.
    pub of: usize,
}

/// The shares of so many connections. As many as there are partitions reach every leader.
pub fn deal(topics: &[Topic], connections: usize) -> Vec<Share> {
    let mut sharers = BTreeMap::<_, usize>::new();
    let share = |number: usize| {
        let topic = number % topics.len();
        let all = &topics[topic].partitions;
        let leader = all[number / topics.len() % all.len()].leader;
        let led = all.iter().filter(|p| p.leader == leader);
        let before = sharers.entry((topic, leader)).or_default();
        *before += 1;
        Share {
            topic,
            leader,
            partitions: led.map(|p| p.index).collect(),
            place: *before - 1,
            of: 0,
        }
    };
    let mut shares: Vec<Share> = (0..connections).map(share).collect();
    shares.iter_mut().for_each(|share| share.of = sharers[&(share.topic, share.leader)]);
    shares
}

/// The fewest shares with which all partitions are reached.
pub fn for_all(topics: &[Topic]) -> Vec<Share> {
    let partitions = topics.iter().map(|topic| topic.partitions.len()).sum();
    let first = deal(topics, partitions).into_iter().filter(|share| share.place == 0);
    first.map(|share| Share { of: 1, ..share }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_client::Partition;
    use sordini_wire::primitive::{Str, Uuid};

    /// A topic whose partitions these nodes lead.
    fn topic(leaders: &[i32]) -> Topic {
        let partition = |(index, leader): (usize, &i32)| Partition {
            index: index as i32,
            leader: *leader,
            leader_epoch: 0,
            replicas: vec![*leader],
            in_sync: vec![*leader],
        };
        let partitions = leaders.iter().enumerate().map(partition).collect();
        Topic { name: Str::from("t"), id: Uuid::default(), partitions }
    }

    #[test]
    fn each_connection_speaks_to_the_leader_of_its_partitions() {
        let share = |leader, partitions: &[i32], place, of| Share {
            topic: 0,
            leader,
            partitions: partitions.to_vec(),
            place,
            of,
        };
        let shares = deal(&[topic(&[2, 3, 1, 2])], 5);
        let twice = |place| share(2, &[0, 3], place, 3);
        assert_eq!(
            shares,
            [twice(0), share(3, &[1], 0, 1), share(1, &[2], 0, 1), twice(1), twice(2)]
        );
    }

    #[test]
    fn every_partition_of_every_topic_is_reached_once() {
        let topics = [topic(&[1, 2, 3, 1]), topic(&[2, 2, 2, 3])];
        let mut reached: Vec<_> = for_all(&topics)
            .into_iter()
            .flat_map(|share| share.partitions.into_iter().map(move |p| (share.topic, p)))
            .collect();
        reached.sort_unstable();
        assert_eq!(reached, [0, 1].map(|t| [0, 1, 2, 3].map(|p| (t, p))).concat());
        assert_eq!(for_all(&[topic(&[7; 1000])]).len(), 1, "a lone broker has one");
    }
}
