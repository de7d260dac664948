//! Clients whose requests of one API keep getting retriable errors, or no response.

use super::delays::{Access, Allowance};
use super::tap::{Request, Tap};
use super::{Party, Survey, Tries};
use crate::heap::Nanos;
use crate::load::{Asked, Outcome};
use crate::world::World;
use crate::world::client::BACKOFF_MAX;
use sordini_btree::BTreeMap;
use sordini_core::metadata::{Metadata, Topic};
use sordini_core::seam::ConnId;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::{self as api, Message};
use sordini_wire::primitive::{Str, Uuid};
use std::collections::VecDeque;

/// The errors that only a cause of delay explains. Others depend on what clients do.
const RETRIABLE: [i16; 13] = [3, 5, 6, 7, 14, 15, 16, 19, 20, 41, 51, 56, 78];
/// How many responses may wait for their workload, behind one from another node.
const ANSWERED_MAX: usize = 32;
/// The APIs of transactions and share sessions, which may involve any log.
const OF_MANY_LOGS: [i16; 7] = [22, 24, 25, 26, 28, 78, 79];

/// The last request of a client and an API that has failed.
#[derive(Clone, Debug)]
struct Failed {
    request: Request,
    /// `None` if it has no response.
    code: Option<i16>,
    at: Nanos,
    /// Tells this series of failures from the one before.
    began: Nanos,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Clients {
    answered: BTreeMap<u32, VecDeque<Request>>,
    failed: BTreeMap<(u32, i16), Failed>,
}

impl World {
    /// A workload has classified a response.
    pub(in crate::world) fn note_outcome(&mut self, client: u32, asked: &Asked, outcome: Outcome) {
        let clients = &mut self.advances.clients;
        match outcome {
            Outcome::Unknown(code) if RETRIABLE.contains(&code) => {
                let mut all = clients.answered.get(&client).into_iter().flatten();
                if let Some(request) = all.find(|r| r.correlation == asked.correlation).cloned() {
                    clients.fail(client, request, Some(code), self.now);
                }
            }
            Outcome::Success => {
                // Workloads do not see the responses to lookups of leaders and coordinators.
                for key in [asked.key, api::metadata::MetadataRequest::API_KEY, FIND_COORDINATOR] {
                    clients.failed.remove(&(client, key));
                }
            }
            _ => drop(clients.failed.remove(&(client, asked.key))),
        }
    }
}

const FIND_COORDINATOR: i16 = api::find_coordinator::FindCoordinatorRequest::API_KEY;

impl Clients {
    pub fn on_response(&mut self, client: u32, request: Request) {
        let answered = self.answered.entry(client).or_default();
        answered.truncate(ANSWERED_MAX);
        answered.push_front(request);
    }

    fn fail(&mut self, client: u32, request: Request, code: Option<i16>, at: Nanos) {
        let key = (client, request.key);
        let began = self.failed.get(&key).map_or(at, |failed| failed.began);
        self.failed.insert(key, Failed { request, code, at, began });
    }

    pub fn survey(&mut self, survey: &mut Survey<'_>, taps: &BTreeMap<ConnId, Tap>) {
        let (world, now) = (survey.world, survey.world.now);
        for client in world.clients.iter().filter(|_| world.lively) {
            let Some((conn, asked)) = client.due(&world.ledger, now) else { continue };
            let is_with_node = world.links.find(conn).is_some_and(|link| link.is_with_node());
            let mut pending = taps.get(&conn).into_iter().flat_map(|tap| &tap.pending);
            let request = pending.find(|request| request.correlation == asked.correlation);
            if let Some(request) = request.filter(|r| is_with_node && r.at <= survey.since) {
                self.fail(client.id, request.clone(), None, now);
            }
        }
        for (&(id, key), failed) in &self.failed {
            // The client has its routes from its bootstrap node.
            let nodes = [failed.request.node, world.clients[id as usize].node()];
            let [asked, bootstrap] = nodes.map(|node| survey.delays.node(node, Access::Serve));
            let is_retrying = now <= failed.at + BACKOFF_MAX;
            let allowance = needs(survey, taps, &failed.request).map(|allowance| {
                let is_busy = !is_retrying || asked.is_none() || bootstrap.is_none();
                allowance.and(asked.unwrap_or_default()).and(Allowance { is_busy, ..allowance })
            });
            survey.note(Party::Client(id, key), failed.began, allowance, Tries::always(failed.at));
        }
    }

