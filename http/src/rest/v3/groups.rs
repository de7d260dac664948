//! Consumer groups: their consumers, assignments and lag.

use super::kafka::read;
use super::links::Place;
use super::{Call, Response, not_found};
use crate::caller::{Kind, Operation};
use crate::error::ApiError;
use crate::rest::records::RETRIABLE;
use anyhow::Context;
use serde_json::{Value, json};
use sordini_client::admin::groups::{self, Group, Member, SHARE, STREAMS};
use sordini_client::{ErrorCode, Str, error_code, group_offsets};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Retries are left to [`read`].
const NO_WAIT: Duration = Duration::ZERO;

/// Lists the groups of consumers, and those that only commit offsets.
pub(super) fn list(call: &Call<'_>) -> Response {
    let mut listed = read(call.caller, groups::list)?;
    // That fails for a running broker, but does not notice an offline coordinator.
    for why in read(call.caller, |cluster| groups::list_available(cluster, NO_WAIT))?.missing {
        call.request.warn(format!("the list may be incomplete: {why}"));
    }
    listed.retain(|(_, group)| matches!(&*group.protocol_type, "" | "consumer"));
    // Describe on the cluster lists all groups, but does not allow describing them.
    let names: Vec<&str> = listed.iter().map(|(_, group)| &*group.group_id).collect();
    let allowed = call.caller.may(Operation::Describe, Kind::Group, &names)?;
    let allowed = listed.iter().zip(allowed).filter(|(_, is_allowed)| *is_allowed);
    let nodes: BTreeMap<Str, i32> =
        allowed.map(|((node, group), _)| (group.group_id.clone(), *node)).collect();
    let found = read(call.caller, |cluster| {
        let mut found = Vec::new();
        for (name, group) in groups::describe(cluster, nodes.keys().cloned().collect(), NO_WAIT)? {
            match group {
                Err(error) if error_code(&error) == Some(ErrorCode::GROUP_ID_NOT_FOUND) => {}
                Ok(group) if !is_consumer_group(&group) => {}
                group => found.push((name, group?)),
            }
        }
        Ok(found)
    })?;
    let all = found.iter().map(|(name, group)| View { call, name, group }.group(nodes[name]));
    call.list("KafkaConsumerGroupList", &Place::default().join("consumer-groups"), all)
}

/// Serves `path` below a group.
pub(super) fn get(call: &Call<'_>, name: &str, path: &[&str]) -> Response {
    let name = Str::from(name);
    let group = read(call.caller, |cluster| {
        let found = groups::describe(cluster, [name.clone()].into(), NO_WAIT)?.remove(&name);
        found.context("the response omits the group")?
    })?;
    if !is_consumer_group(&group) {
        return Err(not_found(format!("{name} is a {} group, not a consumer group", group.kind)));
    }
    let view = View { call, name: &name, group: &group };
    let place = view.place();
    match path {
        [] => Ok(view.group(read(call.caller, |cluster| cluster.coordinator(&name))?).into()),
        ["consumers"] => {
            let all = group.members.iter().map(|(id, member)| view.consumer(id, member));
            call.list("KafkaConsumerList", &place.join("consumers"), all)
        }
        ["consumers", id, path @ ..] => view.below_consumer(id, path),
        ["lags"] => {
            let all = view.lags()?;
            call.list("KafkaConsumerLagList", &place.join("lags"), all.iter().map(|l| view.lag(l)))
        }
        ["lags", topic, "partitions", index] => {
            let mut all = view.lags()?.into_iter();
            let found = all.find(|lag| *lag.topic == **topic && lag.index.to_string() == *index);
            let why = || format!("{name} has committed no offset for partition {index} of {topic}");
            Ok(view.lag(&found.ok_or_else(|| not_found(why()))?).into())
        }
        ["lag-summary"] => view.summary().map(Value::into),
        _ => Err(call.request.unknown()),
    }
}

