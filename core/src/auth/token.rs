//! Tokens that somebody else has signed: OAUTHBEARER (RFC 7628) with JSON Web Tokens (RFC 7519).
//!
//! ```text
//! client: n,,^Aauth=Bearer HEADER.CLAIMS.SIGNATURE^A^A
//! ```
//!
//! A token counts if one of the provider's keys ([`Keys`], RFC 7517) has signed it, if it is for
//! this broker, and as long as it says.

use super::Groups;
use super::scram::unescaped;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::signature::{self, RsaPublicKeyComponents, UnparsedPublicKey};
use serde_json::Value;
use sordini_log::Wall;
use std::fmt;

/// What stands between the parts of a client's message.
const SEPARATOR: char = '\x01';

/// What a token must say to be for this broker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TokenRules {
    /// `sasl.oauthbearer.expected.audience`: a token must name one of these. If there are none,
    /// it must have no audience.
    pub audience: Vec<String>,
    /// `sasl.oauthbearer.expected.issuer`.
    pub issuer: Option<String>,
    /// `sasl.oauthbearer.clock.skew.seconds`.
    pub skew_s: i64,
    /// `sasl.oauthbearer.sub.claim.name`: the claim that names the user.
    pub name: String,
    /// `sasl.oauthbearer.groups.claim.name`.
    pub groups: Option<String>,
    /// `sasl.oauthbearer.allow.unverified.audience`: without expected audiences, any will do.
    pub allows_any_audience: bool,
    /// The opposite of `sasl.oauthbearer.allow.unverified.issuer`.
    pub needs_issuer: bool,
}

/// The public keys of whoever signs tokens.
#[derive(Clone, Default)]
pub struct Keys(Vec<Key>);

#[derive(Clone)]
struct Key {
    id: Option<String>,
    /// The only algorithm that it may be used with, if it names one.
    algorithm: Option<String>,
    shape: Shape,
}

#[derive(Clone)]
enum Shape {
    /// Modulus and exponent.
    Rsa(Vec<u8>, Vec<u8>),
    /// A point on the curve P-256, or P-384.
    P256(Vec<u8>),
    P384(Vec<u8>),
    Ed25519(Vec<u8>),
}

/// Thousands of digits help nobody.
impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ids: Vec<_> = self.0.iter().map(|key| &key.id).collect();
        f.debug_tuple("Keys").field(&ids).finish()
    }
}

/// Whose token it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bearer {
    /// The user.
    pub user: String,
    /// The groups of the user.
    pub groups: Groups,
    /// When it ends.
    pub until: Wall,
}

