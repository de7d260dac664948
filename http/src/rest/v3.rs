//! The v3 API: the cluster as linked resources.
//!
//! | module | contents |
//! |---|---|
//! | [`brokers`] | the cluster and its brokers |
//! | [`topics`], [`partitions`] | topics; their partitions, replicas and reassignments |
//! | [`configs`], [`acls`], [`groups`] | those resources |
//! | [`produce`], [`data`] | producing; the types and schemas of keys and values |
//! | [`links`] | what all resources have in common |
//! | [`kafka`] | calls to the brokers, with retries |

mod acls;
mod brokers;
mod configs;
mod data;
mod groups;
pub(super) mod kafka;
mod links;
mod partitions;
mod produce;
mod topics;

use super::Proxy;
use super::embedded::{Fields, Object, Open, check_accept, check_content_type};
use crate::caller::Caller;
use crate::error::ApiError;
use crate::request::{ApiRequest, ApiResponse};
use axum::http::StatusCode;
use serde::de::DeserializeOwned;
use sordini_client::admin::ConfigResource;
use sordini_wire::message::describe_cluster::{DescribeClusterRequest, DescribeClusterResponse};

/// The content type of responses.
const KIND: &str = "application/json";

type Response = Result<ApiResponse, ApiError>;

/// A request, and the cluster that it is about.
struct Call<'a> {
    request: &'a ApiRequest,
    caller: &'a Caller,
    /// Includes the brokers that are down.
    cluster: DescribeClusterResponse,
    /// The cluster's URL.
    url: String,
}

/// Handles a request.
pub fn handle(proxy: &Proxy, request: &ApiRequest, path: &[&str]) -> Response {
    check_accept(request);
    check_content_type(request);
    let caller = &request.caller;
    let describe = DescribeClusterRequest { include_fenced_brokers: true, ..Default::default() };
    let cluster = kafka::read(caller, |cluster| cluster.call(&describe))?;
    let url = format!("{}/v3/clusters/{}", request.base_url(), links::escape(&cluster.cluster_id));
    let call = Call { request, caller, cluster, url };
    let response = match path {
        ["clusters"] if request.method == "GET" => brokers::clusters(&call),
        ["clusters", id, path @ ..] if **id == *call.cluster.cluster_id => {
            route(proxy, &call, path)
        }
        ["clusters", id, ..] => {
            Err(not_found(format!("this is the cluster {}, not {id}", call.cluster.cluster_id)))
        }
        _ => Err(request.unknown()),
    };
    response.map(as_json)
}

fn route(proxy: &Proxy, call: &Call<'_>, path: &[&str]) -> Response {
    use ConfigResource::{Broker, Cluster, Topic};
    match (call.request.method.as_str(), path) {
        ("GET", []) => Ok(brokers::cluster(call).into()),
        ("GET", ["brokers"]) => brokers::list(call),
        ("GET", ["brokers", "-", "configs"]) => configs::of_all_brokers(call),
        ("GET", ["brokers", id]) => brokers::get(call, id),
        ("GET", ["brokers", id, "partition-replicas"]) => partitions::of_broker(call, id),
        (_, ["brokers", id, rest @ ..]) => {
            configs::handle(call, Broker(brokers::find(call, id)?.broker_id), rest)
        }
        (_, ["broker-configs" | "broker-configs:alter", ..]) => {
            configs::handle(call, Cluster, path)
        }
        ("GET", ["topics"]) => topics::list(call),
        ("POST", ["topics"]) => topics::create(call),
        ("GET", ["topics", "-", "configs"]) => configs::of_all_topics(call),
        ("POST", ["topics", "-", "configs:alter"]) => configs::alter_topics(call),
        ("GET", ["topics", name]) => topics::get(call, name),
        ("PATCH", ["topics", name]) => topics::add_partitions(call, name),
        ("DELETE", ["topics", name]) => topics::delete(call, name),
        ("POST", ["topics", name, "records"]) => produce::stream(proxy, call, name),
        ("POST", ["topics", name, "records:batch"]) => produce::batch(proxy, call, name),
        ("GET", ["topics", name, "partitions", rest @ ..]) => partitions::get(call, name, rest),
        (_, ["topics", name, rest @ ..]) => configs::handle(call, Topic(name), rest),
        ("GET", ["consumer-groups"]) => groups::list(call),
        ("GET", ["consumer-groups", group, rest @ ..]) => groups::get(call, group, rest),
        ("GET", ["acls"]) => acls::search(call),
        ("POST", ["acls"]) => acls::create(call),
        ("DELETE", ["acls"]) => acls::delete(call),
        ("POST", ["acls:batch"]) => acls::create_batch(call),
        _ => Err(call.request.unknown()),
    }
}

impl Call<'_> {
    /// The body, which must be an object.
    fn body<T: DeserializeOwned>(&self) -> Result<T, ApiError> {
        self.request.body().map(|Object(body)| body).map_err(bad_request)
    }

    /// The same for a body that may have unknown fields.
    fn open_body<T: DeserializeOwned + Fields>(&self) -> Result<T, ApiError> {
        Ok(self.request.body::<Open<T>>().map_err(bad_request)?.take(self.request))
    }
}

fn as_json(response: ApiResponse) -> ApiResponse {
    match response {
        ApiResponse::Json(value) => ApiResponse::Kind(KIND, value.to_string()),
        ApiResponse::Text(text) => ApiResponse::Kind(KIND, text),
        ApiResponse::Status(status, inner) => with_status(status, as_json(*inner)),
        other => other,
    }
}

fn with_status(status: StatusCode, response: impl Into<ApiResponse>) -> ApiResponse {
    ApiResponse::Status(status, Box::new(response.into()))
}

/// Version 3 reports malformed input as 400.
fn bad_request(error: ApiError) -> ApiError {
    ApiError { code: 400, ..error }
}

fn not_found(why: String) -> ApiError {
    ApiError::new(404, why)
}
