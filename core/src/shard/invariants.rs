//! The indexes of connections, compared with the sessions.

use super::Shard;
use crate::base::ConnId;
use sordini_btree::BTreeSet;

impl Shard {
    pub(super) fn connection_invariants(&self) {
        let is_open = |conn: &ConnId| self.sessions.contains_key(conn);
        let held = self.sessions.iter().filter_map(|(conn, s)| Some((s.held_until()?, *conn)));
        let mut held = Vec::from_iter(held);
        held.sort_unstable();
        assert!(self.held_back.iter().eq(&held), "the timers of throttled connections");
        self.node.clients.telemetry.invariants(&is_open);
        let node = &self.node;
        let owed = node.waits.owed().chain(node.deliveries.owed()).chain(node.controller.owed());
        let owed = BTreeSet::from_iter(owed);
        self.sessions.values().for_each(|session| session.response_invariants(&owed));
    }
}
