//! Tiered storage on Azure Blob Storage, with Azurite as the server.

use crate::broker::Broker;
use crate::members::lines;
use crate::ports::reserve;
use crate::process::{DEADLINE, output, serve, signal, spawn, until};
use crate::secured_cluster::SecuredCluster;
use crate::shell::{Shell, scratch, sordini, text};
use crate::tiered::{Server, URL as S3};
use crate::tiers::{CONSUME, CREATE, PRODUCE, await_offload, check, options, program, records};
use sordini_core::metadata::remote::Heartbeat;
use sordini_core::seam::store::{StoreOk, StoreRequest};
use sordini_store::Store;
use std::process::Child;
use std::time::UNIX_EPOCH;

const URL: &str = "az://bucket/some/prefix";

/// Killed when it is dropped.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        _ = self.0.kill();
        _ = self.0.wait();
    }
}

fn azurite() -> Server {
    Server::start("azurite.sh", 1)
}

fn read(store: &Store, key: &str) -> Option<bytes::Bytes> {
    match store.execute(StoreRequest::Get { key: key.into(), at: 0, len: 64 << 20 }) {
        Ok(StoreOk::Bytes(bytes)) => Some(bytes),
        _ => None,
    }
}

fn copy(source: &Store, target: &Store, prefix: &str) {
    let listed = source.execute(StoreRequest::List { prefix: prefix.into(), after: None });
    let Ok(StoreOk::Keys { keys, has_more: false }) = listed else { panic!("{listed:?}") };
    for key in keys {
        // The cluster may have deleted it since.
        let Some(body) = read(source, &key) else { continue };
        target.execute(StoreRequest::Put { key, body: vec![body] }).expect("copied");
    }
}

#[test]
fn azurite_keeps_the_contract_and_config_check_names_each_mistake() {
    let (server, dir) = (azurite(), scratch());
    let (store, variables) = (server.store_at(URL), server.variables());
    sordini_sim::store::contract::run(&mut |request| store.execute(request));

    let sas = |name: &str| {
        let (_, token) = variables.iter().find(|(other, _)| *other == name).expect("exported");
        vec![("AZURE_STORAGE_KEY", ""), ("AZURE_STORAGE_SAS_TOKEN", token.trim_matches('\''))]
    };
    for (url, is_read_only, more, expected) in [
        ("az://bucket", false, vec![], (true, "delete work. No cluster has claimed")),
        (URL, false, sas("WRITER_SAS"), (true, "delete work")),
        (URL, true, sas("READER_SAS"), (true, "list works")),
        (URL, false, sas("READER_SAS"), (false, "SAS with the write permission")),
        (URL, false, sas("EXPIRED_SAS"), (false, "credentials from AZURE_STORAGE_SAS_TOKEN")),
        (URL, false, vec![("AZURE_STORAGE_KEY", "a2V5")], (false, "from AZURE_STORAGE_KEY")),
        ("az://missing", false, vec![], (false, "create the container")),
    ] {
        let mode = format!("--set=remote.log.storage.read.only={is_read_only}");
        let (passes, said) = check(dir.path(), url, &[&mode], &[variables.clone(), more].concat());
        assert!(passes == expected.0 && said.contains(expected.1), "{expected:?}: {said}");
        assert!(!said.contains("sig=") && !said.contains("a2V5"), "{said}");
    }
}

#[test]
fn a_secured_cluster_with_a_node_down_moves_from_s3_to_azure_and_is_restored() {
    let (old, new) = (Server::seaweedfs(), azurite());
    let (source, target) = (old.store_at(S3), new.store_at(URL));
    let variables = [old.variables(), new.variables()].concat();
    let mut cluster = SecuredCluster::found_in(&variables, |_, _| options(S3));
    let upload = |cluster: &SecuredCluster, numbers| {
        cluster.ok(1, PRODUCE, &records(numbers));
        await_offload(|words| cluster.ok(1, words, ""));
    };
    cluster.ok(1, &format!("{CREATE} --replicas 3"), "");
    let mut watch = Process(spawn(&mut cluster.command(1, "watch --replicas 3 --rate 20")));
    until("the topic of watch", || cluster.ok(1, "topic list", "").contains("watch-"));
    upload(&cluster, 0..20);
    cluster.kill(3);

    (1..=2).for_each(|id| cluster.restart(id, &options(URL)));
    // Without the claim, so that `store move` must write one.
    copy(&source, &target, "topics/");
    drop(old);
    until("the move", || {
        let out = cluster.run(1, "store move --yes", "");
        eprint!("{}", text(&out.stderr));
        out.status.success()
    });
    upload(&cluster, 20..150);
    assert_eq!(cluster.ok(2, CONSUME, ""), lines(0..150));
    signal(watch.0.id(), "-INT");
    let said = std::io::read_to_string(watch.0.stdout.take().expect("piped")).expect("text");
    assert!(said.contains("all stored once and in order"), "{said}");

    let since = UNIX_EPOCH.elapsed().expect("a time").as_millis();
    until("a recovery point", || {
        let heartbeat = read(&target, Heartbeat::KEY).and_then(|bytes| Heartbeat::decode(&bytes));
        heartbeat.is_some_and(|beat| beat.cut.owner > 0 && beat.current_ms as u128 > since)
    });
    drop(cluster);
    fork_and_restore(&new.variables());
}

fn fork_and_restore(variables: &[(&str, &str)]) {
    let (dir, listen) = (scratch(), reserve().to_string());
    let fork = ["test", "--from", URL, "--http=127.0.0.1:0", "--listen", &listen];
    let fork = Process(serve(program(variables).args(fork)).0);
    let out = sordini(CONSUME.split(' ').chain(["--broker", &listen]), "");
    assert_eq!(text(&out.stdout), lines(0..150), "{}", text(&out.stderr));
    drop(fork);

    let (data, options) = (dir.path().join("data"), options(URL));
    let restore = ["restore", URL, "--force", "--data"];
    let out = output(program(variables).args(restore).arg(&data), DEADLINE);
    assert!(out.status.success(), "{}", text(&out.stderr));
    let options = Vec::from_iter(options.iter().map(String::as_str));
    let shell = Shell { broker: Broker::start_by(program(variables), &listen, &data, &options) };
    shell.fed(PRODUCE, &records(150..160));
    await_offload(|words| shell.ok(words));
    assert_eq!(shell.ok(CONSUME), lines(0..160));
}
