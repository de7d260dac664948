//! What Kafka's keys say of a single listener: its protocol, who gets in, and how he says who he
//! is.

use super::table::ValueError;
use crate::auth::jaas::Login;
use crate::auth::mapping::SubjectRules;
use crate::auth::mechanism::Mechanism;
use crate::auth::token::TokenRules;
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// What a listener speaks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Protocol {
    /// Everything is encrypted.
    pub tls: bool,
    /// Clients say who they are before anything else.
    pub sasl: bool,
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match (self.tls, self.sasl) {
            (false, false) => "PLAINTEXT",
            (true, false) => "SSL",
            (false, true) => "SASL_PLAINTEXT",
            (true, true) => "SASL_SSL",
        })
    }
}

impl Protocol {
    /// Reads Kafka's name of it, in any case.
    pub fn parse(name: &str) -> Option<Protocol> {
        let (tls, sasl) = match &*name.trim().to_uppercase() {
            "PLAINTEXT" => (false, false),
            "SSL" => (true, false),
            "SASL_PLAINTEXT" => (false, true),
            "SASL_SSL" => (true, true),
            _ => return None,
        };
        Some(Protocol { tls, sasl })
    }

    /// What a listener of this name speaks: what the map says of it, or else the name itself. None if
    /// neither is a protocol.
    pub fn of_listener(name: &str, given: &BTreeMap<String, String>) -> Option<Protocol> {
        let map = given.get("listener.security.protocol.map").map_or("", String::as_str);
        let mapped = map.split(',').filter_map(|pair| pair.split_once(':'));
        let mut mapped = mapped.filter(|(of, _)| of.trim().eq_ignore_ascii_case(name));
        Protocol::parse(mapped.next().map_or(name, |(_, protocol)| protocol))
    }
}

/// The name of a key for one listener alone.
pub fn own_key(listener: &str, key: &str) -> String {
    format!("listener.name.{}.{key}", listener.to_lowercase())
}

/// The value of a key for one listener: what was given for it alone, or else for all.
pub fn setting<'a>(
    given: &'a BTreeMap<String, String>,
    listener: &str,
    key: &str,
) -> Option<&'a str> {
    given.get(&own_key(listener, key)).or_else(|| given.get(key)).map(String::as_str)
}

/// The value of a SASL key for one mechanism of a listener; the most specific prefix wins.
fn sasl_setting<'a>(
    given: &'a BTreeMap<String, String>,
    (listener, mechanism): (&str, Mechanism),
    key: &str,
) -> Option<&'a str> {
    let own = own_key(listener, &format!("{}.{key}", mechanism.name().to_lowercase()));
    given.get(&own).map(String::as_str).or_else(|| setting(given, listener, key))
}

/// The value of a TLS key for a listener. `ssl.client.auth` applies to SASL_SSL only with the
/// listener's prefix (KIP-684), so that it can be set for SSL listeners beside it.
pub fn tls_setting<'a>(
    given: &'a BTreeMap<String, String>,
    listener: &str,
    key: &str,
) -> Option<&'a str> {
    let is_sasl = Protocol::of_listener(listener, given).is_some_and(|protocol| protocol.sasl);
    match key {
        "ssl.client.auth" if is_sasl => given.get(&own_key(listener, key)).map(String::as_str),
        _ => setting(given, listener, key),
    }
}

/// A text that is never shown.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(pub(super) String);

impl Secret {
    /// The text, for whoever must know it.
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[hidden]")
    }
}

/// How clients of a listener say who they are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SaslConfig {
    /// `sasl.enabled.mechanisms`, one at least.
    pub mechanisms: Vec<Mechanism>,
    /// Users of the configuration with their passwords. Those of the metadata log are not here.
    pub users: BTreeMap<(Mechanism, String), Secret>,
    /// `connections.max.reauth.ms`: how long a login holds, for mechanisms that have a limit.
    pub reauth_ms: BTreeMap<Mechanism, u64>,
    /// What tokens must say.
    pub tokens: TokenRules,
    /// Where the keys are that sign them; none if no tokens are taken.
    pub keys: Option<KeySource>,
}

