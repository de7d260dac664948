//! `store skip` as format 5 sends it, which does not say whether it is forced.

use super::last_copy::chunks;
use super::{start, upload_singly, url};
use crate::process::{DEADLINE, until};
use crate::secured_cluster::SecuredCluster;
use crate::shell::{Shell, scratch, text};
use crate::tiers::{CONSUME, CREATE, DESCRIBE, PRODUCE, options, partition, records};
use sordini_client::{ClientConfig, Cluster};
use sordini_core::base::store_status::{StoreCommand, StoreReply, StoreStatus, Tagged};
use sordini_wire::message::describe_quorum::DescribeQuorumRequest;
use sordini_wire::message::update_features::UpdateFeaturesRequest;
use std::fs;

struct OlderCommand(Cluster);

impl OlderCommand {
    fn new(shell: &Shell) -> OlderCommand {
        let config = ClientConfig { timeout: DEADLINE, ..Default::default() };
        let broker = shell.broker.addr.to_string().parse().unwrap();
        OlderCommand(Cluster::connect(&broker, config).unwrap())
    }

    /// Plans a skip, or executes it with a key. Returns the chunk's key, unless it is refused.
    fn skip(&mut self, offset: u64, key: Option<&str>) -> Option<String> {
        let (topic, key) = ("history".into(), key.map(String::from));
        let command = StoreCommand::Skip { topic, partition: 0, offset, key, force: None };
        let unknown_tags = command.to_tags();
        let request =
            UpdateFeaturesRequest { timeout_ms: 10_000, unknown_tags, ..Default::default() };
        let mut reply = None;
        until("the controller decides", || {
            reply = StoreReply::from_tags(&self.0.call_controller(&request).unwrap().unknown_tags);
            !matches!(reply, Some(StoreReply::Waiting { .. }))
        });
        match reply? {
            StoreReply::Chunk { key, .. } => Some(key),
            other => panic!("{other:?}"),
        }
    }

    /// Whether a finding has this text. The command demands `--force` unless one has the key.
    fn is_told(&mut self, text: &str) -> bool {
        let request = DescribeQuorumRequest { unknown_tags: ().to_tags(), ..Default::default() };
        let status =
            StoreStatus::from_tags(&self.0.call_controller(&request).unwrap().unknown_tags);
        status.unwrap().findings.iter().any(|finding| finding.detail.contains(text))
    }
}

#[test]
fn an_older_command_needs_force_where_a_loss_is_not_proven() {
    let dir = scratch();
    let store = dir.path().join("store");
    let keys =
        ["--set=remote.log.recovery.points=0", "--set=remote.log.manager.task.interval.ms=300"];
    let shell = start(&dir.path().join("data"), &url(&store), &keys);
    shell.ok(CREATE);
    upload_singly(&shell, 0..4);
    let chunks = chunks(&store);
    let (mut own, mut other) = (OlderCommand::new(&shell), OlderCommand::new(&shell));

    // A preview of an intact chunk does not force a skip that was planned on another controller.
    let key = other.skip(0, None).unwrap();
    assert_eq!(own.skip(0, Some(&key)), None);
    assert_eq!(shell.ok(CONSUME), "0\n1\n2\n3\n");
    own.skip(0, None).unwrap();
    own.skip(0, Some(&key)).unwrap();

    // Every read of a link to itself fails.
    fs::remove_file(&chunks[1]).unwrap();
    std::os::unix::fs::symlink(&chunks[1], &chunks[1]).unwrap();
    until("the chunk is unreadable", || own.is_told("is unreadable"));
    let key = own.skip(1, None).unwrap();
    assert!(!own.is_told(&key));
    assert!(text(&shell.run("store status", "").stdout).contains(&key));
    assert_eq!(other.skip(1, Some(&key)), None);
    own.skip(1, Some(&key)).unwrap();

    // The next search would fail to read the link.
    until("the skipped chunk is deleted", || chunks[1].symlink_metadata().is_err());
    fs::remove_file(&chunks[2]).unwrap();
    until("the chunk is missing", || own.is_told("is missing"));
    let key = own.skip(2, None).unwrap();
    assert!(own.is_told(&key));
    own.skip(2, Some(&key)).unwrap();
    assert_eq!(shell.ok(CONSUME), "3\n");
}

#[test]
fn an_older_command_needs_force_while_the_partition_has_no_leader() {
    let store = scratch();
    let mut cluster = SecuredCluster::found(|_, _| options(&url(store.path())));
    cluster.ok(1, &format!("{CREATE} --replicas 1"), "");
    cluster.ok(1, "topic alter history --unset local.retention.ms", "");
    cluster.ok(1, PRODUCE, &records(0..250));
    let described = partition(&cluster.ok(1, DESCRIBE, ""));
    until("a segment is uploaded", || {
        partition(&cluster.ok(1, DESCRIBE, ""))["last_tiered_offset"].as_i64() >= Some(0)
    });
    let leader = described["leader"].as_u64().unwrap() as usize;
    cluster.kill(leader);
    let other = leader % 3 + 1;
    fs::remove_file(&chunks(store.path())[0]).unwrap();
    until("the loss is reported", || {
        text(&cluster.run(other, "store status", "").stdout).contains("is missing")
    });
    let mut command = OlderCommand(cluster.client(other));
    until("the key is withheld", || {
        command.skip(0, None).is_some_and(|key| !command.is_told(&key))
            && command.is_told("its chunk is missing")
    });
}
