//! Coordinators describe their groups and transactions consistently, and serve only true members.

use super::agreement::{Attempt, Miss, ensure, first, same, served};
use crate::failure::Failure;
use crate::world::{Node, World};
use sordini_btree::BTreeSet;
use sordini_wire::message::Message;
use sordini_wire::message::consumer_group_describe::{
    Assignment, ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, DescribedGroup,
};
use sordini_wire::message::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
};
use sordini_wire::message::describe_groups::{DescribeGroupsRequest, DescribeGroupsResponse};
use sordini_wire::message::describe_transactions::{
    DescribeTransactionsRequest, DescribeTransactionsResponse,
};
use sordini_wire::message::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use sordini_wire::message::heartbeat::{HeartbeatRequest, HeartbeatResponse};
use sordini_wire::message::list_groups::{ListGroupsRequest, ListGroupsResponse, ListedGroup};
use sordini_wire::message::list_transactions::{ListTransactionsRequest, ListTransactionsResponse};
use sordini_wire::message::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestTopic, OffsetCommitResponse,
};
use sordini_wire::message::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteRequestTopic, OffsetDeleteResponse,
};
use sordini_wire::message::share_group_describe::{
    ShareGroupDescribeRequest, ShareGroupDescribeResponse,
};
use sordini_wire::message::share_group_heartbeat::{
    ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse,
};
use sordini_wire::message::streams_group_describe::{
    StreamsGroupDescribeRequest, StreamsGroupDescribeResponse,
};
use sordini_wire::message::streams_group_heartbeat::{
    StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse,
};
use sordini_wire::message::sync_group::{SyncGroupRequest, SyncGroupResponse};
use sordini_wire::primitive::{Reader, Str};
use sordini_wire::record::group::subscription::ConsumerProtocolSubscription;

/// No group reaches this epoch or generation.
const FUTURE: i32 = 1 << 30;
/// How many groups of a node are examined.
const GROUPS_MAX: usize = 4;

/// A member's ID, its epoch unless it is classic, and the topics whose offsets it keeps.
type Member = (Str, i32, Vec<Str>);

impl World {
    /// In a fork, while the faults last and the groups still have their members.
    pub(in crate::world) fn audit_members(&mut self) -> Result<(), Failure> {
        // A single node loads its groups around corrupt records.
        let is_intact = |node: &&Node| {
            let platter = &node.platter;
            self.scenario.cluster || platter.is_sound() && platter.counts.bites == 0
        };
        let nodes = self.members().filter(|node| node.listening).filter(is_intact);
        let nodes = Vec::from_iter(nodes.map(|node| node.id));
        self.in_fork(|fork| {
            fork.watch_advances(false);
            fork.aimed.clear();
            (fork.stormy, fork.lively) = (false, false);
            nodes.into_iter().try_for_each(|node| fork.uphold(node, 0, World::examine_groups))
        })
    }

    fn list_groups(&mut self, node: u32, request: &ListGroupsRequest) -> Attempt<Vec<ListedGroup>> {
        let response: ListGroupsResponse = self.call(node, request, 5)?;
        served(response.error_code).map(|()| response.groups)
    }

    fn examine_groups(&mut self, node: u32) -> Attempt {
        let all = ListGroupsRequest::default();
        let listed = self.list_groups(node, &all)?;
        match self.examine_listed(node, listed.clone()) {
            // Members expire meanwhile, since their clients have stopped.
            Err(Miss::Wrong(_)) if self.list_groups(node, &all)? != listed => Err(Miss::Unanswered),
            result => result,
        }
    }

    fn examine_listed(&mut self, node: u32, mut listed: Vec<ListedGroup>) -> Attempt {
        listed.sort_by_key(|group| &*group.group_state == "Empty");
        for group in listed.iter().take(GROUPS_MAX) {
            let (name, (state, members)) = (&group.group_id, self.describe_group(node, group)?);
            same(&format!("the listed state of {name}"), &state, &group.group_state)?;
            let impossible = if members.is_empty() { "Stable" } else { "Empty" };
            ensure(&*state != impossible, || format!("{name} is {state} with {members:?}"))?;
            let Some((id, epoch, topics)) = members.get(self.seed as usize % members.len().max(1))
            else {
                continue;
            };
            self.impersonate(node, name, (id, FUTURE))?;
            self.impersonate(node, name, (&Str::of("stranger"), (*epoch).max(1)))?;
            for topic in topics {
                let code = self.delete_offset(node, name, topic)?;
                let what = format!("whether {name} keeps the offsets of the subscribed {topic}");
                same(&what, true, code != 0)?;
            }
        }
        Ok(())
    }

