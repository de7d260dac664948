//! Consumer group membership with the classic rebalance protocol.
//!
//! The protocol type and assignors are those of Kafka's clients, so they can share a group. A
//! rebalance or an expired session is not an error: it yields [`MemberState::MustRejoin`].

use super::assignor::{ASSIGNORS, Assignment, Assignor, Subscription};
use crate::RETRY_BACKOFF;
use crate::Request;
use crate::group_offsets::commit_request;
use crate::is_retriable;
use crate::{BrokerError, Cluster, check_code};
use anyhow::{Context, Result, bail, ensure};
use sordini_wire::error::ErrorCode;
use sordini_wire::message::heartbeat::HeartbeatRequest;
use sordini_wire::message::join_group::{
    JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse,
};
use sordini_wire::message::leave_group::{LeaveGroupRequest, LeaveGroupResponse, MemberIdentity};
use sordini_wire::message::offset_commit::{OffsetCommitRequest, OffsetCommitResponse};
use sordini_wire::message::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use sordini_wire::primitive::{Bytes, Str};
use sordini_wire::record::group::subscription::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, TopicPartition, read,
};
use sordini_wire::record::write_versioned;
use std::collections::{BTreeMap, BTreeSet};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// `session.timeout.ms`.
const SESSION_MS: i32 = 45_000;
/// The default rebalance timeout.
const REBALANCE_MS: i32 = 60_000;
/// Other members may take their own rebalance timeout to join, five minutes in most clients.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10 * 60);
/// How often a pending join checks for cancellation.
const CANCEL_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The protocol type.
const CONSUMER: Str = Str::of("consumer");
/// Every client can read version 0 of subscriptions and assignments.
const VERSION: i16 = 0;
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
#[derive(Debug)]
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
            rebalance_ms: REBALANCE_MS,
            until: None,
        }
    }

    /// Sets how long the group waits for this member to rejoin during a rebalance.
    pub fn with_rebalance_timeout_ms(self, rebalance_ms: i32) -> GroupMember {
        GroupMember { rebalance_ms, ..self }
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
        let topics = self.topics.iter().cloned().collect();
        let subscription = ConsumerProtocolSubscription { topics, ..Default::default() };
        let metadata = write_versioned(&subscription, VERSION);
        let protocol = |assignor: Assignor| JoinGroupRequestProtocol {
            name: Str::of(assignor.name()),
            metadata: metadata.clone(),
            ..Default::default()
        };
        let request = JoinGroupRequest {
            group_id: self.group.clone(),
            session_timeout_ms: SESSION_MS,
            rebalance_timeout_ms: self.rebalance_ms,
            member_id: self.id.clone(),
            protocol_type: CONSUMER,
            protocols: ASSIGNORS.into_iter().map(protocol).collect(),
            ..Default::default()
        };
        let result =
            self.call_during_rebalance(cluster, &request, |response| response.error_code)?;
        let Some(mut joined) = result else { return Ok(None) };
        if joined.error_code == ErrorCode::MEMBER_ID_REQUIRED.0 {
            let member_id = joined.member_id.detached();
            // The coordinator now knows this ID, so it must be used to leave.
            self.id = member_id.clone();
            let request = JoinGroupRequest { member_id, ..request };
            let result =
                self.call_during_rebalance(cluster, &request, |response| response.error_code)?;
            let Some(response) = result else { return Ok(None) };
            joined = response;
        }
        check_code(joined.error_code, None, || format!("join the group {}", self.group))?;
        (self.id, self.generation) = (joined.member_id.detached(), joined.generation_id);
        let leads = joined.leader == joined.member_id && !joined.skip_assignment;
        let assignments = if leads { self.assign(cluster, &joined)? } else { Vec::new() };
        let request = SyncGroupRequest {
            group_id: self.group.clone(),
            generation_id: self.generation,
            member_id: self.id.clone(),
            protocol_type: Some(CONSUMER),
            protocol_name: joined.protocol_name,
            assignments,
            ..Default::default()
        };
        let result =
            self.call_during_rebalance(cluster, &request, |response| response.error_code)?;
        let Some(synced) = result else { return Ok(None) };
        check_code(synced.error_code, None, || format!("join the group {}", self.group))?;
        if synced.assignment.is_empty() {
            return Ok(Some(Assignment::new()));
        }
        let part: ConsumerProtocolAssignment = read(synced.assignment).with_context(|| {
            format!("cannot decode the assignment from the leader of {}", self.group)
        })?;
        let local = part.assigned_partitions.into_iter();
        let local = local.filter(|part| self.topics.contains(&part.topic));
        Ok(Some(local.map(|part| (part.topic.detached(), part.partitions)).collect()))
    }

    /// Computes the assignment as the group's leader.
    fn assign(
        &mut self,
        cluster: &mut Cluster,
        joined: &JoinGroupResponse,
    ) -> Result<Vec<SyncGroupRequestAssignment>> {
        let name = joined.protocol_name.as_deref().unwrap_or_default();
        let Some(assignor) = ASSIGNORS.into_iter().find(|assignor| assignor.name() == name) else {
            bail!(
                "the group {} selected the assignor {name:?}, which this member did not offer",
                self.group
            );
        };
        let mut members = Vec::with_capacity(joined.members.len());
        for member in &joined.members {
            let wanted = read::<ConsumerProtocolSubscription>(member.metadata.clone());
            let wanted = wanted.with_context(|| {
                format!(
                    "cannot decode the subscription of member {} of {}",
                    member.member_id, self.group
                )
            })?;
            members.push(Subscription {
                id: member.member_id.clone(),
                instance: member.group_instance_id.clone(),
                topics: wanted.topics.into_iter().collect(),
            });
        }
        let topics = members.iter().flat_map(|member| member.topics.iter().cloned()).collect();
        self.counts = counts(cluster, topics)?;
        let parts = assignor.assign(members, &self.counts);
        let part = |(member_id, part): (Str, Assignment)| SyncGroupRequestAssignment {
            member_id,
            assignment: encode_assignment(part),
            ..Default::default()
        };
        Ok(parts.into_iter().map(part).collect())
    }

    /// Whether partition counts have changed since this member, as leader, assigned them.
    pub fn is_outdated(&self, cluster: &mut Cluster) -> Result<bool> {
        let topics = self.counts.keys().cloned().collect();
        Ok(!self.counts.is_empty() && counts(cluster, topics)? != self.counts)
    }

    /// Sends a heartbeat.
    pub fn heartbeat(&mut self, cluster: &mut Cluster) -> Result<MemberState> {
        let request = HeartbeatRequest {
            group_id: self.group.clone(),
            generation_id: self.generation,
            member_id: self.id.clone(),
            ..Default::default()
        };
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
        let member_id = std::mem::take(&mut self.id);
        let identity = MemberIdentity { member_id: member_id.clone(), ..Default::default() };
        let request = LeaveGroupRequest {
            group_id: self.group.clone(),
            members: vec![identity],
            member_id,
            ..Default::default()
        };
        let ask = |cluster: &mut Cluster, node| cluster.broker(node)?.call(&request);
        // An unknown member has already left.
        let first = |response: &LeaveGroupResponse| {
            let codes = response.members.iter().map(|member| member.error_code);
            let mut codes = std::iter::once(response.error_code).chain(codes);
            codes.find(|code| ![0, ErrorCode::UNKNOWN_MEMBER_ID.0].contains(code)).unwrap_or(0)
        };
        let code = first(&self.call_coordinator(cluster, ask, first)?);
        check_code(code, None, || format!("leave the group {}", self.group))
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

    /// Maps rebalance errors to a state.
    fn state(&mut self, done: Result<()>) -> Result<MemberState> {
        let Err(error) = done else { return Ok(MemberState::Stable) };
        match error.downcast_ref::<BrokerError>().map(|error| error.code) {
            Some(ErrorCode::REBALANCE_IN_PROGRESS | ErrorCode::ILLEGAL_GENERATION) => {}
            Some(ErrorCode::UNKNOWN_MEMBER_ID) => self.id = Str::EMPTY,
            Some(ErrorCode::INCONSISTENT_GROUP_PROTOCOL) => {
                let names = ASSIGNORS.map(Assignor::name).join(" nor ");
                return Err(error.context(format!(
                    "the members of {} support neither {names} as assignor; use another group, or \
                     add one of these to their partition.assignment.strategy",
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

/// The partition count of each topic; zero for an unknown topic.
fn counts(cluster: &mut Cluster, topics: BTreeSet<Str>) -> Result<BTreeMap<Str, i32>> {
    let found = cluster.metadata(Some(topics.into_iter().collect()), false)?.topics.into_iter();
    let count = |topic: &[_]| topic.len() as i32;
    Ok(found.map(|t| (t.name.unwrap_or_default().detached(), count(&t.partitions))).collect())
}

fn encode_assignment(part: Assignment) -> Bytes {
    let topic = |(topic, partitions)| TopicPartition { topic, partitions, ..Default::default() };
    let assigned_partitions = part.into_iter().map(topic).collect();
    let assignment = ConsumerProtocolAssignment { assigned_partitions, ..Default::default() };
    write_versioned(&assignment, VERSION)
}
