//! What each client was doing when it was last heard, and what became of its connections.
//!
//! One client ID may stand for a consumer and a producer, so a connection has the [`Side`] that its
//! requests show.

use super::IncomingRequest;
use super::ledger::{ENTRY_BYTES, Origin, Tick};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::api::ApiKey;
use sordini_wire::error::ErrorCode;
use std::collections::HashMap;
use std::sync::Arc;

/// A client that hangs still sends these, on its own or to open a connection.
const BACKGROUND: [ApiKey; 5] = [
    ApiKey::API_VERSIONS,
    ApiKey::SASL_HANDSHAKE,
    ApiKey::SASL_AUTHENTICATE,
    ApiKey::GET_TELEMETRY_SUBSCRIPTIONS,
    ApiKey::PUSH_TELEMETRY,
];
const MEMBERSHIP: [ApiKey; 5] = [
    ApiKey::JOIN_GROUP,
    ApiKey::SYNC_GROUP,
    ApiKey::HEARTBEAT,
    ApiKey::CONSUMER_GROUP_HEARTBEAT,
    ApiKey::STREAMS_GROUP_HEARTBEAT,
];
/// The most topics of Metadata requests that are kept for a client.
const TOPICS_MAX: usize = 100;

/// A node, and a connection's number there.
pub(super) type LinkId = (i32, u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Consumer,
    Producer,
}

/// A connection.
#[derive(Default)]
pub(super) struct Link {
    pub side: Option<Side>,
    /// Its latest request of any kind, and whether that still lacks its response.
    pub tick: Tick,
    pub is_waiting: bool,
    /// Its latest request that is not in the background.
    pub last: Option<LastRequest>,
    /// When it last had such a request or response, other than a refresh of metadata.
    pub busy_ms: u64,
    pub end: Option<End>,
}

pub(super) struct LastRequest {
    pub origin: Origin,
    pub tick: Tick,
    /// The first error code of its response, or 0; `None` without a response.
    pub told: Option<i16>,
}

#[derive(Clone, Copy)]
pub(super) struct End {
    pub ms: u64,
    pub is_by_client: bool,
}

#[derive(Default)]
pub(super) struct Client {
    pub links: Vec<Link>,
    /// The topics whose metadata it asked for.
    pub topics: BTreeSet<Arc<str>>,
    /// Its latest request that is neither a producer's nor a lookup.
    pub worked: Tick,
}

/// A membership or a transaction, which its client must carry on or end.
pub(super) struct Task {
    pub client: Arc<str>,
    pub stage: Stage,
    /// Its latest request.
    pub tick: Tick,
    /// The last sign of health: an accepted heartbeat, or the end of the previous transaction.
    pub settled: Tick,
    /// When its client ended it.
    pub ended_ms: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    /// The client has only looked up the group's coordinator, first at this tick.
    Joining(Tick),
    Member,
    /// A producer, which looks up the coordinator only to commit offsets in its transactions.
    Committer,
    Transaction,
}

/// The task that a response may settle.
#[derive(Clone)]
pub(super) enum Settles {
    Membership(Arc<str>),
    Transaction(Arc<str>),
}

#[derive(Default)]
pub(super) struct Activity {
    pub clients: HashMap<Arc<str>, Client>,
    /// The client ID of each open connection, and its index among that client's.
    open: HashMap<LinkId, (Arc<str>, usize)>,
    /// By group and client ID.
    pub memberships: BTreeMap<(Arc<str>, Arc<str>), Task>,
    /// By transactional ID.
    pub transactions: BTreeMap<Arc<str>, Task>,
    pub bytes: usize,
}

