//! The machine thread's part of the network.
//!
//! It keeps what concerns the whole broker: the listeners, connection ids, the limits on
//! connections and on incomplete requests, and the peers' addresses. The connections themselves
//! belong to a [`Conns`], on this thread or on a network thread.

use crate::acceptor::{Accepted, Acceptor, Open, Room};
use crate::conn::Origin;
use crate::conns::Conns;
use crate::dialler::Dialler;
use crate::messages::{Arrival, Command, Note};
use crate::outflow::{FileBytes, Want};
use crate::peer_port::{Strangers, peer_descriptors};
use crate::system::{Listeners, detach};
use crate::threads::Threads;
use crate::unfinished::Unfinished;
use crate::waker::{FileReply, LoopWaker};
use crate::{Host, NetError, Options};
use sordini_core::seam::{CloseReason, ConnId, Event, ListenerId, Mono, Net, NetOp};

/// Connections that one turn accepts at the most.
const TURN_ACCEPTS_MAX: usize = 64;

/// Clients that the peers' reserve leaves room for in any case.
const CLIENTS_MIN: usize = 16;

/// See the module.
pub(crate) struct Network {
    options: Options,
    waker: LoopWaker,
    acceptor: Acceptor,
    dialler: Dialler,
    owners: Owners,
    last: ConnId,
    /// Connections of clients, those of this process included.
    clients: usize,
    strangers: Strangers,
    /// As it was after the last connection was accepted.
    room: Room,
    unfinished: Unfinished,
    /// Owners that have not answered [`Command::CloseAll`].
    unflushed: usize,
    notes: Vec<Note>,
}

/// Where the connections are.
enum Owners {
    Inline(Box<Conns>),
    Threads(Threads),
}

impl Network {
    pub fn new(
        listeners: Listeners,
        waker: LoopWaker,
        options: Options,
    ) -> Result<Network, NetError> {
        let owners = match options.network_threads {
            0 => {
                let conns = Conns::new(waker.clone(), options.clone(), FileBytes::default());
                Owners::Inline(Box::new(conns))
            }
            _ => Owners::Threads(Threads::start(&waker, &options)?),
        };
        Ok(Network {
            acceptor: Acceptor::new(listeners, &waker, &options)?,
            dialler: Dialler::new(options.peers.clone()),
            options,
            waker,
            owners,
            last: ConnId(0),
            clients: 0,
            strangers: Strangers::default(),
            room: Room::default(),
            unfinished: Unfinished::default(),
            unflushed: 0,
            notes: Vec::new(),
        })
    }

    /// Adds the network's events to `batch`, until that has about a turn's worth. `owes` says
    /// whether a connection awaits a response or is a peer's. [`Net::submit`] or
    /// [`Network::hand_over`] must follow once the machine has processed the batch.
    ///
    /// # Errors
    /// If a network thread has panicked.
    pub fn gather(
        &mut self,
        now: Mono,
        batch: &mut Vec<Event>,
        host: &mut impl Host,
        owes: impl Fn(ConnId) -> bool,
    ) -> Result<(), NetError> {
        self.waker.take_told(batch);
        let events_max = self.options.turn_events_max;
        match &mut self.owners {
            Owners::Inline(conns) => {
                conns.hear(now);
                conns.start_reads(|want, reply| read(host, &want, reply));
                conns.gather(events_max.saturating_sub(batch.len()), !batch.is_empty());
                let reads = conns.reports.take(batch, &mut self.notes);
                conns.apply(Command::Seen(reads));
            }
            Owners::Threads(threads) => threads.collect(batch, &mut self.notes, events_max)?,
        }
        for note in self.notes.drain(..) {
            match note {
                Note::Left { conn, origin, ip } => match origin {
                    Origin::Accepted(ListenerId::PEERS) => self.strangers.leave(conn),
                    Origin::Accepted(listener) => {
                        self.clients -= 1;
                        self.acceptor.left(listener, ip);
                    }
                    Origin::Visitor => self.clients -= 1,
                    Origin::Dialled => {}
                },
                Note::Dialled { node, lane, error } => {
                    self.dialler.done(node, lane, error.as_ref());
                }
                Note::Idle(conn) => {
                    self.owners.send(conn, Command::Idle { conn, is_owed: owes(conn) });
                }
                Note::Progress(conn, progress) => self.unfinished.update(conn, progress),
                Note::Read(want, reply) => read(host, &want, reply),
                Note::Uncertified(peer, why) => host.certificate_refused(peer, &why),
                Note::Fact(fact) => host.fact(fact),
                Note::Flushed => self.unflushed -= 1,
            }
        }
        while let Some(conn) = self.unfinished.evict(self.options.unfinished_bytes_max) {
            let why = "too much memory in incomplete requests across all connections";
            let close = NetOp::Close { conn, why: CloseReason::Refused(why.into()) };
            self.owners.send(conn, Command::Op(conn, close));
        }
        self.strangers.recognize(owes);
        self.accept(now);
        Ok(())
    }

    /// Ends a turn: its commands take effect.
    pub fn hand_over(&mut self) {
        match &mut self.owners {
            Owners::Inline(conns) => conns.write(),
            Owners::Threads(threads) => threads.hand_over(),
        }
    }

