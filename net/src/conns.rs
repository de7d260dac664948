//! The connections of one thread: what the machine asked of them, and what came of it.
//!
//! Nothing here waits. Connections with something to do stand in line; each turn looks at the first of them, one
//! read each, until the turn has its fill. One that has more to say gets in line again behind the others, so a greedy peer
//! costs its neighbours one read of their time. Writes go out at the end of the turn that caused them, straight
//! from here, all responses of a connection in one call; only what the socket refuses stays queued.

use crate::Options;
use crate::conn::{Conn, IdHasher, Life, Origin, Outcome, reason};
use crate::dialler::Attempt;
use crate::inflow::{Got, Inflow, SCRATCH_BYTES};
use crate::line::{Line, Rank};
use crate::messages::{Arrival, Command, Note, Reports};
use crate::outflow::{Failed, FileBytes, Want};
use crate::pipe::Pipe;
use crate::system::attach;
use crate::tls::{Scratch, TlsStream};
use crate::tls_gate::{Passage, TlsGate};
use crate::waker::{FileAnswer, FileReply, LoopWaker};
use crate::window::Window;
use sordini_core::seam::{CloseReason, ConnId, Event, Fact, ListenerId, Mono, NetOp};
use std::collections::{BTreeSet, HashMap};
use std::hash::BuildHasherDefault;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::task::Poll;
use std::time::{Duration, Instant};

/// Bytes that one turn reads at the most.
const TURN_BYTES_MAX: usize = 4 << 20;
/// The same for clients. Their writes begin when the turn ends, so after a round of responses the
/// disk would be idle until all the next requests had been read and validated.
const CLIENT_TURN_BYTES_MAX: usize = 256 << 10;
/// How long a word to the machine about bytes written may wait for company, if nothing waits for it.
const SENT_DELAY: Duration = Duration::from_millis(5);
/// Bytes written to one connection that the machine hears of at once.
const SENT_BYTES_MAX: u64 = 64 << 10;
/// Length of a file chunk when file bytes are short in the whole process.
const CHUNK_BYTES_MIN: u32 = 64 << 10;
/// For how long one turn goes on with handshakes. The cost of a step depends on the key.
const HANDSHAKES_MAX: Duration = Duration::from_millis(2);

/// The same code runs on the machine's thread in inline mode, and on each network thread.
pub(crate) struct Conns {
    /// For the machine's thread.
    pub reports: Reports,
    options: Options,
    waker: LoopWaker,
    conns: Table,
    attempts: HashMap<ConnId, Attempt, BuildHasherDefault<IdHasher>>,
    window: Window,
    is_rationed: bool,
    gate: TlsGate,
    /// Time of the turn.
    now: Mono,
    /// Those to look at; each is here at most once ([`Conn::in_line`]).
    line: Line,
    /// Those with bytes written that the machine has not been told of.
    sents: Vec<ConnId>,
    /// When the machine must be told of them at the latest.
    sents_due: Mono,
    /// Those whose last read may have been part of a larger frame; known after the turn.
    unsettled: Vec<ConnId>,
    /// Those that may want file bytes; looked at after the turn.
    wants: Vec<ConnId>,
    /// Ends of patience: each connection that it may end with is here once, as [`Conn::watched`] says. It is looked at then
    /// and not at each of its bytes.
    patience: BTreeSet<(Mono, ConnId)>,
    /// The machine's answers to [`Note::Idle`]; they wait for the writes that came with them.
    verdicts: Vec<(ConnId, bool)>,
    /// After [`Command::CloseAll`], those that may have unsent bytes.
    unflushed: Option<Vec<ConnId>>,
    held: FileBytes,
    scratch: Box<[u8]>,
    tls: Scratch,
    ready: Vec<ConnId>,
    answers: Vec<FileAnswer>,
    touched: Vec<ConnId>,
}

