//! ACLs: search, create and delete.

use super::kafka::{await_change, change, read};
use super::links::{self, Place, escape};
use super::{Call, Response, with_status};
use crate::error::ApiError;
use crate::request::ApiResponse;
use crate::rest::embedded::{Bounded, Object};
use anyhow::Result;
use axum::http::StatusCode;
use serde::Deserialize;
use serde_json::Value;
use sordini_client::{Cluster, Str, check_code};
use sordini_wire::message::create_acls::{AclCreation, CreateAclsRequest};
use sordini_wire::message::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
use sordini_wire::message::describe_acls::DescribeAclsRequest;

/// Kafka's names, by number.
pub(super) const OPERATIONS: &[&str] = &[
    "UNKNOWN",
    "ANY",
    "ALL",
    "READ",
    "WRITE",
    "CREATE",
    "DELETE",
    "ALTER",
    "DESCRIBE",
    "CLUSTER_ACTION",
    "DESCRIBE_CONFIGS",
    "ALTER_CONFIGS",
    "IDEMPOTENT_WRITE",
    "CREATE_TOKENS",
    "DESCRIBE_TOKENS",
    "TWO_PHASE_COMMIT",
];
const RESOURCE_TYPES: &[&str] = &[
    "UNKNOWN",
    "ANY",
    "TOPIC",
    "GROUP",
    "CLUSTER",
    "TRANSACTIONAL_ID",
    "DELEGATION_TOKEN",
    "USER",
];
const PATTERN_TYPES: &[&str] = &["UNKNOWN", "ANY", "MATCH", "LITERAL", "PREFIXED"];
const PERMISSIONS: &[&str] = &["UNKNOWN", "ANY", "DENY", "ALLOW"];
const ANY: i8 = 1;
const MATCH: i8 = 2;

/// An ACL or a filter, in a body or a query. A misspelt field must not widen a deletion.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
struct Fields {
    resource_type: Option<String>,
    resource_name: Option<String>,
    pattern_type: Option<String>,
    principal: Option<String>,
    host: Option<String>,
    operation: Option<String>,
    permission: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Batch {
    data: Bounded<Object<Fields>>,
}

/// An ACL, or a filter in which empty texts match everything.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Acl {
    resource_type: i8,
    resource_name: Str,
    pattern_type: i8,
    principal: Str,
    host: Str,
    operation: i8,
    permission: i8,
}

impl Fields {
    /// `default` stands for the enumerations that are missing.
    fn parse(self, default: Option<i8>) -> Result<Acl, ApiError> {
        let code = |field: &str, names: &[&str], given: Option<String>| {
            let known = || (ANY..).zip(&names[1..]);
            let find = |given: String| known().find(|(_, name)| name.eq_ignore_ascii_case(&given));
            given.map_or(default, |given| find(given).map(|(code, _)| code)).ok_or_else(|| {
                ApiError::new(400, format!("{field} must be one of {}", names[1..].join(", ")))
            })
        };
        Ok(Acl {
            resource_type: code("resource_type", RESOURCE_TYPES, self.resource_type)?,
            resource_name: self.resource_name.unwrap_or_default().into(),
            pattern_type: code("pattern_type", PATTERN_TYPES, self.pattern_type)?,
            principal: self.principal.unwrap_or_default().into(),
            host: self.host.unwrap_or_default().into(),
            operation: code("operation", OPERATIONS, self.operation)?,
            permission: code("permission", PERMISSIONS, self.permission)?,
        })
    }
}