    /// Starts the file reads that the turn has caused. Network threads ask with [`Note::Read`].
    pub fn start_reads(&mut self, host: &mut impl Host) {
        if let Owners::Inline(conns) = &mut self.owners {
            conns.start_reads(|want, reply| read(host, &want, reply));
        }
    }

    /// Whether nothing waits to be looked at that would not wake the loop.
    pub fn is_idle(&self) -> bool {
        self.owners.inline().is_none_or(Conns::is_idle)
            && !self.acceptor.is_ready(self.room)
            && !(self.acceptor.admits_everybody() && self.waker.has_visitors())
    }

    /// Whether handshakes wait on this thread.
    pub fn has_handshakes(&self) -> bool {
        self.owners.inline().is_some_and(Conns::has_handshakes)
    }

    /// When to look although no socket says so.
    pub fn deadline(&self) -> Option<Mono> {
        let conns = self.owners.inline().and_then(Conns::deadline);
        let strangers = self.strangers.evictable_at().filter(|_| !self.room.peers);
        conns.into_iter().chain(self.acceptor.deadline()).chain(strangers).min()
    }

    /// Stops accepting, and closes every connection once its queue is written.
    pub fn close_all(&mut self) {
        self.acceptor.open(Open::Nobody);
        self.unflushed = self.options.network_threads.max(1);
        self.owners.broadcast(|| Command::CloseAll);
        self.hand_over();
    }

    /// Whether every queue is written, after [`Network::close_all`].
    pub fn is_flushed(&self) -> bool {
        self.unflushed == 0
    }

    fn accept(&mut self, now: Mono) {
        self.acceptor.hear();
        for _ in 0..TURN_ACCEPTS_MAX {
            let accepted = self.acceptor.accept(now, self.clients, self.room_at(now));
            let Some(Accepted { listener, stream, peer }) = accepted else { break };
            match detach(stream) {
                Ok(stream) => {
                    self.adopt(now, Arrival { stream, listener, peer, is_visitor: false })
                }
                Err(error) => {
                    tracing::error!(%peer, %error, "cannot set up an accepted connection");
                    self.acceptor.left(listener, peer.ip());
                }
            }
        }
        if self.acceptor.admits_everybody() {
            for (stream, listener, peer) in self.waker.take_visitors() {
                self.adopt(now, Arrival { stream, listener, peer, is_visitor: true });
            }
        }
        self.room = self.room_at(now);
    }

    fn room_at(&self, now: Mono) -> Room {
        let all = self.options.connections_max;
        let left = all.saturating_sub(peer_descriptors(self.dialler.nodes()));
        let clients = self.clients < left.max(CLIENTS_MIN.min(all));
        Room { clients, peers: self.strangers.has_room(now) }
    }

    fn adopt(&mut self, now: Mono, arrival: Arrival) {
        let conn = self.next_id();
        if arrival.is_visitor || arrival.listener != ListenerId::PEERS {
            self.clients += 1;
        } else if let Some(oldest) = self.strangers.enter(now, conn) {
            self.owners.send(oldest, Command::Evict(oldest));
        }
        self.owners.send(conn, Command::Adopt(conn, arrival));
    }

    fn next_id(&mut self) -> ConnId {
        self.last.0 += 1;
        self.last
    }
}

impl Net for Network {
    fn submit(&mut self, ops: &mut Vec<NetOp>) {
        for op in ops.drain(..) {
            match op {
                NetOp::Send { conn, .. }
                | NetOp::Expect { conn, .. }
                | NetOp::ReadOff { conn }
                | NetOp::ReadOn { conn }
                | NetOp::Close { conn, .. } => self.owners.send(conn, Command::Op(conn, op)),
                NetOp::Dial { node, lane } => {
                    let conn = self.next_id();
                    self.owners.send(conn, Command::Dial(conn, self.dialler.dial(node, lane)));
                }
                NetOp::Peers(peers) => self.dialler.set_peers(*peers, &self.options.peer_hosts),
                NetOp::ListenToPeers => self.acceptor.open(Open::Peers),
                NetOp::Listen => self.acceptor.open(Open::Everybody),
                NetOp::Limit(limits) => self.acceptor.limit(*limits),
                NetOp::Ration(is_on) => self.owners.broadcast(|| Command::Ration(is_on)),
                NetOp::Deafen => self.acceptor.open(Open::Nobody),
            }
        }
        self.hand_over();
    }
}

impl Owners {
    fn send(&mut self, conn: ConnId, command: Command) {
        match self {
            Owners::Inline(conns) => conns.apply(command),
            Owners::Threads(threads) => threads.send(conn, command),
        }
    }

    fn broadcast(&mut self, command: impl Fn() -> Command) {
        match self {
            Owners::Inline(conns) => conns.apply(command()),
            Owners::Threads(threads) => threads.broadcast(command),
        }
    }

    fn inline(&self) -> Option<&Conns> {
        match self {
            Owners::Inline(conns) => Some(conns),
            Owners::Threads(_) => None,
        }
    }
}

fn read(host: &mut impl Host, want: &Want, reply: FileReply) {
    host.read(&want.slice, want.len, Box::new(|result| reply.give(result)));
}
