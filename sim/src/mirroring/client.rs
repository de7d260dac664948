//! The requests of a client of either cluster. Without a response, the error is
//! NETWORK_EXCEPTION.

use super::calls::{Caller, Request};
use super::history::Place;
use super::{Due, Pair, Shared, Side};
use crate::heap::{MS, Nanos};
use crate::load::{offsets, wire};
use bytes::Bytes;
use sordini_btree::BTreeMap;
use sordini_core::base::commands::{CommandRequest, CommandResult};
use sordini_wire::batch::{Batch, split_prefix};
use sordini_wire::error::ErrorCode;
use sordini_wire::message::fetch::FetchResponse;
use sordini_wire::message::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use sordini_wire::message::metadata::MetadataResponse;
use sordini_wire::message::{Message, list_offsets, offset_commit, offset_fetch, produce};
use sordini_wire::primitive::{Reader, Str, Uuid};
use std::cell::RefMut;
use std::task::Poll;

/// It exceeds the time for which OffsetFetch is held.
const TIMEOUT_MS: u64 = 1500;
pub(super) const GROUP: i8 = 0;
pub(super) const TRANSACTION: i8 = 1;

/// Who serves a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Server {
    Any,
    Leader(Place),
    Coordinator(i8, &'static str),
}

/// A piece of a log.
pub(super) struct Fetched {
    pub batches: Vec<Batch>,
    pub high_watermark: i64,
    pub stable: i64,
    /// The producer and first offset of each aborted transaction.
    pub aborted: Vec<(i64, i64)>,
}

/// See the module.
pub(super) struct Client<'p> {
    shared: &'p Shared,
    id: u32,
    nodes: BTreeMap<(Side, Server), u32>,
    /// How much a Fetch asks for.
    pub fetch_bytes: i32,
}

impl<'p> Client<'p> {
    pub fn new(shared: &'p Shared, pair: &mut Pair) -> Client<'p> {
        pair.clients += 1;
        Client { shared, id: pair.clients, nodes: BTreeMap::new(), fetch_bytes: 1 << 20 }
    }

    /// A client waits for one thing at a time, so concurrent work needs another.
    pub fn another(&self) -> Client<'p> {
        self.with(|pair| Client::new(self.shared, pair))
    }

