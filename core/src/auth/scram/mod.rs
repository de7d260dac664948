//! SCRAM (RFC 5802, RFC 7677): who knows a password proves it, and neither side ever says it.
//!
//! ```text
//! client: n,,n=USER,r=NONCE
//! broker: r=NONCE MORE,s=SALT,i=ITERATIONS
//! client: c=biws,r=NONCE MORE,p=PROOF
//! broker: v=SIGNATURE
//! ```
//!
//! The broker keeps a [`Credential`], from which nobody learns the password but by trying. To make
//! one takes thousands of hashes, which is the work of whoever knows the password; to check a proof
//! takes three.

pub mod client;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use sha2::{Digest, Sha256, Sha512};
use std::fmt;
use subtle::ConstantTimeEq;

/// The fewest iterations that a credential may have.
pub const ITERATIONS_MIN: u32 = 4096;

/// The hash function, which a mechanism has in its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Hash {
    /// SCRAM-SHA-256
    Sha256,
    /// SCRAM-SHA-512
    Sha512,
}

impl Hash {
    /// Both.
    pub const ALL: [Hash; 2] = [Hash::Sha256, Hash::Sha512];

    /// The mechanism's name.
    pub fn mechanism(self) -> &'static str {
        match self {
            Hash::Sha256 => "SCRAM-SHA-256",
            Hash::Sha512 => "SCRAM-SHA-512",
        }
    }

    /// Kafka's number of the mechanism.
    pub fn code(self) -> i8 {
        match self {
            Hash::Sha256 => 1,
            Hash::Sha512 => 2,
        }
    }

    /// The mechanism with this number.
    pub fn from_code(code: i8) -> Option<Hash> {
        Hash::ALL.into_iter().find(|hash| hash.code() == code)
    }

    pub(super) fn digest(self, bytes: &[u8]) -> Vec<u8> {
        match self {
            Hash::Sha256 => Sha256::digest(bytes).to_vec(),
            Hash::Sha512 => Sha512::digest(bytes).to_vec(),
        }
    }

    pub(super) fn hmac(self, key: &[u8], bytes: &[u8]) -> Vec<u8> {
        const ANY_KEY: &str = "a key of any length will do";
        match self {
            Hash::Sha256 => {
                let mut mac = Hmac::<Sha256>::new_from_slice(key).expect(ANY_KEY);
                mac.update(bytes);
                mac.finalize().into_bytes().to_vec()
            }
            Hash::Sha512 => {
                let mut mac = Hmac::<Sha512>::new_from_slice(key).expect(ANY_KEY);
                mac.update(bytes);
                mac.finalize().into_bytes().to_vec()
            }
        }
    }

    /// The password as it is proved. This takes a millisecond or more.
    pub fn salted(self, password: &str, salt: &[u8], iterations: u32) -> Vec<u8> {
        let password = password.as_bytes();
        match self {
            Hash::Sha256 => {
                pbkdf2::pbkdf2_hmac_array::<Sha256, 32>(password, salt, iterations).to_vec()
            }
            Hash::Sha512 => {
                pbkdf2::pbkdf2_hmac_array::<Sha512, 64>(password, salt, iterations).to_vec()
            }
        }
    }
}

/// What a broker knows of a password.
#[derive(Clone, PartialEq, Eq)]
pub struct Credential {
    /// What the password was salted with.
    pub salt: Vec<u8>,
    /// How often it was hashed.
    pub iterations: u32,
    /// By this a proof is judged.
    pub stored_key: Vec<u8>,
    /// With this the broker proves that it knows the user.
    pub server_key: Vec<u8>,
}

impl Credential {
    /// Of a password as [`Hash::salted`] gives it.
    pub fn of_salted(hash: Hash, salted: &[u8], salt: &[u8], iterations: u32) -> Credential {
        let client_key = hash.hmac(salted, b"Client Key");
        Credential {
            salt: salt.to_vec(),
            iterations,
            stored_key: hash.digest(&client_key),
            server_key: hash.hmac(salted, b"Server Key"),
        }
    }

    /// Of nobody: it looks like one, is the same for a name each time, and no proof fits it.
    /// `secret` is known to the broker alone.
    pub fn of_nobody(hash: Hash, secret: &[u8], name: &str) -> Credential {
        let mut salt = hash.hmac(secret, name.as_bytes());
        salt.truncate(SALT_BYTES);
        let stored_key = vec![0; hash.digest(&[]).len()];
        Credential { salt, iterations: ITERATIONS_MIN, server_key: stored_key.clone(), stored_key }
    }
}

