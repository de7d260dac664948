//! An administrator of share groups, who describes them and alters or deletes their offsets.

use super::share::requests::{self, Offsets};
use super::single::Single;
use super::{Ask, Asked, ClientContext, Load, Outcome, Row, wire};
use crate::chance::Chance;
use crate::failure::Failure;
use crate::heap::Nanos;
use crate::ledger::members::Listing;
use crate::ledger::shares::{Progress, Reset};
use crate::scenario::{BadInput, Params, keys};
use sordini_wire::message::alter_share_group_offsets::AlterShareGroupOffsetsResponse;
use sordini_wire::message::delete_groups::{DeleteGroupsRequest, DeleteGroupsResponse};
use sordini_wire::message::delete_share_group_offsets::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequestTopic,
    DeleteShareGroupOffsetsResponse,
};
use sordini_wire::message::list_offsets::ListOffsetsResponse;
use sordini_wire::message::share_group_describe::{
    ShareGroupDescribeRequest, ShareGroupDescribeResponse,
};
use sordini_wire::primitive::Reader;
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "share_admin",
    about: "describes share groups, alters and deletes their offsets, and deletes them",
    parameters: &[("resets", "0", "percentage of operations that alter or delete")],
    make,
    draw: |chance| draw(chance).to_string(),
};

const NON_EMPTY_GROUP: i16 = 68;
const GROUP_ID_NOT_FOUND: i16 = 69;

#[derive(Clone, Debug)]
enum Act {
    Members,
    Offsets,
    /// The end of the dead letter queue, after these offsets were described.
    QueueEnd(Offsets, Progress),
    Alter,
    DeleteOffsets,
    DeleteGroup,
}

#[derive(Clone, Debug, Default)]
struct Admin {
    resets: u64,
    at_hand: Single<(String, Act), ()>,
}

fn make(params: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    let resets = params.number("resets", 0..101)?.unwrap_or(0);
    Ok(Arc::new(Admin { resets, ..Admin::default() }))
}

fn draw(chance: &mut Chance) -> Table {
    keys!(resets = chance.pick(&[0, 10, 40]))
}

/// Enters a reset in the ledger, and returns its request.
fn reset(ctx: &mut ClientContext<'_>, name: &str, act: &Act) -> Ask {
    let topic = ctx.topic_name().to_owned();
    let mut reset = Reset { topic: Some(topic.clone()), sent: ctx.now, ..Reset::default() };
    let ask = match act {
        Act::Alter => {
            for part in ctx.partitions() {
                let start = ctx.ledger.known(part).end - ctx.chance.below(20) as i64;
                reset.starts.push(start.max(ctx.ledger.first_offset));
            }
            ctx.ask(&requests::alter_offsets(name, &topic, &reset.starts), 0, 0)
        }
        Act::DeleteOffsets => {
            let topic_name = topic.into();
            let topic = DeleteShareGroupOffsetsRequestTopic { topic_name, ..Default::default() };
            let (group_id, topics) = (name.into(), vec![topic]);
            ctx.ask(
                &DeleteShareGroupOffsetsRequest { group_id, topics, ..Default::default() },
                0,
                0,
            )
        }
        _ => {
            reset.topic = None;
            let number = ctx.ledger.groups.number(name);
            ctx.ledger.groups.deleted.insert(number);
            let groups_names = vec![name.into()];
            ctx.ask(&DeleteGroupsRequest { groups_names, ..Default::default() }, 2, 0)
        }
    };
    ctx.ledger.share_group(name).resets.insert((ctx.client, ctx.now), reset);
    ask
}

/// The first error code of the response to a reset.
fn reset_code(act: &Act, asked: &Asked, body: &mut Reader) -> Result<i16, Failure> {
    let codes: Vec<i16> = match act {
        Act::Alter => {
            let response: AlterShareGroupOffsetsResponse = wire::decoded(body, asked.version)?;
            let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
            [response.error_code].into_iter().chain(partitions.map(|p| p.error_code)).collect()
        }
        Act::DeleteOffsets => {
            let response: DeleteShareGroupOffsetsResponse = wire::decoded(body, asked.version)?;
            let topics = response.responses.iter().map(|topic| topic.error_code);
            [response.error_code].into_iter().chain(topics).collect()
        }
        _ => {
            let response: DeleteGroupsResponse = wire::decoded(body, asked.version)?;
            response.results.iter().map(|result| result.error_code).collect()
        }
    };
    Ok(codes.into_iter().find(|code| *code != 0).unwrap_or(0))
}

fn list(
    ctx: &mut ClientContext<'_>,
    name: &str,
    asked: Nanos,
    api: &'static str,
    ids: Vec<String>,
) {
    let (group, within) = (ctx.ledger.groups.number(name), (asked, ctx.now));
    ctx.ledger.groups.members.listings.push(Listing { group, within, members: ids, api });
}

