//! An operator who restarts and resizes the cluster, as the manual says.
//!
//! A procedure is a list of tasks ([`procedures`]), and each operation works on the first of them.
//! The cluster keeps three nodes, and as many as its replication factor needs.
//!
//! Parameters: `does`, the procedures to choose from.

mod plans;
mod procedures;

use super::single::Single;
use super::{Ask, Asked, ClientContext, Load, Outcome, Row, moves, wire};
use crate::chance::Chance;
use crate::failure::Failure;
use crate::ledger::fleet::Command;
use crate::scenario::{BadInput, Params, keys};
use plans::Goal;
pub(crate) use procedures::Setting;
use procedures::{EVICT, PROCEDURES, Task};
use sordini_core::metadata::ResourceKind;
use sordini_wire::message::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
};
use sordini_wire::message::metadata::{MetadataRequest, MetadataResponse};
use sordini_wire::message::unregister_broker::{UnregisterBrokerRequest, UnregisterBrokerResponse};
use sordini_wire::primitive::Reader;
use std::collections::VecDeque;
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "operator",
    about: "rolling restarts; adds, rebalances, cordons, drains and removes nodes",
    parameters: &[(
        "does",
        "\"any\"",
        "any, or some of: restart resize join decommission rebalance replicas throttle cordon \
         replace; only by name: evict",
    )],
    make,
    draw: |chance| draw(chance).to_string(),
};

#[derive(Clone, Debug)]
enum Step {
    /// Where are the replicas?
    Describe,
    Reassign(Vec<moves::Move>),
    Alter(Setting),
    Unregister(u32),
}

#[derive(Clone, Debug)]
struct Operator {
    does: Arc<[&'static str]>,
    /// What is left of the current procedure.
    tasks: VecDeque<Task>,
    step: Single<Step, ()>,
}

fn make(params: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    let names = params.text("does")?.unwrap_or_else(|| "any".to_owned());
    let find = |name: &str| PROCEDURES.into_iter().chain([EVICT]).find(|known| *known == name);
    let does: Option<Vec<&str>> = match names.as_str() {
        "any" => Some(PROCEDURES.to_vec()),
        names => names.split_whitespace().map(find).collect(),
    };
    let does = does.filter(|does| !does.is_empty()).ok_or_else(|| {
        let known = PROCEDURES.join(" ");
        params
            .bad(format_args!("does: expected \"any\" or some of {known} {EVICT}; got \"{names}\""))
    })?;
    Ok(Arc::new(Operator { does: does.into(), tasks: VecDeque::new(), step: Single::default() }))
}

fn draw(chance: &mut Chance) -> Table {
    // A run has time for few procedures, so most runs concentrate on some.
    let does = chance.pick(&[
        "any",
        "restart resize",
        "resize",
        "join decommission",
        "join decommission restart",
        "join rebalance replicas throttle",
        "join cordon replace",
    ]);
    keys!(does = does)
}

impl Operator {
    /// Works on the first task. Returns whether it is done.
    fn advance(&mut self, ctx: &mut ClientContext<'_>) -> bool {
        let fleet = &mut ctx.ledger.fleet;
        match self.tasks.front_mut().expect("the caller has looked") {
            Task::Run(command) => fleet.commands.push_back(*command),
            Task::Pause(0) => {}
            Task::Pause(left) => {
                *left -= 1;
                return false;
            }
            Task::AwaitRemoval(node) => return !fleet.members.contains(node),
            Task::Alter(setting) => {
                self.step.want(Step::Alter(setting.clone()));
                return false;
            }
            Task::Plan(_) | Task::Remove(_) => {
                self.step.want(Step::Describe);
                return false;
            }
        }
        true
    }

