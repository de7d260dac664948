//! CreateAcls (key 30, versions 1-3): new entries of access control lists (KIP-140).
//!
//! 2: flexible. 3: users as resources (KIP-373).
//!
//! An entry that is there already succeeds. Refused per entry: a number or a principal that is
//! none, an empty name, a cluster of another name (INVALID_REQUEST), more than one batch of the
//! metadata holds (POLICY_VIOLATION); and everything without an authorizer (SECURITY_DISABLED).
//! Also refused: a malformed subnet, a deny entry that matches no request (INVALID_REQUEST), and a
//! subnet below its feature level (UNSUPPORTED_VERSION, KIP-1276).

use super::describe_acls::permit;
use super::refusal::Refusal;
use crate::acl::filter::{allows, is_prefix};
use crate::acl::{Acl, CLUSTER, Flaw, Grant, Kind, Operation, Pattern};
use crate::auth::Principal;
use crate::metadata::MetadataRecord;
use crate::metadata::draft::Admin;
use crate::metadata::settings::AlterError;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::create_acls::{
    AclCreation, AclCreationResult, CreateAclsRequest, CreateAclsResponse,
};
use sordini_wire::primitive::Str;

/// The answer to a request.
pub fn answer(admin: &mut Admin<'_>, request: &CreateAclsRequest) -> CreateAclsResponse {
    // Only once, or the first entries could lock the client out of the others.
    let permitted = permit(admin, Operation::Alter);
    let mut result = |asked: &AclCreation| {
        let done = permitted.clone().and_then(|()| create(admin, asked));
        AclCreationResult {
            error_code: done.as_ref().map_or_else(|why| why.code.0, |()| 0),
            error_message: Some(done.err().and_then(|why| why.text()).unwrap_or(Str::EMPTY)),
            ..AclCreationResult::default()
        }
    };
    let results = request.creations.iter().map(&mut result).collect();
    CreateAclsResponse { results, ..CreateAclsResponse::default() }
}

fn create(admin: &mut Admin<'_>, asked: &AclCreation) -> Result<(), Refusal> {
    let acl = acl(asked)?;
    if admin.metadata().acls().contains(&acl) {
        return Ok(());
    }
    if let Some(flaw) = acl.refusal(admin.metadata().feature_level()) {
        let code = match flaw {
            Flaw::Level => ErrorCode::UNSUPPORTED_VERSION,
            _ => ErrorCode::INVALID_REQUEST,
        };
        return Err(Refusal::new(code, format!("the ACL would match no request: {flaw}")));
    }
    check_room(admin, &[&acl])?;
    admin.draft.put(MetadataRecord::AclAdded { acl });
    Ok(())
}

/// Whether another record about each of these entries fits the batch.
pub fn check_room(admin: &Admin<'_>, acls: &[&Acl]) -> Result<(), Refusal> {
    let bytes = |Acl { principal, pattern, grant }: &Acl| {
        principal.kind.len() + principal.name.len() + pattern.name.len() + grant.host.len()
    };
    match admin.draft.has_room(acls.len(), acls.iter().map(|acl| bytes(acl)).sum()) {
        true => Ok(()),
        false => Err(AlterError::TooMuch.into()),
    }
}

/// The entry that is asked for.
pub fn acl(asked: &AclCreation) -> Result<Acl, Refusal> {
    let wrong = |what: &str, code: i8| Refusal::invalid(format!("Invalid {what} {code}"));
    let (kind, operation) = (asked.resource_type, asked.operation);
    let (pattern, permission) = (asked.resource_pattern_type, asked.permission_type);
    let name = asked.resource_name.to_string();
    let kind = Kind::from_code(kind).ok_or_else(|| wrong("resourceType", kind))?;
    if kind == Kind::Cluster && name != CLUSTER {
        let words = format!("The only valid name for the CLUSTER resource is {CLUSTER}");
        return Err(Refusal::invalid(words));
    }
    if name.is_empty() {
        return Err(Refusal::invalid("Invalid empty resource name"));
    }
    let is_prefix = is_prefix(pattern).ok_or_else(|| wrong("patternType", pattern))?;
    let operation = Operation::from_code(operation).ok_or_else(|| wrong("operation", operation))?;
    let allows = allows(permission).ok_or_else(|| wrong("permissionType", permission))?;
    let principal = Principal::parse(&asked.principal).ok_or_else(|| {
        Refusal::invalid(format!("expected a principal as User:NAME, got {:?}", asked.principal))
    })?;
    if asked.host.is_empty() {
        return Err(Refusal::invalid(Flaw::Host.to_string()));
    }
    // It outlives the request, whose memory its names would keep.
    let principal = Principal { kind: principal.kind.detached(), name: principal.name.detached() };
    let pattern = Pattern { kind, is_prefix, name };
    Ok(Acl { principal, pattern, grant: Grant { host: asked.host.to_string(), operation, allows } })
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::acl::ANY;
    use crate::shard::tests::acls::*;
    use sordini_wire::message::create_acls::*;
    use sordini_wire::primitive::Str;

    pub fn cases() -> Vec<Case> {
        let topic = Str::from(TOPIC);
        let entry = AclCreation {
            resource_type: 2,
            resource_name: topic,
            principal: "User:mallory".into(),
            host: ANY.into(),
            operation: 3,
            permission_type: 3,
            ..Default::default()
        };
        let request = CreateAclsRequest { creations: vec![entry], ..Default::default() };
        vec![case(0, 3, CLUSTER_DENIED, &request)]
    }
}
