//! Checks that the APIs of groups have in common.

use super::metadata::NOT_ASKED;
use super::refusal::Refusal;
use crate::acl::{Kind, Operation};
use crate::base::{Need, Needs};
use crate::group::consumer::Refused;
use crate::group::{self, Beat, Groups, Turn};
use crate::metadata::FeatureLevel;
use crate::node::{Node, TurnContext};
use crate::replicas::GroupWriter;
use sordini_wire::error::ErrorCode;
use sordini_wire::primitive::Str;

/// The member epoch of a join.
pub(super) const JOINS: i32 = 0;
/// The longest ID of a share group's member: a UUID with hyphens.
const MEMBER_ID_BYTES_MAX: usize = 36;
const DISK_FULL: &str = "The coordinator's disk is full, and groups have used their part of its \
    reserve. Delete topics or groups, lower retention, or enlarge the disk.";

impl From<group::Refusal> for Refusal {
    fn from(why: group::Refusal) -> Refusal {
        Refusal::bare(why.into())
    }
}

impl From<Refused> for Refusal {
    fn from(Refused { why, words }: Refused) -> Refusal {
        Refusal::new(why.into(), words)
    }
}

/// Whether the client may do this with a group, and the cluster has such groups yet.
pub(super) fn admit(
    node: &Node,
    ctx: &TurnContext<'_>,
    operation: Operation,
    group: &str,
) -> Result<(), Refusal> {
    if !node.rights(ctx).may(operation, Kind::Group, group) {
        return Err(Refusal::bare(ErrorCode::GROUP_AUTHORIZATION_FAILED));
    }
    let level = node.metadata().require_level(FeatureLevel::QUEUES, "a share or streams group");
    level.map_err(|why| Refusal::new(ErrorCode::UNSUPPORTED_VERSION, why))
}

/// The same for an administrator's request, in which an empty ID is invalid.
pub(super) fn admit_named(
    node: &Node,
    ctx: &TurnContext<'_>,
    operation: Operation,
    group: &str,
) -> Result<(), Refusal> {
    admit(node, ctx, operation, group)?;
    (!group.is_empty()).then_some(()).ok_or(Refusal::bare(ErrorCode::INVALID_GROUP_ID))
}

/// The same for a heartbeat that names these topics.
pub(super) fn admit_heartbeat(
    node: &Node,
    ctx: &TurnContext<'_>,
    (group, epoch): (&str, i32),
    topics: &mut dyn Iterator<Item = &Str>,
) -> Result<(), Refusal> {
    admit(node, ctx, Operation::Read, group)?;
    check_visible(node, ctx, topics)?;
    if epoch == JOINS { check_space(node, group) } else { Ok(()) }
}

/// Whether a full disk still takes a write of this group.
pub(super) fn check_space(node: &Node, group: &str) -> Result<(), Refusal> {
    let has_space = node.replicas.has_space_for(GroupWriter::NewGroup)
        || node.replicas.has_space_for(GroupWriter::Group)
            && node.coordinators.may_know_group(&node.replicas, group);
    let full = || Refusal::new(ErrorCode::COORDINATOR_NOT_AVAILABLE, DISK_FULL);
    has_space.then_some(()).ok_or_else(full)
}

/// Whether the client may know of all these topics.
pub(super) fn check_visible(
    node: &Node,
    ctx: &TurnContext<'_>,
    mut topics: &mut dyn Iterator<Item = &Str>,
) -> Result<(), Refusal> {
    let rights = node.rights(ctx);
    let is_visible =
        Iterator::all(&mut topics, |topic| rights.may(Operation::Describe, Kind::Topic, topic));
    is_visible.then_some(()).ok_or(Refusal::bare(ErrorCode::TOPIC_AUTHORIZATION_FAILED))
}

pub(super) fn check_member_id(id: &str) -> Result<(), Refusal> {
    let is_valid = !id.trim().is_empty() && id.len() <= MEMBER_ID_BYTES_MAX;
    let why = || Refusal::invalid(format!("MemberId must have 1 to {MEMBER_ID_BYTES_MAX} bytes."));
    is_valid.then_some(()).ok_or_else(why)
}

/// A heartbeat's response, and what it waits for.
pub(super) fn beat<R>(Beat { response, is_news }: Beat<R>, need: Need) -> (Needs, R) {
    (if is_news { need.into() } else { Needs::none() }, response)
}

/// Describes one group, if the client may see it.
pub(super) fn describe<D>(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    (id, needs): (&Str, &mut Needs),
    describe: fn(&Groups, &Turn<'_>, &Str) -> Result<D, Refused>,
) -> Result<D, Refusal> {
    admit_named(node, ctx, Operation::Describe, id)?;
    let (described, need) = node.coordinate(ctx, id, |groups, turn| describe(groups, turn, id))?;
    needs.add([need]);
    Ok(described?)
}

/// The operations that the client may perform on a group, if it has asked.
pub(super) fn operations(node: &Node, ctx: &TurnContext<'_>, group: &str, is_asked: bool) -> i32 {
    if is_asked { node.rights(ctx).operations(Kind::Group, group) } else { NOT_ASKED }
}
