//! The context of one step, and of the request that it serves.

use crate::acl::{Asker, Asks, Denials};
use crate::audit::Changes;
use crate::auth::{Groups, Principal};
use crate::base::ListenerId;
use crate::group::Client;
use crate::seam::{DiskOp, Fact, Job};
use sordini_log::{LogId, Mono, Now, Offset};
use std::net::IpAddr;

/// The time of a step, and where its effects go.
pub struct TurnContext<'a> {
    /// Time and free disk space.
    pub now: Now,
    /// Operations for the disk.
    pub disk: &'a mut Vec<DiskOp>,
    /// Jobs for the workers.
    pub jobs: &'a mut Vec<Job>,
    /// Events for logs, metrics and the simulator's checks.
    pub facts: &'a mut Vec<Fact>,
    /// The current request; the default while the broker does its own work.
    pub request: RequestContext,
}

/// Who sent a request, and what serving it has noted so far.
#[derive(Debug, Default)]
pub struct RequestContext {
    /// How long it has been stalled or held, ms.
    pub stalled_ms: u64,
    /// When it was first stalled or held.
    pub(crate) held_since: Option<Mono>,
    /// Whether it was forwarded. Then it is not held here, but declined and sent again.
    pub(crate) is_forwarded: bool,
    /// Its size.
    pub bytes: usize,
    /// Its client id and address.
    pub client: Client,
    /// Whether its connection has named a client that is built on librdkafka.
    pub(crate) is_librdkafka: bool,
    /// The authenticated principal.
    pub principal: Principal,
    /// Its groups, as far as they count at the feature level.
    pub groups: Groups,
    /// See [`Asker::origin`].
    pub origin: Option<IpAddr>,
    /// The client's port; 0 if another node has forwarded the request.
    pub port: u16,
    /// Whether the client has logged in with a delegation token.
    pub has_delegation_token: bool,
    /// Whether its principal had a stored SCRAM credential at its login.
    pub(crate) was_stored_user: bool,
    /// The operations that its API may check.
    pub asks: Asks,
    /// What its ACL checks have denied.
    pub denials: Denials,
    /// What it has changed outside the metadata, for the audit log.
    pub(crate) changes: Changes,
    /// Whether its connection was throttled since its last Fetch.
    pub has_waited: bool,
    /// Whether it is a Produce request that must be retried after its throttle time.
    pub(crate) is_over_quota: bool,
    /// The listener that it arrived on.
    pub listener: ListenerId,
    /// Leader state that it has read, to be confirmed before the response is sent.
    pub(crate) reads: Vec<LeaderRead>,
    /// The logs in which its records may be acknowledged before their commit.
    pub(crate) uncommitted: Vec<LogId>,
}

/// A request has read state that only the leader of a log has.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LeaderRead {
    pub log: LogId,
    /// The end of the log before the request.
    pub end: Offset,
    /// The response, even an error, shows what the log says below this offset.
    pub shown: Offset,
}

impl TurnContext<'_> {
    /// The subject of the current request's ACL checks.
    pub fn asker(&self) -> Asker<'_> {
        let RequestContext { principal, groups, origin, client, asks, denials, .. } = &self.request;
        Asker {
            principal,
            groups,
            host: client.host,
            origin: *origin,
            asks,
            denials: Some(denials),
        }
    }
}
