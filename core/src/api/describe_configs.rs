//! DescribeConfigs (key 32, versions 1-4): what is configured, and where that comes from (KIP-133, KIP-226).
//!
//! 3: types and documentation (KIP-569). 4: flexible.
//!
//! A null or empty list of keys asks for all; unknown keys are left out. A topic shows every key that it can have; a
//! broker every key that is known; the default of all brokers only what is set on it. Refused per resource: an
//! illegal or unknown topic name, another broker, a group without a name, an unknown kind (INVALID_REQUEST).
//! Of another broker, `broker.decommission` can be asked for alone.

use super::alter_configs::permit;
use super::refusal::Refusal;
use crate::acl::Operation;
use crate::config::client_metrics;
use crate::config::group::{self, GroupRow};
use crate::config::lookup::{Layer, Synonym};
use crate::config::table::{self, Row, Type};
use crate::metadata::draft::Admin;
use crate::metadata::members::nodes::DECOMMISSION;
use crate::metadata::settings::node_of;
use crate::metadata::topics::check_name;
use crate::metadata::{NodeId, Resource, ResourceKind, json_keys};
use sordini_btree::BTreeSet;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult,
    DescribeConfigsResponse, DescribeConfigsResult, DescribeConfigsSynonym,
};
use sordini_wire::primitive::Str;

/// Keys that one request may describe, beside those of all topics.
const ENTRIES_MIN: usize = 20_000;

/// The answer to a request.
pub fn answer(admin: &Admin<'_>, request: &DescribeConfigsRequest) -> DescribeConfigsResponse {
    let mut left = ENTRIES_MIN + table::TOPIC.len() * admin.metadata().topic_count();
    let result = |asked: &DescribeConfigsResource| {
        let described = match left {
            0 => Err(Refusal::new(
                ErrorCode::POLICY_VIOLATION,
                "too many resources; split the request",
            )),
            _ => describe(admin, asked),
        };
        let (configs, why) = match described {
            Ok(entries) => {
                left = left.saturating_sub(entries.len());
                let keys: BTreeSet<&str> =
                    asked.configuration_keys.iter().flatten().map(Str::as_str).collect();
                let wanted = entries
                    .into_iter()
                    .filter(|entry| keys.is_empty() || keys.contains(&*entry.name));
                (wanted.map(|entry| entry.shape(request)).collect(), None)
            }
            Err(why) => (Vec::new(), Some(why)),
        };
        DescribeConfigsResult {
            error_code: why.as_ref().map_or(0, |why| why.code.0),
            error_message: Some(why.and_then(|why| why.text()).unwrap_or(Str::EMPTY)),
            resource_type: asked.resource_type,
            resource_name: asked.resource_name.clone(),
            configs,
            ..DescribeConfigsResult::default()
        }
    };
    let resources = super::distinct(request.resources.iter().collect(), |&asked| {
        (asked.resource_type, &asked.resource_name, &asked.configuration_keys)
    });
    let results = resources.into_iter().map(result).collect();
    DescribeConfigsResponse { results, ..DescribeConfigsResponse::default() }
}

/// A key as it is shown.
struct Entry {
    name: Str,
    value: Option<String>,
    kind: Type,
    read_only: bool,
    synonyms: Vec<Synonym>,
    doc: &'static str,
}

impl Entry {
    fn shape(self, request: &DescribeConfigsRequest) -> DescribeConfigsResourceResult {
        let layer = self.synonyms.first().map_or(Layer::Default, |first| first.layer);
        let synonym = |s: &Synonym| DescribeConfigsSynonym {
            name: s.name.as_str().into(),
            value: s.value.as_deref().map(Str::from),
            source: s.layer as i8,
            ..DescribeConfigsSynonym::default()
        };
        let shown = if request.include_synonyms { self.synonyms.as_slice() } else { &[] };
        DescribeConfigsResourceResult {
            name: self.name,
            value: self.value.map(Str::from),
            read_only: self.read_only,
            config_source: layer as i8,
            is_sensitive: self.kind == Type::Password,
            synonyms: shown.iter().map(synonym).collect(),
            config_type: self.kind as i8,
            documentation: request.include_documentation.then(|| self.doc.into()),
            ..DescribeConfigsResourceResult::default()
        }
    }
}

