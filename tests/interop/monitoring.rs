//! `sordini serve --http` as Prometheus' parser sees it.

use crate::broker::Broker;
use crate::clients::python;
use crate::metrics::{HTTP, page};
use crate::shell::{Shell, root, scratch};
use serde_json::Value;
use std::collections::BTreeMap;
use std::io::Write;
use std::process::{Command, Stdio};

/// Prometheus' own parser: each sample as its name, its labels sorted, and its value.
const PARSER: &str = "\
import json, sys
from prometheus_client.parser import text_string_to_metric_families
families = list(text_string_to_metric_families(sys.stdin.read()))
assert len({family.name for family in families}) == len(families), 'a family comes twice'
samples = [[s.name, s.labels, s.value] for family in families for s in family.samples]
print(json.dumps(samples).replace('NaN', 'null'))
";

/// What Prometheus reads out of a page.
fn samples(page: &str) -> Vec<(String, Value, Value)> {
    let mut python = Command::new(python())
        .args(["-c", PARSER])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("Python runs");
    let mut stdin = python.stdin.take().expect("piped");
    stdin.write_all(page.as_bytes()).expect("it reads");
    drop(stdin);
    let out = python.wait_with_output().expect("it ends");
    serde_json::from_slice(&out.stdout).expect("a page that Prometheus understands")
}

#[test]
fn the_lag_is_that_of_the_command_line() {
    let dir = scratch();
    let shell = Shell { broker: Broker::start(dir.path(), &HTTP) };
    shell.ok("topic create orders --partitions 3");
    shell.ok("topic create prices --partitions 1");
    let lines: String = (0..100).map(|n| format!("{n}:{n}\n")).collect();
    for topic in ["orders", "prices"] {
        shell.fed(&format!("produce {topic} --key-separator :"), &lines);
    }
    let groups = ["billing", "a\"b\\c"];
    for group in groups {
        shell.ok(&format!("consume orders --group {group} --count 30"));
        shell.ok(&format!("group reset {group} --to 17 --topic prices --execute"));
    }
    let described: Value =
        serde_json::from_str(&shell.ok("group describe --json")).expect("an array");
    let mut expected = BTreeMap::new();
    for group in described.as_array().expect("an array") {
        for row in group["partitions"].as_array().expect("an array") {
            let place = [&group["name"], &row["topic"], &row["partition"]]
                .map(|part| part.as_str().map_or_else(|| part.to_string(), str::to_owned));
            expected.insert(place, row["lag"].as_f64().expect("a number"));
        }
    }
    let metrics = page(&shell.broker);
    let samples = samples(&metrics);
    let lags = samples.iter().filter(|(name, ..)| name == "kafka_consumergroup_lag");
    let lags: BTreeMap<[String; 3], f64> = lags
        .map(|(_, labels, lag)| {
            let place = ["consumergroup", "topic", "partition"]
                .map(|label| labels[label].as_str().expect("a label").to_owned());
            (place, lag.as_f64().expect("a number"))
        })
        .collect();
    assert_eq!(lags, expected);
    assert_eq!(lags.values().sum::<f64>(), 2.0 * (70.0 + 83.0));

    // What the dashboard asks for is there.
    let dashboard = std::fs::read_to_string(root().join("docs/grafana.json")).expect("a file");
    let dashboard: Value = serde_json::from_str(&dashboard).expect("JSON");
    let panels = dashboard["panels"].as_array().expect("panels").iter();
    let targets = panels.flat_map(|panel| panel["targets"].as_array().into_iter().flatten());
    let mut asked = 0;
    for expression in targets.map(|target| target["expr"].as_str().expect("an expression")) {
        let words = expression.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let prefixes = ["kafka_", "sordini_", "process_"];
        for name in words.filter(|word| prefixes.iter().any(|prefix| word.starts_with(prefix))) {
            // A single broker has no samples for peers.
            assert!(metrics.contains(&format!("# TYPE {name} ")), "there is no {name}");
            asked += 1;
        }
    }
    assert!(asked > 10, "the dashboard asks for {asked} metrics only");
    shell.broker.stop();
}
