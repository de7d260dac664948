//! The secrets of the configuration that change while a node runs.

use super::mechanism::Mechanism;
use super::scram::{Credential, ITERATIONS_MIN, SALT_BYTES};
use crate::base::ListenerId;
use crate::config::broker::BrokerConfig;
use crate::config::listener::Secret;
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use std::fmt;

/// All JAAS users, and the key of delegation tokens. A recording has none of it, since it stores
/// the outcome of each login.
#[derive(Clone, Default)]
pub struct Renewal {
    pub(super) users: Vec<User>,
    /// `None` keeps the current key.
    pub(super) token_key: Option<Secret>,
}

#[derive(Clone)]
pub(super) struct User {
    pub listener: ListenerId,
    pub mechanism: Mechanism,
    pub name: String,
    pub password: Secret,
    /// For SCRAM.
    pub credential: Option<Credential>,
}

impl fmt::Debug for Renewal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[hidden]")
    }
}

impl Renewal {
    /// The secrets of a configuration. Each SCRAM user takes milliseconds, so call it off the loop.
    pub fn new(config: &BrokerConfig, seed: [u8; 32]) -> Renewal {
        let (mut rng, mut users) = (ChaCha8Rng::from_seed(seed), Vec::new());
        for (listener, n) in config.listeners.iter().zip(0..) {
            for ((mechanism, name), password) in listener.sasl.iter().flat_map(|sasl| &sasl.users) {
                let mut credential = None;
                if let Mechanism::Scram(hash) = *mechanism {
                    let mut salt = [0; SALT_BYTES];
                    rng.fill_bytes(&mut salt);
                    let salted = hash.salted(password.reveal(), &salt, ITERATIONS_MIN);
                    credential = Some(Credential::of_salted(hash, &salted, &salt, ITERATIONS_MIN));
                }
                let (listener, name, password) = (ListenerId(n), name.clone(), password.clone());
                users.push(User { listener, mechanism: *mechanism, name, password, credential });
            }
        }
        Renewal { users, token_key: config.tokens.key.clone() }
    }
}
