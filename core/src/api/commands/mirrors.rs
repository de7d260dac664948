//! The question of `sordini mirror describe`. What the caller may not describe is shown without
//! its name. Patterns and ACLs are settings of the cluster, and stay: `mirror verify` needs the
//! patterns to notice missing topics.

use crate::acl::{Kind, Rights};
use crate::base::mirror::MirrorOverview;
use crate::metadata::Metadata;
use crate::node::{Node, TurnContext};

/// No topic can have this name.
const HIDDEN: &str = "<hidden>";

/// Answers on the controller.
pub(super) fn describe(node: &Node, ctx: &TurnContext<'_>) -> MirrorOverview {
    let mut overview = node.mirror_overview(ctx.now).unwrap_or_default();
    hide(&mut overview, node.metadata(), node.rights(ctx));
    overview
}

fn hide(overview: &mut MirrorOverview, metadata: &Metadata, rights: Rights<'_>) {
    let hide_topic = |name: &mut String| {
        if !name.is_empty() && !rights.may_name_topic(name) {
            *name = HIDDEN.into();
        }
    };
    let is_hidden = |name: &str| metadata.topic(name).is_some() && !rights.may_name_topic(name);
    let hide_text = |text: &mut String| {
        if mentions(text, is_hidden) {
            *text = format!("{HIDDEN} (needs Describe on the topics that it names)");
        }
    };
    overview.fenced.iter_mut().for_each(|(topic, _)| hide_topic(topic));
    for mirror in &mut overview.mirrors {
        mirror.topics.iter_mut().for_each(|topic| hide_topic(&mut topic.topic));
        mirror.topics.iter_mut().for_each(|topic| hide_text(&mut topic.problem));
        hide_text(&mut mirror.stop_error);
        hide_text(&mut mirror.stop_progress);
        for note in &mut mirror.not_copied {
            hide_text(&mut note.why);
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

/// Whether a message names such a topic, or one of its partitions.
fn mentions(text: &str, is_topic: impl Fn(&str) -> bool) -> bool {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c));
    words.flat_map(|word| [word, word.strip_suffix('.').unwrap_or(word)]).any(|word| {
        let partition = word.rsplit_once('-').filter(|(_, index)| index.parse::<u32>().is_ok());
        is_topic(word) || partition.is_some_and(|(topic, _)| is_topic(topic))
    })
}

#[cfg(test)]
mod tests {
    use super::mentions;

    #[test]
    fn a_topic_is_found_in_any_position_of_a_message() {
        for text in ["a.b", "with topic: a.b", "'a.b' collides", "a.b-12 is behind", "of a.b-0."] {
            assert!(mentions(text, |name| name == "a.b"), "{text}");
        }
        for text in ["", "a.bc", "a.b-c is behind", "a b"] {
            assert!(!mentions(text, |name| name == "a.b"), "{text}");
        }
    }
}
