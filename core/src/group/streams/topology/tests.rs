//! The partition counts of internal topics.

use super::*;
use crate::metadata::{Fold, MetadataRecord, NodeId, TopicId};

fn metadata(topics: &[(&str, i32)]) -> Metadata {
    let mut metadata = Metadata::new();
    for (number, (name, partitions)) in (1..).zip(topics) {
        let topic = TopicId([number; 16]);
        let created = MetadataRecord::TopicCreated { topic, name: (*name).into() };
        metadata.apply(metadata.end(), &created).expect("a new topic");
        for partition in 0..*partitions {
            let (log, replicas) = (metadata.log_next(), vec![NodeId(1)]);
            let created = MetadataRecord::PartitionCreated { topic, partition, log, replicas };
            metadata.apply(metadata.end(), &created).expect("a new partition");
        }
    }
    metadata
}

/// Its sources, and the repartition topics that it reads and writes, separated by spaces.
fn subtopology(id: usize, [sources, reads, writes]: [&str; 3]) -> Subtopology {
    let names = |all: &str| all.split_whitespace().map(Str::from).collect::<Vec<_>>();
    let internal = |name| TopicInfo { name, ..Default::default() };
    Subtopology {
        subtopology_id: id.to_string().into(),
        source_topics: names(sources),
        repartition_source_topics: names(reads).into_iter().map(internal).collect(),
        repartition_sink_topics: names(writes),
        ..Default::default()
    }
}

/// A chain from `clicks` that is merged with `users`, and then counted. It is sorted as if stored.
fn chain(len: usize) -> Vec<Subtopology> {
    let mut all = vec![subtopology(0, ["clicks", "", "r0"])];
    all.extend((1..len).map(|n| subtopology(n, ["", &format!("r{}", n - 1), &format!("r{n}")])));
    all.push(subtopology(len, ["users", &format!("r{}", len - 1), "merged"]));
    let counts = TopicInfo { name: "counts".into(), ..Default::default() };
    let last = subtopology(len + 1, ["", "merged", ""]);
    all.push(Subtopology { state_changelog_topics: vec![counts], ..last });
    all.sort_by(|a, b| a.subtopology_id.cmp(&b.subtopology_id));
    all
}

/// The counts of `merged` and `counts`, if these topics exist beside the sources.
fn counts(topology: &[Subtopology], existing: &[(&str, i32)]) -> Result<[i32; 2], String> {
    let layout =
        Layout::of(topology, &metadata(&[&[("clicks", 4), ("users", 2)], existing].concat()));
    match layout.problem {
        Some((Condition::IncorrectlyPartitioned, why)) => Err(why),
        _ => Ok(["merged", "counts"].map(|name| layout.partitions[name])),
    }
}

/// `tests/peers/way_back.py` compares these with a real Kafka.
#[test]
fn new_topics_get_kafkas_counts() {
    assert_eq!(counts(&chain(2), &[]), Ok([4, 4]));
    assert_eq!(counts(&chain(10), &[]), Ok([4, 4]));
    // Kafka comes to "11" before "10", when only `users` is known.
    assert_eq!(counts(&chain(11), &[]), Ok([2, 2]));
}

#[test]
fn existing_topics_keep_their_counts() {
    assert_eq!(counts(&chain(10), &[("merged", 2), ("counts", 2)]), Ok([2, 2]));
    assert_eq!(counts(&chain(11), &[("merged", 4), ("counts", 4)]), Ok([4, 4]));
    assert_eq!(counts(&chain(10), &[("merged", 2)]), Ok([2, 2]));
    assert_eq!(counts(&chain(10), &[("counts", 2)]), Ok([2, 2]));
}

#[test]
fn existing_topics_that_contradict_each_other_are_reported() {
    let why = counts(&chain(2), &[("merged", 4), ("counts", 2)]).expect_err("a short changelog");
    assert!(why.contains("counts has 2 partitions, but needs 4"), "{why}");
    let mut joined = chain(2);
    let (source_topics, repartition_source_topics) = (vec![0], vec![0]);
    let group = CopartitionGroup { source_topics, repartition_source_topics, ..Default::default() };
    joined[2].copartition_groups.push(group);
    assert_eq!(counts(&joined, &[("r1", 2)]), Ok([4, 4]));
    let why = counts(&joined, &[("r1", 4)]).expect_err("the join would miss records");
    assert!(why.contains("users, r1 are joined"), "{why}");
}
