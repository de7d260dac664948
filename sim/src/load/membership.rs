//! What a group member knows of its membership, and the causes for which it may be evicted.

use super::{Asked, ClientContext, wire};
use crate::failure::Failure;
use crate::heap::{MS, Nanos};
use crate::ledger::members::Heartbeat;
use crate::scenario::{BadInput, Parameter, Params};
use sordini_wire::error::ErrorCode;
use sordini_wire::message::Message;
use sordini_wire::primitive::Reader;

/// How long a member that has left stays away at most.
pub const AWAY_MAX: Nanos = 150 * MS;

/// The parameter of [`Losses`].
pub const LOSES: Parameter =
    ("loses", "0", "percentage of joins and assignments whose response is lost");

/// Responses that a member drops with its connection. Network faults seldom hit the few that change
/// an assignment.
#[derive(Clone, Copy, Debug, Default)]
pub struct Losses(u64);

impl Losses {
    pub fn read(params: &Params<'_>) -> Result<Losses, BadInput> {
        Ok(Losses(params.number("loses", 0..91)?.unwrap_or(0)))
    }

    /// Whether this response is an `M` that `matters`, and is lost. The load must then give up its
    /// connection.
    pub fn hit<M: Message + 'static>(
        self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        body: &mut Reader,
        matters: fn(M) -> bool,
    ) -> Result<bool, Failure> {
        if asked.key != M::API_KEY || !ctx.happens(self.0) {
            return Ok(false);
        }
        let mut rest = body.clone();
        let is_lost = matters(wire::decoded(&mut rest, asked.version)?);
        if is_lost {
            *body = rest;
        }
        Ok(is_lost)
    }
}

/// The parameter of members that can do without faults of their own.
pub const STEADY: Parameter =
    ("steady", "false", "never crash, pause or stall, acknowledge at once, and seldom leave");

/// The parameter of [`Stalls`].
pub const STALLS: Parameter =
    ("stalls", "0", "percentage of operations after which only heartbeats go on for a while");

/// An application that does not poll for about its rebalance timeout. Its client still sends
/// heartbeats, but commits, revokes and rejoins only afterwards.
#[derive(Clone, Copy, Debug, Default)]
pub struct Stalls {
    percent: u64,
    until: Nanos,
}

impl Stalls {
    pub fn read(params: &Params<'_>) -> Result<Stalls, BadInput> {
        Ok(Stalls { percent: params.number("stalls", 0..101)?.unwrap_or(0), until: 0 })
    }

    /// An operation begins. Returns whether it must be a heartbeat.
    pub fn sample(&mut self, ctx: &mut ClientContext<'_>, timeout_ms: u64) -> bool {
        if !self.lasts(ctx.now) && ctx.happens(self.percent) {
            self.until = ctx.now + (timeout_ms / 2 + ctx.chance.below(timeout_ms + 1)) * MS;
        }
        self.lasts(ctx.now)
    }

    pub fn lasts(&self, now: Nanos) -> bool {
        now < self.until
    }
}

/// The membership of one member ID.
#[derive(Clone, Debug, Default)]
pub struct Membership {
    /// No timeout that could evict the member began before then. `None` until it joins.
    anchor: Option<Nanos>,
    /// Since when the coordinator's log has the member.
    stored: Option<Nanos>,
    /// Since when it has provably been a member, and when that was last confirmed.
    proof: Option<(Nanos, Nanos)>,
    /// When it first asked to join.
    joined: Nanos,
    /// Whether a request went unanswered.
    pub has_lost: bool,
    /// Whether that was a join, which may still arrive and give up the member's partitions.
    pub has_lost_join: bool,
    /// Whether it has asked to leave.
    pub has_left: bool,
    /// Whether a description has shown it with something that it was not told.
    pub is_uninformed: bool,
    /// When its last heartbeat was sent, and the epoch then. `None` after a lost connection.
    last_beat: Option<(Nanos, i32)>,
}

impl Membership {
    /// A join is sent.
    pub fn join(&mut self, now: Nanos) {
        if self.anchor.is_none() {
            (self.anchor, self.joined) = (Some(now), now);
        }
    }

    /// The member will join again with the same ID.
    pub fn restart(&mut self) {
        (self.anchor, self.stored, self.proof) = (None, None, None);
        self.disconnect();
    }

    /// Its connection is gone.
    pub fn disconnect(&mut self) {
        self.last_beat = None;
    }

