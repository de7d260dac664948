//! How far a connection is with saying who it is.

use super::Groups;
use super::accounts::Exchange;
use super::mechanism::Mechanism;
use sordini_log::Mono;
use std::net::IpAddr;

/// See the module.
#[derive(Clone, Debug, Default)]
pub struct Entry {
    /// What is expected next.
    pub stage: Stage,
    /// How it has proved who it is, if it had to.
    pub proof: Option<Proof>,
    /// Whether that was with a delegation token.
    pub has_delegation_token: bool,
    /// The groups in its latest token.
    pub groups: Groups,
    /// The address of the HTTP caller for whom it has logged in.
    pub origin: Option<IpAddr>,
}

/// What is expected of a connection.
#[derive(Clone, Debug, Default)]
pub enum Stage {
    /// Requests of any kind.
    #[default]
    Open,
    /// The name of a mechanism.
    Asked,
    /// Tokens of that mechanism: in requests, or bare as clients from before Kafka 1.0 send them.
    #[allow(missing_docs)] // as above
    Telling { exchange: Exchange, is_bare: bool },
    /// Nothing: it could not say who it is.
    Refused,
}

/// A proof that was accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Proof {
    /// What it was.
    pub mechanism: Mechanism,
    /// When it must be given again; none is never.
    pub until: Option<Mono>,
}

impl Entry {
    /// Of a connection that has to say who it is.
    pub fn guarded() -> Entry {
        Entry { stage: Stage::Asked, ..Entry::default() }
    }

    /// Whether nobody knows yet who it is, though somebody wants to.
    pub fn is_stranger(&self) -> bool {
        self.proof.is_none() && !matches!(self.stage, Stage::Open)
    }
}
