//! The final audit's client for requests that go to a leader or a coordinator, and the audits
//! that compare the responses of several APIs and nodes.

mod agreement;
mod cluster;
mod coordinators;

use super::World;
use super::audit::{CLOSED, PATIENCE};
use crate::check::REMEDIED;
use crate::failure::Failure;
use crate::heap::{MS, Nanos};
use crate::load::wire;
use crate::routing::Destination;
use sordini_core::node::coordinators::partition_of;
use sordini_core::node::groups::OFFSETS_TOPIC;
use sordini_core::node::transactions::TRANSACTION_TOPIC;
use sordini_log::LogId;
use sordini_wire::message::Message;

const BACKOFF: Nanos = 100 * MS;

/// What a response says, or why the request is to be repeated.
pub(super) type Reply<T> = Result<T, String>;

/// A response without an error.
pub(super) fn require(code: i16) -> Reply<()> {
    if code == 0 { Ok(()) } else { Err(format!("error {code}")) }
}

/// The only item of a response.
pub(super) fn only<T>(items: Vec<T>) -> Reply<T> {
    items.into_iter().next().ok_or_else(|| "an empty response".to_owned())
}

impl World {
    /// The log whose leader serves `to`; `None` if it does not exist, or a single node has found
    /// corrupt records in it.
    fn log_of(&self, to: &Destination) -> Option<LogId> {
        let metadata = self.nodes[self.home(0) as usize].shard.node().metadata();
        let (topic, index) = match to {
            Destination::Any | Destination::Broker(_) => return Some(LogId::METADATA),
            Destination::Leader(topic, index) | Destination::ReadReplica(topic, index) => {
                (metadata.topic(topic)?, *index)
            }
            Destination::Coordinator(kind, key) => {
                let topic = metadata.topic([OFFSETS_TOPIC, TRANSACTION_TOPIC][*kind as usize])?;
                (topic, partition_of(key, topic.partitions.len()))
            }
        };
        let is_damaged = self.ledger.causes.damaged.contains(&(topic.name.to_string(), index));
        Some(topic.partition(index).filter(|_| !is_damaged)?.log)
    }

    /// The node that serves `to` once all logs have leaders; `None` as for [`World::query`].
    pub(super) fn server_of(&mut self, to: &Destination) -> Result<Option<u32>, Failure> {
        self.run_until(PATIENCE, "liveness", "the election of all leaders", World::is_led)?;
        let node = self.log_of(to).and_then(|log| match self.scenario.cluster {
            true => self.leader(log).map(|leader| leader.id),
            false => self.nodes[0].listening.then_some(0),
        });
        self.ledger.tolerates("a log that the final audit cannot read", node.is_none());
        Ok(node)
    }

    /// Lets time pass.
    pub(super) fn pause(&mut self, span: Nanos) -> Result<(), Failure> {
        let end = self.now + span;
        while self.next().is_some_and(|(at, _)| at <= end) {
            self.step()?;
        }
        self.now = end;
        Ok(())
    }

    /// Repeats a request until `accept` takes the response; `check` fails if it never does. `None`
    /// if a fault has destroyed what is asked for, or it was never created.
    pub(super) fn query<M: Message + 'static, R: Message, T>(
        &mut self,
        check: &'static str,
        (request, version): (&M, i16),
        accept: impl Fn(R) -> Reply<T>,
    ) -> Result<Option<T>, Failure> {
        let to = Destination::of(request);
        let mut end = self.now + PATIENCE + self.ledger.transactions.timeout_ms_max * MS;
        loop {
            let Some(node) = self.server_of(&to)? else { return Ok(None) };
            let conn = self.connect(None, node);
            let why = match self.ask(conn, request, version, M::API_KEY) {
                Ok(mut body) => accept(wire::decoded(&mut body, version)?),
                Err(failure) if failure.check == CLOSED => Err(failure.what),
                Err(failure) => return Err(failure),
            };
            self.hang_up(conn);
            match why {
                Ok(found) => return Ok(Some(found)),
                // A node that keeps a last copy is a second incident, with its own remedy.
                Err(_) if self.now > end && check == REMEDIED && self.put_back_kept_chunks() => {
                    end = self.now + PATIENCE;
                }
                Err(why) if self.now > end => {
                    let api = sordini_core::api::row(M::API_KEY).map_or("", |row| row.name);
                    let what = format!("the final audit's {api} to {to} keeps failing: {why}");
                    return Err(Failure::new(check, what));
                }
                Err(_) => self.pause(BACKOFF)?,
            }
        }
    }
}
