//! A client's connection: the stages through which its current request passes.

use super::backlog::Backlog;
use super::call::Call;
use super::throttle::{Throttle, Transfer};
use super::{Context, Progress};
use crate::testing::registry::{Hold, Strike};
use crate::testing::responses::{FetchSession, Request, first_half};
use bytes::{BufMut, BytesMut};
use sordini_core::seam::{Body, CloseReason, Event, Machine, Mono, NetOp};
use std::time::Duration;

/// No request is taken while more bytes than this wait for the client to read them.
const UNSENT_BYTES_MAX: u64 = 1 << 20;
/// How often a held connection checks whether it may go on.
const HOLD_INTERVAL: Duration = Duration::from_millis(5);
/// The size of a frame's length.
const PREFIX_BYTES: usize = 4;

/// A client's connection.
pub struct Connection {
    backlog: Backlog,
    stage: Stage,
    /// What keeps the stage from advancing.
    pause: Option<Pause>,
    throttle: Option<Throttle>,
    session: FetchSession,
    /// The broker's response, until it is taken up.
    response: Option<Body>,
    /// Bytes of responses that the broker still counts as unsent.
    unreported: u64,
    /// Bytes given to the network that it has not written yet.
    unsent: u64,
    /// The broker has asked to close the connection, after its response.
    closing: Option<CloseReason>,
    /// The connection is gone. The broker is told when it has handled what the client had sent.
    closed: Option<CloseReason>,
}

enum Stage {
    Idle,
    /// The request is on its way to the broker.
    Receiving(Box<Call>, Transfer),
    /// The broker has the request, or else a frame that is none.
    Handling(Option<Box<Call>>),
    /// The response is on its way to the client, from when there is no pause.
    Sending(Box<Call>, Box<Body>, Option<Transfer>),
    /// Nothing more is taken or sent.
    Muted,
}

enum Pause {
    Until(Mono),
    Action(Hold),
    /// Until the action has ended, and then until this time.
    Absence(Hold, Mono),
    /// The connection is closed when this ends.
    Restart(Hold),
}

impl Connection {
    pub fn new(request_bytes_max: u32) -> Connection {
        Connection {
            backlog: Backlog::new(request_bytes_max),
            stage: Stage::Idle,
            pause: None,
            throttle: None,
            session: FetchSession::default(),
            response: None,
            unreported: 0,
            unsent: 0,
            closing: None,
            closed: None,
        }
    }

    /// Takes an event of the network.
    pub fn on_network(&mut self, event: Event) {
        match event {
            Event::Bytes { bytes, .. } => self.backlog.push(bytes),
            Event::Sent { bytes, .. } => self.unsent = self.unsent.saturating_sub(bytes),
            Event::Closed { why, .. } => (self.closed, self.unsent) = (Some(why), 0),
            _ => {}
        }
    }

    /// Takes an operation of the broker.
    pub fn on_broker(&mut self, op: NetOp) {
        match op {
            NetOp::Send { body, .. } => {
                self.unreported += body.len();
                self.response = Some(body);
            }
            NetOp::Close { why, .. } => self.closing = Some(why),
            // A broker that stops reading does not respond either, which fills the backlog.
            _ => {}
        }
    }

    /// Takes one step.
    pub fn step(&mut self, context: &mut Context<'_>) -> Progress {
        let conn = context.conn;
        if self.unreported > 0 {
            // A withheld response must not keep the broker from shutting down.
            let bytes = std::mem::take(&mut self.unreported);
            return Progress::Tell(Event::Sent { conn, bytes });
        }
        let is_responding = self.response.is_some() || matches!(self.stage, Stage::Sending(..));
        if let Some(why) = self.closing.take_if(|_| !is_responding) {
            self.close(why, context);
        }
        self.throttle.take_if(|throttle| !context.registry.is_in_force(throttle.fault));
        let progress = self.wait(context).unwrap_or_else(|| self.advance(context));
        if matches!(progress, Progress::Again | Progress::Tell(_)) {
            return progress;
        }
        let has_work = self.has_work_without_client();
        if let Some(why) = self.closed.take_if(|_| !has_work) {
            return Progress::Tell(Event::Closed { conn, why });
        }
        self.backlog.steer(conn, context.net);
        progress
    }

