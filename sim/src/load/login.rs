//! A user on a SASL listener: it authenticates with PLAIN, SCRAM or OAUTHBEARER, re-authenticates
//! or lets its session expire, tries its permissions, and produces against its quota.
//!
//! Each verdict must follow from what the `access` workload had set at some moment of the request.

mod bearer;
mod probes;

use super::access::salted_password;
use super::{Ask, Asked, ClientContext, Load, Outcome, Row, wire};
use crate::chance::Chance;
use crate::failure::Failure;
use crate::heap::{MS, Nanos};
use crate::ledger::access::{ACCESS, ALICE, BOB, CAROL, NAMES, PASSWORD, PASSWORDS, QUOTA};
use crate::routing::Destination;
use crate::scenario::{BadInput, Params, keys};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bearer::{TOKENS, forge};
use hmac::{Hmac, KeyInit, Mac};
use probes::{PROBES, Probe};
use sha2::{Digest, Sha256};
use sordini_core::metadata::FeatureLevel;
use sordini_wire::message::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};
use sordini_wire::message::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};
use sordini_wire::primitive::{Reader, Str};
use std::sync::Arc;
use toml::Table;

/// Its row.
pub const ROW: Row = Row {
    name: "login",
    about: "authenticates with SASL, re-authenticates, and tries its ACLs and its quota",
    parameters: &[
        ("scram", "true", "alice with SCRAM-SHA-256, or else bob with PLAIN"),
        ("bearer", "false", "carol with OAUTHBEARER instead, and other groups at each login"),
    ],
    make,
    draw: |chance| draw(chance).to_string(),
};

const SESSION_MS: u64 = 500;
pub(super) const SETTINGS: &[(&str, &str)] = &[
    ("listeners", "PLAINTEXT://:9092,SASL_PLAINTEXT://:9093"),
    ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,OAUTHBEARER"),
    (
        "listener.name.sasl_plaintext.plain.sasl.jaas.config",
        "org.apache.kafka.common.security.plain.PlainLoginModule required user_bob=\"secret\";",
    ),
    ("sasl.oauthbearer.jwks.endpoint.url", "file:///simulated"),
    ("sasl.oauthbearer.groups.claim.name", "groups"),
    ("connections.max.reauth.ms", "500"),
];

const AUTHENTICATION_FAILED: i16 = 58;
/// Covers the delay of a failed authentication, and the longest throttle time that it waits for.
const PATIENCE_MS: u64 = 500;
/// The most debt that reconnecting can run up: one quota window in advance, and a request of 2 s
/// from each of 25 connections that were open before.
const THROTTLE_MS_MAX: u64 = 60_000;
const CLIENT_FIRST: &str = "n=alice,r=nonce";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Handshake,
    /// PLAIN's only message, or SCRAM's first.
    First,
    /// SCRAM's or a rejected token's last message, after this one of the server.
    Final(String),
    Authenticated,
    /// The broker is about to close the connection.
    Refused,
}

#[derive(Clone, Debug, Default)]
struct Login {
    is_scram: bool,
    is_bearer: bool,
    /// Those of the latest token.
    groups: &'static [&'static str],
    wanted: Option<(Probe, &'static str)>,
    is_asking: bool,
    stage: Stage,
    /// Whether this exchange uses a wrong password.
    is_wrong: bool,
    /// When the exchange began, by the wall clock, ms.
    began_ms: i64,
    /// When the last authentication was confirmed.
    authenticated: Nanos,
    /// After a throttled response, the broker serves nothing on this connection before then.
    muted_until: Nanos,
}

fn make(params: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    let is_bearer = params.flag("bearer")?.unwrap_or(false);
    let is_scram = params.flag("scram")?.unwrap_or(true) && !is_bearer;
    Ok(Arc::new(Login { is_scram, is_bearer, ..Login::default() }))
}

fn draw(chance: &mut Chance) -> Table {
    let kind = chance.below(5);
    keys!(scram = kind < 2, bearer = kind > 2)
}

fn wrong(what: String) -> Failure {
    Failure::new(crate::check::ACCESS, what)
}

fn hmac(key: &[u8], message: &str) -> Vec<u8> {
    let mac = Hmac::<Sha256>::new_from_slice(key).expect("any key will do");
    mac.chain_update(message).finalize().into_bytes().to_vec()
}

