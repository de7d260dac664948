//! Who is known by a password, and the exchange in which somebody proves to be it.
//!
//! Users are in the metadata log, or in the configuration of a listener, so that there can be a
//! first one. A wrong password costs as much time as a name that nobody has, and is answered the
//! same.

use super::confidence::Hidden;
use super::delegation::Token;
pub use super::mechanism::Mechanism;
use super::renewal::{Renewal, User};
use super::scram::{Challenge, Credential, Greeting, Hash, ITERATIONS_MIN, Malformed, SALT_BYTES};
use super::token::{Bearer, Keys, UNKNOWN_KEY};
use crate::base::ListenerId;
use crate::config::broker::BrokerConfig;
use crate::config::listener::{SaslConfig, Secret};
use crate::metadata::Metadata;
use bytes::Bytes;
use hmac::{Hmac, KeyInit, Mac};
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use sha2::Sha256;
use sordini_btree::BTreeMap;
use sordini_log::Wall;
use sordini_wire::primitive::Str;
use subtle::ConstantTimeEq;

/// The stream of a node's chance that is used here and nowhere else.
const STREAM: u64 = 1;
/// Random bytes in the broker's part of an exchange.
const NONCE_BYTES: usize = 24;

/// What somebody who has named a mechanism has said since.
#[derive(Clone, Debug)]
pub enum Exchange {
    /// Nothing.
    New(Mechanism),
    /// Who he is; he is to prove it.
    Challenged(Box<Challenge>),
    /// Something by which nobody is known; he was told so, and has the last word. Why, for the log.
    Failed(&'static str),
}

impl Exchange {
    /// The mechanism that was named.
    pub fn mechanism(&self) -> Mechanism {
        match self {
            Exchange::New(mechanism) => *mechanism,
            Exchange::Challenged(challenge) => Mechanism::Scram(challenge.hash()),
            Exchange::Failed(_) => Mechanism::Bearer,
        }
    }

    /// The name for which this message is the proof, if it has one.
    pub(crate) fn claimed_user(&self, token: &[u8]) -> Option<String> {
        match self {
            Exchange::Challenged(challenge) => Some(challenge.user().to_owned()),
            Exchange::New(Mechanism::Plain) => {
                // In a malformed message, any part could be the password.
                let parts: Vec<&str> = std::str::from_utf8(token).ok()?.split('\0').collect();
                (parts.len() == 3).then(|| parts[1].to_owned())
            }
            _ => None,
        }
    }
}

/// What follows from a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The client is told this, and has to say more.
    More(Hidden),
    /// Like `More`, for a token that was refused because its key is not in the key set.
    UnknownKey(Hidden),
    /// It is this user, who is told this, and until then if that has an end.
    #[allow(missing_docs)] // as above
    Known { user: String, word: Hidden, until: Option<Wall> },
    /// Like `Known`, for the holder of a token with groups.
    #[allow(missing_docs)] // as above
    Member { user: String, groups: Vec<Str>, until: Option<Wall> },
    /// It is nobody; why, for the log.
    Unknown(Str),
}

/// See the module.
#[derive(Clone)]
pub struct Accounts {
    chance: ChaCha8Rng,
    /// Known to this process alone.
    secret: [u8; 32],
    /// Passwords of the configuration, by listener and user, as [`Accounts::seal`] gives them.
    passwords: BTreeMap<(ListenerId, String), [u8; 32]>,
    /// Those that are proved.
    credentials: BTreeMap<(ListenerId, Hash, String), Credential>,
    /// Whose signatures count, by listener.
    keys: BTreeMap<ListenerId, Keys>,
    /// `delegation.token.secret.key`.
    token_key: Option<Secret>,
}

impl std::fmt::Debug for Accounts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let users = (self.passwords.len(), self.credentials.len(), self.chance.get_word_pos());
        f.debug_tuple("Accounts").field(&users).finish()
    }
}

impl Accounts {
    /// Those of the configuration. All chance comes from `seed`.
    pub fn new(config: &BrokerConfig, seed: [u8; 32]) -> Accounts {
        let mut chance = ChaCha8Rng::from_seed(seed);
        chance.set_stream(STREAM);
        let mut secret = [0; 32];
        chance.fill_bytes(&mut secret);
        let (passwords, credentials, keys) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
        let token_key = config.tokens.key.clone();
        let mut accounts = Accounts { chance, secret, passwords, credentials, keys, token_key };
        for (listener, n) in config.listeners.iter().zip(0..) {
            let listener = (ListenerId(n), listener.sasl.iter().flat_map(|sasl| &sasl.users));
            for ((mechanism, user), password) in listener.1 {
                accounts.add(listener.0, *mechanism, user, password.reveal());
            }
        }
        accounts
    }

