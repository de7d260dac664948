//! The partitions that a caller may describe: replicas, health and offsets.

use super::listing::check_name;
use super::survey::{Survey, TIMEOUT, refusal};
use crate::caller::{Kind, Operation};
use crate::error::ApiError;
use anyhow::{Context, Result};
use serde_json::{Value, json};
use sordini_client::{Connection, ErrorCode, Str, TopicPartition, check_code};
use sordini_wire::message::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use sordini_wire::message::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use sordini_wire::message::list_partition_reassignments::ListPartitionReassignmentsRequest;
use sordini_wire::message::metadata::MetadataResponseTopic;
use sordini_wire::primitive::Uuid;
use std::collections::{BTreeMap, BTreeSet};

/// The resource type of a topic in DescribeConfigs.
const RESOURCE_TOPIC: i8 = 2;
/// Partitions or topics per request, which a node serves in one turn of its event loop.
pub const REQUEST_ITEMS_MAX: usize = 500;

/// A number for each partition whose node has told it.
pub type Numbers = BTreeMap<TopicPartition, i64>;

/// A topic and its partitions, in order.
pub struct Topic {
    /// Its name.
    pub name: Str,
    /// Its ID, which a later topic of that name does not have.
    pub id: Uuid,
    /// Whether the broker or the registry owns it.
    pub is_internal: bool,
    /// Its partitions.
    pub partitions: Vec<Partition>,
}

/// The replicas of a partition.
#[derive(Clone, Debug, Default)]
pub struct Partition {
    /// Its topic and index.
    pub id: TopicPartition,
    /// `None` while it is offline.
    pub leader: Option<i32>,
    /// Including `adding` and `removing`.
    pub replicas: Vec<i32>,
    /// The in-sync replicas.
    pub isr: Vec<i32>,
    /// The replicas that a reassignment adds; set by [`add_reassignments`].
    pub adding: Vec<i32>,
    /// Those that it removes.
    pub removing: Vec<i32>,
    /// `min.insync.replicas` if a replica is out of sync; set by [`assess`].
    min_isr: usize,
}

impl Partition {
    /// The number of replicas before any reassignment.
    pub fn replication_factor(&self) -> usize {
        self.replicas.len().saturating_sub(self.adding.len())
    }

    /// Whether a reassignment is in progress.
    pub fn is_reassigning(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }

    /// Also if it is offline, as in the metrics and in `sordini cluster`.
    fn is_under_replicated(&self) -> bool {
        self.isr.len() < self.replication_factor()
    }

    /// A write needs a majority, whatever `min.insync.replicas` says.
    fn is_under_min_isr(&self) -> bool {
        let factor = self.replication_factor();
        self.leader.is_some() && self.isr.len() < self.min_isr.min(factor).max(factor / 2 + 1)
    }

    /// Its worst problem, if any.
    pub fn problem(&self) -> Option<&'static str> {
        match self.leader {
            None => Some("offline"),
            Some(_) if self.is_under_min_isr() => Some("under min ISR"),
            Some(_) => self.is_under_replicated().then_some("under-replicated"),
        }
    }

    /// Its replicas and health.
    pub fn to_json(&self) -> Value {
        json!({
            "topic": &*self.id.0, "partition": self.id.1, "leader": self.leader,
            "replicas": self.replicas, "isr": self.isr, "adding": self.adding,
            "removing": self.removing, "problem": self.problem(),
        })
    }
}

/// How many partitions there are, and how many have each problem.
pub fn health<'a>(all: impl Iterator<Item = &'a Partition> + Clone) -> Value {
    let count = |test: fn(&Partition) -> bool| all.clone().filter(|one| test(one)).count();
    json!({
        "partitions": count(|_| true),
        "offline": count(|one| one.leader.is_none()),
        "under_min_isr": count(Partition::is_under_min_isr),
        "under_replicated": count(Partition::is_under_replicated),
        "reassigning": count(Partition::is_reassigning),
    })
}

/// The topics that exist and that the caller may describe, of all or of `names`; sorted.
pub fn topics(survey: &Survey, names: Option<BTreeSet<Str>>) -> Result<Vec<Topic>> {
    let names = names.map(Vec::from_iter);
    let found = survey.local(|cluster| cluster.metadata(names.clone(), false))?.topics;
    let mut all: Vec<Topic> = found.into_iter().filter_map(|one| convert(one).ok()).collect();
    all.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(all)
}

/// The topics that the caller may not describe, and that totals therefore lack. The names must not
/// reach the caller.
pub fn hidden(survey: &Survey) -> Result<BTreeSet<Str>> {
    if survey.caller.name().is_none() {
        return Ok(BTreeSet::new());
    }
    let all = survey.privileged(|cluster| cluster.metadata(None, false))?.topics;
    let names = Vec::from_iter(all.iter().filter_map(|topic| topic.name.as_deref()));
    let allowed = survey.caller.may(Operation::Describe, Kind::Topic, &names)?;
    let denied = names.into_iter().zip(allowed).filter(|(_, is_allowed)| !is_allowed);
    Ok(denied.map(|(name, _)| Str::from(name)).collect())
}

