//! One request: its entry in the history, the faults that hit it, and the errors they inject.

use super::Context;
use crate::testing::fault::{Probe, When};
use crate::testing::history::{Exchange, IncomingRequest};
use crate::testing::registry::Strike;
use crate::testing::responses::{self, FetchSession, Remainder, Request, Scope, Subject};
use bytes::Bytes;
use sordini_core::metadata::TopicId;
use sordini_core::seam::Body;
use sordini_wire::api::ApiKey;
use sordini_wire::error::ErrorCode;
use sordini_wire::primitive::{Str, Uuid};
use std::time::Instant;

/// A request in progress.
pub struct Call {
    request: Request,
    subject: Subject,
    /// Whether its body is well-formed. If not, the broker rejects it, and no fault applies.
    is_valid: bool,
    exchange: Exchange,
    /// An error that struck before the broker, to be merged into the response.
    error: Option<(Scope, ErrorCode)>,
    /// Whether the broker gets any part of it that does not fail.
    is_handled: bool,
    /// Whether the connection is closed after the response.
    is_last: bool,
}

impl Call {
    /// Reads and logs a request.
    pub fn new(request: Request, session: &mut FetchSession, context: &Context<'_>) -> Call {
        let topics = context.shard.node().metadata();
        let name = |id: Uuid| Some(Str::from(&*topics.topic_by_id(TopicId::from(id))?.name));
        let subject = Subject::of(&request, session, name);
        let (is_valid, subject) = (subject.is_ok(), subject.unwrap_or_default());
        // Credentials stay out of the history.
        let is_secret = request.key == ApiKey::SASL_AUTHENTICATE;
        let body = if is_secret { Bytes::new() } else { request.body.clone() };
        let incoming = incoming(&request, &subject, context);
        let exchange = context.history.request(&incoming, &body, context.shard);
        Call { request, subject, is_valid, exchange, error: None, is_handled: true, is_last: false }
    }

    /// Whether the client expects no response (a Produce with `acks=0`).
    pub fn is_one_way(&self) -> bool {
        self.subject.has_no_response()
    }

    /// Whether the broker may keep it for long, waiting for other clients.
    pub fn is_long_poll(&self) -> bool {
        [ApiKey::FETCH, ApiKey::SHARE_FETCH, ApiKey::JOIN_GROUP, ApiKey::SYNC_GROUP]
            .contains(&self.request.key)
    }

    /// The fault that strikes before the broker, or after it if there is a `response`.
    pub fn strike(
        &mut self,
        response: Option<&Body>,
        throttled_by: Option<u64>,
        context: &Context<'_>,
    ) -> Option<Strike> {
        if !self.is_valid || !self.is_handled {
            return None;
        }
        let with_records = || {
            let found = |response| responses::with_records(&self.request, &self.subject, response);
            response.map(found).unwrap_or_default()
        };
        let probe = Probe {
            request: &incoming(&self.request, &self.subject, context),
            when: if response.is_some() { When::After } else { When::Before },
            now: Instant::now(),
            with_records: &with_records,
            throttled_by,
        };
        context.registry.strike(&probe, context.history, |fault| self.exchange.hit(fault))
    }

    /// Makes `scope` fail, in the next call of [`Call::for_broker`] and [`Call::for_client`].
    pub fn fail(&mut self, scope: Scope, code: ErrorCode) {
        self.error = Some((scope, code));
        // Kafka closes the connection after a failed login.
        self.is_last = self.request.key == ApiKey::SASL_AUTHENTICATE;
    }

    /// The request that the broker gets, if any.
    pub fn for_broker(&mut self, session: &mut FetchSession) -> Option<Request> {
        let error = self.error.as_ref().map(|(scope, code)| (scope, *code));
        let remainder = match self.is_valid {
            true => responses::remainder(&self.request, &self.subject, error, session),
            false => Remainder::Rest(self.request.clone()),
        };
        self.is_handled = matches!(remainder, Remainder::Rest(_));
        match remainder {
            Remainder::Nothing => None,
            Remainder::Rest(rest) if self.is_one_way() => Some(responses::with_acks(&rest)),
            Remainder::Rest(request) | Remainder::Lookup(request) => Some(request),
        }
    }

    /// Notes the broker's own response.
    pub fn handled(
        &mut self,
        response: Body,
        session: &mut FetchSession,
        context: &Context<'_>,
    ) -> Body {
        if self.is_handled {
            self.exchange.handled(&response, context.shard);
        }
        match self.request.key == ApiKey::FETCH && self.is_valid {
            true => session.on_response(&self.request, response),
            false => response,
        }
    }

    /// The response that the client gets, given the broker's if it was asked.
    pub fn for_client(&mut self, response: Option<Body>, session: &mut FetchSession) -> Body {
        let Some((scope, code)) = self.error.take() else {
            return response.expect("only an error keeps a request from the broker");
        };
        responses::with_error(&self.request, response.as_ref(), (&scope, code), session)
    }

    /// Ends the call with the response that was sent. Returns whether to close the connection.
    pub fn finish(self, response: &Body, is_delivered: bool) -> bool {
        if self.is_one_way() {
            // A closed connection is the only error signal.
            return responses::has_errors(&self.request, response);
        }
        if is_delivered {
            self.exchange.delivered(response);
        }
        self.is_last
    }
}

fn incoming<'a>(
    request: &'a Request,
    subject: &'a Subject,
    context: &Context<'_>,
) -> IncomingRequest<'a> {
    let Request { client, key, version, .. } = request;
    IncomingRequest {
        node: context.node,
        connection: context.conn.0,
        client,
        key: *key,
        version: *version,
        subject,
    }
}