    /// The state and the members.
    fn describe_group(&mut self, node: u32, listed: &ListedGroup) -> Attempt<(Str, Vec<Member>)> {
        let group_ids = vec![listed.group_id.clone()];
        Ok(match &*listed.group_type {
            "consumer" => {
                let request = ConsumerGroupDescribeRequest { group_ids, ..Default::default() };
                let response: ConsumerGroupDescribeResponse = self.call(node, &request, 1)?;
                let group = first(response.groups)?;
                served(group.error_code)?;
                if self.advances.is_assigned_by_coordinator(&group.group_id) {
                    judge_assignment(&group)?;
                }
                let all = group.members.into_iter();
                let all = all.map(|m| (m.member_id, m.member_epoch, m.subscribed_topic_names));
                (group.group_state, all.collect())
            }
            "share" => {
                let request = ShareGroupDescribeRequest { group_ids, ..Default::default() };
                let response: ShareGroupDescribeResponse = self.call(node, &request, 1)?;
                let group = first(response.groups)?;
                served(group.error_code)?;
                let all = group.members.into_iter().map(|m| (m.member_id, m.member_epoch, vec![]));
                (group.group_state, all.collect())
            }
            "streams" => {
                let request = StreamsGroupDescribeRequest { group_ids, ..Default::default() };
                let response: StreamsGroupDescribeResponse = self.call(node, &request, 0)?;
                let group = first(response.groups)?;
                served(group.error_code)?;
                let parts = group.topology.into_iter().filter_map(|t| t.subtopologies).flatten();
                let topics = Vec::from_iter(parts.flat_map(|part| part.source_topics));
                let all = group.members.into_iter();
                let all = all.map(|m| (m.member_id, m.member_epoch, topics.clone()));
                (group.group_state, all.collect())
            }
            _ => {
                let request = DescribeGroupsRequest { groups: group_ids, ..Default::default() };
                let response: DescribeGroupsResponse = self.call(node, &request, 6)?;
                let group = first(response.groups)?;
                served(group.error_code)?;
                let all = group.members.into_iter().map(|member| {
                    let mut metadata = Reader::new(member.member_metadata);
                    let read = metadata.i16().and_then(|_version| {
                        ConsumerProtocolSubscription::decode(&mut metadata, 0)
                    });
                    (member.member_id, 0, read.map(|read| read.topics).unwrap_or_default())
                });
                (group.group_state, all.collect())
            }
        })
    }

    /// No request of any protocol may succeed for an ID and epoch that no member has.
    fn impersonate(&mut self, node: u32, group: &Str, (id, epoch): (&Str, i32)) -> Attempt {
        macro_rules! ask {
            ($request:ident, $version:expr, $($field:ident: $value:expr),+) => {{
                let (group_id, member_id) = (group.clone(), id.clone());
                let request =
                    $request { group_id, member_id, $($field: $value,)+ ..Default::default() };
                self.call(node, &request, $version)?
            }};
        }
        let refuses = |api: &str, code: i16| {
            let what = format!("whether {group} refuses {api} of {id} in epoch {epoch}");
            same(&what, true, code != 0)
        };
        let found: HeartbeatResponse = ask!(HeartbeatRequest, 4, generation_id: epoch);
        refuses("Heartbeat", found.error_code)?;
        let found: SyncGroupResponse = ask!(SyncGroupRequest, 4, generation_id: epoch);
        refuses("SyncGroup", found.error_code)?;
        let topics = vec![OffsetCommitRequestTopic {
            name: self.scenario.topics.first().map_or("", |topic| &*topic.0).into(),
            partitions: vec![Default::default()],
            ..Default::default()
        }];
        let found: OffsetCommitResponse =
            ask!(OffsetCommitRequest, 9, generation_id_or_member_epoch: epoch, topics: topics);
        refuses("OffsetCommit", first(first(found.topics)?.partitions)?.error_code)?;
        let found: ConsumerGroupHeartbeatResponse = ask!(ConsumerGroupHeartbeatRequest, 1,
            member_epoch: epoch, topic_partitions: Some(vec![]));
        refuses("ConsumerGroupHeartbeat", found.error_code)?;
        let found: ShareGroupHeartbeatResponse =
            ask!(ShareGroupHeartbeatRequest, 1, member_epoch: epoch);
        refuses("ShareGroupHeartbeat", found.error_code)?;
        let found: StreamsGroupHeartbeatResponse = ask!(StreamsGroupHeartbeatRequest, 0,
            member_epoch: epoch,
            active_tasks: Some(vec![]), standby_tasks: Some(vec![]), warmup_tasks: Some(vec![]));
        refuses("StreamsGroupHeartbeat", found.error_code)
    }

    fn delete_offset(&mut self, node: u32, group: &Str, topic: &Str) -> Attempt<i16> {
        let (name, partitions) = (topic.clone(), vec![Default::default()]);
        let topics = vec![OffsetDeleteRequestTopic { name, partitions, ..Default::default() }];
        let request = OffsetDeleteRequest { group_id: group.clone(), topics, ..Default::default() };
        let response: OffsetDeleteResponse = self.call(node, &request, 0)?;
        served(response.error_code)?;
        Ok(first(first(response.topics)?.partitions)?.error_code)
    }

