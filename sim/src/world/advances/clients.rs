//! Clients whose requests of one API keep getting retriable errors, or no response.

use super::calm::Calm;
use super::tap::{Request, Tap};
use super::{Party, Survey, Tries};
use crate::heap::Nanos;
use crate::load::{Asked, Outcome};
use crate::world::World;
use crate::world::client::BACKOFF_MAX;
use sordini_btree::BTreeMap;
use sordini_core::metadata::{Metadata, Topic};
use sordini_core::node::groups::OFFSETS_TOPIC;
use sordini_core::seam::ConnId;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::{self as api, Message};
use sordini_wire::primitive::Uuid;
use std::collections::VecDeque;

/// The errors that must end in a calm world. Others depend on what clients do.
const RETRIABLE: [i16; 13] = [3, 5, 6, 7, 14, 15, 16, 19, 20, 41, 51, 56, 78];
/// How many responses may wait for their workload, behind one from another node.
const ANSWERED_MAX: usize = 32;
/// The APIs of group members, which need only their coordinator.
const OF_GROUPS: [i16; 8] = [8, 11, 12, 13, 14, 68, 76, 88];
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
        let calm = survey.calm;
        for (&(id, key), failed) in self.failed.iter().filter(|(_, f)| is_owed(calm, &f.request)) {
            // The client has its routes from its bootstrap node.
            let nodes = [failed.request.node, world.clients[id as usize].node()];
            if now <= failed.at + BACKOFF_MAX && nodes.iter().all(|id| calm.node(*id).is_some()) {
                survey.note(Party::Client(id, key), failed.began, 0, Tries::always(failed.at));
            } else {
                survey.note_pause(Party::Client(id, key));
            }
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

/// Whether a request has to succeed.
fn is_owed(calm: &Calm<'_>, request: &Request) -> bool {
    let exists = |name: &str, id: Uuid, index: i32| {
        topic_of(calm.metadata, name, id).is_some_and(|topic| topic.partition(index).is_some())
    };
    if let Some(produce) = request.body::<api::produce::ProduceRequest>() {
        let mut topics = produce.topic_data.iter();
        calm.is_writable
            && (calm.is_lossless || produce.transactional_id.is_none())
            && topics.all(|t| t.partition_data.iter().all(|p| exists(&t.name, t.topic_id, p.index)))
    } else if let Some(fetch) = request.body::<api::fetch::FetchRequest>() {
        let mut topics = fetch.topics.iter();
        topics.all(|t| t.partitions.iter().all(|p| exists(&t.topic, t.topic_id, p.partition)))
    } else if let Some(list) = request.body::<api::list_offsets::ListOffsetsRequest>() {
        let mut topics = list.topics.iter();
        topics.all(|t| t.partitions.iter().all(|p| exists(&t.name, Uuid::ZERO, p.partition_index)))
    } else if OF_GROUPS.contains(&request.key) {
        calm.metadata.topic(OFFSETS_TOPIC).is_some() || calm.is_whole && calm.is_writable
    } else {
        calm.is_writable
            && calm.is_lossless
            && (calm.is_whole || OF_MANY_LOGS.contains(&request.key))
    }
}
