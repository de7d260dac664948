//! The cluster's ACLs.

use super::listing::{ListQuery, Sort, SortedQuery, check_name};
use super::survey::{Survey, refusal};
use super::topics::DetailQuery;
use crate::caller::{CLUSTER, Kind, Operation};
use crate::error::ApiError;
use serde_json::{Value, json};
use sordini_client::{ErrorCode, check_code};
use sordini_wire::message::describe_acls::{
    AclDescription, DescribeAclsRequest, DescribeAclsResource,
};

/// Kafka's numbers for a filter that matches everything, a prefixed pattern and a permission.
const ANY: i8 = 1;
const PREFIXED: i8 = 4;
const ALLOW: i8 = 3;
/// The pattern filter for all entries that cover a name: literal, prefixed and `*`.
const MATCH: i8 = 2;

/// A page of the ACLs whose principal or resource passes the filter.
pub fn list(survey: &Survey, sorted: &SortedQuery) -> Result<Value, ApiError> {
    select(survey, None, &sorted.list(), &sorted.sort)
}

/// A page of the ACLs that apply to a topic.
pub fn of_topic(survey: &Survey, query: DetailQuery) -> Result<Value, ApiError> {
    check_name(&query.name)?;
    select(survey, Some(query.name.as_str()), &ListQuery::new("", query.page), &query.sort)
}

fn select(
    survey: &Survey,
    topic: Option<&str>,
    query: &ListQuery,
    sort: &Sort,
) -> Result<Value, ApiError> {
    survey.caller.require_login("list ACLs")?;
    let request = DescribeAclsRequest {
        resource_type_filter: if topic.is_some() { Kind::Topic as i8 } else { ANY },
        resource_name_filter: topic.map(Into::into),
        pattern_type_filter: if topic.is_some() { MATCH } else { ANY },
        principal_filter: None,
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
        ..Default::default()
    };
    let response = survey.local(|cluster| cluster.call(&request)).map_err(refusal)?;
    let is_enforced = response.error_code != ErrorCode::SECURITY_DISABLED.0;
    if is_enforced {
        let message = response.error_message.as_deref();
        check_code(response.error_code, message, || "list ACLs".into()).map_err(refusal)?;
    }
    let all = response.resources.iter().flat_map(|on| on.acls.iter().map(move |acl| (acl, on)));
    let mut all: Vec<_> = all
        .filter(|(acl, on)| query.matches(&acl.principal) || query.matches(&on.resource_name))
        .collect();
    all.sort_by_key(|(acl, on)| (&acl.principal, on.resource_type, &on.resource_name));
    let row = |(acl, on): &(&AclDescription, &DescribeAclsResource)| {
        json!({
            "principal": &*acl.principal, "host": &*acl.host,
            "allows": acl.permission_type == ALLOW,
            "operation": Operation::from_code(acl.operation).map(Operation::word),
            "kind": Kind::from_code(on.resource_type).map(Kind::word),
            "name": &*on.resource_name, "prefixed": on.pattern_type == PREFIXED,
        })
    };
    sort.apply(&mut all, &["principal", "operation", "kind", "name", "host"], row)?;
    let (page, paging) = query.cut(&all);
    let rows = page.iter().map(row);
    let may_edit =
        is_enforced && survey.may_administer(Operation::Alter, Kind::Cluster, CLUSTER)?;
    let kinds = Kind::ALL.iter().map(|kind| {
        let operations = kind.operations().iter().chain(&[Operation::Every]);
        json!({ "kind": kind.word(), "operations": Vec::from_iter(operations.map(|o| o.word())) })
    });
    Ok(json!({
        "enforced": is_enforced, "acls": rows.collect::<Value>(), "paging": paging,
        "may_edit": may_edit, "kinds": kinds.collect::<Value>(),
    }))
}
