//! The changes that need `--http-admin`. Each is a Kafka request in the caller's name, which the
//! brokers authorize.

mod acls;
mod groups;
pub mod quotas;
pub mod records;
mod topics;
pub mod users;

use super::survey::{Survey, refusal};
use crate::error::ApiError;
use crate::request::ApiRequest;
use serde_json::Value;
use sordini_client::{Cluster, is_disconnected, is_retriable};

type Handler = fn(&Survey, &ApiRequest) -> Result<Value, ApiError>;

/// The handler of `POST /console/NAME`.
pub fn find(name: &str) -> Option<Handler> {
    Some(match name {
        "topic-configs" => topics::configure,
        "partitions" => topics::add_partitions,
        "delete-topic" => topics::delete,
        "delete-records" => records::delete,
        "delete-group" => groups::delete,
        "acls" => acls::add,
        "delete-acls" => acls::delete,
        "user" => users::set_password,
        "delete-user" => users::delete,
        "quota" => quotas::set,
        _ => return None,
    })
}

/// Sends a change once, as the caller.
fn send<T>(
    survey: &Survey,
    change: impl FnOnce(&mut Cluster) -> anyhow::Result<T>,
) -> Result<T, ApiError> {
    survey.caller.with_cluster(change).map_err(|error| {
        let is_in_doubt = is_disconnected(&error) || is_retriable(&error);
        match refusal(error) {
            ApiError { code: 503, message } if is_in_doubt => {
                ApiError::new(503, format!("{message}; the change may or may not have been made"))
            }
            refused => refused,
        }
    })
}