fn describe(admin: &Admin<'_>, asked: &DescribeConfigsResource) -> Result<Vec<Entry>, Refusal> {
    let name = asked.resource_name.as_str();
    let expected = |also: &str| {
        let here = admin.node().0;
        Refusal::invalid(format!("Unexpected broker id, expected {here}{also} but received {name}"))
    };
    let not_a_number =
        || Refusal::invalid(format!("Broker id must be an integer, but it is: {name}"));
    let kind = ResourceKind::from_code(asked.resource_type);
    if let Some(kind) = kind {
        let resource = Resource { kind, name: name.to_owned() };
        permit(admin, Operation::DescribeConfigs, &resource)?;
    }
    match kind {
        Some(ResourceKind::Topic) => {
            check_name(name)?;
            let unknown = Refusal { code: ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, message: None };
            admin.metadata().topic(name).ok_or(unknown)?;
            Ok(of_topic(admin, asked))
        }
        Some(ResourceKind::Broker) if name.is_empty() => Ok(of_cluster(admin)),
        Some(ResourceKind::Broker) => match node_of(name) {
            None => Err(not_a_number()),
            Some(node) if asks_for_decommission(admin, asked) => decommission_of(admin, node),
            Some(node) if node != admin.node() => Err(expected(" or empty string,")),
            Some(_) => Ok(of_broker(admin)),
        },
        Some(ResourceKind::BrokerLogger) => match node_of(name) {
            None => Err(not_a_number()),
            Some(node) if node != admin.node() => Err(expected("")),
            Some(_) => Ok(Vec::new()), // no logger's level can be asked for or changed
        },
        Some(ResourceKind::Group) if name.is_empty() => {
            Err(Refusal::invalid("Group name must not be empty"))
        }
        Some(ResourceKind::Group) => Ok(of_group(admin, name)),
        Some(ResourceKind::ClientMetrics) if name.is_empty() => {
            Err(Refusal::invalid("Client metrics subscription name must not be empty"))
        }
        Some(ResourceKind::ClientMetrics) => Ok(of_subscription(admin, name)),
        None => Err(Refusal::invalid(format!("unknown resource type {}", asked.resource_type))),
    }
}

/// Any node of a cluster tells this key of another, since a node that is leaving may be dead.
fn asks_for_decommission(admin: &Admin<'_>, asked: &DescribeConfigsResource) -> bool {
    matches!(asked.configuration_keys.as_deref(), Some([key]) if key.as_str() == DECOMMISSION)
        && !admin.metadata().nodes().is_empty()
}

fn decommission_of(admin: &Admin<'_>, node: NodeId) -> Result<Vec<Entry>, Refusal> {
    let metadata = admin.metadata();
    if !metadata.nodes().contains_key(&node) {
        return Err(Refusal::invalid(format!("node {} does not belong to the cluster", node.0)));
    }
    let row = table::broker(DECOMMISSION).expect("the key has a row");
    let set = metadata.configs(&Resource::broker(Some(node))).get(DECOMMISSION);
    let layers = [(set.map(String::as_str), Layer::Broker), (row.default, Layer::Default)];
    let synonyms = layers.into_iter().filter_map(|(value, layer)| {
        Some(Synonym { name: DECOMMISSION.into(), value: Some(value?.into()), layer })
    });
    Ok(vec![broker_entry(row, set.map(String::as_str).or(row.default), synonyms.collect())])
}

/// What a topic shows. Kafka's tools see Kafka's keys; ours appear where they are set or asked for by name.
fn of_topic(admin: &Admin<'_>, asked: &DescribeConfigsResource) -> Vec<Entry> {
    let set = admin.metadata().configs(&Resource::topic(&asked.resource_name));
    let named = asked.configuration_keys.as_ref().is_some_and(|keys| !keys.is_empty());
    let shown =
        table::TOPIC.iter().filter(|row| !row.ours() || named || set.contains_key(row.name));
    let sorts_json_keys = || {
        let topic = admin.metadata().topic(&asked.resource_name);
        topic.is_some_and(|topic| admin.metadata().sorts_json_keys(topic.id))
    };
    let entry = |row: &'static Row| {
        let (mut said, layer) = admin.lookup().topic(row, set);
        if row.name == json_keys::KEY && layer == Layer::Default && sorts_json_keys() {
            said = json_keys::SORTED.to_owned();
        }
        // Said before this program's rules: shown as it was said.
        let value = row.parse(&said).map_or(said, |value| value.to_string());
        let mut synonyms = Vec::new();
        if layer == Layer::Topic {
            synonyms.push(Synonym { name: row.name.into(), value: Some(value.clone()), layer });
        }
        if let Some((key, _)) = row.sources.first() {
            synonyms.extend(admin.lookup().synonyms(key));
        }
        let (name, kind, doc) = (row.name.into(), row.kind, row.doc);
        Entry { name, value: Some(value), kind, read_only: false, synonyms, doc }
    };
    shown.map(entry).collect()
}

