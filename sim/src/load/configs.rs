//! Administrators who change how a topic behaves while others use it: one setting, several, or all
//! at once, set, reset, tried and looked at.
//!
//! Each key of the broker's table knows the value that hurts; a few have more of them. What was asked for goes into the ledger with
//! its beginning and end, and from there into what others expect: when records may go, whose clock dates them, what is too large.
//! A client that looks must see a value that can hold.
//!
//! Parameters: `keys` ("all"), the names of keys that are changed, separated by spaces; `lists`
//! (false), whether requests name several.

use super::single::Single;
use super::{Ask, Asked, ClientContext, Load, Outcome, Row, wire};
use crate::chance::Chance;
use crate::failure::Failure;
use crate::ledger::configs::Value;
use crate::ledger::{Ledger, TopicNo};
use crate::scenario::{BadInput, Params, keys};
use sordini_core::config::table;
use sordini_wire::message::Message;
use sordini_wire::message::alter_configs::{
    AlterConfigsRequest, AlterConfigsResource, AlterConfigsResponse, AlterableConfig,
};
use sordini_wire::message::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse, DescribeConfigsResult,
};
use sordini_wire::message::incremental_alter_configs::{
    AlterConfigsResource as Resource, AlterableConfig as Alteration,
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};
use sordini_wire::primitive::{Reader, Str};
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "configs",
    about: "alters, resets and describes topic configurations, with extreme values",
    parameters: &[
        ("keys", "\"all\"", "configuration keys to alter, separated by spaces"),
        ("lists", "false", "name several keys per request"),
    ],
    make,
    draw: |chance| draw(chance).to_string(),
};

/// Kafka's number for topics among resources.
const TOPIC: i8 = 2;
/// DescribeConfigs says so of a value that was set on the topic itself.
const SET_ON_TOPIC: i8 = 1;

/// Values besides the one that the table calls nasty.
const MORE: &[(&str, &[&str])] = &[
    ("compression.type", &["lz4", "uncompressed", "producer", "gzip"]),
    ("max.message.bytes", &["150", "300", "1000"]),
    ("message.timestamp.before.max.ms", &["1000", "100000"]),
    ("retention.bytes", &["3000", "30000", "-1"]),
    ("retention.ms", &["1000", "3000", "-1"]),
    ("segment.index.bytes", &["120"]),
    ("segment.ms", &["100", "1000"]),
];