impl Admin {
    /// Records a response, and returns its error code.
    fn judge(
        &mut self,
        ctx: &mut ClientContext<'_>,
        (name, act): (String, Act),
        asked: &Asked,
        body: &mut Reader,
    ) -> Result<i16, Failure> {
        match act {
            Act::Members => {
                let response: ShareGroupDescribeResponse = wire::decoded(body, asked.version)?;
                let found = response.groups.first();
                let code = found.map_or(-1, |found| found.error_code);
                if matches!(code, 0 | GROUP_ID_NOT_FOUND) {
                    let members = found.iter().flat_map(|found| &found.members);
                    let ids = members.map(|member| member.member_id.to_string()).collect();
                    list(ctx, &name, asked.at, "ShareGroupDescribe", ids);
                }
                Ok(code)
            }
            Act::Offsets => {
                let found = match requests::offsets(wire::decoded(body, asked.version)?) {
                    Ok(found) => found,
                    Err(code) => return Ok(code),
                };
                let seen =
                    Progress { asked: asked.at, answered: ctx.now, start: 0, queue_end: None };
                let group = ctx.ledger.share_group(&name);
                requests::record(group, &found, seen);
                if group.has_queue {
                    self.at_hand.want((name, Act::QueueEnd(found, seen)));
                }
                Ok(0)
            }
            Act::QueueEnd(found, seen) => {
                let response: ListOffsetsResponse = wire::decoded(body, asked.version)?;
                let end = response.topics.first().and_then(|topic| topic.partitions.first());
                let (code, end) = end.map_or((-1, 0), |end| (end.error_code, end.offset));
                let windows = &mut ctx.ledger.share_group(&name).windows;
                for key in found.keys().filter(|_| code == 0) {
                    let mut all =
                        windows.get_mut(key).expect("it was described").progress.iter_mut();
                    let own = all.rfind(|p| (p.asked, p.answered) == (seen.asked, seen.answered));
                    own.expect("it was recorded").queue_end = Some(end);
                }
                Ok(code)
            }
            Act::Alter | Act::DeleteOffsets | Act::DeleteGroup => {
                let code = reset_code(&act, asked, body)?;
                let (key, now) = ((ctx.client, asked.at), ctx.now);
                let resets = &mut ctx.ledger.share_group(&name).resets;
                let reset = resets.remove(&key).expect("it was sent");
                let has_no_offsets = code == 3 && matches!(act, Act::DeleteOffsets);
                if has_no_offsets || matches!(code, 35 | NON_EMPTY_GROUP | GROUP_ID_NOT_FOUND) {
                    return Ok(if has_no_offsets { GROUP_ID_NOT_FOUND } else { code });
                }
                resets.insert(key, Reset { ended: Some(now), is_confirmed: code == 0, ..reset });
                if code == 0 {
                    list(ctx, &name, asked.at, "a change by an administrator", Vec::new());
                }
                Ok(code)
            }
        }
    }
}

impl Load for Admin {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        let names: Vec<String> = ctx.ledger.shares.groups.keys().cloned().collect();
        if !names.is_empty() && self.at_hand.begins(ctx) {
            let acts: &[Act] = match ctx.happens(self.resets) {
                true => &[Act::Alter, Act::Alter, Act::DeleteOffsets, Act::DeleteGroup],
                false => &[Act::Offsets, Act::Offsets, Act::Offsets, Act::Members],
            };
            self.at_hand.want((ctx.chance.pick(&names).clone(), ctx.chance.pick(acts).clone()));
        }
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let (name, act) = self.at_hand.due()?;
        self.at_hand.sent(());
        Some(match act {
            Act::Members => {
                let group_ids = vec![name.into()];
                ctx.ask(&ShareGroupDescribeRequest { group_ids, ..Default::default() }, 1, 0)
            }
            Act::Offsets => {
                let version = *ctx.chance.pick(&[0, 1]);
                let mut ask = ctx.ask(&requests::describe_offsets(&name), version, 0);
                // The coordinator asks the partitions' leaders for the lag.
                ask.asked.patience = crate::heap::SECOND * u64::from(ctx.ledger.is_cluster);
                ask
            }
            Act::QueueEnd(..) => {
                let queue = ctx.ledger.share_group(&name).settings.queue.clone()?;
                ctx.ask(&wire::list_offsets(&queue, &[(0, -1)]), 7, 0)
            }
            act => reset(ctx, &name, &act),
        })
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        body: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let wanted = self.at_hand.asked()?.0.clone();
        self.at_hand.done();
        match self.judge(ctx, wanted, asked, body)? {
            0 => Ok(Outcome::Success),
            code @ (NON_EMPTY_GROUP | GROUP_ID_NOT_FOUND) => Ok(Outcome::Refused(code)),
            code => ctx.outcome_at_latest_level(asked, code),
        }
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        self.at_hand.lost(ctx);
    }

    fn is_finished(&self) -> bool {
        self.at_hand.is_finished()
    }
}