    /// Not to be held across an `await`.
    pub fn pair(&self) -> RefMut<'p, Pair> {
        RefMut::map(self.shared.borrow_mut(), |pair| pair.as_deref_mut().expect("it is polled"))
    }

    /// Runs `act` on both clusters.
    pub fn with<R>(&self, act: impl FnOnce(&mut Pair) -> R) -> R {
        act(&mut self.pair())
    }

    pub fn below(&self, bound: u64) -> u64 {
        self.pair().chance.below(bound)
    }

    async fn woken(&self) -> Option<Bytes> {
        self.pair().ready.remove(&self.id);
        std::future::poll_fn(|_| {
            self.pair().ready.remove(&self.id).map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }

    /// Sleeps for about so long.
    pub async fn sleep(&self, ms: u64) {
        let ms = ms / 2 + self.below(ms + 1);
        self.sleep_exactly(ms * MS).await;
    }

    pub async fn sleep_exactly(&self, time: Nanos) {
        self.with(|pair| pair.heap.push(pair.now + time, Due::Wake(self.id)));
        self.woken().await;
    }

    pub async fn exchange(
        &self,
        caller: fn(u32) -> Caller,
        side: Side,
        node: u32,
        request: Request,
    ) -> Option<Bytes> {
        self.pair().call((caller(self.id), side, node), 0, request);
        self.woken().await
    }

    async fn ask<Q: Message, R: Message>(
        &self,
        side: Side,
        node: u32,
        version: i16,
        request: &Q,
    ) -> Option<R> {
        let request = Request {
            key: Q::API_KEY,
            version,
            body: request.to_bytes(version),
            timeout_ms: TIMEOUT_MS,
        };
        let body = self.exchange(Caller::Client, side, node, request).await?;
        Some(R::decode(&mut Reader::new(body), version).expect("a broker's response can be read"))
    }

    /// Sends a command to any node, as its own API or as format 5's programs do.
    pub async fn command(&mut self, side: Side, sent: &CommandRequest) -> Option<CommandResult> {
        let node = self.locate(side, Server::Any).await?;
        let command = &sent.command;
        let (key, version) =
            if self.below(2) == 0 { (command.key(), 0) } else { (command.carrier(), 2) };
        let body = sent.encode(key, version).expect("its names are short");
        let request = Request { key: key.0, version, body, timeout_ms: TIMEOUT_MS };
        let body = self.exchange(Caller::Client, side, node, request).await?;
        let result = command.decode_response(key, version, &mut Reader::new(body));
        let result = result.ok().flatten().expect("a command gets a reply or an error");
        if let Err(error) = &result {
            let row = sordini_core::api::row(key.0).expect("a served API");
            assert!(row.errors.contains(&error.code.0), "{key} must not return {error:?}");
        }
        Some(result)
    }

    async fn locate(&mut self, side: Side, server: Server) -> Option<u32> {
        if let Some(node) = self.nodes.get(&(side, server)) {
            return Some(*node);
        }
        let nodes = self.pair().nodes(side);
        // No client has the address of a machine that is not in the cluster.
        let members = self.with(|pair| match pair.world(side) {
            Some(world) => Vec::from_iter(world.ledger.fleet.members.iter().copied()),
            None => Vec::from_iter(0..nodes),
        });
        let any = members[self.below(members.len() as u64) as usize];
        let node = match server {
            Server::Any => return Some(any),
            Server::Leader((topic, index)) => {
                let request = wire::describe_topic(topic, false);
                let response: MetadataResponse = self.ask(side, any, 12, &request).await?;
                response
                    .topics
                    .first()?
                    .partitions
                    .iter()
                    .find(|one| one.partition_index == index)?
                    .leader_id
            }
            Server::Coordinator(key_type, key) => {
                let request = FindCoordinatorRequest {
                    key_type,
                    coordinator_keys: vec![Str::of(key)],
                    ..Default::default()
                };
                let response: FindCoordinatorResponse = self.ask(side, any, 4, &request).await?;
                response.coordinators.first().filter(|one| one.error_code == 0)?.node_id
            }
        };
        // A single broker has the default ID.
        let node = u32::try_from(node).ok()?.min(nodes - 1);
        self.nodes.insert((side, server), node);
        Some(node)
    }

    /// Sends a request to its server, which is looked up again unless `read` succeeds.
    pub async fn call<Q: Message, R: Message, T>(
        &mut self,
        (side, server): (Side, Server),
        version: i16,
        request: &Q,
        read: impl FnOnce(R) -> Result<T, i16>,
    ) -> Result<T, ErrorCode> {
        let node = self.locate(side, server).await.ok_or(ErrorCode::NETWORK_EXCEPTION)?;
        let response = self.ask(side, node, version, request).await;
        let result = response.map_or(Err(ErrorCode::NETWORK_EXCEPTION.0), read).map_err(ErrorCode);
        if result.is_err() {
            self.nodes.remove(&(side, server));
        }
        result
    }

    pub async fn produce(
        &mut self,
        side: Side,
        place: Place,
        batch: Bytes,
        id: Option<Str>,
    ) -> Result<i64, ErrorCode> {
        let mut request = wire::produce(Str::of(place.0), Uuid::default(), place.1, batch);
        (request.transactional_id, request.timeout_ms) = (id, 1000);
        let read = |response: produce::ProduceResponse| {
            let result = &response.responses[0].partition_responses[0];
            checked(result.error_code, result.base_offset)
        };
        self.call((side, Server::Leader(place)), 9, &request, read).await
    }

    pub async fn fetch(
        &mut self,
        side: Side,
        place: Place,
        offset: i64,
        is_committed: bool,
    ) -> Result<Fetched, ErrorCode> {
        self.fetch_in_epoch(side, place, -1, offset, is_committed).await
    }

    pub async fn fetch_in_epoch(
        &mut self,
        side: Side,
        place: Place,
        current_leader_epoch: i32,
        offset: i64,
        is_committed: bool,
    ) -> Result<Fetched, ErrorCode> {
        let mut request = wire::fetch(place.0, place.1, offset, self.fetch_bytes, 0);
        (request.isolation_level, request.min_bytes) = (is_committed.into(), 0);
        request.topics[0].partitions[0].current_leader_epoch = current_leader_epoch;
        let read = |response: FetchResponse| {
            let data = response
                .responses
                .first()
                .and_then(|topic| topic.partitions.first())
                .ok_or(response.error_code)?;
            let records =
                data.records.as_ref().and_then(|all| all.contiguous()).unwrap_or_default();
            let fetched = Fetched {
                batches: split_prefix(records).expect("a broker sends batches").0.into_vec(),
                high_watermark: data.high_watermark,
                stable: data.last_stable_offset,
                aborted: data
                    .aborted_transactions
                    .iter()
                    .flatten()
                    .map(|one| (one.producer_id, one.first_offset))
                    .collect(),
            };
            checked(data.error_code, fetched)
        };
        self.call((side, Server::Leader(place)), 12, &request, read).await
    }

    /// The high watermark, or else the log start offset.
    pub async fn bound(
        &mut self,
        side: Side,
        place: Place,
        is_end: bool,
    ) -> Result<i64, ErrorCode> {
        let request = wire::list_offsets(place.0, &[(place.1, if is_end { -1 } else { -2 })]);
        let read = |response: list_offsets::ListOffsetsResponse| {
            let result = &response.topics[0].partitions[0];
            checked(result.error_code, result.offset)
        };
        self.call((side, Server::Leader(place)), 7, &request, read).await
    }

    pub async fn commit(
        &mut self,
        side: Side,
        group: &'static str,
        place: Place,
        offset: i64,
    ) -> Result<(), ErrorCode> {
        let request = wire::commit_offsets(Str::of(group), Str::of(place.0), [(place.1, offset)]);
        let read = |response: offset_commit::OffsetCommitResponse| {
            checked(response.topics[0].partitions[0].error_code, ())
        };
        self.call((side, Server::Coordinator(GROUP, group)), 8, &request, read).await
    }

    /// A group's offset, or -1. A monitor asks for all topics, and so waits for no mirror.
    pub async fn committed(
        &mut self,
        side: Side,
        group: &'static str,
        place: Place,
        is_monitor: bool,
    ) -> Result<i64, ErrorCode> {
        use offset_fetch::*;
        let topic = OffsetFetchRequestTopics {
            name: Str::of(place.0),
            partition_indexes: vec![place.1],
            ..Default::default()
        };
        let mut request = offsets::fetch_all(group, false);
        request.groups[0].topics = (!is_monitor).then(|| vec![topic]);
        let read = |response: OffsetFetchResponse| {
            let found = response.groups[0].topics.iter().flat_map(|topic| &topic.partitions).next();
            checked(response.groups[0].error_code, ())?;
            found.map_or(Ok(-1), |found| checked(found.error_code, found.committed_offset))
        };
        self.call((side, Server::Coordinator(GROUP, group)), 8, &request, read).await
    }
}

/// The value, unless there is an error.
pub(super) fn checked<T>(code: i16, value: T) -> Result<T, i16> {
    if code == 0 { Ok(value) } else { Err(code) }
}