fn is_consumer_group(group: &Group) -> bool {
    ![SHARE, STREAMS].contains(&group.kind)
}

/// A group's progress in a partition.
struct Lag<'a> {
    topic: Str,
    index: i32,
    committed: i64,
    /// `None` if the partition is offline.
    end: Option<i64>,
    consumer: Option<(&'a Str, &'a Member)>,
}

impl Lag<'_> {
    fn records(&self) -> Option<i64> {
        self.end.map(|end| (end - self.committed).max(0))
    }

    /// The consumer's ID, instance ID and client ID. Confluent has empty IDs for no consumer.
    fn ids(&self) -> (&str, Option<&str>, &str) {
        self.consumer.map_or(("", None, ""), |(id, member)| {
            (&**id, member.instance.as_deref(), &*member.client)
        })
    }
}

/// The resources of one group.
struct View<'a> {
    call: &'a Call<'a>,
    name: &'a Str,
    group: &'a Group,
}

impl<'a> View<'a> {
    fn place(&self) -> Place {
        Place::default().child("consumer-groups", "consumer-group", self.name)
    }

    fn consumer_place(&self, id: &str) -> Place {
        self.place().child("consumers", "consumer", id)
    }

    fn lag_place(&self, topic: &str, index: i32) -> Place {
        self.place().child("lags", "lag", topic).partition(index)
    }

    fn group(&self, coordinator: i32) -> Value {
        let (call, group, place) = (self.call, self.group, self.place());
        let is_mixed = group.kind == "consumer" && group.members.values().any(|m| m.is_classic);
        let fields = json!({
            "consumer_group_id": &**self.name,
            "is_simple": group.protocol.is_empty(),
            "partition_assignor": &*group.assignor,
            "state": constant(&group.state),
            "type": constant(group.kind),
            "is_mixed_consumer_group": is_mixed,
            "coordinator": call.related(&Place::broker(coordinator)),
            "consumers": call.related(&place.join("consumers")),
            "lag_summary": call.related(&place.join("lag-summary")),
        });
        call.resource("KafkaConsumerGroup", &place, fields)
    }

    fn consumer(&self, id: &str, member: &Member) -> Value {
        let place = self.consumer_place(id);
        let fields = json!({
            "consumer_group_id": &**self.name,
            "consumer_id": id,
            "instance_id": member.instance.as_deref(),
            "client_id": &*member.client,
            "assignments": self.call.related(&place.join("assignments")),
        });
        self.call.resource("KafkaConsumer", &place, fields)
    }

    fn below_consumer(&self, id: &str, path: &[&str]) -> Response {
        let member = self.group.members.get(&Str::from(id));
        let member =
            member.ok_or_else(|| not_found(format!("{} has no consumer {id}", self.name)))?;
        let owned: BTreeSet<(&Str, i32)> = partitions(member).collect();
        match path {
            [] => Ok(self.consumer(id, member).into()),
            ["assignments"] => {
                let all = owned.iter().map(|(topic, index)| self.assignment(id, topic, *index));
                let place = self.consumer_place(id).join("assignments");
                self.call.list("KafkaConsumerAssignmentList", &place, all)
            }
            ["assignments", topic, "partitions", index] => {
                let found = owned.iter().find(|(t, n)| ***t == **topic && n.to_string() == *index);
                let why = || format!("partition {index} of {topic} is not assigned to {id}");
                let (topic, index) = found.ok_or_else(|| not_found(why()))?;
                Ok(self.assignment(id, topic, *index).into())
            }
            _ => Err(self.call.request.unknown()),
        }
    }

    fn assignment(&self, id: &str, topic: &str, index: i32) -> Value {
        let place = self.consumer_place(id).child("assignments", "assignment", topic);
        let fields = json!({
            "consumer_group_id": &**self.name,
            "consumer_id": id,
            "topic_name": topic,
            "partition_id": index,
            "partition": self.call.related(&Place::topic(topic).partition(index)),
            "lag": self.call.related(&self.lag_place(topic, index)),
        });
        self.call.resource("KafkaConsumerAssignment", &place.partition(index), fields)
    }

