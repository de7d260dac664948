//! What `sordini cluster balance explain` prints. No check reads a plan from a broker's memory.

use crate::failure::Failure;
use crate::process::Exit;
use crate::world::World;
use crate::world::command::describe;
use crate::world::statements::items;
use serde_json::Value;
use sordini_core::base::balance::{Blocked, Goal, Obstacle};

const EXPLAIN: &str = "cluster balance explain --json --timeout 2";

/// The command's result.
pub(super) struct Explanation {
    /// The node that was asked, which was the controller then.
    pub node: u32,
    /// Null if the command has failed.
    pub plan: Value,
    exit: Exit,
}

impl Explanation {
    pub fn has_failed(&self) -> bool {
        self.exit.code != 0
    }

    pub fn blocked(&self) -> Vec<Blocked> {
        items(&self.plan["blocked"]).iter().filter_map(read_blocked).collect()
    }

    /// Without the loads of the nodes, which would bury the rest.
    pub fn describe(&self) -> String {
        let mut plan = self.plan.clone();
        let Some(members) = plan.as_object_mut() else { return describe(EXPLAIN, &self.exit) };
        members.retain(|key, _| key != "before" && key != "after");
        format!("`sordini {EXPLAIN}` prints {plan}")
    }
}

fn read_blocked(json: &Value) -> Option<Blocked> {
    let mut one = Blocked::default();
    one.goal = *Goal::ALL.iter().find(|goal| json["goal"] == goal.name())?;
    one.obstacle = *Obstacle::ALL.iter().find(|obstacle| json["obstacle"] == obstacle.name())?;
    (one.node, one.count) = (json["node"].as_i64().map(|id| id as i32), json["count"].as_u64()?);
    one.partition = json["partition"].as_str().unwrap_or_default().into();
    Some(one)
}

impl World {
    /// Runs the command against the controller, if there is one. Time passes meanwhile.
    pub(super) fn explain(&mut self) -> Result<Option<Explanation>, Failure> {
        let Some(node) = self.controller() else { return Ok(None) };
        let exit = self.command_at(&[node], EXPLAIN)?;
        Ok(Some(Explanation { node, plan: exit.json(), exit }))
    }
}
