//! Reassignments that the controller begins by itself: it grows topics to their
//! `replication.factor`.
//!
//! What is wanted is stored in the metadata, so a new controller continues where the last stopped.

use super::Controller;
use crate::env::{Env, TurnContext};
use crate::metadata::placement::planner::{self, Layout, Node, Role, Scope};
use crate::metadata::{Admin, MetadataRecord, PartitionId};
use crate::replicas::Replicas;
use sordini_log::Offset;

/// What the last plan was based on. Without a change there is nothing new to plan.
#[derive(Clone, Debug, Default)]
pub(super) struct Resizing {
    planned: Option<(Offset, Vec<Node>)>,
}

impl Controller {
    /// On the controller: begins the reassignments that the metadata and the nodes call for.
    pub(super) fn propose_resizing(
        &mut self,
        replicas: &mut Replicas,
        env: &mut Env,
        ctx: &mut TurnContext<'_>,
    ) {
        let nodes = self.planner_nodes(replicas, env);
        let basis = Some((self.proposed.end(), nodes.clone()));
        if std::mem::replace(&mut self.resizing.planned, basis) == self.resizing.planned {
            return;
        }
        if self.proposed.topics().any(|topic| self.proposed.wanted_replicas(topic).is_some()) {
            self.propose(replicas, env, ctx, |admin| admin.begin_required_moves(&nodes));
        }
    }

    pub(super) fn planner_nodes(&self, replicas: &Replicas, env: &Env) -> Vec<Node> {
        let node = |id: &_| {
            let (condition, rack) = match *id == env.me() {
                true => (Some(replicas.condition()), env.config.rack.clone()),
                false => {
                    (env.peers.condition(*id), env.peers.hello(*id).and_then(|h| h.rack.clone()))
                }
            };
            let is_healthy = condition.is_some_and(|condition| !condition.is_impaired());
            Node { id: *id, rack, role: if is_healthy { Role::Open } else { Role::Down } }
        };
        self.proposed.nodes().keys().map(node).collect()
    }
}

impl Admin<'_> {
    fn begin_required_moves(&mut self, nodes: &[Node]) {
        let (mut places, mut layouts) = (Vec::<PartitionId>::new(), Vec::new());
        for (number, topic) in self.metadata().topics().enumerate() {
            let factor = self.metadata().wanted_replicas(topic).unwrap_or(0);
            for (index, partition) in (0..).zip(&topic.partitions) {
                let replicas = partition.destination();
                places.push((topic.id, index));
                layouts.push(Layout {
                    topic: number,
                    wanted: replicas.len().max(factor),
                    is_pinned: !partition.target.is_empty(),
                    replicas,
                });
            }
        }
        for (at, target) in planner::plan(nodes, &layouts, Scope::Required) {
            // The rest follows with the next plan, since this one changes the metadata.
            if self.draft.has_room(1, 4 * target.len()) {
                let (topic, partition) = places[at];
                self.draft.put(MetadataRecord::PartitionMoves { topic, partition, target });
            }
        }
    }
}
