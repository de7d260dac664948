//! A user who creates delegation tokens (KIP-48), renews, lists and expires them, and logs in with
//! them. Each operation begins with a login on a new connection.

use super::single::Single;
use super::{Ask, Asked, ClientContext, Load, Outcome, Row, no_parameters, wire};
use crate::failure::Failure;
use crate::heap::MS;
use crate::ledger::Ledger;
use crate::ledger::access::BOB;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use sordini_core::auth::scram::Hash;
use sordini_core::auth::scram::client::Client;
use sordini_wire::message::create_delegation_token::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse,
};
use sordini_wire::message::describe_delegation_token::{
    DescribeDelegationTokenRequest, DescribeDelegationTokenResponse,
};
use sordini_wire::message::expire_delegation_token::{
    ExpireDelegationTokenRequest, ExpireDelegationTokenResponse,
};
use sordini_wire::message::renew_delegation_token::{
    RenewDelegationTokenRequest, RenewDelegationTokenResponse,
};
use sordini_wire::message::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};
use sordini_wire::message::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};
use sordini_wire::primitive::{Bytes, Reader, Str};
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "tokens",
    about: "creates, renews, lists and expires delegation tokens, and logs in with them",
    parameters: &[],
    make: |_| Ok(Arc::new(Holder::default())),
    draw: no_parameters,
};

const SETTINGS: &[(&str, &str)] = &[
    super::login::SETTINGS[0],
    super::login::SETTINGS[1],
    super::login::SETTINGS[2],
    super::login::SETTINGS[3],
    ("delegation.token.secret.key", "secret"),
];
const AUTHENTICATION_FAILED: i16 = 58;
const NOT_FOUND: i16 = 62;
const EXPIRED: i16 = 66;
/// Covers the delay of a failed authentication.
const PATIENCE_MS: u64 = 500;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Act {
    /// With this lifetime, ms.
    Create(i64),
    LogIn,
    Renew,
    Describe,
    Expire,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Handshake,
    /// PLAIN's only message, or SCRAM's first.
    First,
    /// SCRAM's last message, after this one of the server.
    Final(String),
    Authenticated,
}

/// Times are those of a correct wall clock, ms.
#[derive(Clone, Debug)]
struct Token {
    id: Str,
    hmac: Bytes,
    /// When its creation was confirmed.
    created_ms: i64,
    /// The end of its lifetime by the controller's clock, and the earliest that can be.
    max_ms: i64,
    safe_ms: i64,
    /// Whether its expiry was requested, and when that was confirmed.
    may_be_expired: bool,
    expired_ms: Option<i64>,
}

impl Token {
    /// Whether every node must accept it between these moments.
    fn is_valid(&self, ledger: &Ledger, (from, to): (i64, i64)) -> bool {
        ledger.has_propagated(Some(self.created_ms), from)
            && ledger.has_propagated(Some(self.created_ms), to)
            && !self.may_be_expired
            && to + ledger.ahead_ms + ledger.behind_ms < self.safe_ms
    }

    /// Whether every node must refuse it then.
    fn is_void(&self, ledger: &Ledger, (from, to): (i64, i64)) -> bool {
        ledger.has_propagated(self.expired_ms, from) && ledger.has_propagated(self.expired_ms, to)
            || from - ledger.behind_ms > self.max_ms + 1
    }
}

#[derive(Clone, Debug, Default)]
struct Holder {
    at_hand: Single<Act, ()>,
    stage: Stage,
    /// When the operation began, ms.
    began_ms: i64,
    token: Option<Token>,
}

fn wrong(what: String) -> Failure {
    Failure::new(crate::check::ACCESS, what)
}

impl Holder {
    /// The next SASL message.
    fn credentials(&self, act: Act) -> String {
        let Some(token) = self.token.as_ref().filter(|_| act == Act::LogIn) else {
            return format!("\0{BOB}\0secret");
        };
        let password = BASE64_STANDARD.encode(&token.hmac);
        let client = Client::new(Hash::Sha256, &token.id, &password, "nonce").with_token();
        match &self.stage {
            Stage::Final(challenge) => client.prove(challenge).unwrap_or_default().0,
            _ => client.greeting(),
        }
    }

    fn request(&mut self, ctx: &mut ClientContext<'_>, act: Act) -> Ask {
        let hmac = self.token.as_ref().map(|token| token.hmac.clone()).unwrap_or_default();
        match (&self.stage, act) {
            (Stage::Handshake, _) => {
                let mechanism = Str::of(if act == Act::LogIn { "SCRAM-SHA-256" } else { "PLAIN" });
                ctx.ask(&SaslHandshakeRequest { mechanism, ..Default::default() }, 1, 0)
            }
            (Stage::First | Stage::Final(_), _) | (_, Act::LogIn) => {
                let auth_bytes = self.credentials(act).into();
                ctx.ask(&SaslAuthenticateRequest { auth_bytes, ..Default::default() }, 2, 0)
            }
            (_, Act::Create(max_lifetime_ms)) => {
                let request = CreateDelegationTokenRequest {
                    owner_principal_type: None,
                    owner_principal_name: None,
                    max_lifetime_ms,
                    ..Default::default()
                };
                ctx.ask(&request, 3, 0)
            }
            (_, Act::Renew) => {
                let renew_period_ms = *ctx.chance.pick(&[-1, 7_200_000]);
                let request =
                    RenewDelegationTokenRequest { hmac, renew_period_ms, ..Default::default() };
                ctx.ask(&request, 2, 0)
            }
            (_, Act::Describe) => ctx.ask(
                &DescribeDelegationTokenRequest { owners: None, ..Default::default() },
                3,
                0,
            ),
            (_, Act::Expire) => {
                self.token.iter_mut().for_each(|token| token.may_be_expired = true);
                let expiry_time_period_ms = -1;
                let request = ExpireDelegationTokenRequest {
                    hmac,
                    expiry_time_period_ms,
                    ..Default::default()
                };
                ctx.ask(&request, 2, 0)
            }
        }
    }