impl Conns {
    pub fn new(waker: LoopWaker, options: Options, held: FileBytes) -> Conns {
        Conns {
            reports: Reports::default(),
            // One turn's reads may be with the machine while those of the next are made.
            window: Window::new(2 * options.turn_events_max, 2 * TURN_BYTES_MAX),
            is_rationed: false,
            gate: TlsGate::new(options.tls_bytes_max as usize / options.network_threads.max(1)),
            options,
            waker,
            conns: HashMap::default(),
            attempts: HashMap::default(),
            now: Mono(0),
            line: Line::default(),
            sents: Vec::new(),
            sents_due: Mono(0),
            unsettled: Vec::new(),
            wants: Vec::new(),
            patience: BTreeSet::new(),
            verdicts: Vec::new(),
            unflushed: None,
            held,
            scratch: vec![0; SCRATCH_BYTES].into_boxed_slice(),
            tls: Scratch::default(),
            ready: Vec::new(),
            answers: Vec::new(),
            touched: Vec::new(),
        }
    }

    /// Puts in line whoever the waker names, and hands out file bytes. [`Conns::start_reads`] should follow: what comes
    /// next is read while these are written.
    pub fn hear(&mut self, now: Mono) {
        self.now = now;
        let mut ready = std::mem::take(&mut self.ready);
        self.waker.take_ready(&mut ready);
        for id in ready.drain(..) {
            if let Some(conn) = self.conns.get_mut(&id) {
                conn.socket.take();
                line_up(&mut self.line, id, conn);
            } else {
                self.connect(id);
            }
        }
        self.ready = ready;
        let mut answers = std::mem::take(&mut self.answers);
        self.waker.take_answers(&mut answers);
        for answer in answers.drain(..) {
            self.answer(answer);
        }
        self.answers = answers;
    }

    /// Reads and writes for those in line, until `reports` has about `events_max` events.
    /// `has_company` says that the machine takes a turn anyway.
    pub fn gather(&mut self, events_max: usize, has_company: bool) {
        for id in self.unsettled.drain(..) {
            if let Some(conn) = self.conns.get_mut(&id).filter(|conn| conn.unseen == 0) {
                conn.inflow.settle();
            }
        }
        self.lose_patience();
        if self.window.is_open() {
            for id in self.gate.release(self.now) {
                if let Some(conn) = self.conns.get_mut(&id) {
                    conn.passage = Passage::Granted;
                    line_up(&mut self.line, id, conn);
                }
            }
            // Also if the disk and the workers have filled the turn: heartbeats must be read.
            self.look_at(Rank::Peer, self.options.turn_events_max, TURN_BYTES_MAX);
            self.look_at(Rank::Client, events_max, CLIENT_TURN_BYTES_MAX);
        }
        let began = (self.line.len(Rank::Handshake) > 0).then(Instant::now);
        for _ in 0..self.line.len(Rank::Handshake) {
            self.line.pop(Rank::Handshake).into_iter().for_each(|id| _ = self.look(id));
            if began.is_some_and(|began| began.elapsed() >= HANDSHAKES_MAX) {
                break;
            }
        }
        self.tell_sent(has_company);
        if let Some(ids) = &mut self.unflushed {
            while ids.pop_if(|id| self.conns.get(id).is_none_or(|c| !c.has_unsent())).is_some() {}
            if ids.is_empty() {
                self.unflushed = None;
                self.reports.notes.push(Note::Flushed);
            }
        }
    }

    /// Looks at each connection of a rank at most once: the machine decides about the next read
    /// when it has seen this one. The first is always looked at, so that no rank starves.
    fn look_at(&mut self, rank: Rank, events_max: usize, bytes_max: usize) {
        let mut bytes = 0;
        for _ in 0..self.line.len(rank).min(events_max.max(1)) {
            bytes += self.line.pop(rank).map_or(0, |id| self.look(id));
            let is_full = bytes >= bytes_max || self.reports.events.len() >= events_max;
            if is_full || !self.window.is_open() {
                break;
            }
        }
    }

    /// Whether handshakes wait. Turns are long then, so the sockets are polled after each.
    pub fn has_handshakes(&self) -> bool {
        self.line.len(Rank::Handshake) > 0
    }

    /// Whether nothing waits to be looked at, as far as is known without asking the system.
    pub fn is_idle(&self) -> bool {
        (self.line.is_empty() || !self.window.is_open() && !self.has_handshakes())
            && self.gate_deadline().is_none_or(|at| self.now < at)
            && self.reports.is_empty()
            && (self.sents.is_empty() || self.now < self.sents_due)
            && self.waker.is_quiet()
    }