/// A broker's key; `value` is what is said, not parsed.
fn broker_entry(row: &Row, said: Option<&str>, synonyms: Vec<Synonym>) -> Entry {
    let shown = |said: &str| row.parse(said).map_or(said.to_owned(), |value| value.to_string());
    let value = said.filter(|_| !row.sensitive()).map(shown);
    let read_only = !row.is_dynamic();
    Entry { name: row.name.into(), value, kind: row.kind, read_only, synonyms, doc: row.doc }
}

fn of_broker(admin: &Admin<'_>) -> Vec<Entry> {
    let lookup = admin.lookup();
    let node = admin.node().0.to_string();
    let entry = |name: &str| {
        let mut said = lookup.broker(name).map(|(value, _)| value);
        let mut synonyms = lookup.synonyms(name);
        // As in Kafka, the older key shows the node's ID however that was given.
        if name == "broker.id" && said != Some(&node) {
            said = Some(&node);
            synonyms.retain(|synonym| synonym.layer == Layer::Default);
            let value = Some(node.clone());
            synonyms.insert(0, Synonym { name: name.into(), value, layer: Layer::Given });
        }
        let entry = broker_entry(table::given(name)?, said, synonyms);
        Some(Entry { name: name.into(), ..entry })
    };
    let listed = [table::BROKER, table::FIXED, table::INERT].into_iter().flatten();
    let mut names: BTreeSet<&str> = listed.map(|row| row.name).collect();
    // Prefixed and unlisted keys appear where they are set.
    let dynamic = [Some(admin.node()), None].map(|n| lookup.metadata.configs(&Resource::broker(n)));
    let set = dynamic.into_iter().chain([&lookup.config.given]).flat_map(|set| set.keys());
    names.extend(set.map(String::as_str));
    names.into_iter().filter_map(entry).collect()
}

fn of_cluster(admin: &Admin<'_>) -> Vec<Entry> {
    let set = admin.metadata().configs(&Resource::broker(None));
    let entry = |(key, value): (&String, &String)| {
        let row = table::given(key)?;
        let mut synonyms = admin.lookup().synonyms(key);
        synonyms.retain(|s| s.layer == Layer::Cluster);
        Some(Entry { name: key.as_str().into(), ..broker_entry(row, Some(value), synonyms) })
    };
    set.iter().filter_map(entry).collect()
}

fn of_group(admin: &Admin<'_>, name: &str) -> Vec<Entry> {
    let resource = Resource { kind: ResourceKind::Group, name: name.to_owned() };
    let set = admin.metadata().configs(&resource);
    let entry = |row: &'static GroupRow| {
        let (spec, own) = (row.spec(), set.get(row.name));
        let mut synonyms = admin.lookup().synonyms(row.source);
        if row.source.is_empty() {
            let value = spec.default.map(str::to_owned);
            synonyms = vec![Synonym { name: row.name.into(), value, layer: Layer::Default }];
        }
        let inherited = admin.lookup().broker(row.source).map(|(value, _)| value);
        let said = own.map(String::as_str).or(inherited).or(spec.default);
        let mut entry = broker_entry(&spec, said, Vec::new());
        if own.is_some() {
            let (name, value, layer) = (row.name.into(), entry.value.clone(), Layer::Group);
            synonyms.insert(0, Synonym { name, value, layer });
        }
        (entry.name, entry.doc, entry.synonyms) = (row.name.into(), row.doc, synonyms);
        entry.read_only = false;
        entry
    };
    group::GROUP.iter().map(entry).collect()
}

fn of_subscription(admin: &Admin<'_>, name: &str) -> Vec<Entry> {
    let resource = Resource { kind: ResourceKind::ClientMetrics, name: name.to_owned() };
    let entry = |row: &Row| {
        let own = admin.metadata().configs(&resource).get(row.name);
        let layer = if own.is_some() { Layer::ClientMetrics } else { Layer::Default };
        let said = own.map(String::as_str).or(row.default);
        let synonym = Synonym { name: row.name.into(), value: said.map(str::to_owned), layer };
        Entry { read_only: false, ..broker_entry(row, said, vec![synonym]) }
    };
    client_metrics::KEYS.iter().map(entry).collect()
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::describe_configs::*;

    pub fn cases() -> Vec<Case> {
        let request = |(resource_type, name, denial): (i8, &str, Denial)| {
            let configuration_keys = None;
            let resource_name = name.into();
            let resource = DescribeConfigsResource {
                resource_type,
                resource_name,
                configuration_keys,
                ..Default::default()
            };
            let resources = vec![resource];
            (denial, DescribeConfigsRequest { resources, ..Default::default() })
        };
        let all = RESOURCES.into_iter().map(request).enumerate();
        all.map(|(acl, (denial, request))| case(acl, 4, denial, &request)).collect()
    }
}