impl Acl {
    fn fields(&self) -> [(&'static str, &str); 7] {
        let name =
            |names: &[&'static str], code: i8| *names.get(code as usize).unwrap_or(&names[0]);
        [
            ("resource_type", name(RESOURCE_TYPES, self.resource_type)),
            ("resource_name", &self.resource_name),
            ("pattern_type", name(PATTERN_TYPES, self.pattern_type)),
            ("principal", &self.principal),
            ("host", &self.host),
            ("operation", name(OPERATIONS, self.operation)),
            ("permission", name(PERMISSIONS, self.permission)),
        ]
    }

    /// The search that finds it.
    fn place(&self) -> Place {
        let query = self.fields().map(|(field, value)| format!("{field}={}", escape(value)));
        Place::default().join(&format!("acls?{}", query.join("&")))
    }

    fn shown(&self, call: &Call<'_>) -> Value {
        let mut shown =
            call.resource("KafkaAcl", &self.place(), self.fields().into_iter().collect());
        shown["metadata"]["resource_name"] = Value::Null;
        shown
    }

    /// The ACLs that this filter matches, sorted.
    fn search(&self, cluster: &mut Cluster) -> Result<Vec<Acl>> {
        let response = cluster.call(&DescribeAclsRequest {
            resource_type_filter: self.resource_type,
            resource_name_filter: filter(&self.resource_name),
            pattern_type_filter: self.pattern_type,
            principal_filter: filter(&self.principal),
            host_filter: filter(&self.host),
            operation: self.operation,
            permission_type: self.permission,
            ..Default::default()
        })?;
        check_code(response.error_code, response.error_message.as_deref(), || "list ACLs".into())?;
        let all = response.resources.into_iter().flat_map(|resource| {
            resource.acls.into_iter().map(move |acl| Acl {
                resource_type: resource.resource_type,
                resource_name: resource.resource_name.clone(),
                pattern_type: resource.pattern_type,
                principal: acl.principal,
                host: acl.host,
                operation: acl.operation,
                permission: acl.permission_type,
            })
        });
        let mut all: Vec<Acl> = all.collect();
        all.sort();
        Ok(all)
    }

    fn creation(&self) -> Result<AclCreation, ApiError> {
        let is_vague = |(_, value): &(&str, &str)| value.is_empty();
        if let Some((field, _)) = self.fields().into_iter().find(is_vague) {
            return Err(ApiError::new(400, format!("an ACL needs a {field}")));
        }
        let codes = [self.resource_type, self.pattern_type, self.operation, self.permission];
        if codes.contains(&ANY) || self.pattern_type == MATCH {
            return Err(ApiError::new(400, "ANY and MATCH are for searches, not for new ACLs"));
        }
        Ok(AclCreation {
            resource_type: self.resource_type,
            resource_name: self.resource_name.clone(),
            resource_pattern_type: self.pattern_type,
            principal: self.principal.clone(),
            host: self.host.clone(),
            operation: self.operation,
            permission_type: self.permission,
            ..Default::default()
        })
    }
}

fn filter(text: &Str) -> Option<Str> {
    Some(text.clone()).filter(|text| !text.is_empty())
}

/// Lists the ACLs that match the query.
pub(super) fn search(call: &Call<'_>) -> Response {
    let filter = call.request.parameters::<Fields>()?.parse(Some(ANY))?;
    let all = read(call.caller, |cluster| filter.search(cluster))?;
    let all = all.iter().map(|acl| Ok(vec![acl.shown(call)]));
    links::list("KafkaAclList", &call.url_of(&filter.place()), all)
}

/// Creates an ACL.
pub(super) fn create(call: &Call<'_>) -> Response {
    create_all(call, &[call.body::<Fields>()?.parse(None)?])?;
    Ok(with_status(StatusCode::CREATED, ApiResponse::NoContent))
}

/// Creates several ACLs.
pub(super) fn create_batch(call: &Call<'_>) -> Response {
    let Batch { data } = call.body()?;
    let all = data.get("ACLs")?.iter().map(|Object(fields)| fields.clone().parse(None));
    create_all(call, &all.collect::<Result<Vec<_>, _>>()?)?;
    Ok(ApiResponse::NoContent)
}

fn create_all(call: &Call<'_>, acls: &[Acl]) -> Result<(), ApiError> {
    let Some(last) = acls.last() else { return Err(ApiError::new(400, "data must not be empty")) };
    let creations = acls.iter().map(Acl::creation).collect::<Result<_, _>>()?;
    let request = CreateAclsRequest { creations, ..Default::default() };
    change(call.caller, |cluster| {
        let results = cluster.call_controller(&request)?.results;
        let created = results.iter().filter(|result| result.error_code == 0).count();
        results.iter().enumerate().try_for_each(|(n, result)| {
            check_code(result.error_code, result.error_message.as_deref(), || match acls.len() {
                1 => "create the ACL".to_owned(),
                all => format!("create the ACL data[{n}] ({created} of {all} were created)"),
            })
        })
    })?;
    await_change(call.caller, |cluster| Ok(!last.search(cluster)?.is_empty()));
    Ok(())
}

/// Deletes the ACLs that match the query, which must give all four enumerations.
pub(super) fn delete(call: &Call<'_>) -> Response {
    let wanted = call.request.parameters::<Fields>()?.parse(None)?;
    let filters = vec![DeleteAclsFilter {
        resource_type_filter: wanted.resource_type,
        resource_name_filter: filter(&wanted.resource_name),
        pattern_type_filter: wanted.pattern_type,
        principal_filter: filter(&wanted.principal),
        host_filter: filter(&wanted.host),
        operation: wanted.operation,
        permission_type: wanted.permission,
        ..Default::default()
    }];
    let request = DeleteAclsRequest { filters, ..Default::default() };
    let mut deleted = change(call.caller, |cluster| {
        let operation = || "delete ACLs".to_owned();
        let mut deleted = Vec::new();
        for result in cluster.call_controller(&request)?.filter_results {
            check_code(result.error_code, result.error_message.as_deref(), operation)?;
            for acl in result.matching_acls {
                check_code(acl.error_code, acl.error_message.as_deref(), operation)?;
                deleted.push(Acl {
                    resource_type: acl.resource_type,
                    resource_name: acl.resource_name,
                    pattern_type: acl.pattern_type,
                    principal: acl.principal,
                    host: acl.host,
                    operation: acl.operation,
                    permission: acl.permission_type,
                });
            }
        }
        Ok(deleted)
    })?;
    await_change(call.caller, |cluster| Ok(wanted.search(cluster)?.is_empty()));
    deleted.sort();
    let all: Vec<String> = deleted.iter().map(|acl| acl.shown(call).to_string()).collect();
    Ok(ApiResponse::Text(format!(r#"{{"data":[{}]}}"#, all.join(","))))
}
