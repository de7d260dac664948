//! The operator's procedures.

use super::plans::Goal;
use crate::chance::Chance;
use crate::ledger::fleet::{Command, Fleet};
use sordini_core::metadata::Resource;
use sordini_core::seam::NodeId;

/// `resize` changes `--peers` and reassigns by hand, which needs no feature level.
pub const PROCEDURES: [&str; 9] = [
    "restart",
    "resize",
    "join",
    "decommission",
    "rebalance",
    "replicas",
    "throttle",
    "cordon",
    "replace",
];

/// Two nodes get SIGTERM together, which is safe only with `controlled.shutdown.wait.ms`.
pub const EVICT: &str = "evict";

/// A dynamic config; without a value it is deleted.
#[derive(Clone, Debug)]
pub struct Setting {
    pub resource: Resource,
    pub key: &'static str,
    pub value: Option<String>,
}

#[derive(Clone, Debug)]
pub enum Task {
    Run(Command),
    /// Repeated until there is a definite response.
    Alter(Setting),
    /// Plans reassignments and submits them, once.
    Plan(Goal),
    /// Reassigns a node's replicas by hand, stops it and unregisters it.
    Remove(u32),
    /// Until the controller has removed a decommissioned node.
    AwaitRemoval(u32),
    /// For so many operations.
    Pause(u64),
}

fn set(resource: Resource, key: &'static str, value: impl ToString) -> Task {
    Task::Alter(Setting { resource, key, value: Some(value.to_string()) })
}

fn unset(resource: Resource, key: &'static str) -> Task {
    Task::Alter(Setting { resource, key, value: None })
}

fn broker(node: u32) -> Resource {
    Resource::broker(Some(NodeId(node as i32)))
}

/// The tasks of one of the procedures that are possible now, if there is one.
pub fn choose(does: &[&str], fleet: &mut Fleet, topic: &str, chance: &mut Chance) -> Vec<Task> {
    let members: Vec<u32> = fleet.members.iter().copied().collect();
    let spare = (0..fleet.machines).find(|id| !members.contains(id));
    let may_shrink = members.len() as u32 > fleet.replicas.max(3);
    let has_spare_room = members.len() as u32 > fleet.replicas;
    let is_possible = |name: &&&str| match **name {
        "restart" | EVICT => true,
        "resize" => spare.is_some() || may_shrink,
        _ if !fleet.can_resize => false,
        "join" => spare.is_some(),
        "decommission" => may_shrink,
        "cordon" | "replace" => has_spare_room,
        _ => true,
    };
    let possible: Vec<&str> = does.iter().filter(is_possible).copied().collect();
    let name = match possible[..] {
        [] => return Vec::new(),
        [only] => only,
        _ => *chance.pick(&possible),
    };
    let restarts = members.iter().flat_map(|id| [Command::Stop(*id), Command::Start(*id)]);
    let all = || Resource::broker(None);
    match (name, spare) {
        ("restart", _) => {
            fleet.commands.extend(restarts);
            Vec::new()
        }
        (EVICT, _) => {
            let first = chance.below(members.len() as u64) as usize;
            let pair = [members[first], members[(first + 1) % members.len()]];
            fleet.commands.extend(pair.map(Command::Evict));
            fleet.commands.push_back(Command::Reschedule(pair));
            Vec::new()
        }
        ("resize", Some(spare)) => {
            fleet.commands.push_back(Command::List(spare));
            fleet.commands.extend(restarts.chain([Command::Start(spare)]));
            Vec::new()
        }
        ("resize", None) => vec![Task::Remove(*chance.pick(&members))],
        ("join", Some(spare)) => {
            let start = [Command::Join(spare), Command::Start(spare)].map(Task::Run);
            start
                .into_iter()
                .chain(chance.odds(2, 3).then_some(Task::Plan(Goal::Balance)))
                .collect()
        }
        ("decommission", _) => {
            let node = *chance.pick(&members);
            let mut tasks = vec![Task::Plan(Goal::AtMost(members.len() - 1))];
            tasks.extend(chance.odds(1, 3).then_some(Task::Run(Command::Retire(node))));
            tasks.push(set(broker(node), "broker.decommission", true));
            match chance.odds(1, 5) {
                true => tasks.extend([
                    Task::Pause(chance.below(6)),
                    unset(broker(node), "broker.decommission"),
                ]),
                false => tasks.push(Task::AwaitRemoval(node)),
            }
            tasks.push(Task::Run(Command::Start(node)));
            tasks
        }
        ("rebalance", _) => {
            let copies = *chance.pick(&[1, 2, 32]);
            let limit = set(all(), "reassignment.max.concurrent.copies", copies);
            vec![limit, Task::Plan(Goal::Balance), Task::Pause(5)]
        }
        ("replicas", _) => vec![replicas(fleet, topic, chance), Task::Pause(5)],
        ("throttle", _) => {
            let mut tasks = throttle(fleet, topic, chance);
            tasks.extend([
                replicas(fleet, topic, chance),
                Task::Plan(Goal::Balance),
                Task::Pause(5),
            ]);
            tasks
        }
        ("cordon", _) => {
            let node = broker(*chance.pick(&members));
            vec![
                set(node.clone(), "cordoned.log.dirs", "*"),
                replicas(fleet, topic, chance),
                Task::Plan(Goal::Balance),
                Task::Pause(chance.below(10)),
                unset(node, "cordoned.log.dirs"),
            ]
        }
        ("replace", _) => {
            let node = *chance.pick(&members);
            vec![
                set(all(), "dead.broker.replacement.ms", chance.pick(&[0, 300, 1000])),
                Task::Run(Command::Retire(node)),
                Task::Pause(chance.below(25)),
                Task::Run(Command::Start(node)),
            ]
        }
        other => unreachable!("{other:?} is not possible"),
    }
}

/// Gives the topic another replication factor, not below the default that faults count on.
fn replicas(fleet: &Fleet, topic: &str, chance: &mut Chance) -> Task {
    let count =
        u64::from(fleet.replicas) + chance.below(u64::from(fleet.machines - fleet.replicas) + 1);
    match fleet.may_configure_topics && chance.odds(1, 2) {
        true => set(Resource::topic(topic), "replication.factor", count),
        false => Task::Plan(Goal::Replicas(topic.to_owned(), count as usize)),
    }
}

/// Sets the throttle of `--throttle`, or those of Kafka's tool.
fn throttle(fleet: &Fleet, topic: &str, chance: &mut Chance) -> Vec<Task> {
    let rate = *chance.pick(&[200_000, 1_000_000, 20_000_000]);
    if !fleet.may_configure_topics || chance.odds(1, 3) {
        return vec![set(Resource::broker(None), "reassignment.throttled.rate", rate)];
    }
    let (rate_key, replicas_key) = *chance.pick(&[
        ("leader.replication.throttled.rate", "leader.replication.throttled.replicas"),
        ("follower.replication.throttled.rate", "follower.replication.throttled.replicas"),
    ]);
    vec![
        set(Resource::broker(None), rate_key, rate),
        set(Resource::topic(topic), replicas_key, "*"),
    ]
}
