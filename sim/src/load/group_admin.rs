//! An administrator who deletes groups and their offsets, and resets offsets, while members come
//! and go. Each change enters the ledger like a commit; a deletion commits the offset -1.

use super::single::Single;
use super::{Ask, Asked, ClientContext, Load, Outcome, Row, no_parameters, wire};
use crate::failure::Failure;
use crate::ledger::groups::{GroupPart, NAMED};
use crate::ledger::members::Listing;
use sordini_wire::message::delete_groups::{DeleteGroupsRequest, DeleteGroupsResponse};
use sordini_wire::message::offset_commit::OffsetCommitResponse;
use sordini_wire::message::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
    OffsetDeleteResponse,
};
use sordini_wire::primitive::{Reader, Str};
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "group_admin",
    about: "deletes the groups of other workloads, and deletes or resets their offsets",
    parameters: &[],
    make: |_| Ok(Arc::new(GroupAdmin::default())),
    draw: no_parameters,
};

/// The group has members, does not exist, or reads the topic.
const REFUSALS: &[i16] = &[22, 25, 68, 69, 86];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Act {
    DeleteGroup,
    DeleteOffsets,
    Reset(i64),
}

#[derive(Clone, Debug, Default)]
struct GroupAdmin {
    /// The group and the act; then its changes in the ledger.
    at_hand: Single<(u32, Act), Vec<(GroupPart, usize)>>,
}

impl Load for GroupAdmin {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if self.at_hand.begins(ctx) {
            let mut groups = ctx.ledger.groups.committers();
            groups.retain(|group| *group < NAMED);
            let group = if groups.is_empty() { 0 } else { *ctx.chance.pick(&groups) };
            let reset = Act::Reset(ctx.chance.below(1000) as i64);
            self.at_hand
                .want((group, *ctx.chance.pick(&[Act::DeleteGroup, Act::DeleteOffsets, reset])));
        }
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let (group, act) = self.at_hand.due()?;
        let (group_id, name) = (Str::from(ctx.ledger.groups.name(group)), ctx.topic_name().into());
        let mut parts: Vec<_> = ctx.partitions().collect();
        let indexes = 0..parts.len() as i32;
        if act == Act::DeleteGroup {
            parts.extend(ctx.ledger.groups.parts(group).iter().filter(|p| p.topic != ctx.topic));
            ctx.ledger.groups.deleted.insert(group);
        }
        let committed_offset = if let Act::Reset(offset) = act { offset } else { -1 };
        let change = |part| {
            ((group, part), ctx.ledger.groups.commit((group, part), committed_offset, ctx.now))
        };
        self.at_hand.sent(parts.into_iter().map(change).collect());
        Some(match act {
            Act::DeleteGroup => {
                let request =
                    DeleteGroupsRequest { groups_names: vec![group_id], ..Default::default() };
                ctx.ask(&request, 2, 0)
            }
            Act::DeleteOffsets => {
                let partition = |partition_index| OffsetDeleteRequestPartition {
                    partition_index,
                    ..Default::default()
                };
                let partitions = indexes.map(partition).collect();
                let topics =
                    vec![OffsetDeleteRequestTopic { name, partitions, ..Default::default() }];
                ctx.ask(&OffsetDeleteRequest { group_id, topics, ..Default::default() }, 0, 0)
            }
            Act::Reset(_) => {
                let offsets = indexes.map(|index| (index, committed_offset));
                let request = wire::commit_offsets(group_id, name, offsets);
                ctx.ask(&request, 9, 0)
            }
        })
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        body: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let (&(group, act), changes) = self.at_hand.asked()?;
        let code = match act {
            Act::DeleteGroup => {
                let response: DeleteGroupsResponse = wire::decoded(body, asked.version)?;
                response.results.first().map_or(-1, |result| result.error_code)
            }
            Act::DeleteOffsets => {
                let response: OffsetDeleteResponse = wire::decoded(body, asked.version)?;
                let first = response.topics.first().and_then(|topic| topic.partitions.first());
                first.map_or(response.error_code, |partition| partition.error_code)
            }
            Act::Reset(_) => {
                let response: OffsetCommitResponse = wire::decoded(body, asked.version)?;
                let first = response.topics.first().and_then(|topic| topic.partitions.first());
                first.map_or(-1, |partition| partition.error_code)
            }
        };
        let outcome = match code {
            0 => Outcome::Success,
            _ if REFUSALS.contains(&code) => Outcome::Refused(code),
            _ if ctx.is_passing(asked, code) => Outcome::Unknown(code),
            _ => {
                return Err(Failure::new(
                    "legal_answers",
                    format!("{act:?} returned error {code}"),
                ));
            }
        };
        let groups = &mut ctx.ledger.groups;
        for (part, number) in changes {
            match code {
                0 => groups.acked(*part, *number, ctx.now),
                _ => groups.refused(*part, *number),
            }
        }
        // Only a group without members permits these.
        if code == 0 && act != Act::DeleteOffsets {
            let (within, members) = ((asked.at, ctx.now), Vec::new());
            groups.members.listings.push(Listing {
                group,
                within,
                members,
                api: "a change by an administrator",
            });
        }
        self.at_hand.done();
        Ok(outcome)
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        self.at_hand.lost(ctx);
    }

    fn is_finished(&self) -> bool {
        self.at_hand.is_finished()
    }
}
