//! The question of `sordini mirror describe`. What the caller may not describe is shown without
//! its name.

use crate::acl::{Kind, Rights};
use crate::api::refusal::Refusal;
use crate::api::{Stop, needs_controller};
use crate::base::mirror::{MirrorOverview, to_tags};
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::describe_quorum::DescribeQuorumResponse;

/// No topic can have this name.
const HIDDEN: &str = "<hidden>";

/// Serves a request of a caller who may describe the cluster.
pub(super) fn handle(node: &mut Node, ctx: &mut TurnContext<'_>) -> Result<Served, Stop> {
    if node.replicas.health.is_cut_off() {
        let why = Refusal::new(ErrorCode::NOT_CONTROLLER, "this node cannot reach a controller");
        let (error_code, error_message) = (why.code.0, why.text());
        let refusal = DescribeQuorumResponse { error_code, error_message, ..Default::default() };
        return Ok(Served::now(refusal));
    }
    needs_controller(node)?;
    let mut overview = node.mirror_overview(ctx.now).unwrap_or_default();
    hide(&mut overview, node.rights(ctx));
    let unknown_tags = to_tags(&overview);
    Ok(Served::now(DescribeQuorumResponse { unknown_tags, ..Default::default() }))
}

fn hide(overview: &mut MirrorOverview, rights: Rights<'_>) {
    let hide_topic = |name: &mut String| {
        if !name.is_empty() && !rights.may_name_topic(name) {
            *name = HIDDEN.into();
        }
    };
    overview.fenced.iter_mut().for_each(|(topic, _)| hide_topic(topic));
    for mirror in &mut overview.mirrors {
        mirror.topics.iter_mut().for_each(|topic| hide_topic(&mut topic.topic));
        for note in &mut mirror.not_copied {
            match note.kind.as_str() {
                "topic" | "config" => hide_topic(&mut note.name),
                "group" if !note.name.is_empty() && !rights.may_name(Kind::Group, &note.name) => {
                    note.name = HIDDEN.into();
                }
                _ => {}
            }
        }
    }
}
