//! The client's side of SCRAM: for the program's own commands, and for those who test brokers.

use super::{Hash, Malformed, escaped};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// Somebody who knows a password.
#[derive(Clone)]
pub struct Client<'a> {
    hash: Hash,
    user: &'a str,
    password: &'a str,
    /// Chance, without commas.
    nonce: &'a str,
    extension: &'static str,
}

impl<'a> Client<'a> {
    /// With chance for this exchange alone.
    pub fn new(hash: Hash, user: &'a str, password: &'a str, nonce: &'a str) -> Client<'a> {
        Client { hash, user, password, nonce, extension: "" }
    }

    /// The user is the ID of a delegation token, and the password its HMAC in base64.
    pub fn with_token(self) -> Client<'a> {
        Client { extension: ",tokenauth=true", ..self }
    }

    /// The first message.
    pub fn greeting(&self) -> String {
        format!("n,,{}", self.bare())
    }

    fn bare(&self) -> String {
        format!("n={},r={}{}", escaped(self.user), self.nonce, self.extension)
    }

    /// The last message, and what a broker answers that knows the user.
    pub fn prove(&self, challenge: &str) -> Result<(String, String), Malformed> {
        let mut fields = challenge.split(',');
        let mut field =
            |name| fields.next().and_then(|f: &str| f.strip_prefix(name)).ok_or(Malformed);
        let (nonce, salt) = (field("r=")?, STANDARD.decode(field("s=")?).map_err(|_| Malformed)?);
        let iterations = field("i=")?.parse().map_err(|_| Malformed)?;
        if !nonce.starts_with(self.nonce) {
            return Err(Malformed);
        }
        let salted = self.hash.salted(self.password, &salt, iterations);
        let client_key = self.hash.hmac(&salted, b"Client Key");
        let last = format!("c=biws,r={nonce}");
        let all = format!("{},{challenge},{last}", self.bare());
        let signature = self.hash.hmac(&self.hash.digest(&client_key), all.as_bytes());
        let proof: Vec<u8> = client_key.iter().zip(&signature).map(|(a, b)| a ^ b).collect();
        let expected = self.hash.hmac(&self.hash.hmac(&salted, b"Server Key"), all.as_bytes());
        let proof = format!("{last},p={}", STANDARD.encode(proof));
        Ok((proof, format!("v={}", STANDARD.encode(expected))))
    }
}
