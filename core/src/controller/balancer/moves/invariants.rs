//! The balancer's queue of moves, compared with the settings that it was planned for.

use super::is_permitted;
use crate::controller::Controller;
use crate::metadata::NodeId;

impl Controller {
    pub(crate) fn invariants(&self) {
        self.balancer.term.reports.invariants();
        let moves = &self.balancer.term.moves;
        let is_optional = moves.queue.iter().map(|(_, step)| step.reason.goal().is_some());
        assert!(is_optional.is_sorted(), "a cancellation or resize waits behind a goal's move");
        for key in moves.warned.iter() {
            let mut blocked = moves.blocked.iter();
            assert!(
                blocked.any(|one| (one.goal, one.obstacle, one.node) == *key),
                "a stale warning"
            );
        }
        assert!(moves.round.is_none() || moves.queue.is_empty(), "moves of an outdated plan");
        for (place, step) in &moves.queue {
            let basis = moves.basis.as_ref();
            assert!(basis.is_some_and(|(config, _)| is_permitted(config, step)), "{place:?} moves");
            let is_unique =
                |node: &NodeId| step.to.iter().filter(|other| *other == node).count() == 1;
            assert!(step.to.iter().all(is_unique), "{place:?} gets two replicas on one node");
        }
    }
}
