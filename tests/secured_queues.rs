//! Share groups and delegation tokens on three secured nodes, one of which is killed.

use crate::certificates::path;
use crate::members::lines;
use crate::process::until;
use crate::secured_cluster::SecuredCluster;
use crate::share_tools::{join, settle, take};
use crate::shell::{Shell, sordini, text};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use sordini_client::Acknowledgement;
use sordini_wire::message::create_delegation_token::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse,
};
use sordini_wire::message::metadata::MetadataRequest;
use std::fs;

/// A node closes the connection if the controller changes, which it may on a busy machine.
fn issue(
    cluster: &SecuredCluster,
    node: usize,
    request: &CreateDelegationTokenRequest,
) -> CreateDelegationTokenResponse {
    let mut response = None;
    until("a response", || {
        response = cluster.client(node).call(request).ok();
        response.is_some()
    });
    response.expect("it has come")
}

#[test]
fn a_share_group_continues_after_a_kill_with_a_token_and_after_a_restore() {
    let key = ["--set", "delegation.token.secret.key=secret"].map(String::from);
    let mut cluster = SecuredCluster::found(|_, _| key.to_vec());
    cluster.ok(1, "topic create jobs --replicas 3", "");
    cluster.ok(1, "group config workers --set share.auto.offset.reset=earliest", "");
    cluster.ok(1, "produce jobs", &lines(0..9));
    assert_eq!(cluster.ok(1, "consume jobs --share workers --count 3", ""), lines(0..3));

    let request = CreateDelegationTokenRequest { max_lifetime_ms: -1, ..Default::default() };
    let token = issue(&cluster, 2, &request);
    assert_eq!(token.error_code, 0);
    let config = path(cluster.dir(), "client.properties");
    let admin = fs::read_to_string(&config).expect("it was written");
    let (id, hmac) = (&token.token_id, STANDARD.encode(&token.hmac));
    let login = format!("A required username=\"{id}\" password=\"{hmac}\" tokenauth=\"true\";");
    fs::write(&config, format!("{admin}\nsasl.jaas.config={login}\n")).expect("written");
    cluster.kill(1);
    assert_eq!(cluster.ok(3, "consume jobs --share workers --count 3", ""), lines(3..6));

    let [backup, restored] = ["backup", "restored"].map(|name| path(cluster.dir(), name));
    cluster.ok(3, &format!("backup {backup}"), "");
    let out = sordini(["restore", &backup, "--data", &restored], "");
    assert!(out.status.success(), "{}", text(&out.stderr));
    assert_eq!(Shell::new(restored.as_ref()).ok("consume jobs --share workers"), lines(6..9));
}

#[test]
fn a_deleted_users_tokens_are_listed_and_revoked_and_differing_keys_issue_none() {
    let key = |key: &str| vec!["--set".to_owned(), format!("delegation.token.secret.key={key}")];
    let mut cluster = SecuredCluster::found(|_, _| key("first"));
    cluster.ok(1, "user add alice", "wonder\n");
    let request = CreateDelegationTokenRequest {
        owner_principal_type: Some("User".into()),
        owner_principal_name: Some("alice".into()),
        ..Default::default()
    };
    let id = issue(&cluster, 1, &request).token_id;
    let deleted = cluster.run(1, "user delete alice", "");
    assert!(deleted.status.success() && deleted.stdout.is_empty());
    let said = text(&deleted.stderr);
    assert!(said.contains(&format!("\n  {id} acts as alice")), "{said}");
    let revoke = "user delete alice --revoke-tokens";
    cluster.ok(1, "user add ops", "secret\n");
    cluster.ok(1, "acl add ops all --cluster", "");
    let as_ops = format!("{revoke} -X sasl.username=ops -X sasl.password=secret");
    until("the hidden token is reported", || {
        let out = cluster.run(1, &as_ops, "");
        !out.status.success() && text(&out.stderr).contains("tokens that ACLs hide")
    });
    assert_eq!(cluster.ok(2, revoke, ""), format!("revoked the token {id} of alice\n"));
    assert!(text(&cluster.run(2, revoke, "").stderr).contains("there is no SCRAM user alice"));

    // A node that has restarted is not the controller.
    cluster.restart(3, &key("second"));
    let refused = issue(&cluster, 3, &request);
    assert_eq!((refused.error_code, refused.hmac.len()), (61, 0));
    assert_eq!(issue(&cluster, 2, &request).hmac.len(), 64);
}