    /// Whether [`Command::Seen`] is worth waking this thread for.
    pub fn awaits_credit(&self) -> bool {
        self.window.is_awaited()
    }

    /// When to look although no socket says so.
    pub fn deadline(&self) -> Option<Mono> {
        let patience = self.patience.first().map(|(at, _)| *at);
        let sents = (!self.sents.is_empty()).then_some(self.sents_due);
        patience.into_iter().chain(sents).chain(self.gate_deadline()).min()
    }

    fn gate_deadline(&self) -> Option<Mono> {
        self.gate.deadline().filter(|_| self.window.is_open())
    }

    /// Starts the file reads that responses now wait for; `read` is given the slice, the bytes wished for, and where to answer.
    pub fn start_reads(&mut self, mut read: impl FnMut(Want, FileReply)) {
        for id in std::mem::take(&mut self.wants) {
            let Some(conn) = self.conns.get_mut(&id) else { continue };
            let ample = self.held.get() < self.options.file_bytes_max;
            let chunk = if ample { self.options.file_chunk_bytes } else { CHUNK_BYTES_MIN };
            let before = conn.outflow.held();
            if let Some(want) = conn.outflow.want(chunk.max(1), ample) {
                self.held.change(before, conn.outflow.held());
                read(want, self.waker.reply(id));
            }
        }
    }

    /// Carries out a command; [`Conns::write`] must follow the last one of a turn.
    pub fn apply(&mut self, command: Command) {
        match command {
            Command::Op(id, op) => self.obey(id, op),
            Command::Adopt(id, arrival) => self.adopt(id, arrival),
            Command::Dial(id, dial) => {
                let (tls, socket) = (self.options.peer_tls.clone(), self.waker.socket(Some(id)));
                self.attempts.insert(id, Attempt::new(dial, tls, self.tls.clone(), socket));
                self.connect(id);
            }
            Command::Seen(reads) => (0..reads).for_each(|_| self.credit()),
            Command::Idle { conn, is_owed } => self.verdicts.push((conn, is_owed)),
            Command::Evict(id) => self.gone(id, CloseReason::Idle),
            Command::CloseAll => self.close_all(),
            Command::Ration(is_on) => self.is_rationed = is_on,
        }
    }

    /// Writes what the commands have queued. Several responses to one connection leave in one call.
    pub fn write(&mut self) {
        let mut touched = std::mem::take(&mut self.touched);
        touched.dedup();
        for id in touched.drain(..) {
            self.flush(id);
        }
        self.touched = touched;
        while let Some((id, is_owed)) = self.verdicts.pop() {
            self.close_if_idle(id, is_owed);
        }
    }

    /// The machine has processed the oldest read.
    fn credit(&mut self) {
        let (id, len) = self.window.pop();
        self.gate.seen(id);
        let Some(conn) = self.conns.get_mut(&id) else { return };
        conn.unseen -= len;
        if conn.inflow.is_unsettled() {
            self.unsettled.push(id);
        }
        if std::mem::take(&mut conn.awaits_credit) {
            line_up(&mut self.line, id, conn);
        }
    }

    /// Closes everybody once what is queued is out.
    fn close_all(&mut self) {
        let mut ids: Vec<_> = self.conns.keys().copied().collect();
        ids.sort_unstable();
        for &id in &ids {
            match self.conns[&id].life {
                Life::Greeting(_) => self.gone(id, CloseReason::Shutdown),
                _ => self.close(id, CloseReason::Shutdown),
            }
        }
        self.touched.extend(&ids);
        self.unflushed = Some(ids);
    }

    fn answer(&mut self, FileAnswer { conn: id, result }: FileAnswer) {
        let Some(conn) = self.conns.get_mut(&id) else { return };
        let before = conn.outflow.held();
        let outcome = conn.outflow.answer(result);
        self.held.change(before, conn.outflow.held());
        match outcome {
            Ok(()) => {
                self.wants.push(id);
                line_up(&mut self.line, id, conn);
            }
            Err(failed) => {
                let Failed { log, generation, at, error } = *failed;
                let (file, why) = (at.file.path(), &error.detail);
                tracing::error!(%log, file, at = at.at, why, "cannot send segment data");
                self.reports.events.push(Event::FileFailed { log, generation, slice: at, error });
                self.gone(id, CloseReason::BadFile);
            }
        }
    }

