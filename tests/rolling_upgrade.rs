//! The procedure of docs/rolling-upgrades.md. Here `feature.level.max=1` stands in for the old
//! release; [`two_builds`] runs a real one.

mod two_builds;

use crate::formats::contents;
use crate::process::until;
use crate::secured_cluster::SecuredCluster;
use crate::shell::text;
use serde_json::{Value, json};

fn old() -> Vec<String> {
    vec!["--set".into(), "feature.level.max=1".into()]
}

/// Waits until node 1 reports this level, and this highest level for each node.
fn wait_for(cluster: &SecuredCluster, expected: &Value) {
    until(&format!("the levels {expected}"), || {
        let shown = cluster.ok(1, "cluster features --json", "");
        let shown: Value = serde_json::from_str(&shown).expect("JSON");
        let nodes = shown["nodes"].as_array().expect("nodes").iter();
        json!([shown["level"], nodes.map(|n| &n["max_level"]).collect::<Vec<_>>()]) == *expected
    });
}

#[test]
fn a_node_can_be_rolled_back_until_the_level_is_raised() {
    let mut cluster = SecuredCluster::found(|_, id| if id == 3 { old() } else { Vec::new() });
    cluster.ok(1, "topic create orders --replicas 3", "");
    cluster.ok(1, "produce orders", "mixed\n");
    wait_for(&cluster, &json!([1, [5, 5, 1]]));
    let refused = cluster.run(3, "cluster features --upgrade", "");
    let why = text(&refused.stderr);
    assert!(!refused.status.success() && why.contains("node 3 supports only"), "{why}");

    cluster.restart(3, &[]);
    cluster.restart(2, &old());
    cluster.ok(2, "produce orders", "rolled back\n");
    wait_for(&cluster, &json!([1, [5, 1, 5]]));
    cluster.restart(2, &[]);
    assert!(cluster.ok(2, "cluster features --upgrade --dry-run", "").contains("can be raised"));
    wait_for(&cluster, &json!([1, [5, 5, 5]]));

    let why = text(&cluster.run(1, "consume orders --share workers", "").stderr);
    assert!(why.contains("feature level 3"), "{why}");

    // Both others have met node 3's new release, so it need not be up.
    cluster.stop(3);
    assert!(cluster.ok(2, "cluster features --upgrade", "").contains("from 1 to 5"));
    wait_for(&cluster, &json!([5, [5, 5, null]]));
    cluster.ok(1, "group reset workers --share --topic orders --to beginning --execute", "");
    assert_eq!(cluster.ok(1, "consume orders --share workers", ""), "mixed\nrolled back\n");
    let why = text(&cluster.run(1, "cluster features --upgrade 1", "").stderr);
    assert!(why.contains("cannot be lowered"), "{why}");
    let why = cluster.refusal(3, &old());
    assert!(why.contains("unsupported feature level: the cluster of node"), "{why}");

    cluster.restart(3, &[]);
    cluster.ok(3, "produce orders", "raised\n");
    cluster.stop(3);
    let before = contents(&cluster.dir().join("3"));
    let why = cluster.refusal(3, &old());
    assert!(why.contains("the data directory is at level 5"), "{why}");
    assert!(contents(&cluster.dir().join("3")) == before, "it has written nothing");
    assert_eq!(
        cluster.ok(1, "consume orders --from beginning", ""),
        "mixed\nrolled back\nraised\n"
    );
}
