//! Recordings of the nodes of a secured cluster: each replays alone, and none holds a secret.

use crate::certificates::path;
use crate::process::until;
use crate::recordings::{replay, replays};
use crate::secured_cluster::SecuredCluster;
use crate::shell::text;
use sordini_wire::message::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialUpsertion,
};
use std::path::Path;

/// Whoever has it can log in.
const SALTED_PASSWORD: &str = "thirty-two bytes of salted input";

fn record(dir: &Path, id: usize) -> Vec<String> {
    vec!["--record".into(), path(dir, &format!("node{id}"))]
}

#[test]
fn the_recording_of_each_node_replays_and_all_share_a_timeline() {
    let mut cluster = SecuredCluster::found(record);
    let dir = cluster.dir().to_owned();
    cluster.ok(1, "topic create orders --partitions 3 --replicas 3", "");
    // Two of the nodes forward this to the controller.
    for id in 1..=3 {
        let user = ScramCredentialUpsertion {
            name: format!("user{id}").into(),
            mechanism: 1,
            iterations: 4096,
            salt: "salt".into(),
            salted_password: SALTED_PASSWORD.into(),
            ..Default::default()
        };
        let upsertions = vec![user];
        let request = AlterUserScramCredentialsRequest { upsertions, ..Default::default() };
        until("a new user", || {
            cluster.client(id).call(&request).is_ok_and(|done| done.results[0].error_code == 0)
        });
    }
    cluster.ok(1, "produce orders", "one\ntwo\n");
    cluster.stop(1);
    cluster.ok(2, "produce orders", "three\n");
    cluster.restart(1, &record(&dir, 1));
    cluster.ok(1, "consume orders --from beginning --group desk --count 3", "");
    (1..=3).for_each(|id| cluster.stop(id));

    let files = ["node1.1", "node1", "node2", "node3"].map(|name| path(&dir, name));
    assert!(replays(Path::new(&files[2])) > 20, "one replays without the others");
    for file in &files {
        let bytes = std::fs::read(file).expect("a recording");
        for secret in ["CHANGE-ME", SALTED_PASSWORD, "PRIVATE KEY"] {
            assert!(!text(&bytes).contains(secret), "{file} has {secret}");
        }
    }

    let page = path(&dir, "page.html");
    let out = replay(Path::new(&files[0]), &[&files[1], &files[2], &files[3], "--html", &page]);
    let said = text(&out.stdout);
    assert_eq!(said.matches("the replay matches").count(), 4, "{said}{}", text(&out.stderr));
    let page = std::fs::read_to_string(page).expect("a page");
    for part in [
        r#""node 1","node 2","node 3"]"#,
        "leads orders-",
        "Append of ",
        "Request",
        r#""sync","disk: write "#,
        "end of recording",
    ] {
        assert!(page.contains(part), "the page lacks {part}");
    }
}