    /// Tells the machine what was written, if it waits for that or is told something anyway: most responses leave
    /// whole and at once, and a turn only to say so would cost as much as the request.
    fn tell_sent(&mut self, has_company: bool) {
        if has_company || !self.reports.events.is_empty() || self.now >= self.sents_due {
            for id in self.sents.drain(..) {
                if let Some(conn) = self.conns.get_mut(&id) {
                    self.reports.sent(id, conn);
                }
            }
        }
    }

    /// Gives up on those that take too long.
    fn lose_patience(&mut self) {
        while let Some(&(at, id)) = self.patience.first()
            && at <= self.now
        {
            let conn = self.conns.get_mut(&id).expect("who has left is not waited for");
            let open = matches!(conn.life, Life::Open);
            if open && conn.is_busy() {
                conn.moved = self.now;
            }
            // Something may have moved since it was put there.
            if conn.until(&self.options) > Some(self.now) {
                watch(&mut self.patience, id, conn, &self.options);
            } else if open {
                self.patience.pop_first();
                conn.watched = None;
                self.reports.notes.push(Note::Idle(id));
            } else if matches!(conn.life, Life::Greeting(_)) {
                self.refuse(id, "TLS handshake timed out");
            } else {
                self.gone(id, CloseReason::Shutdown);
            }
        }
    }

    /// Closes a connection that was reported idle, unless it has become active since.
    fn close_if_idle(&mut self, id: ConnId, is_owed: bool) {
        let Some(conn) = open(&mut self.conns, id) else { return };
        if is_owed || conn.is_busy() {
            conn.moved = self.now;
        }
        if conn.until(&self.options) > Some(self.now) {
            return watch(&mut self.patience, id, conn, &self.options);
        }
        tracing::debug!(%id, peer = %conn.peer, "idle timeout (connections.max.idle.ms)");
        self.close(id, CloseReason::Idle);
        self.flush(id);
    }

    fn adopt(&mut self, id: ConnId, Arrival { stream, listener, peer, is_visitor }: Arrival) {
        let origin = if is_visitor { Origin::Visitor } else { Origin::Accepted(listener) };
        let pipe = || -> io::Result<Pipe> {
            let stream = attach(stream)?;
            Ok(match self.options.tls.get(&listener).filter(|_| !is_visitor) {
                Some(tls) => Pipe::Tls(Box::new(TlsStream::accept(stream, tls, self.tls.clone())?)),
                None => Pipe::Plain(stream),
            })
        };
        match pipe() {
            Ok(pipe @ Pipe::Tls(_)) => self.add(id, pipe, peer, origin, Life::Greeting(listener)),
            Ok(pipe) => {
                self.add(id, pipe, peer, origin, Life::Open);
                self.reports.events.push(Event::Opened { conn: id, listener, peer });
            }
            Err(error) => {
                tracing::error!(%peer, %error, "cannot set up an accepted connection");
                self.reports.notes.push(Note::Left { conn: id, origin, ip: peer.ip() });
            }
        }
    }

    /// Goes on with the attempt that has this id, if there is one.
    fn connect(&mut self, id: ConnId) {
        let Some(Poll::Ready(reached)) = self.attempts.get_mut(&id).map(Attempt::poll) else {
            return;
        };
        let Attempt { node, lane, .. } = self.attempts.remove(&id).expect("just polled");
        let add = |(pipe, peer)| self.add(id, pipe, peer, Origin::Dialled, Life::Open);
        let error = reached.map(add).err();
        let conn = error.is_none().then_some(id);
        self.reports.events.push(Event::Dialled { node, lane, conn });
        self.reports.notes.push(Note::Dialled { node, lane, error });
    }

    fn add(&mut self, id: ConnId, pipe: Pipe, peer: SocketAddr, origin: Origin, life: Life) {
        let socket = self.waker.socket(Some(id));
        let mut conn = Box::new(Conn::new(pipe, peer, origin, socket, self.now));
        conn.life = life;
        line_up(&mut self.line, id, &mut conn);
        watch(&mut self.patience, id, &mut conn, &self.options);
        self.conns.insert(id, conn);
    }

