//! Those who have to say who they are before anything else: SASL as Kafka speaks it.
//!
//! A client names a mechanism (SaslHandshake) and sends tokens (SaslAuthenticate, KIP-152), or
//! since version 0 of the handshake bare ones. Until it is known who he is, he gets the versions of
//! the APIs and nothing else, his requests are short, and few answers wait for him. Somebody who
//! fails is told so a little later, and his connection ends. One who has got in may prove it again
//! (KIP-368), and has to when his time is up.

use super::Shard;
use crate::api::{self, Stop, api_versions, sasl_authenticate, sasl_handshake};
use crate::auth::accounts::{Exchange, Verdict};
use crate::auth::entry::{Proof, Stage};
use crate::auth::mechanism::Mechanism;
use crate::auth::{Groups, Principal};
use crate::base::{ConnId, RequestId};
use crate::node::Node;
use crate::response::Reply;
use crate::seam::{Body, CloseReason, Fact, Now, Outbox};
use bytes::{BufMut, Bytes, BytesMut};
use sordini_log::Mono;
use sordini_wire::api::{ApiKey, request_header_version};
use sordini_wire::message::Message;
use sordini_wire::message::header::RequestHeader;
use sordini_wire::message::sasl_authenticate::SaslAuthenticateRequest;
use sordini_wire::message::sasl_handshake::SaslHandshakeRequest;
use sordini_wire::primitive::{Reader, Str};
use std::net::IpAddr;

/// What became of a request.
pub(super) enum Entered {
    /// It is for others to serve.
    AsUsual,
    /// It was answered, or will be.
    Answered,
}

/// Somebody whose connection ends later.
#[derive(Clone, Debug)]
pub(super) struct Dismissal {
    /// What he is told, and in answer to which request; none is nothing.
    pub answer: Option<(u64, Body)>,
    /// For people.
    pub why: String,
}

impl Shard {
    /// Takes a request of a connection whose listener wants to know who it is.
    pub(super) fn enter(
        &mut self,
        now: Now,
        id: RequestId,
        frame: &Bytes,
        out: &mut Outbox,
    ) -> Result<Entered, Stop> {
        let session = self.sessions.get_mut(&id.conn).expect("its request was just taken");
        let Some(sasl) = self.node.config().sasl(session.listener) else {
            return Ok(Entered::AsUsual);
        };
        if matches!(session.entry.stage, Stage::Telling { is_bare: true, .. }) {
            let bare = |verdict: &Verdict, _| match verdict {
                Verdict::More(word) | Verdict::UnknownKey(word) | Verdict::Known { word, .. } => {
                    Some(framed(&word.0))
                }
                Verdict::Member { .. } => Some(framed(&[])),
                Verdict::Unknown(_) => None,
            };
            self.judge(now, id, frame, bare, out);
            return Ok(Entered::Answered);
        }
        let entry = &mut session.entry;
        match (api::peek(frame)?.key, &entry.stage) {
            (sasl_handshake::KEY, _) => {
                let (call, request) = api::read::<SaslHandshakeRequest>(id, frame)?;
                let chosen = Mechanism::parse(&request.mechanism);
                let chosen = chosen.filter(|chosen| sasl.mechanisms.contains(chosen));
                let answer = sasl_handshake::answer(&sasl.mechanisms, chosen).encode(call);
                session.answer(id.seq, Some(answer), &mut out.net, |_, _| {});
                let Some(chosen) = chosen else {
                    return Err(Stop::Close(format!(
                        "SASL mechanism {:?} is not in sasl.enabled.mechanisms",
                        &*request.mechanism
                    )));
                };
                let exchange = Exchange::New(chosen);
                session.entry.stage = Stage::Telling { exchange, is_bare: call.version == 0 };
                Ok(Entered::Answered)
            }
            (sasl_authenticate::KEY, Stage::Telling { .. }) => {
                let (call, request) = api::read::<SaslAuthenticateRequest>(id, frame)?;
                entry.origin = entry.origin.or(origin(frame));
                let said = |verdict: &Verdict, lifetime_ms| {
                    Some(sasl_authenticate::answer(verdict, lifetime_ms).encode(call))
                };
                self.judge(now, id, &request.auth_bytes, said, out);
                Ok(Entered::Answered)
            }
            (api_versions::KEY, _) => Ok(Entered::AsUsual),
            _ => match entry.proof {
                Some(Proof { until: Some(until), .. }) if until <= now.mono => {
                    let why =
                        "the session expired without reauthentication (connections.max.reauth.ms)";
                    Err(Stop::Close(why.into()))
                }
                Some(_) => Ok(Entered::AsUsual),
                None => Err(Stop::Close(
                    "the client did not authenticate: set security.protocol (SASL_SSL or \
                     SASL_PLAINTEXT), sasl.mechanism and sasl.jaas.config"
                        .into(),
                )),
            },
        }
    }

    /// Whoever has a certificate is known by it, if he does not have to say who he is besides.
    pub(super) fn certified(&mut self, conn: ConnId, subject: &str, out: &mut Outbox) {
        let Some(session) = self.sessions.get_mut(&conn) else { return };
        let listener = self.node.config().listeners.get(usize::from(session.listener.0));
        let Some(listener) = listener.filter(|listener| listener.sasl.is_none()) else { return };
        match listener.subjects.name(subject) {
            Some(name) => session.principal = Principal::user(name),
            None => {
                let why = format!("no rule of ssl.principal.mapping.rules matches {subject}");
                self.refusals.failed_logins += 1;
                self.audit.failed_login(&self.node, session, Some(subject), &why);
                out.facts.push(Fact::Client { conn, what: session.complain(None, &why) });
                session.close(CloseReason::Refused(why), &mut out.net);
            }
        }
    }

