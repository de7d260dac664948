//! Topics with their partitions.

use super::listing::{ListQuery, Sort, Total, long};
use super::log_dirs::{self, Extra, Replica};
use super::partitions::{self, Lookup, Numbers, Partition, Topic};
use super::rates::Rates;
use super::survey::{Survey, refusal};
use crate::caller::{CLUSTER, Kind, Operation};
use crate::error::ApiError;
use anyhow::Result;
use serde::Deserialize;
use serde_json::{Value, json};
use sordini_client::TopicPartition;
use sordini_client::admin::describe_configs;
use sordini_client::admin::mirror::Phase;
use sordini_core::config::remote::REMOTE_ENABLE;
use std::collections::BTreeMap;

/// The columns of the list that only the leaders know, and the others.
const LEADER_COLUMNS: &[&str] = &["records", "bytes", "remote_bytes"];
const LOCAL_COLUMNS: &[&str] =
    &["name", "health.partitions", "replication_factor", "rates.bytes_in", "rates.bytes_out"];
const PARTITION_COLUMNS: &[&str] =
    &["partition", "start", "end", "bytes", "remote_bytes", "leader"];

/// The query of the list.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TopicsQuery {
    filter: String,
    page: usize,
    sort: Sort,
    /// Whether to include internal topics.
    internal: bool,
}

/// The query of one topic or group, whose partitions are paged.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DetailQuery {
    /// Its name.
    pub name: String,
    /// Counted from 1.
    #[serde(default)]
    pub page: usize,
    /// The order of the partitions.
    #[serde(default)]
    pub sort: Sort,
}

/// The query that names a topic or group.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NameQuery {
    /// Its name.
    pub name: String,
}

/// What the leaders tell of some topics.
#[derive(Default)]
struct Figures {
    starts: Numbers,
    ends: Numbers,
    sizes: BTreeMap<TopicPartition, Replica>,
}

impl Figures {
    fn of(survey: &Survey, topics: &[Topic]) -> Result<Figures> {
        let all = topics.iter().flat_map(|topic| &topic.partitions);
        let [starts, ends] = partitions::offsets(survey, all.clone(), [Lookup::Start, Lookup::End]);
        let leaders = all.filter_map(|one| Some((one.leader?, &one.id)));
        let sizes = log_dirs::sizes(survey, leaders, Extra::Remote)?.into_values();
        Ok(Figures { starts, ends, sizes: sizes.flat_map(|one| one.replicas).collect() })
    }

    fn bytes(&self, partition: &Partition) -> Option<i64> {
        Some(self.sizes.get(&partition.id)?.bytes)
    }

    fn remote_bytes(&self, partition: &Partition) -> Option<i64> {
        self.sizes.get(&partition.id)?.remote_bytes
    }

    fn records(&self, partition: &Partition) -> Option<i64> {
        Some(self.ends.get(&partition.id)? - self.starts.get(&partition.id)?)
    }

    fn summary(&self, topic: &Topic) -> Value {
        let all = topic.partitions.iter();
        let records: Total = all.clone().map(|one| self.records(one)).collect();
        let bytes: Total = all.clone().map(|one| self.bytes(one)).collect();
        let remote: Total = all.clone().map(|one| self.remote_bytes(one)).collect();
        json!({
            "name": &*topic.name, "id": topic.id.to_string(), "internal": topic.is_internal,
            "replication_factor": all.clone().map(Partition::replication_factor).min(),
            "health": partitions::health(all),
            "records": records.to_json(), "bytes": bytes.to_json(),
            "remote_bytes": remote.to_json(),
        })
    }
}

/// A page of topics, the user's first. Only its partitions are looked up, unless the order needs
/// all.
pub fn list(survey: &Survey, rates: &Rates, query: &TopicsQuery) -> Result<Value, ApiError> {
    let list = ListQuery::new(&query.filter, query.page);
    let mut all = partitions::topics(survey, None).map_err(refusal)?;
    all.retain(|topic| list.matches(&topic.name));
    let matching = all.len();
    all.retain(|topic| query.internal || !topic.is_internal);
    partitions::assess(survey, &mut all);
    let (rates, needs_all) = (rates.latest(survey)?, query.sort.is_by(LEADER_COLUMNS));
    let row = |figures: &Figures, topic: &Topic| {
        let mut row = figures.summary(topic);
        row["rates"] = rates.of_topic(topic);
        row
    };
    let early = if needs_all { Figures::of(survey, &all)? } else { Figures::default() };
    all.sort_by_key(|topic| topic.is_internal);
    query.sort.apply(&mut all, &[LOCAL_COLUMNS, LEADER_COLUMNS].concat(), |it| row(&early, it))?;
    let (page, paging) = list.cut(&all);
    let figures = if needs_all { early } else { Figures::of(survey, page)? };
    let mut topics = Vec::from_iter(page.iter().map(|topic| row(&figures, topic)));
    let names = page.iter().map(|topic| topic.name.to_string()).collect();
    let phases = survey.or_note("Read-only marks", survey.context.monitor.mirror_phases(names));
    for (row, phase) in topics.iter_mut().zip(phases.unwrap_or_default()) {
        row["read_only"] = json!(phase.and_then(read_only));
    }
    Ok(json!({ "topics": topics, "paging": paging, "hidden": matching - all.len() }))
}