    /// Writes and reads for one connection; gives the number of bytes read.
    fn look(&mut self, id: ConnId) -> usize {
        let Some(conn) = self.conns.get_mut(&id) else { return 0 };
        conn.in_line = false;
        if let Life::Greeting(listener) = conn.life {
            self.greet(id, listener);
            return 0;
        }
        if conn.has_unsent() {
            self.flush(id);
        }
        let Some(conn) = self.conns.get_mut(&id) else { return 0 };
        let open = matches!(conn.life, Life::Open);
        if !(open && conn.reading || matches!(conn.life, Life::Farewell)) {
            return 0;
        }
        if open && !conn.has_credit() {
            conn.awaits_credit = true;
            self.window.wait();
            return 0;
        }
        match conn.passage {
            Passage::Waiting if open => return 0,
            Passage::Outside if open && self.gate.is_closed() => {
                if conn.awaits_long_record() {
                    conn.passage = Passage::Waiting;
                    self.gate.push(id);
                    return 0;
                }
            }
            _ => conn.passage = Passage::Outside,
        }
        let end = match conn.read(&mut self.scratch, open && self.is_rationed) {
            Got::Nothing => return 0,
            Got::Bytes { bytes, more } => {
                let len = bytes.len();
                if more {
                    line_up(&mut self.line, id, conn);
                }
                if !open {
                    conn.inflow.settle();
                    return len;
                }
                (conn.moved, conn.unseen) = (self.now, conn.unseen + len);
                self.window.push(id, len);
                if conn.inflow.holds_memory() || self.gate.is_closed() {
                    self.window.wait();
                }
                self.reports.reads += 1;
                self.reports.events.push(Event::Bytes { conn: id, bytes });
                self.reports.progress(id, conn);
                return len;
            }
            Got::End => CloseReason::Peer,
            Got::Broken(error) => reason(&error),
        };
        self.gone(id, end);
        0
    }

    /// Goes on with a handshake. The machine hears of the connection when it is over.
    fn greet(&mut self, id: ConnId, listener: ListenerId) {
        let conn = self.conns.get_mut(&id).expect("it is looked at");
        match conn.greet() {
            Poll::Pending => {}
            Poll::Ready(Ok(())) => {
                (conn.life, conn.moved) = (Life::Open, self.now);
                watch(&mut self.patience, id, conn, &self.options);
                let events = &mut self.reports.events;
                events.push(Event::Opened { conn: id, listener, peer: conn.peer });
                let subject = conn.subject();
                events.extend(subject.map(|subject| Event::Certified { conn: id, subject }));
                // Its first request may have come along.
                line_up(&mut self.line, id, conn);
            }
            // Whoever only looks whether somebody listens says nothing.
            Poll::Ready(Err(_)) if conn.is_silent() => self.gone(id, CloseReason::Peer),
            Poll::Ready(Err(error)) if error.kind() == ErrorKind::InvalidData => {
                use rustls::Error::{InvalidCertificate, NoCertificatesPresented};
                let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
                if matches!(cause, Some(InvalidCertificate(_) | NoCertificatesPresented)) {
                    self.reports.notes.push(Note::Uncertified(conn.peer, error.to_string()));
                }
                self.refuse(id, &error.to_string());
            }
            Poll::Ready(Err(_)) => self.refuse(id, "the remote end aborted the TLS handshake"),
        }
    }

    /// Ends a connection that the machine does not know, and says why.
    fn refuse(&mut self, id: ConnId, why: &str) {
        let what = format!("rejected client connection: {}: {why}", self.conns[&id].peer);
        self.reports.notes.push(Note::Fact(Fact::Client { conn: id, what }));
        self.gone(id, CloseReason::Shutdown);
    }