    /// Judges a token, and tells the client what `said` makes of the verdict.
    fn judge(
        &mut self,
        now: Now,
        id: RequestId,
        token: &[u8],
        said: impl FnOnce(&Verdict, u64) -> Option<Body>,
        out: &mut Outbox,
    ) {
        let session = self.sessions.get_mut(&id.conn).expect("its request was just taken");
        session.stalled_since = None;
        let Stage::Telling { exchange, .. } = &mut session.entry.stage else {
            unreachable!("a token is taken only where one is expected");
        };
        let mechanism = exchange.mechanism();
        let claimed = exchange.claimed_user(token);
        let Node { clients, confidence, local, replicas, .. } = &mut self.node;
        let accounts = &mut clients.accounts;
        let (config, metadata) = (&local.config, &replicas.metadata);
        let listener = (session.listener, config.sasl(session.listener));
        let listener = (listener.0, listener.1.expect("it asks who he is"));
        let judge = || accounts.judge(now.wall, listener, exchange, token, metadata);
        let mut verdict = confidence.verdict(judge);
        if matches!(verdict, Verdict::UnknownKey(_)) {
            out.facts.push(Fact::UnknownKey { listener: listener.0 });
        }
        let mut lifetime_ms = 0;
        if let Verdict::Known { user, until, .. } | Verdict::Member { user, until, .. } = &verdict {
            let principal = Principal::user(user.as_str());
            if session.entry.proof.is_some() && session.principal != principal {
                verdict =
                    Verdict::Unknown(Str::of("the principal changed during reauthentication"));
            } else {
                // Among SCRAM logins, only those with a delegation token expire.
                let is_delegated = until.is_some() && matches!(mechanism, Mechanism::Scram(_));
                // A token has an end of its own.
                let left_ms = until.map(|until| (until.0 - now.wall.0).max(1) as u64);
                let reauth_ms = listener.1.reauth_ms.get(&mechanism).copied();
                let shortest_ms = left_ms.into_iter().chain(reauth_ms).min();
                let until = shortest_ms.map(|ms| now.mono.after_ms(ms));
                lifetime_ms = shortest_ms.unwrap_or(0);
                session.was_stored_user =
                    self.node.metadata().users().contains_key(&*principal.name);
                let origin = session.entry.origin;
                session.let_in(principal, Proof { mechanism, until }, self.node.limits());
                session.entry.has_delegation_token = is_delegated;
                session.entry.origin = origin;
                if let Verdict::Member { groups, .. } = &verdict {
                    session.entry.groups = Groups::new(groups.iter().map(|name| &**name));
                }
            }
        }
        let answer = said(&verdict, lifetime_ms).map(Body::secret);
        let Verdict::Unknown(why) = verdict else {
            session.answer(id.seq, answer, &mut out.net, |_, _| {});
            return;
        };
        session.entry.stage = Stage::Refused;
        self.refusals.failed_logins += 1;
        let why = format!("{why} ({})", mechanism.name());
        self.audit.failed_login(&self.node, session, claimed.as_deref(), &why);
        let what = session.complain(None, &why);
        out.facts.push(Fact::Client { conn: id.conn, what });
        let due = now.mono.after_ms(self.node.config().failed_authentication_ms);
        let answer = answer.map(|answer| (id.seq, answer));
        let dismissal = Dismissal { answer, why: "authentication failed".into() };
        self.dismissals.insert((due, id.conn), dismissal);
    }

    /// Completes the responses that show delegation tokens.
    pub(super) fn add_token_hmacs(&mut self, out: &mut Outbox) {
        let Some(key) = &self.node.local.config.tokens.key else { return };
        for (id, reply) in self.node.waits.replies_mut() {
            let asked = self.sessions.get(&id.conn).and_then(|session| session.asked(id.seq));
            if let (Some((api, version, _)), Reply::Answer(body)) = (asked, reply) {
                let confidence = &mut self.node.confidence;
                api::tokens::add_hmacs(key, confidence, (api, version), body, &mut out.facts);
            }
        }
    }

    /// Ends the connections of those who were not known, or came too often.
    pub(super) fn dismiss(&mut self, now: Mono, out: &mut Outbox) {
        while let Some(first) = self.dismissals.first_entry()
            && first.key().0 <= now
        {
            let ((_, conn), Dismissal { answer, why }) = first.remove_entry();
            if let Some(session) = self.sessions.get_mut(&conn) {
                if let Some((seq, answer)) = answer {
                    session.answer(seq, Some(answer), &mut out.net, |_, _| {});
                }
                session.close(CloseReason::Refused(why), &mut out.net);
            }
        }
    }
}

/// The address of the HTTP caller that a request's header names.
pub(super) fn origin(frame: &Bytes) -> Option<IpAddr> {
    let head = api::peek(frame).ok()?;
    let version = request_header_version(ApiKey(head.key), head.version)?;
    RequestHeader::decode(&mut Reader::new(frame.clone()), version).ok()?.origin_address()
}

/// A token as old clients read it.
fn framed(word: &[u8]) -> Body {
    let mut bytes = BytesMut::with_capacity(4 + word.len());
    bytes.put_u32(word.len() as u32);
    bytes.put_slice(word);
    bytes.freeze().into()
}
