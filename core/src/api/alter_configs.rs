//! AlterConfigs (key 33, versions 0-2): all settings of a resource at once; what is not named is reset (KIP-133).
//!
//! 2: flexible. Clients prefer IncrementalAlterConfigs, because two of these at the same time undo each other.
//!
//! Refused per resource, in this order: one that comes twice, an unknown kind, a null value, a key that comes
//! twice (INVALID_REQUEST), a resource that is not there, an unknown key or a wrong value.

use super::refusal::Refusal;
use crate::acl::{CLUSTER, Kind, Operation};
use crate::config::table;
use crate::metadata::draft::Admin;
use crate::metadata::settings::{DELETION_PROTECTION, Settings};
use crate::metadata::{Resource, ResourceKind};
use bytes::Bytes;
use sordini_btree::BTreeMap;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::alter_configs::{
    AlterConfigsRequest, AlterConfigsResource, AlterConfigsResourceResponse, AlterConfigsResponse,
};
use sordini_wire::primitive::Str;

/// The answer to a request.
pub fn answer(admin: &mut Admin<'_>, request: &AlterConfigsRequest) -> AlterConfigsResponse {
    let name = |asked: &AlterConfigsResource| (asked.resource_type, asked.resource_name.clone());
    let done =
        each_once(&request.resources, name, |asked| alter(admin, asked, request.validate_only));
    let response = |(asked, done): (&AlterConfigsResource, Result<(), Refusal>)| {
        AlterConfigsResourceResponse {
            error_code: done.as_ref().map_or_else(|why| why.code.0, |()| 0),
            error_message: done.err().and_then(|why| why.text()),
            resource_type: asked.resource_type,
            resource_name: asked.resource_name.clone(),
            ..AlterConfigsResourceResponse::default()
        }
    };
    let responses = request.resources.iter().zip(done).map(response).collect();
    AlterConfigsResponse { responses, ..AlterConfigsResponse::default() }
}

/// Alters the resources of a request, in order; those that come twice are refused.
pub fn each_once<R, K: Ord>(
    resources: &[R],
    name: impl Fn(&R) -> K,
    mut alter: impl FnMut(&R) -> Result<(), Refusal>,
) -> Vec<Result<(), Refusal>> {
    let mut times = BTreeMap::new();
    resources.iter().for_each(|asked| *times.entry(name(asked)).or_insert(0) += 1);
    let once = |asked: &R| match times[&name(asked)] {
        1 => alter(asked),
        _ => Err(Refusal::invalid("Each resource must appear at most once.")),
    };
    resources.iter().map(once).collect()
}

/// Gives a resource these settings and no others, if they pass and are not only to be validated.
pub fn settle(
    admin: &mut Admin<'_>,
    resource: &Resource,
    new: &Settings,
    validate_only: bool,
) -> Result<(), Refusal> {
    if let Some(why) = admin.metadata().refusal_of_settings(resource, new) {
        return Err(Refusal::new(ErrorCode::POLICY_VIOLATION, why));
    }
    admin.check_settings(resource, new)?;
    if !validate_only {
        admin.replace_settings(resource, new);
    }
    Ok(())
}

/// The resource that a request names, of whatever kind there is.
pub fn resource(kind: i8, name: &str) -> Result<Resource, Refusal> {
    let unknown = || Refusal::invalid(format!("Unknown resource type {kind}"));
    let kind = ResourceKind::from_code(kind).ok_or_else(unknown)?;
    Ok(Resource { kind, name: name.to_owned() })
}

/// Refuses whoever may not see or change the settings of a resource.
pub fn permit(admin: &Admin<'_>, operation: Operation, resource: &Resource) -> Result<(), Refusal> {
    let name = resource.name.as_str();
    let (kind, name, code) = match resource.kind {
        ResourceKind::Topic => (Kind::Topic, name, ErrorCode::TOPIC_AUTHORIZATION_FAILED),
        ResourceKind::Group => (Kind::Group, name, ErrorCode::GROUP_AUTHORIZATION_FAILED),
        ResourceKind::Broker | ResourceKind::BrokerLogger | ResourceKind::ClientMetrics => {
            (Kind::Cluster, CLUSTER, ErrorCode::CLUSTER_AUTHORIZATION_FAILED)
        }
    };
    match admin.rights().may(operation, kind, name) {
        true => Ok(()),
        false => Err(Refusal::new(code, code.message())),
    }
}

/// Refuses values that are null where they must not be, and keys that come twice.
pub fn check_keys<'a>(
    keys: impl Iterator<Item = &'a str>,
    null: impl Iterator<Item = &'a str>,
) -> Result<(), Refusal> {
    let null: Vec<&str> = null.collect();
    if !null.is_empty() {
        let words = format!("Null value not supported for : {}", null.join(", "));
        return Err(Refusal::invalid(words));
    }
    let mut seen = sordini_btree::BTreeSet::new();
    for key in keys {
        if !seen.insert(key) {
            return Err(Refusal::invalid("Error due to duplicate config keys"));
        }
    }
    Ok(())
}

fn alter(
    admin: &mut Admin<'_>,
    asked: &AlterConfigsResource,
    validate_only: bool,
) -> Result<(), Refusal> {
    let resource = resource(asked.resource_type, &asked.resource_name)?;
    permit(admin, Operation::AlterConfigs, &resource)?;
    let null = asked.configs.iter().filter(|c| c.value.is_none()).map(|c| &*c.name);
    check_keys(asked.configs.iter().map(|c| &*c.name), null)?;
    admin.check_resource(&resource)?;
    let pair = |c: &sordini_wire::message::alter_configs::AlterableConfig| {
        (c.name.to_string(), c.value.as_deref().unwrap_or_default().to_owned())
    };
    let mut new: Settings = asked.configs.iter().map(pair).collect();
    // A tool that does not know the key must not lift the protection by omitting it.
    if resource.kind == ResourceKind::Topic && admin.metadata().is_protected(&resource.name) {
        new.entry(DELETION_PROTECTION.into()).or_insert_with(|| "true".into());
    }
    settle(admin, &resource, &new, validate_only)
}

pub(super) fn is_broker(resource_type: i8) -> bool {
    ResourceKind::from_code(resource_type) == Some(ResourceKind::Broker)
}

/// The value of a broker key that is a password, or unknown and so perhaps a misspelled one. Both
/// are rejected, so a replay does not need the value.
pub(super) fn secret(name: &str, value: Option<Str>) -> Option<Bytes> {
    let is_secret = table::given(name).is_none_or(table::Row::sensitive);
    value.filter(|_| is_secret).map(|value| value.as_bytes().clone())
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::alter_configs::*;

    pub fn cases() -> Vec<Case> {
        let request = |(resource_type, name, denial): (i8, &str, Denial)| {
            let resource = AlterConfigsResource {
                resource_type,
                resource_name: name.into(),
                ..Default::default()
            };
            (denial, AlterConfigsRequest { resources: vec![resource], ..Default::default() })
        };
        let all = RESOURCES.into_iter().map(request).enumerate();
        all.map(|(acl, (denial, request))| case(acl, 2, denial, &request)).collect()
    }
}
