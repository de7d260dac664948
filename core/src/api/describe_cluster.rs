//! DescribeCluster (key 60, versions 0-2): which cluster this is, and of which brokers (KIP-700).
//!
//! 1: the asker says which kind of endpoint it means (KIP-919). 2: fenced brokers may be asked for; there are none.
//! Refused: controllers (MISMATCHED_ENDPOINT_TYPE), any other kind (UNSUPPORTED_ENDPOINT_TYPE).

use super::metadata::NOT_ASKED;
use super::refusal::Refusal;
use crate::metadata::draft::{Admin, Broker};
use sordini_wire::error::ErrorCode;
use sordini_wire::message::describe_cluster::{
    DescribeClusterBroker, DescribeClusterRequest, DescribeClusterResponse,
};
use sordini_wire::primitive::Str;

const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

/// The answer to a request.
pub fn answer(admin: &Admin<'_>, request: &DescribeClusterRequest) -> DescribeClusterResponse {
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
