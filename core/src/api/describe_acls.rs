//! DescribeAcls (key 29, versions 1-3): the access control lists that match a filter (KIP-140).
//!
//! 2: flexible. 3: users as resources (KIP-373).
//!
//! Refused: a filter that leaves one of its numbers open (INVALID_REQUEST), and everything where no
//! authorizer is set (SECURITY_DISABLED).
//!
//! A mirror sends its cluster's ID in a tagged field. The entries that this cluster keeps copying
//! from there come back with the same field, so that mirrors in both directions do not echo them.

use super::refusal::Refusal;
use crate::acl::filter::{Filter, pattern_code, permission_code};
use crate::acl::{Acl, Operation, Pattern};
use crate::base::mirror::{from_tags, to_tags};
use crate::metadata::Metadata;
use crate::metadata::draft::Admin;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::error::ErrorCode;
use sordini_wire::message::describe_acls::{
    AclDescription, DescribeAclsRequest, DescribeAclsResource, DescribeAclsResponse,
};
use sordini_wire::primitive::Str;

/// The answer to a request.
pub fn answer(admin: &Admin<'_>, request: &DescribeAclsRequest) -> DescribeAclsResponse {
    match found(admin, request) {
        Ok(found) => {
            let echoes = echoes(admin.metadata(), request);
            let resources = found.into_iter().map(|one| resource(one, &echoes)).collect();
            DescribeAclsResponse { resources, ..DescribeAclsResponse::default() }
        }
        Err(why) => DescribeAclsResponse {
            error_code: why.code.0,
            error_message: why.text(),
            ..DescribeAclsResponse::default()
        },
    }
}

/// The entries that unfinished mirrors have copied from the requester's cluster.
fn echoes<'a>(metadata: &'a Metadata, request: &DescribeAclsRequest) -> BTreeSet<&'a Acl> {
    let Some(id) = from_tags::<String>(&request.unknown_tags) else { return BTreeSet::new() };
    let state = metadata.mirrors();
    let has_copies = |name: &str| metadata.mirrored(name).any(|(_, entry)| entry.phase.is_copy());
    let mirrors = state.mirrors.iter().filter(|(name, mirror)| {
        mirror.cluster_id.as_ref() == Some(&id) && (!mirror.is_paused || has_copies(name))
    });
    let names = Vec::from_iter(mirrors.map(|(name, _)| name));
    state.acls.iter().filter(|(name, _)| names.contains(&name)).map(|(_, acl)| acl).collect()
}

fn found(
    admin: &Admin<'_>,
    request: &DescribeAclsRequest,
) -> Result<BTreeMap<Pattern, Vec<Acl>>, Refusal> {
    permit(admin, Operation::Describe)?;
    let filter = Filter {
        kind: request.resource_type_filter,
        name: request.resource_name_filter.as_deref(),
        pattern: request.pattern_type_filter,
        principal: request.principal_filter.as_deref(),
        host: request.host_filter.as_deref(),
        operation: request.operation,
        permission: request.permission_type,
    };
    if !filter.is_complete() {
        return Err(Refusal::invalid(
            "the filter contains an UNKNOWN value; use a specific value or ANY (1)",
        ));
    }
    let mut found: BTreeMap<Pattern, Vec<Acl>> = BTreeMap::new();
    for acl in admin.metadata().acls().iter().filter(|acl| filter.matches(acl)) {
        found.entry(acl.pattern.clone()).or_default().push(acl);
    }
    Ok(found)
}

/// Whether the asker may see or change access control lists, and there are any to speak of.
pub fn permit(admin: &Admin<'_>, operation: Operation) -> Result<(), Refusal> {
    match admin.config.authorizer {
        None => Err(Refusal::new(ErrorCode::SECURITY_DISABLED, "No Authorizer is configured.")),
        Some(_) => Refusal::unless_cluster(admin.rights(), operation),
    }
}

fn resource((pattern, acls): (Pattern, Vec<Acl>), echoes: &BTreeSet<&Acl>) -> DescribeAclsResource {
    let acl = |acl: Acl| AclDescription {
        unknown_tags: if echoes.contains(&&acl) { to_tags(&true) } else { Default::default() },
        principal: acl.principal.to_string().into(),
        host: acl.grant.host.into(),
        operation: acl.grant.operation as i8,
        permission_type: permission_code(acl.grant.allows),
    };
    DescribeAclsResource {
        resource_type: pattern.kind as i8,
        resource_name: Str::from(pattern.name),
        pattern_type: pattern_code(pattern.is_prefix),
        acls: acls.into_iter().map(acl).collect(),
        ..DescribeAclsResource::default()
    }
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::describe_acls::*;

    pub fn cases() -> Vec<Case> {
        let request = DescribeAclsRequest {
            resource_type_filter: 1,
            resource_name_filter: None,
            pattern_type_filter: 1,
            principal_filter: None,
            host_filter: None,
            operation: 1,
            permission_type: 1,
            ..Default::default()
        };
        vec![case(0, 3, CLUSTER_DENIED, &request)]
    }
}