#[test]
fn dead_letters_are_written_after_a_restart_without_any_member() {
    let mut cluster = SecuredCluster::found(|_, _| Vec::new());
    cluster.ok(1, "topic create jobs --replicas 3", "");
    cluster.ok(1, "produce jobs", &lines(0..3));
    let keys = ["topic.name=dlq.jobs", "copy.record.enable=true"];
    let set = keys.map(|key| format!("--set errors.deadletterqueue.{key}")).join(" ");
    cluster.ok(1, &format!("group config workers {set}"), "");
    let mut consumer = join(cluster.client(1), "workers");
    let records = take(&mut consumer, 3);
    settle(&mut consumer, &records[..2], Acknowledgement::Reject);
    settle(&mut consumer, &records[2..], Acknowledgement::Release);
    consumer.close().expect("it leaves");

    for id in 1..=3 {
        cluster.kill(id);
        cluster.restart(id, &[]);
        cluster.ok(id, "cluster check --wait 60", "");
    }
    cluster.ok(2, "topic create dlq.jobs --config errors.deadletterqueue.group.enable=true", "");
    until("the dead letters", || cluster.ok(2, "consume dlq.jobs", "").starts_with(&lines(0..2)));
    let shown = cluster.ok(2, "group describe workers --json", "");
    assert!(shown.contains("\"redelivering\": 1"), "{shown}");
}

#[test]
fn dead_letters_wait_for_the_isr_of_their_queue_while_a_node_is_down() {
    let mut cluster = SecuredCluster::found(|_, _| Vec::new());
    let configs =
        "--config errors.deadletterqueue.group.enable=true --config min.insync.replicas=3";
    cluster.ok(1, &format!("topic create dlq.jobs --replicas 3 {configs}"), "");
    cluster.ok(1, "topic create jobs --replicas 3", "");
    cluster.ok(1, "produce jobs", &lines(0..3));
    let keys = ["topic.name=dlq.jobs", "copy.record.enable=true"];
    let set = keys.map(|key| format!("--set errors.deadletterqueue.{key}")).join(" ");
    cluster.ok(1, &format!("group config workers {set} --set share.redelivery.backoff.ms=50"), "");
    cluster.ok(1, "group config workers --set share.record.lock.duration.ms=60000", "");
    let mut first = join(cluster.client(1), "workers");
    let records = take(&mut first, 3);
    settle(&mut first, &records, Acknowledgement::Release);
    first.close().expect("it leaves");

    cluster.kill(3);
    let request = MetadataRequest { topics: None, ..Default::default() };
    until("leaders without node 3 in their ISR", || {
        let topics = cluster.client(1).call(&request).expect("a response").topics;
        let mut all = topics.iter().flat_map(|topic| &topic.partitions);
        all.all(|p| [1, 2].contains(&p.leader_id) && !p.isr_nodes.contains(&3))
    });
    let mut consumer = join(cluster.client(1), "workers");
    let records = take(&mut consumer, 3);
    settle(&mut consumer, &records, Acknowledgement::Reject);
    consumer.close().expect("it leaves");
    assert_eq!(cluster.ok(1, "consume dlq.jobs", ""), "");
    cluster.restart(3, &[]);
    until("the archival", || {
        cluster.ok(1, "group describe workers --json", "").contains("\"lag\": 0")
    });
    assert_eq!(cluster.ok(1, "consume dlq.jobs", ""), lines(0..3));
}