    fn add(&mut self, listener: ListenerId, mechanism: Mechanism, user: &str, password: &str) {
        match mechanism {
            Mechanism::Plain => {
                let sealed = self.seal(password);
                self.passwords.insert((listener, user.to_owned()), sealed);
            }
            Mechanism::Scram(hash) => {
                let mut salt = [0; SALT_BYTES];
                self.chance.fill_bytes(&mut salt);
                let salted = hash.salted(password, &salt, ITERATIONS_MIN);
                let credential = Credential::of_salted(hash, &salted, &salt, ITERATIONS_MIN);
                self.credentials.insert((listener, hash, user.to_owned()), credential);
            }
            // Only whoever signs tokens has users.
            Mechanism::Bearer => {}
        }
    }

    /// Replaces the users and the token key, here and in the configuration.
    pub(crate) fn renew(&mut self, config: &mut BrokerConfig, renewal: Renewal) {
        let mut credentials = std::mem::take(&mut self.credentials);
        self.passwords = BTreeMap::new();
        for (of, n) in config.listeners.iter_mut().zip(0..) {
            let Some(sasl) = &mut of.sasl else { continue };
            let old = std::mem::take(&mut sasl.users);
            for user in renewal.users.iter().filter(|user| user.listener == ListenerId(n)) {
                let User { listener, mechanism, name, password, credential } = user.clone();
                if let (Mechanism::Scram(hash), Some(new)) = (mechanism, credential) {
                    // A new salt for the same password would fail the logins in progress.
                    let is_same = old.get(&(mechanism, name.clone())) == Some(&password);
                    let key = (listener, hash, name.clone());
                    let kept = credentials.remove(&key).filter(|_| is_same);
                    self.credentials.insert(key, kept.unwrap_or(new));
                } else {
                    self.add(listener, mechanism, &name, password.reveal());
                }
                sasl.users.insert((mechanism, name), password);
            }
        }
        if renewal.token_key.is_some() {
            config.tokens.key.clone_from(&renewal.token_key);
            self.token_key = renewal.token_key;
        }
    }

    /// A password as it is kept and compared: always of the same length.
    fn seal(&self, password: &str) -> [u8; 32] {
        let mut mac = Hmac::<Sha256>::new_from_slice(&self.secret).expect("a key of any length");
        mac.update(password.as_bytes());
        mac.finalize().into_bytes().into()
    }

    /// Whose signatures count on a listener from now on.
    pub fn trust(&mut self, listener: ListenerId, keys: Keys) {
        self.keys.insert(listener, keys);
    }

    /// Whether a user has a password for this mechanism on a listener.
    pub fn has_password(
        &self,
        (listener, mechanism): (ListenerId, Mechanism),
        user: &str,
        metadata: &Metadata,
    ) -> bool {
        match mechanism {
            Mechanism::Plain => self.passwords.contains_key(&(listener, user.to_owned())),
            Mechanism::Scram(hash) => {
                self.credentials.contains_key(&(listener, hash, user.to_owned()))
                    || metadata.credential(user, hash).is_some()
            }
            Mechanism::Bearer => false,
        }
    }

    /// The subject of an OAUTHBEARER message that a listener accepts.
    pub fn bearer(
        &self,
        now: Wall,
        (listener, sasl): (ListenerId, &SaslConfig),
        message: &[u8],
    ) -> Option<Bearer> {
        self.verify_bearer(now, (listener, sasl), message).ok()
    }