impl Keys {
    /// Reads a key set. Keys of other kinds, and for other uses, are passed over.
    ///
    /// # Errors
    /// If it is none, or has no key that can be used.
    pub fn read(json: &[u8]) -> Result<Keys, &'static str> {
        let set: Value = serde_json::from_slice(json).map_err(|_| "it is not valid JSON")?;
        let keys = set["keys"].as_array().ok_or("it has no \"keys\" array")?;
        let signs = |key: &&Value| {
            let verifies = |all: &Vec<Value>| all.iter().any(|one| one == "verify");
            (key["use"].is_null() || key["use"] == "sig")
                && (key["key_ops"].is_null() || key["key_ops"].as_array().is_some_and(verifies))
        };
        let read = |key: &Value| {
            // Some providers pad their base64, or use the standard alphabet.
            let bytes = |name| {
                let text = key[name].as_str()?.trim_end_matches('=');
                URL_SAFE_NO_PAD.decode(text.replace('+', "-").replace('/', "_")).ok()
            };
            // Some also add a sign byte to integers or shorten coordinates; ring accepts neither.
            let integer = |name| {
                Some(bytes(name)?.into_iter().skip_while(|byte| *byte == 0).collect::<Vec<u8>>())
            };
            let coordinate = |name, len: usize| {
                let digits = integer(name)?;
                Some([vec![0; len.checked_sub(digits.len())?], digits].concat())
            };
            let point =
                |len| Some([vec![4], coordinate("x", len)?, coordinate("y", len)?].concat());
            let shape = match (key["kty"].as_str()?, key["crv"].as_str()) {
                ("RSA", _) => {
                    let modulus = integer("n").filter(|n| MODULUS_BYTES.contains(&n.len()))?;
                    Shape::Rsa(modulus, integer("e")?)
                }
                ("OKP", Some("Ed25519")) => Shape::Ed25519(bytes("x").filter(|x| x.len() == 32)?),
                ("EC", Some("P-256")) => Shape::P256(point(32)?),
                ("EC", Some("P-384")) => Shape::P384(point(48)?),
                _ => return None,
            };
            let text = |name: &str| key[name].as_str().filter(|text| !text.is_empty());
            let id = key["kid"].as_str().map(str::to_owned);
            Some(Key { id, algorithm: text("alg").map(str::to_owned), shape })
        };
        let keys: Vec<Key> = keys.iter().filter(signs).filter_map(read).collect();
        if keys.is_empty() { Err(NO_USABLE_KEY) } else { Ok(Keys(keys)) }
    }

    /// Judges what a client says.
    ///
    /// # Errors
    /// Why nobody is known by it, for the log.
    pub fn judge(
        &self,
        message: &[u8],
        rules: &TokenRules,
        now: Wall,
    ) -> Result<Bearer, &'static str> {
        let text = std::str::from_utf8(message).map_err(|_| NO_TOKEN)?;
        let (header, fields) = text.split_once(SEPARATOR).ok_or(NO_TOKEN)?;
        let authority = header.strip_prefix("n,").and_then(|rest| rest.strip_suffix(','));
        let authority = match authority.ok_or(NO_TOKEN)? {
            "" => None,
            given => Some(given.strip_prefix("a=").ok_or(NO_TOKEN)?),
        };
        let token = fields.split(SEPARATOR).find_map(|field| field.strip_prefix("auth="));
        let (kind, token) = token.and_then(|token| token.split_once(' ')).ok_or(NO_TOKEN)?;
        if !kind.eq_ignore_ascii_case("bearer") {
            return Err(NO_TOKEN);
        }
        let bearer = self.check(token.trim(), rules, now)?;
        // Some clients do not escape it. The user is the token's subject either way.
        let speaks_for = authority.is_none_or(|named| {
            named == bearer.user || unescaped(named).is_some_and(|named| named == bearer.user)
        });
        if speaks_for {
            Ok(bearer)
        } else {
            Err("the token's subject differs from the authorization ID")
        }
    }

    fn check(&self, token: &str, rules: &TokenRules, now: Wall) -> Result<Bearer, &'static str> {
        let (signed, signature) = token.rsplit_once('.').ok_or(NO_TOKEN)?;
        let (header, claims) = signed.split_once('.').ok_or(NO_TOKEN)?;
        // Of duplicate members the last one counts (RFC 7515, 4; RFC 7519, 4).
        let json = |part: &str| -> Option<Value> {
            serde_json::from_slice(&URL_SAFE_NO_PAD.decode(part).ok()?).ok().map(Value::Object)
        };
        let (header, claims) = json(header).zip(json(claims)).ok_or(NO_TOKEN)?;
        let signature = URL_SAFE_NO_PAD.decode(signature).map_err(|_| NO_TOKEN)?;
        self.verify(&header, signed.as_bytes(), &signature)?;
        let ms = |name: &str| match &claims[name] {
            Value::Null => Ok(None),
            seconds => seconds.as_f64().map(|s| Some((s * 1000.0).ceil() as i64)).ok_or(NO_DATE),
        };
        ms("iat")?;
        let until = ms("exp")?.ok_or("the token has no expiration time (exp)")?;
        let skew = rules.skew_s.saturating_mul(1000);
        if until.saturating_add(skew) <= now.0 {
            return Err("the token has expired");
        }
        if ms("nbf")?.is_some_and(|from| from.saturating_sub(skew) > now.0) {
            return Err("the token is not valid yet (nbf)");
        }
        if rules.issuer.as_deref().is_some_and(|issuer| claims["iss"] != issuer) {
            return Err("the token has the wrong issuer (sasl.oauthbearer.expected.issuer)");
        }
        if rules.needs_issuer && rules.issuer.is_none() {
            return Err("the token cannot be verified without sasl.oauthbearer.expected.issuer");
        }
        let is_for = |name: &String| match &claims["aud"] {
            Value::Array(all) => {
                all.iter().all(Value::is_string) && all.iter().any(|one| one == name)
            }
            one => one == name,
        };
        // RFC 7519, 4.1.3: a recipient that is not among the audiences must refuse the token.
        if rules.audience.is_empty() && !claims["aud"].is_null() && !rules.allows_any_audience {
            return Err(
                "the token has an audience, but sasl.oauthbearer.expected.audience is not set",
            );
        }
        if !rules.audience.is_empty() && !rules.audience.iter().any(is_for) {
            return Err("the token has the wrong audience (sasl.oauthbearer.expected.audience)");
        }
        let user = claims[&rules.name].as_str().filter(|name| !name.is_empty());
        let user = user
            .ok_or("the token has no subject that is a string (sasl.oauthbearer.sub.claim.name)")?;
        if user.len() > SUBJECT_BYTES_MAX {
            return Err("the token has a subject that is too long for a principal");
        }
        let groups = rules.groups.as_ref().map(|claim| Groups::read(&claims, claim)).transpose()?;
        Ok(Bearer { user: user.to_owned(), groups: groups.unwrap_or_default(), until: Wall(until) })
    }

    /// Checks the header and the signature (RFC 7515, 5.2).
    fn verify(&self, header: &Value, signed: &[u8], signature: &[u8]) -> Result<(), &'static str> {
        if header.get("crit").is_some() {
            return Err("the token needs a header extension (crit), and none is supported");
        }
        let algorithm = header["alg"].as_str().ok_or("the token names no algorithm (alg)")?;
        let id = header["kid"].as_str();
        if id.is_none() && !header["kid"].is_null() {
            return Err("the token has a key ID (kid) that is not a string");
        }
        let has_id = |key: &&Key| id.is_none() || key.id.is_none() || key.id.as_deref() == id;
        let mut keys = self.0.iter().filter(has_id).filter(|key| key.allows(algorithm));
        if keys.any(|key| key.shape.has_signed(algorithm, signed, signature)) {
            return Ok(());
        }
        Err(match self.0.iter().find(|key| id.is_some() && key.id.as_deref() == id) {
            None => UNKNOWN_KEY,
            Some(key) if key.allows(algorithm) => "the token has an invalid signature",
            Some(_) => "the token has another algorithm (alg) than its key in the key set",
        })
    }
}