fn attribute<'a>(message: &'a str, prefix: &str) -> &'a str {
    message.split(',').find_map(|part| part.strip_prefix(prefix)).unwrap_or_default()
}

/// The client-final-message of RFC 5802.
fn client_final(server_first: &str, password: &str) -> String {
    let bare = format!("c=biws,r={}", attribute(server_first, "r="));
    let key = hmac(&salted_password(password), "Client Key");
    let signature = hmac(&Sha256::digest(&key), &format!("{CLIENT_FIRST},{server_first},{bare}"));
    let proof: Vec<u8> = key.iter().zip(signature).map(|(key, byte)| key ^ byte).collect();
    format!("{bare},p={}", BASE64_STANDARD.encode(proof))
}

impl Login {
    fn user(&self) -> &'static str {
        match (self.is_bearer, self.is_scram) {
            (true, _) => CAROL,
            (_, true) => ALICE,
            _ => BOB,
        }
    }

    fn request(
        &mut self,
        ctx: &mut ClientContext<'_>,
        (probe, name): (Probe, &str),
    ) -> Option<Ask> {
        let token = match &self.stage {
            Stage::Refused => return None,
            Stage::Authenticated => return Some(probe.request(ctx, name)),
            Stage::Handshake => {
                (self.is_wrong, self.began_ms) = (ctx.chance.odds(1, 8), ctx.wall_ms);
                let mechanism = Str::of(match self.user() {
                    ALICE => "SCRAM-SHA-256",
                    BOB => "PLAIN",
                    _ => "OAUTHBEARER",
                });
                return Some(ctx.ask(
                    &SaslHandshakeRequest { mechanism, ..Default::default() },
                    1,
                    0,
                ));
            }
            Stage::First if self.is_bearer => {
                let (groups, token) = *ctx.chance.pick(TOKENS);
                self.groups = groups;
                let token = if self.is_wrong { forge(token, ctx.chance) } else { token.into() };
                format!("n,,\x01auth=Bearer {token}\x01\x01")
            }
            Stage::First if self.is_scram => format!("n,,{CLIENT_FIRST}"),
            Stage::First => format!("\0{BOB}\0{}", if self.is_wrong { "wrong" } else { "secret" }),
            // RFC 7628: the client acknowledges the error.
            Stage::Final(_) if self.is_bearer => "\x01".to_owned(),
            Stage::Final(first) => {
                // The iteration count names the password.
                let is_chosen =
                    |password: &&&str| (**password == attribute(first, "i=")) != self.is_wrong;
                client_final(first, PASSWORDS.iter().find(is_chosen).unwrap_or(&"unknown"))
            }
        };
        let auth_bytes = token.into();
        Some(ctx.ask(&SaslAuthenticateRequest { auth_bytes, ..Default::default() }, 2, 0))
    }

    fn authenticated(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        response: SaslAuthenticateResponse,
    ) -> Result<Outcome, Failure> {
        let is_challenge = self.is_scram || self.is_bearer && !response.auth_bytes.is_empty();
        if is_challenge && self.stage == Stage::First && response.error_code == 0 {
            self.stage = Stage::Final(String::from_utf8_lossy(&response.auth_bytes).into_owned());
            return Ok(Outcome::Step);
        }
        let used = match &self.stage {
            Stage::Final(first) => attribute(first, "i="),
            _ => "",
        };
        let possible = || ctx.ledger.configs.within((ACCESS, PASSWORD), self.began_ms, ctx.wall_ms);
        // The password must still be valid when its proof is sent.
        let current =
            || ctx.ledger.configs.within((ACCESS, PASSWORD), ctx.asked_ms(asked), ctx.wall_ms);
        let may_pass = !self.is_wrong && (!self.is_scram || current().any(|p| p == Some(used)));
        let may_fail = self.is_wrong || self.is_scram && possible().any(|p| p != Some(used));
        match response.error_code {
            0 if may_pass && response.session_lifetime_ms == SESSION_MS as i64 => {
                (self.stage, self.authenticated) = (Stage::Authenticated, ctx.now);
                Ok(Outcome::Step)
            }
            AUTHENTICATION_FAILED if may_fail => {
                (self.stage, self.wanted) = (Stage::Refused, None);
                Ok(Outcome::Refused(AUTHENTICATION_FAILED))
            }
            _ => {
                let possible: Vec<_> = possible().collect();
                Err(wrong(format!(
                    "{self:?} got {response:?}; the password is one of {possible:?}"
                )))
            }
        }
    }

    fn probed(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        body: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let (probe, name) = self.wanted.take().expect("a request was sent");
        let (is_allowed, throttle_ms) = probe.response(asked, body)?;
        let Some(is_allowed) = is_allowed else { return Ok(Outcome::Unknown(0)) };
        let (ledger, user, within) =
            (&*ctx.ledger, self.user(), (ctx.asked_ms(asked), ctx.wall_ms));
        let with = |groups: &[&str]| {
            ledger.is_member_authorized(
                (user, groups),
                probe.action(),
                probe.resource(name),
                within,
            )
        };
        let (releases, level) = (&ledger.releases, FeatureLevel::ACL_GROUPS);
        let expected = match ledger.checks_rights {
            true if releases.drafted < level => with(&[]),
            true if releases.may_lack(level, asked.at) && with(&[]) != with(self.groups) => None,
            true => with(self.groups),
            false => Some(true),
        };
        let what = if expected == Some(!is_allowed) {
            if is_allowed { "was allowed" } else { "was denied" }
        } else if asked.at > self.authenticated + ledger.latest(SESSION_MS) {
            "was served after the session had expired"
        } else if throttle_ms > 0 && !(self.is_scram && ledger.presence(QUOTA, within).0) {
            "was throttled without a quota"
        } else if throttle_ms > THROTTLE_MS_MAX {
            "shows that reconnecting evades the quota"
        } else {
            self.muted_until = asked.at + ledger.soonest(throttle_ms);
            // A new connection is not muted.
            return Ok(if throttle_ms < PATIENCE_MS {
                Outcome::Success
            } else {
                Outcome::Unknown(0)
            });
        };
        Err(wrong(format!("{probe:?} of {name} by {user} in {:?} {what}", self.groups)))
    }
}

