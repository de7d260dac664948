//! An operator who works beside the balancer: asks for its plans, reassigns against it, demotes
//! nodes, pins a topic, chooses racks for leaders, pauses and resumes.
//!
//! Once the load is steady, it only asks, and ends its pause.

use super::operator::{Setting, alteration};
use super::single::Single;
use super::{Ask, Asked, ClientContext, Load, Outcome, Row, moves, no_parameters, wire};
use crate::failure::Failure;
use crate::scenario::{BadInput, Params, rack};
use sordini_core::base::balance::{BalanceReply, BalanceRequest, Plan, WhatIf};
use sordini_core::metadata::{NodeId, Resource, ResourceKind};
use sordini_wire::error::ErrorCode;
use sordini_wire::message::describe_quorum::{DescribeQuorumRequest, DescribeQuorumResponse};
use sordini_wire::message::incremental_alter_configs::IncrementalAlterConfigsResponse;
use sordini_wire::message::metadata::MetadataResponse;
use sordini_wire::primitive::Reader;
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "balance_admin",
    about: "asks for the balancer's plans, reassigns, demotes, pins, pauses and resumes",
    parameters: &[(
        "does",
        "\"explain\"",
        "some of: explain reassign demote pin racks pause resume advise",
    )],
    make,
    draw: no_parameters,
};

const ACTIONS: [&str; 8] =
    ["explain", "reassign", "demote", "pin", "racks", "pause", "resume", "advise"];

#[derive(Clone, Debug)]
enum Step {
    Ask(BalanceRequest),
    /// Where are the replicas?
    Describe,
    Reassign(moves::Move),
    Alter(Setting),
}

#[derive(Clone, Debug)]
struct BalanceAdmin {
    does: Arc<[&'static str]>,
    step: Single<Step, ()>,
    demoted: Option<u32>,
    has_pinned: bool,
    is_advised: bool,
}

fn make(params: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    let names = params.text("does")?.unwrap_or_else(|| "explain".to_owned());
    let find = |name: &str| ACTIONS.into_iter().find(|known| *known == name);
    let does: Option<Vec<&str>> = names.split_whitespace().map(find).collect();
    let does = does.filter(|does| !does.is_empty()).ok_or_else(|| {
        params.bad(format_args!("does: expected some of {}; got \"{names}\"", ACTIONS.join(" ")))
    })?;
    let (does, step) = (does.into(), Single::default());
    Ok(Arc::new(BalanceAdmin { does, step, demoted: None, has_pinned: false, is_advised: false }))
}

fn illegal(what: impl std::fmt::Debug) -> Failure {
    Failure::new("legal_answers", format!("the balancer's operator got {what:?}"))
}

fn some_member(ctx: &mut ClientContext<'_>) -> u32 {
    let members: Vec<u32> = ctx.ledger.fleet.members.iter().copied().collect();
    *ctx.chance.pick(&members)
}

fn question(ctx: &mut ClientContext<'_>) -> BalanceRequest {
    let mut what_if = WhatIf::default();
    match ctx.chance.below(6) {
        0 => return BalanceRequest::Status,
        1 => return BalanceRequest::History,
        2 => what_if.without = vec![some_member(ctx) as i32],
        3 => what_if.add = vec![String::new(); 1 + ctx.chance.index(2)],
        4 => what_if.all_goals = true,
        _ => {}
    }
    BalanceRequest::Explain(what_if)
}

/// Replaces one replica of a partition that is not moving, regardless of racks and load.
fn reassignment(ctx: &mut ClientContext<'_>, metadata: &MetadataResponse) -> Option<moves::Move> {
    let topic = metadata.topics.first().filter(|topic| !topic.partitions.is_empty())?;
    let partition = ctx.chance.pick(&topic.partitions);
    let mut replicas = partition.replica_nodes.clone();
    let others = metadata.brokers.iter().map(|broker| broker.node_id);
    let others: Vec<i32> = others.filter(|node| !replicas.contains(node)).collect();
    if others.is_empty() || replicas.len() != ctx.ledger.fleet.replicas as usize {
        return None;
    }
    let at = ctx.chance.index(replicas.len());
    replicas[at] = *ctx.chance.pick(&others);
    Some((topic.name.clone()?, partition.partition_index, Some(replicas)))
}

/// Each move keeps the replication factor and changes something, and no replica goes missing.
fn is_coherent(plan: &Plan) -> bool {
    let replicas = |nodes: &[sordini_core::base::balance::NodeLoad]| -> u64 {
        nodes.iter().map(|node| node.replicas).sum()
    };
    let mut own = plan.moves.iter().filter(|one| one.reason.goal().is_some());
    let keeps_all =
        own.clone().count() < plan.moves.len() || replicas(&plan.before) == replicas(&plan.after);
    keeps_all
        && own.all(|one| {
            let is_distinct = (0..one.to.len()).all(|at| !one.to[..at].contains(&one.to[at]));
            one.from.len() == one.to.len() && one.from != one.to && is_distinct
        })
}

impl BalanceAdmin {
    fn choose(&mut self, ctx: &mut ClientContext<'_>) -> Step {
        let alter = |resource, key, value: Option<&str>| {
            Step::Alter(Setting { resource, key, value: value.map(str::to_owned) })
        };
        let action = match ctx.ledger.balance {
            balance if balance.is_steady && balance.is_paused => "resume",
            balance if balance.is_steady => "explain",
            _ => *ctx.chance.pick(&self.does),
        };
        let topic = Resource::topic(ctx.topic_name());
        match action {
            "reassign" => Step::Describe,
            "demote" => {
                let before = self.demoted.take();
                let node = before.unwrap_or_else(|| *self.demoted.insert(some_member(ctx)));
                let resource = Resource::broker(Some(NodeId(node as i32)));
                alter(resource, "broker.demoted", before.is_none().then_some("true"))
            }
            "pin" => {
                self.has_pinned = !self.has_pinned;
                alter(topic, "balance", self.has_pinned.then_some("false"))
            }
            "racks" => alter(topic, "leader.racks", Some(&rack(ctx.chance.below(2) as u32))),
            "advise" => {
                self.is_advised = !self.is_advised;
                alter(Resource::broker(None), "balance.mode", self.is_advised.then_some("advise"))
            }
            "pause" => alter(Resource::broker(None), "balance.paused", Some("true")),
            "resume" => alter(Resource::broker(None), "balance.paused", None),
            _ => Step::Ask(question(ctx)),
        }
    }

