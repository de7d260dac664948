//! The object store of a world. A request travels to it, takes effect, and its response travels
//! back, so it can outlive its sender.

use super::trace::{self, Actor};
use super::{World, WorldEvent};
use crate::chance::{Chance, Entity, Purpose};
use crate::check::TIERS;
use crate::failure::Failure;
use crate::heap::{Nanos, SECOND};
use crate::store::{Bucket, error};
use bytes::Bytes;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_core::metadata::remote::{CHUNK_PREFIX, OWNER_PREFIX};
use sordini_core::seam::Event;
use sordini_core::seam::store::StoreErrorKind::{NotFound, Refused, Unknown};
use sordini_core::seam::store::{StoreCompletion, StoreOk, StoreRequest, StoreResult};
use sordini_log::Offset;

/// The longest delay of a request that has already been reported as failed.
pub(super) const LATE_MAX: Nanos = 3 * SECOND;
/// Objects of others, with keys that resemble ours.
pub(super) const FOREIGN: [&str; 4] =
    ["cuts/points/1-1", "owner/notes", "topics/AAAAAAAAAAAAAAAAAAAAAA/0/0-0-0-0", "topics/README"];

/// What a fault does to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// It is rejected.
    Refused,
    /// It has no effect and no response.
    Lost,
    /// It takes effect, and is reported as failed.
    Unconfirmed,
    /// It is reported as failed, and takes effect later.
    Late,
    /// It takes about so much longer.
    Slow(Nanos),
    /// A read returns a flipped bit.
    Flipped,
    /// A read returns too few bytes.
    Short,
    /// A read finds no object.
    Missing,
}

/// A fault that is active.
#[derive(Clone, Debug)]
pub struct StoreFault {
    /// Whose requests it affects; none for all nodes.
    pub node: Option<u32>,
    /// How many of them, in percent.
    pub percent: u64,
    /// Each meets one of these.
    pub troubles: Vec<Trouble>,
}

/// See the module.
#[derive(Clone, Debug)]
pub struct Store {
    /// The cluster's objects.
    pub bucket: Bucket,
    /// By strike.
    pub faults: BTreeMap<u32, StoreFault>,
    /// The nodes that were started with a wrong URL, and what they find there.
    pub wrong: BTreeMap<u32, Bucket>,
    /// Until when requests may fail or wait because of a fault.
    pub(super) troubled_until: Option<Nanos>,
    /// The end of the newest committed metadata, and the keys that they list.
    pub(super) listed: (Offset, BTreeSet<String>),
    pub(super) cuts: super::cut_audit::Cuts,
    pub(super) uploads: super::upload_audit::Uploads,
    flights: BTreeMap<u64, Flight>,
    next: u64,
    chance: Chance,
}

#[derive(Clone, Debug)]
struct Flight {
    node: u32,
    life: u32,
    id: u64,
    leg: Leg,
}

#[derive(Clone, Debug)]
enum Leg {
    Request(StoreRequest, Option<Trouble>),
    Response(StoreResult),
}

impl Store {
    pub(super) fn new(seed: u64) -> Store {
        let mut chance = Chance::of(seed, Entity::World, Purpose::Store);
        let objects = FOREIGN.iter().map(|key| (key.to_string(), Bytes::from("foreign"))).collect();
        let bucket = Bucket { objects, page_keys: *chance.pick(&[5, 100, 1000]) };
        let (faults, wrong, listed, cuts, uploads, flights) = Default::default();
        Store {
            bucket,
            faults,
            wrong,
            troubled_until: None,
            listed,
            cuts,
            uploads,
            flights,
            next: 0,
            chance,
        }
    }

    fn trouble(&mut self, node: u32) -> Option<Trouble> {
        let mut faults = self.faults.values().filter(|fault| fault.node.is_none_or(|n| n == node));
        let fault = faults.find(|fault| self.chance.odds(fault.percent, 100))?;
        Some(*self.chance.pick(&fault.troubles))
    }

    pub(super) fn distort(&mut self, result: StoreResult, trouble: Option<Trouble>) -> StoreResult {
        match (result, trouble) {
            (_, Some(Trouble::Unconfirmed)) => error(Unknown, "injected connection reset"),
            (Ok(StoreOk::Bytes(_)), Some(Trouble::Missing)) => error(NotFound, "injected 404"),
            (Ok(StoreOk::Bytes(bytes)), Some(Trouble::Short)) => {
                Ok(StoreOk::Bytes(bytes.slice(..self.chance.index(bytes.len()))))
            }
            (Ok(StoreOk::Bytes(bytes)), Some(Trouble::Flipped)) => {
                let (at, mut bytes) = (self.chance.index(bytes.len()), bytes.to_vec());
                bytes[at] ^= 1 << self.chance.below(8);
                Ok(StoreOk::Bytes(bytes.into()))
            }
            (result, _) => result,
        }
    }
}

impl World {
    /// Whether a fault can have failed or delayed a request to the store since then.
    pub(super) fn was_store_troubled(&self, since: Nanos) -> bool {
        self.store.troubled_until >= Some(since)
    }