    /// Writes what the connection's socket takes.
    fn flush(&mut self, id: ConnId) {
        let Some(conn) = self.conns.get_mut(&id) else { return };
        let (held, sent) = (conn.outflow.held(), conn.sent);
        let outcome = conn.flush(self.now);
        self.held.change(held, conn.outflow.held());
        if sent == 0 && conn.sent > 0 {
            if self.sents.is_empty() {
                self.sents_due = self.now + SENT_DELAY;
            }
            self.sents.push(id);
        }
        if conn.sent > 0 && (!conn.reading || conn.sent >= SENT_BYTES_MAX) {
            self.sents_due = self.now;
        }
        if !conn.outflow.is_empty() {
            self.wants.push(id);
        }
        match outcome {
            Outcome::Rests => {}
            Outcome::Again => line_up(&mut self.line, id, conn),
            Outcome::Closed(why) => {
                watch(&mut self.patience, id, conn, &self.options);
                line_up(&mut self.line, id, conn);
                self.reports.sent(id, conn);
                self.reports.events.push(Event::Closed { conn: id, why });
            }
            Outcome::Gone(why) => self.gone(id, why),
        }
    }

    /// Starts to close.
    fn close(&mut self, id: ConnId, why: CloseReason) {
        if let Some(conn) = open(&mut self.conns, id) {
            conn.life = Life::Closing(why);
            // What still comes of its request is thrown away.
            conn.inflow = Inflow::default();
            self.reports.progress(id, conn);
            conn.moved = self.now;
            watch(&mut self.patience, id, conn, &self.options);
        }
    }

    /// Forgets a connection, and tells the machine unless it knows.
    fn gone(&mut self, id: ConnId, why: CloseReason) {
        let Some(mut conn) = self.conns.remove(&id) else { return };
        if let Some(at) = conn.watched {
            self.patience.remove(&(at, id));
        }
        self.reports.notes.push(Note::Left { conn: id, origin: conn.origin, ip: conn.peer.ip() });
        self.held.change(conn.outflow.held(), 0);
        self.gate.charge(id, &mut conn.tls_charge, 0);
        self.gate.seen(id);
        conn.inflow = Inflow::default();
        self.reports.progress(id, &mut conn);
        match conn.life {
            Life::Greeting(_) => {}
            Life::Open => self.reports.events.push(Event::Closed { conn: id, why }),
            Life::Closing(why) => self.reports.events.push(Event::Closed { conn: id, why }),
            Life::Farewell => {}
        }
    }

    fn obey(&mut self, id: ConnId, op: NetOp) {
        // The machine may not have heard of the end yet.
        let Some(conn) = open(&mut self.conns, id) else { return };
        match op {
            NetOp::Send { body, .. } => {
                conn.outflow.push(body);
                self.touched.push(id);
            }
            NetOp::Expect { bytes, .. } => {
                // The machine counts from what it has seen, and a read may be on its way there.
                conn.inflow.expect((bytes as usize).saturating_sub(conn.unseen));
                self.reports.progress(id, conn);
            }
            NetOp::ReadOff { .. } => {
                conn.reading = false;
                conn.inflow.pause();
                let bytes = conn.tls_bytes();
                self.gate.charge(id, &mut conn.tls_charge, bytes);
                self.reports.progress(id, conn);
                // It may read on once it knows.
                if conn.sent > 0 {
                    self.sents_due = self.now;
                }
            }
            NetOp::ReadOn { .. } => {
                conn.reading = true;
                self.gate.charge(id, &mut conn.tls_charge, 0);
                self.reports.progress(id, conn);
                line_up(&mut self.line, id, conn);
            }
            NetOp::Close { why, .. } => {
                self.close(id, why);
                self.touched.push(id);
            }
            _ => unreachable!("the others name no connection"),
        }
    }
}

type Table = HashMap<ConnId, Box<Conn>, BuildHasherDefault<IdHasher>>;

/// The connection, if it is in use.
fn open(conns: &mut Table, id: ConnId) -> Option<&mut Conn> {
    conns.get_mut(&id).map(Box::as_mut).filter(|conn| matches!(conn.life, Life::Open))
}

/// Puts a connection in line unless it stands there.
fn line_up(line: &mut Line, id: ConnId, conn: &mut Conn) {
    if !std::mem::replace(&mut conn.in_line, true) {
        line.push(id, conn.origin, &conn.life);
    }
}

/// Puts a connection where patience with it ends, as things stand.
fn watch(patience: &mut BTreeSet<(Mono, ConnId)>, id: ConnId, conn: &mut Conn, options: &Options) {
    if let Some(at) = conn.watched.take() {
        patience.remove(&(at, id));
    }
    conn.watched = conn.until(options);
    patience.extend(conn.watched.map(|at| (at, id)));
}
