//! Who the caller is, and which views the options and the ACLs allow.

use super::survey::Survey;
use crate::caller::{CLUSTER, Kind, Operation};
use crate::error::ApiError;
use serde_json::{Value, json};
use sordini_broker::audit;

/// The response to `console/session`. The page requests nothing that `may` rules out, since each
/// attempt would be a denial in the audit log.
pub fn describe(survey: &Survey) -> Result<Value, ApiError> {
    let (caller, context) = (&survey.caller, &survey.context);
    let may_describe = survey.may(Operation::Describe, Kind::Cluster, CLUSTER)?;
    let may = json!({
        "cluster": may_describe, "access": may_describe && !caller.is_guest(),
        "configs": survey.may(Operation::DescribeConfigs, Kind::Cluster, CLUSTER)?,
        "audit": survey.may(Operation::Read, Kind::Topic, audit::TOPIC)?,
    });
    Ok(json!({
        "user": caller.name(), "guest": caller.is_guest(), "signed_in": caller.has_session(),
        "messages": context.messages, "writes": context.writes,
        "admin": context.admin && !caller.is_guest(), "may": may,
        "node": context.monitor.local.node, "version": env!("CARGO_PKG_VERSION"),
    }))
}
