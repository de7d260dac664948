//! The object store of a world. A request travels to it, takes effect, and its response travels
//! back, so it can outlive its sender.

mod deletions;
mod errors;
mod evidence;
mod lies;
mod link;
mod losses;
mod remedies;
mod returning;

pub(super) use deletions::TieredLog;
pub(super) use errors::{READS, Read};
pub use lies::{Lie, Lying};
pub use link::{Link, LinkCounts};
pub use losses::{Damage, Losses};

use super::trace::{self, Actor};
use super::{Death, World, WorldEvent};
use crate::chance::{Chance, Entity, Purpose};
use crate::check::TIERS;
use crate::failure::Failure;
use crate::heap::{Nanos, SECOND};
use crate::store::{Bucket, error, objects};
use bytes::Bytes;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_core::metadata::PartitionId;
use sordini_core::metadata::remote::{CHUNK_PREFIX, OWNER_PREFIX};
use sordini_core::seam::Event;
use sordini_core::seam::store::StoreErrorKind::{NotFound, Refused, Unknown};
use sordini_core::seam::store::{StoreCompletion, StoreOk, StoreRequest, StoreResult};
use sordini_log::Offset;

/// The longest delay of a request that has already been reported as failed.
pub(super) const LATE_MAX: Nanos = 3 * SECOND;
/// A node whose metadata have lagged for so long gives up its leaderships, ms.
const CUT_OFF_MS: u64 = 2000;
/// Objects of others, with keys that resemble ours.
const FOREIGN: [&str; 4] =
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
    /// By strike.
    pub lying: BTreeMap<u32, Lying>,
    /// The nodes that were started with a wrong URL, and what they find there.
    pub wrong: BTreeMap<u32, Bucket>,
    /// Those among them that find a copy of the bucket.
    pub copies: BTreeSet<u32>,
    /// The objects that are lost.
    pub losses: Losses,
    /// By strike: the lost objects that the operator restores when it ends.
    pub to_put_back: BTreeMap<u32, Vec<String>>,
    /// By strike: the copy of the bucket that is put back when it ends.
    snapshots: BTreeMap<u32, BTreeMap<String, Bytes>>,
    evidence: evidence::Evidence,
    /// By node.
    returned: BTreeMap<u32, returning::Returned>,
    /// The narrow links.
    pub link: Link,
    /// The keys of the objects of others.
    pub(super) foreign: BTreeSet<String>,
    /// The number of the cluster's claim.
    pub(super) owner: u64,
    /// The keys that the cluster's manifests have ever listed.
    pub(super) ever_listed: BTreeSet<String>,
    /// Whether the operator deals with the losses that outlast the faults.
    pub is_remedied: bool,
    /// Whether the operator puts each lost chunk back between the preview of its skip and the skip.
    pub(crate) puts_back_late: bool,
    /// Whether a lost chunk is back right after its skip.
    pub(crate) returns_after_skip: bool,
    /// The chunks that have returned so.
    returned_chunks: BTreeSet<String>,
    /// An object that has just been put back, and whose next read still finds nothing.
    pub(super) not_yet_visible: Option<String>,
    /// Whether the operator has asked for the other objects of earlier claims to be deleted.
    is_cleaned: bool,
    /// Whether the operator is skipping lost chunks, which lists their parts again.
    pub(super) is_skipping: bool,
    pub(super) logs: BTreeMap<PartitionId, TieredLog>,
    /// The highest start of each manifest in any metadata log, committed or not.
    pub(super) logged_starts: BTreeMap<PartitionId, u64>,
    /// Until when requests may fail or wait because of a fault.
    pub(super) troubled_until: Option<Nanos>,
    /// Until when a read may wait for the metadata that say that its chunk has expired.
    lagging_until: Option<Nanos>,
    /// The end of the newest committed metadata, and the keys that they list.
    pub(super) listed: (Offset, BTreeSet<String>),
    pub(super) listing: super::store_audit::Listing,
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
    sent: Nanos,
    timeout_ms: u64,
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
        let (lying, copies, losses, to_put_back, link, ever_listed, logs) = Default::default();
        Store {
            bucket,
            faults,
            lying,
            wrong,
            copies,
            losses,
            to_put_back,
            link,
            foreign: FOREIGN.into_iter().map(String::from).collect(),
            owner: 0,
            ever_listed,
            is_remedied: false,
            puts_back_late: false,
            returns_after_skip: false,
            returned_chunks: BTreeSet::new(),
            not_yet_visible: None,
            is_cleaned: false,
            is_skipping: false,
            snapshots: BTreeMap::new(),
            evidence: Default::default(),
            returned: BTreeMap::new(),
            logs,
            logged_starts: BTreeMap::new(),
            troubled_until: None,
            lagging_until: None,
            listed,
            listing: Default::default(),
            cuts,
            uploads,
            flights,
            next: 0,
            chance,
        }
    }

    /// Whether somebody else has written an object.
    pub fn is_foreign(&self, key: &str) -> bool {
        self.foreign.contains(key)
    }

    /// Somebody else writes an object.
    pub fn put_foreign(&mut self, key: String, bytes: Bytes) {
        self.foreign.insert(key.clone());
        self.bucket.objects.insert(key, bytes);
    }

    /// Whether a predecessor has written an object that this cluster has never listed.
    pub fn is_left_over(&self, key: &str) -> bool {
        objects::owner_of(key).is_some_and(|number| number < self.owner)
            && !self.ever_listed.contains(key)
    }

    /// The store works for all nodes again, and has all its objects.
    pub(super) fn recover(&mut self) {
        self.faults.clear();
        self.lying.clear();
        self.snapshots.clear();
        self.wrong.clear();
        self.link.rates.clear();
        let lost: Vec<String> = self.losses.keys().cloned().collect();
        lost.iter().for_each(|key| self.put_back(key));
    }

    /// Takes the objects of another world, and what it knows of them.
    pub(super) fn inherit(&mut self, other: &Store) {
        (self.bucket, self.foreign) = (other.bucket.clone(), other.foreign.clone());
        self.losses = other.losses.clone();
        let keys = other.bucket.objects.keys().chain(other.losses.keys());
        self.evidence.inherited = keys.cloned().collect();
    }

    /// No request or response is on its way any more.
    pub(super) fn drop_flights(&mut self) {
        self.flights.clear();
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
            (Ok(StoreOk::Bytes(bytes)), _) if bytes.is_empty() => Ok(StoreOk::Bytes(bytes)),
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

    /// Whether a narrow link or lagging metadata can have delayed a remote read since then.
    pub(super) fn was_store_slow(&self, since: Nanos) -> bool {
        self.store.link.busy_at.max(self.store.lagging_until) >= Some(since)
    }

    /// A request fails within this time. Readers get the same error for a moment after that.
    fn note_store_trouble(&mut self, timeout_ms: u64) {
        let until = self.now + self.ledger.latest(timeout_ms + 500);
        self.store.troubled_until = self.store.troubled_until.max(Some(until));
    }

    /// Tells the story which objects a fault has hit.
    pub(crate) fn note_losses(&mut self, keys: &[String]) {
        keys.iter().for_each(|key| self.tell(Actor::World, || format!("the store loses {key}")));
    }

    /// Whether a node starts without the keys of tiered storage.
    pub fn is_keyless(&self, node: u32) -> bool {
        self.ledger.causes.is_keyless(node)
    }

    /// Restarts a node with the right settings, if it has none or those of a copy.
    pub(crate) fn correct_store_settings(&mut self, node: u32) {
        if self.store.copies.remove(&node) {
            self.store.wrong.remove(&node);
        } else if self.is_keyless(node) {
            self.ledger.causes.keyless.insert(node, self.now);
        } else {
            return;
        }
        if self.down(node, Death::Kill) {
            self.boot(node);
        }
    }

    /// A node that was paused since then sees the failures of its requests only now.
    pub(crate) fn prolong_store_trouble(&mut self, since: Nanos) {
        self.store.evidence.resumed_at = Some(self.now);
        self.store.losses.prolong(since, self.now + self.ledger.latest(500));
        if self.was_store_troubled(since) {
            self.ledger.tolerates("a store failure that is seen after a pause", true);
            self.note_store_trouble(0);
        }
    }

    /// Sends the requests of a node's turn.
    pub(super) fn start_store(&mut self, node: u32) -> Result<(), Failure> {
        let life = self.nodes[node as usize].life;
        for op in std::mem::take(&mut self.nodes[node as usize].out.store) {
            trace::add(&mut self.hash, &op);
            let reads = |hidden: &mut String| matches!(&op.request, StoreRequest::Get { key, .. } if key == hidden);
            let hidden = self.store.not_yet_visible.take_if(reads).map(|_| Trouble::Missing);
            let (id, trouble) = (op.id, self.store.trouble(node).or(hidden));
            self.count_store_request(node, &op.request, trouble.is_some());
            let (sent, timeout_ms) = (self.now, op.timeout_ms);
            let flight = |leg| Flight { node, life, id, sent, timeout_ms, leg };
            self.tell(Actor::Node(node), || format!("store request {id}: {}", show(&op.request)));
            if trouble.is_some() || self.store.wrong.contains_key(&node) {
                self.note_store_trouble(timeout_ms);
            }
            if let Some(wrong) = self.store.wrong.get_mut(&node) {
                // Only the other nodes can tell a copy, by this node's probe.
                let is_probe = changed_key(&op.request).is_some_and(|k| k.starts_with("probes/"));
                if !(is_probe && self.store.copies.contains(&node)) {
                    check_wrong_bucket(node, &op.request)?;
                }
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
            self.transfer(delay, flight(Leg::Request(op.request, trouble)));
        }
        Ok(())
    }

    /// A request reaches the store, or a response its node.
    pub(super) fn store_arrival(&mut self, number: u64) -> Result<(), Failure> {
        if number == link::TICK {
            self.advance_transfers();
            return Ok(());
        }
        let Some(flight) = self.store.flights.remove(&number) else { return Ok(()) };
        let Flight { node, life, id, sent, timeout_ms, leg } = flight;
        match leg {
            Leg::Request(request, trouble) => {
                self.check_deletion(node, &request)?;
                match &request {
                    StoreRequest::Delete { key } => self.check_records_kept(node, key)?,
                    StoreRequest::Get { key, .. } => {
                        let until = self.now + self.ledger.latest(timeout_ms + 500);
                        if self.store.losses.is_lost(key) || self.store.stored(key).is_none() {
                            self.store.losses.on_failed_read(key, until);
                        }
                    }
                    _ => {}
                }
                let result = self.store.apply(&request);
                if let StoreRequest::Get { key, at, .. } = &request {
                    self.check_read(key, *at, &result)?;
                }
                self.count_download(&result);
                if result.is_err() && self.reads_expired_chunk(node, life, &request) {
                    self.ledger.tolerates("a read that waits for lagging metadata", true);
                    self.store.lagging_until = Some(self.now + self.ledger.latest(CUT_OFF_MS));
                }
                if trouble != Some(Trouble::Late) {
                    let leg = Leg::Response(self.store.distort(result, trouble));
                    self.transfer(0, Flight { node, life, id, sent, timeout_ms, leg });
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

/// The key that a request writes or deletes.
pub(super) fn changed_key(request: &StoreRequest) -> Option<&str> {
    match request {
        StoreRequest::Put { key, .. }
        | StoreRequest::Create { key, .. }
        | StoreRequest::Delete { key } => Some(key),
        StoreRequest::Get { .. } | StoreRequest::List { .. } => None,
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