/// Whether ACLs hide topics from the caller. If so, notes that their `what` are missing.
pub fn note_hidden(survey: &Survey, what: &str) -> Result<bool, ApiError> {
    let is_partial = !hidden(survey).map_err(refusal)?.is_empty();
    if is_partial {
        survey.note(format!("ACLs hide some topics from you, so their {what} are missing."));
    }
    Ok(is_partial)
}

/// The nodes that lead partitions of an internal topic, with a note if `what` may be missing.
/// Unlike FindCoordinator, this creates no topic.
pub fn coordinators(survey: &Survey, topic: &str, what: &str) -> Result<BTreeMap<i32, ()>> {
    let metadata =
        survey.privileged(|cluster| cluster.metadata(Some(vec![topic.into()]), false))?;
    let shards = metadata.topics.iter().flat_map(|topic| &topic.partitions);
    let offline = shards.clone().filter(|one| one.leader_id < 0).count();
    if offline > 0 {
        let all = shards.clone().count();
        survey.note(format!(
            "{what} may be missing: {offline} of {all} partitions of {topic} have no leader."
        ));
    }
    Ok(shards.filter(|one| one.leader_id >= 0).map(|one| (one.leader_id, ())).collect())
}

/// One topic.
pub fn topic(survey: &Survey, name: &str) -> Result<Topic, ApiError> {
    check_name(name)?;
    let found = survey.local(|cluster| {
        let found = cluster.metadata(Some(vec![name.into()]), false)?.topics.pop();
        convert(found.context("the Metadata response omits the topic")?)
    });
    found.map_err(refusal)
}

fn convert(topic: MetadataResponseTopic) -> Result<Topic> {
    let name = topic.name.unwrap_or_default().detached();
    check_code(topic.error_code, None, || format!("describe the topic {name}"))?;
    let partitions = topic.partitions.into_iter().map(|one| Partition {
        id: (name.clone(), one.partition_index),
        leader: (one.leader_id >= 0).then_some(one.leader_id),
        replicas: one.replica_nodes,
        isr: one.isr_nodes,
        ..Partition::default()
    });
    let mut partitions: Vec<Partition> = partitions.collect();
    partitions.sort_by_key(|one| one.id.1);
    Ok(Topic {
        id: topic.topic_id,
        is_internal: topic.is_internal || &*name == "_schemas",
        name,
        partitions,
    })
}

/// Adds what [`Partition::problem`] needs beyond Metadata.
pub fn assess(survey: &Survey, topics: &mut [Topic]) {
    survey.or_note("Reassignments", add_reassignments(survey, topics));
    survey.or_note("The values of min.insync.replicas", add_min_isr(survey, topics));
}

/// Marks the moving replicas of sorted topics.
pub fn add_reassignments(survey: &Survey, topics: &mut [Topic]) -> Result<()> {
    let request = ListPartitionReassignmentsRequest { topics: None, ..Default::default() };
    let response = survey.privileged(|cluster| cluster.call(&request))?;
    check_code(response.error_code, response.error_message.as_deref(), || "list them".into())?;
    for moving in response.topics {
        let Ok(at) = topics.binary_search_by(|one| one.name.cmp(&moving.name)) else { continue };
        for one in moving.partitions {
            if let Some(partition) = topics[at].partitions.get_mut(one.partition_index as usize) {
                partition.replicas = one.replicas;
                partition.adding = one.adding_replicas;
                partition.removing = one.removing_replicas;
            }
        }
    }
    Ok(())
}

fn add_min_isr(survey: &Survey, topics: &mut [Topic]) -> Result<()> {
    let is_degraded = |one: &&mut Topic| one.partitions.iter().any(Partition::is_under_replicated);
    let mut degraded: Vec<&mut Topic> = topics.iter_mut().filter(is_degraded).collect();
    for chunk in degraded.chunks_mut(REQUEST_ITEMS_MAX) {
        let resources = chunk.iter().map(|topic| DescribeConfigsResource {
            resource_type: RESOURCE_TOPIC,
            resource_name: topic.name.clone(),
            configuration_keys: Some(vec!["min.insync.replicas".into()]),
            ..Default::default()
        });
        let request =
            DescribeConfigsRequest { resources: resources.collect(), ..Default::default() };
        for result in survey.privileged(|cluster| cluster.call(&request))?.results {
            let value = result.configs.first().and_then(|one| one.value.as_deref()?.parse().ok());
            let at = chunk.binary_search_by(|topic| topic.name.cmp(&result.resource_name));
            if let (Ok(at), Some(value)) = (at, value) {
                chunk[at].partitions.iter_mut().for_each(|one| one.min_isr = value);
            }
        }
    }
    Ok(())
}