    /// The partitions with a committed offset, the largest lag first. There is at least one.
    fn lags(&self) -> Result<Vec<Lag<'a>>, ApiError> {
        let name = self.name;
        let (committed, ends) = read(self.call.caller, |cluster| {
            let mut all = group_offsets::committed(cluster, [name.clone()].into(), NO_WAIT)?;
            let committed = all.remove(name).context("the response omits the group")??;
            let ends = groups::end_offsets(cluster, &committed.keys().cloned().collect())?;
            Ok((committed, ends))
        })?;
        if committed.is_empty() {
            return Err(not_found(format!("the group {name} has committed no offsets")));
        }
        let members = self.group.members.iter();
        let owners: BTreeMap<_, _> =
            members.flat_map(|member| partitions(member.1).map(move |p| (p, member))).collect();
        let all = committed.iter().map(|(partition @ (topic, index), committed)| Lag {
            topic: topic.clone(),
            index: *index,
            committed: committed.offset,
            end: ends.get(partition).copied(),
            consumer: owners.get(&(topic, *index)).copied(),
        });
        let mut all: Vec<Lag<'a>> = all.collect();
        all.sort_by_key(|lag| std::cmp::Reverse(lag.records()));
        Ok(all)
    }

    fn lag(&self, lag: &Lag<'_>) -> Value {
        let (consumer, instance, client) = lag.ids();
        let fields = json!({
            "consumer_group_id": &**self.name,
            "topic_name": &*lag.topic,
            "partition_id": lag.index,
            "consumer_id": consumer,
            "instance_id": instance,
            "client_id": client,
            "current_offset": lag.committed,
            "log_end_offset": lag.end,
            "lag": lag.records(),
        });
        self.call.resource("KafkaConsumerLag", &self.lag_place(&lag.topic, lag.index), fields)
    }

    fn summary(&self) -> Result<Value, ApiError> {
        let (call, all) = (self.call, self.lags()?);
        let Some(max) = all.first().filter(|lag| lag.end.is_some()) else {
            let why = format!("all partitions that {} has read are offline", self.name);
            return Err(ApiError::new(RETRIABLE, why));
        };
        let (consumer, instance, client) = max.ids();
        let link = max.consumer.map(|(id, _)| call.related(&self.consumer_place(id)));
        let mut fields = json!({
            "consumer_group_id": &**self.name,
            "max_lag": max.records(),
            "total_lag": all.iter().filter_map(Lag::records).sum::<i64>(),
            "max_lag_consumer_id": consumer,
            "max_lag_consumer": link,
            "max_lag_client_id": client,
            "max_lag_instance_id": instance,
            "max_lag_topic_name": &*max.topic,
            "max_lag_partition_id": max.index,
            "max_lag_partition": call.related(&Place::topic(&max.topic).partition(max.index)),
        });
        let offline = all.iter().filter(|lag| lag.end.is_none()).count();
        if offline > 0 {
            fields["offline_partitions"] = offline.into();
        }
        Ok(call.resource("KafkaConsumerGroupLagSummary", &self.place().join("lag-summary"), fields))
    }
}

fn partitions(member: &Member) -> impl Iterator<Item = (&Str, i32)> {
    member.owns.iter().flat_map(|(topic, all)| all.iter().map(move |index| (topic, *index)))
}

/// `PreparingRebalance` as `PREPARING_REBALANCE`.
fn constant(name: &str) -> String {
    let mut text = String::new();
    for letter in name.chars() {
        if letter.is_ascii_uppercase() && !text.is_empty() {
            text.push('_');
        }
        text.push(letter.to_ascii_uppercase());
    }
    text
}
