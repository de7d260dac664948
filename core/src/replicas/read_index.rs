//! Leadership confirmation for reads (ReadIndex, Ongaro's dissertation, 6.4).
//!
//! A leader that is cut off does not know at once that it was replaced. A write needs a quorum
//! anyway. A response from memory waits for a round that began after the request arrived: a quorum
//! that knows no later epoch by then had not elected another leader before.
//!
//! Access to a coordinator notes a [`LeaderRead`], so no handler can forget the confirmation.

use super::partitions::Partitions;
use crate::base::{Need, Needs};
use crate::context::{LeaderRead, TurnContext};
use crate::partition::Partition;
use crate::peers::Peers;
use crate::peers::frame::Frame;
use crate::waits::Waits;
use sordini_btree::BTreeSet;
use sordini_log::LogId;
use sordini_raft::NodeId;

/// Runs the confirmation rounds. Their state is part of each partition's leadership, and ends
/// with it.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReadIndex {
    /// The logs that may have a round in flight.
    confirming: BTreeSet<LogId>,
}

impl ReadIndex {
    /// A replica was removed.
    pub(super) fn forget(&mut self, log: LogId) {
        self.confirming.remove(&log);
    }

    /// Adds the confirmation of all noted reads to the needs of a response.
    pub fn confirm_reads(
        &mut self,
        partitions: &mut Partitions,
        peers: &mut Peers,
        ctx: &mut TurnContext<'_>,
        needs: &mut Needs,
    ) {
        let mut reads = std::mem::take(&mut ctx.request.reads);
        // A request may read one log many thousand times.
        reads.sort_by_key(|read| read.log);
        reads.dedup_by(|later, first| {
            first.shown =
                if later.log == first.log { first.shown.max(later.shown) } else { first.shown };
            later.log == first.log
        });
        for LeaderRead { log, end, shown } in reads {
            let Some(partition) = partitions.get(&log) else { continue };
            // The commit of the request's own write is a confirmation.
            if partition.end() > end && needs.iter().any(|need| need == partition.all_committed()) {
                continue;
            }
            needs.add([partition.committed_to(shown)]);
            needs.add(self.confirm_leadership(partitions, peers, log));
        }
    }

    /// Requests a confirmation of this node's leadership. `None` if it does not lead the log, or if
    /// no other node could.
    pub fn confirm_leadership(
        &mut self,
        partitions: &mut Partitions,
        peers: &mut Peers,
        log: LogId,
    ) -> Option<Need> {
        let partition = partitions.get_mut(&log).filter(|p| !p.is_sole_voter())?;
        let epoch = partition.epoch();
        let rounds = &mut partition.leadership_mut()?.rounds;
        let is_idle = rounds.wanted == rounds.done;
        // A round in flight began before this request.
        let round = rounds.done + if is_idle { 1 } else { 2 };
        rounds.wanted = round;
        if is_idle {
            self.send_round(partitions, peers, log);
        }
        Some(Need::Led { log, epoch, round })
    }

    /// Sends the next round to all replicas, if anything waits for it.
    fn send_round(&mut self, partitions: &Partitions, peers: &mut Peers, log: LogId) {
        let Some(partition) = partitions.get(&log) else { return };
        let rounds = partition.leadership().map(|led| &led.rounds);
        let Some(rounds) = rounds.filter(|rounds| rounds.wanted > rounds.done) else { return };
        self.confirming.insert(log);
        let replica = &partition.replicated.replica;
        let frame = Frame::Confirm { log, epoch: replica.epoch(), round: rounds.done + 1 };
        let members = replica.hard().configuration.members();
        members.into_iter().for_each(|id| peers.say(id.node, &frame, &[]));
    }

    /// Repeats the rounds in flight, whose messages may have been lost.
    pub fn resend_rounds(&mut self, partitions: &Partitions, peers: &mut Peers, ticks: u64) {
        // They may only be waiting in a queue, which repetitions would lengthen.
        if !ticks.is_multiple_of(1 + 2 * u64::from(peers.overload())) {
            return;
        }
        for log in std::mem::take(&mut self.confirming) {
            self.send_round(partitions, peers, log);
        }
    }

    /// A peer asks whether it still leads a log.
    pub fn on_confirm(
        partitions: &Partitions,
        peers: &mut Peers,
        from: NodeId,
        (log, epoch, round): (LogId, u32, u64),
    ) {
        let Some(partition) = partitions.get(&log) else { return };
        let replica = &partition.replicated.replica;
        // A learner does not know the votes of the replica that it replaces.
        if replica.hard().configuration.is_voter(replica.me()) && replica.epoch() <= epoch {
            peers.say(from, &Frame::Confirmed { log, epoch, round }, &[]);
        }
    }

    /// A peer knows of no later epoch.
    pub fn on_confirmed(
        &mut self,
        partitions: &mut Partitions,
        peers: &mut Peers,
        waits: &mut Waits,
        from: NodeId,
        (log, epoch, round): (LogId, u32, u64),
    ) {
        let partition = partitions.get_mut(&log).filter(|p| p.epoch().0 == epoch);
        if let Some(led) = partition.and_then(Partition::leadership_mut)
            && round == led.rounds.done + 1
            && round <= led.rounds.wanted
        {
            led.rounds.agreed.insert(from);
            self.complete_rounds(partitions, peers, waits, log);
        }
    }

    /// Completes the rounds that have a quorum, and releases their responses.
    pub(super) fn complete_rounds(
        &mut self,
        partitions: &mut Partitions,
        peers: &mut Peers,
        waits: &mut Waits,
        log: LogId,
    ) {
        while let Some(partition) = partitions.get_mut(&log).filter(|p| has_quorum(p)) {
            let rounds = &mut partition.leadership_mut().expect("it has a round").rounds;
            rounds.done += 1;
            rounds.agreed.clear();
            waits.led(log, rounds.done);
            self.send_round(partitions, peers, log);
        }
    }
}

/// Whether a round is in flight and a quorum has confirmed it.
fn has_quorum(partition: &Partition) -> bool {
    let Some(rounds) = partition.leadership().map(|led| &led.rounds) else { return false };
    let replica = &partition.replicated.replica;
    let members = &replica.hard().configuration;
    rounds.wanted > rounds.done
        && members.is_quorum(|id| id == replica.me() || rounds.agreed.contains(&id.node))
        && partition.is_epoch_adopted()
}
