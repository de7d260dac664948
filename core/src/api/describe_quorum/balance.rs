//! The questions of `sordini cluster balance`. Topics that the caller may not describe are shown
//! without their names.

use crate::api::refusal::Refusal;
use crate::api::{Stop, needs_controller};
use crate::base::balance::{BalanceReply, BalanceRequest, Blocked, Move};
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::describe_quorum::DescribeQuorumResponse;

/// No topic can have this name.
const HIDDEN: &str = "<hidden>";

/// Serves a request of a caller who may describe the cluster.
pub(super) fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    question: BalanceRequest,
) -> Result<Served, Stop> {
    let reply = match node.check_balancer() {
        Err(why) => Err(Refusal::invalid(why)),
        Ok(()) if node.replicas.health.is_cut_off() => {
            Err(Refusal::new(ErrorCode::NOT_CONTROLLER, "this node cannot reach a controller"))
        }
        Ok(()) => {
            needs_controller(node)?;
            node.answer_balance(ctx.now, question).map_err(Refusal::invalid)
        }
    };
    Ok(Served::now(match reply {
        Ok(mut reply) => {
            let rights = node.rights(ctx);
            hide(&mut reply, |topic| !rights.may_name_topic(topic));
            DescribeQuorumResponse { unknown_tags: reply.to_tags(), ..Default::default() }
        }
        Err(why) => DescribeQuorumResponse {
            error_code: why.code.0,
            error_message: why.text(),
            ..Default::default()
        },
    }))
}

fn hide(reply: &mut BalanceReply, is_hidden: impl Fn(&str) -> bool) {
    let hide_move = |one: &mut Move| {
        if is_hidden(&one.topic) {
            one.topic = HIDDEN.into();
        }
    };
    let hide_blocked = |one: &mut Blocked| {
        if one.partition.rsplit_once('-').is_some_and(|(topic, _)| is_hidden(topic)) {
            one.partition = HIDDEN.into();
        }
    };
    match reply {
        BalanceReply::Status(status) => status.blocked.iter_mut().for_each(hide_blocked),
        BalanceReply::History(events) => {
            events.iter_mut().filter_map(|event| event.moved.as_mut()).for_each(hide_move)
        }
        BalanceReply::Plan(plan) => {
            plan.running.iter_mut().chain(&mut plan.moves).for_each(hide_move);
            plan.blocked.iter_mut().for_each(hide_blocked);
        }
        BalanceReply::Working { .. } => {}
    }
}
