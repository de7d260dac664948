//! The events of the audit log. `shard/audit.rs` collects them, and nothing decides by them.

mod commands;
mod mirrors;
mod records;

pub(crate) use records::changes_from;

use crate::auth::Principal;
use crate::base::Need;
use sordini_wire::api::ApiKey;
use sordini_wire::primitive::Str;
use std::fmt::{Display, Write};
use std::net::{IpAddr, Ipv4Addr};

/// The topic of `audit.topic.enable`. Only [`WRITER`] may produce to it.
pub const TOPIC: &str = "__sordini_audit";
/// The principal of the thread that fills [`TOPIC`].
pub const WRITER: Principal = Principal { kind: Str::of("Program"), name: Str::of("audit") };
/// The address by which an in-process connection is recognized as that of [`WRITER`].
pub const WRITER_HOST: IpAddr = IpAddr::V4(Ipv4Addr::BROADCAST);

/// What a client may announce that it exports with ordinary requests, in a tagged field of
/// DescribeCluster.
pub const EXPORTS: [&str; 2] = ["definitions", "diagnostics"];

/// What became of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Outcome {
    /// A change was appended. It is reported before it can commit, so that no crash hides it.
    Accepted,
    /// This node lost its leadership before an accepted change was committed. It may still be.
    Unconfirmed,
    /// The principal lacks a permission.
    Denied,
    /// Authentication failed.
    LoginFailed,
}

impl Outcome {
    /// Its name in the log.
    pub fn word(self) -> &'static str {
        match self {
            Outcome::Accepted => "accepted",
            Outcome::Unconfirmed => "unconfirmed",
            Outcome::Denied => "denied",
            Outcome::LoginFailed => "login-failed",
        }
    }
}

/// An event. Its strings are users' text of any length, and have no secret.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AuditEvent {
    /// What became of the request.
    pub outcome: Outcome,
    /// Who sent it. For a failed login: who it claimed to be, or nothing.
    pub principal: String,
    /// From where.
    pub address: Option<IpAddr>,
    /// The Kafka API, or the HTTP method and path.
    pub operation: String,
    /// `KIND:NAME`.
    pub resource: String,
    /// What was changed, or why the request was refused. Parts are separated by `; `.
    pub detail: String,
    /// The `client.id`.
    pub client: String,
    /// The HTTP caller for whom the client says that it acts.
    pub http: Option<IpAddr>,
    /// The login with which another node has sent the request for `principal`.
    pub via: Option<String>,
}

impl AuditEvent {
    /// An event without a resource.
    pub fn new(outcome: Outcome, principal: String, address: Option<IpAddr>) -> AuditEvent {
        let (operation, resource, detail, client, http, via) = Default::default();
        AuditEvent { outcome, principal, address, operation, resource, detail, client, http, via }
    }
}

/// What a request has done to one resource.
#[derive(Debug)]
pub(crate) struct Change {
    pub resource: String,
    pub detail: String,
    /// What makes it final.
    pub need: Need,
}

/// The administrative changes of one request, in their order.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    pub all: Vec<Change>,
    /// If the request is one of Sordini's commands: its own API, and the resource that it names.
    pub command: Option<(ApiKey, String)>,
}

impl Changes {
    /// Consecutive changes of one resource become one event.
    pub fn note(&mut self, kind: &str, name: &str, detail: impl Display, need: Need) {
        let resource = format!("{kind}:{name}");
        match self.all.last_mut().filter(|last| last.resource == resource && last.need == need) {
            Some(last) => _ = write!(last.detail, "; {detail}"),
            None => self.all.push(Change { resource, detail: detail.to_string(), need }),
        }
    }
}
