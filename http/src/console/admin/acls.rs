//! Adds and deletes ACLs.

use super::send;
use crate::caller::{Kind, Operation};
use crate::console::listing::check_name;
use crate::console::survey::Survey;
use crate::error::ApiError;
use crate::request::ApiRequest;
use serde::Deserialize;
use serde_json::{Value, json};
use sordini_client::check_code;
use sordini_core::acl::Grant;
use sordini_core::acl::filter::{pattern_code, permission_code};
use sordini_wire::message::create_acls::{AclCreation, CreateAclsRequest};
use sordini_wire::message::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};

/// ACLs that differ only in their operation, in the words of the list.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Acls {
    principal: String,
    host: String,
    allows: bool,
    operations: Vec<String>,
    kind: String,
    name: String,
    prefixed: bool,
}

impl Acls {
    /// The ACLs in Kafka's numbers, none of which is a wildcard in a filter.
    fn entries(&self) -> Result<Vec<AclCreation>, ApiError> {
        [&self.principal, &self.host, &self.name].into_iter().try_for_each(|t| check_name(t))?;
        let unknown = |what, word: &str| ApiError::new(400, format!("unknown {what} {word:?}"));
        let kind = Kind::ALL.iter().find(|kind| kind.word() == self.kind);
        let kind = *kind.ok_or_else(|| unknown("resource type", &self.kind))?;
        if !(1..=Operation::ALL.len()).contains(&self.operations.len()) {
            return Err(ApiError::new(400, "select at least one operation, and each only once"));
        }
        let entry = |word: &String| {
            let operation = Operation::ALL.iter().find(|operation| operation.word() == word);
            Ok(AclCreation {
                resource_type: kind as i8,
                resource_name: self.name.as_str().into(),
                resource_pattern_type: pattern_code(self.prefixed),
                principal: self.principal.as_str().into(),
                host: self.host.as_str().into(),
                operation: *operation.ok_or_else(|| unknown("operation", word))? as i8,
                permission_type: permission_code(self.allows),
                ..Default::default()
            })
        };
        self.operations.iter().map(entry).collect()
    }
}

/// Adds an ACL for each operation.
pub fn add(survey: &Survey, request: &ApiRequest) -> Result<Value, ApiError> {
    let acls: Acls = request.body()?;
    if !Grant::is_host(&acls.host) {
        let why = format!(
            "the host {:?} would match no client; give an IP address, a subnet or *",
            acls.host
        );
        return Err(ApiError::new(400, why));
    }
    let request = CreateAclsRequest { creations: acls.entries()?, ..Default::default() };
    send(survey, |cluster| {
        cluster.call_controller(&request)?.results.iter().try_for_each(|result| {
            check_code(result.error_code, result.error_message.as_deref(), || "add the ACL".into())
        })
    })?;
    Ok(json!({}))
}

/// Deletes exactly these ACLs.
pub fn delete(survey: &Survey, request: &ApiRequest) -> Result<Value, ApiError> {
    let filters = request.body::<Acls>()?.entries()?.into_iter().map(|acl| DeleteAclsFilter {
        resource_type_filter: acl.resource_type,
        resource_name_filter: Some(acl.resource_name),
        pattern_type_filter: acl.resource_pattern_type,
        principal_filter: Some(acl.principal),
        host_filter: Some(acl.host),
        operation: acl.operation,
        permission_type: acl.permission_type,
        ..Default::default()
    });
    let request = DeleteAclsRequest { filters: filters.collect(), ..Default::default() };
    let deleted = send(survey, |cluster| {
        let (mut deleted, operation) = (0, || "delete the ACL".to_owned());
        for result in cluster.call_controller(&request)?.filter_results {
            check_code(result.error_code, result.error_message.as_deref(), operation)?;
            for acl in result.matching_acls {
                check_code(acl.error_code, acl.error_message.as_deref(), operation)?;
                deleted += 1;
            }
        }
        Ok(deleted)
    })?;
    match deleted {
        0 => Err(ApiError::new(404, "the ACL does not exist")),
        _ => Ok(json!({ "deleted": deleted })),
    }
}