    fn replied(
        &mut self,
        request: &BalanceRequest,
        response: &DescribeQuorumResponse,
        is_early: bool,
    ) -> Result<Outcome, Failure> {
        // A job ends with its controller, and a what-if may name a node that is not registered.
        let may_be_refused = match request {
            BalanceRequest::Explain(what_if) => !what_if.without.is_empty(),
            other => matches!(other, BalanceRequest::Poll { .. }),
        };
        match (ErrorCode(response.error_code), BalanceReply::from_tags(&response.unknown_tags)) {
            (ErrorCode::NONE, Some(BalanceReply::Working { job, .. })) => {
                self.step.want(Step::Ask(BalanceRequest::Poll { job }));
                // As after an unknown outcome, the client backs off before it asks again.
                Ok(Outcome::Unknown(0))
            }
            (ErrorCode::NONE, Some(BalanceReply::Plan(plan))) if !is_coherent(&plan) => {
                Err(illegal(plan))
            }
            (ErrorCode::NONE, Some(_)) => Ok(Outcome::Success),
            (ErrorCode::INVALID_REQUEST, _) if may_be_refused || is_early => {
                Ok(Outcome::Refused(response.error_code))
            }
            (ErrorCode::NOT_CONTROLLER | ErrorCode::REQUEST_TIMED_OUT, _) => {
                Ok(Outcome::Unknown(response.error_code))
            }
            _ => Err(illegal((request, response))),
        }
    }
}

impl Load for BalanceAdmin {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if ctx.ledger.topics[usize::from(ctx.topic.0)].known && self.step.begins(ctx) {
            let step = self.choose(ctx);
            self.step.want(step);
        }
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let step = self.step.due()?;
        self.step.sent(());
        Some(match step {
            Step::Ask(request) => {
                let unknown_tags = request.to_tags();
                let version = *ctx.chance.pick(&[0, 2]);
                ctx.ask(&DescribeQuorumRequest { unknown_tags, ..Default::default() }, version, 0)
            }
            Step::Describe => ctx.ask(&wire::describe_topic(ctx.topic_name(), false), 12, 0),
            Step::Reassign(one) => moves::request(ctx, vec![one]),
            Step::Alter(setting) => ctx.ask(&alteration(setting), 1, 0),
        })
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let step = self.step.asked()?.0.clone();
        self.step.done();
        match step {
            Step::Ask(request) => {
                let is_early = ctx.ledger.balance.allowed_at.is_none_or(|at| asked.at <= at);
                self.replied(&request, &wire::decoded(answer, asked.version)?, is_early)
            }
            Step::Describe => {
                if let Some(one) = reassignment(ctx, &wire::decoded(answer, asked.version)?) {
                    self.step.want(Step::Reassign(one));
                }
                Ok(Outcome::Step)
            }
            Step::Reassign(_) => moves::outcome(asked, answer),
            Step::Alter(setting) => {
                let response: IncrementalAlterConfigsResponse =
                    wire::decoded(answer, asked.version)?;
                let code = response.responses.first().map_or(-1, |done| done.error_code);
                // A rack is unknown while its nodes are away, and a node until it has joined.
                let may_be_refused = matches!(setting.key, "leader.racks" | "broker.demoted");
                // A controller without tiered storage alters no tiered topic.
                let is_keyless = setting.resource.kind == ResourceKind::Topic
                    && ctx.ledger.causes.was_any_keyless(asked.at);
                match ErrorCode(code) {
                    ErrorCode::INVALID_CONFIG | ErrorCode::INVALID_REQUEST if may_be_refused => {
                        Ok(Outcome::Refused(code))
                    }
                    ErrorCode::INVALID_CONFIG if is_keyless => Ok(Outcome::Refused(code)),
                    _ => ctx.outcome(asked, code),
                }
            }
        }
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        self.step.lost(ctx);
    }

    fn is_finished(&self) -> bool {
        self.step.is_finished()
    }
}
