//! Rules that compare several responses. The state may change between two of them, so a rule fails
//! only if it is broken at each attempt.

use crate::failure::Failure;
use crate::heap::{MS, Nanos, SECOND};
use crate::load::{Asked, wire};
use crate::world::World;
use crate::world::audit::Inbox;
use sordini_wire::message::Message;
use std::fmt::Debug;

const CHECK: &str = "legal_answers";
/// How long a response is awaited.
pub(super) const TIMEOUT: Nanos = 2 * SECOND;
/// The least number of attempts.
const ATTEMPTS: u32 = 3;

/// Why an attempt has not confirmed a rule.
pub(super) enum Miss {
    /// An error or no response. Other checks judge those.
    Unanswered,
    Wrong(String),
    Fatal(Failure),
}

impl From<Failure> for Miss {
    fn from(failure: Failure) -> Miss {
        Miss::Fatal(failure)
    }
}

pub(super) type Attempt<T = ()> = Result<T, Miss>;

pub(super) fn served(code: i16) -> Attempt {
    if code == 0 { Ok(()) } else { Err(Miss::Unanswered) }
}

pub(super) fn first<T>(items: Vec<T>) -> Attempt<T> {
    items.into_iter().next().ok_or(Miss::Unanswered)
}

pub(super) fn ensure(holds: bool, what: impl FnOnce() -> String) -> Attempt {
    if holds { Ok(()) } else { Err(Miss::Wrong(what())) }
}

pub(super) fn same<T: PartialEq + Debug>(what: &str, expected: T, found: T) -> Attempt {
    ensure(expected == found, || format!("{what}: expected {expected:?}, got {found:?}"))
}

impl World {
    /// Fails if a rule stays broken at a node for `patience`.
    pub(super) fn uphold(
        &mut self,
        node: u32,
        patience: Nanos,
        rule: impl Fn(&mut World, u32) -> Attempt,
    ) -> Result<(), Failure> {
        let (end, mut attempts) = (self.now + patience, 0);
        loop {
            attempts += 1;
            match rule(self, node) {
                Ok(()) => {
                    self.looks.entry(CHECK).or_default().judge();
                    return Ok(());
                }
                Err(Miss::Unanswered) => return Ok(()),
                Err(Miss::Fatal(failure)) => return Err(failure),
                Err(Miss::Wrong(what)) if attempts >= ATTEMPTS && self.now >= end => {
                    return Err(Failure::new(CHECK, format!("node {node}: {what}")));
                }
                Err(Miss::Wrong(_)) => self.pause((patience / 100).max(MS))?,
            }
        }
    }

    /// One request on a connection of its own.
    pub(super) fn call<Q: Message, R: Message>(
        &mut self,
        node: u32,
        request: &Q,
        version: i16,
    ) -> Attempt<R> {
        let (conn, end) = (self.connect(None, node), self.now + TIMEOUT);
        self.audit = Inbox::default();
        self.transmit(conn, wire::framed(request, version, 7));
        while !self.audit.is_done() && self.next().is_some_and(|(at, _)| at <= end) {
            self.step()?;
        }
        let frame = self.audit.take_frame();
        self.hang_up(conn);
        let asked = Asked::new(Q::API_KEY, version, 7, 0, self.now);
        Ok(wire::decoded(&mut wire::opened(frame.ok_or(Miss::Unanswered)?, &asked)?, version)?)
    }
}
