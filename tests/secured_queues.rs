//! Share groups and delegation tokens on three secured nodes, one of which is killed.

use crate::certificates::path;
use crate::members::lines;
use crate::secured_cluster::SecuredCluster;
use crate::shell::{Shell, sordini, text};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use sordini_wire::message::create_delegation_token::CreateDelegationTokenRequest;
use std::fs;

#[test]
fn a_share_group_continues_after_a_kill_with_a_token_and_after_a_restore() {
    let key = ["--set", "delegation.token.secret.key=secret"].map(String::from);
    let mut cluster = SecuredCluster::found(|_, _| key.to_vec());
    cluster.ok(1, "topic create jobs --replicas 3", "");
    cluster.ok(1, "group config workers --set share.auto.offset.reset=earliest", "");
    cluster.ok(1, "produce jobs", &lines(0..9));
    assert_eq!(cluster.ok(1, "consume jobs --share workers --count 3", ""), lines(0..3));

    let request = CreateDelegationTokenRequest { max_lifetime_ms: -1, ..Default::default() };
    let token = cluster.client(2).call(&request).expect("a response");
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