    /// A node that was paused since then sees the failures of its requests only now.
    pub(crate) fn prolong_store_trouble(&mut self, since: Nanos) {
        if self.was_store_troubled(since) {
            self.ledger.tolerates("a store failure that is seen after a pause", true);
            let until = self.now + self.ledger.latest(500);
            self.store.troubled_until = self.store.troubled_until.max(Some(until));
        }
    }

    /// Sends the requests of a node's turn.
    pub(super) fn start_store(&mut self, node: u32) -> Result<(), Failure> {
        let life = self.nodes[node as usize].life;
        for op in std::mem::take(&mut self.nodes[node as usize].out.store) {
            trace::add(&mut self.hash, &op);
            let (id, trouble) = (op.id, self.store.trouble(node));
            let flight = |leg| Flight { node, life, id, leg };
            self.tell(Actor::Node(node), || format!("store request {id}: {}", show(&op.request)));
            if trouble.is_some() || self.store.wrong.contains_key(&node) {
                // Readers get the same error for a moment after the timeout.
                let until = self.now + self.ledger.latest(op.timeout_ms + 500);
                self.store.troubled_until = self.store.troubled_until.max(Some(until));
            }
            if let Some(wrong) = self.store.wrong.get_mut(&node) {
                check_wrong_bucket(node, &op.request)?;
                let result = wrong.apply(&op.request);
                self.fly(0, flight(Leg::Response(result)));
                continue;
            }
            if let StoreRequest::Put { key, .. } = &op.request {
                self.store.uploads.on_put(
                    node,
                    self.nodes[node as usize].shard.node().metadata(),
                    key,
                );
            }
            let delay = match trouble {
                Some(Trouble::Lost) => continue,
                Some(Trouble::Refused) => {
                    self.fly(0, flight(Leg::Response(error(Refused, "injected 503 Slow Down"))));
                    continue;
                }
                Some(Trouble::Late) => {
                    self.fly(0, flight(Leg::Response(error(Unknown, "injected gateway timeout"))));
                    self.store.chance.below(LATE_MAX)
                }
                Some(Trouble::Slow(mean)) => self.store.chance.exponential(mean).min(LATE_MAX),
                _ => 0,
            };
            self.fly(delay, flight(Leg::Request(op.request, trouble)));
        }
        Ok(())
    }

    /// A request reaches the store, or a response its node.
    pub(super) fn store_arrival(&mut self, number: u64) -> Result<(), Failure> {
        let Flight { node, life, id, leg } = self.store.flights.remove(&number).expect("it flies");
        match leg {
            Leg::Request(request, trouble) => {
                self.check_deletion(node, &request)?;
                let result = self.store.bucket.apply(&request);
                if result.is_err() && self.reads_expired_chunk(node, life, &request) {
                    self.ledger.tolerates("a read of an expired chunk on lagging metadata", true);
                    let until = self.now + self.ledger.latest(500);
                    self.store.troubled_until = self.store.troubled_until.max(Some(until));
                }
                if trouble != Some(Trouble::Late) {
                    let leg = Leg::Response(self.store.distort(result, trouble));
                    self.fly(0, Flight { node, life, id, leg });
                }
            }
            Leg::Response(result) if self.nodes[node as usize].life == life => {
                self.deliver(node, Event::Store(Box::new(StoreCompletion { id, result })));
            }
            Leg::Response(_) => {}
        }
        Ok(())
    }

    /// Whether a node reads a chunk whose removal from the manifest it has not applied yet.
    fn reads_expired_chunk(&self, node: u32, life: u32, request: &StoreRequest) -> bool {
        let StoreRequest::Get { key, .. } = request else { return false };
        let (host, (end, listed)) = (&self.nodes[node as usize], &self.store.listed);
        key.starts_with(CHUNK_PREFIX)
            && !listed.contains(key)
            && host.listening
            && host.life == life
            && host.shard.node().metadata().end() < *end
    }

    fn fly(&mut self, delay: Nanos, flight: Flight) {
        let (store, mean) = (&mut self.store, self.scenario.pace.store);
        let at = self.now + delay + 1 + mean / 2 + store.chance.exponential(mean);
        store.flights.insert(store.next, flight);
        self.heap.push(at, WorldEvent::Store { number: store.next });
        store.next += 1;
    }
}

/// A node that has not yet learned of the cluster's claim may make one, but nothing else.
fn check_wrong_bucket(node: u32, request: &StoreRequest) -> Result<(), Failure> {
    match request {
        StoreRequest::Get { .. } | StoreRequest::List { .. } => Ok(()),
        StoreRequest::Create { key, .. } if key.starts_with(OWNER_PREFIX) => Ok(()),
        _ => Err(Failure::new(TIERS, format!("node {node}, on a wrong bucket: {}", show(request)))),
    }
}

fn show(request: &StoreRequest) -> String {
    match request {
        StoreRequest::Put { key, .. } => format!("put {key}"),
        StoreRequest::Create { key, .. } => format!("create {key}"),
        StoreRequest::Get { key, at, len } => format!("get {len} bytes at {at} of {key}"),
        StoreRequest::List { prefix, .. } => format!("list {prefix}"),
        StoreRequest::Delete { key } => format!("delete {key}"),
    }
}