/// What to look up in a partition.
#[derive(Clone, Copy, Debug)]
pub enum Lookup {
    /// The log start offset.
    Start,
    /// The high watermark.
    End,
    /// The last stable offset.
    Stable,
    /// The first offset on the leader's disk.
    LocalStart,
    /// The last offset in the object store, or -1.
    LastTiered,
    /// The first offset at or after a time, or -1.
    Time(i64),
}

/// Asks the leaders for offsets. The partitions of a topic must be adjacent.
pub fn offsets<'a, const N: usize>(
    survey: &Survey,
    partitions: impl IntoIterator<Item = &'a Partition>,
    lookups: [Lookup; N],
) -> [Numbers; N] {
    let (mut work, mut offline) = (BTreeMap::<i32, Vec<_>>::new(), Vec::new());
    for partition in partitions {
        match partition.leader {
            Some(leader) => work.entry(leader).or_default().push(&partition.id),
            None => offline.push(&partition.id),
        }
    }
    if !offline.is_empty() {
        survey.note(format!("Data of {} is missing: there is no leader.", enumerate(&offline)));
    }
    let found = survey.each("Offsets", work, |link, ids| {
        lookups.iter().map(|one| list(survey, link, &ids, *one)).collect::<Result<Vec<_>>>()
    });
    let mut all = [(); N].map(|()| Numbers::new());
    for of_node in found.into_values() {
        all.iter_mut().zip(of_node).for_each(|(all, some)| all.extend(some));
    }
    all
}

fn list(
    survey: &Survey,
    link: &mut Connection,
    ids: &[&TopicPartition],
    lookup: Lookup,
) -> Result<Numbers> {
    let timestamp = match lookup {
        Lookup::Start => sordini_client::offsets::EARLIEST,
        Lookup::End | Lookup::Stable => sordini_client::offsets::LATEST,
        Lookup::LocalStart => sordini_client::offsets::EARLIEST_LOCAL,
        Lookup::LastTiered => sordini_client::offsets::LATEST_TIERED,
        Lookup::Time(ms) => ms.max(0),
    };
    let partition = |id: &&TopicPartition| ListOffsetsPartition {
        partition_index: id.1,
        timestamp,
        ..Default::default()
    };
    let (mut found, mut failed) = (Numbers::new(), BTreeMap::<i16, Vec<_>>::new());
    for chunk in ids.chunks(REQUEST_ITEMS_MAX) {
        let topics = chunk.chunk_by(|a, b| a.0 == b.0).map(|same| ListOffsetsTopic {
            name: same[0].0.clone(),
            partitions: same.iter().map(partition).collect(),
            ..Default::default()
        });
        let request = ListOffsetsRequest {
            replica_id: -1,
            isolation_level: matches!(lookup, Lookup::Stable).into(),
            topics: topics.collect(),
            timeout_ms: TIMEOUT.as_millis() as i32 / 2,
            ..Default::default()
        };
        for topic in link.call(&request)?.topics {
            for one in topic.partitions {
                let id = (topic.name.clone(), one.partition_index);
                match one.error_code {
                    0 => _ = found.insert(id, one.offset),
                    code => failed.entry(code).or_default().push(id),
                }
            }
        }
    }
    for (code, ids) in failed {
        let (ids, code) = (enumerate(&Vec::from_iter(&ids)), ErrorCode(code).name());
        survey.note(format!("Offsets of {ids} are missing: the leader responds with {code}."));
    }
    Ok(found)
}

/// Names a few partitions and counts the rest.
fn enumerate(ids: &[&TopicPartition]) -> String {
    const NAMED_MAX: usize = 3;
    let named = ids.iter().take(NAMED_MAX).map(|(topic, index)| format!("{topic}-{index}"));
    let named = named.collect::<Vec<_>>().join(", ");
    match ids.len() {
        1 => format!("partition {named}"),
        0..=NAMED_MAX => format!("partitions {named}"),
        all => format!("partitions {named} and {} more", all - NAMED_MAX),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_shows_its_worst_problem() {
        let problem = |isr: &[i32], adding: &[i32], min_isr| {
            let (replicas, isr) = ([&[1, 2, 3], adding].concat(), isr.to_vec());
            let (leader, adding) = (isr.first().copied(), adding.to_vec());
            Partition { leader, replicas, isr, adding, min_isr, ..Default::default() }.problem()
        };
        assert_eq!(problem(&[1, 2, 3], &[4], 5), None);
        assert_eq!(problem(&[1, 2], &[], 2), Some("under-replicated"));
        assert_eq!(problem(&[1, 2], &[], 3), Some("under min ISR"));
        assert_eq!(problem(&[1], &[], 1), Some("under min ISR"));
        assert_eq!(problem(&[], &[], 1), Some("offline"));
    }
}
