//! The feature levels that peers have offered in their handshakes.

use super::Peers;
use super::frame::Levels;
use crate::base::ConnId;
use crate::metadata::LevelRange;
use sordini_raft::NodeId;

impl Peers {
    /// Keeps the levels that follow a hello. False if no hello waits on this connection.
    pub fn offer_levels(&mut self, conn: ConnId, levels: Levels) -> bool {
        let accepted = self.accepted.get_mut(&conn).filter(|accepted| accepted.hello.is_some());
        accepted.map(|accepted| accepted.levels = levels).is_some()
    }

    /// The levels that were offered on a connection.
    pub fn offered_levels(&self, conn: ConnId) -> Levels {
        self.accepted.get(&conn).map(|accepted| accepted.levels).unwrap_or_default()
    }

    /// The levels that a peer supported when it was last accepted.
    pub fn levels_of(&self, node: NodeId) -> Option<LevelRange> {
        Some(self.all.get(&node)?.levels?.supported)
    }
}
