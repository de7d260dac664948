//! The context of one step, and of the request that it serves.

use super::confirming::LeaderRead;
use crate::acl::{Asker, Asks, Denials};
use crate::auth::Principal;
use crate::base::ListenerId;
use crate::group::Client;
use crate::seam::{DiskOp, Fact, Job};
use sordini_log::Now;

/// What a step lends to whatever it calls.
pub struct TurnContext<'a> {
    /// Time and free disk space.
    pub now: Now,
    /// Operations for the disk.
    pub disk: &'a mut Vec<DiskOp>,
    /// Work for others.
    pub jobs: &'a mut Vec<Job>,
    /// What happened, for whoever watches.
    pub facts: &'a mut Vec<Fact>,
    /// How long the request at hand has waited for room, ms; 0 if it did not.
    pub stalled_ms: u64,
    /// Bytes of the request at hand.
    pub request_bytes: usize,
    /// Who sent the request at hand.
    pub client: Client,
    /// In whose name.
    pub principal: Principal,
    /// What its API asks for; nothing where the broker itself is at work.
    pub asks: Asks,
    /// What its ACL checks have denied.
    pub denials: Denials,
    /// Whether its connection has waited for a quota since its last Fetch.
    pub has_waited: bool,
    /// Where it came in.
    pub listener: ListenerId,
    /// Leader state that it has read, to be confirmed before the response leaves.
    pub reads: Vec<LeaderRead>,
}

impl TurnContext<'_> {
    /// Who sent the request at hand.
    pub fn asker(&self) -> Asker<'_> {
        let denials = Some(&self.denials);
        Asker { principal: &self.principal, host: self.client.host, asks: self.asks, denials }
    }
}
