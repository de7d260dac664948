//! ListConfigResources (key 74, versions 0-1): the resources that have a configuration (KIP-1142).
//!
//! 0: only client metrics subscriptions. 1: any type. All topics and live
//! brokers are listed, and the groups on which something is set. An unknown type is
//! UNSUPPORTED_VERSION, as in Kafka.

use crate::acl::Operation;
use crate::metadata::ResourceKind::{self, Broker, BrokerLogger, ClientMetrics, Group, Topic};
use crate::metadata::draft::Admin;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::list_config_resources::{
    ConfigResource, ListConfigResourcesRequest, ListConfigResourcesResponse,
};
use sordini_wire::primitive::Str;

/// The response to a request.
pub fn answer(
    admin: &Admin<'_>,
    request: &ListConfigResourcesRequest,
    version: i16,
) -> ListConfigResourcesResponse {
    let failed =
        |code: ErrorCode| ListConfigResourcesResponse { error_code: code.0, ..Default::default() };
    if !admin.rights().may_cluster(Operation::DescribeConfigs) {
        return failed(ErrorCode::CLUSTER_AUTHORIZATION_FAILED);
    }
    let types = if version == 0 { &[ClientMetrics.code()][..] } else { &request.resource_types };
    if types.iter().any(|code| ResourceKind::from_code(*code).is_none()) {
        return failed(ErrorCode::UNSUPPORTED_VERSION);
    }
    let kinds = [Group, ClientMetrics, BrokerLogger, Broker, Topic].into_iter();
    let kinds = kinds.filter(|kind| types.is_empty() || types.contains(&kind.code()));
    let resources = kinds.flat_map(|kind| {
        names(admin, kind).into_iter().map(move |resource_name| ConfigResource {
            resource_name,
            resource_type: kind.code(),
            ..Default::default()
        })
    });
    ListConfigResourcesResponse { config_resources: resources.collect(), ..Default::default() }
}

fn names(admin: &Admin<'_>, kind: ResourceKind) -> Vec<Str> {
    match kind {
        Topic => admin.metadata().topics().map(|topic| (&*topic.name).into()).collect(),
        Broker | BrokerLogger => {
            let brokers = admin.partitions.brokers(admin.listener);
            brokers.iter().map(|broker| broker.node.0.to_string().into()).collect()
        }
        Group | ClientMetrics => {
            admin.metadata().configured(kind).map(|group| group.name.as_str().into()).collect()
        }
    }
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::list_config_resources::*;

    pub fn cases() -> Vec<Case> {
        vec![case(0, 1, CLUSTER_DENIED, &ListConfigResourcesRequest::default())]
    }
}
