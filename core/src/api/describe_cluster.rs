//! DescribeCluster (key 60, versions 0-2): which cluster this is, and of which brokers (KIP-700).
//!
//! 1: the asker says which kind of endpoint it means (KIP-919). 2: fenced brokers may be asked for.
//! Those are the registered nodes that are down, at their last known address if there is one.
//! Refused: controllers (MISMATCHED_ENDPOINT_TYPE), any other kind (UNSUPPORTED_ENDPOINT_TYPE).

use super::Stop;
use super::metadata::NOT_ASKED;
use super::refusal::Refusal;
use crate::acl::Operation;
use crate::audit::EXPORTS;
use crate::base::store_status::Tagged;
use crate::base::{Call, Need};
use crate::metadata::draft::{Admin, Broker};
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::describe_cluster::{
    DescribeClusterBroker, DescribeClusterRequest, DescribeClusterResponse,
};
use sordini_wire::primitive::Str;

const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

/// Serves a request.
pub fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    _call: Call,
    request: DescribeClusterRequest,
) -> Result<Served, Stop> {
    if let Some(export) = String::from_tags(&request.unknown_tags)
        && EXPORTS.contains(&export.as_str())
        && node.rights(ctx).quiet().may_cluster(Operation::Describe)
    {
        ctx.request.changes.note("cluster", &export, "exported", Need::Nothing);
    }
    let response = node.read_metadata(ctx, |admin| answer(admin, &request));
    let mut response = response.expect("it asks for no change");
    if request.include_fenced_brokers && response.error_code == 0 {
        for id in node.metadata().nodes().keys() {
            let Err(at) = response.brokers.binary_search_by_key(&id.0, |b| b.broker_id) else {
                continue;
            };
            let known = node.peers().recent_broker(*id, ctx.request.listener, u32::MAX);
            let unknown =
                || DescribeClusterBroker { broker_id: id.0, port: -1, ..Default::default() };
            let fenced = known.map_or_else(unknown, broker);
            response.brokers.insert(at, DescribeClusterBroker { is_fenced: true, ..fenced });
        }
    }
    Ok(Served::now(response))
}

fn answer(admin: &Admin<'_>, request: &DescribeClusterRequest) -> DescribeClusterResponse {
    match request.endpoint_type {
        BROKERS => described(admin, request),
        CONTROLLERS => refused(Refusal::new(
            ErrorCode::MISMATCHED_ENDPOINT_TYPE,
            "the request is for a controller endpoint, but this is a broker endpoint",
        )),
        other => refused(Refusal::new(
            ErrorCode::UNSUPPORTED_ENDPOINT_TYPE,
            format!("endpoint type {other} is neither 1 (broker) nor 2 (controller)"),
        )),
    }
}

fn described(admin: &Admin<'_>, request: &DescribeClusterRequest) -> DescribeClusterResponse {
    let operations = match request.include_cluster_authorized_operations {
        true => admin.rights().cluster_operations(),
        false => NOT_ASKED,
    };
    DescribeClusterResponse {
        cluster_id: admin.metadata().cluster_id().unwrap_or_default().into(),
        controller_id: admin.partitions.controller().map_or(-1, |node| node.0),
        brokers: admin.partitions.brokers(admin.listener).into_iter().map(broker).collect(),
        cluster_authorized_operations: operations,
        ..DescribeClusterResponse::default()
    }
}

fn broker(broker: Broker) -> DescribeClusterBroker {
    DescribeClusterBroker {
        broker_id: broker.node.0,
        host: broker.endpoint.host.as_str().into(),
        port: i32::from(broker.endpoint.port),
        rack: broker.rack.as_deref().map(Str::from),
        ..DescribeClusterBroker::default()
    }
}

fn refused(why: Refusal) -> DescribeClusterResponse {
    DescribeClusterResponse {
        error_code: why.code.0,
        error_message: why.text(),
        ..DescribeClusterResponse::default()
    }
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::describe_cluster::*;

    pub fn cases() -> Vec<Case> {
        let request = DescribeClusterRequest {
            include_cluster_authorized_operations: true,
            ..Default::default()
        };
        vec![case(0, 1, Denial::NoOperations, &request)]
    }
}
