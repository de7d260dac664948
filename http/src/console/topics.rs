//! Topics with their partitions and configs.

use super::listing::{ListQuery, Total, check_name, long};
use super::partitions::{self, Lookup, Numbers, Partition, Topic};
use super::survey::{Survey, refusal};
use crate::caller::{Kind, Operation};
use crate::error::ApiError;
use anyhow::Result;
use serde::Deserialize;
use serde_json::{Value, json};
use sordini_client::admin::describe_configs;
use sordini_core::config::remote::REMOTE_ENABLE;

/// The query of the list.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TopicsQuery {
    filter: String,
    page: usize,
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
}

/// The query that names a topic or group.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NameQuery {
    /// Its name.
    pub name: String,
}

/// What the leaders tell of some topics.
struct Figures {
    starts: Numbers,
    ends: Numbers,
    sizes: Numbers,
}

impl Figures {
    fn of(survey: &Survey, topics: &[Topic]) -> Result<Figures> {
        let all = topics.iter().flat_map(|topic| &topic.partitions);
        let [starts, ends] = partitions::offsets(survey, all.clone(), [Lookup::Start, Lookup::End]);
        let sizes = partitions::sizes(survey, all.filter_map(|one| Some((one.leader?, &one.id))))?;
        Ok(Figures { starts, ends, sizes: sizes.into_values().flatten().collect() })
    }

    fn records(&self, partition: &Partition) -> Option<i64> {
        Some(self.ends.get(&partition.id)? - self.starts.get(&partition.id)?)
    }

    fn summary(&self, topic: &Topic) -> Value {
        let all = topic.partitions.iter();
        let records: Total = all.clone().map(|one| self.records(one)).collect();
        let bytes: Total = all.clone().map(|one| self.sizes.get(&one.id).copied()).collect();
        json!({
            "name": &*topic.name, "id": topic.id.to_string(), "internal": topic.is_internal,
            "replication_factor": all.clone().map(Partition::replication_factor).min(),
            "health": partitions::health(all),
            "records": records.to_json(), "bytes": bytes.to_json(),
        })
    }
}

/// A page of topics. Only its partitions are looked up.
pub fn list(survey: &Survey, query: &TopicsQuery) -> Result<Value, ApiError> {
    let list = ListQuery::new(&query.filter, query.page);
    let mut all = partitions::topics(survey, None).map_err(refusal)?;
    all.retain(|topic| (query.internal || !topic.is_internal) && list.matches(&topic.name));
    partitions::assess(survey, &mut all);
    let (page, paging) = list.cut(&all);
    let figures = Figures::of(survey, page)?;
    let topics: Value = page.iter().map(|topic| figures.summary(topic)).collect();
    Ok(json!({ "topics": topics, "paging": paging }))
}

/// A topic with a page of its partitions.
pub fn detail(survey: &Survey, query: &DetailQuery) -> Result<Value, ApiError> {
    let mut topics = [partitions::topic(survey, &query.name)?];
    partitions::assess(survey, &mut topics);
    let figures = Figures::of(survey, &topics)?;
    let (page, paging) = ListQuery::new("", query.page).cut(&topics[0].partitions);
    let tiers = survey.or_note("Tiers", tiers(survey, &query.name, page)).flatten();
    let rows = page.iter().map(|one| {
        let mut row = one.to_json();
        row["start"] = long(figures.starts.get(&one.id).copied());
        row["end"] = long(figures.ends.get(&one.id).copied());
        row["bytes"] = long(figures.sizes.get(&one.id).copied());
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

/// What the options and the ACLs let the caller do with a topic.
pub fn rights(survey: &Survey, NameQuery { name }: &NameQuery) -> Result<Value, ApiError> {
    let may = |operation| survey.may(operation, Kind::Topic, name);
    let administer = |operation| survey.may_administer(operation, Kind::Topic, name);
    Ok(json!({
        "produce": survey.context.writes && may(Operation::Write)?,
        "grow": administer(Operation::Alter)?, "delete": administer(Operation::Delete)?,
    }))
}

/// The configs of a topic, those that are set on it first.
pub fn configs(survey: &Survey, NameQuery { name }: &NameQuery) -> Result<Value, ApiError> {
    check_name(name)?;
    survey.caller.require(Operation::DescribeConfigs, Kind::Topic, name)?;
    let configs = survey.local(|cluster| describe_configs(cluster, name, None));
    let mut configs = configs.map_err(refusal)?;
    configs.sort_by(|a, b| (a.config_source, &a.name).cmp(&(b.config_source, &b.name)));
    let rows = configs.iter().map(|config| {
        let source = match config.config_source {
            1 => "topic",
            2 => "broker",
            3 => "cluster",
            4 => "broker's file",
            _ => "default",
        };
        json!({ "name": &*config.name, "value": config.value.as_deref(), "source": source })
    });
    let may_edit = survey.may_administer(Operation::AlterConfigs, Kind::Topic, name)?;
    Ok(json!({ "configs": rows.collect::<Value>(), "may_edit": may_edit }))
}
