//! Pairs the requests and responses of each client connection, and shows them to the observers.

use super::{Advances, consumers, protocol, queues};
use crate::failure::Failure;
use crate::heap::Nanos;
use crate::world::World;
use bytes::{Bytes, BytesMut};
use sordini_core::seam::ConnId;
use sordini_wire::api::{ApiKey, request_header_version, response_header_version};
use sordini_wire::frame::FrameSplitter;
use sordini_wire::message::Message;
use sordini_wire::message::header::{RequestHeader, ResponseHeader};
use sordini_wire::primitive::Reader;
use std::collections::VecDeque;

/// A request as it was sent.
#[derive(Clone, Debug)]
pub(super) struct Request {
    pub key: i16,
    pub version: i16,
    pub correlation: i32,
    pub at: Nanos,
    pub conn: ConnId,
    pub node: u32,
    /// Without its length.
    frame: Bytes,
}

impl Request {
    /// Its body, if it is a well-formed `M`.
    pub fn body<M: Message>(&self) -> Option<M> {
        let api = (self.key == M::API_KEY).then_some(ApiKey(self.key))?;
        let mut reader = Reader::new(self.frame.clone());
        RequestHeader::decode(&mut reader, request_header_version(api, self.version)?).ok()?;
        M::decode(&mut reader, self.version).ok()
    }
}

/// A request and its response.
pub(super) struct Exchange<'a> {
    pub request: &'a Request,
    response: Bytes,
}

impl Exchange<'_> {
    /// Both bodies, if they are of this API.
    pub fn bodies<Q: Message, R: Message>(&self) -> Option<(Q, R)> {
        let (request, version) = (self.request.body::<Q>()?, self.request.version);
        let mut reader = Reader::new(self.response.clone());
        let header_version = response_header_version(ApiKey(Q::API_KEY), version)?;
        ResponseHeader::decode(&mut reader, header_version).ok()?;
        Some((request, R::decode(&mut reader, version).ok()?))
    }
}

/// What is known of one connection.
#[derive(Clone, Debug, Default)]
pub(super) struct Tap {
    /// Requests without a response, oldest first.
    pub pending: VecDeque<Request>,
    splitter: FrameSplitter,
    pub fetches: consumers::Session,
    pub shares: queues::Session,
    told: protocol::FetchSession,
}

impl World {
    /// A client sends a frame.
    pub(in crate::world) fn tap_request(&mut self, conn: ConnId, frame: &[u8]) {
        let Some(link) = self.links.find(conn).filter(|_| self.advances.is_on) else { return };
        let Some(&[k0, k1, v0, v1, c0, c1, c2, c3]) = frame.get(4..12) else { return };
        let request = Request {
            key: i16::from_be_bytes([k0, k1]),
            version: i16::from_be_bytes([v0, v1]),
            correlation: i32::from_be_bytes([c0, c1, c2, c3]),
            at: self.now,
            conn,
            node: link.node,
            frame: Bytes::copy_from_slice(&frame[4..]),
        };
        let client = link.client;
        let mut state = std::mem::take(&mut self.advances);
        state.groups.on_request(&request, client);
        state.logs.on_request(self, &request);
        state.taps.entry(conn).or_default().pending.push_back(request);
        self.advances = state;
    }

    /// Bytes reach a client.
    pub(in crate::world) fn tap_response(
        &mut self,
        conn: ConnId,
        bytes: &[u8],
    ) -> Result<(), Failure> {
        if !self.advances.taps.contains_key(&conn) {
            return Ok(());
        }
        let client = self.links.find(conn).and_then(|link| link.client);
        let mut state = std::mem::take(&mut self.advances);
        let tap = state.taps.get_mut(&conn).expect("just seen");
        tap.splitter.push(BytesMut::from(bytes));
        // The client reports a malformed response.
        while let Ok(Some(frame)) = tap.splitter.next_frame() {
            let answers = |request: &Request| frame.starts_with(&request.correlation.to_be_bytes());
            let Some(index) = tap.pending.iter().position(answers) else { continue };
            // Those before it had `acks=0`.
            let request = tap.pending.drain(..=index).next_back().expect("just found");
            let exchange = Exchange { request: &request, response: frame.freeze() };
            // Malformed requests cannot be paired with their responses.
            if client.is_none_or(|id| self.clients[id as usize].listens()) {
                state.protocol.on_exchange(&mut tap.told, &exchange)?;
            }
            tap.fetches.on_exchange(self, &exchange)?;
            state.queues.on_exchange(self, &mut tap.shares, &exchange);
            state.groups.on_exchange(self, &exchange)?;
            state.logs.on_exchange(&exchange);
            if let Some(client) = client {
                state.clients.on_response(client, request);
            }
        }
        self.advances = state;
        Ok(())
    }
}

impl Advances {
    /// Forgets the connections that neither end has any more.
    pub(super) fn close_taps(&mut self, world: &World) {
        let queues = &mut self.queues;
        self.taps.retain(|conn, tap| {
            let is_open = world.links.find(*conn).is_some();
            queues.note_unanswered(world, tap, is_open);
            is_open
        });
    }
}
