//! The cluster and its brokers.

use super::links::{self, Place};
use super::{Call, Response, not_found};
use crate::error::ApiError;
use serde_json::{Value, json};
use sordini_wire::message::describe_cluster::DescribeClusterBroker;

/// The list of clusters, which has one.
pub(super) fn clusters(call: &Call<'_>) -> Response {
    let url = format!("{}/v3/clusters", call.request.base_url());
    links::list("KafkaClusterList", &url, [Ok(vec![cluster(call)])])
}

/// The cluster.
pub(super) fn cluster(call: &Call<'_>) -> Value {
    let related = |path: &str| call.related(&Place::default().join(path));
    let controller = Some(call.cluster.controller_id).filter(|id| *id >= 0);
    let fields = json!({
        "controller": controller.map(|id| call.related(&Place::broker(id))),
        "acls": related("acls"),
        "brokers": related("brokers"),
        "broker_configs": related("broker-configs"),
        "consumer_groups": related("consumer-groups"),
        "topics": related("topics"),
        "partition_reassignments": related("topics/-/partitions/-/reassignment"),
    });
    call.resource("KafkaCluster", &Place::default(), fields)
}

/// The brokers that are up.
pub(super) fn live<'a>(call: &'a Call<'_>) -> impl Iterator<Item = &'a DescribeClusterBroker> {
    call.cluster.brokers.iter().filter(|broker| !broker.is_fenced)
}

/// A broker, even one that is down: replicas link to it.
pub(super) fn find<'a>(
    call: &'a Call<'_>,
    id: &str,
) -> Result<&'a DescribeClusterBroker, ApiError> {
    let found = call.cluster.brokers.iter().find(|broker| broker.broker_id.to_string() == id);
    found.ok_or_else(|| not_found(format!("the cluster has no broker {id}")))
}

/// Lists the brokers that are up.
pub(super) fn list(call: &Call<'_>) -> Response {
    let all = live(call).map(|broker| shown(call, broker));
    call.list("KafkaBrokerList", &Place::default().join("brokers"), all)
}

/// Shows a broker.
pub(super) fn get(call: &Call<'_>, id: &str) -> Response {
    Ok(shown(call, find(call, id)?).into())
}

fn shown(call: &Call<'_>, broker: &DescribeClusterBroker) -> Value {
    let place = Place::broker(broker.broker_id);
    let fields = json!({
        "broker_id": broker.broker_id,
        "host": &*broker.host,
        "port": broker.port,
        "rack": broker.rack.as_deref(),
        "configs": call.related(&place.join("configs")),
        "partition_replicas": call.related(&place.join("partition-replicas")),
    });
    call.resource("KafkaBroker", &place, fields)
}
