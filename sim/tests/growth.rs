//! Costs that must not grow with the history of a trickle, or with the number of partitions.

use sordini_sim::heap::SECOND;
use sordini_sim::scenario::Scenario;
use sordini_sim::world::World;
use std::sync::Arc;

/// Each of two partitions uploads a chunk in nearly every task interval, which has 100 ms.
const TRICKLE: &str = r#"
    title = "a trickle"
    span = "1h"
    topic = { name = "t", partitions = 2 }
    [[load]]
    kind = "tiering"
    local = "nothing"
    segment = 100000000
    [[load]]
    kind = "produce"
    rate = "40/s"
"#;

#[derive(Debug, Default)]
struct Costs {
    /// The most chunks in the manifests, and the largest point.
    chunks: usize,
    point_bytes: u64,
    requests: u64,
    /// The chunks that were uploaded, and the size of all uploads.
    uploads: u64,
    uploaded_bytes: u64,
    /// The size of the chunks in the manifests.
    stored_bytes: u64,
}

fn measure(world: &mut World, until_s: u64) -> Costs {
    let mut costs = Costs::default();
    while world.now < until_s * SECOND {
        world.step().expect("no check fails");
        let node = world.broker(0);
        let (metadata, counts) = (node.metadata(), node.tiering_status(Default::default()).counts);
        let chunks = metadata.manifests().map(|(_, manifest)| manifest.chunks.len()).sum();
        let point = metadata.kept_cuts().cuts.last().map_or(0, |cut| cut.index.0 + cut.metadata.0);
        costs = Costs {
            chunks: costs.chunks.max(chunks),
            point_bytes: costs.point_bytes.max(point),
            requests: counts.requests,
            uploads: counts.uploads.0,
            uploaded_bytes: counts.bytes_written,
            stored_bytes: metadata.manifests().map(|(_, manifest)| manifest.bytes()).sum(),
        };
    }
    costs
}

#[test]
fn ten_times_the_history_does_not_make_ten_times_the_chunks() {
    let scenario = Arc::new(Scenario::parse("tests/growth.rs", TRICKLE).expect("a scenario"));
    let mut world = World::new(1, scenario);
    let [short, long] = [10, 100].map(|until_s| measure(&mut world, until_s));
    let both = format!("{short:?}, {long:?}");
    println!("{both}");
    assert!(long.uploads >= 1000 && long.stored_bytes >= 8 * short.stored_bytes, "{both}");
    assert!(long.chunks <= 100 && long.chunks <= 3 * short.chunks, "{both}");
    assert!(long.point_bytes <= 3 * short.point_bytes, "{both}");
    assert!(long.requests <= 15 * short.requests, "{both}");
    // This includes the points and their tails.
    assert!(long.uploaded_bytes <= 8 * long.stored_bytes, "{both}");
}

/// The steps of all Raft replicas for each record of a slow producer.
fn raft_steps_per_record(partitions: u32) -> u64 {
    let text = format!(
        r#"
        title = "a trickle"
        cluster = true
        nodes = 3
        span = "1h"
        topic = {{ name = "t", partitions = {partitions} }}
        [[load]]
        kind = "produce"
        rate = "5/s"
        records = "1..2"
        "#
    );
    let scenario = Arc::new(Scenario::parse("tests/growth.rs", &text).expect("a scenario"));
    let mut world = World::new(1, scenario);
    let [early, late] = [5, 13].map(|until_s| {
        while world.now < until_s * SECOND {
            world.step().expect("no check fails");
        }
        let replicas = (0..3).flat_map(|node| world.broker(node).partitions().values());
        let own = replicas.filter(|partition| &*partition.name == "t");
        own.fold((0, 0), |(steps, records), partition| {
            (steps + partition.replicated.steps(), records + partition.end().0)
        })
    });
    3 * (late.0 - early.0) / (late.1 - early.1)
}

#[test]
fn a_record_costs_the_same_raft_steps_among_idle_partitions() {
    // They replicate it, and make its log quiescent again.
    let steps = [1, 16].map(raft_steps_per_record);
    assert!(steps.iter().all(|steps| *steps <= 20), "{steps:?}");
}

#[test]
fn elections_begin_together_however_many_slices_learn_of_a_dead_leader() {
    let text = r#"
        title = "a node dies"
        cluster = true
        nodes = 3
        span = "1h"
        topic = { name = "t", partitions = 12 }
        [limits]
        scan_items_max = 4
        [[load]]
        kind = "produce"
        operations = 1
        [[fault]]
        kind = "process_crash"
        where = "node 2"
        when = "3000ms..3001ms"
        mend = "100s"
    "#;
    let scenario = Arc::new(Scenario::parse("tests/growth.rs", text).expect("a scenario"));
    let mut world = World::new(1, scenario);
    // The end is less than a tick after the crash.
    let [before, after] = [2990, 3090].map(|until_ms| {
        while world.now < until_ms * SECOND / 1000 {
            world.step().expect("no check fails");
        }
        let replicas = (0..2).flat_map(|node| world.broker(node).partitions().values());
        replicas.filter(|partition| &*partition.name == "t" && partition.leads().is_some()).count()
    });
    assert_eq!((before, after), (8, 12));
}