/// Bytes of a salt, as Kafka's own tools make them.
pub const SALT_BYTES: usize = 26;

/// A log has no use for the rest.
impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credential").field("iterations", &self.iterations).finish_non_exhaustive()
    }
}

/// What a client has said that is no message of SCRAM.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected a SCRAM message (RFC 5802)")]
pub struct Malformed;

/// A client's first message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Greeting {
    /// Who he says he is.
    pub user: String,
    /// Whether `user` is the ID of a delegation token.
    pub has_token: bool,
    /// Chance of the client's.
    nonce: String,
    /// What stands before the rest, and is said again later.
    header: String,
    /// All but that header.
    bare: String,
}

impl Greeting {
    /// Reads it.
    pub fn read(message: &[u8]) -> Result<Greeting, Malformed> {
        let text = std::str::from_utf8(message).map_err(|_| Malformed)?;
        let mut parts = text.splitn(3, ',');
        let (flag, authority) = (parts.next(), parts.next().ok_or(Malformed)?);
        let bare = parts.next().ok_or(Malformed)?;
        // No channel is bound here; whoever could bind one says y.
        if !matches!(flag, Some("n" | "y")) {
            return Err(Malformed);
        }
        let mut fields = bare.split(',');
        let user = fields.next().and_then(|field| field.strip_prefix("n="));
        let user = user.and_then(unescaped).filter(|user| !user.is_empty()).ok_or(Malformed)?;
        let nonce = fields.next().and_then(|field| field.strip_prefix("r=")).ok_or(Malformed)?;
        let speaks_for = match authority {
            "" => true,
            named => {
                named.strip_prefix("a=").and_then(unescaped).is_some_and(|named| named == user)
            }
        };
        if nonce.is_empty() || !speaks_for {
            return Err(Malformed);
        }
        let header = text[..text.len() - bare.len()].to_owned();
        let has_token = fields.any(|field| field.eq_ignore_ascii_case("tokenauth=true"));
        Ok(Greeting { user, has_token, nonce: nonce.to_owned(), header, bare: bare.to_owned() })
    }
}

/// Commas and equals signs of a name are written `=2C` and `=3D`.
pub(super) fn unescaped(name: &str) -> Option<String> {
    let mut parts = name.split('=');
    let mut plain = parts.next()?.to_owned();
    for part in parts {
        let (code, rest) = part.split_at_checked(2)?;
        plain.push(match code {
            "2C" => ',',
            "3D" => '=',
            _ => return None,
        });
        plain += rest;
    }
    (!plain.contains('\0')).then_some(plain)
}

fn escaped(name: &str) -> String {
    name.replace('=', "=3D").replace(',', "=2C")
}

/// An exchange in which the client is to prove that he knows a password.
#[derive(Clone, Debug)]
pub struct Challenge {
    hash: Hash,
    greeting: Greeting,
    credential: Credential,
    nonce: String,
    /// What the broker has said.
    said: String,
}

impl Challenge {
    /// Answers a greeting. `chance` is the broker's, for this exchange alone.
    pub fn new(hash: Hash, greeting: Greeting, credential: Credential, chance: &[u8]) -> Challenge {
        let nonce = format!("{}{}", greeting.nonce, STANDARD.encode(chance));
        let salt = STANDARD.encode(&credential.salt);
        let said = format!("r={nonce},s={salt},i={}", credential.iterations);
        Challenge { hash, greeting, credential, nonce, said }
    }

    /// By which hash function.
    pub fn hash(&self) -> Hash {
        self.hash
    }

    /// What the client is told.
    pub fn message(&self) -> &str {
        &self.said
    }

    /// Whether the client logs in with a delegation token.
    pub fn has_token(&self) -> bool {
        self.greeting.has_token
    }

    /// The credential against which the proof is checked.
    pub(super) fn credential(&self) -> &Credential {
        &self.credential
    }

    /// Who is to prove it.
    pub fn user(&self) -> &str {
        &self.greeting.user
    }

    /// Whether a client's last message has the client's nonce twice.
    pub fn repeats_nonce(&self, message: &[u8]) -> bool {
        let repeated = format!(",r={}{},", self.greeting.nonce, self.nonce);
        std::str::from_utf8(message).is_ok_and(|text| text.contains(&repeated))
    }

