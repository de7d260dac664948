//! The monitor's requests that any broker answers.

use crate::failure::Failure;
use crate::ledger::members::Listing;
use crate::load::{Ask, Asked, ClientContext, wire};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::message::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
    AlterReplicaLogDirsResponse,
};
use sordini_wire::message::describe_quorum::{
    DescribeQuorumPartition, DescribeQuorumRequest, DescribeQuorumResponse, DescribeQuorumTopic,
};
use sordini_wire::message::list_config_resources::{
    ListConfigResourcesRequest, ListConfigResourcesResponse,
};
use sordini_wire::message::list_groups::{ListGroupsRequest, ListGroupsResponse};
use sordini_wire::message::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
};
use sordini_wire::message::list_transactions::{ListTransactionsRequest, ListTransactionsResponse};
use sordini_wire::message::{
    create_delegation_token as create, describe_delegation_token as describe,
    expire_delegation_token as expire, renew_delegation_token as renew,
};
use sordini_wire::primitive::{Reader, Str};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Query {
    Groups,
    Transactions,
    Quorum,
    Reassignments,
    ConfigResources,
    /// A move to a log directory that does not exist.
    MoveReplica,
    /// One of the four requests for delegation tokens, which an anonymous client is refused.
    Token,
}

pub(super) const QUERIES: &[Query] = &[
    Query::Groups,
    Query::Transactions,
    Query::Quorum,
    Query::Reassignments,
    Query::ConfigResources,
    Query::MoveReplica,
    Query::Token,
];

const TOPIC_RESOURCE: i8 = 2;

pub(super) fn request(ctx: &mut ClientContext<'_>, query: Query) -> Ask {
    match query {
        Query::Groups => ctx.ask(&ListGroupsRequest::default(), 5, 0),
        Query::Transactions => ctx.ask(&ListTransactionsRequest::default(), 2, 0),
        Query::Quorum => {
            let topics = vec![DescribeQuorumTopic {
                topic_name: Str::of("__cluster_metadata"),
                partitions: vec![DescribeQuorumPartition::default()],
                ..Default::default()
            }];
            ctx.ask(&DescribeQuorumRequest { topics, ..Default::default() }, 2, 0)
        }
        Query::Reassignments => {
            ctx.ask(&ListPartitionReassignmentsRequest { topics: None, ..Default::default() }, 0, 0)
        }
        Query::ConfigResources => {
            let resource_types = vec![TOPIC_RESOURCE];
            ctx.ask(&ListConfigResourcesRequest { resource_types, ..Default::default() }, 1, 0)
        }
        Query::MoveReplica => {
            let (name, partitions) = (ctx.topic_name().into(), vec![0]);
            let topics = vec![AlterReplicaLogDirTopic { name, partitions, ..Default::default() }];
            let dirs =
                vec![AlterReplicaLogDir { path: Str::of("/none"), topics, ..Default::default() }];
            ctx.ask(&AlterReplicaLogDirsRequest { dirs, ..Default::default() }, 2, 0)
        }
        Query::Token => match ctx.chance.below(4) {
            0 => ctx.ask(&create::CreateDelegationTokenRequest::default(), 2, 0),
            1 => ctx.ask(&renew::RenewDelegationTokenRequest::default(), 2, 1),
            2 => ctx.ask(&expire::ExpireDelegationTokenRequest::default(), 2, 2),
            _ => ctx.ask(&describe::DescribeDelegationTokenRequest::default(), 3, 3),
        },
    }
}

/// What earlier responses said.
#[derive(Clone, Debug, Default)]
pub(super) struct Seen {
    /// The controller of each epoch.
    controllers: BTreeMap<i32, i32>,
}

