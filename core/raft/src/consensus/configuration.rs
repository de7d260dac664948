//! Who votes and who learns, and what a majority is while that changes.

use super::Offset;
use crate::NodeId;
use std::fmt;

/// A replica of a log: a node, and which life of the log on it.
///
/// A wiped disk, or a log that left a node and came back, is another replica: the one before may
/// have acknowledged what this one does not have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReplicaId {
    /// Where it is.
    pub node: NodeId,
    /// Never used twice for one node and log.
    pub life: u64,
}

impl fmt::Display for ReplicaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.life {
            0 => write!(f, "n{}", self.node.0),
            life => write!(f, "n{}.{life}", self.node.0),
        }
    }
}

/// The members of a log, in one version.
///
/// A change of voters goes through a version that has both sets (joint consensus). The next version
/// is issued only after [`super::Effect::Settled`] has named the last, unless it changes only
/// learners or comes from [`Configuration::retire`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Configuration {
    /// Rises by one with each change.
    pub version: u64,
    /// Who votes.
    pub voters: Vec<ReplicaId>,
    /// Who will vote after this version, while a change is under way: then a majority of both sets
    /// is needed. Empty otherwise.
    pub incoming: Vec<ReplicaId>,
    /// Who is sent everything and counts for nothing. A new replica learns until it has
    /// acknowledged something.
    pub learners: Vec<ReplicaId>,
}

impl Configuration {
    /// The sets that must agree: one, or two during a change.
    fn sets(&self) -> impl Iterator<Item = &[ReplicaId]> {
        [self.voters.as_slice(), &self.incoming].into_iter().filter(|set| !set.is_empty())
    }

    /// Whether this replica's vote counts.
    pub fn is_voter(&self, id: ReplicaId) -> bool {
        self.voters.contains(&id) || self.incoming.contains(&id)
    }

    /// The new set of voters alone, as if there were no change to go through.
    #[cfg(test)]
    pub(super) fn hasty(mut self) -> Configuration {
        if !self.incoming.is_empty() {
            self.voters = std::mem::take(&mut self.incoming);
        }
        self
    }

    /// All members, each once.
    pub fn members(&self) -> Vec<ReplicaId> {
        let mut all = [self.voters.as_slice(), &self.incoming, &self.learners].concat();
        all.sort_unstable();
        all.dedup();
        all
    }

    /// Whether those for which `is` holds are a majority of each set.
    pub fn is_quorum(&self, is: impl Fn(ReplicaId) -> bool) -> bool {
        !self.voters.is_empty() && self.sets().all(|set| is_majority(set, &is))
    }

    /// Whether those for which `is` holds are a majority of any set: then they may have committed
    /// something in this version or in the one before or after it.
    pub fn may_have_been_quorum(&self, is: impl Fn(ReplicaId) -> bool) -> bool {
        self.sets().any(|set| is_majority(set, &is))
    }

    /// The only voter left of two. Every quorum included it, so it has all committed records.
    pub fn survivor(&self, is_lost: impl Fn(ReplicaId) -> bool) -> Option<ReplicaId> {
        match self.voters[..] {
            [a, b] if is_lost(a) != is_lost(b) => Some(if is_lost(a) { b } else { a }),
            _ => None,
        }
    }

    /// The next version where lost replicas leave no quorum, if there is a safe one. It replaces
    /// them by empty replicas, and may be issued before this version is settled.
    ///
    /// Every version that can still commit needs a majority of `voters`, and so does the result:
    /// of two voters, any majority includes the survivor. The replacements are only in `incoming`,
    /// so they add to what a quorum needs, and no record is committed on a single disk.
    pub fn retire(
        &self,
        is_lost: impl Fn(ReplicaId) -> bool,
        replacement: impl Fn(ReplicaId) -> ReplicaId,
    ) -> Option<Configuration> {
        let is_intact = |id| !is_lost(id);
        let voters = match self.survivor(&is_lost) {
            Some(survivor) => vec![survivor],
            None if self.is_quorum(is_intact) || !is_majority(&self.voters, &is_intact) => {
                return None;
            }
            None => self.voters.clone(),
        };
        let next = if self.incoming.is_empty() { &self.voters } else { &self.incoming };
        let incoming: Vec<ReplicaId> =
            next.iter().map(|id| if is_lost(*id) { replacement(*id) } else { *id }).collect();
        let learners = self.learners.iter().filter(|id| !incoming.contains(id)).copied().collect();
        Some(Configuration { version: self.version + 1, voters, incoming, learners })
    }

    /// The largest offset up to which a majority of each set holds the log; `None` if no majority
    /// holds any.
    pub fn agreed(&self, held: impl Fn(ReplicaId) -> Option<Offset>) -> Option<Offset> {
        let of_set = |set: &[ReplicaId]| {
            let reaches = |end: &Offset| is_majority(set, &|id| held(id) >= Some(*end));
            set.iter().filter_map(|id| held(*id)).filter(reaches).max()
        };
        self.sets().map(of_set).min().flatten()
    }
}

fn is_majority(set: &[ReplicaId], is: &impl Fn(ReplicaId) -> bool) -> bool {
    set.iter().filter(|id| is(**id)).count() > set.len() / 2
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(nodes: &[i32]) -> Vec<ReplicaId> {
        nodes.iter().map(|n| ReplicaId { node: NodeId(*n), life: 0 }).collect()
    }

    #[test]
    fn a_change_of_voters_needs_a_majority_of_both_sets() {
        let joint = Configuration {
            version: 2,
            voters: ids(&[1, 2, 3]),
            incoming: ids(&[3, 4, 5]),
            learners: ids(&[6]),
        };
        let quorum = |nodes: &[i32]| joint.is_quorum(|id| nodes.contains(&id.node.0));
        assert!(!quorum(&[1, 2, 3]));
        assert!(!quorum(&[3, 4, 5]));
        assert!(quorum(&[1, 3, 4]));
        assert!(!quorum(&[1, 4, 6]));
        let held =
            |id: ReplicaId| [None, Some(9), Some(7), None, Some(5), Some(4)][id.node.0 as usize];
        assert_eq!(joint.agreed(held), Some(4));
        assert_eq!(joint.agreed(|id| held(id).filter(|_| id.node.0 < 5)), None);
        assert_eq!(joint.members(), ids(&[1, 2, 3, 4, 5, 6]));
    }

    #[test]
    fn nobody_is_no_quorum() {
        assert!(!Configuration::default().is_quorum(|_| true));
        assert_eq!(Configuration::default().agreed(|_| Some(1)), None);
    }
}
