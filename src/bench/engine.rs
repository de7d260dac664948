//! Many connections on one thread: the driver of every load, and of the bare loopback beside it.
//!
//! One thread with epoll or poll and requests built beforehand costs little beyond its system calls, so
//! that on a small machine the broker is measured and not this program.
//!
//! *Closed loop*: each connection keeps so many requests under way and sends the next one when an answer
//! comes. A broker that stalls is then asked less, and the stall is counted once; the report also
//! gives the values corrected for that (HdrHistogram's way: the requests that would have come
//! meanwhile are added).
//!
//! *Open loop*: requests are due at a fixed rate whatever the broker does, and a latency counts from when the
//! request was due, so that waiting for a free connection is in it. A request that is still
//! unanswered at the end counts with the time that it has waited so far.

use super::course::Stretch;
use super::os::Poller;
use crate::interrupt;
use anyhow::{Context, Result, anyhow, bail, ensure};
use bytes::{Bytes, BytesMut};
use hdrhistogram::Histogram;
use sordini_client::transport::Transport;
use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::time::{Duration, Instant};

/// What one connection says and how it understands the answers.
pub trait Exchange {
    /// The next request as a whole frame, ready to be written.
    fn request(&mut self) -> &[u8];
    /// Checks an answer (a frame without its length) and says what it was worth.
    fn answer(&mut self, frame: Bytes) -> Result<AnswerValue>;
}

/// What an answer was worth.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AnswerValue {
    /// Records written or read.
    pub records: u64,
    /// Bytes of their batches.
    pub bytes: u64,
}

/// How a load is driven.
#[derive(Clone, Copy, Debug)]
pub struct Drive {
    /// Requests under way on each connection at most.
    pub in_flight: usize,
    /// Requests a second over all connections; none for a closed loop.
    pub rate: Option<f64>,
    /// Not counted, at the beginning.
    pub warm_up: Duration,
    /// Counted.
    pub length: Duration,
    /// How long the stretches are whose rates are told one by one, if any.
    pub stretch: Option<Duration>,
}

/// What a load tells while it runs.
#[derive(Clone, Copy, Debug)]
pub enum Moment<'a> {
    /// Answers count from now on.
    Counting,
    /// A stretch is over.
    Over(&'a Stretch),
}

/// What came of it.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// Answers that were counted.
    pub requests: u64,
    /// What they were worth together.
    pub worth: AnswerValue,
    /// All answers, including those of the warm-up and those after the end.
    pub total_requests: u64,
    /// Bytes of their batches.
    pub total_bytes: u64,
    /// How long it was counted.
    pub took: Duration,
    /// Latencies, ns.
    pub latency: Histogram<u64>,
    /// The stretches that it was made of.
    pub course: Vec<Stretch>,
}

impl Outcome {
    /// Answers a second.
    pub fn rate(&self) -> f64 {
        self.requests as f64 / self.took.as_secs_f64()
    }

    /// Latencies of a closed loop with the requests added that a stall kept from being sent. A
    /// connection is taken to want to send every median.
    pub fn corrected(&self) -> Histogram<u64> {
        self.latency.clone_correct(self.latency.value_at_quantile(0.5))
    }
}

/// A histogram of ns up to a minute, three digits.
pub fn histogram() -> Histogram<u64> {
    Histogram::new_with_bounds(1, 60_000_000_000, 3).expect("the bounds are in order")
}

struct Conn<D> {
    stream: Transport,
    dialogue: D,
    /// The request being written and how much of it is gone.
    out: Vec<u8>,
    written: usize,
    /// What was read: whole frames are taken out at once, so at most one is unfinished.
    input: BytesMut,
    filled: usize,
    /// When each request under way was sent, or was due.
    under_way: VecDeque<Instant>,
    /// Whether the poller also tells when there is room to write.
    wants_room: bool,
}