/// Where the public keys are that sign tokens, and how often they are wanted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeySource {
    /// `sasl.oauthbearer.jwks.endpoint.url`.
    pub url: String,
    /// `...refresh.ms`.
    pub refresh: Duration,
    /// `...retry.backoff.ms`: after the first failure; twice as long after each further one.
    pub retry: Duration,
    /// `...retry.backoff.max.ms`.
    pub retry_max: Duration,
}

/// A listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenerConfig {
    /// Its name, in capitals.
    pub name: String,
    /// None where nobody is asked who he is.
    pub sasl: Option<SaslConfig>,
    /// `ssl.principal.mapping.rules`: who the owner of a certificate is.
    pub subjects: SubjectRules,
}

impl ListenerConfig {
    /// What was given for a listener.
    pub fn new(name: &str, given: &BTreeMap<String, String>) -> Result<ListenerConfig, ValueError> {
        let speaks = Protocol::of_listener(name, given).unwrap_or_default();
        let sasl = if speaks.sasl { Some(SaslConfig::new(name, given)?) } else { None };
        const RULES: &str = "ssl.principal.mapping.rules";
        // Where there are no certificates, whatever it says has no effect.
        let rules = setting(given, name, RULES).filter(|_| speaks.tls).unwrap_or_default();
        let subjects = SubjectRules::read(rules).map_err(|why| ValueError {
            name: RULES.into(),
            value: rules.into(),
            why,
        })?;
        Ok(ListenerConfig { name: name.to_owned(), sasl, subjects })
    }
}