    /// Whether a waiting request outlives the connection: the history needs the result of a write,
    /// and a producer with `acks=0` may leave as soon as it has sent its records.
    fn has_work_without_client(&self) -> bool {
        match &self.stage {
            _ if matches!(self.pause, Some(Pause::Restart(_))) => false,
            Stage::Receiving(call, _) | Stage::Sending(call, ..) => call.is_one_way(),
            Stage::Handling(Some(call)) => !call.is_long_poll(),
            Stage::Handling(None) | Stage::Idle | Stage::Muted => false,
        }
    }

    /// Sits out the pause, if there is one.
    fn wait(&mut self, context: &mut Context<'_>) -> Option<Progress> {
        match self.pause.as_ref()? {
            Pause::Until(due) if context.now < *due => return Some(Progress::Until(*due)),
            Pause::Absence(_, due) if context.now < *due => return Some(Progress::Until(*due)),
            Pause::Action(hold) | Pause::Absence(hold, _) | Pause::Restart(hold)
                if !hold.is_released() =>
            {
                return Some(Progress::Until(context.now + HOLD_INTERVAL));
            }
            Pause::Restart(_) => self.disconnect(context),
            Pause::Until(_) | Pause::Action(_) | Pause::Absence(..) => self.pause = None,
        }
        None
    }

    fn advance(&mut self, context: &mut Context<'_>) -> Progress {
        let (stage, progress) = match std::mem::replace(&mut self.stage, Stage::Muted) {
            Stage::Idle if self.unsent <= UNSENT_BYTES_MAX => return self.take_frame(context),
            Stage::Receiving(call, transfer) => match transfer.due(context.now, self.throttle) {
                Some(due) => (Stage::Receiving(call, transfer), Progress::Until(due)),
                None => return self.forward(call, context),
            },
            Stage::Handling(call) => match self.response.take() {
                Some(response) => return self.on_response(call, response, context),
                None => (Stage::Handling(call), Progress::Blocked),
            },
            Stage::Sending(call, response, transfer) => {
                return self.deliver(call, response, transfer, context);
            }
            stage @ (Stage::Idle | Stage::Muted) => (stage, Progress::Blocked),
        };
        self.stage = stage;
        progress
    }

    /// Starts on the next frame.
    fn take_frame(&mut self, context: &mut Context<'_>) -> Progress {
        self.stage = Stage::Idle;
        let frame = match self.backlog.pop() {
            None => return Progress::Blocked,
            Some(Ok(frame)) => frame,
            // The broker explains what is wrong, and closes the connection.
            Some(Err(error)) => {
                self.stage = Stage::Handling(None);
                let bytes = BytesMut::from(&error.length.to_be_bytes()[..]);
                return Progress::Tell(Event::Bytes { conn: context.conn, bytes });
            }
        };
        let is_token = context.shard.expects_token(context.conn);
        let Some(request) = (!is_token).then(|| Request::parse(&frame)).flatten() else {
            self.stage = Stage::Handling(None);
            return tell_frame(&[&frame], context);
        };
        let mut call = Box::new(Call::new(request, &mut self.session, context));
        if self.apply_fault(&mut call, None, context) {
            let transfer = Transfer::new(context.now, (PREFIX_BYTES + frame.len()) as u64);
            self.stage = Stage::Receiving(call, transfer);
        }
        Progress::Again
    }

    /// Gives the broker what is left of a request.
    fn forward(&mut self, mut call: Box<Call>, context: &mut Context<'_>) -> Progress {
        let Some(request) = call.for_broker(&mut self.session) else {
            let response = call.for_client(None, &mut self.session);
            self.stage = Stage::Sending(call, Box::new(response), None);
            return Progress::Again;
        };
        self.stage = Stage::Handling(Some(call));
        tell_frame(&request.pieces(), context)
    }

