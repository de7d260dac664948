//! The default that a broker reports for a key is the one that applies.

use super::given_keys;
use crate::broker::Broker;
use crate::configured::connect;
use crate::shell::scratch;
use sordini_core::config::broker::BrokerConfig;
use sordini_core::config::lookup::{Layer, Lookup};
use sordini_core::config::table::{self, DERIVED_DEFAULTS};
use sordini_core::metadata::Metadata;
use sordini_wire::message::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult,
    DescribeConfigsResponse,
};
use std::collections::BTreeMap;

fn config(keys: &[(&str, &str)]) -> BrokerConfig {
    let given = keys.iter().map(|(key, value)| (key.to_string(), value.to_string()));
    BrokerConfig::new(given.collect()).unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn setting_a_key_to_its_reported_default_changes_nothing() {
    let typed = |config| BrokerConfig {
        given: BTreeMap::new(),
        derived_defaults: BTreeMap::new(),
        ..config
    };
    let sources = [("broker.id", "7"), ("log.retention.check.interval.ms", "500")];
    for others in [&[][..], &sources] {
        let unset = config(others);
        let lookup = Lookup { metadata: &Metadata::new(), config: &unset };
        for row in given_keys() {
            let Some((value, Layer::Default)) = lookup.broker(row.name) else { continue };
            let set = config(&[others, &[(row.name, value)]].concat());
            assert!(typed(set) == typed(unset.clone()), "{}={value}", row.name);
        }
    }
}

/// What DescribeConfigs returns for a new broker with these options.
fn described(node: &str, args: &[&str]) -> BTreeMap<String, DescribeConfigsResourceResult> {
    let dir = scratch();
    let broker = Broker::start(dir.path(), args);
    let resource = DescribeConfigsResource {
        resource_type: 4,
        resource_name: node.into(),
        ..Default::default()
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let response: DescribeConfigsResponse = connect(broker.addr).ask(&request, 4).expect("served");
    broker.stop();
    let entries = response.results.into_iter().flat_map(|result| result.configs);
    entries.map(|entry| (entry.name.as_str().to_owned(), entry)).collect()
}

#[test]
fn describe_configs_reports_derived_defaults() {
    let keys =
        ["broker.id=7", "log.retention.check.interval.ms=500", "memory.budget.bytes=33554432"];
    let all = described("7", &keys.map(|key| ["--set", key]).concat());
    for (key, value) in [
        ("journal.bytes", "12582912"),
        ("leader.imbalance.check.interval.seconds", "1"),
        ("log.cleaner.dedupe.buffer.size", "8388608"),
        ("node.id", "7"),
        ("producer.id.expiration.check.interval.ms", "500"),
    ] {
        let reported = (all[key].value.as_deref(), all[key].config_source);
        assert_eq!(reported, (Some(value), Layer::Default as i8), "{key}");
    }
    assert!(all["num.network.threads"].read_only && !all["max.connections"].read_only);
}

#[test]
fn only_a_derived_default_differs_from_the_reference() {
    let all = described("1", &[]);
    assert_eq!(all["broker.id"].value.as_deref(), Some("1"));
    for row in given_keys().filter(|row| table::BROKER.iter().any(|known| known.name == row.name)) {
        let entry = &all[row.name];
        if DERIVED_DEFAULTS.contains(&row.name) {
            assert!(entry.value.is_some() && row.doc.contains("If unset: "), "{}", row.name);
        } else if entry.config_source == Layer::Default as i8 {
            assert_eq!(entry.value.as_deref(), row.default, "{}", row.name);
        }
    }
}
