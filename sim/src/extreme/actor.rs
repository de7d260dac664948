//! What a client knows: its ids, and what responses have told it.

use crate::failure::Failure;
use bytes::Bytes;
use sordini_wire::api::{ApiKey, response_header_version};
use sordini_wire::error::ErrorCode;
use sordini_wire::message::header::ResponseHeader;
use sordini_wire::message::{Descriptor, MESSAGES, Message};
use sordini_wire::primitive::{Reader, Records, Uuid};
use sordini_wire::table::UnknownTags;
use sordini_wire::table::visit::{FieldName, Visitor};

pub const PRODUCE: i16 = 0;
pub const OFFSET_COMMIT: i16 = 8;
pub const JOIN_GROUP: i16 = 11;
pub const SYNC_GROUP: i16 = 14;
pub const INIT_PRODUCER_ID: i16 = 22;
pub const ADD_PARTITIONS_TO_TXN: i16 = 24;
pub const ADD_OFFSETS_TO_TXN: i16 = 25;
pub const END_TXN: i16 = 26;
pub const TXN_OFFSET_COMMIT: i16 = 28;
pub const CONSUMER_GROUP_HEARTBEAT: i16 = 68;
pub const GET_TELEMETRY_SUBSCRIPTIONS: i16 = 71;
pub const PUSH_TELEMETRY: i16 = 72;
pub const SHARE_GROUP_HEARTBEAT: i16 = 76;
pub const SHARE_FETCH: i16 = 78;
pub const SHARE_ACKNOWLEDGE: i16 = 79;
pub const STREAMS_GROUP_HEARTBEAT: i16 = 88;

/// The tables of an API's request and response.
pub fn tables(key: i16) -> (&'static Descriptor, &'static Descriptor) {
    let at = MESSAGES.iter().position(|message| message.api_key == key).expect("a served API");
    (&MESSAGES[at], &MESSAGES[at + 1])
}

/// A consumer and transactional producer.
#[derive(Clone, Debug, Default)]
pub struct Actor {
    pub client_id: String,
    pub group: String,
    pub instance: Option<String>,
    pub transactional_id: String,
    pub topic: String,
    pub partition: i32,
    /// Empty until it has joined.
    pub member: String,
    /// Its generation or member epoch; 0 until it has joined.
    pub generation: i32,
    /// The members of its group, if it is the leader.
    pub members: Vec<String>,
    pub producer: Option<(i64, i16)>,
    pub sequence: i32,
    /// Id and next epoch of its fetch session.
    pub session: (i32, i32),
    /// Its member epochs in a share group and in a streams group.
    pub share_epoch: i32,
    pub streams_epoch: i32,
    /// The next epoch of its share session, and the first range that it has last acquired.
    pub share_session: i32,
    pub acquired: Option<(i64, i64)>,
    /// The HMAC of its delegation token.
    pub token: Bytes,
    /// The ID of its client metrics subscription.
    pub subscription: i64,
    /// The API that a real client would use next.
    pub next: Option<i16>,
}

/// The fields of a response that matter to an [`Actor`].
#[derive(Debug, Default)]
pub struct Response {
    /// The first error anywhere in it, or 0.
    pub error: i16,
    field: &'static str,
    depth: usize,
    numbers: Vec<(&'static str, i64)>,
    /// The client's own member id comes first.
    member_ids: Vec<String>,
    hmac: Option<Bytes>,
}

impl Response {
    /// Decodes a response to its last byte.
    pub fn read(key: i16, version: i16, frame: Bytes) -> Result<Response, Failure> {
        let (table, mut response) = (tables(key).1, Response::default());
        let mut reader = Reader::trusted(frame);
        let header = response_header_version(ApiKey(key), version).expect("a served API");
        let read = ResponseHeader::decode(&mut reader, header)
            .and_then(|_| (table.show)(&mut reader, version, &mut response));
        match (read, reader.remaining()) {
            (Ok(()), 0) => Ok(response),
            (Ok(()), left) => {
                Err(Failure::new("decodes", format!("{left} bytes follow a response")))
            }
            (Err(why), _) => Err(Failure::new("decodes", why.to_string())),
        }
    }

    fn number(&self, name: &str) -> Option<i64> {
        self.numbers.iter().find(|(field, _)| *field == name).map(|(_, number)| *number)
    }
}

impl Visitor for Response {
    fn begin_struct(&mut self) {
        self.depth += 1;
    }

    fn field(&mut self, name: FieldName) {
        self.field = name.0;
    }

    fn end_struct(&mut self, _: &UnknownTags) {
        self.depth -= 1;
    }

    fn int(&mut self, value: i64) {
        if self.error == 0 && self.field.ends_with("error_code") {
            self.error = value as i16;
        } else if self.depth == 1 || matches!(self.field, "first_offset" | "last_offset") {
            self.numbers.push((self.field, value));
        }
    }

