//! DescribeAcls (key 29, versions 1-3): the access control lists that match a filter (KIP-140).
//!
//! 2: flexible. 3: users as resources (KIP-373).
//!
//! Refused: a filter that leaves one of its numbers open (INVALID_REQUEST), and everything where no
//! authorizer is set (SECURITY_DISABLED).

use super::refusal::Refusal;
use crate::acl::filter::{Filter, pattern_code, permission_code};
use crate::acl::{Acl, Operation, Pattern};
use crate::metadata::draft::Admin;
use sordini_btree::BTreeMap;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::describe_acls::{
    AclDescription, DescribeAclsRequest, DescribeAclsResource, DescribeAclsResponse,
};
use sordini_wire::primitive::Str;

/// The answer to a request.
pub fn answer(admin: &Admin<'_>, request: &DescribeAclsRequest) -> DescribeAclsResponse {
    match found(admin, request) {
        Ok(found) => DescribeAclsResponse {
            resources: found.into_iter().map(resource).collect(),
            ..DescribeAclsResponse::default()
        },
        Err(why) => DescribeAclsResponse {
            error_code: why.code.0,
            error_message: why.text(),
            ..DescribeAclsResponse::default()
        },
    }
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

fn resource((pattern, acls): (Pattern, Vec<Acl>)) -> DescribeAclsResource {
    let acl = |Acl { principal, grant, .. }: Acl| AclDescription {
        principal: principal.to_string().into(),
        host: grant.host.into(),
        operation: grant.operation as i8,
        permission_type: permission_code(grant.allows),
        ..AclDescription::default()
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
