//! Runs the program's real commands against a world, which goes on while they wait.

use super::{Actor, World};
use crate::failure::Failure;
use crate::heap::{Nanos, SECOND};
use crate::process::{Call, Exit, Process, Reply};
use crate::scenario::Mirroring;
use bytes::{Bytes, BytesMut};
use sordini_btree::BTreeMap;
use sordini_core::seam::ConnId;

/// A command that runs longer hangs. This is several times its default `--timeout`.
const RUN_TIME_MAX: Nanos = 300 * SECOND;

/// The bytes that have arrived on the running command's connections.
pub(super) type Sockets = BTreeMap<ConnId, BytesMut>;

impl World {
    /// Runs `sordini LINE` against this cluster until it exits. Spaces separate the arguments.
    pub(crate) fn command(&mut self, line: &str) -> Result<Exit, Failure> {
        self.command_at(&Vec::from_iter(self.members().map(|node| node.id)), line)
    }

    /// The same with only these nodes in `--broker`.
    pub(super) fn command_at(&mut self, nodes: &[u32], line: &str) -> Result<Exit, Failure> {
        self.tell(Actor::World, || format!("$ sordini {line}"));
        let address = |id: &u32| {
            let host = &self.scenario.broker.endpoints[0].host;
            format!("{host}:{}", Mirroring::FIRST_PORT + *id as u16)
        };
        let mut args = Vec::from_iter(line.split_whitespace().map(String::from));
        args.push(format!("--broker={}", Vec::from_iter(nodes.iter().map(address)).join(",")));
        let mut process = Process::start(args, self.now, self.begins_ms);
        let (end, mut reply) = (self.now + RUN_TIME_MAX, Reply::Nothing);
        while self.now < end {
            match process.resume(self.now, std::mem::replace(&mut reply, Reply::Nothing))? {
                Call::Connect(address) => reply = self.open_socket(address.port),
                Call::Send(id, frame) => self.transmit(ConnId(id), BytesMut::from(&frame[..])),
                Call::Receive(id, wait) => reply = self.read_socket(ConnId(id), wait)?,
                Call::Close(id) => {
                    self.sockets.remove(&ConnId(id));
                    self.hang_up(ConnId(id));
                }
                Call::Sleep(time) => self.pause(time)?,
                Call::Exit(exit) => {
                    self.tell(Actor::World, || describe(line, &exit));
                    return Ok(exit);
                }
            }
        }
        Err(Failure::new("liveness", format!("`sordini {line}` does not exit")))
    }

    fn open_socket(&mut self, port: u16) -> Reply {
        let id = port.wrapping_sub(Mirroring::FIRST_PORT);
        if !self.nodes.get(usize::from(id)).is_some_and(|node| node.listening) {
            return Reply::Nothing;
        }
        let conn = self.connect(None, id.into());
        self.sockets.insert(conn, BytesMut::new());
        Reply::Connected(conn.0)
    }

    fn read_socket(&mut self, conn: ConnId, wait: Nanos) -> Result<Reply, Failure> {
        let end = self.now + wait;
        loop {
            if let Some(bytes) = self.sockets.get_mut(&conn).filter(|bytes| !bytes.is_empty()) {
                return Ok(Reply::Received(bytes.split().freeze()));
            } else if !self.links.find(conn).is_some_and(|link| link.held_by_client) {
                return Ok(Reply::Received(Bytes::new()));
            } else if self.next().is_none_or(|(at, _)| at > end) {
                self.now = end;
                return Ok(Reply::Nothing);
            }
            self.step()?;
        }
    }
}

/// A command's result in one line.
pub(crate) fn describe(line: &str, exit: &Exit) -> String {
    let words = exit.stdout.split_whitespace().chain(exit.stderr.split_whitespace());
    format!("`sordini {line}` exits with {}: {}", exit.code, Vec::from_iter(words).join(" "))
}