impl Key {
    /// A key that names an algorithm is for no other (RFC 7517, 4.4).
    fn allows(&self, algorithm: &str) -> bool {
        let is_edwards = |name: &str| matches!(name, "EdDSA" | "Ed25519");
        let fits = |own: &str| own == algorithm || (is_edwards(own) && is_edwards(algorithm));
        self.algorithm.as_deref().is_none_or(fits)
    }
}

/// Whether the cause of a failed login concerns only the token, so that its holder may be told.
pub fn is_about_token(why: &str) -> bool {
    why.starts_with("the token")
}

/// The refusal after which the key set should be fetched again.
pub const UNKNOWN_KEY: &str = "the token is signed by a key that is not in the key set";
/// The RSA key sizes that ring verifies.
const MODULUS_BYTES: std::ops::RangeInclusive<usize> = 256..=1024;
const NO_USABLE_KEY: &str =
    "it has no signing key of type RSA (2048 to 8192 bits), P-256, P-384 or Ed25519";
const NO_DATE: &str = "the token has a time (exp, nbf or iat) that is not a number";
/// `User:NAME` must fit into a string of the protocol.
const SUBJECT_BYTES_MAX: usize = i16::MAX as usize - "User:".len();
const NO_TOKEN: &str = "malformed SASL/OAUTHBEARER message";

