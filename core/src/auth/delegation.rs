//! Delegation tokens (KIP-48): short-lived SCRAM passwords that stand for their owner.
//!
//! A token's password is the HMAC of its ID under `delegation.token.secret.key`. That is never
//! stored, and never sent between nodes. The metadata hold SCRAM credentials whose salt is a hash
//! of the HMAC, which also finds a token by its HMAC and shows whether the key has changed.

use super::Principal;
use super::scram::{Credential, Hash, ITERATIONS_MIN};
use crate::config::listener::Secret;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use sordini_log::Wall;
use subtle::ConstantTimeEq;

/// The broker's keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenSettings {
    /// `delegation.token.secret.key`; without it, tokens are disabled.
    pub key: Option<Secret>,
    /// `delegation.token.expiry.time.ms`: the longest time between renewals.
    pub renewal_ms: i64,
    /// `delegation.token.max.lifetime.ms`.
    pub lifetime_ms: i64,
}

/// What the metadata say of a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Token {
    pub id: String,
    pub owner: Principal,
    /// Who has created it.
    pub requester: Principal,
    pub renewers: Vec<Principal>,
    /// When it was issued, when it expires unless it is renewed, and the limit of renewals; in ms
    /// since 1970.
    pub issued_ms: i64,
    pub expires_ms: i64,
    pub ends_ms: i64,
    /// In the order of [`Hash::ALL`].
    pub credentials: [Credential; 2],
}

/// The HMAC of a token.
pub fn hmac(key: &Secret, id: &str) -> Vec<u8> {
    Hash::Sha512.hmac(key.reveal().as_bytes(), id.as_bytes())
}

/// What is stored of an HMAC.
pub fn fingerprint(hmac: &[u8]) -> Vec<u8> {
    Hash::Sha256.digest(hmac)
}

/// The credential for a login with a token. This takes a millisecond or more.
pub fn credential(hash: Hash, hmac: &[u8]) -> Credential {
    let salt = fingerprint(hmac);
    let salted = hash.salted(&STANDARD.encode(hmac), &salt, ITERATIONS_MIN);
    Credential::of_salted(hash, &salted, &salt, ITERATIONS_MIN)
}

impl Token {
    pub fn has_fingerprint(&self, fingerprint: &[u8]) -> bool {
        self.credentials[0].salt.ct_eq(fingerprint).into()
    }

    pub fn has_expired(&self, now: Wall) -> bool {
        self.expires_ms < now.0
    }

    /// Whether a principal may renew, expire and see it without an ACL.
    pub fn belongs_to(&self, principal: &Principal) -> bool {
        [&self.owner, &self.requester].into_iter().chain(&self.renewers).any(|p| p == principal)
    }

    /// The credential for a login now; none once it has expired or the key has changed.
    pub fn login(&self, key: &Secret, hash: Hash, now: Wall) -> Option<&Credential> {
        let is_valid =
            !self.has_expired(now) && self.has_fingerprint(&fingerprint(&hmac(key, &self.id)));
        is_valid.then(|| &self.credentials[usize::from(hash == Hash::Sha512)])
    }
}
