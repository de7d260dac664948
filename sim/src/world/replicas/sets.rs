//! The versions of each log's replica set, as its replicas have stored them.
//!
//! Elections and commits are judged against a replica's own configuration. That is sound only if
//! all agree on each version, and no two successive versions have disjoint quorums.

use super::Broken;
use crate::check::{AllLooks, QUORUMS, SURVIVOR};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::LogId;
use sordini_raft::consensus::{Configuration, Epoch, Offset, Replica, ReplicaId};

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Sets {
    versions: BTreeMap<(LogId, u64), Configuration>,
    /// Of logs with unclean elections: how far each replica came in each version.
    reached: BTreeMap<(LogId, u64, ReplicaId), (Epoch, Offset)>,
    /// The nodes that were running when each version of such a log was decided.
    witnesses: BTreeMap<(LogId, u64), BTreeSet<u32>>,
}

/// What the simulator knows of a log with unclean elections.
pub(super) struct Unclean {
    /// The nodes that are running; none unless all of those can certainly reach each other.
    pub running: BTreeSet<u32>,
}

impl Sets {
    /// A controller has proposed this version. If that is lost, another may propose it again.
    pub fn decided(&mut self, log: LogId, version: u64, running: &BTreeSet<u32>) {
        let known = self.witnesses.entry((log, version)).or_insert_with(|| running.clone());
        known.retain(|node| running.contains(node));
    }

    pub fn observe(
        &mut self,
        log: LogId,
        replica: &Replica,
        unclean: Option<Unclean>,
        looks: &mut AllLooks,
    ) -> Result<(), Broken> {
        let set = &replica.durable().configuration;
        if set.version == 0 {
            return Ok(());
        }
        if unclean.is_some() {
            let end = replica.log().end();
            let epoch = replica.hard().log_epoch.max(replica.log().epoch_before(end).unwrap_or(0));
            self.reached.insert((log, set.version, replica.me()), (epoch, end));
        }
        match self.versions.get(&(log, set.version)) {
            Some(known) if known == set => return Ok(()),
            Some(known) => return Err((QUORUMS, format!("it has {set:?}, and others {known:?}"))),
            None => self.versions.insert((log, set.version), set.clone()),
        };
        let of = |version| self.versions.get(&(log, version));
        let pairs = [of(set.version - 1).zip(Some(set)), Some(set).zip(of(set.version + 1))];
        for (before, after) in pairs.into_iter().flatten() {
            let is_elected = after.voters.len() == 1 && after.is_unclean_after(before);
            match unclean.as_ref().filter(|_| is_elected) {
                Some(unclean) => self.is_best(log, (before, after), unclean, looks)?,
                None if have_disjoint_quorums(before, after) => {
                    return Err((QUORUMS, format!("{before:?} was followed by {after:?}")));
                }
                None => looks.entry(QUORUMS).or_default().judge(),
            }
        }
        Ok(())
    }

    /// Whether no running voter of `before` had a longer log than the elected replica.
    fn is_best(
        &self,
        log: LogId,
        (before, after): (&Configuration, &Configuration),
        unclean: &Unclean,
        looks: &mut AllLooks,
    ) -> Result<(), Broken> {
        let (elected, witnesses) = (after.voters[0], self.witnesses.get(&(log, after.version)));
        let ran = |node: u32| {
            unclean.running.contains(&node) && witnesses.is_none_or(|all| all.contains(&node))
        };
        let reached = |id| self.reached.get(&(log, before.version, id)).copied();
        let own = if before.members().contains(&elected) { reached(elected) } else { Some((0, 0)) };
        if looks.entry(SURVIVOR).or_default().excuses(own.is_none() || unclean.running.is_empty()) {
            return Ok(());
        }
        let running = before.voters.iter().filter(|id| ran(id.node.0 as u32));
        match running.map(|id| (reached(*id), id)).max().filter(|(best, _)| *best > own) {
            Some((best, id)) => {
                Err((SURVIVOR, format!("{elected} was elected at {own:?}; {id} was at {best:?}")))
            }
            None => Ok(()),
        }
    }
}

/// Whether the nodes can be split into a quorum of `a` and a quorum of `b`.
fn have_disjoint_quorums(a: &Configuration, b: &Configuration) -> bool {
    let ids = [&a.voters, &a.incoming, &b.voters, &b.incoming].into_iter().flatten();
    let nodes: Vec<i32> = ids.map(|id| id.node.0).collect::<BTreeSet<_>>().into_iter().collect();
    let is_quorum = |set: &Configuration, side: u32| {
        let is_in =
            |id: &&ReplicaId| nodes.binary_search(&id.node.0).is_ok_and(|n| side >> n & 1 > 0);
        let is_majority = |ids: &[ReplicaId]| 2 * ids.iter().filter(is_in).count() > ids.len();
        is_majority(&set.voters) && (set.incoming.is_empty() || is_majority(&set.incoming))
    };
    (0..1 << nodes.len()).any(|side| is_quorum(a, side) && is_quorum(b, !side))
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_raft::NodeId;

    fn set(voters: &[i32], incoming: &[i32]) -> Configuration {
        let id = |node: &i32| ReplicaId { node: NodeId(*node), life: 0 };
        let [voters, incoming] = [voters, incoming].map(|nodes| nodes.iter().map(id).collect());
        Configuration { voters, incoming, ..Configuration::default() }
    }

    #[test]
    fn replacing_a_voter_needs_joint_consensus() {
        let (old, new) = (set(&[1, 2, 3], &[]), set(&[1, 2, 4], &[]));
        let joint = set(&[1, 2, 3], &[1, 2, 4]);
        assert!(have_disjoint_quorums(&old, &new));
        assert!(!have_disjoint_quorums(&old, &joint) && !have_disjoint_quorums(&joint, &new));
        assert!(!have_disjoint_quorums(&old, &set(&[1, 2, 3, 4], &[])));
    }
}
