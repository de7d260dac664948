//! Sordini's own APIs (keys from 17000, version 0): mirrors, the object store and the balancer.
//!
//! The controller serves all but DescribeStore. A command in a tagged field of UpdateFeatures or
//! DescribeQuorum is served, authorized and audited in the same way.

mod balance;
mod mirrors;

use super::{Stop, due, everywhere, needs_controller, wait_for_room};
use crate::acl::Operation;
use crate::base::Call;
use crate::base::commands::{Command, CommandError, CommandReply, CommandRequest, CommandResult};
use crate::base::mirror::{MirrorCommand, MirrorReply};
use crate::metadata::FeatureLevel;
use crate::node::{Node, TurnContext};
use crate::response::Response;
use crate::waits::Served;
use sordini_log::LogId;
use sordini_wire::api::ApiKey;
use sordini_wire::error::ErrorCode;
use sordini_wire::primitive::Reader;
use sordini_wire::table::UnknownTags;

/// Serves a request of one of these APIs.
pub(super) fn handle(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    mut body: Reader,
) -> Result<Served, Stop> {
    let Some(request) = CommandRequest::decode(ApiKey(call.key), call.version, &mut body)? else {
        return Ok(at_once(Err("the command has a value that this node does not know".into())));
    };
    let served = serve(node, ctx, request, false);
    // The controller may run a release without these APIs.
    if matches!(served, Err(Stop::Elsewhere))
        && let Err(why) = node.metadata().require_level(FeatureLevel::COMMAND_APIS, "this API")
    {
        return Ok(at_once(Err(CommandError::unsupported(why))));
    }
    served
}

/// Serves the command in a request's tagged fields, if they have one.
pub(super) fn handle_tagged(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    tags: &UnknownTags,
    timeout_ms: i32,
) -> Option<Result<Served, Stop>> {
    Some(match CommandRequest::carried_by(ApiKey(call.key), tags, timeout_ms)? {
        Ok(request) => serve(node, ctx, request, true),
        Err(error) => Ok(at_once(Err(error))),
    })
}

fn serve(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    CommandRequest { command, credentials, timeout_ms }: CommandRequest,
    is_tagged: bool,
) -> Result<Served, Stop> {
    ctx.request.changes.attribute_to(&command);
    if let Err(error) = check(node, ctx, &command) {
        return Ok(at_once(Err(error)));
    }
    if command != Command::DescribeStore {
        needs_controller(node)?;
    }
    if command.alters() {
        wait_for_room(node, ctx)?;
    }
    let (result, needs) = match command {
        Command::DescribeMirrors => {
            return Ok(at_once(Ok(CommandReply::DescribeMirrors(mirrors::describe(node, ctx)))));
        }
        Command::DescribeStore => {
            let status = node.full_store_status(ctx.now.mono, is_tagged);
            return Ok(at_once(Ok(CommandReply::DescribeStore(status))));
        }
        Command::Balance(question) => return Ok(at_once(balance::answer(node, ctx, question))),
        Command::Store(command) => {
            let (reply, needs) = node.command_store(ctx, command);
            (reply.map(CommandReply::Store), needs)
        }
        Command::Mirror(command) => {
            let reply = node.command_mirror(ctx, command.clone(), credentials);
            let committed = node.replicas.partition(LogId::METADATA).all_committed();
            // No record shows this one.
            if let (MirrorCommand::AssumeOpen { name }, Ok(_)) = (&command, &reply) {
                ctx.request.changes.note("mirror", name, "assumed an open source", committed);
            }
            let needs = match reply {
                Ok(MirrorReply::Done { .. }) => everywhere(node, committed),
                _ => committed.into(),
            };
            (reply.map(CommandReply::Mirror), needs)
        }
    };
    let answer = Response::Command(Box::new(result));
    Ok(Served::Answer { answer, needs, due: Some(due(ctx, timeout_ms)) })
}

/// What any node can refuse.
fn check(node: &Node, ctx: &TurnContext<'_>, command: &Command) -> Result<(), CommandError> {
    let operation = if command.alters() { Operation::Alter } else { Operation::Describe };
    if !node.rights(ctx).may_cluster(operation) {
        return Err(ErrorCode::CLUSTER_AUTHORIZATION_FAILED.into());
    }
    let supported = match command {
        Command::DescribeStore | Command::Store(_) => return Ok(()),
        Command::DescribeMirrors => Ok(()),
        Command::Mirror(_) => node.metadata().require_level(FeatureLevel::MIRRORING, "mirroring"),
        Command::Balance(_) => node.check_balancer(),
    };
    supported.map_err(CommandError::unsupported)?;
    if !command.alters() && node.replicas.health.is_cut_off() {
        let why = "this node cannot reach a controller";
        return Err(CommandError::new(ErrorCode::NOT_CONTROLLER, why));
    }
    Ok(())
}

fn at_once(result: CommandResult) -> Served {
    Served::now(Response::Command(Box::new(result)))
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::{CLUSTER_DENIED, Case, case};
    use sordini_wire::message::{self, Message};

    macro_rules! cases {
        ($($Api:ident: $module:ident $Request:ident $Response:ident;)*) => {
            pub fn cases<const KEY: i16>() -> Vec<Case> {
                of_key(KEY)
            }

            fn of_key(key: i16) -> Vec<Case> {
                $(if key == message::$module::$Request::API_KEY {
                    return vec![case(0, 0, CLUSTER_DENIED, &message::$module::$Request::default())];
                })*
                Vec::new()
            }
        };
    }

    sordini_wire::with_all_messages!(cases);
}