    fn string(&mut self, value: &str) {
        if self.field == "member_id" {
            self.member_ids.push(value.to_owned());
        }
    }

    fn bytes(&mut self, value: &[u8]) {
        if self.field == "hmac" {
            self.hmac = Some(Bytes::copy_from_slice(value));
        }
    }

    fn begin_array(&mut self, _: usize) {}
    fn end_array(&mut self) {}
    fn null(&mut self) {}
    fn bool(&mut self, _: bool) {}
    fn float(&mut self, _: f64) {}
    fn uuid(&mut self, _: Uuid) {}
    fn records(&mut self, _: &Records) {}
}

impl Actor {
    /// The group that it uses with an API. Each type of group has its own ID.
    pub fn group_for(&self, api: &str) -> String {
        let letter = if api.contains("Share") { "s" } else { "r" };
        match api.contains("Share") || api.contains("Streams") {
            true => format!("{letter}{}", &self.group[1..]),
            false => self.group.clone(),
        }
    }

    /// Takes in a response about share groups, streams groups or telemetry; false for any other.
    fn learn_queues(&mut self, key: i16, response: &Response) -> bool {
        let epoch = response.number("member_epoch").unwrap_or(0).max(0) as i32;
        self.next = match key {
            SHARE_GROUP_HEARTBEAT => {
                self.share_epoch = epoch;
                Some(SHARE_FETCH)
            }
            SHARE_FETCH | SHARE_ACKNOWLEDGE => {
                let is_lost = matches!(response.error, 122 | 123);
                self.share_session = if is_lost { 0 } else { self.share_session + 1 };
                self.acquired = response.number("first_offset").zip(response.number("last_offset"));
                Some(if self.acquired.is_some() { SHARE_ACKNOWLEDGE } else { SHARE_FETCH })
            }
            STREAMS_GROUP_HEARTBEAT => {
                self.streams_epoch = epoch;
                Some(key)
            }
            GET_TELEMETRY_SUBSCRIPTIONS => {
                self.subscription = response.number("subscription_id").unwrap_or(0);
                Some(PUSH_TELEMETRY)
            }
            _ => return false,
        };
        true
    }

    /// Takes in a response.
    pub fn learn(&mut self, key: i16, response: &Response) {
        if self.learn_queues(key, response) {
            return;
        }
        self.token = response.hmac.clone().unwrap_or_else(|| self.token.clone());
        let error = ErrorCode(response.error);
        let joins = matches!(key, JOIN_GROUP | CONSUMER_GROUP_HEARTBEAT);
        if let Some((own, all)) = response.member_ids.split_first().filter(|_| joins) {
            (self.member, self.members) = (own.clone(), all.to_vec());
        }
        self.next = match (key, error) {
            (_, ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::FENCED_INSTANCE_ID)
            | (_, ErrorCode::FENCED_MEMBER_EPOCH | ErrorCode::GROUP_ID_NOT_FOUND)
                if joins =>
            {
                (self.member, self.generation) = (String::new(), 0);
                Some(key)
            }
            (_, ErrorCode::MEMBER_ID_REQUIRED | ErrorCode::REBALANCE_IN_PROGRESS) => {
                Some(JOIN_GROUP)
            }
            (_, ErrorCode::PRODUCER_FENCED | ErrorCode::INVALID_PRODUCER_ID_MAPPING) => {
                self.producer = None;
                Some(INIT_PRODUCER_ID)
            }
            (JOIN_GROUP, ErrorCode::NONE) => Some(SYNC_GROUP),
            (SYNC_GROUP | CONSUMER_GROUP_HEARTBEAT, ErrorCode::NONE) => Some(OFFSET_COMMIT),
            (INIT_PRODUCER_ID, ErrorCode::NONE) => Some(ADD_PARTITIONS_TO_TXN),
            (ADD_PARTITIONS_TO_TXN, ErrorCode::NONE) => Some(PRODUCE),
            (PRODUCE, ErrorCode::NONE) => Some(ADD_OFFSETS_TO_TXN),
            (ADD_OFFSETS_TO_TXN, ErrorCode::NONE) => Some(TXN_OFFSET_COMMIT),
            (TXN_OFFSET_COMMIT, ErrorCode::NONE) => Some(END_TXN),
            _ => None,
        };
        if error != ErrorCode::NONE {
            return;
        }
        if let Some(epoch) = response.number("generation_id").or(response.number("member_epoch")) {
            self.generation = epoch.max(0) as i32;
        }
        let producer = response.number("producer_id").zip(response.number("producer_epoch"));
        if let Some((id, epoch)) = producer {
            (self.producer, self.sequence) = (Some((id, epoch as i16)), 0);
        }
        if let Some(id) = response.number("session_id") {
            let is_same = id != 0 && id == i64::from(self.session.0);
            self.session =
                (id as i32, if is_same { self.session.1 + 1 } else { i32::from(id != 0) });
        }
        self.sequence += i32::from(key == PRODUCE);
    }
}
