//! Who asks for more than his quota has is told how long he is held back, and nothing more of him
//! is read meanwhile.
//!
//! He pays when his answer leaves. The time that a request takes is reckoned from its size and that
//! of its answer, since this state machine knows no clock but that of its turns.

use super::{Shard, entry::Dismissal};
use crate::api;
use crate::base::{ConnId, ListenerId};
use crate::quota::answers::{tell, told};
use crate::quota::meters::ms;
use crate::quota::{Client, Limit, account, account_of_address};
use crate::response::Reply;
use crate::seam::Now;
use bytes::Bytes;
use sordini_log::Mono;
use sordini_mutant::mutant;
use sordini_wire::api::{ApiKey, request_header_version};
use sordini_wire::message::Message;
use sordini_wire::message::header::RequestHeader;
use sordini_wire::message::produce::ProduceRequest;
use sordini_wire::primitive::Reader;
use std::time::Duration;

const PRODUCE: i16 = 0;
const FETCH: i16 = 1;
const SHARE_FETCH: i16 = 78;
/// What the controller has counted already: CreateTopics, DeleteTopics, CreatePartitions.
const MUTATIONS: [i16; 3] = [19, 20, 37];

/// Time that any request takes, in seconds, and each of its bytes: 4 KiB to produce take 15 µs.
const REQUEST_S: f64 = 12e-6;
const BYTE_S: f64 = 0.7e-9;

/// What a client's debt means for a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Admission {
    Served,
    /// It gets a retriable error and the throttle time.
    Refused,
    /// It waits until the debt is paid.
    Held,
}

impl Shard {
    /// Charges whoever asked for the answers that are about to leave.
    pub(super) fn charge(&mut self, now: Now) {
        let windows = self.node.config().quota_windows;
        let (quotas, meters) =
            (self.node.replicas.metadata.quotas(), &mut self.node.clients.meters);
        if quotas.is_empty() {
            return;
        }
        for (id, reply) in self.node.waits.replies_mut() {
            let Some(session) = self.sessions.get_mut(&id.conn) else { continue };
            let Some((key, version, came)) = session.asked(id.seq) else { continue };
            if session.listener == ListenerId::OWN {
                continue;
            }
            let client = Client { user: &session.principal.name, id: &session.client_id };
            let mut take = |limit, amount: f64| match account(quotas, limit, client) {
                Some(account) => meters.take(now.mono, windows.requests, account, amount),
                None => Duration::ZERO,
            };
            let left = match reply {
                Reply::Answer(body) => body.len(),
                Reply::Silence | Reply::Close(_) => 0,
            };
            // A quota of 100 has all the time of one thread.
            let time = REQUEST_S + BYTE_S * (u64::from(came) + left) as f64;
            let mut wait = take(Limit::Time, 100.0 * time).min(windows.one);
            match key {
                PRODUCE => {
                    wait = wait.max(take(Limit::Produced, came.into()));
                    session.has_produced = true;
                }
                FETCH | SHARE_FETCH => {
                    wait = wait.max(take(Limit::Fetched, left as f64));
                    session.has_waited = false;
                }
                _ => {}
            }
            if let Reply::Answer(body) = reply {
                if MUTATIONS.contains(&key) {
                    let told = told(key, version, body).max(0);
                    wait = wait.max(Duration::from_millis(told as u64));
                }
                if !wait.is_zero() {
                    tell(key, version, body, ms(wait));
                }
            }
            if !wait.is_zero() {
                let before = session.held_until();
                before.map(|before| self.held_back.remove(&(before, id.conn)));
                session.hold_back(now.mono + wait);
                let until = session.held_until().expect("just said");
                self.held_back.insert((until, id.conn));
                let from = before.map_or(now.mono, |before| before.max(now.mono));
                self.node.deliveries.extend_locks(id.conn, until - from);
            }
        }
    }

    /// Charges the Produce requests of a connection that closes before their responses.
    pub(super) fn charge_unanswered(&mut self, now: Mono, conn: ConnId) {
        let window = self.node.config().quota_windows.requests;
        let (quotas, meters) =
            (self.node.replicas.metadata.quotas(), &mut self.node.clients.meters);
        let session = &self.sessions[&conn];
        let client = Client { user: &session.principal.name, id: &session.client_id };
        if session.listener != ListenerId::OWN
            && let Some(account) = account(quotas, Limit::Produced, client)
        {
            meters.take(now, window, account, session.waiting_bytes(PRODUCE) as f64);
        }
    }

