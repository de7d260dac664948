//! Requests that each need one permission, and change nothing: their resources do not exist.

use crate::failure::Failure;
use crate::load::access::all_acls;
use crate::load::transactional::fetched;
use crate::load::{Ask, Asked, ClientContext, configs, wire};
use sordini_wire::batch::BatchBuilder;
use sordini_wire::codec::Codec;
use sordini_wire::message::describe_acls::DescribeAclsResponse;
use sordini_wire::message::describe_configs::DescribeConfigsResponse;
use sordini_wire::message::describe_groups::{DescribeGroupsRequest, DescribeGroupsResponse};
use sordini_wire::message::end_txn::{EndTxnRequest, EndTxnResponse};
use sordini_wire::message::heartbeat::{HeartbeatRequest, HeartbeatResponse};
use sordini_wire::message::incremental_alter_configs::IncrementalAlterConfigsResponse;
use sordini_wire::message::metadata::MetadataResponse;
use sordini_wire::message::produce::ProduceResponse;
use sordini_wire::primitive::{Reader, Uuid};

/// The API that is tried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Probe {
    Metadata,
    Fetch,
    Produce,
    DescribeConfigs,
    DescribeGroups,
    Heartbeat,
    EndTxn,
    DescribeAcls,
    /// It is forwarded to the controller.
    AlterConfigs,
}

/// Produce comes more often, so that it exceeds a quota.
pub(super) const PROBES: &[Probe] = {
    use Probe::*;
    &[
        Metadata,
        Fetch,
        Produce,
        Produce,
        Produce,
        DescribeConfigs,
        DescribeGroups,
        Heartbeat,
        EndTxn,
        DescribeAcls,
    ]
};

/// The errors for a denied topic, group, cluster and transactional ID.
const DENIED: [i16; 4] = [29, 30, 31, 53];
const TOPIC: i8 = 2;
const UNKNOWN_TOPIC: i16 = 3;

impl Probe {
    /// The operation that it needs, and the resource type.
    pub fn action(self) -> (&'static str, &'static str) {
        match self {
            Probe::Metadata => ("describe", "topic"),
            Probe::Fetch => ("read", "topic"),
            Probe::Produce => ("write", "topic"),
            Probe::DescribeConfigs => ("describe-configs", "topic"),
            Probe::DescribeGroups => ("describe", "group"),
            Probe::Heartbeat => ("read", "group"),
            Probe::EndTxn => ("write", "transactional-id"),
            Probe::DescribeAcls => ("describe", "cluster"),
            Probe::AlterConfigs => ("alter-configs", "topic"),
        }
    }

    pub fn resource(self, name: &str) -> &str {
        if self == Probe::DescribeAcls { "kafka-cluster" } else { name }
    }

    pub fn request(self, ctx: &mut ClientContext<'_>, name: &str) -> Ask {
        match self {
            Probe::Metadata => ctx.ask(&wire::describe_topic(name, false), 12, 0),
            Probe::Fetch => ctx.ask(&wire::fetch(name, 0, 0, 100, 0), 12, 0),
            Probe::Produce => {
                let mut batch = BatchBuilder::new(Codec::None);
                batch.push(ctx.wall_ms, None, Some(&[0; 100]), &[]);
                ctx.ask(&wire::produce(name.into(), Uuid::ZERO, 0, batch.build()), 12, 0)
            }
            Probe::DescribeConfigs => ctx.ask(&configs::describe(name), 4, 0),
            Probe::DescribeGroups => ctx.ask(
                &DescribeGroupsRequest { groups: vec![name.into()], ..Default::default() },
                5,
                0,
            ),
            Probe::Heartbeat => {
                ctx.ask(&HeartbeatRequest { group_id: name.into(), ..Default::default() }, 4, 0)
            }
            Probe::EndTxn => ctx.ask(
                &EndTxnRequest { transactional_id: name.into(), ..Default::default() },
                4,
                0,
            ),
            Probe::DescribeAcls => ctx.ask(&all_acls(), 3, 0),
            Probe::AlterConfigs => ctx.ask(&wire::set_configs((TOPIC, name), &[]), 1, 0),
        }
    }

    /// Whether the request was authorized, if the response tells, and its throttle time in ms.
    pub fn response(
        self,
        asked: &Asked,
        body: &mut Reader,
    ) -> Result<(Option<bool>, u64), Failure> {
        let (version, mut throttle_ms) = (asked.version, 0);
        let code = match self {
            Probe::Metadata => {
                wire::decoded::<MetadataResponse>(body, version)?.topics.pop().map(|t| t.error_code)
            }
            Probe::Fetch => Some(fetched(asked, body)?.error_code),
            Probe::Produce => {
                let response: ProduceResponse = wire::decoded(body, version)?;
                throttle_ms = response.throttle_time_ms as u64;
                response
                    .responses
                    .iter()
                    .flat_map(|t| &t.partition_responses)
                    .map(|p| p.error_code)
                    .next()
            }
            Probe::DescribeConfigs => wire::decoded::<DescribeConfigsResponse>(body, version)?
                .results
                .pop()
                .map(|r| r.error_code),
            Probe::DescribeGroups => wire::decoded::<DescribeGroupsResponse>(body, version)?
                .groups
                .pop()
                .map(|g| g.error_code),
            Probe::Heartbeat => Some(wire::decoded::<HeartbeatResponse>(body, version)?.error_code),
            Probe::EndTxn => Some(wire::decoded::<EndTxnResponse>(body, version)?.error_code),
            Probe::AlterConfigs => {
                let response: IncrementalAlterConfigsResponse = wire::decoded(body, version)?;
                response.responses.first().map(|resource| resource.error_code)
            }
            Probe::DescribeAcls => {
                Some(wire::decoded::<DescribeAclsResponse>(body, version)?.error_code)
            }
        };
        let code = code
            .ok_or_else(|| Failure::new("wire", format!("the response to {asked:?} is empty")))?;
        let is_denied = DENIED.contains(&code);
        // A controller that loses its role replaces any result by a retriable error.
        let is_known =
            is_denied || self != Probe::AlterConfigs || matches!(code, 0 | UNKNOWN_TOPIC);
        Ok((is_known.then_some(!is_denied), throttle_ms))
    }
}
