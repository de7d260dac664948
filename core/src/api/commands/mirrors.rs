//! The question of `sordini mirror describe`. What the caller may not describe is shown without
//! its name.

use crate::acl::{Kind, Rights};
use crate::base::mirror::MirrorOverview;
use crate::node::{Node, TurnContext};

/// No topic can have this name.
const HIDDEN: &str = "<hidden>";

/// Answers on the controller.
pub(super) fn describe(node: &Node, ctx: &TurnContext<'_>) -> MirrorOverview {
    let mut overview = node.mirror_overview(ctx.now).unwrap_or_default();
    hide(&mut overview, node.rights(ctx));
    overview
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
        // These texts can name any of the mirror's topics.
        if mirror.topics.iter().any(|topic| topic.topic == HIDDEN) {
            for text in [&mut mirror.stop_error, &mut mirror.stop_progress] {
                if !text.is_empty() {
                    *text = format!("{HIDDEN} (needs Describe on all of the mirror's topics)");
                }
            }
        }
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
