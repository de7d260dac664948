//! Features, log directories and configuration resources. The error codes are Kafka 4.3.1's.

use super::settings::configured;
use super::*;
use sordini_wire::message::alter_replica_log_dirs::*;
use sordini_wire::message::incremental_alter_configs::*;
use sordini_wire::message::list_config_resources::*;
use sordini_wire::message::update_features::*;

const INVALID_UPDATE_VERSION: i16 = 95;

/// Each feature with its lowest, highest and current level.
fn features(rig: &mut Rig) -> Vec<(String, [i16; 3])> {
    let request = ApiVersionsRequest {
        client_software_name: "test".into(),
        client_software_version: "1".into(),
        ..Default::default()
    };
    let response: ApiVersionsResponse = rig.ask(&request, 4);
    let both = response.supported_features.iter().zip(&response.finalized_features);
    both.map(|(s, f)| (f.name.to_string(), [s.min_version, s.max_version, f.max_version_level]))
        .collect()
}

/// The error code and message for updates of a feature, a level and an upgrade type each.
fn update(rig: &mut Rig, updates: &[(&str, i16, i8)]) -> (i16, String) {
    let update = |&(name, max_version_level, upgrade_type): &(&str, i16, i8)| FeatureUpdateKey {
        feature: name.into(),
        max_version_level,
        upgrade_type,
        ..Default::default()
    };
    let feature_updates = updates.iter().map(update).collect();
    let request = UpdateFeaturesRequest { feature_updates, ..Default::default() };
    let response: UpdateFeaturesResponse = rig.ask(&request, 1);
    assert_eq!(response.results.len(), if response.error_code == 0 { updates.len() } else { 0 });
    (response.error_code, response.error_message.unwrap_or_default().to_string())
}

#[test]
fn a_new_broker_has_the_latest_level_and_no_feature_can_be_lowered() {
    let mut rig = Rig::new();
    let expected = [
        ("group.version", [1; 3]),
        ("metadata.version", [30; 3]),
        ("transaction.version", [2; 3]),
        ("share.version", [1; 3]),
        ("streams.version", [1; 3]),
        ("sordini.version", [1, 5, 5]),
    ];
    assert_eq!(features(&mut rig), expected.map(|(name, levels)| (name.to_owned(), levels)));
    let same = [("sordini.version", 5, 1), ("share.version", 1, 1), ("kraft.version", 0, 2)];
    assert_eq!(update(&mut rig, &same).0, 0);
    for (wanted, cause) in [
        (("sordini.version", 1, 3), "cannot be lowered"),
        (("sordini.version", -1, 1), "cannot be lowered"),
        (("sordini.version", 6, 1), "supports feature levels 1 to 5"),
        (("sordini.version", 6, 2), "no downgrade"),
        (("sordini.version", 4, 9), "unknown upgrade type"),
        (("transaction.version", 1, 2), "only level 2"),
        (("share.version", 0, 2), "only level 1"),
        (("kraft.version", 1, 1), "does not support"),
        (("typo.version", 1, 1), "unknown feature"),
    ] {
        let (code, why) = update(&mut rig, &[wanted]);
        assert!(code == INVALID_UPDATE_VERSION && why.contains(cause), "{wanted:?}: {code} {why}");
    }
    let twice = [("group.version", 7, 1), ("group.version", 1, 1)];
    assert_eq!(update(&mut rig, &twice).0, 0, "the last update of a feature counts");
}

#[test]
fn a_limited_broker_stays_at_level_1_and_writes_its_checkpoint_version() {
    let mut rig = configured(&[("feature.level.max", "1")]);
    assert_eq!(features(&mut rig)[3].1, [1; 3]);
    let (code, why) = update(&mut rig, &[("sordini.version", 2, 1)]);
    assert!(code == INVALID_UPDATE_VERSION && why.contains("feature.level.max"), "{why}");
    assert_eq!(rig.shard.node().metadata().section().version, 1);
    assert_eq!(Rig::new().shard.node().metadata().section().version, 3);
}

#[test]
fn a_replica_can_only_be_moved_to_the_directory_that_has_it() {
    let mut rig = configured(&[("log.dirs", "/data")]);
    rig.create("orders", &[]);
    for (path, topic, partition, expected) in [
        ("/data", "orders", 0, 0),
        ("/data/", "orders", 0, 0),
        ("/other", "orders", 0, 57),
        ("data", "orders", 0, 57),
        ("/data", "orders", 9, 3),
        ("/data", "none", 0, 3),
    ] {
        let (name, partitions) = (topic.into(), vec![partition; 2]);
        let topics = vec![AlterReplicaLogDirTopic { name, partitions, ..Default::default() }];
        let dirs = vec![AlterReplicaLogDir { path: path.into(), topics, ..Default::default() }];
        let request = AlterReplicaLogDirsRequest { dirs, ..Default::default() };
        let response: AlterReplicaLogDirsResponse = rig.ask(&request, 2);
        let codes: Vec<i16> = response.results[0].partitions.iter().map(|p| p.error_code).collect();
        assert_eq!(codes, [expected], "{path} {topic}-{partition}");
    }
}

#[test]
fn topics_brokers_and_groups_with_settings_are_listed() {
    let mut rig = configured(&[("node.id", "7")]);
    rig.create("orders", &[]);
    let (name, value) = ("consumer.session.timeout.ms".into(), Some("50000".into()));
    let resources = vec![AlterConfigsResource {
        resource_type: 32,
        resource_name: "unborn".into(),
        configs: vec![AlterableConfig { name, value, ..Default::default() }],
        ..Default::default()
    }];
    let request = IncrementalAlterConfigsRequest { resources, ..Default::default() };
    let _: IncrementalAlterConfigsResponse = rig.ask(&request, 1);
    let mut list = |types: &[i8], version| {
        let request =
            ListConfigResourcesRequest { resource_types: types.to_vec(), ..Default::default() };
        let response: ListConfigResourcesResponse = rig.ask(&request, version);
        let all = response.config_resources.iter();
        let all: Vec<_> = all.map(|r| format!("{}:{}", r.resource_type, r.resource_name)).collect();
        (response.error_code, all.join(" "))
    };
    assert_eq!(list(&[], 1), (0, "32:unborn 8:7 4:7 2:orders".into()));
    assert_eq!(list(&[32, 16, 32], 1), (0, "32:unborn".into()));
    assert_eq!(list(&[2, 99], 1), (35, String::new()));
    assert_eq!(list(&[], 0), (0, String::new()));
}