    pub fn describe(&self, id: u32, key: i16) -> String {
        let api = sordini_core::api::row(key).map_or("unknown", |row| row.name);
        let last = self.failed.get(&(id, key)).map(|failed| {
            let what = failed.code.map_or("no response".into(), |code| ErrorCode(code).to_string());
            format!(" (the last: {what} from node {})", failed.request.node)
        });
        format!("client {id}'s {api} requests fail{}", last.unwrap_or_default())
    }
}

/// The topic that a request names, by its name or its ID.
pub(super) fn topic_of<'a>(metadata: &'a Metadata, name: &str, id: Uuid) -> Option<&'a Topic> {
    if name.is_empty() { metadata.topic_by_id(id.into()) } else { metadata.topic(name) }
}

/// The allowance of a request, by the logs and nodes that it needs.
fn needs(
    survey: &Survey<'_>,
    taps: &BTreeMap<ConnId, Tap>,
    request: &Request,
) -> Option<Allowance> {
    let (world, delays) = (survey.world, survey.delays);
    let metadata = delays.metadata(world)?;
    let partitions = |name: &str, id: Uuid, indexes: &mut dyn Iterator<Item = i32>, access| {
        let topic = topic_of(metadata, name, id)?;
        let mut sum = Allowance::default();
        for index in indexes {
            sum = sum.and(delays.log(world, topic.partition(index)?.log, access)?);
        }
        Some(sum)
    };
    let mut sum = delays.log(world, sordini_log::LogId::METADATA, Access::Serve)?;
    if let Some(produce) = request.body::<api::produce::ProduceRequest>() {
        if produce.transactional_id.is_some() {
            return delays.all_logs(world, Access::Produce);
        }
        for topic in &produce.topic_data {
            let indexes = &mut topic.partition_data.iter().map(|partition| partition.index);
            sum = sum.and(partitions(&topic.name, topic.topic_id, indexes, Access::Produce)?);
        }
        return Some(sum);
    }
    if let Some(group) = group_of(request) {
        return delays.coordinator(world, &group);
    }
    sum = sum.and(delays.store(world)?);
    if let Some(fetch) = request.body::<api::fetch::FetchRequest>() {
        for topic in &fetch.topics {
            let indexes = &mut topic.partitions.iter().map(|partition| partition.partition);
            sum = sum.and(partitions(&topic.topic, topic.topic_id, indexes, Access::Serve)?);
        }
        // An incremental fetch names only what has changed.
        if fetch.session_epoch > 0 {
            for log in taps.get(&request.conn)?.fetches.logs() {
                sum = sum.and(delays.log(world, log, Access::Serve)?);
            }
        }
    } else if let Some(list) = request.body::<api::list_offsets::ListOffsetsRequest>() {
        for topic in &list.topics {
            let indexes = &mut topic.partitions.iter().map(|partition| partition.partition_index);
            sum = sum.and(partitions(&topic.name, Uuid::ZERO, indexes, Access::Serve)?);
        }
    } else {
        sum = sum.and(delays.all_logs(world, Access::Produce)?);
        if !OF_MANY_LOGS.contains(&request.key) {
            sum = sum.and(delays.all_nodes(world)?);
        }
    }
    Some(sum)
}

/// The group of a request that needs only its coordinator.
fn group_of(request: &Request) -> Option<Str> {
    macro_rules! first_of {
        ($($kind:ty),+) => { None$(.or_else(|| request.body::<$kind>().map(|r| r.group_id)))+ };
    }
    first_of!(
        api::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest,
        api::heartbeat::HeartbeatRequest,
        api::join_group::JoinGroupRequest,
        api::leave_group::LeaveGroupRequest,
        api::offset_commit::OffsetCommitRequest,
        api::share_group_heartbeat::ShareGroupHeartbeatRequest,
        api::streams_group_heartbeat::StreamsGroupHeartbeatRequest,
        api::sync_group::SyncGroupRequest
    )
}
