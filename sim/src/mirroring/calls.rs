//! Requests to either cluster, from clients and from mirrors.
//!
//! As in production, each caller has one connection to a node, and one request on it at a time.
//! A request that an outage has held may still arrive after its timeout.

use super::{Due, Pair, Side};
use crate::chance::Chance;
use crate::heap::{MS, Nanos};
use crate::scenario::Mirroring;
use crate::world::guests::{Guests, Process};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use sordini_btree::BTreeMap;
use sordini_core::base::DirectoryId;
use sordini_core::seam::ConnId;
use sordini_core::seam::source::{
    Credentials, SourceCompletion, SourceOp, SourceRequest, SourceResult,
};
use sordini_wire::api::{ApiKey, request_header_version, response_header_version};
use sordini_wire::message::Message;
use sordini_wire::message::fetch::FetchRequest;
use sordini_wire::message::header::RequestHeader;
use std::collections::VecDeque;
use std::ops::Range;

/// What `mirror create` stores. The mirror of `reverse` has none.
pub(super) const CREDENTIALS: &[u8] = b"{\"security.protocol\":\"PLAINTEXT\"}";

/// A failure of the link between the clusters.
#[derive(Clone, Debug)]
pub(super) struct Outage {
    pub during: Range<Nanos>,
    /// Whether requests and responses wait. Otherwise they fail at once.
    pub stalls: bool,
    /// Whether it strikes only fetches, or only one node of the caller.
    pub is_of_fetches: bool,
    pub node: Option<u32>,
}

