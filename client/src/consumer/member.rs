//! Consumer group membership with the classic rebalance protocol.
//!
//! The protocol type and assignors are those of Kafka's clients, so they can share a group. A
//! rebalance or an expired session is not an error: it yields [`MemberState::MustRejoin`].

mod steps;

use super::assignor::{ASSIGNORS, Assignment, Assignor};
use crate::RETRY_BACKOFF;
use crate::Request;
use crate::group_offsets::commit_request;
use crate::is_retriable;
use crate::{BrokerError, Cluster, check_code};
use anyhow::{Result, ensure};
use sordini_wire::error::ErrorCode;
use sordini_wire::message::leave_group::LeaveGroupResponse;
use sordini_wire::message::offset_commit::{OffsetCommitRequest, OffsetCommitResponse};
use sordini_wire::primitive::Str;
use std::collections::{BTreeMap, BTreeSet};
use std::thread::sleep;
use std::time::{Duration, Instant};
use steps::counts;

/// The default `session.timeout.ms`.
const SESSION_MS: i32 = 45_000;
/// The default rebalance timeout.
const REBALANCE_MS: i32 = 60_000;
/// Other members may take their own rebalance timeout to join, five minutes in most clients.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10 * 60);
/// How often a pending join checks for cancellation.
const CANCEL_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The last OffsetCommit version that uses topic names instead of IDs.
const BY_NAME: i16 = 9;

/// Whether a member's assignment is still valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberState {
    /// The assignment is valid.
    Stable,
    /// The group is rebalancing or has removed the member; call [`GroupMember::join`].
    MustRejoin,
}

/// A member of a consumer group. Pass its assignment to a [`Consumer`](super::Consumer), and call
/// [`GroupMember::heartbeat`] every few seconds.
#[derive(Clone, Debug)]
pub struct GroupMember {
    group: Str,
    topics: BTreeSet<Str>,
    /// The member ID; empty until the coordinator assigns one.
    id: Str,
    generation: i32,
    /// The coordinator's node ID, if known.
    node: Option<i32>,
    /// Partition counts at the time this member computed the assignment; empty unless it leads.
    counts: BTreeMap<Str, i32>,
    /// How long retriable errors are retried.
    wait: Duration,
    /// The session timeout.
    session_ms: i32,
    /// The rebalance timeout.
    rebalance_ms: i32,
    /// When [`GroupMember::join`] stops waiting for the other members.
    until: Option<Instant>,
}

impl GroupMember {
    /// A member that has not joined yet. Retriable errors are retried for up to `wait`.
    pub fn new(group: Str, topics: BTreeSet<Str>, wait: Duration) -> GroupMember {
        GroupMember {
            group,
            topics,
            id: Str::EMPTY,
            generation: -1,
            node: None,
            counts: BTreeMap::new(),
            wait,
            session_ms: SESSION_MS,
            rebalance_ms: REBALANCE_MS,
            until: None,
        }
    }

    /// Sets how long the group waits for this member to rejoin during a rebalance.
    pub fn with_rebalance_timeout_ms(self, rebalance_ms: i32) -> GroupMember {
        GroupMember { rebalance_ms, ..self }
    }

    /// Sets how long the group keeps this member without a heartbeat.
    pub fn with_session_timeout_ms(self, session_ms: i32) -> GroupMember {
        GroupMember { session_ms, ..self }
    }

    /// Changes the subscription, from the next join on.
    pub fn set_topics(&mut self, topics: BTreeSet<Str>) {
        self.topics = topics;
    }

    /// The member ID, which is empty before the first join, and the generation that it joined last.
    pub fn identity(&self) -> (Str, i32) {
        (self.id.clone(), self.generation)
    }

    /// Makes [`GroupMember::join`] return at `until`; it can then be called again.
    pub fn set_join_deadline(&mut self, until: Instant) {
        self.until = Some(until);
    }

    /// The group ID.
    pub fn group(&self) -> &Str {
        &self.group
    }

    /// Joins the next generation and returns the assignment, or `None` after cancellation or the
    /// join deadline.
    pub fn join(&mut self, cluster: &mut Cluster) -> Result<Option<Assignment>> {
        loop {
            let error = match self.join_once(cluster) {
                Ok(done) => return Ok(done),
                Err(error) => error,
            };
            match self.state(Err(error))? {
                MemberState::Stable => unreachable!("an error is no success"),
                MemberState::MustRejoin if should_stop(cluster, self.until) => return Ok(None),
                MemberState::MustRejoin => {}
            }
        }
    }

    /// One attempt to join.
    fn join_once(&mut self, cluster: &mut Cluster) -> Result<Option<Assignment>> {
        self.counts.clear();
        let joined = loop {
            let request = self.join_request();
            let result =
                self.call_during_rebalance(cluster, &request, |response| response.error_code)?;
            let Some(response) = result else { return Ok(None) };
            if !self.accept_id(&response) {
                break response;
            }
        };
        let request = self.accept_join(cluster, joined)?;
        let result =
            self.call_during_rebalance(cluster, &request, |response| response.error_code)?;
        result.map(|synced| self.accept_sync(synced)).transpose()
    }

    /// Whether partition counts have changed since this member, as leader, assigned them.
    pub fn is_outdated(&self, cluster: &mut Cluster) -> Result<bool> {
        let topics = self.counts.keys().cloned().collect();
        Ok(!self.counts.is_empty() && counts(cluster, topics)? != self.counts)
    }