    /// Reads on from those who have paid.
    pub(super) fn let_go(&mut self, now: Mono) {
        while let Some((until, conn)) = self.held_back.first().copied()
            && until <= now
        {
            self.held_back.pop_first();
            if let Some(session) = self.sessions.get_mut(&conn)
                && session.let_go(now)
            {
                session.has_waited = true;
                self.ready.insert(conn);
            }
        }
    }

    /// Decides on the Produce requests of a connection that was not told its client's debt yet.
    ///
    /// They are served, and learn the throttle time from the response (KIP-219). Reconnecting would
    /// then evade the quota, so only one quota window's worth is served ahead of the debt. Further
    /// ones are refused at once: a client that waits without a throttle time would time out.
    pub(super) fn inherit_debt(&mut self, now: Mono, conn: ConnId, frame: &Bytes) -> Admission {
        let window = self.node.config().quota_windows.requests;
        let metadata = &self.node.replicas.metadata;
        let (quotas, meters) = (metadata.quotas(), &mut self.node.clients.meters);
        if quotas.is_empty() {
            return Admission::Served;
        }
        let session = self.sessions.get_mut(&conn).expect("its request was just taken");
        let was_admitted = session.stalled_since.is_some();
        if session.has_produced || was_admitted || session.listener == ListenerId::OWN {
            return Admission::Served;
        }
        // The client id is at the same place in every version of the header.
        let header = RequestHeader::decode(&mut Reader::new(frame.clone()), 1).ok();
        let Some(header) = header.filter(|header| header.request_api_key == PRODUCE) else {
            return Admission::Served;
        };
        let client =
            Client { user: &session.principal.name, id: &header.client_id.unwrap_or_default() };
        let account = account(quotas, Limit::Produced, client);
        let owed = meters.purse(now, window, account.clone()).owed();
        let Some(account) = account.filter(|_| !owed.is_zero()) else {
            session.has_produced = true;
            return Admission::Served;
        };
        if mutant!(H02, true, false) {
            if mutant!(H03, meters.advance(now, window, account, frame.len() as f64), true) {
                return Admission::Served;
            }
            let items_max = self.node.coordinators.request_items_max(metadata, PRODUCE);
            // With acks=0, an error would lose the records, and no client waits for a response.
            if acks(frame, items_max) != Some(0) {
                session.waive();
                return Admission::Refused;
            }
        }
        session.has_produced = true;
        session.hold(frame.clone(), now);
        session.hold_back(now + owed);
        self.held_back.insert((now + owed, conn));
        Admission::Held
    }

    /// Counts a new connection; one too many from its address is not served, and ends a little
    /// later.
    pub(super) fn count_connection(&mut self, now: Now, conn: ConnId) {
        let window = self.node.config().quota_windows.requests;
        let (quotas, meters) =
            (self.node.replicas.metadata.quotas(), &mut self.node.clients.meters);
        if quotas.is_empty() {
            return;
        }
        let session = self.sessions.get_mut(&conn).expect("it was just opened");
        if session.listener == ListenerId::OWN {
            return;
        }
        let address = session.peer.ip().to_canonical().to_string();
        let Some(account) = account_of_address(quotas, &address) else { return };
        let mut purse = meters.purse(now.mono, window, Some(account));
        purse.take(1.0);
        let wait = purse.owed();
        if wait.is_zero() {
            meters.put(purse);
        } else {
            // It does not count: whoever tries again and again would never get in.
            session.refuse_all();
            let why = "too many new connections from its address (connection_creation_rate)";
            let dismissal = Dismissal { answer: None, why: why.into() };
            self.dismissals.insert((now.mono + wait, conn), dismissal);
        }
    }
}

/// The `acks` of a Produce request; `None` if it is malformed.
fn acks(frame: &Bytes, items_max: usize) -> Option<i16> {
    let version = api::peek(frame).ok()?.version;
    api::row(PRODUCE).filter(|row| row.versions.contains(&version))?;
    let mut body = Reader::new(frame.clone());
    RequestHeader::decode(&mut body, request_header_version(ApiKey(PRODUCE), version)?).ok()?;
    body.limit_request(items_max);
    Some(ProduceRequest::decode(&mut body, version).ok()?.acks)
}
