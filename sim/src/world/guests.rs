//! What a run with two clusters needs of each: connections from outside, and its mirrors' requests.

use super::wires::{Effect, LinkFault};
use super::{Death, World};
use bytes::{Bytes, BytesMut};
use sordini_core::seam::source::{SourceCompletion, SourceOp, SourceResult};
use sordini_core::seam::{ConnId, Event, Lane};
use sordini_log::LogId;

/// The number of a fault that is no strike of the scenario.
const UNSCHEDULED: u32 = u32::MAX - 1;

/// A process: its node and its life.
pub(crate) type Process = (u32, u32);

/// What has left the world since it was last taken.
#[derive(Clone, Debug, Default)]
pub(crate) struct Guests {
    /// Bytes for a connection, or its end.
    pub arrived: Vec<(ConnId, Option<Bytes>)>,
    pub ops: Vec<(Process, SourceOp)>,
}

impl World {
    pub(super) fn take_source_ops(&mut self, id: u32) {
        let node = &mut self.nodes[id as usize];
        let process = (id, node.life);
        if !node.out.source.is_empty() {
            self.guests.ops.extend(node.out.source.drain(..).map(|op| (process, op)));
        }
    }

    pub(crate) fn take_guests(&mut self) -> Guests {
        std::mem::take(&mut self.guests)
    }

    pub(crate) fn is_running(&self, (node, life): Process) -> bool {
        self.nodes[node as usize].up && self.nodes[node as usize].life == life
    }

    pub(crate) fn complete_source(&mut self, process: Process, completion: SourceCompletion) {
        if let SourceResult::Response { body, .. } = &completion.result {
            self.count_source_response(body.len() as u64);
        }
        if self.is_running(process) {
            self.deliver(process.0, Event::Source(Box::new(completion)));
        }
    }

    pub(crate) fn connect_guest(&mut self, node: u32) -> ConnId {
        let conn = self.connect(None, node);
        self.guest_conns.insert(conn);
        conn
    }

    pub(crate) fn send_as_guest(&mut self, conn: ConnId, frame: BytesMut) {
        self.transmit(conn, frame);
    }

    pub(crate) fn close_guest(&mut self, conn: ConnId) {
        self.guest_conns.remove(&conn);
        self.hang_up(conn);
    }

    /// The node that leads the metadata log.
    pub(crate) fn controller(&self) -> Option<u32> {
        self.leader(LogId::METADATA).map(|node| node.id)
    }

    pub(crate) fn kill(&mut self, node: u32) {
        self.down(node, Death::Kill);
    }

    /// Holds back the records that one node sends to another, or with `None` not any more.
    pub(crate) fn stall_records(&mut self, link: Option<(u32, u32)>) {
        let (links, lane) = (Vec::from_iter(link), Some(Lane::Records));
        match link {
            Some(_) => {
                _ = self.break_links(LinkFault {
                    strike: UNSCHEDULED,
                    links,
                    lane,
                    effect: Effect::Stall,
                })
            }
            None => self.heal_links(UNSCHEDULED),
        }
    }
}