/// The load, running.
struct Engine<D> {
    poller: Poller,
    conns: Vec<Conn<D>>,
    drive: Drive,
    /// Connections with room for a request, longest idle first. Open loop only.
    idle: VecDeque<usize>,
    started: Instant,
    /// Requests that were due so far. Open loop only.
    due: u64,
    /// Whether answers count now.
    counting: bool,
    /// Nothing more is sent.
    ending: bool,
    outcome: Outcome,
    /// The stretch at hand.
    stretch: Option<Stretch>,
}

/// Bytes of a connection's first buffer.
const INPUT_BYTES: usize = 16 << 10;
/// A longer backlog of unsent requests is sampled, so that any rate takes bounded time.
const OVERDUE_SAMPLES: u64 = 10_000;
/// How long without a single answer before the broker counts as dead.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// Drives the dialogues over their connections. `tell` is called when counting begins, and at the
/// end of each stretch.
pub fn drive<D: Exchange>(
    dialogues: Vec<(Transport, D)>,
    drive: Drive,
    tell: &mut dyn FnMut(Moment<'_>),
) -> Result<Outcome> {
    let mut engine = Engine::new(dialogues, drive)?;
    engine.run(tell)?;
    Ok(engine.outcome)
}

impl<D: Exchange> Engine<D> {
    fn new(dialogues: Vec<(Transport, D)>, drive: Drive) -> Result<Engine<D>> {
        let poller = Poller::new(dialogues.iter().map(|(stream, _)| stream.as_fd()))?;
        let mut conns = Vec::with_capacity(dialogues.len());
        for (stream, dialogue) in dialogues {
            stream.socket().set_nonblocking(true)?;
            conns.push(Conn {
                stream,
                dialogue,
                out: Vec::new(),
                written: 0,
                input: BytesMut::zeroed(INPUT_BYTES),
                filled: 0,
                under_way: VecDeque::new(),
                wants_room: false,
            });
        }
        let now = Instant::now();
        let outcome = Outcome {
            requests: 0,
            worth: AnswerValue::default(),
            total_requests: 0,
            total_bytes: 0,
            took: Duration::ZERO,
            latency: histogram(),
            course: Vec::new(),
        };
        Ok(Engine {
            poller,
            idle: (0..conns.len()).cycle().take(conns.len() * drive.in_flight).collect(),
            conns,
            drive,
            started: now,
            due: 0,
            counting: false,
            ending: false,
            outcome,
            stretch: None,
        })
    }

    fn run(&mut self, tell: &mut dyn FnMut(Moment<'_>)) -> Result<()> {
        self.started = Instant::now();
        if self.drive.rate.is_none() {
            for index in 0..self.conns.len() {
                for _ in 0..self.drive.in_flight {
                    self.send(index, Instant::now())?;
                }
            }
        }
        let mut counted_from = self.started;
        let mut heard = self.started;
        let mut ready = Vec::new();
        while !self.ending || self.conns.iter().any(|c| !c.under_way.is_empty()) {
            ensure!(interrupt::came().is_none(), "interrupted: nothing is measured");
            self.send_due()?;
            let sockets = self.conns.iter().map(|conn| (conn.stream.as_fd(), conn.wants_room));
            self.poller.wait(sockets, self.timeout(), &mut ready)?;
            let now = Instant::now();
            if !self.counting && !self.ending && now - self.started >= self.drive.warm_up {
                self.counting = true;
                counted_from = now;
                tell(Moment::Counting);
                self.stretch = self.drive.stretch.map(|_| Stretch::begin(Duration::ZERO));
            }
            self.end_stretch(now - counted_from, tell);
            if self.counting && now - counted_from >= self.drive.length {
                (self.counting, self.ending) = (false, true);
                self.outcome.took = now - counted_from;
                self.record_overdue(now);
            }
            if !ready.is_empty() {
                heard = now;
            } else if now - heard > SILENCE_MAX {
                bail!("the broker has not responded for {} s", SILENCE_MAX.as_secs());
            }
            for event in ready.drain(..) {
                if event.can_write {
                    self.write(event.index)?;
                }
                if event.can_read {
                    self.read(event.index)?;
                }
            }
        }
        Ok(())
    }

    /// Without this, an open loop would omit a stall that lasts until its end.
    fn record_overdue(&mut self, now: Instant) {
        let Some(rate) = self.drive.rate else { return };
        let latency = &mut self.outcome.latency;
        for since in self.conns.iter().flat_map(|conn| &conn.under_way) {
            latency.saturating_record(now.saturating_duration_since(*since).as_nanos() as u64);
        }
        let elapsed = (now - self.started).as_secs_f64();
        let due = (elapsed * rate) as u64;
        let step = (due.saturating_sub(self.due) / OVERDUE_SAMPLES).max(1);
        for request in (self.due..due).step_by(step as usize) {
            let waited = elapsed - request as f64 / rate;
            latency.saturating_record_n((waited * 1e9) as u64, step.min(due - request));
        }
    }

    /// Tells of the stretch at hand if it is over, and begins the next.
    fn end_stretch(&mut self, since: Duration, tell: &mut dyn FnMut(Moment<'_>)) {
        let length = self.drive.stretch.unwrap_or(Duration::MAX);
        let over = |stretch: &mut Stretch| since.saturating_sub(stretch.until) >= length;
        let Some(mut stretch) = self.stretch.take_if(over) else { return };
        stretch.end(since);
        tell(Moment::Over(&stretch));
        self.outcome.course.push(stretch);
        self.stretch = self.counting.then(|| Stretch::begin(since));
    }

    /// How long to wait for a socket: at most until the next request is due.
    fn timeout(&self) -> Duration {
        let mut wait = Duration::from_millis(100);
        if let (Some(at), false) = (self.next_due(), self.ending || self.idle.is_empty()) {
            wait = wait.min(at.saturating_duration_since(Instant::now()));
        }
        wait
    }

    /// When the next request of an open loop is due.
    fn next_due(&self) -> Option<Instant> {
        let rate = self.drive.rate?;
        Some(self.started + Duration::from_secs_f64(self.due as f64 / rate))
    }

    fn send_due(&mut self) -> Result<()> {
        while let (Some(at), false) = (self.next_due(), self.ending) {
            if at > Instant::now() {
                break;
            }
            let Some(index) = self.idle.pop_front() else { break };
            self.due += 1;
            self.send(index, at)?;
        }
        Ok(())
    }

    /// Sends a connection's next request, whose latency counts from `at`.
    fn send(&mut self, index: usize, at: Instant) -> Result<()> {
        let conn = &mut self.conns[index];
        conn.under_way.push_back(at);
        let request = conn.dialogue.request();
        if conn.written < conn.out.len() {
            conn.out.extend_from_slice(request);
            return Ok(());
        }
        // Most requests go out whole, straight from where they were built.
        let sent = retry(|| conn.stream.write(request)).context(GONE)?.unwrap_or(0);
        if sent < request.len() {
            conn.out.clear();
            conn.out.extend_from_slice(&request[sent..]);
            conn.written = 0;
        }
        if sent < request.len() || conn.stream.has_unsent() {
            self.want_room(index, true)?;
        }
        Ok(())
    }

    /// Goes on writing.
    fn write(&mut self, index: usize) -> Result<()> {
        let conn = &mut self.conns[index];
        while conn.written < conn.out.len() {
            let rest = &conn.out[conn.written..];
            match retry(|| conn.stream.write(rest)).context(GONE)? {
                Some(sent) => conn.written += sent,
                None => return Ok(()),
            }
        }
        if retry(|| conn.stream.flush().map(|()| 0)).context(GONE)?.is_none() {
            return Ok(());
        }
        self.want_room(index, false)
    }

    fn want_room(&mut self, index: usize, wants: bool) -> Result<()> {
        let conn = &mut self.conns[index];
        if conn.wants_room != wants {
            conn.wants_room = wants;
            self.poller.change(index, (conn.stream.as_fd(), wants))?;
        }
        Ok(())
    }

    /// Reads what is there and takes the whole frames out of it.
    fn read(&mut self, index: usize) -> Result<()> {
        loop {
            let conn = &mut self.conns[index];
            let wanted = conn.wanted()?;
            if conn.input.len() < wanted {
                conn.input.resize(wanted.next_power_of_two(), 0);
            }
            let filled = conn.filled;
            let room = conn.input.len() - filled;
            match retry(|| conn.stream.read(&mut conn.input[filled..])).context(GONE)? {
                None => return Ok(()),
                Some(0) => bail!("{GONE}: it closed the connection"),
                Some(read) => {
                    conn.filled += read;
                    self.take_frames(index)?;
                    // Less than there was room for: that was all.
                    if read < room && self.conns[index].stream.reads_all() {
                        return Ok(());
                    }
                }
            }
        }
    }

    fn take_frames(&mut self, index: usize) -> Result<()> {
        let now = Instant::now();
        let mut start = 0;
        let conn = &mut self.conns[index];
        if conn.filled < conn.wanted()? {
            return Ok(());
        }
        // Frozen so that frames are slices of it, and thawed again when they are gone: the same
        // memory serves every answer.
        let input = std::mem::take(&mut conn.input).freeze();
        while let Some(end) = frame_end(&input[start..conn.filled])? {
            let worth = conn.dialogue.answer(input.slice(start + 4..start + end))?;
            start += end;
            let since = conn.under_way.pop_front().context("got a response without a request")?;
            self.outcome.total_requests += 1;
            self.outcome.total_bytes += worth.bytes;
            if self.counting {
                let ns = now.saturating_duration_since(since).as_nanos() as u64;
                self.outcome.latency.saturating_record(ns.max(1));
                self.outcome.requests += 1;
                self.outcome.worth.records += worth.records;
                self.outcome.worth.bytes += worth.bytes;
                if let Some(stretch) = &mut self.stretch {
                    stretch.latency.saturating_record(ns.max(1));
                    stretch.worth.records += worth.records;
                    stretch.worth.bytes += worth.bytes;
                }
            }
        }
        let mut input =
            input.try_into_mut().map_err(|_| anyhow!("the response buffer is still in use"))?;
        input.copy_within(start..conn.filled, 0);
        conn.filled -= start;
        conn.input = input;
        self.send_next(index)
    }

    /// Fills the places that answers have freed.
    fn send_next(&mut self, index: usize) -> Result<()> {
        let free = self.drive.in_flight - self.conns[index].under_way.len();
        if self.drive.rate.is_some() {
            let listed = self.idle.iter().filter(|i| **i == index).count();
            self.idle.extend(std::iter::repeat_n(index, free - listed));
            return self.send_due();
        }
        for _ in 0..if self.ending { 0 } else { free } {
            self.send(index, Instant::now())?;
        }
        Ok(())
    }
}

impl<D> Conn<D> {
    /// Bytes that must be there before a frame can be taken.
    fn wanted(&self) -> Result<usize> {
        match self.filled {
            0..4 => Ok(4),
            _ => frame_len(&self.input),
        }
    }
}

const GONE: &str = "lost a connection to the broker";

/// Length of a whole frame whose first four bytes are there.
fn frame_len(bytes: &[u8]) -> Result<usize> {
    let length = i32::from_be_bytes([bytes[0], bytes[1], bytes[2], bytes[3]]);
    match usize::try_from(length) {
        Ok(length) if length <= 1 << 30 => Ok(4 + length),
        _ => bail!("expected a response of at most 1 GiB, got a size of {length} bytes"),
    }
}

/// Where the first frame ends, if all of it is there.
fn frame_end(bytes: &[u8]) -> Result<Option<usize>> {
    if bytes.len() < 4 {
        return Ok(None);
    }
    Ok(Some(frame_len(bytes)?).filter(|end| *end <= bytes.len()))
}

/// `None` if the socket is not ready.
fn retry(mut call: impl FnMut() -> io::Result<usize>) -> io::Result<Option<usize>> {
    loop {
        match call() {
            Ok(count) => return Ok(Some(count)),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(None),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
}