    /// The same, or why the listener rejects it.
    pub fn verify_bearer(
        &self,
        now: Wall,
        (listener, sasl): (ListenerId, &SaslConfig),
        message: &[u8],
    ) -> Result<Bearer, &'static str> {
        self.keys.get(&listener).ok_or(NO_KEYS)?.judge(message, &sasl.tokens, now)
    }

    /// Judges what a client has said on a listener.
    pub fn judge(
        &mut self,
        now: Wall,
        (listener, sasl): (ListenerId, &SaslConfig),
        exchange: &mut Exchange,
        token: &[u8],
        metadata: &Metadata,
    ) -> Verdict {
        match exchange {
            Exchange::New(Mechanism::Plain) => self.judge_plain(listener, token),
            Exchange::New(Mechanism::Bearer) => {
                match self.verify_bearer(now, (listener, sasl), token) {
                    Ok(Bearer { user, groups, until }) if !groups.is_empty() => {
                        let groups = groups.iter().map(|group| group.name.clone()).collect();
                        Verdict::Member { user, groups, until: Some(until) }
                    }
                    Ok(Bearer { user, until, .. }) => {
                        Verdict::Known { user, word: Hidden::default(), until: Some(until) }
                    }
                    Err(why) => {
                        *exchange = Exchange::Failed(why);
                        let word = Hidden(Bytes::from_static(INVALID_TOKEN));
                        match why {
                            UNKNOWN_KEY => Verdict::UnknownKey(word),
                            _ => Verdict::More(word),
                        }
                    }
                }
            }
            Exchange::Failed(why) => Verdict::Unknown(Str::of(why)),
            Exchange::New(Mechanism::Scram(hash)) => {
                let hash = *hash;
                let Ok(greeting) = Greeting::read(token) else { return NO_SCRAM };
                let known = match greeting.has_token {
                    true => self.token(metadata, &greeting.user, hash, now).map(|(_, known)| known),
                    false => self.credential(metadata, listener, &greeting.user, hash),
                };
                let known = known.cloned();
                let nobody = || Credential::of_nobody(hash, &self.secret, &greeting.user);
                let credential = known.unwrap_or_else(nobody);
                let mut chance = [0; NONCE_BYTES];
                self.chance.fill_bytes(&mut chance);
                let challenge = Challenge::new(hash, greeting, credential, &chance);
                let word = challenge.message().to_owned();
                *exchange = Exchange::Challenged(Box::new(challenge));
                Verdict::More(word.into())
            }
            Exchange::Challenged(challenge) => match challenge.judge(token) {
                // The token may have been revoked since the challenge.
                Ok(Some(word)) if challenge.has_token() => {
                    match self.token(metadata, challenge.user(), challenge.hash(), now) {
                        Some((token, _)) => Verdict::Known {
                            user: token.owner.name.to_string(),
                            word: word.into(),
                            until: Some(Wall(token.expires_ms)),
                        },
                        None => wrong(challenge.user()),
                    }
                }
                Ok(Some(word)) => {
                    // So may the password.
                    let current =
                        self.credential(metadata, listener, challenge.user(), challenge.hash());
                    if current != Some(challenge.credential()) {
                        return wrong(challenge.user());
                    }
                    let (user, word) = (challenge.user().to_owned(), word.into());
                    Verdict::Known { user, word, until: None }
                }
                Ok(None) => wrong(challenge.user()),
                Err(Malformed) if challenge.repeats_nonce(token) => {
                    Verdict::Unknown(Str::message(&format!(
                        "login as {:?} failed: the client repeats its nonce, as librdkafka before 2.6.1 \
                     does; upgrade it",
                        challenge.user()
                    )))
                }
                Err(Malformed) => NO_SCRAM,
            },
        }
    }

    /// A user's SCRAM credential. The listener's overrides a stored one.
    fn credential<'a>(
        &'a self,
        metadata: &'a Metadata,
        listener: ListenerId,
        user: &str,
        hash: Hash,
    ) -> Option<&'a Credential> {
        let configured = self.credentials.get(&(listener, hash, user.to_owned()));
        configured.or_else(|| metadata.credential(user, hash))
    }

    /// A delegation token that is valid now, and its credential.
    fn token<'a>(
        &self,
        metadata: &'a Metadata,
        id: &str,
        hash: Hash,
        now: Wall,
    ) -> Option<(&'a Token, &'a Credential)> {
        let token = metadata.tokens().get(id)?;
        Some((token, token.login(self.token_key.as_ref()?, hash, now)?))
    }

    fn judge_plain(&self, listener: ListenerId, token: &[u8]) -> Verdict {
        let parts = std::str::from_utf8(token).map(|text| text.split('\0').collect::<Vec<_>>());
        let Ok([authority, user, password]) = parts.as_deref() else {
            return Verdict::Unknown(Str::of("malformed SASL/PLAIN message"));
        };
        let known = self.passwords.get(&(listener, (*user).to_owned()));
        let is_it = self.seal(password).ct_eq(known.unwrap_or(&[0; 32]));
        let speaks_for = authority.is_empty() || authority == user;
        match bool::from(is_it) && known.is_some() && speaks_for && !password.is_empty() {
            true => {
                let (user, word) = ((*user).to_owned(), Hidden::default());
                Verdict::Known { user, word, until: None }
            }
            false => wrong(user),
        }
    }
}

fn wrong(user: &str) -> Verdict {
    let why = format!("login as {user:?} failed: invalid username or password");
    Verdict::Unknown(Str::message(&why))
}

/// What RFC 7628 says to whom nobody knows.
const INVALID_TOKEN: &[u8] = br#"{"status":"invalid_token"}"#;
const NO_KEYS: &str = "no signing keys have been loaded yet (sasl.oauthbearer.jwks.endpoint.url)";
const NO_SCRAM: Verdict = Verdict::Unknown(Str::of("malformed SASL/SCRAM message"));
