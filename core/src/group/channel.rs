//! The connections that a member's heartbeats arrive on, which reveal delayed requests and lost
//! responses.
//!
//! An epoch does not: partitions are granted and revoked within one. But a client has one heartbeat
//! in flight, and gives it up only together with its connection. So a heartbeat on an older
//! connection than the member's last was given up, and one on another connection may follow a lost
//! response.

use super::Refusal;
use super::consumer::Refused;
use crate::base::ConnId;
use sordini_log::Mono;
use sordini_mutant::mutant;

/// How often in a row a revocation waits because the member may not know what it was granted.
/// Without a limit, it would wait forever for a client that has a connection for each request.
const REPEATS_MAX: u8 = 5;

/// A client's connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Connection {
    /// Its ID, which says nothing about its age.
    pub id: ConnId,
    /// When this node accepted it.
    pub accepted: Mono,
}

/// What is known of one member's connections.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Channel {
    /// That of its last heartbeat.
    last: Option<ConnId>,
    newest: Option<Connection>,
    /// When the member was read from the log. Which of the connections before then it used last is
    /// unknown.
    loaded: Mono,
    /// Older ones on which a heartbeat was doubted, latest first.
    doubted: [Option<ConnId>; 4],
    /// How many more revocations may wait; 0 once the member knows its assignment.
    repeats: u8,
}

/// How a heartbeat has arrived.
#[derive(Clone, Copy, Debug)]
pub(super) struct Arrival {
    /// Nobody may be waiting for the response, so the member must stay where it is.
    pub may_be_delayed: bool,
    /// The last response may have been lost.
    pub has_reconnected: bool,
    /// Besides, it had an assignment, and this heartbeat does not say what the member owns. Nothing
    /// may be revoked yet: a member does not acknowledge the revocation of what it never received.
    pub may_lack_grant: bool,
}

impl Channel {
    /// The channel of a member that was read from the log.
    pub fn loaded(now: Mono) -> Channel {
        Channel { loaded: now, repeats: REPEATS_MAX, ..Channel::default() }
    }

    /// Whether a heartbeat may be older than one that was served. `releases` says whether it would
    /// free a partition or task. Only a client that still uses a connection sends a second heartbeat
    /// on it, so each connection is doubted once.
    fn doubts(&mut self, connection: Connection, releases: bool) -> bool {
        // Connections that were accepted in one turn have no order.
        let is_superseded =
            self.newest.is_some_and(|n| n.id != connection.id && n.accepted >= connection.accepted);
        let is_old =
            mutant!(G13, is_superseded, false) || releases && connection.accepted < self.loaded;
        let id = Some(connection.id);
        if !is_old || id == self.last || self.doubted.contains(&id) {
            return false;
        }
        self.doubted.rotate_right(1);
        self.doubted[0] = id;
        true
    }

    /// Refuses such a heartbeat, which a live client then retries.
    pub fn check(&mut self, connection: Connection, releases: bool) -> Result<(), Refused> {
        let why = "The heartbeat came on an old connection, so it may be outdated. Send it again.";
        match self.doubts(connection, releases) {
            true => Err(Refused::new(Refusal::NotAvailable, why.into())),
            false => Ok(()),
        }
    }

    /// A heartbeat is served. `reports` says whether it has what the member owns.
    pub fn arrive(&mut self, connection: Connection, reports: bool) -> Arrival {
        if self.doubts(connection, false) {
            return Arrival { may_be_delayed: true, has_reconnected: true, may_lack_grant: false };
        }
        let has_reconnected = self.last.replace(connection.id) != Some(connection.id);
        if self.newest.is_none_or(|newest| newest.accepted < connection.accepted) {
            self.newest = Some(connection);
        }
        let may_lack_grant = has_reconnected && !reports && self.repeats > 0;
        self.repeats = if may_lack_grant { self.repeats - 1 } else { 0 };
        Arrival { may_be_delayed: false, has_reconnected, may_lack_grant }
    }

    /// The response has an assignment that the member does not know yet.
    pub fn announce(&mut self) {
        self.repeats = REPEATS_MAX;
    }
}