/// A topic with a page of its partitions.
pub fn detail(survey: &Survey, query: &DetailQuery) -> Result<Value, ApiError> {
    let mut topics = [partitions::topic(survey, &query.name)?];
    partitions::assess(survey, &mut topics);
    let figures = Figures::of(survey, &topics)?;
    let row = |one: &Partition| {
        let mut row = one.to_json();
        row["start"] = long(figures.starts.get(&one.id).copied());
        row["end"] = long(figures.ends.get(&one.id).copied());
        row["bytes"] = long(figures.bytes(one));
        row["remote_bytes"] = long(figures.remote_bytes(one));
        row
    };
    query.sort.apply(&mut topics[0].partitions, PARTITION_COLUMNS, row)?;
    let (page, paging) = ListQuery::new("", query.page).cut(&topics[0].partitions);
    let tiers = survey.or_note("Tiers", tiers(survey, &query.name, page)).flatten();
    let rows = page.iter().map(|one| {
        let mut row = row(one);
        if let Some([local, tiered]) = &tiers {
            row["local_start"] = long(local.get(&one.id).copied());
            row["last_tiered"] = long(tiered.get(&one.id).copied());
        }
        row
    });
    let mut response = figures.summary(&topics[0]);
    response["partitions"] = rows.collect();
    response["paging"] = paging;
    Ok(response)
}

/// The first local and the last tiered offsets, if the topic is tiered.
fn tiers(survey: &Survey, name: &str, page: &[Partition]) -> Result<Option<[Numbers; 2]>> {
    let keys = vec![REMOTE_ENABLE.into()];
    let configs =
        survey.privileged(|cluster| describe_configs(cluster, name, Some(keys.clone())))?;
    let is_tiered = configs.iter().any(|config| config.value.as_deref() == Some("true"));
    let lookups = [Lookup::LocalStart, Lookup::LastTiered];
    Ok(is_tiered.then(|| partitions::offsets(survey, page, lookups)))
}

/// Why mirroring keeps clients from writing to a topic, if it does.
fn read_only(phase: Phase) -> Option<&'static str> {
    if phase.is_copy() { Some("copy") } else { (phase == Phase::Fenced).then_some("fenced") }
}

/// What the options, the ACLs and mirrors let the caller do with a topic. A copy can be deleted,
/// which is how a diverged one is copied afresh.
pub fn rights(survey: &Survey, NameQuery { name }: &NameQuery) -> Result<Value, ApiError> {
    let may = |operation| survey.may(operation, Kind::Topic, name);
    let administer = |operation| survey.may_administer(operation, Kind::Topic, name);
    let (monitor, is_visible) = (&survey.context.monitor, may(Operation::Describe)?);
    let phase = monitor.mirror_phases(vec![name.clone()])?.pop().flatten().filter(|_| is_visible);
    let (is_copy, mark) = (phase.is_some_and(Phase::is_copy), phase.and_then(read_only));
    let may_name = is_copy && survey.may(Operation::Describe, Kind::Cluster, CLUSTER)?;
    let mirror = if may_name { monitor.mirror_of(name)? } else { None };
    let is_writable = mark.is_none() && name != sordini_broker::audit::TOPIC;
    let may_delete = administer(Operation::Delete)?;
    Ok(json!({
        "read_only": mark, "mirror": mirror,
        "read": may(Operation::Read)?, "configs": may(Operation::DescribeConfigs)?,
        "produce": is_writable && survey.context.writes && may(Operation::Write)?,
        "grow": mark.is_none() && administer(Operation::Alter)?,
        "trim": !is_copy && may_delete, "delete": may_delete,
    }))
}