    /// Fails if the broker's view of the token contradicts what the client was told.
    fn judge(&self, ctx: &ClientContext<'_>, act: Act, is_accepted: bool) -> Result<(), Failure> {
        let (token, within) =
            (self.token.as_ref().expect("it has one"), (self.began_ms, ctx.wall_ms));
        match is_accepted {
            // A listing may show a token whose lifetime is over until it is removed.
            true if act == Act::Describe && token.expired_ms.is_none() => Ok(()),
            true if token.is_void(ctx.ledger, within) => {
                Err(wrong(format!("{act:?} accepted the expired {token:?} at {within:?}")))
            }
            false if token.is_valid(ctx.ledger, within) => {
                Err(wrong(format!("{act:?} refused the valid {token:?} at {within:?}")))
            }
            _ => Ok(()),
        }
    }

    /// The error code of an operation that needs a password login.
    fn on_result(
        &mut self,
        ctx: &mut ClientContext<'_>,
        act: Act,
        asked: &Asked,
        body: &mut Reader,
    ) -> Result<i16, Failure> {
        let version = asked.version;
        let code = match act {
            Act::Create(lifetime_ms) => {
                let made: CreateDelegationTokenResponse = wire::decoded(body, version)?;
                if made.error_code == 0 {
                    self.token = Some(Token {
                        id: made.token_id,
                        hmac: made.hmac,
                        created_ms: ctx.wall_ms,
                        max_ms: made.max_timestamp_ms,
                        safe_ms: self.began_ms + lifetime_ms - 1,
                        may_be_expired: false,
                        expired_ms: None,
                    });
                }
                return Ok(made.error_code);
            }
            Act::Describe => {
                let all: DescribeDelegationTokenResponse = wire::decoded(body, version)?;
                let own = self.token.as_ref().map(|token| &token.id);
                let is_listed = all.tokens.iter().any(|token| Some(&token.token_id) == own);
                if all.error_code == 0 && !is_listed { NOT_FOUND } else { all.error_code }
            }
            Act::Renew => wire::decoded::<RenewDelegationTokenResponse>(body, version)?.error_code,
            _ => wire::decoded::<ExpireDelegationTokenResponse>(body, version)?.error_code,
        };
        if matches!(code, 0 | NOT_FOUND | EXPIRED) && act != Act::Expire {
            self.judge(ctx, act, code == 0)?;
        }
        if let Some(token) = self.token.as_mut().filter(|_| act == Act::Expire && code == 0) {
            token.expired_ms.get_or_insert(ctx.wall_ms);
        }
        Ok(code)
    }
}

impl Load for Holder {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if self.at_hand.begins(ctx) {
            let create = Act::Create(*ctx.chance.pick(&[400, 3_600_000, 3_600_000]));
            let acts: &[Act] = match &self.token {
                None => &[create],
                Some(token) if token.may_be_expired => &[create, Act::LogIn, Act::Describe],
                Some(_) => &[Act::LogIn, Act::LogIn, Act::Renew, Act::Describe, Act::Expire],
            };
            self.began_ms = ctx.wall_ms;
            self.at_hand.want(*ctx.chance.pick(acts));
        }
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let mut ask = self.request(ctx, self.at_hand.due()?);
        self.at_hand.sent(());
        ask.asked.patience = PATIENCE_MS * MS;
        Some(ask)
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        body: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let act = *self.at_hand.asked()?.0;
        self.at_hand.done();
        self.stage = match self.stage {
            Stage::Handshake => {
                wire::decoded::<SaslHandshakeResponse>(body, asked.version)?;
                Stage::First
            }
            Stage::Authenticated => {
                let code = self.on_result(ctx, act, asked, body)?;
                if !matches!(code, NOT_FOUND | EXPIRED) {
                    let outcome = ctx.outcome_at_latest_level(asked, code)?;
                    ctx.ledger.tally.acked += u64::from(outcome == Outcome::Success);
                }
                return Ok(Outcome::Unknown(0));
            }
            _ => {
                let response: SaslAuthenticateResponse = wire::decoded(body, asked.version)?;
                match (act, response.error_code) {
                    (Act::LogIn, 0) if self.stage == Stage::First => {
                        Stage::Final(String::from_utf8_lossy(&response.auth_bytes).into_owned())
                    }
                    (Act::LogIn, code @ (0 | AUTHENTICATION_FAILED)) => {
                        return self.judge(ctx, act, code == 0).map(|()| Outcome::Unknown(0));
                    }
                    (_, 0) => Stage::Authenticated,
                    _ => return Err(wrong(format!("the login for {act:?} got {response:?}"))),
                }
            }
        };
        self.at_hand.want(act);
        Ok(Outcome::Step)
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        self.at_hand.lost(ctx);
        self.stage = Stage::Handshake;
    }

    fn is_finished(&self) -> bool {
        self.at_hand.is_finished()
    }

    fn listener(&self) -> u8 {
        1
    }

    fn settings(&self) -> &'static [(&'static str, &'static str)] {
        SETTINGS
    }
}