impl Load for Login {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if self.wanted.is_some() {
            return;
        }
        ctx.ledger.tally.begun += 1;
        let is_forwarded = self.is_bearer && ctx.chance.odds(1, 2);
        let probe = if is_forwarded { Probe::AlterConfigs } else { *ctx.chance.pick(PROBES) };
        self.wanted = Some((probe, *ctx.chance.pick(NAMES)));
        let is_due = ctx.now > self.authenticated + SESSION_MS * MS * 3 / 4;
        if self.stage == Stage::Authenticated && is_due && ctx.chance.odds(1, 2) {
            self.stage = Stage::Handshake;
        }
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let mut ask = self.request(ctx, self.wanted.filter(|_| !self.is_asking)?)?;
        // The session belongs to the connection to the bootstrap node.
        (self.is_asking, ask.to) = (true, Destination::Any);
        ask.asked.patience = ctx.ledger.latest(PATIENCE_MS);
        Some(ask)
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        body: &mut Reader,
    ) -> Result<Outcome, Failure> {
        self.is_asking = false;
        if ctx.now < self.muted_until && ctx.ledger.fastest_pace == 0 {
            return Err(wrong(format!("{asked:?} was served within the throttle time")));
        }
        match self.stage {
            Stage::Authenticated => self.probed(ctx, asked, body),
            Stage::Handshake => {
                let response: SaslHandshakeResponse = wire::decoded(body, asked.version)?;
                self.stage = Stage::First;
                match response.error_code {
                    0 => Ok(Outcome::Step),
                    code => Err(wrong(format!("SaslHandshake returned error {code}"))),
                }
            }
            _ => self.authenticated(ctx, asked, wire::decoded(body, asked.version)?),
        }
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        ctx.ledger.tally.unknown += u64::from(std::mem::take(&mut self.is_asking));
        (self.stage, self.muted_until) = (Stage::Handshake, 0);
    }

    fn is_finished(&self) -> bool {
        self.wanted.is_none()
    }

    fn listener(&self) -> u8 {
        1
    }

    fn settings(&self) -> &'static [(&'static str, &'static str)] {
        SETTINGS
    }
}
