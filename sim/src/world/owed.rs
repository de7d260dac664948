//! An answer that waits has a latest moment.
//!
//! A broker may hold an answer back on purpose: for data, for members of a group, for the disk.
//! Once it has what it waited for, by what clients know, the answer must leave soon; a client that
//! asks again after a while would never notice that it was forgotten. So whoever waits looks now
//! and then whether all of its request is with the broker and nothing of an answer is on its way.
//! If that stays so for long, and all that time the broker's machine was well, that is a failure.
//! What the network does between client and broker excuses nothing here.

use super::World;
use crate::failure::Failure;
use crate::heap::{MS, Nanos};
use crate::link::Link;
use sordini_wire::message::Message;
use sordini_wire::message::list_offsets::ListOffsetsRequest;

/// The check that fails.
const NAME: &str = "answered_in_time";

/// How long a broker may owe an answer that lacks nothing.
const OWED_MAX: Nanos = 1000 * MS;

/// An answer that a broker owes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Owed {
    /// Number of the request.
    pub correlation: i32,
    /// Since when it was seen at each look.
    pub since: Nanos,
    /// How often anything had happened to any machine by then.
    pub upsets: u64,
}

impl World {
    /// The client looks whether the broker owes it an answer for too long.
    pub(super) fn look_at_owed(&mut self, id: u32) -> Result<(), Failure> {
        let client = &self.clients[id as usize];
        let due = client.due(&self.ledger, self.now);
        let Some((conn, asked)) = due.filter(|_| self.lively && self.stormy) else {
            self.clients[id as usize].owed = None;
            return Ok(());
        };
        let node = self.links.find(conn).map_or(client.node(), |link| link.node);
        let node = &self.nodes[node as usize];
        let is_with_broker = self.links.find(conn).is_some_and(Link::is_with_node);
        // Several nodes have to agree, and first find out who leads.
        let (is_well, owed_max) = match self.scenario.cluster {
            true => {
                let are_well = self
                    .members()
                    .all(|n| n.is_well(asked.at, self.now) && n.clogged_in + n.clogged_out == 0);
                (are_well && !self.wires.are_late(self.now + MS * 100), 4 * OWED_MAX)
            }
            false => (node.is_well(asked.at, self.now), OWED_MAX),
        };
        // A fetch must still end with its maximum wait, or with that for the store.
        let is_overdue = asked.key != ListOffsetsRequest::API_KEY
            && self.now >= asked.at + 2 * asked.patience.max(500 * MS);
        let is_well = is_well && (is_overdue || !self.is_delayed_by_store(&asked));
        let looks = self.looks.entry(NAME).or_default();
        if !is_with_broker || looks.excuses(!is_well) {
            self.clients[id as usize].owed = None;
            return Ok(());
        }
        let owed = Owed { correlation: asked.correlation, since: self.now, upsets: self.upsets };
        let is_same = |o: &Owed| (o.correlation, o.upsets) == (owed.correlation, owed.upsets);
        let before = client.owed.filter(is_same);
        let mut owed = before.unwrap_or(owed);
        // Not at each look, for it costs much; but often enough that none misses the end of it.
        if self.now - owed.since > OWED_MAX / 4 && node.is_full() {
            owed.since = self.now;
        }
        if self.now - owed.since > owed_max {
            let (from, now) = (owed.since / MS, self.now / MS);
            let what = format!(
                "{client}: the response to {asked:?} was ready at {from} ms and still unsent at \
                 {now} ms"
            );
            return Err(Failure::new(NAME, what));
        }
        self.clients[id as usize].owed = Some(owed);
        Ok(())
    }
}