    /// Each filter of ListGroups selects from the whole list.
    pub(super) fn compare_group_lists(&mut self, node: u32) -> Attempt {
        let all = self.list_groups(node, &ListGroupsRequest::default())?;
        self.confirm_coordinator(node, 0, all.iter().map(|g| g.group_id.clone()).collect())?;
        for (state, kind) in [("Empty", ""), ("Stable", ""), ("", "classic"), ("Empty", "share")] {
            let filter = |word| Vec::from_iter(Some(Str::of(word)).filter(|word| !word.is_empty()));
            let (states_filter, types_filter) = (filter(state), filter(kind));
            let request = ListGroupsRequest { states_filter, types_filter, ..Default::default() };
            let mut expected = all.clone();
            expected.retain(|g| g.group_state.starts_with(state) && g.group_type.starts_with(kind));
            same("a filter of ListGroups", expected, self.list_groups(node, &request)?)?;
        }
        Ok(())
    }

    /// ListTransactions agrees with DescribeTransactions, and with each of its filters.
    pub(super) fn compare_transaction_lists(&mut self, node: u32) -> Attempt {
        let list = |world: &mut World, request: ListTransactionsRequest| {
            let response: ListTransactionsResponse = world.call(node, &request, 2)?;
            served(response.error_code).map(|()| response.transaction_states)
        };
        let all = list(self, ListTransactionsRequest::default())?;
        let one = first(all.clone())?;
        let ids = Vec::from_iter(all.iter().map(|one| one.transactional_id.clone()));
        self.confirm_coordinator(node, 1, ids.clone())?;
        let request = DescribeTransactionsRequest { transactional_ids: ids, ..Default::default() };
        let response: DescribeTransactionsResponse = self.call(node, &request, 0)?;
        for (listed, found) in all.iter().zip(response.transaction_states) {
            served(found.error_code)?;
            let expected = (listed.producer_id, &listed.transaction_state);
            same("DescribeTransactions", expected, (found.producer_id, &found.transaction_state))?;
        }
        let mut requests: [ListTransactionsRequest; 2] = Default::default();
        requests[0].state_filters.push(one.transaction_state.clone());
        requests[1].producer_id_filters.push(one.producer_id);
        for request in requests {
            let mut expected = all.clone();
            expected.retain(|other| {
                request.state_filters.contains(&other.transaction_state)
                    || request.producer_id_filters.contains(&other.producer_id)
            });
            same("a filter of ListTransactions", expected, list(self, request)?)?;
        }
        Ok(())
    }

    /// FindCoordinator names the node that lists these keys.
    fn confirm_coordinator(&mut self, node: u32, key_type: i8, keys: Vec<Str>) -> Attempt {
        first(keys.clone())?;
        let request =
            FindCoordinatorRequest { key_type, coordinator_keys: keys, ..Default::default() };
        let response: FindCoordinatorResponse = self.call(self.home(node), &request, 4)?;
        response.coordinators.into_iter().try_for_each(|found| {
            served(found.error_code)?;
            same(&format!("the coordinator of {}", found.key), self.broker_id(node), found.node_id)
        })
    }
}

/// The rules of KIP-848 for epochs, owners and targets.
fn judge_assignment(group: &DescribedGroup) -> Attempt {
    let parts = |assignment: &Assignment| {
        let all = assignment.topic_partitions.iter();
        Vec::from_iter(all.flat_map(|t| t.partitions.iter().map(|p| (t.topic_name.clone(), *p))))
    };
    let rule = |holds, what: &str| ensure(holds, || format!("{what}: {group:?}"));
    let (members, epoch) = (&group.members, group.assignment_epoch);
    let (mut owned, mut targeted) = (BTreeSet::new(), BTreeSet::new());
    for member in members {
        let (own, target) = (parts(&member.assignment), parts(&member.target_assignment));
        let is_there = member.member_epoch == group.group_epoch && own == target;
        rule(is_there || &*group.group_state != "Stable", "a member of a stable group is behind")?;
        rule(member.member_epoch <= epoch && epoch <= group.group_epoch, "an epoch is ahead")?;
        rule(own.into_iter().all(|part| owned.insert(part)), "a partition has two owners")?;
        rule(target.into_iter().all(|part| targeted.insert(part)), "two targets overlap")?;
    }
    // With several topics, it depends on the assignor what is even.
    let share_one_topic = members.iter().all(|member| {
        let (names, regex) = (&member.subscribed_topic_names, &member.subscribed_topic_regex);
        (names.len() == 1 && *names == members[0].subscribed_topic_names)
            && regex.as_ref().is_none_or(|regex| regex.is_empty())
    });
    if members.len() < 2 || !share_one_topic || epoch < group.group_epoch {
        return Ok(());
    }
    let shares = members.iter().map(|member| parts(&member.target_assignment).len());
    let is_even = shares.clone().max() <= shares.min().map(|least| least + 1);
    rule(is_even, "the targets are unbalanced")
}
