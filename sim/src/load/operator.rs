//! An operator who restarts the nodes in turn, adds nodes and removes them, as the manual says.
//!
//! Each operation is one step of a procedure. To remove a node, the operator reassigns its
//! replicas, those of internal topics too, stops it and unregisters it. The cluster keeps three
//! nodes, and as many as its replication factor needs.
//!
//! Parameters: `does` ("any", "restart", "resize").

use super::single::Single;
use super::{Ask, Asked, ClientContext, Load, Outcome, Row, moves, wire};
use crate::chance::Chance;
use crate::failure::Failure;
use crate::ledger::fleet::{Command, Fleet};
use crate::scenario::{BadInput, Params};
use sordini_wire::message::metadata::{MetadataRequest, MetadataResponse};
use sordini_wire::message::unregister_broker::{UnregisterBrokerRequest, UnregisterBrokerResponse};
use sordini_wire::primitive::Reader;
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "operator",
    about: "rolling restarts; adds, drains and removes nodes",
    parameters: &[("does", "\"any\"", "procedure: any, restart or resize")],
    make,
    draw,
};

const PROCEDURES: &[&str] = &["any", "restart", "resize"];

#[derive(Clone, Debug)]
enum Step {
    /// Which replicas does the node still have?
    Describe(u32),
    Reassign(Vec<moves::Move>),
    Unregister(u32),
}

#[derive(Clone, Debug, Default)]
struct Operator {
    restarts: bool,
    resizes: bool,
    /// The node that is being removed.
    leaving: Option<u32>,
    step: Single<Step, ()>,
}

fn make(params: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    let does = PROCEDURES[params.choice("does", PROCEDURES)?.unwrap_or(0)];
    let (restarts, resizes) = (does != "resize", does != "restart");
    Ok(Arc::new(Operator { restarts, resizes, ..Operator::default() }))
}

fn draw(chance: &mut Chance) -> String {
    format!("does = \"{}\"\n", chance.pick(&["any", "resize"]))
}

impl Operator {
    fn begin_procedure(&mut self, fleet: &mut Fleet, chance: &mut Chance) {
        let members: Vec<u32> = fleet.members.iter().copied().collect();
        let restart = members.iter().flat_map(|id| [Command::Stop(*id), Command::Start(*id)]);
        let spare = (0..fleet.machines).find(|id| !members.contains(id));
        if self.restarts && (!self.resizes || chance.odds(1, 2)) {
            fleet.commands.extend(restart);
        } else if let Some(spare) = spare {
            fleet.members.insert(spare);
            fleet.commands.extend(restart.chain([Command::Start(spare)]));
        } else if members.len() as u32 > fleet.replicas.max(3) {
            self.leaving = Some(*chance.pick(&members));
        }
    }
}

/// Reassignments that replace every replica on `node`.
fn drain(node: u32, fleet: &Fleet, metadata: &MetadataResponse) -> Vec<moves::Move> {
    let mut all = Vec::new();
    for topic in &metadata.topics {
        for partition in &topic.partitions {
            let mut replicas = partition.replica_nodes.clone();
            if replicas.contains(&(node as i32)) {
                let mut members = fleet.members.iter().map(|id| *id as i32);
                replicas.extend(members.find(|id| !partition.replica_nodes.contains(id)));
                replicas.retain(|id| *id != node as i32);
                let name = topic.name.clone().unwrap_or_default();
                all.push((name, partition.partition_index, Some(replicas)));
            }
        }
    }
    all
}

impl Load for Operator {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        let is_founded = ctx.ledger.topics[usize::from(ctx.topic.0)].known;
        let fleet = &mut ctx.ledger.fleet;
        let is_busy = !fleet.commands.is_empty() || !self.step.is_finished();
        if !is_founded || is_busy || *fleet.operator.get_or_insert(ctx.client) != ctx.client {
            return;
        }
        ctx.ledger.tally.begun += 1;
        if self.leaving.is_none() {
            self.begin_procedure(fleet, ctx.chance);
        }
        match self.leaving {
            Some(node) => self.step.want(Step::Describe(node)),
            None => fleet.operator = None,
        }
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let step = self.step.due()?;
        self.step.sent(());
        Some(match step {
            Step::Describe(_) => {
                ctx.ask(&MetadataRequest { topics: None, ..Default::default() }, 12, 0)
            }
            Step::Reassign(all) => moves::request(ctx, all),
            Step::Unregister(node) => {
                let broker_id = node as i32;
                ctx.ask(&UnregisterBrokerRequest { broker_id, ..Default::default() }, 0, 0)
            }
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
        let fleet = &mut ctx.ledger.fleet;
        match step {
            Step::Describe(node) => {
                let all = drain(node, fleet, &wire::decoded(answer, asked.version)?);
                if !all.is_empty() {
                    self.step.want(Step::Reassign(all));
                } else if fleet.parked.contains(&node) {
                    self.step.want(Step::Unregister(node));
                } else {
                    fleet.commands.push_back(Command::Retire(node));
                }
                Ok(Outcome::Step)
            }
            Step::Reassign(_) => moves::outcome(asked, answer),
            Step::Unregister(node) => {
                let response: UnregisterBrokerResponse = wire::decoded(answer, asked.version)?;
                // BROKER_ID_NOT_REGISTERED: an attempt without a response has succeeded.
                if !matches!(response.error_code, 0 | 102) {
                    return Ok(Outcome::Refused(response.error_code));
                }
                fleet.commands.push_back(Command::Erase(node));
                self.leaving = None;
                Ok(Outcome::Success)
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