#[derive(Clone, Debug)]
struct Configs {
    keys: Arc<[&'static str]>,
    lists: bool,
    at_hand: Single<Act, Changes>,
}

/// What is set, and to what; none resets it.
type Settings = Vec<(&'static str, Value)>;

#[derive(Clone, Debug)]
enum Act {
    /// These keys.
    Set(Settings),
    /// These keys, and every other is reset.
    SetAlone(Settings),
    /// Would that be taken? Nothing changes.
    Try(Settings),
    /// These keys; all if there are none.
    Describe(Vec<&'static str>),
}

/// The changes that a request asks for: key, and number in the ledger.
type Changes = Vec<(&'static str, u64)>;

/// Every key that can be changed here.
fn all() -> impl Iterator<Item = &'static str> {
    let hurts = |row: &&table::Row| !row.nasty.is_empty();
    table::TOPIC.iter().filter(hurts).map(|row| row.name)
}

fn make(params: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    let names = params.text("keys")?.unwrap_or_else(|| "all".to_owned());
    let find = |name: &str| all().find(|key| *key == name);
    let keys: Option<Vec<&str>> = match names.as_str() {
        "all" => Some(all().collect()),
        names => names.split_whitespace().map(find).collect(),
    };
    let keys = keys.filter(|keys| !keys.is_empty());
    let keys = keys.ok_or_else(|| {
        let known: Vec<&str> = all().collect();
        let known = known.join(" ");
        params.bad(format_args!("keys: expected \"all\" or some of {known}; got \"{names}\""))
    })?;
    let lists = params.flag("lists")?.unwrap_or(false);
    Ok(Arc::new(Configs { keys: keys.into(), lists, at_hand: Single::default() }))
}

fn draw(chance: &mut Chance) -> Table {
    let all: Vec<&str> = all().collect();
    let some = (0..1 + chance.below(5)).map(|_| *chance.pick(&all)).collect::<Vec<_>>().join(" ");
    let keys = if chance.odds(1, 3) { "all".to_owned() } else { some };
    keys!(keys = keys, lists = chance.odds(3, 4))
}

impl Load for Configs {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if !self.at_hand.begins(ctx) {
            return;
        }
        let mut keys = vec![*ctx.chance.pick(&self.keys)];
        while self.lists && ctx.chance.odds(1, 3) {
            let key = *ctx.chance.pick(&self.keys);
            keys.extend((!keys.contains(&key)).then_some(key));
        }
        let mut value = |key| {
            let nasty = table::topic(key).expect("a key of the table").nasty;
            let more = MORE.iter().find(|(name, _)| *name == key).map_or(&[][..], |(_, more)| more);
            match ctx.chance.index(more.len() + 1) {
                0 => nasty,
                n => more[n - 1],
            }
        };
        let set: Settings = keys.iter().map(|key| (*key, Some(value(*key)))).collect();
        let reset = |(key, _): &(_, Value)| (*key, None);
        self.at_hand.want(match ctx.chance.below(if self.lists { 10 } else { 8 }) {
            0..=2 => Act::Set(set),
            3 | 4 => Act::Set(set.iter().map(reset).collect()),
            5 => Act::SetAlone(set.into_iter().filter(|_| ctx.chance.odds(1, 2)).collect()),
            8 => Act::Try(set),
            9 => Act::Describe(vec![]),
            _ => Act::Describe(keys),
        });
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let act = self.at_hand.due()?;
        let resource_name = Str::from(ctx.ledger.topics[usize::from(ctx.topic.0)].name.as_str());
        let (now, topic) = (ctx.wall_ms, ctx.topic);
        let mut change = |key, value| (key, ctx.ledger.configs.ask((topic, key), value, now));
        let mut changes = Vec::new();
        let validate_only = matches!(act, Act::Try(_));
        let ask = match act {
            Act::Set(set) | Act::Try(set) => {
                if !validate_only {
                    changes.extend(set.iter().map(|(key, value)| change(*key, *value)));
                }
                let config = |(key, value): (&str, Value)| Alteration {
                    name: Str::from(key),
                    config_operation: if value.is_some() { 0 } else { 1 },
                    value: value.map(Str::from),
                    ..Default::default()
                };
                let resource = Resource {
                    resource_type: TOPIC,
                    resource_name,
                    configs: set.into_iter().map(config).collect(),
                    ..Default::default()
                };
                let request = IncrementalAlterConfigsRequest {
                    resources: vec![resource],
                    validate_only,
                    ..Default::default()
                };
                let version = *ctx.chance.pick(&[0, 1]);
                ctx.ask(&request, version, 0)
            }
            Act::SetAlone(set) => {
                let value = |key| set.iter().find(|(set, _)| *set == key).and_then(|(_, v)| *v);
                changes.extend(all().map(|key| change(key, value(key))));
                let config = |(key, value): (&str, Value)| AlterableConfig {
                    name: Str::from(key),
                    value: value.map(Str::from),
                    ..Default::default()
                };
                let resource = AlterConfigsResource {
                    resource_type: TOPIC,
                    resource_name,
                    configs: set.iter().copied().map(config).collect(),
                    ..Default::default()
                };
                let request =
                    AlterConfigsRequest { resources: vec![resource], ..Default::default() };
                let version = *ctx.chance.pick(&[0, 1, 2]);
                ctx.ask(&request, version, 0)
            }
            Act::Describe(keys) => {
                let named = !keys.is_empty();
                let resource = DescribeConfigsResource {
                    resource_type: TOPIC,
                    resource_name,
                    configuration_keys: named.then(|| keys.into_iter().map(Str::from).collect()),
                    ..Default::default()
                };
                let request = DescribeConfigsRequest {
                    resources: vec![resource],
                    include_synonyms: self.lists && ctx.chance.odds(1, 2),
                    include_documentation: self.lists && ctx.chance.odds(1, 4),
                    ..Default::default()
                };
                let version = *ctx.chance.pick(&[1, 2, 3, 4]);
                ctx.ask(&request, version, 0)
            }
        };
        self.at_hand.sent(changes);
        Some(ask)
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let (act, sent) = self.at_hand.asked()?;
        let code = match asked.key {
            DescribeConfigsRequest::API_KEY => {
                let answer: DescribeConfigsResponse = wire::decoded(answer, asked.version)?;
                let result = answer.results.first();
                if let Some(result) = result.filter(|result| result.error_code == 0) {
                    let keys = match act {
                        Act::Describe(keys) if !keys.is_empty() => keys.clone(),
                        _ => all().collect(),
                    };
                    for key in keys {
                        let shown = result.configs.iter().find(|config| *config.name == *key);
                        // Keys that Kafka does not have are shown where they are set, or asked for.
                        let shows_all = matches!(act, Act::Describe(keys) if keys.is_empty());
                        if shown.is_none() && !shows_all {
                            let what = format!("the response lacks {key}");
                            return Err(Failure::new("legal_answers", what));
                        }
                        let on_topic = shown.filter(|shown| shown.config_source == SET_ON_TOPIC);
                        let value = on_topic.and_then(|shown| shown.value.as_deref());
                        right(
                            ctx.ledger,
                            (ctx.topic, key),
                            value,
                            (ctx.asked_ms(asked), ctx.wall_ms),
                        )?;
                    }
                }
                result.map(|result| result.error_code)
            }
            AlterConfigsRequest::API_KEY => {
                let answer: AlterConfigsResponse = wire::decoded(answer, asked.version)?;
                answer.responses.first().map(|response| response.error_code)
            }
            _ => {
                let answer: IncrementalAlterConfigsResponse = wire::decoded(answer, asked.version)?;
                answer.responses.first().map(|response| response.error_code)
            }
        };
        let (topic, now) = (ctx.topic, ctx.wall_ms);
        let is_retriable = code.is_some_and(|code| ctx.is_retriable(asked, code));
        // A tiered topic cannot be compacted, keep less than its local retention, or lose its key.
        let conflicts = ctx.ledger.is_tiered
            && (matches!(act, Act::SetAlone(_))
                || ["cleanup.policy", "retention.bytes", "retention.ms"]
                    .iter()
                    .any(|key| act.touches(key)));
        // A controller without tiered storage accepts no settings of a tiered topic.
        let is_keyless = ctx.ledger.causes.was_any_keyless(asked.at);
        let configs = &mut ctx.ledger.configs;
        let outcome = match code {
            Some(0) => {
                let made = |(key, n): &(_, u64)| configs.made((topic, *key), *n, now);
                sent.iter().for_each(made);
                Outcome::Success
            }
            // A lag beyond the other one.
            Some(40) if conflicts || is_keyless || act.touches(".compaction.lag.ms") => {
                let refused = |(key, n): &(_, u64)| configs.refused((topic, *key), *n);
                sent.iter().for_each(refused);
                Outcome::Refused(40)
            }
            Some(code) if matches!(code, 7 | 56) || is_retriable => {
                let lost = |(key, n): &(_, u64)| configs.lost((topic, *key), *n);
                sent.iter().for_each(lost);
                Outcome::Unknown(code)
            }
            code => {
                let what = format!("{act:?} returned {code:?}");
                return Err(Failure::new("legal_answers", what));
            }
        };
        self.at_hand.done();
        Ok(outcome)
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        if let Some(sent) = self.at_hand.lost(ctx) {
            let (topic, configs) = (ctx.topic, &mut ctx.ledger.configs);
            sent.iter().for_each(|(key, n)| configs.lost((topic, *key), *n));
        }
    }

    fn owns_configs(&self) -> bool {
        true
    }

    fn is_finished(&self) -> bool {
        self.at_hand.is_finished()
    }
}

impl Act {
    /// Whether a key with this end is set.
    fn touches(&self, end: &str) -> bool {
        let (Act::Set(set) | Act::SetAlone(set) | Act::Try(set)) = self else { return false };
        set.iter().any(|(key, _)| key.ends_with(end))
    }
}

/// A request for all settings of a topic.
pub fn describe(topic: &str) -> DescribeConfigsRequest {
    let resource = DescribeConfigsResource {
        resource_type: TOPIC,
        resource_name: topic.into(),
        configuration_keys: None,
        ..Default::default()
    };
    DescribeConfigsRequest { resources: vec![resource], ..Default::default() }
}

/// Compares its result with every change that was requested.
pub fn compare(
    ledger: &Ledger,
    topic: TopicNo,
    result: &DescribeConfigsResult,
    within: (i64, i64),
) -> Result<(), Failure> {
    all().filter(|key| ledger.configs.is_touched((topic, *key))).try_for_each(|key| {
        let mut on_topic = result.configs.iter().filter(|c| c.config_source == SET_ON_TOPIC);
        let shown = on_topic.find(|config| *config.name == *key);
        right(ledger, (topic, key), shown.and_then(|shown| shown.value.as_deref()), within)
    })
}

/// Whether a value that was shown can have held between two moments; none is the default.
fn right(
    ledger: &Ledger,
    setting @ (topic, key): (TopicNo, &'static str),
    shown: Option<&str>,
    (from, until): (i64, i64),
) -> Result<(), Failure> {
    let row = table::topic(key).expect("a key of the table");
    let written = |value: &str| row.parse(value).map(|value| value.to_string()).ok();
    let possible = || ledger.configs.within(setting, from, until);
    if possible().any(|value| value.and_then(written).as_deref() == shown) {
        return Ok(());
    }
    let what = format!(
        "{key} of topic {} is shown as {shown:?}; expected one of {:?}",
        topic.0,
        possible().collect::<Vec<_>>()
    );
    Err(Failure::new("metadata_linearizable", what))
}
