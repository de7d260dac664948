//! What the audit log says of Sordini's own commands, beyond their metadata records.

use super::Changes;
use crate::base::Need;
use crate::base::commands::Command;
use crate::base::mirror::MirrorCommand;
use crate::base::store_status::{ChunkRange, StoreCommand, StoreReply};
use sordini_btree::BTreeMap;

impl Changes {
    /// Names the request's events after a command, whichever API has carried it.
    pub fn attribute_to(&mut self, command: &Command) {
        self.command = Some((command.key(), resource(command)));
    }

    /// Notes the plan of a job to which the operator has consented. Its records come later.
    pub fn note_store_plan(&mut self, plan: &StoreReply, local_starts: &[(String, i32, u64)]) {
        let mut note =
            |kind: &str, name: &str, detail: String| self.note(kind, name, detail, Need::Nothing);
        match plan {
            StoreReply::Move { chunks, missing, keeps_points, .. } => {
                let points = if *keeps_points { "kept" } else { "gave up" };
                let detail = format!("started; {chunks} chunks; {points} the recovery points");
                note("store", "move", detail);
                let starts: BTreeMap<(&str, i32), u64> =
                    local_starts.iter().map(|one| ((one.0.as_str(), one.1), one.2)).collect();
                for ChunkRange { topic, partition, from, to, .. } in missing {
                    let local = match starts.get(&(topic.as_str(), *partition)) {
                        Some(start) => format!("whose leader has those from {start} on"),
                        None => "which has no leader".into(),
                    };
                    let range = format!("{from} to {}", to.saturating_sub(1));
                    let detail =
                        format!("gave up tiered offsets {range} of partition {partition}, {local}");
                    note("topic", topic, detail);
                }
            }
            StoreReply::Clean { points, tails, chunks, .. } => {
                let detail = format!("started; deletes {points} recovery points and {tails} tails");
                note("store", "clean", detail);
                for (topic, count) in chunks {
                    note("store", "clean", format!("deletes {count} chunks of {topic}"));
                }
            }
            StoreReply::Working { .. }
            | StoreReply::Chunk { .. }
            | StoreReply::Done
            | StoreReply::Waiting { .. } => {}
        }
    }
}

/// Of several topics, the first.
fn resource(command: &Command) -> String {
    use MirrorCommand::{Fence, Unfence};
    let (kind, name) = match command {
        Command::Mirror(Fence { topics, .. } | Unfence { topics, .. }) => {
            ("topic", topics.first().map_or("", String::as_str))
        }
        Command::Mirror(other) => ("mirror", other.mirror().unwrap_or_default()),
        Command::Store(StoreCommand::Skip { topic, .. }) => ("topic", topic.as_str()),
        Command::Store(StoreCommand::PlanMove) => ("store", "move"),
        Command::Store(StoreCommand::PlanClean) => ("store", "clean"),
        Command::Store(StoreCommand::Poll { .. } | StoreCommand::Execute { .. }) => {
            ("store", "job")
        }
        Command::DescribeMirrors | Command::DescribeStore | Command::Balance(_) => {
            ("cluster", crate::acl::CLUSTER)
        }
    };
    format!("{kind}:{name}")
}
