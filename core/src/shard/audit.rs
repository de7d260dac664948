//! Turns changes, denials and failed logins into the audit events of a turn.
//!
//! The node that serves a request reports it, so a forwarded one appears once.

use super::Shard;
use crate::api::{self, Head, Stop};
use crate::audit::{AuditEvent, Change, Outcome, changes_from};
use crate::auth::Principal;
use crate::base::{Call, ConnId, Need};
use crate::context::TurnContext;
use crate::node::Node;
use crate::seam::Fact;
use crate::session::Session;
use crate::waits::Served;
use bytes::Bytes;
use sordini_btree::BTreeMap;
use sordini_log::{LogId, Mono, Offset};
use sordini_mutant::mutant;
use sordini_wire::api::{ApiKey, request_header_version};
use sordini_wire::message::Message;
use sordini_wire::message::header::RequestHeader;
use sordini_wire::message::offset_commit::OffsetCommitRequest;
use sordini_wire::primitive::{Reader, Str};
use std::fmt;

/// Commits from outside a group that follow each other within this time are those of a consumer
/// with manual assignment, and not resets, ms.
const COMMIT_SERIES_MS: u64 = 60_000;

/// See the module.
#[derive(Clone, Default)]
pub(super) struct Trail {
    events: Vec<AuditEvent>,
    is_turn_over: bool,
    /// Accepted changes that are not committed yet.
    pending: Vec<(Need, AuditEvent)>,
    /// The group, HTTP request and time of each connection's last commit from outside a group.
    commits: BTreeMap<ConnId, (String, Option<Vec<u8>>, Mono)>,
}

/// It decides nothing, and a replay has no login names, so it stays out of the digest.
impl fmt::Debug for Trail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Trail")
    }
}

impl Shard {
    /// The audit events of the turn that was flushed last.
    pub fn audit_events(&self) -> &[AuditEvent] {
        &self.audit.events
    }

    /// Counts and reports a request that ACLs have denied, unless it will be served again.
    pub(super) fn report_denials(
        &mut self,
        ctx: &mut TurnContext<'_>,
        (conn, frame): (ConnId, &Bytes),
        served: &Result<(Call, Served), Stop>,
    ) {
        if !matches!(served, Ok(_) | Err(Stop::Close(_))) {
            return;
        }
        self.audit.denial(ctx, frame);
        let Some(denial) = ctx.request.denials.take() else { return };
        self.refusals.denied_requests += 1;
        let address =
            ctx.request.client.host.map_or("an unknown address".into(), |host| host.to_string());
        let principal = Str::message(&ctx.request.principal.to_string());
        let what = format!("access denied: {principal:?} from {address} lacks an ACL for {denial}");
        ctx.facts.push(Fact::Client { conn, what });
    }
}

/// The offset of the next metadata record.
pub(super) fn drafted_end(node: &Node) -> Offset {
    let metadata = &node.replicas.metadata;
    metadata.tail().last().map_or(metadata.end(), |(at, _)| Offset(at.0 + 1))
}

impl Trail {
    pub fn begin_turn(&mut self) {
        if std::mem::take(&mut self.is_turn_over) {
            self.events = Vec::new();
        }
    }

    /// Reports the accepted changes whose leadership has ended.
    pub fn end_turn(&mut self, node: &Node) {
        self.is_turn_over = true;
        let partitions = &node.replicas.partitions;
        self.pending.retain(|(need, event)| {
            let is_void = partitions.is_void(&(*need).into());
            if mutant!(U02, is_void, false) {
                self.events.push(AuditEvent { outcome: Outcome::Unconfirmed, ..event.clone() });
            }
            !is_void && !partitions.is_met(&node.waits, *need)
        });
    }

    pub fn forget(&mut self, conn: ConnId) {
        self.commits.remove(&conn);
    }

