//! An observer outside all groups and transactions, like a lag monitor or a console.
//!
//! It reads the offsets and members of the groups, the state of transactional IDs, and the
//! transactional partitions with `read_committed`. All of it is compared with the ledger.

mod cluster;

use super::committed::committed;
use super::single::Single;
use super::transactional::fetched;
use super::{Ask, Asked, ClientContext, Load, Outcome, Row, no_parameters, offsets, wire};
use crate::failure::Failure;
use crate::ledger::groups::CONSUMER;
use crate::ledger::members::Listing;
use crate::ledger::transactions::LogName;
use sordini_btree::BTreeMap;
use sordini_wire::message::consumer_group_describe::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse,
};
use sordini_wire::message::describe_groups::{DescribeGroupsRequest, DescribeGroupsResponse};
use sordini_wire::message::describe_transactions::{
    DescribeTransactionsRequest, DescribeTransactionsResponse,
};
use sordini_wire::message::list_offsets::ListOffsetsResponse;
use sordini_wire::primitive::Reader;
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "monitor",
    about: "reads offsets, members, transactions and cluster state from outside",
    parameters: &[],
    make: |_| Ok(Arc::new(Monitor::default())),
    draw: no_parameters,
};

const OFFSET_OUT_OF_RANGE: i16 = 1;
const GROUP_ID_NOT_FOUND: i16 = 69;
const TRANSACTIONAL_ID_NOT_FOUND: i16 = 105;

#[derive(Clone, Debug)]
enum Act {
    Offsets {
        group: u32,
        is_stable: bool,
    },
    ClassicMembers(u32),
    ConsumerMembers(u32),
    /// With the producer ID and epoch that a client was given before.
    Transaction(String, Option<(i64, i16)>),
    FindStart(LogName),
    Read(LogName, i64),
    Cluster(cluster::Query),
}

#[derive(Clone, Debug, Default)]
struct Monitor {
    at_hand: Single<Act, ()>,
    /// The next offset to read.
    positions: BTreeMap<LogName, i64>,
    cluster: cluster::Seen,
}

/// One of `all`, if there are any.
fn any<T>(ctx: &mut ClientContext<'_>, mut all: Vec<T>) -> Option<T> {
    (!all.is_empty()).then(|| all.swap_remove(ctx.chance.index(all.len())))
}

impl Monitor {
    fn choose(&mut self, ctx: &mut ClientContext<'_>) -> Option<Act> {
        let (groups, known) = (ctx.ledger.groups.committers(), &ctx.ledger.transactions);
        Some(match ctx.chance.below(10) {
            0..3 => Act::Offsets { group: any(ctx, groups)?, is_stable: ctx.chance.odds(1, 2) },
            3 | 4 => match any(ctx, groups)? {
                group @ ..CONSUMER => Act::ClassicMembers(group),
                group => Act::ConsumerMembers(group),
            },
            5 => {
                let ids =
                    known.ids.iter().map(|(id, known)| (id.clone(), known.producer)).collect();
                any(ctx, ids).map(|(id, told)| Act::Transaction(id, told))?
            }
            6..9 => {
                let logs = known.logs.keys().cloned().collect();
                let log = any(ctx, logs)?;
                // What was read once must read the same later.
                match self.positions.get(&log).filter(|_| !ctx.chance.odds(1, 8)) {
                    Some(position) => Act::Read(log, *position),
                    None => Act::FindStart(log),
                }
            }
            _ => None?,
        })
    }