impl Seen {
    /// Judges a response, and returns its error code.
    pub fn judge(
        &mut self,
        ctx: &mut ClientContext<'_>,
        query: Query,
        asked: &Asked,
        body: &mut Reader,
    ) -> Result<i16, Failure> {
        let version = asked.version;
        let wrong = |what: &dyn std::fmt::Debug| {
            Err(Failure::new("legal_answers", format!("{asked:?} returned {what:?}")))
        };
        match query {
            Query::Groups => {
                let response: ListGroupsResponse = wire::decoded(body, version)?;
                // In a cluster, a broker lists only the groups that it coordinates.
                let is_whole = response.error_code == 0 && !ctx.ledger.is_cluster;
                let groups = &mut ctx.ledger.groups;
                for group in groups.committers().into_iter().filter(|_| is_whole) {
                    if response.groups.iter().all(|listed| *listed.group_id != *groups.name(group))
                    {
                        let (within, members) = ((asked.at, ctx.now), Vec::new());
                        groups.members.listings.push(Listing {
                            group,
                            within,
                            members,
                            api: "ListGroups",
                        });
                    }
                }
                Ok(response.error_code)
            }
            Query::Transactions => {
                let response: ListTransactionsResponse = wire::decoded(body, version)?;
                let listed = &response.transaction_states;
                let ids: BTreeSet<_> = listed.iter().map(|state| &state.transactional_id).collect();
                let producers: BTreeSet<_> = listed.iter().map(|state| state.producer_id).collect();
                let are_unique = ids.len() == listed.len() && producers.len() == listed.len();
                if are_unique { Ok(response.error_code) } else { wrong(&response) }
            }
            Query::Quorum => {
                let response: DescribeQuorumResponse = wire::decoded(body, version)?;
                let Some(found) =
                    response.topics.first().and_then(|topic| topic.partitions.first())
                else {
                    return Ok(response.error_code);
                };
                let (epoch, leader) = (found.leader_epoch, found.leader_id);
                let is_led = found.error_code == 0 && leader >= 0;
                match is_led && *self.controllers.entry(epoch).or_insert(leader) != leader {
                    true => wrong(&(found, &self.controllers)),
                    false => Ok(found.error_code),
                }
            }
            Query::Reassignments => {
                let response: ListPartitionReassignmentsResponse = wire::decoded(body, version)?;
                let mut moves = response.topics.iter().flat_map(|topic| &topic.partitions);
                let is_consistent = moves.all(|p| {
                    let (adding, removing) = (&p.adding_replicas, &p.removing_replicas);
                    adding.iter().chain(removing).all(|node| p.replicas.contains(node))
                });
                if is_consistent { Ok(response.error_code) } else { wrong(&response) }
            }
            Query::ConfigResources => {
                let response: ListConfigResourcesResponse = wire::decoded(body, version)?;
                let mut names = response.config_resources.iter().map(|found| &*found.resource_name);
                let is_right =
                    names.any(|name| name == ctx.topic_name()) || ctx.may_be_stale(asked);
                if is_right { Ok(response.error_code) } else { wrong(&response) }
            }
            Query::MoveReplica => {
                let response: AlterReplicaLogDirsResponse = wire::decoded(body, version)?;
                let found = response.results.first().and_then(|topic| topic.partitions.first());
                match found.map(|partition| partition.error_code) {
                    Some(9 | 57) => Ok(0),
                    Some(code @ 3) => Ok(code),
                    _ => wrong(&response),
                }
            }
            Query::Token => {
                let code = match asked.tag {
                    0 => {
                        wire::decoded::<create::CreateDelegationTokenResponse>(body, version)?
                            .error_code
                    }
                    1 => {
                        wire::decoded::<renew::RenewDelegationTokenResponse>(body, version)?
                            .error_code
                    }
                    2 => {
                        wire::decoded::<expire::ExpireDelegationTokenResponse>(body, version)?
                            .error_code
                    }
                    _ => {
                        wire::decoded::<describe::DescribeDelegationTokenResponse>(body, version)?
                            .error_code
                    }
                };
                if matches!(code, 61 | 64) { Ok(0) } else { wrong(&code) }
            }
        }
    }
}