impl Activity {
    pub fn request(
        &mut self,
        origin: &Origin,
        seen: &IncomingRequest<'_>,
        (tick, ms): (Tick, u64),
    ) -> Option<Settles> {
        let (key, subject, id) = (seen.key, seen.subject, (seen.node, seen.connection));
        let is_lookup = [ApiKey::METADATA, ApiKey::FIND_COORDINATOR].contains(&key);
        // A client that hangs may still say goodbye when the test closes it.
        let is_background = BACKGROUND.contains(&key) || subject.is_leaving;
        let side = match key {
            ApiKey::PRODUCE | ApiKey::INIT_PRODUCER_ID => Some(Side::Producer),
            _ if subject.transactional_id.is_some() => Some(Side::Producer),
            _ if key == ApiKey::FETCH || MEMBERSHIP.contains(&key) => Some(Side::Consumer),
            _ => None,
        };
        let client = self.clients.entry(origin.client.clone()).or_default();
        self.open.entry(id).or_insert_with(|| {
            self.bytes += 2 * ENTRY_BYTES + origin.client.len();
            client.links.push(Link { busy_ms: ms, ..Link::default() });
            (origin.client.clone(), client.links.len() - 1)
        });
        if key == ApiKey::METADATA {
            for topic in subject.topics.iter().take(TOPICS_MAX - client.topics.len()) {
                if client.topics.insert(Arc::from(&**topic)) {
                    self.bytes += ENTRY_BYTES + topic.len();
                }
            }
        }
        if !is_lookup && !is_background && side != Some(Side::Producer) {
            client.worked = tick;
        }
        let link = self.link(id)?;
        (link.tick, link.is_waiting) = (tick, !subject.has_no_response());
        link.side = side.or(link.side);
        if !is_background {
            link.last = Some(LastRequest { origin: origin.clone(), tick, told: None });
            if key != ApiKey::METADATA {
                link.busy_ms = ms;
            }
        }
        if let (Some(_), Some(group)) = (&subject.transactional_id, &subject.group)
            && let Some(task) =
                self.memberships.get_mut(&(Arc::from(&**group), origin.client.clone()))
            && task.stage != Stage::Member
        {
            task.stage = Stage::Committer;
        }
        match (&subject.transactional_id, &subject.group) {
            (Some(id), _) if !is_lookup => self.transact(Arc::from(&**id), origin, tick),
            (None, Some(group)) => self.join(Arc::from(&**group), origin, seen, (tick, ms)),
            _ => None,
        }
    }

    fn transact(&mut self, id: Arc<str>, origin: &Origin, tick: Tick) -> Option<Settles> {
        let known = self.transactions.get(&id).map(|task| task.settled);
        if known.is_none() {
            self.bytes += ENTRY_BYTES + id.len();
        }
        let (client, settled) = (origin.client.clone(), known.unwrap_or(0));
        let task = Task { client, stage: Stage::Transaction, tick, settled, ended_ms: None };
        self.transactions.insert(id.clone(), task);
        let ends = [ApiKey::END_TXN, ApiKey::INIT_PRODUCER_ID].contains(&origin.key);
        ends.then_some(Settles::Transaction(id))
    }

    fn join(
        &mut self,
        group: Arc<str>,
        origin: &Origin,
        seen: &IncomingRequest<'_>,
        (tick, ms): (Tick, u64),
    ) -> Option<Settles> {
        let key = (group.clone(), origin.client.clone());
        let known = self.memberships.get_mut(&key);
        if seen.subject.is_leaving {
            known?.ended_ms.get_or_insert(ms);
            return None;
        }
        if known.is_none() {
            self.bytes += ENTRY_BYTES + group.len();
        }
        let known = known.filter(|task| task.ended_ms.is_none());
        let stage = match seen.key {
            ApiKey::FIND_COORDINATOR => known.as_ref().map_or(Stage::Joining(tick), |t| t.stage),
            key if MEMBERSHIP.contains(&key) => Stage::Member,
            _ => return None,
        };
        let (client, settled) = (origin.client.clone(), known.map_or(0, |task| task.settled));
        self.memberships.insert(key, Task { client, stage, tick, settled, ended_ms: None });
        (stage == Stage::Member && seen.key != ApiKey::FIND_COORDINATOR)
            .then_some(Settles::Membership(group))
    }

    /// The request at `tick` has got a response with these errors.
    pub fn responded(
        &mut self,
        (id, origin): (LinkId, &Origin),
        settles: Option<&Settles>,
        errors: &[i16],
        (tick, ms): (Tick, u64),
    ) {
        let Some(link) = self.link(id) else { return };
        link.is_waiting = false;
        if let Some(last) = link.last.as_mut().filter(|last| last.tick == tick) {
            last.told = Some(errors.first().copied().unwrap_or(0));
            if origin.key != ApiKey::METADATA {
                link.busy_ms = ms;
            }
        }
        match settles {
            Some(Settles::Membership(group)) if errors.is_empty() => {
                let task = self.memberships.get_mut(&(group.clone(), origin.client.clone()));
                task.into_iter().for_each(|task| task.settled = tick);
            }
            Some(Settles::Transaction(id))
                if !errors.iter().any(|code| ErrorCode(*code).is_retriable()) =>
            {
                let task = self.transactions.get_mut(id).filter(|task| task.tick == tick);
                task.into_iter().for_each(|task| (task.settled, task.ended_ms) = (tick, Some(ms)));
            }
            _ => {}
        }
    }

    pub fn closed(&mut self, id: LinkId, end: End) {
        self.link(id).into_iter().for_each(|link| link.end = Some(end));
        self.open.remove(&id);
    }

    fn link(&mut self, id: LinkId) -> Option<&mut Link> {
        let (client, index) = self.open.get(&id)?;
        self.clients.get_mut(client)?.links.get_mut(*index)
    }
}
