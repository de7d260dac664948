//! Topics of storage format 2 keep their encoding of JSON keys.

use super::{JSON_V2, REST};
use crate::broker::Broker;
use crate::http;
use crate::shell::{Shell, scratch, sordini, text};
use serde_json::Value;
use std::path::Path;

const KEY: &str = r#"{"b": 1.50, "a": 123456789012345678901234567890}"#;
const PRESERVED: &str = r#"{"b":1.50,"a":123456789012345678901234567890}"#;
const SORTED: &str = r#"{"a":1.2345678901234568e+29,"b":1.5}"#;

fn start(data: &Path) -> Shell {
    let args = [&REST[..], &["--set", "log.retention.check.interval.ms=86400000"]].concat();
    Shell { broker: Broker::start(data, &args) }
}

fn copy(command: &str, dir: &Path, data: &Path) {
    let [dir, data] = [dir, data].map(|path| path.to_str().expect("UTF-8"));
    let out = sordini([command, dir, "--data", data], "");
    assert!(out.status.success(), "{command}: {}", text(&out.stderr));
}

/// What becomes of [`KEY`] in a topic. Values are always preserved.
fn stored(shell: &Shell, topic: &str) -> String {
    let body = format!(r#"{{"records": [{{"key": {KEY}, "value": {KEY}, "partition": 0}}]}}"#);
    let (addr, kind) = (shell.broker.http.expect("a port"), format!("Content-Type: {JSON_V2}\r\n"));
    let (_, response) = http::ask_as(addr, &format!("POST /topics/{topic}"), &kind, &body);
    let offset = serde_json::from_str::<Value>(&response).expect("JSON")["offsets"][0].take();
    let offset = offset["offset"].as_i64().expect(&response);
    let record = shell.ok(&format!("consume {topic} --partition 0 --from {offset} --format %k=%v"));
    record.strip_suffix(&format!("={PRESERVED}")).expect(&record).to_owned()
}

#[test]
fn old_topics_sort_their_keys_until_they_are_switched() {
    let (dir, data) = crate::formats::unpacked(2, "stopped");
    let (backup, restored) = (dir.path().join("backup"), dir.path().join("restored"));
    let check = |data: &Path| {
        let shell = start(data);
        assert_eq!([stored(&shell, "orders"), stored(&shell, "new")], [SORTED, PRESERVED]);
        shell
    };
    check(&data).broker.kill();
    let running = check(&data);
    copy("backup", &backup, &data);
    running.broker.stop();
    copy("restore", &backup, &restored);
    let shell = check(&restored);
    shell.ok("topic alter orders --set rest.json.keys=preserved");
    shell.ok("topic alter new --set rest.json.keys=sorted");
    assert_eq!([stored(&shell, "orders"), stored(&shell, "new")], [PRESERVED, SORTED]);
    shell.ok("topic alter orders --unset rest.json.keys");
    assert_eq!(stored(&shell, "orders"), SORTED);
    shell.ok("topic delete orders");
    assert_eq!(stored(&shell, "orders"), PRESERVED);
}

#[test]
fn topics_from_kafka_preserve_their_keys() {
    let dir = scratch();
    let [data, backup, restored] = ["data", "backup", "restored"].map(|name| dir.path().join(name));
    copy("import", &crate::import::kafka(dir.path()), &data);
    let running = start(&data);
    copy("backup", &backup, &data);
    copy("restore", &backup, &restored);
    for shell in [running, start(&restored)] {
        assert_eq!(stored(&shell, "orders"), PRESERVED);
    }
}
