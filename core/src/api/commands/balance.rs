//! The questions of `sordini cluster balance`. Topics that the caller may not describe are shown
//! without their names.

use crate::base::balance::{BalanceReply, BalanceRequest, Blocked, Move};
use crate::base::commands::{CommandError, CommandReply, CommandResult};
use crate::node::{Node, TurnContext};

/// No topic can have this name.
const HIDDEN: &str = "<hidden>";

/// Answers on the controller.
pub(super) fn answer(
    node: &mut Node,
    ctx: &TurnContext<'_>,
    question: BalanceRequest,
) -> CommandResult {
    let is_poll = matches!(question, BalanceRequest::Poll { .. });
    let refusal = |why: String| if is_poll { CommandError::not_found(why) } else { why.into() };
    let mut reply = node.answer_balance(ctx.now, question).map_err(refusal)?;
    let rights = node.rights(ctx);
    hide(&mut reply, |topic| !rights.may_name_topic(topic));
    Ok(CommandReply::Balance(reply))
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
