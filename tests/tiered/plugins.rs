//! Configurations that were written for a plugin of Kafka's tiered storage.

use super::{fill, start, url};
use crate::process::{DEADLINE, output};
use crate::shell::{scratch, text};
use crate::tiers::{CONSUME, ENABLE, check, options, program};

const CLASS: &str = "--set=remote.log.storage.manager.class.name=com.example.RemoteStorageManager";
const BUCKET: &str = "--set=rsm.config.storage.s3.bucket.name=history";

#[test]
fn keys_of_plugins_are_accepted_and_their_values_never_shown() {
    let dir = scratch();
    let keys = [
        "rsm.config.storage.aws.secret.access.key",
        "rlmm.config.remote.log.metadata.common.client.ssl.keystore.password",
        "remote.log.s3.secret",
    ];
    let mut more = keys.map(|key| format!("--set={key}=xyzzy${{vault:xyzzy}}")).to_vec();
    more.push("--set=remote.log.storage.manager.impl.prefix=remote.log.".into());
    let more: Vec<&str> = more.iter().map(String::as_str).collect();
    let (passes, said) = check(dir.path(), &url(&dir.path().join("store")), &more, &[]);
    assert!(passes && said.contains("delete work") && !said.contains("xyzzy"), "{said}");
    let has = |key: &str, fate: &str| {
        said.lines().any(|line| line.split_whitespace().take(2).eq([key, fate]))
    };
    assert!(keys.iter().all(|key| has(key, "warning")) && has(ENABLE, "obeyed"), "{said}");

    let typo = ["--set=remote.log.storage.manager.impl.prefix=", "--set=num.partition=3"];
    assert!(!check(dir.path(), "", &typo, &[]).0, "an empty prefix hides no mistake");
}

#[test]
fn a_new_node_does_not_take_its_own_disk_for_the_bucket_of_a_plugin() {
    let dir = scratch();
    for key in [CLASS, BUCKET] {
        let (passes, said) = check(dir.path(), "", &[key, "--skip-unknown"], &[]);
        assert!(!passes && said.contains("remote.log.storage.url: it is not set"), "{said}");
        assert!(check(dir.path(), "", &[key, &format!("--set={ENABLE}=false")], &[]).0);
    }
    let mut serve = program(&[]);
    serve.current_dir(dir.path()).args(["serve", "--listen=127.0.0.1:0", BUCKET]).args(options(""));
    let ended = output(&mut serve, DEADLINE);
    assert!(!ended.status.success() && text(&ended.stderr).contains("it is not set"), "{ended:?}");
    assert!(!dir.path().join("sordini-data/remote").exists());
}

#[test]
fn a_node_that_has_tiered_to_its_own_disk_goes_on_with_a_warning() {
    let data = scratch();
    let shell = start(data.path(), "", &[]);
    fill(|words, input| shell.fed(words, input));
    shell.broker.kill();
    let (passes, said) = check(data.path(), "", &[CLASS, "--data=."], &[]);
    assert!(passes && said.contains("history stays on this machine"), "{said}");
    assert_eq!(start(data.path(), "", &[CLASS, BUCKET]).ok(CONSUME), crate::members::lines(0..250));
}