    /// Judges the proof: the last word to the client, or none if he does not know the password.
    pub fn judge(&self, message: &[u8]) -> Result<Option<String>, Malformed> {
        let text = std::str::from_utf8(message).map_err(|_| Malformed)?;
        let (said, proof) = text.rsplit_once(",p=").ok_or(Malformed)?;
        let proof = STANDARD.decode(proof).map_err(|_| Malformed)?;
        let expected = format!("c={},r={}", STANDARD.encode(&self.greeting.header), self.nonce);
        if said != expected {
            return Err(Malformed);
        }
        let all = format!("{},{},{said}", self.greeting.bare, self.said);
        let signature = self.hash.hmac(&self.credential.stored_key, all.as_bytes());
        if proof.len() != signature.len() {
            return Err(Malformed);
        }
        let client_key: Vec<u8> = proof.iter().zip(&signature).map(|(a, b)| a ^ b).collect();
        let is_known = self.hash.digest(&client_key).ct_eq(&self.credential.stored_key);
        let answer = self.hash.hmac(&self.credential.server_key, all.as_bytes());
        Ok(bool::from(is_known).then(|| format!("v={}", STANDARD.encode(answer))))
    }
}

#[cfg(test)]
mod tests {
    use super::client::Client;
    use super::*;

    /// The exchange that RFC 7677 prints.
    #[test]
    fn the_example_of_the_standard_holds() {
        let salt = STANDARD.decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap();
        let salted = Hash::Sha256.salted("pencil", &salt, 4096);
        let credential = Credential::of_salted(Hash::Sha256, &salted, &salt, 4096);
        let greeting = Greeting::read(b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO").unwrap();
        let mut challenge = Challenge::new(Hash::Sha256, greeting, credential, b"");
        // The broker's part of the nonce there is no base64.
        challenge.nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0".into();
        challenge.said = format!("r={},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096", challenge.nonce);
        let last =
            format!("c=biws,r={},p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=", challenge.nonce);
        let verdict = challenge.judge(last.as_bytes()).unwrap();
        assert_eq!(verdict.unwrap(), "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
    }

    #[test]
    fn only_who_knows_the_password_is_let_in_and_both_sides_know_it() {
        for hash in Hash::ALL {
            let name = "a=b,c";
            let salted = hash.salted("secret", b"salt", ITERATIONS_MIN);
            let credential = Credential::of_salted(hash, &salted, b"salt", ITERATIONS_MIN);
            let exchange = |password: &str, credential: &Credential| {
                let client = Client::new(hash, name, password, "nonce");
                let greeting = Greeting::read(client.greeting().as_bytes()).unwrap();
                assert_eq!(greeting.user, name);
                let challenge = Challenge::new(hash, greeting, credential.clone(), b"chance");
                let (proof, expected) = client.prove(challenge.message()).unwrap();
                let verdict = challenge.judge(proof.as_bytes()).unwrap();
                verdict.map(|said| assert_eq!(said, expected))
            };
            assert!(exchange("secret", &credential).is_some());
            assert!(exchange("Secret", &credential).is_none());
            let nobody = Credential::of_nobody(hash, b"key", name);
            assert!(exchange("secret", &nobody).is_none());
            assert_eq!(nobody, Credential::of_nobody(hash, b"key", name));
        }
    }

    #[test]
    fn what_is_no_scram_is_refused() {
        let bad: [&[u8]; 9] = [
            b"",
            b"n,,",
            b"n,,r=x,n=a",
            b"n,,n=a,r=",
            b"n,,n=,r=x",
            b"n,,n=a=b,r=x",
            b"n,a=other,n=a,r=x",
            b"p=tls-unique,,n=a,r=x",
            b"n,,n=\xff,r=x",
        ];
        for message in bad {
            assert_eq!(Greeting::read(message), Err(Malformed), "{message:?}");
        }
        assert!(Greeting::read(b"y,a=a,n=a,r=x,tokenauth=true").is_ok());
        let greeting = Greeting::read(b"n,,n=a,r=x").unwrap();
        let credential = Credential::of_nobody(Hash::Sha256, b"key", "a");
        let challenge = Challenge::new(Hash::Sha256, greeting, credential, b"y");
        for message in ["", "c=biws,r=x,p=AAAA", "c=biws,r=xeQ==", "c=biws,r=xeQ==,p=AAAA"] {
            assert_eq!(challenge.judge(message.as_bytes()), Err(Malformed), "{message}");
        }
    }

    #[test]
    fn a_name_has_one_spelling() {
        assert_eq!(unescaped("=3D2C=2C=3D3D").as_deref(), Some("=2C,=3D"));
        for name in ["a\0b", "a=", "a=2", "a=2c", "a==2C", "a=€"] {
            assert_eq!(unescaped(name), None, "{name:?}");
        }
    }
}