    fn described(&mut self, ctx: &mut ClientContext<'_>, metadata: &MetadataResponse) {
        let fleet = &mut ctx.ledger.fleet;
        let (goal, removed) = match self.tasks.front() {
            Some(Task::Plan(goal)) => (goal.clone(), None),
            Some(Task::Remove(node)) => (Goal::Drain(*node), Some(*node)),
            other => unreachable!("{other:?} describes nothing"),
        };
        let all = plans::plan(&goal, fleet, metadata);
        match removed {
            _ if !all.is_empty() => self.step.want(Step::Reassign(all)),
            Some(node) if fleet.parked.contains(&node) => self.step.want(Step::Unregister(node)),
            Some(node) => fleet.commands.push_back(Command::Retire(node)),
            None => drop(self.tasks.pop_front()),
        }
    }
}

/// The request that changes a setting.
pub(crate) fn alteration(setting: Setting) -> IncrementalAlterConfigsRequest {
    let config = AlterableConfig {
        name: setting.key.into(),
        config_operation: setting.value.is_none().into(),
        value: setting.value.map(Into::into),
        ..Default::default()
    };
    let resource = AlterConfigsResource {
        resource_type: setting.resource.kind.code(),
        resource_name: setting.resource.name.into(),
        configs: vec![config],
        ..Default::default()
    };
    IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() }
}

impl Load for Operator {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        let topic = &ctx.ledger.topics[usize::from(ctx.topic.0)];
        let fleet = &mut ctx.ledger.fleet;
        let is_busy = !fleet.commands.is_empty() || !self.step.is_finished();
        if !topic.known || is_busy || *fleet.operator.get_or_insert(ctx.client) != ctx.client {
            return;
        }
        ctx.ledger.tally.begun += 1;
        if self.tasks.is_empty() {
            self.tasks = procedures::choose(&self.does, fleet, &topic.name, ctx.chance).into();
        }
        while !self.tasks.is_empty() && ctx.ledger.fleet.commands.is_empty() && self.advance(ctx) {
            self.tasks.pop_front();
        }
        if self.tasks.is_empty() {
            ctx.ledger.fleet.operator = None;
        }
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let step = self.step.due()?;
        self.step.sent(());
        Some(match step {
            Step::Describe => {
                ctx.ask(&MetadataRequest { topics: None, ..Default::default() }, 12, 0)
            }
            Step::Reassign(all) => moves::request(ctx, all),
            Step::Alter(setting) => ctx.ask(&alteration(setting), 1, 0),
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
        match step {
            Step::Describe => {
                self.described(ctx, &wire::decoded(answer, asked.version)?);
                Ok(Outcome::Step)
            }
            Step::Reassign(_) => {
                self.tasks.pop_front_if(|task| matches!(task, Task::Plan(_)));
                moves::outcome(asked, answer)
            }
            Step::Alter(setting) => {
                let response: IncrementalAlterConfigsResponse =
                    wire::decoded(answer, asked.version)?;
                // A controller without tiered storage accepts no settings of a tiered topic.
                let is_keyless = setting.resource.kind == ResourceKind::Topic
                    && ctx.ledger.causes.was_any_keyless(asked.at);
                match response.responses.first().map_or(7, |done| done.error_code) {
                    0 => {
                        self.tasks.pop_front();
                        Ok(Outcome::Success)
                    }
                    // The topic or the node is gone, or another workload has widened a topic.
                    code @ (3 | 42) => {
                        self.tasks.pop_front();
                        self.tasks.retain(|task| !matches!(task, Task::AwaitRemoval(_)));
                        Ok(Outcome::Refused(code))
                    }
                    40 if is_keyless => Ok(Outcome::Refused(40)),
                    code @ (7 | 41) => Ok(Outcome::Unknown(code)),
                    _ => Err(Failure::new("legal_answers", format!("a setting got {response:?}"))),
                }
            }
            Step::Unregister(node) => {
                let response: UnregisterBrokerResponse = wire::decoded(answer, asked.version)?;
                // BROKER_ID_NOT_REGISTERED: an attempt without a response has succeeded.
                if !matches!(response.error_code, 0 | 102) {
                    return Ok(Outcome::Refused(response.error_code));
                }
                ctx.ledger.fleet.commands.push_back(Command::Erase(node));
                self.tasks.pop_front();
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