    /// Reports what a request has changed. `before` was the [`drafted_end`] when it began.
    pub fn changes(
        &mut self,
        node: &Node,
        ctx: &mut TurnContext<'_>,
        (conn, frame): (ConnId, &Bytes),
        before: Offset,
    ) {
        if drafted_end(node) > before {
            let need = node.replicas.partition(LogId::METADATA).all_committed();
            changes_from(node.metadata(), before, need, &mut ctx.request.changes);
        }
        let changes = std::mem::take(&mut ctx.request.changes.0);
        let Some(first) = changes.first() else { return };
        let header = header(frame);
        if header.request_api_key == OffsetCommitRequest::API_KEY {
            let (origin, now) = (header.origin().map(<[u8]>::to_vec), ctx.now.mono);
            let last = self.commits.insert(conn, (first.resource.clone(), origin.clone(), now));
            if last.is_some_and(|(group, known, at)| {
                group == first.resource && known == origin && now < at.after_ms(COMMIT_SERIES_MS)
            }) {
                return;
            }
        }
        let accepted = event(Outcome::Accepted, ctx, &header);
        for Change { resource, detail, need } in changes {
            let event = AuditEvent { resource, detail, ..accepted.clone() };
            self.pending.push((need, event.clone()));
            self.events.push(event);
        }
    }

    /// Reports what mirrors have changed on the controller since this [`drafted_end`].
    pub fn mirrored_changes(&mut self, node: &Node, before: Offset) {
        if !node.is_controller() || drafted_end(node) <= before {
            return;
        }
        let mut changes = crate::audit::Changes::default();
        let need = node.replicas.partition(LogId::METADATA).all_committed();
        changes_from(node.metadata(), before, need, &mut changes);
        for Change { resource, detail, need } in changes.0 {
            let accepted = AuditEvent::new(Outcome::Accepted, "Program:mirror".into(), None);
            let event = AuditEvent { operation: "mirror".into(), resource, detail, ..accepted };
            self.pending.push((need, event.clone()));
            self.events.push(event);
        }
    }

    fn denial(&mut self, ctx: &TurnContext<'_>, frame: &Bytes) {
        let Some((operation, kind, name)) = ctx.request.denials.first() else { return };
        self.events.push(AuditEvent {
            resource: format!("{}:{name}", kind.word()),
            detail: format!("lacks the permission to {}", operation.word()),
            ..event(Outcome::Denied, ctx, &header(frame))
        });
    }

    /// `user` is the name that the client has claimed.
    pub fn failed_login(&mut self, node: &Node, session: &Session, user: Option<&str>, why: &str) {
        let principal = user.map(|user| Principal::user(user).to_string()).unwrap_or_default();
        let listener = node.config().listeners.get(usize::from(session.listener.0));
        self.events.push(AuditEvent {
            operation: "login".into(),
            resource: format!("listener:{}", listener.map_or("", |listener| &listener.name)),
            detail: why.into(),
            client: session.client_id.to_string(),
            ..AuditEvent::new(Outcome::LoginFailed, principal, Some(session.peer.ip()))
        });
    }
}

/// The header of a request that has been served, and so is valid.
fn header(frame: &Bytes) -> RequestHeader {
    let decode = |Head { key, version, .. }| {
        let version = request_header_version(ApiKey(key), version)?;
        RequestHeader::decode(&mut Reader::new(frame.clone()), version).ok()
    };
    api::peek(frame).ok().and_then(decode).unwrap_or_default()
}

fn event(outcome: Outcome, ctx: &TurnContext<'_>, header: &RequestHeader) -> AuditEvent {
    let (request, http) = (&ctx.request, header.origin_address());
    // The HTTP server's own connections have no address of their own.
    let address = http.filter(|_| request.principal == Principal::PROGRAM).or(request.client.host);
    AuditEvent {
        operation: api::row(header.request_api_key).map_or("", |row| row.name).into(),
        client: request.client.id.to_string(),
        http,
        ..AuditEvent::new(outcome, request.principal.to_string(), address)
    }
}
