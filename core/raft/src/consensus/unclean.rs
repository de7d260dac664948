//! The way out after the loss of a majority: one replica continues as the only voter.
//!
//! This gives up the protocol's guarantee. Records that only the other replicas had are lost, and
//! their offsets are used again. Those replicas may return, elect a leader among themselves and
//! contradict the new log, so the new one continues in an epoch that they never learn of.

use super::replica::Role;
use super::{Configuration, EPOCH_MAX, Effect, Epoch, Message, Replica, ReplicaId, Span};

/// A replica that is no member any more is ignored if it is so many epochs behind.
pub const FENCED_EPOCHS: Epoch = 512;

impl Configuration {
    /// Whether this version has a sole voter that did not get there from `before` by joint
    /// consensus. A sole voter itself never misses an orderly step, since each needs its vote.
    pub fn is_unclean_after(&self, before: &Configuration) -> bool {
        let expected = if before.incoming.is_empty() { &before.voters } else { &before.incoming };
        let has_skipped = self.version > before.version + 1 && self.voters != before.voters;
        (1..self.version).contains(&before.version)
            && self.voters.len() == 1
            && self.incoming.is_empty()
            && (self.voters != *expected || has_skipped)
    }
}

impl Replica {
    /// Becomes the sole voter. Replica set and epoch are one write.
    pub(super) fn salvage(&mut self, next: Configuration, epoch: Epoch, out: &mut Vec<Effect>) {
        if next.version <= self.image.hard.configuration.version {
            return;
        }
        self.role = Role::Follower { leader: None };
        // Nobody can repair these any more. Like any sole replica it leaves them to its storage.
        let (from, to) = (self.image.log.start(), self.image.log.end());
        self.image.log.repair(Span { epoch, from, to });
        let epoch = epoch.max(self.epoch().saturating_add(1)).min(EPOCH_MAX);
        self.write_hard(
            |hard| {
                hard.configuration = next;
                if epoch > hard.epoch {
                    (hard.epoch, hard.voted_for) = (epoch, None);
                }
            },
            out,
        );
    }

    /// A leader that is removed in order leads on until it has handed over. One that has missed a
    /// version may have been dropped uncleanly, and new replicas would accept its records.
    pub(super) fn resign_if_dropped(&mut self, next: &Configuration) {
        let before = &self.image.hard.configuration;
        let is_orderly = next.version == before.version + 1 && !next.is_unclean_after(before);
        if !is_orderly && !next.members().contains(&self.me) && matches!(self.role, Role::Leader(_))
        {
            self.role = Role::Follower { leader: None };
        }
    }

    /// Whether a message is from before an unclean election. A response would reveal the epoch.
    pub(super) fn is_fenced(&self, from: ReplicaId, message: &Message) -> bool {
        message.epoch.saturating_add(FENCED_EPOCHS) <= self.epoch()
            && !self.image.hard.configuration.members().contains(&from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NodeId;
    use crate::consensus::{Body, Candidacy, Cause, HardState, Image, Log, Timing};

    fn ids(nodes: &[i32]) -> Vec<ReplicaId> {
        nodes.iter().map(|node| ReplicaId { node: NodeId(*node), life: 0 }).collect()
    }

    fn set(version: u64, voters: &[i32], incoming: &[i32]) -> Configuration {
        Configuration { version, voters: ids(voters), incoming: ids(incoming), learners: vec![] }
    }

    #[test]
    fn only_a_sole_voter_without_joint_consensus_is_unclean() {
        assert!(set(4, &[1], &[]).is_unclean_after(&set(3, &[1, 2, 3], &[])));
        assert!(set(4, &[1], &[]).is_unclean_after(&set(3, &[1], &[1, 2, 3])));
        assert!(set(5, &[1], &[]).is_unclean_after(&set(3, &[2], &[1])));
        assert!(!set(4, &[1], &[]).is_unclean_after(&set(3, &[2], &[1])));
        assert!(!set(4, &[1], &[]).is_unclean_after(&set(3, &[1], &[])));
        assert!(!set(4, &[1], &[1, 3]).is_unclean_after(&set(3, &[1, 2], &[])));
        assert!(!set(3, &[1], &[]).is_unclean_after(&set(3, &[1], &[])));
    }

    #[test]
    fn a_dropped_leader_that_has_missed_the_election_sends_nothing_to_new_replicas() {
        let hard = HardState { configuration: set(2, &[1], &[]), ..HardState::default() };
        let image = Image { hard, log: Log::recovered(0, 0, crate::EpochHistory::default()) };
        let (timing, out) = (Timing { election: 1, spread: 0 }, &mut Vec::new());
        let mut replica = Replica::recover(ids(&[1])[0], timing, 1, image, 0);
        for _ in 0..3 {
            replica.step(Cause::Tick { chance: 0 }, out);
            replica.step(Cause::Durable(replica.mark()), out);
        }
        assert_eq!(replica.standing().leader, Some(replica.me()));

        let later = Configuration { learners: ids(&[3]), ..set(4, &[2], &[]) };
        replica.step(Cause::Configure(later), out);
        replica.step(Cause::Durable(replica.mark()), out);
        replica.step(Cause::Tick { chance: 0 }, out);

        assert_eq!(replica.standing().leader, None);
        assert!(!out.iter().any(|effect| matches!(effect, Effect::Send(..))), "{out:?}");
    }

    #[test]
    fn a_survivor_leads_despite_corrupt_records_and_tells_the_others_nothing() {
        let mut history = crate::EpochHistory::default();
        history.begin(7, 0);
        let mut log = Log::recovered(0, 10, history);
        log.lose(Span { epoch: 7, from: 8, to: 9 });
        let configuration = set(1, &[1, 2, 3], &[]);
        let hard = HardState { epoch: 7, log_epoch: 7, configuration, ..HardState::default() };
        let (timing, out) = (Timing { election: 1, spread: 0 }, &mut Vec::new());
        let mut replica = Replica::recover(ids(&[1])[0], timing, 1, Image { hard, log }, 5);

        replica.step(Cause::Salvage { configuration: set(2, &[1], &[]), epoch: 4096 }, out);
        replica.step(Cause::Tick { chance: 0 }, out);
        for _ in 0..2 {
            replica.step(Cause::Durable(replica.mark()), out);
            replica.step(Cause::Tick { chance: 0 }, out);
        }
        let body = Body::Vote(Candidacy { log_epoch: 7, end: 20, version: 1 });
        let message = Message { epoch: 9, body };
        replica.step(Cause::Received { from: ids(&[2])[0], message }, out);

        assert!(replica.knows_committed());
        assert_eq!((replica.epoch(), replica.high_watermark()), (4097, 10));
        assert!(!out.iter().any(|effect| matches!(effect, Effect::Send(..))), "{out:?}");
    }
}