impl SaslConfig {
    fn new(listener: &str, given: &BTreeMap<String, String>) -> Result<SaslConfig, ValueError> {
        const ENABLED: &str = "sasl.enabled.mechanisms";
        let named = setting(given, listener, ENABLED).unwrap_or("GSSAPI");
        let read = |name: &str| {
            Mechanism::parse(name.trim()).ok_or_else(|| {
                let known = Mechanism::ALL.map(Mechanism::name).join(", ");
                let why = format!("{listener} needs a SASL mechanism: expected {known}");
                ValueError { name: ENABLED.into(), value: name.trim().into(), why }
            })
        };
        let mechanisms = named.split(',').map(read).collect::<Result<Vec<_>, _>>()?;
        let mut users = BTreeMap::new();
        for mechanism in &mechanisms {
            let key = format!("{}.sasl.jaas.config", mechanism.name().to_lowercase());
            let key = own_key(listener, &key);
            let Some(line) = given.get(&key) else { continue };
            let login = Login::read(line).map_err(|error| ValueError {
                name: key,
                value: "[hidden]".into(),
                why: error.to_string(),
            })?;
            let of_line = login.users().map(|(user, password)| {
                ((*mechanism, user.to_owned()), Secret(password.to_owned()))
            });
            users.extend(of_line);
        }
        let reauth_ms = mechanisms.iter().filter_map(|mechanism| {
            let ms = sasl_setting(given, (listener, *mechanism), "connections.max.reauth.ms")?;
            Some((*mechanism, ms.trim().parse().ok().filter(|ms| *ms > 0)?))
        });
        let reauth_ms = reauth_ms.collect();
        let text = |key: &str| {
            let key = format!("sasl.oauthbearer.{key}");
            let value = sasl_setting(given, (listener, Mechanism::Bearer), &key);
            value.map(str::trim).filter(|value| !value.is_empty())
        };
        let audience = text("expected.audience").unwrap_or_default().split(',').map(str::trim);
        let is = |key: &str, value: &str| text(key).is_some_and(|v| v.eq_ignore_ascii_case(value));
        let tokens = TokenRules {
            audience: audience.filter(|name| !name.is_empty()).map(str::to_owned).collect(),
            issuer: text("expected.issuer").map(str::to_owned),
            skew_s: text("clock.skew.seconds").and_then(|s| s.parse().ok()).unwrap_or(30),
            name: text("sub.claim.name").unwrap_or("sub").to_owned(),
            groups: text("groups.claim.name").map(str::to_owned),
            allows_any_audience: is("allow.unverified.audience", "true"),
            needs_issuer: is("allow.unverified.issuer", "false"),
        };
        let time = |key: &str, default_ms| {
            let ms = text(&format!("jwks.endpoint.{key}")).and_then(|ms| ms.parse().ok());
            Duration::from_millis(ms.unwrap_or(default_ms))
        };
        let keys = match text("jwks.endpoint.url") {
            _ if !mechanisms.contains(&Mechanism::Bearer) => None,
            Some(url) => Some(KeySource {
                url: url.to_owned(),
                refresh: time("refresh.ms", 3_600_000),
                retry: time("retry.backoff.ms", 100),
                retry_max: time("retry.backoff.max.ms", 10_000),
            }),
            None => {
                let why = "OAUTHBEARER needs sasl.oauthbearer.jwks.endpoint.url to verify tokens";
                let (name, value) = (ENABLED.into(), named.into());
                return Err(ValueError { name, value, why: why.into() });
            }
        };
        Ok(SaslConfig { mechanisms, users, reauth_ms, tokens, keys })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn given(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect()
    }

    #[test]
    fn a_listener_speaks_what_the_map_says_or_its_name() {
        let given = given(&[("listener.security.protocol.map", "OUT:SASL_SSL, in:ssl")]);
        let speaks = |name: &str| {
            Protocol::of_listener(name, &given).map(|protocol| (protocol.tls, protocol.sasl))
        };
        assert_eq!(speaks("Out"), Some((true, true)));
        assert_eq!(speaks("IN"), Some((true, false)));
        assert_eq!(speaks("SASL_PLAINTEXT"), Some((false, true)));
        assert_eq!(speaks("PLAINTEXT"), Some((false, false)));
        assert_eq!(speaks("HOST"), None);
    }

    #[test]
    fn what_is_said_of_one_listener_wins() {
        let pairs =
            [("ssl.client.auth", "none"), ("listener.name.out.ssl.client.auth", "required")];
        let given = given(&pairs);
        assert_eq!(setting(&given, "OUT", "ssl.client.auth"), Some("required"));
        assert_eq!(setting(&given, "IN", "ssl.client.auth"), Some("none"));
        assert_eq!(setting(&given, "IN", "ssl.keystore.type"), None);
    }

    #[test]
    fn users_are_those_of_the_line_of_their_mechanism() {
        let line = "a.PlainLoginModule required user_alice=\"xyzzy\";";
        let keys = [
            ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-512"),
            ("listener.name.sasl_ssl.plain.sasl.jaas.config", line),
            ("listener.name.other.scram-sha-512.sasl.jaas.config", "nonsense"),
        ];
        let listener = ListenerConfig::new("SASL_SSL", &given(&keys)).unwrap();
        let sasl = listener.sasl.clone().unwrap();
        assert_eq!(sasl.users[&(Mechanism::Plain, "alice".into())].reveal(), "xyzzy");
        assert_eq!((sasl.users.len(), sasl.mechanisms.len()), (1, 2));
        assert!(!format!("{listener:?}").contains("xyzzy"), "a secret is shown");
        assert_eq!(ListenerConfig::new("SSL", &given(&keys)).unwrap().sasl, None);
        let refused = |keys: &[(&str, &str)]| {
            ListenerConfig::new("SASL_PLAINTEXT", &given(keys)).unwrap_err().to_string()
        };
        assert!(refused(&[]).contains("GSSAPI"));
        let rules = given(&[("ssl.principal.mapping.rules", "RULE:(?=x)/y/")]);
        assert!(ListenerConfig::new("SSL", &rules).is_err());
        assert!(ListenerConfig::new("PLAINTEXT", &rules).is_ok());
        let key = "listener.name.sasl_plaintext.plain.sasl.jaas.config";
        let said = refused(&[("sasl.enabled.mechanisms", "PLAIN"), (key, "x user_a=xyzzy;")]);
        assert!(said.contains(key) && !said.contains("xyzzy"), "{said}");
    }
}
