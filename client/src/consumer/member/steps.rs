//! The single steps of the protocol, for callers that wait for the coordinator themselves.
//!
//! Pass the errors of these steps to [`GroupMember::state`].

use super::GroupMember;
use crate::consumer::assignor::{ASSIGNORS, Assignment, Assignor, Subscription};
use crate::{Cluster, check_code};
use anyhow::{Context, Result, bail};
use sordini_wire::error::ErrorCode;
use sordini_wire::message::heartbeat::HeartbeatRequest;
use sordini_wire::message::join_group::{
    JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse,
};
use sordini_wire::message::leave_group::{LeaveGroupRequest, MemberIdentity};
use sordini_wire::message::sync_group::{
    SyncGroupRequest, SyncGroupRequestAssignment, SyncGroupResponse,
};
use sordini_wire::primitive::{Bytes, Str};
use sordini_wire::record::group::subscription::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, TopicPartition, read,
};
use sordini_wire::record::write_versioned;
use std::collections::{BTreeMap, BTreeSet};

/// The protocol type.
const CONSUMER: Str = Str::of("consumer");
/// Every client can read version 0 of subscriptions and assignments.
const VERSION: i16 = 0;

impl GroupMember {
    /// The request that joins the next generation.
    pub fn join_request(&self) -> JoinGroupRequest {
        let topics = self.topics.iter().cloned().collect();
        let subscription = ConsumerProtocolSubscription { topics, ..Default::default() };
        let metadata = write_versioned(&subscription, VERSION);
        let protocol = |assignor: Assignor| JoinGroupRequestProtocol {
            name: Str::of(assignor.name()),
            metadata: metadata.clone(),
            ..Default::default()
        };
        JoinGroupRequest {
            group_id: self.group.clone(),
            session_timeout_ms: self.session_ms,
            rebalance_timeout_ms: self.rebalance_ms,
            member_id: self.id.clone(),
            protocol_type: CONSUMER,
            protocols: ASSIGNORS.into_iter().map(protocol).collect(),
            ..Default::default()
        }
    }

    /// Whether the response only assigns a member ID, with which the join must be repeated.
    pub fn accept_id(&mut self, response: &JoinGroupResponse) -> bool {
        let is_new = self.id.is_empty()
            && response.error_code == ErrorCode::MEMBER_ID_REQUIRED.0
            && !response.member_id.is_empty();
        if is_new {
            // The coordinator now knows this ID, so it must be used to leave.
            self.id = response.member_id.detached();
        }
        is_new
    }

    /// Enters the generation, and returns the request that fetches the assignment. The group's
    /// leader computes all assignments first.
    pub fn accept_join(
        &mut self,
        cluster: &mut Cluster,
        joined: JoinGroupResponse,
    ) -> Result<SyncGroupRequest> {
        self.counts.clear();
        check_code(joined.error_code, None, || format!("join the group {}", self.group))?;
        (self.id, self.generation) = (joined.member_id.detached(), joined.generation_id);
        let leads = joined.leader == joined.member_id && !joined.skip_assignment;
        let assignments = if leads { self.assign(cluster, &joined)? } else { Vec::new() };
        Ok(SyncGroupRequest {
            group_id: self.group.clone(),
            generation_id: self.generation,
            member_id: self.id.clone(),
            protocol_type: Some(CONSUMER),
            protocol_name: joined.protocol_name,
            assignments,
            ..Default::default()
        })
    }

    /// This member's assignment.
    pub fn accept_sync(&self, synced: SyncGroupResponse) -> Result<Assignment> {
        check_code(synced.error_code, None, || format!("join the group {}", self.group))?;
        if synced.assignment.is_empty() {
            return Ok(Assignment::new());
        }
        let part: ConsumerProtocolAssignment = read(synced.assignment).with_context(|| {
            format!("cannot decode the assignment from the leader of {}", self.group)
        })?;
        let local = part.assigned_partitions.into_iter();
        let local = local.filter(|part| self.topics.contains(&part.topic));
        Ok(local.map(|part| (part.topic.detached(), part.partitions)).collect())
    }

    /// A heartbeat.
    pub fn heartbeat_request(&self) -> HeartbeatRequest {
        HeartbeatRequest {
            group_id: self.group.clone(),
            generation_id: self.generation,
            member_id: self.id.clone(),
            ..Default::default()
        }
    }

    /// The request that leaves the group.
    pub fn leave_request(&self) -> LeaveGroupRequest {
        LeaveGroupRequest {
            group_id: self.group.clone(),
            members: vec![MemberIdentity { member_id: self.id.clone(), ..Default::default() }],
            member_id: self.id.clone(),
            ..Default::default()
        }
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
}

/// The partition count of each topic; zero for an unknown topic.
pub(super) fn counts(cluster: &mut Cluster, topics: BTreeSet<Str>) -> Result<BTreeMap<Str, i32>> {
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