impl Outage {
    pub fn draw(chance: &mut Chance, span: Nanos) -> Outage {
        let from = chance.below(span);
        let until = (from + *chance.pick(&[20, 300, 1000, 2500]) * MS).min(span);
        let node = chance.odds(1, 3).then(|| chance.below(3) as u32);
        Outage {
            during: from..until,
            stalls: chance.odds(1, 2),
            is_of_fetches: chance.odds(1, 4),
            node,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Caller {
    Client(u32),
    /// The command that a client runs, with the mirror's rights.
    Command(u32),
    /// With its lane, and whether it is the standby, which has connections of its own.
    Mirror(Side, Process, (u8, bool)),
}

/// A caller, and the node that it calls.
type Route = (Caller, Side, u32);

/// A Kafka request without its header.
#[derive(Clone, Debug)]
pub(super) struct Request {
    pub key: i16,
    pub version: i16,
    pub body: Bytes,
    pub timeout_ms: u64,
}

#[derive(Clone, Debug)]
struct Call {
    route: Route,
    /// That of a mirror's operation.
    id: u64,
    request: Request,
    result: Option<Result<Bytes, &'static str>>,
    is_sent: bool,
    is_over: bool,
}

#[derive(Clone, Debug, Default)]
struct Connection {
    /// The link in a world, or the life of the scripted Kafka.
    link: Option<ConnId>,
    has_responded: bool,
    received: BytesMut,
    /// The first is in flight.
    calls: VecDeque<u64>,
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Calls {
    pub outages: Vec<Outage>,
    /// Whether nobody reaches the source any more.
    pub is_source_lost: bool,
    next: u64,
    all: BTreeMap<u64, Call>,
    connections: BTreeMap<Route, Connection>,
    routes: BTreeMap<(Side, ConnId), Route>,
    /// The file of each node, which is lost with its disk.
    credentials: BTreeMap<(Side, u32), (DirectoryId, Vec<Credentials>)>,
}

impl Calls {
    pub fn new(outages: Vec<Outage>) -> Calls {
        Calls { outages, ..Calls::default() }
    }

    fn outage(&self, call: &Call, now: Nanos) -> Option<&Outage> {
        let Caller::Mirror(_, (node, _), _) = call.route.0 else { return None };
        self.outages.iter().find(|outage| {
            outage.during.contains(&now)
                && outage.node.is_none_or(|only| only == node)
                && (!outage.is_of_fetches || call.request.key == FetchRequest::API_KEY)
        })
    }
}

fn frame(request: &Request) -> BytesMut {
    let (key, version) = (request.key, request.version);
    let header =
        RequestHeader { request_api_key: key, request_api_version: version, ..Default::default() };
    let header =
        header.to_bytes(request_header_version(ApiKey(key), version).expect("a known API"));
    let mut frame = BytesMut::new();
    frame.put_u32((header.len() + request.body.len()) as u32);
    frame.put(header);
    frame.put_slice(&request.body);
    frame
}

impl Pair {
    pub(super) fn call(&mut self, route: Route, id: u64, request: Request) {
        self.calls.next += 1;
        let (number, call) = (
            self.calls.next,
            Call { route, id, request, result: None, is_sent: false, is_over: false },
        );
        self.calls.all.insert(number, call);
        let calls = &mut self.calls.connections.entry(route).or_default().calls;
        calls.push_back(number);
        if calls.len() == 1 {
            self.begin(number);
        }
    }

    fn begin(&mut self, number: u64) {
        let timeout_ms = self.calls.all[&number].request.timeout_ms;
        self.heap.push(self.after_ms(timeout_ms), Due::Timeout(number));
        self.heap.push(self.now, Due::Send(number));
    }

    pub(super) fn on_due(&mut self, due: Due) {
        match due {
            Due::Wake(id) => _ = self.ready.insert(id, None),
            Due::Send(number) => self.send(number),
            Due::Arrive(number) => self.arrive_at_kafka(number),
            Due::Finish(number) => self.deliver(number),
            Due::Timeout(number) => self.finish(number, Err("timed out")),
        }
    }

    fn send(&mut self, number: u64) {
        let Some(call) = self.calls.all.get(&number) else { return };
        let (route @ (_, side, node), is_over, frame) =
            (call.route, call.is_over, frame(&call.request));
        let is_lost = self.calls.is_source_lost && side == Side::Old;
        match self.calls.outage(call, self.now).map(|outage| (outage.stalls, outage.during.end)) {
            Some((true, until)) => return self.heap.push(until, Due::Send(number)),
            None if !is_lost => {}
            _ => return self.respond(number, Err("connection refused"), MS),
        }
        self.calls.all.get_mut(&number).expect("it was seen").is_sent = true;
        let known = self.calls.connections[&route].link.filter(|_| !is_over);
        let Some(world) = self.world(side) else {
            let delay = self.chance.exponential(self.new.scenario.pace.net);
            return self.heap.push(self.now + delay, Due::Arrive(number));
        };
        let link = known.unwrap_or_else(|| world.connect_guest(node));
        world.send_as_guest(link, frame);
        if is_over {
            world.close_guest(link);
            self.calls.all.remove(&number);
        } else if known.is_none() {
            self.calls.connections.get_mut(&route).expect("it has a call").link = Some(link);
            self.calls.routes.insert((side, link), route);
        }
    }

    fn arrive_at_kafka(&mut self, number: u64) {
        let Some(call) = self.calls.all.get(&number) else { return };
        let (route, life) = (call.route, ConnId(self.kafka.life));
        let (response, wait) = match route.0 {
            Caller::Mirror(..) => self.kafka.serve_mirror(self.now, route.2, &call.request),
            _ => self.kafka.serve(self.now, route.2, &call.request),
        };
        let response = response.map(|body| match route.0 {
            Caller::Client(_) => body,
            _ => self.troubles.apply(&self.kafka, &call.request, body),
        });
        let connection = self.calls.connections.get_mut(&route).expect("it has had a call");
        if !call.is_over && connection.link.replace(life) != Some(life) {
            connection.has_responded = false;
        }
        let delay = wait + self.chance.exponential(self.new.scenario.pace.net);
        self.respond(number, response.ok_or("connection reset"), delay);
    }

    fn respond(&mut self, number: u64, result: Result<Bytes, &'static str>, delay: Nanos) {
        let call = self.calls.all.get_mut(&number).expect("it is in flight");
        (call.result, call.is_sent) = (Some(result), true);
        self.heap.push(self.now + delay, Due::Finish(number));
    }

    fn deliver(&mut self, number: u64) {
        let Some(call) = self.calls.all.get(&number) else { return };
        let result = call.result.clone().expect("it has a response");
        match self.calls.outage(call, self.now).map(|outage| (outage.stalls, outage.during.end)) {
            _ if call.is_over => _ = self.calls.all.remove(&number),
            Some((true, until)) => self.heap.push(until, Due::Finish(number)),
            Some(_) => self.finish(number, Err("connection reset")),
            None => self.finish(number, result),
        }
    }

    fn finish(&mut self, number: u64, result: Result<Bytes, &'static str>) {
        let Some(call) = self.calls.all.get_mut(&number).filter(|call| !call.is_over) else {
            return;
        };
        let (route @ (caller, side, _), id) = (call.route, call.id);
        call.is_over = true;
        if call.is_sent {
            self.calls.all.remove(&number);
        }
        let connection = self.calls.connections.get_mut(&route).expect("it has a call");
        let is_first = !std::mem::replace(&mut connection.has_responded, result.is_ok());
        connection.calls.pop_front();
        let next = connection.calls.front().copied();
        if let Some(link) = connection.link.take_if(|_| result.is_err()) {
            connection.received.clear();
            self.calls.routes.remove(&(side, link));
            self.world(side).into_iter().for_each(|world| world.close_guest(link));
        }
        match caller {
            Caller::Client(id) | Caller::Command(id) => _ = self.ready.insert(id, result.ok()),
            Caller::Mirror(own, process, _) => {
                let result = match result {
                    Ok(body) => SourceResult::Response { body, is_first },
                    Err(why) => SourceResult::Failed(why.into()),
                };
                self.complete(own, process, id, result);
            }
        }
        next.into_iter().for_each(|number| self.begin(number));
    }

    fn complete(&mut self, side: Side, process: Process, id: u64, result: SourceResult) {
        let world = self.world(side).expect("it has a mirror");
        world.complete_source(process, SourceCompletion::new(id, result));
    }

    /// Takes what has left a world.
    pub(super) fn on_guests(&mut self, side: Side, guests: Guests) {
        for (link, bytes) in guests.arrived {
            let Some(route) = self.calls.routes.get(&(side, link)).copied() else { continue };
            let connection = self.calls.connections.get_mut(&route).expect("it has a link");
            let call = connection.calls.front().map(|number| (*number, &self.calls.all[number]));
            let call = call.filter(|(_, call)| call.is_sent && call.result.is_none());
            let Some(bytes) = bytes else {
                // A response that has arrived before the close is of the old connection.
                let is_idle =
                    connection.calls.front().is_none_or(|first| !self.calls.all[first].is_sent);
                connection.has_responded &= !is_idle;
                if is_idle {
                    connection.link = None;
                    self.calls.routes.remove(&(side, link));
                } else if let Some(number) = connection.calls.front().copied() {
                    self.respond(number, Err("connection reset"), 0);
                }
                continue;
            };
            connection.received.put(bytes);
            let len =
                connection.received.first_chunk().map(|len| 4 + u32::from_be_bytes(*len) as usize);
            if let Some((number, call)) = call.filter(|_| len == Some(connection.received.len())) {
                let mut body = connection.received.split().freeze();
                let version =
                    response_header_version(ApiKey(call.request.key), call.request.version);
                body.advance(if version == Some(0) { 8 } else { 9 });
                self.respond(number, Ok(body), 0);
            }
        }
        for (process, op) in guests.ops {
            self.on_source_op(side, process, op);
        }
    }

    fn on_source_op(&mut self, side: Side, process: Process, op: SourceOp) {
        let world = self.world(side).expect("it has a mirror");
        // A fault may have ended the process in that very turn.
        if !world.is_running(process) {
            return;
        }
        let directory = world.nodes[process.0 as usize].shard.node().directory_id();
        let result = match op.request {
            SourceRequest::Load => {
                let file = self
                    .calls
                    .credentials
                    .get(&(side, process.0))
                    .filter(|(known, _)| *known == directory);
                SourceResult::Loaded(file.map(|(_, all)| all.clone()).unwrap_or_default())
            }
            SourceRequest::Store(_) if self.new.stormy && self.chance.odds(1, 10) => {
                SourceResult::Failed("the disk is full".into())
            }
            SourceRequest::Store(all) => {
                self.calls.credentials.insert((side, process.0), (directory, all));
                SourceResult::Stored
            }
            SourceRequest::Call(call) => {
                assert!(
                    call.credentials.map_or(side == Side::Old, |given| given.0 == CREDENTIALS),
                    "a mirror has other credentials"
                );
                let port = call
                    .address
                    .strip_prefix(side.other().host())
                    .and_then(|rest| rest[1..].parse::<u16>().ok());
                let node = port.expect("an address of the other cluster") - Mirroring::FIRST_PORT;
                let (route, api) = ((process, node.into()), (call.key, call.version));
                if self.old.is_none()
                    && let Some(result) = self.kafka.refusal(self.now, route, api)
                {
                    return self.complete(side, process, op.id, result);
                }
                let request = Request {
                    key: call.key,
                    version: call.version,
                    body: call.body,
                    timeout_ms: call.timeout_ms,
                };
                self.history.mirror_requests += 1;
                let lane = (call.lane, call.mirror == super::standby::NAME);
                return self.call(
                    (Caller::Mirror(side, process, lane), side.other(), node.into()),
                    op.id,
                    request,
                );
            }
            other => panic!("the simulator does not know {other:?}"),
        };
        self.complete(side, process, op.id, result);
    }
}
