//! How the replicas of a cluster stand, for people: who leads which log and since when, and how far
//! each has come. Only a run whose story is written down has this.

use super::World;
use super::trace::{Actor, Kind};
use sordini_btree::BTreeMap;
use sordini_core::node::Node;
use sordini_log::LogId;
use std::fmt;

/// What there was to tell last, by node and log.
pub type Stands = BTreeMap<(u32, LogId), Stand>;

/// A replica, as its own node knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stand {
    /// The partition that it is of, as in `t-0`.
    pub name: String,
    /// The highest epoch that it has seen.
    pub epoch: u32,
    /// What it does in it.
    pub role: Role,
    /// All below is committed, as far as it knows.
    pub committed: u64,
    /// Where its log ends.
    pub end: u64,
}

/// What a replica does in its epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It has not heard of a leader yet.
    Waits,
    /// It wants to lead.
    Stands,
    /// It takes what this node sends.
    Follows(u32),
    /// It leads.
    Leads,
}

/// How the replicas of a node stand.
fn stands(node: &Node) -> impl Iterator<Item = (LogId, Stand)> {
    node.partitions().iter().map(|(log, partition)| {
        let replica = &partition.replicated.replica;
        let standing = replica.standing();
        let role = match standing.leader {
            _ if standing.serves => Role::Leads,
            Some(leader) if leader != replica.me() => Role::Follows(leader.node.0 as u32),
            None if replica.hard().voted_for != Some(replica.me()) => Role::Waits,
            _ => Role::Stands,
        };
        let stand = Stand {
            name: format!("{}-{}", partition.name, partition.index),
            epoch: standing.epoch,
            role,
            committed: replica.high_watermark(),
            end: replica.log().end(),
        };
        (*log, stand)
    })
}

/// The lines for what has changed in the replicas of a node since `told`, which is updated.
pub fn changes(told: &mut Stands, id: u32, node: &Node) -> Vec<(Kind, String)> {
    let mut lines = Vec::new();
    for (log, stand) in stands(node) {
        let stand = stand.after(told.get(&(id, log)));
        let last = told.insert((id, log), stand.clone());
        match last {
            Some(last) if last == stand => {}
            Some(last) if (last.epoch, last.role) == (stand.epoch, stand.role) => {
                lines.push((Kind::Extent(stand.clone().into()), stand.extent()));
            }
            _ => lines.push((Kind::Stand(stand.clone().into()), stand.to_string())),
        }
    }
    lines
}

impl World {
    /// Tells what has changed for the replicas of a node.
    pub(super) fn tell_stands(&mut self, id: u32) {
        let node = &self.nodes[id as usize];
        if self.story.is_none() || !self.scenario.cluster || !node.up {
            return;
        }
        for (kind, text) in changes(&mut self.stands, id, node.shard.node()) {
            self.tell_as(kind, Actor::Node(id), || text);
        }
    }

    /// The process is gone, and what it knew with it.
    pub(super) fn forget_stands(&mut self, id: u32) {
        self.stands.retain(|(node, _), _| *node != id);
    }
}

impl Stand {
    /// Who has waited or led in an epoch does not stand in it any more.
    fn after(mut self, last: Option<&Stand>) -> Stand {
        let has_stood = last.is_some_and(|l| l.epoch == self.epoch && l.role != Role::Stands);
        if self.role == Role::Stands && has_stood {
            self.role = Role::Waits;
        }
        self
    }

    fn extent(&self) -> String {
        let Stand { name, committed, end, .. } = self;
        format!("{name}: high watermark {committed}, log end offset {end}")
    }
}

impl fmt::Display for Stand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Stand { name, epoch, role, end, .. } = self;
        match role {
            Role::Waits => write!(f, "knows no leader of {name} in epoch {epoch}"),
            Role::Stands => write!(f, "is a candidate for {name} in epoch {epoch}"),
            Role::Follows(node) => {
                write!(f, "follows {} in {name}, epoch {epoch}", Actor::Node(*node))
            }
            Role::Leads => write!(f, "leads {name} in epoch {epoch} from offset {end}"),
        }
    }
}
