//! Bounds the SASL messages that one turn verifies, so that a storm of logins delays neither peers
//! nor established clients. The others wait for the next turns, in the order of their arrival.

use crate::auth::entry::Stage;
use crate::auth::mechanism::Mechanism;
use crate::base::ConnId;
use crate::session::Session;
use sordini_btree::BTreeSet;
use sordini_log::Mono;
use std::collections::VecDeque;

/// The work of one turn, in messages of SCRAM or PLAIN. Each takes a few HMACs, since clients derive
/// the keys.
const TURN_COST_MAX: u32 = 128;
/// The signature of an OAUTHBEARER token takes up to a millisecond.
const BEARER_COST: u32 = 32;

/// The work of this turn, and the connections that wait.
#[derive(Clone, Debug, Default)]
pub(super) struct Logins {
    turn_cost: u32,
    queue: VecDeque<ConnId>,
    queued: BTreeSet<ConnId>,
}

impl Logins {
    /// Whether the next frame of a session is served in this turn. If not, the session is queued.
    pub fn admits(&mut self, session: &Session) -> bool {
        let Stage::Telling { exchange, .. } = &session.entry.stage else { return true };
        if self.turn_cost >= TURN_COST_MAX {
            if self.queued.insert(session.conn) {
                self.queue.push_back(session.conn);
            }
            return false;
        }
        self.turn_cost += if exchange.mechanism() == Mechanism::Bearer { BEARER_COST } else { 1 };
        true
    }

    /// Takes the connection that has waited longest, if this turn can serve it.
    pub fn next(&mut self) -> Option<ConnId> {
        let conn = self.queue.pop_front_if(|_| self.turn_cost < TURN_COST_MAX)?;
        self.queued.remove(&conn);
        Some(conn)
    }

    pub fn end_turn(&mut self) {
        self.turn_cost = 0;
    }

    /// At once while connections wait.
    pub fn deadline(&self) -> Option<Mono> {
        (!self.queue.is_empty()).then_some(Mono(0))
    }
}