    /// Judges a response, and returns its error code.
    fn judge(
        &mut self,
        ctx: &mut ClientContext<'_>,
        act: Act,
        asked: &Asked,
        body: &mut Reader,
    ) -> Result<i16, Failure> {
        let (version, within) = (asked.version, (asked.at, ctx.now));
        let empty = || Failure::new("wire", format!("the response to {asked:?} is empty"));
        let listed = |ctx: &mut ClientContext<'_>, group, api, members| {
            ctx.ledger.groups.members.listings.push(Listing { group, within, members, api });
        };
        Ok(match act {
            Act::Offsets { group, is_stable } => {
                match offsets::found(wire::decoded(body, version)?) {
                    Ok(found) => {
                        offsets::record(ctx.ledger, group, &found, is_stable, within);
                        0
                    }
                    Err(code) => code,
                }
            }
            Act::ClassicMembers(group) => {
                let mut response: DescribeGroupsResponse = wire::decoded(body, version)?;
                let found = response.groups.pop().ok_or_else(empty)?;
                if !matches!(found.error_code, 0 | GROUP_ID_NOT_FOUND) {
                    return Ok(found.error_code);
                }
                let members = found.members.iter().map(|m| m.member_id.to_string()).collect();
                listed(ctx, group, "DescribeGroups", members);
                0
            }
            Act::ConsumerMembers(group) => {
                let mut response: ConsumerGroupDescribeResponse = wire::decoded(body, version)?;
                let found = response.groups.pop().ok_or_else(empty)?;
                let members = found.members.iter().map(|m| m.member_id.to_string()).collect();
                match found.error_code {
                    0 => listed(ctx, group, "ConsumerGroupDescribe", members),
                    GROUP_ID_NOT_FOUND => {} // a classic group at the moment
                    code => return Ok(code),
                }
                0
            }
            Act::Transaction(id, told) => {
                let mut response: DescribeTransactionsResponse = wire::decoded(body, version)?;
                let found = response.transaction_states.pop().ok_or_else(empty)?;
                let is_older = |(producer, epoch)| match found.error_code {
                    0 => found.producer_id == producer && found.producer_epoch < epoch,
                    _ => !ctx.ledger.may_age(ctx.now, ctx.ledger.expiry.ids_ms),
                };
                if !matches!(found.error_code, 0 | TRANSACTIONAL_ID_NOT_FOUND) {
                    return Ok(found.error_code);
                }
                let may_be_older = ctx.ledger.is_id_damaged(&id);
                if told.is_some_and(is_older) && !may_be_older {
                    let what =
                        format!("{found:?} is older than {told:?}, which a client was given");
                    return Err(Failure::new("transactions", what));
                }
                0
            }
            Act::FindStart(log) => {
                let mut response: ListOffsetsResponse = wire::decoded(body, version)?;
                let found = response.topics.pop().and_then(|mut topic| topic.partitions.pop());
                let found = found.ok_or_else(empty)?;
                self.positions.extend((found.error_code == 0).then_some((log, found.offset)));
                found.error_code
            }
            Act::Read(log, from) => {
                let (data, mut floor) = (fetched(asked, body)?, from);
                let visible = committed(&data, &mut floor)?;
                ctx.ledger.read_committed(&log, from..floor, &visible, ctx.now)?;
                if data.error_code == OFFSET_OUT_OF_RANGE {
                    self.positions.remove(&log);
                    return Ok(0);
                }
                self.positions.insert(log, floor);
                data.error_code
            }
            Act::Cluster(query) => self.cluster.judge(ctx, query, asked, body)?,
        })
    }
}

impl Load for Monitor {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if self.at_hand.begins(ctx) {
            let act = self.choose(ctx);
            self.at_hand
                .want(act.unwrap_or_else(|| Act::Cluster(*ctx.chance.pick(cluster::QUERIES))));
        }
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let act = self.at_hand.due()?;
        self.at_hand.sent(());
        let name = |group| ctx.ledger.groups.name(group);
        Some(match act {
            Act::Offsets { group, is_stable: true } => {
                ctx.ask(&offsets::fetch_stable(ctx.ledger, group), 8, 0)
            }
            Act::Offsets { group, .. } => ctx.ask(&offsets::fetch_all(&name(group), false), 9, 0),
            Act::ClassicMembers(group) => {
                let groups = vec![name(group).into()];
                let version = *ctx.chance.pick(&[0, 5, 6]);
                ctx.ask(&DescribeGroupsRequest { groups, ..Default::default() }, version, 0)
            }
            Act::ConsumerMembers(group) => {
                let group_ids = vec![name(group).into()];
                ctx.ask(&ConsumerGroupDescribeRequest { group_ids, ..Default::default() }, 1, 0)
            }
            Act::Transaction(id, _) => {
                let transactional_ids = vec![id.into()];
                ctx.ask(
                    &DescribeTransactionsRequest { transactional_ids, ..Default::default() },
                    0,
                    0,
                )
            }
            Act::FindStart((topic, partition)) => {
                ctx.ask(&wire::list_offsets(&topic, &[(partition, -2)]), 7, 0)
            }
            Act::Read((topic, partition), from) => {
                let mut request = wire::fetch(&topic, partition, from, 3000, 0);
                request.isolation_level = 1;
                ctx.ask(&request, 12, 0)
            }
            Act::Cluster(query) => cluster::request(ctx, query),
        })
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        body: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let act = self.at_hand.asked()?.0.clone();
        self.at_hand.done();
        match self.judge(ctx, act.clone(), asked, body)? {
            0 => Ok(Outcome::Success),
            code if ctx.is_passing(asked, code) => Ok(Outcome::Unknown(code)),
            code => Err(Failure::new("legal_answers", format!("{act:?} returned error {code}"))),
        }
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        self.at_hand.lost(ctx);
    }

    fn is_finished(&self) -> bool {
        self.at_hand.is_finished()
    }
}