    /// A heartbeat has succeeded. `is_idle` if the member owed nothing, and its assignment stays.
    pub fn beat(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        (group, epoch): (u32, i32),
        is_idle: bool,
    ) {
        let (last, failover_at) =
            (self.last_beat.replace((asked.at, epoch)), ctx.ledger.causes.failover_at);
        let is_idle = is_idle && last.is_some_and(|(at, last)| failover_at < at && last == epoch);
        self.is_uninformed &= is_idle;
        let (client, within, is_uninformed) = (ctx.client, (asked.at, ctx.now), self.is_uninformed);
        let beat = Heartbeat { group, client, within, epoch, is_idle, is_uninformed };
        ctx.ledger.groups.members.heartbeats.push(beat);
    }

    /// Why the member's epoch may be fenced. One lost response or several are no cause if the
    /// heartbeat `has_report` of what it owns, unless a delayed request has changed the epoch too.
    pub fn fencing_cause(&self, ctx: &ClientContext<'_>, has_report: bool) -> Option<&'static str> {
        let may_be_delayed = self.has_lost_join || ctx.ledger.causes.failover_at >= self.joined;
        let follows_loss = self.last_beat.is_none() && !has_report;
        (self.has_lost && (may_be_delayed || follows_loss))
            .then_some("a fenced epoch after a lost response")
    }

    /// A heartbeat has succeeded, and the coordinator waits for nothing else from the member.
    pub fn renew(&mut self, asked: &Asked) {
        self.anchor = Some(asked.at);
    }

    /// A request has succeeded that only a stored member can make.
    pub fn confirm(&mut self, ctx: &mut ClientContext<'_>, asked: &Asked, group: u32, id: &str) {
        self.stored.get_or_insert(ctx.now);
        let since = self.proof.map_or(ctx.now, |(since, _)| since);
        self.proof = Some((since, asked.at));
        ctx.ledger.groups.members.prove(group, ctx.client, id, (since, asked.at));
    }

    /// As in Kafka, a classic member's eviction is stored only with the next generation. So a
    /// member whose timeout passed before a failover may have been absent, and be a member again.
    /// A group with both protocols takes any member ID back, at any time.
    pub fn allow_undone_eviction(
        &mut self,
        ctx: &mut ClientContext<'_>,
        timeout_ms: u64,
        is_mixed: bool,
    ) {
        let undone_at = if is_mixed { ctx.now } else { ctx.ledger.causes.failover_at };
        let may_be_undone = self.proof.is_some_and(|(_, confirmed)| confirmed < undone_at)
            && self.safe_until(ctx, timeout_ms) <= undone_at;
        if ctx.ledger.tolerates("an eviction that may have been undone", may_be_undone) {
            self.proof = None;
        }
    }

    /// No timeout of `timeout_ms` or more can evict the member before then.
    pub fn safe_until(&self, ctx: &ClientContext<'_>, timeout_ms: u64) -> Nanos {
        self.anchor.map_or(0, |anchor| anchor + ctx.ledger.soonest(timeout_ms))
    }

    /// Until when nobody else may be given the member's partitions.
    pub fn lease(&self, ctx: &ClientContext<'_>, timeout_ms: u64) -> Nanos {
        if self.has_lost_join { 0 } else { self.safe_until(ctx, timeout_ms) }
    }

    /// The member is unknown or fenced, which needs a cause; the workload may know an `other`.
    pub fn evicted(
        &self,
        ctx: &mut ClientContext<'_>,
        (asked, code): (&Asked, i16),
        (group, timeout_ms): (u32, u64),
        other: impl FnOnce(&mut ClientContext<'_>) -> Option<&'static str>,
    ) -> Result<(), Failure> {
        let (groups, failover_at) = (&ctx.ledger.groups, ctx.ledger.causes.failover_at);
        let is_failover = failover_at >= self.joined || !ctx.ledger.causes.stopping.is_empty();
        let may_forget = self.has_lost || is_failover || groups.may_restart(group);
        let cause = if ctx.now >= self.safe_until(ctx, timeout_ms) {
            Some("eviction after a session or rebalance timeout")
        } else if self.has_left {
            Some("eviction after a repeated leave")
        } else if self.stored.is_none() && may_forget {
            Some("eviction of a member that was not stored yet")
        } else if groups.is_damaged(group) {
            Some("eviction by a coordinator whose log is corrupt")
        } else {
            other(ctx)
        };
        let Some(cause) = cause else {
            let (client, code) = (ctx.client, ErrorCode(code));
            let what =
                format!("client {client} got {code} for {asked:?} without a cause: {self:?}");
            return Err(Failure::new("groups", what));
        };
        ctx.ledger.tolerates(cause, true);
        Ok(())
    }
}
