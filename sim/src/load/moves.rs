//! An operator who moves partitions from node to node while others use them.
//!
//! A partition gets any other replica set, of any size, maybe before it has reached the last one;
//! or its reassignment is cancelled. Producers and consumers verify that nothing is lost.
//!
//! Parameters: `nodes` (all), the number of nodes to choose from; `replicas_min` (1); `all_topics`
//! (false), whether internal topics and those of other loads move too.

use super::single::Single;
use super::{Ask, Asked, ClientContext, Load, Outcome, Row, wire};
use crate::chance::Chance;
use crate::failure::Failure;
use crate::scenario::{BadInput, Params, keys};
use sordini_wire::message::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, ReassignablePartition,
    ReassignableTopic,
};
use sordini_wire::message::metadata::{MetadataRequest, MetadataResponse};
use sordini_wire::primitive::{Reader, Str};
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "moves",
    about: "reassigns partitions between cluster nodes",
    parameters: &[
        ("nodes", "", "choose replicas among the first N nodes; by default all"),
        ("replicas_min", "1", "minimum replication factor"),
        ("all_topics", "false", "also move internal and other workloads' topics"),
    ],
    make,
    draw: |chance| draw(chance).to_string(),
};

/// Topic, partition and target replicas; no target cancels the reassignment.
pub(super) type Move = (Str, i32, Option<Vec<i32>>);

#[derive(Clone, Debug)]
struct Moves {
    nodes: u32,
    replicas_min: usize,
    all_topics: bool,
    /// Without a move, the client first lists the topics.
    at_hand: Single<Option<Move>, ()>,
}

fn make(params: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    Ok(Arc::new(Moves {
        nodes: params.number("nodes", 1..100)?.unwrap_or(100) as u32,
        replicas_min: params.number("replicas_min", 1..17)?.unwrap_or(1) as usize,
        all_topics: params.flag("all_topics")?.unwrap_or(false),
        at_hand: Single::default(),
    }))
}

fn draw(chance: &mut Chance) -> Table {
    keys!(all_topics = chance.odds(1, 2))
}

/// The AlterPartitionReassignments request for these moves.
pub(super) fn request(ctx: &mut ClientContext<'_>, moves: Vec<Move>) -> Ask {
    let topic = |(name, partition_index, replicas): Move| {
        let partition = ReassignablePartition { partition_index, replicas, ..Default::default() };
        ReassignableTopic { name, partitions: vec![partition], ..Default::default() }
    };
    let topics = moves.into_iter().map(topic).collect();
    let version = *ctx.chance.pick(&[0, 1]);
    ctx.ask(&AlterPartitionReassignmentsRequest { topics, ..Default::default() }, version, 0)
}

/// What its response means.
pub(super) fn outcome(asked: &Asked, answer: &mut Reader) -> Result<Outcome, Failure> {
    let answer: AlterPartitionReassignmentsResponse = wire::decoded(answer, asked.version)?;
    let code = answer.responses.first().and_then(|topic| topic.partitions.first());
    match code.map(|partition| partition.error_code) {
        Some(0) => Ok(Outcome::Success),
        // There is no such node, or nothing was under way that could be ended.
        Some(code @ (39 | 85)) => Ok(Outcome::Refused(code)),
        Some(code @ (3 | 7 | 41)) => Ok(Outcome::Unknown(code)),
        _ => Err(Failure::new("legal_answers", format!("a reassignment returned {answer:?}"))),
    }
}

impl Moves {
    fn target(&self, ctx: &mut ClientContext<'_>) -> Option<Vec<i32>> {
        let members = ctx.ledger.fleet.members.range(..self.nodes);
        let mut nodes: Vec<i32> = members.map(|id| *id as i32).collect();
        let least = self.replicas_min.min(nodes.len());
        let count = least + ctx.chance.index(nodes.len() - least + 1);
        let target = (0..count).map(|_| nodes.swap_remove(ctx.chance.index(nodes.len()))).collect();
        Some(target).filter(|_| !ctx.chance.odds(1, 8))
    }
}

impl Load for Moves {
    fn moves_leaders(&self) -> bool {
        true
    }

    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if !self.at_hand.begins(ctx) {
            return;
        }
        let part = ctx.wanted_partitions(false)[0];
        let name = Str::from(ctx.ledger.topics[usize::from(part.topic.0)].name.as_str());
        self.at_hand.want((!self.all_topics).then(|| (name, part.partition, self.target(ctx))));
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let wanted = self.at_hand.due()?;
        self.at_hand.sent(());
        Some(match wanted {
            Some(wanted) => request(ctx, vec![wanted]),
            None => ctx.ask(&MetadataRequest { topics: None, ..Default::default() }, 12, 0),
        })
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let has_moved = self.at_hand.asked()?.0.is_some();
        self.at_hand.done();
        if has_moved {
            return outcome(asked, answer);
        }
        let MetadataResponse { mut topics, .. } = wire::decoded(answer, asked.version)?;
        topics.retain(|topic| !topic.partitions.is_empty());
        if !topics.is_empty() {
            let topic = ctx.chance.pick(&topics);
            let index = ctx.chance.pick(&topic.partitions).partition_index;
            let name = topic.name.clone().unwrap_or_default();
            self.at_hand.want(Some((name, index, self.target(ctx))));
        }
        Ok(Outcome::Step)
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        self.at_hand.lost(ctx);
    }

    fn is_finished(&self) -> bool {
        self.at_hand.is_finished()
    }
}