    /// Sends a heartbeat.
    pub fn heartbeat(&mut self, cluster: &mut Cluster) -> Result<MemberState> {
        let request = self.heartbeat_request();
        let ask = |cluster: &mut Cluster, node| cluster.broker(node)?.call(&request);
        let code = self.call_coordinator(cluster, ask, |response| response.error_code)?.error_code;
        self.state(check_code(code, None, || {
            format!("send a heartbeat to the group {}", self.group)
        }))
    }

    /// Commits offsets of its partitions.
    pub fn commit(
        &mut self,
        cluster: &mut Cluster,
        offsets: &BTreeMap<(Str, i32), i64>,
    ) -> Result<MemberState> {
        let request = OffsetCommitRequest {
            generation_id_or_member_epoch: self.generation,
            member_id: self.id.clone(),
            ..commit_request(&self.group, offsets)
        };
        let ask = |cluster: &mut Cluster, node| {
            let link = cluster.broker(node)?;
            link.call_at(&request, link.version::<OffsetCommitRequest>(BY_NAME)?)
        };
        let first = |response: &OffsetCommitResponse| {
            let mut codes =
                response.topics.iter().flat_map(|t| &t.partitions).map(|p| p.error_code);
            codes.find(|code| *code != 0).unwrap_or(0)
        };
        let code = first(&self.call_coordinator(cluster, ask, first)?);
        let what = || format!("commit offsets of the group {}", self.group);
        let done = check_code(code, None, what);
        self.state(done)
    }

    /// Leaves the group, so that it rebalances without waiting for the session timeout.
    pub fn leave(&mut self, cluster: &mut Cluster) -> Result<()> {
        if self.id.is_empty() {
            return Ok(());
        }
        let request = self.leave_request();
        let id = std::mem::take(&mut self.id);
        let ask = |cluster: &mut Cluster, node| cluster.broker(node)?.call(&request);
        // An unknown member has already left.
        let first = |response: &LeaveGroupResponse| {
            let codes = response.members.iter().map(|member| member.error_code);
            let mut codes = std::iter::once(response.error_code).chain(codes);
            codes.find(|code| ![0, ErrorCode::UNKNOWN_MEMBER_ID.0].contains(code)).unwrap_or(0)
        };
        // After a disconnect, the call can be repeated.
        let response = self.call_coordinator(cluster, ask, first).inspect_err(|_| self.id = id)?;
        check_code(first(&response), None, || format!("leave the group {}", self.group))
    }

    /// Sends a request that blocks until the rebalance completes. `None` after cancellation or the
    /// join deadline.
    fn call_during_rebalance<R: Request>(
        &mut self,
        cluster: &mut Cluster,
        request: &R,
        code: impl Fn(&R::Response) -> i16,
    ) -> Result<Option<R::Response>> {
        let until = self.until;
        let ask = |cluster: &mut Cluster, node| {
            let started = Instant::now();
            let link = cluster.broker(node)?;
            let handle = link.send(request, link.version::<R>(i16::MAX)?)?;
            while !cluster.broker(node)?.has_response(CANCEL_POLL_INTERVAL)? {
                if should_stop(cluster, until) {
                    cluster.disconnect(node);
                    return Ok(None);
                }
                let minutes = JOIN_TIMEOUT.as_secs() / 60;
                ensure!(
                    started.elapsed() < JOIN_TIMEOUT,
                    "no response to {} for {minutes} minutes",
                    R::NAME
                );
            }
            cluster.broker(node)?.receive::<R>(handle).map(Some)
        };
        self.call_coordinator(cluster, ask, |response| response.as_ref().map_or(0, &code))
    }

    /// Calls the coordinator, finding it again and retrying after retriable errors.
    fn call_coordinator<T>(
        &mut self,
        cluster: &mut Cluster,
        mut ask: impl FnMut(&mut Cluster, i32) -> Result<T>,
        code: impl Fn(&T) -> i16,
    ) -> Result<T> {
        let started = Instant::now();
        loop {
            // After an error, the coordinator is looked up again.
            let node = match self.node.take() {
                Some(node) => Ok(node),
                None => cluster.coordinator(&self.group),
            };
            let result = node.and_then(|node| Ok((node, ask(cluster, node)?)));
            let may_pass = match &result {
                Ok((_, response)) => ErrorCode(code(response)).is_retriable(),
                Err(error) => is_retriable(error),
            };
            if !may_pass || started.elapsed() >= self.wait {
                let (node, response) = result?;
                self.node = Some(node);
                return Ok(response);
            }
            sleep(RETRY_BACKOFF);
        }
    }

    /// Maps the errors that call for a new join to a state, and returns the others.
    pub fn state(&mut self, done: Result<()>) -> Result<MemberState> {
        let Err(error) = done else { return Ok(MemberState::Stable) };
        match error.downcast_ref::<BrokerError>().map(|error| error.code) {
            Some(ErrorCode::REBALANCE_IN_PROGRESS | ErrorCode::ILLEGAL_GENERATION) => {}
            Some(ErrorCode::UNKNOWN_MEMBER_ID) => self.id = Str::EMPTY,
            Some(ErrorCode::INCONSISTENT_GROUP_PROTOCOL) => {
                let names = ASSIGNORS.map(Assignor::name).join(" nor ");
                return Err(error.context(format!(
                    "the members of {} support neither {names} as assignor, or it is a share or \
                     streams group; use another group, or add one of these to their \
                     partition.assignment.strategy",
                    self.group
                )));
            }
            _ => return Err(error),
        }
        Ok(MemberState::MustRejoin)
    }
}

/// Whether to stop waiting for a rebalance.
fn should_stop(cluster: &Cluster, until: Option<Instant>) -> bool {
    cluster.is_cancelled() || until.is_some_and(|until| until <= Instant::now())
}