    fn on_response(
        &mut self,
        call: Option<Box<Call>>,
        response: Body,
        context: &mut Context<'_>,
    ) -> Progress {
        let Some(mut call) = call else {
            self.send(response, context);
            self.stage = Stage::Idle;
            return Progress::Again;
        };
        let response = call.handled(response, &mut self.session, context);
        let response = call.for_client(Some(response), &mut self.session);
        // A fault is not spent on a response that nobody would get.
        let is_abandoned = self.closed.is_some() && !call.is_one_way();
        if is_abandoned || self.apply_fault(&mut call, Some(&response), context) {
            let response = call.for_client(Some(response), &mut self.session);
            self.stage = Stage::Sending(call, Box::new(response), None);
        }
        Progress::Again
    }

    /// Applies the fault that strikes a call, if any. Returns whether the call goes on.
    fn apply_fault(
        &mut self,
        call: &mut Call,
        response: Option<&Body>,
        context: &mut Context<'_>,
    ) -> bool {
        let throttled_by = self.throttle.map(|throttle| throttle.fault);
        let Some(strike) = call.strike(response, throttled_by, context) else { return true };
        match strike {
            Strike::Error(scope, code) => call.fail(scope, code),
            Strike::Delay(delay) => self.pause = Some(Pause::Until(context.now + delay)),
            Strike::Throttle { fault, bytes_per_second } => {
                self.throttle = Some(Throttle { fault, bytes_per_second });
            }
            Strike::Action(hold) => self.pause = Some(Pause::Action(hold)),
            Strike::Absence(hold, time) => {
                self.pause = Some(Pause::Absence(hold, context.now + time))
            }
            Strike::Restart(hold) => self.pause = Some(Pause::Restart(hold)),
            Strike::Silence => {
                self.mute();
                return false;
            }
            Strike::Cut | Strike::Disconnect => {
                let is_cut = matches!(strike, Strike::Cut) && !call.is_one_way();
                if let Some(response) = response.filter(|_| is_cut) {
                    self.send(first_half(response.clone()), context);
                }
                self.disconnect(context);
                return false;
            }
        }
        true
    }

    /// Sends as much of a response as the throttle allows.
    fn deliver(
        &mut self,
        call: Box<Call>,
        response: Box<Body>,
        transfer: Option<Transfer>,
        context: &mut Context<'_>,
    ) -> Progress {
        if !call.is_one_way() {
            let mut transfer = transfer.unwrap_or(Transfer::new(context.now, response.len()));
            self.send(transfer.take(&response, context.now, self.throttle), context);
            if let Some(due) = transfer.due(context.now, self.throttle) {
                self.stage = Stage::Sending(call, response, Some(transfer));
                return Progress::Until(due);
            }
        }
        match call.finish(&response, self.closed.is_none()) {
            true => self.disconnect(context),
            false => self.stage = Stage::Idle,
        }
        Progress::Again
    }

    fn send(&mut self, body: Body, context: &mut Context<'_>) {
        if self.closed.is_none() && !body.is_empty() {
            self.unsent += body.len();
            context.net.push(NetOp::Send { conn: context.conn, body });
        }
    }

    fn mute(&mut self) {
        (self.stage, self.pause) = (Stage::Muted, None);
        self.backlog.discard();
    }

    /// Closes the connection after what has been sent.
    fn close(&mut self, why: CloseReason, context: &mut Context<'_>) {
        self.mute();
        context.history.closed(context.node, context.conn.0, self.closed.is_some());
        context.net.push(NetOp::Close { conn: context.conn, why });
    }

    fn disconnect(&mut self, context: &mut Context<'_>) {
        self.close(CloseReason::Refused("injected fault or failed acks=0 write".into()), context);
    }
}

/// Gives the broker the frame that consists of `pieces`.
fn tell_frame(pieces: &[&[u8]], context: &Context<'_>) -> Progress {
    let len: usize = pieces.iter().map(|piece| piece.len()).sum();
    let mut bytes = BytesMut::with_capacity(PREFIX_BYTES + len);
    bytes.put_u32(len as u32);
    pieces.iter().for_each(|piece| bytes.put_slice(piece));
    Progress::Tell(Event::Bytes { conn: context.conn, bytes })
}