impl Shape {
    /// Whether this key has signed a message by an algorithm, which must be one of its own kind.
    fn has_signed(&self, algorithm: &str, message: &[u8], signature: &[u8]) -> bool {
        let point = |way, point: &[u8]| {
            UnparsedPublicKey::new(way, point).verify(message, signature).is_ok()
        };
        match (self, algorithm) {
            (Shape::P256(key), "ES256") => point(&signature::ECDSA_P256_SHA256_FIXED, key),
            (Shape::P384(key), "ES384") => point(&signature::ECDSA_P384_SHA384_FIXED, key),
            (Shape::Ed25519(key), "EdDSA" | "Ed25519") => {
                UnparsedPublicKey::new(&signature::ED25519, key).verify(message, signature).is_ok()
            }
            (Shape::Rsa(n, e), _) => {
                let way = match algorithm {
                    "RS256" => &signature::RSA_PKCS1_2048_8192_SHA256,
                    "RS384" => &signature::RSA_PKCS1_2048_8192_SHA384,
                    "RS512" => &signature::RSA_PKCS1_2048_8192_SHA512,
                    "PS256" => &signature::RSA_PSS_2048_8192_SHA256,
                    "PS384" => &signature::RSA_PSS_2048_8192_SHA384,
                    "PS512" => &signature::RSA_PSS_2048_8192_SHA512,
                    _ => return false,
                };
                RsaPublicKeyComponents { n, e }.verify(way, message, signature).is_ok()
            }
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ring::rand::SystemRandom;
    use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
    use serde_json::json;

    /// Somebody who signs tokens.
    struct Provider(EcdsaKeyPair);

    impl Provider {
        fn new() -> Provider {
            let (way, chance) = (&ECDSA_P256_SHA256_FIXED_SIGNING, SystemRandom::new());
            let key = EcdsaKeyPair::generate_pkcs8(way, &chance).unwrap();
            Provider(EcdsaKeyPair::from_pkcs8(way, key.as_ref(), &chance).unwrap())
        }

        fn keys(&self) -> Keys {
            self.keys_with("use", json!("sig")).unwrap()
        }

        fn keys_with(&self, name: &str, value: Value) -> Result<Keys, &'static str> {
            let point = self.0.public_key().as_ref();
            let part = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
            let key = json!({
                "kty": "EC", "crv": "P-256", "kid": "one", name: value,
                "x": part(&point[1..33]), "y": part(&point[33..]),
            });
            let other = json!({"kty": "oct", "k": "c2VjcmV0"});
            Keys::read(json!({"keys": [other, key]}).to_string().as_bytes())
        }

        fn message(&self, header: &dyn fmt::Display, claims: &dyn fmt::Display) -> String {
            let part = |json: &dyn fmt::Display| URL_SAFE_NO_PAD.encode(json.to_string());
            let signed = format!("{}.{}", part(header), part(claims));
            let signature = self.0.sign(&SystemRandom::new(), signed.as_bytes()).unwrap();
            let signature = URL_SAFE_NO_PAD.encode(signature);
            format!("n,,\x01auth=Bearer {signed}.{signature}\x01\x01")
        }
    }

    #[test]
    fn a_token_counts_if_it_was_signed_for_this_broker_and_has_not_ended() {
        let provider = Provider::new();
        let (keys, now) = (provider.keys(), Wall(1_700_000_000_000));
        let rules = TokenRules {
            audience: vec!["kafka".into()],
            issuer: Some("https://id.example".into()),
            skew_s: 30,
            name: "sub".into(),
            groups: Some("aud".into()),
            ..TokenRules::default()
        };
        let header = json!({"alg": "ES256", "kid": "one"});
        let claims = json!({
            "sub": "alice", "iss": "https://id.example", "aud": ["web", "kafka"],
            "exp": 1_700_000_060, "nbf": 1_700_000_000,
        });
        let judge = |message: &str, ms| keys.judge(message.as_bytes(), &rules, Wall(now.0 + ms));
        let good = provider.message(&header, &claims);
        let groups = Groups::new(["kafka", "web"]);
        let bearer = Bearer { user: "alice".into(), groups, until: Wall(1_700_000_060_000) };
        assert_eq!(judge(&good, 0), Ok(bearer.clone()));
        assert_eq!(judge(&good.replacen(",,", ",a=alice,", 1), 89_000), Ok(bearer));
        assert!(judge(&good.replacen(",,", ",a=bob,", 1), 0).is_err());
        assert!(judge(&good, 90_000).is_err(), "it has ended");
        assert!(judge(&good, -31_000).is_err(), "it does not count yet");
        assert!(judge(&Provider::new().message(&header, &claims), 0).is_err(), "another's key");
        for (name, value) in [
            ("sub", json!(null)),
            ("sub", json!("")),
            ("iss", json!("https://other.example")),
            ("aud", json!("web")),
            ("exp", json!(null)),
        ] {
            let mut claims = claims.clone();
            claims[name] = value;
            assert!(judge(&provider.message(&header, &claims), 0).is_err(), "{claims}");
        }
        for header in [json!({"alg": "none"}), json!({"alg": "HS256"}), json!({"alg": "RS256"})] {
            assert!(judge(&provider.message(&header, &claims), 0).is_err(), "{header}");
        }
        let other = ["n,,\x01auth=Bearer a.b.c\x01\x01", "n,,\x01auth=Basic a\x01\x01"];
        for message in ["", "n,,"].into_iter().chain(other) {
            assert!(judge(message, 0).is_err(), "{message}");
        }
    }

    fn rules(audience: &[&str]) -> TokenRules {
        let audience = audience.iter().map(|name| (*name).to_owned()).collect();
        TokenRules { audience, skew_s: 30, name: "sub".into(), ..TokenRules::default() }
    }

    #[test]
    fn a_token_has_an_audience_exactly_if_one_is_expected() {
        let provider = Provider::new();
        for (expected, audience, is_accepted) in [
            (&[][..], json!(null), true),
            (&[], json!("wiki"), false),
            (&[], json!(["wiki"]), false),
            (&[], json!([]), false),
            (&["kafka"], json!(null), false),
            (&["kafka"], json!([]), false),
            (&["kafka", "broker"], json!("broker"), true),
        ] {
            // The extreme times must not overflow.
            let claims = json!({"sub": "alice", "aud": audience, "exp": 1e300, "nbf": -1e300});
            let message = provider.message(&json!({"alg": "ES256"}), &claims);
            let judged = provider.keys().judge(message.as_bytes(), &rules(expected), Wall(0));
            assert_eq!(judged.is_ok(), is_accepted, "{expected:?}, {audience}: {judged:?}");
            let lax = TokenRules { allows_any_audience: true, ..rules(expected) };
            let passes = |rules: &TokenRules| {
                provider.keys().judge(message.as_bytes(), rules, Wall(0)).is_ok()
            };
            assert_eq!(passes(&lax), is_accepted || expected.is_empty());
            assert!(!passes(&TokenRules { needs_issuer: true, ..lax }));
        }
    }

    #[test]
    fn an_unknown_key_is_told_from_a_forged_signature() {
        let keys = Provider::new().keys();
        for (id, is_unknown) in [(json!("one"), false), (json!("two"), true), (json!(null), true)] {
            let header = json!({"alg": "ES256", "kid": id});
            let message = Provider::new().message(&header, &json!({"sub": "alice", "exp": 60}));
            let why = keys.judge(message.as_bytes(), &rules(&[]), Wall(0)).unwrap_err();
            assert_eq!(why == UNKNOWN_KEY, is_unknown, "{id}: {why}");
        }
    }

    #[test]
    fn integers_are_read_whatever_their_padding() {
        let shape = |key: Value| {
            let keys = Keys::read(json!({"keys": [key]}).to_string().as_bytes());
            keys.ok().map(|mut keys| keys.0.remove(0).shape)
        };
        let text = |zeros: usize, len: usize| {
            base64::engine::general_purpose::STANDARD
                .encode([vec![0; zeros], vec![0xfb; len]].concat())
        };
        let rsa = shape(json!({"kty": "RSA", "n": text(1, 256), "e": "AAEAAQ=="}));
        assert!(matches!(rsa, Some(Shape::Rsa(n, e)) if n == [0xfb; 256] && e == [1, 0, 1]));
        assert!(shape(json!({"kty": "RSA", "n": text(128, 128), "e": "AQAB"})).is_none());
        let ec = |x: String| shape(json!({"kty": "EC", "crv": "P-256", "x": x, "y": text(0, 31)}));
        let point = [&[4][..], &[0xfb; 32], &[0], &[0xfb; 31]].concat();
        assert!(matches!(ec(text(1, 32)), Some(Shape::P256(read)) if read == point));
        assert!(ec(text(0, 33)).is_none());
    }

    #[test]
    fn what_is_no_key_set_is_refused() {
        for text in ["", "{}", "{\"keys\":[]}", "{\"keys\":[{\"kty\":\"EC\",\"crv\":\"P-256\"}]}"] {
            assert!(Keys::read(text.as_bytes()).is_err(), "{text}");
        }
    }

    const HEADER: &str = r#"{"alg":"ES256","kid":"one"}"#;
    const CLAIMS: &str = r#"{"sub":"a,b","aud":"kafka","exp":60}"#;

    /// A JSON object with further members.
    fn with(object: &str, members: &str) -> String {
        format!("{},{members}}}", &object[..object.len() - 1])
    }

    #[test]
    fn malformed_headers_and_claims_are_refused() {
        let provider = Provider::new();
        let user = |header: &str, claims: &str| {
            let message = provider.message(&header, &claims);
            let judged = provider.keys().judge(message.as_bytes(), &rules(&["kafka"]), Wall(0));
            judged.map(|bearer| bearer.user)
        };
        assert_eq!(user(&with(HEADER, r#""x":1"#), CLAIMS).as_deref(), Ok("a,b"));
        assert_eq!(user(HEADER, &with(CLAIMS, r#""sub":"last""#)).as_deref(), Ok("last"));
        for members in r#""crit":["x"],"x":1 "crit":[] "crit":null "kid":1 "alg":null"#.split(' ') {
            let why = user(&with(HEADER, members), CLAIMS).unwrap_err();
            assert_ne!(why, UNKNOWN_KEY, "{members}");
        }
        let long = format!(r#""sub":"{}""#, "a".repeat(40_000));
        let wrong = r#""nbf":"0" "nbf":[0] "iat":"0" "iat":true "exp":"60" "aud":["kafka",1]
                       "aud":{"kafka":1} "aud":"Kafka" "sub":1 "sub":["a"] "sub":"\ud800""#;
        for members in wrong.split_whitespace().chain([&*long]) {
            assert!(user(HEADER, &with(CLAIMS, members)).is_err(), "{members}");
        }
        assert_eq!(user(HEADER, &format!("[{CLAIMS}]")), Err(NO_TOKEN));
    }

    #[test]
    fn dates_keep_their_fractions() {
        let provider = Provider::new();
        let message = provider.message(&HEADER, &with(CLAIMS, r#""nbf":10.5,"exp":20.25"#));
        let rules = TokenRules { skew_s: 0, ..rules(&["kafka"]) };
        let until = [10_499, 10_500, 20_249, 20_250].map(|ms| {
            provider.keys().judge(message.as_bytes(), &rules, Wall(ms)).ok().map(|b| b.until.0)
        });
        assert_eq!(until, [None, Some(20_250), Some(20_250), None]);
    }

    #[test]
    fn a_key_serves_only_its_own_algorithm_and_use() {
        let provider = Provider::new();
        let message = provider.message(&HEADER, &CLAIMS);
        for (name, value, is_accepted) in [
            ("alg", json!("ES256"), true),
            ("alg", json!("ECDH-ES"), false),
            ("key_ops", json!(["verify"]), true),
            ("key_ops", json!(["deriveKey"]), false),
            ("use", json!("enc"), false),
            ("use", json!(["enc"]), false),
        ] {
            let judged = provider
                .keys_with(name, value.clone())
                .and_then(|keys| keys.judge(message.as_bytes(), &rules(&["kafka"]), Wall(0)));
            assert_eq!(judged.is_ok(), is_accepted, "{name}: {value}");
        }
    }

    #[test]
    fn the_message_around_a_token_is_read_strictly() {
        let provider = Provider::new();
        let good = provider.message(&HEADER, &CLAIMS);
        for (from, to, is_accepted) in [
            ("n,,", "n,a=a=2Cb,", true),
            ("n,,", "n,a=a=3Db,", false),
            ("n,,", "n,admin,", false),
            ("\x01\x01", "==\x01\x01", false),
            ("\x01\x01", ".\x01\x01", false),
        ] {
            let message = good.replacen(from, to, 1);
            let judged = provider.keys().judge(message.as_bytes(), &rules(&["kafka"]), Wall(0));
            assert_eq!(judged.is_ok(), is_accepted, "{to:?}");
        }
    }
}
