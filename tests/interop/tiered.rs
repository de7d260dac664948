//! Tiered storage on S3, with SeaweedFS as the server.

use crate::broker::Broker;
use crate::members::lines;
use crate::ports::reserve;
use crate::process::{line_with, spawn, until};
use crate::shell::{Shell, root, scratch};
use crate::tiers::{
    CONSUME, CREATE, NO_PROXY, PRODUCE, await_offload, check, options, program, records,
};
use sordini_core::seam::store::{StoreErrorKind, StoreOk, StoreRequest};
use sordini_store::{Options, Store};
use std::process::{Child, Command};

pub const URL: &str = "s3://bucket/some/prefix";

/// A running server; killed when it is dropped.
pub struct Server {
    child: Child,
    exports: String,
    dir: tempfile::TempDir,
}

impl Server {
    pub fn seaweedfs() -> Server {
        Server::start("seaweedfs.sh", 8)
    }

    pub fn start(script: &str, ports: usize) -> Server {
        let (dir, ports) = (scratch(), (0..ports).map(|_| reserve().port().to_string()));
        let mut script = Command::new(root().join("tests/clients").join(script));
        let mut child = spawn(script.arg("run").arg(dir.path()).args(ports));
        let exports = line_with(&mut child, "export ").expect("the server starts");
        Server { child, exports, dir }
    }

    pub fn variables(&self) -> Vec<(&str, &str)> {
        self.exports.split(' ').filter_map(|word| word.split_once('=')).collect()
    }

    fn store(&self) -> Store {
        self.store_at(URL)
    }

    pub fn store_at(&self, url: &str) -> Store {
        let variables =
            self.variables().into_iter().chain(NO_PROXY).map(|(name, to)| (name.into(), to.into()));
        let options = Options { variables: Some(variables.collect()), ..Options::default() };
        Store::open(url, &options).expect("it opens")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        _ = self.child.kill();
        _ = self.child.wait();
    }
}

#[test]
fn seaweedfs_keeps_the_contract() {
    let server = Server::seaweedfs();
    let store = server.store();
    sordini_sim::store::contract::run(&mut |request| store.execute(request));
}

#[test]
fn seaweedfs_tells_empty_objects_from_missing_ones_and_from_a_missing_bucket() {
    let server = Server::seaweedfs();
    let (store, missing) = (server.store(), server.store_at("s3://missing/prefix"));
    let get = |key: &str, at| StoreRequest::Get { key: key.into(), at, len: 9 };
    let list = |after: Option<&str>| StoreRequest::List {
        prefix: "t/".into(),
        after: after.map(String::from),
    };
    // It lists the last one first.
    let keys = ["t/a-b/c", "t/a.txt", "t/a/z"].map(String::from);
    for (key, body) in keys.iter().zip(["", "x", "<html><body>x</body></html>"]) {
        let put = StoreRequest::Put { key: key.clone(), body: vec![body.into()] };
        assert_eq!(store.execute(put), Ok(StoreOk::Done));
    }
    for (key, at, bytes) in [(0, 0, ""), (0, 5, ""), (1, 1, ""), (1, 5, ""), (2, 0, "<html><bo")] {
        assert_eq!(store.execute(get(&keys[key], at)), Ok(StoreOk::Bytes(bytes.into())));
    }
    assert_eq!(store.execute(list(None)), Ok(StoreOk::Keys { keys: keys.into(), has_more: false }));
    store.execute(list(Some("t/a/z"))).expect("a listing");
    assert_eq!(store.execute(get("t/b", 0)).map_err(|e| e.kind), Err(StoreErrorKind::NotFound));
    for request in [get("t/b", 0), list(None), StoreRequest::Delete { key: "t/b".into() }] {
        let result = missing.execute(request.clone()).map_err(|error| error.kind);
        assert_eq!(result, Err(StoreErrorKind::Refused), "{request:?}");
    }
}

#[test]
fn history_moves_to_s3_and_config_check_names_each_mistake() {
    let (server, data, options) = (Server::seaweedfs(), scratch(), options(URL));
    let options: Vec<&str> = options.iter().map(String::as_str).collect();
    let start = || {
        let (program, listen) = (program(&server.variables()), reserve().to_string());
        Shell { broker: Broker::start_by(program, &listen, data.path(), &options) }
    };
    let shell = start();
    shell.ok(CREATE);
    shell.fed(PRODUCE, &records(0..250));
    await_offload(|words| shell.ok(words));
    shell.broker.kill();
    let shell = start();
    assert_eq!(shell.ok(CONSUME), lines(0..250));
    let (mut kcat, address) = (Command::new("kcat"), shell.broker.addr.to_string());
    kcat.args(["-Ceq", "-t", "history", "-f", "%k\n", "-X", "check.crcs=true", "-b", &address]);
    assert_eq!(kcat.output().expect("kcat runs").stdout, lines(0..250).as_bytes());

    let (reader, closed) = (("AWS_ACCESS_KEY_ID", "reader"), format!("http://{}", reserve()));
    for (url, is_read_only, variable, expected) in [
        (URL, false, None, (true, "delete work. The prefix is already claimed")),
        ("s3://bucket", false, None, (true, "No cluster has claimed")),
        (URL, true, Some(reader), (true, "list works")),
        (URL, false, Some(reader), (false, "allow s3:PutObject")),
        (URL, false, Some(("AWS_SECRET_ACCESS_KEY", "xyzzy")), (false, "correct the credentials")),
        (URL, false, Some(("AWS_ENDPOINT_URL", &closed)), (false, "Connection refused")),
        ("s3://missing", false, None, (false, "create the bucket")),
    ] {
        let variables = [server.variables(), Vec::from_iter(variable)].concat();
        let mode = format!("--set=remote.log.storage.read.only={is_read_only}");
        let (passes, said) = check(server.dir.path(), url, &[&mode], &variables);
        assert!(passes == expected.0 && said.contains(expected.1), "{expected:?}: {said}");
    }

    shell.ok("topic delete history");
    let (store, list) =
        (server.store(), StoreRequest::List { prefix: "topics/".into(), after: None });
    let empty = Ok(StoreOk::Keys { keys: Vec::new(), has_more: false });
    until("all chunks are deleted", || store.execute(list.clone()) == empty);
}
