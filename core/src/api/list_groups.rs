//! ListGroups (key 16, versions 0-5): the groups that this broker coordinates.
//!
//! 3: flexible. 4: only those in certain states (KIP-518). 5: only those of certain types
//! (KIP-848). Words are compared without regard to their case, and one that means nothing fits no
//! group.
//!
//! While the log of some groups is being read the answer is COORDINATOR_LOAD_IN_PROGRESS, with
//! those that are known.

use super::Stop;
use crate::acl::{Kind, Operation};
use crate::base::Call;
use crate::base::store_status::Tagged;
pub use crate::coordinator::coverage::Coverage;
use crate::group::describe::Listed;
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_btree::BTreeSet;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::list_groups::{ListGroupsRequest, ListGroupsResponse, ListedGroup};
use sordini_wire::primitive::Str;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    _: Call,
    request: ListGroupsRequest,
) -> Result<Served, Stop> {
    let lowercase = |filter: &[Str]| filter.iter().map(|word| word.to_ascii_lowercase()).collect();
    let (states, types) = (lowercase(&request.states_filter), lowercase(&request.types_filter));
    let wanted = |filter: &BTreeSet<String>, word: &str| {
        filter.is_empty() || filter.contains(&word.to_ascii_lowercase())
    };
    let (listed, needs, complete) = node.coordinators.list_groups(&node.replicas, ctx);
    let rights = node.rights(ctx).quiet();
    let may_see_all = rights.may_cluster(Operation::Describe);
    let fits = |group: &Listed| {
        (may_see_all || rights.may(Operation::Describe, Kind::Group, &group.id))
            && wanted(&states, group.state)
            && wanted(&types, group.kind)
    };
    let group = |group: Listed| ListedGroup {
        group_id: group.id,
        protocol_type: group.protocol_type,
        group_state: Str::of(group.state),
        group_type: Str::of(group.kind),
        ..ListedGroup::default()
    };
    let code = match complete {
        true => ErrorCode::NONE,
        false => ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
    };
    let coverage = <()>::from_tags(&request.unknown_tags)
        .map(|()| Coverage::of_groups(&node.coordinators, &node.replicas).to_tags());
    let answer = ListGroupsResponse {
        unknown_tags: coverage.unwrap_or_default(),
        error_code: code.0,
        groups: listed.into_iter().filter(fits).map(group).collect(),
        ..ListGroupsResponse::default()
    };
    Ok(Served::after(needs, answer))
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::list_groups::*;

    pub fn cases() -> Vec<Case> {
        vec![case(0, 5, Denial::Nothing(GROUP), &ListGroupsRequest::default())]
    }
}
