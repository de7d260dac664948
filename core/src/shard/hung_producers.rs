//! Closes the connections that `coordinator/awaited_offsets.rs` finds overdue.

use super::Shard;
use crate::seam::{CloseReason, Fact, Mono, Outbox};

const WHY: &str = "no TxnOffsetCommit followed AddOffsetsToTxn; a reconnect makes librdkafka look \
     up its group's coordinator again, and the transaction goes on";

impl Shard {
    pub(super) fn wake_hung_producers(&mut self, now: Mono, out: &mut Outbox) {
        while let Some(conn) = self.node.coordinators.awaited_offsets.next_overdue(now) {
            if let Some(session) = self.sessions.get_mut(&conn).filter(|one| one.is_quiet()) {
                let what = format!("closed client connection: {}: {WHY}", session.peer);
                out.facts.push(Fact::Client { conn, what });
                session.close(CloseReason::Refused(WHY.into()), &mut out.net);
            }
        }
    }
}
