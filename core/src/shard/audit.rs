//! Turns changes, denials and failed logins into the audit events of a turn.
//!
//! The node that serves a request reports it, so a forwarded one appears once.

use super::Shard;
use crate::acl::Denials;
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
/// The groups for which one connection's series are remembered, and the longest name among several.
const SERIES_MAX: usize = 1000;
const SERIES_NAME_BYTES_MAX: usize = 300;

/// By group: the HTTP request and the time of the last commit from outside it.
type Series = BTreeMap<String, (Option<Vec<u8>>, Mono)>;

/// See the module.
#[derive(Clone, Default)]
pub(super) struct Trail {
    events: Vec<AuditEvent>,
    is_turn_over: bool,
    /// Accepted changes that are not committed yet.
    pending: Vec<(Need, AuditEvent)>,
    commits: BTreeMap<ConnId, Series>,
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
        if ctx.request.denials.first().is_none() {
            return;
        }
        let header = header(frame);
        if is_probe(&header, &ctx.request.denials) {
            return;
        }
        self.audit.denial(&self.node, ctx, &header);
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
        let changes = std::mem::take(&mut ctx.request.changes.all);
        let Some(first) = changes.first() else { return };
        let header = header(frame);
        if header.request_api_key == OffsetCommitRequest::API_KEY {
            let series = self.commits.entry(conn).or_default();
            if continues(series, &first.resource, header.origin(), ctx.now.mono) {
                return;
            }
        }
        let accepted = event(Outcome::Accepted, node, ctx, &header);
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
        for Change { resource, detail, need } in changes.all {
            let accepted = AuditEvent::new(Outcome::Accepted, "Program:mirror".into(), None);
            let event = AuditEvent { operation: "mirror".into(), resource, detail, ..accepted };
            self.pending.push((need, event.clone()));
            self.events.push(event);
        }
    }

    fn denial(&mut self, node: &Node, ctx: &TurnContext<'_>, header: &RequestHeader) {
        let Some((operation, kind, name)) = ctx.request.denials.first() else { return };
        let lack = format!("lacks the permission to {}", operation.word());
        let (resource, detail) = match &ctx.request.changes.command {
            Some((_, resource)) => (resource.clone(), format!("{lack} the {}", kind.word())),
            None => (format!("{}:{name}", kind.word()), lack),
        };
        let denied = event(Outcome::Denied, node, ctx, header);
        self.events.push(AuditEvent { resource, detail, ..denied });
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

/// Remembers a commit from outside a group. Returns whether it continues a series.
fn continues(series: &mut Series, group: &str, origin: Option<&[u8]>, now: Mono) -> bool {
    let last = series.remove(group);
    if group.len() > SERIES_NAME_BYTES_MAX {
        series.clear();
    } else if series.len() >= SERIES_MAX {
        series.retain(|_, (_, at)| now < at.after_ms(COMMIT_SERIES_MS));
    }
    if series.len() < SERIES_MAX {
        series.insert(group.to_owned(), (origin.map(<[u8]>::to_vec), now));
    }
    last.is_some_and(|(known, at)| {
        known.as_deref() == origin && now < at.after_ms(COMMIT_SERIES_MS)
    })
}

/// Whether the client does without what it was denied. Any client can claim that, so it never
/// counts for an attempt to change something or to read records.
fn is_probe(header: &RequestHeader, denials: &Denials) -> bool {
    let api = api::row(header.request_api_key).map_or("", |row| row.name);
    let lookups = ["Describe", "List", "Metadata", "OffsetFetch", "FindCoordinator"];
    header.intent().is_probe
        && denials.are_lookups()
        && lookups.iter().any(|word| api.contains(word))
}

fn event(
    outcome: Outcome,
    node: &Node,
    ctx: &TurnContext<'_>,
    header: &RequestHeader,
) -> AuditEvent {
    let (request, http, rights) = (&ctx.request, header.origin_address(), node.rights(ctx));
    // A node is `PROGRAM` to itself, but logs in at the others. Only a login with the same
    // unlimited rights may stand for it, and stays in the event.
    let is_own = request.principal == Principal::PROGRAM;
    let is_trusted = !rights.are_checked() || rights.is_super_user();
    let is_relayed = !is_own && is_trusted && header.intent().is_of_node;
    let (principal, via) = match is_relayed {
        true => (Principal::PROGRAM.to_string(), Some(request.principal.to_string())),
        false => (request.principal.to_string(), None),
    };
    // The HTTP server's own connections have no address of their own.
    let address = http.filter(|_| is_own).or(request.client.host);
    let key = request.changes.command.as_ref().map_or(header.request_api_key, |(key, _)| key.0);
    AuditEvent {
        operation: api::row(key).map_or("", |row| row.name).into(),
        client: request.client.id.to_string(),
        http,
        via,
        ..AuditEvent::new(outcome, principal, address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::acl::{Kind, Operation};
    use sordini_wire::message::header::Intent;

    #[test]
    fn commits_for_several_groups_in_turn_are_one_series_each() {
        let mut series = Series::default();
        let seen = ["a", "b", "a", "b"].map(|group| continues(&mut series, group, None, Mono(0)));
        assert_eq!(seen, [false, false, true, true]);
        assert!(!continues(&mut series, "a", None, Mono(0).after_ms(COMMIT_SERIES_MS)));
        (0..2 * SERIES_MAX).for_each(|n| _ = continues(&mut series, &n.to_string(), None, Mono(0)));
        assert_eq!(series.len(), SERIES_MAX);
    }

    #[test]
    fn a_probe_hides_only_lookups() {
        let hides = |key: ApiKey, denied: Operation| {
            let mut header = RequestHeader { request_api_key: key.0, ..Default::default() };
            let mut intent = Intent::default();
            intent.is_probe = true;
            header.set_intent(intent);
            // A denied lookup must not cover what follows it in the same request.
            let denials = Denials::default();
            denials.note(Operation::Describe, Kind::Topic, "first");
            denials.note(denied, Kind::Topic, "second");
            is_probe(&header, &denials)
        };
        assert!(hides(ApiKey::METADATA, Operation::Describe));
        assert!(!hides(ApiKey::METADATA, Operation::Create));
        assert!(!hides(ApiKey::DELETE_TOPICS, Operation::Describe));
        assert!(!hides(ApiKey::FETCH, Operation::Read));
    }
}
