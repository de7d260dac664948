//! TLS and SASL settings, read from Kafka's client properties.

use super::Address;
use super::connection::Connection;
use super::transport::Transport;
use crate::oauth::source::TokenSource;
use crate::{client_properties, tls};
use anyhow::{Context, Result, bail, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use rustls::ClientConfig;
use sordini_core::auth::accounts::Mechanism;
use sordini_core::auth::jaas::Login;
use sordini_core::auth::scram::client::Client;
use sordini_core::auth::token::is_about_token;
use sordini_core::config::listener::Protocol;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::sasl_authenticate::SaslAuthenticateRequest;
use sordini_wire::message::sasl_handshake::SaslHandshakeRequest;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::net::{IpAddr, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// TLS and SASL settings. The default is plaintext without authentication.
#[derive(Clone, Default)]
pub struct Security {
    tls: Option<Arc<ClientConfig>>,
    login: Option<(Mechanism, Credentials)>,
    /// For OAUTHBEARER without fixed credentials.
    tokens: Option<Arc<TokenSource>>,
    caller: Option<IpAddr>,
    /// The user name and the password are those of a delegation token.
    is_delegated: bool,
    /// The value of `bootstrap.servers`, if the properties had one.
    pub brokers: Option<String>,
}

/// What a client proves its identity with.
#[derive(Clone, PartialEq, Eq)]
pub enum Credentials {
    /// For PLAIN and SCRAM.
    Password {
        /// The user name.
        user: String,
        /// The password.
        password: String,
    },
    /// For OAUTHBEARER.
    Token(String),
}

/// The cause of an error if the broker rejected the credentials.
#[derive(Debug)]
pub struct AuthenticationFailed(pub(crate) String);

impl std::fmt::Display for AuthenticationFailed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for AuthenticationFailed {}

/// The first OAUTHBEARER message (RFC 7628).
pub fn bearer_message(token: &str) -> String {
    format!("n,,\x01auth=Bearer {token}\x01\x01")
}

/// Omits the password.
impl std::fmt::Debug for Security {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mechanism = self.mechanism();
        f.debug_struct("Security").field("mechanism", &mechanism).finish_non_exhaustive()
    }
}

impl Security {
    /// SASL with these credentials, over TLS if `tls` is given.
    pub fn sasl(
        tls: Option<Arc<ClientConfig>>,
        mechanism: Mechanism,
        credentials: Credentials,
    ) -> Security {
        Security { tls, login: Some((mechanism, credentials)), ..Security::default() }
    }

    /// Logs in for a caller at another address. Sordini then allows only what its ACLs allow from
    /// both that address and the connection's own. Other brokers ignore it.
    pub fn on_behalf_of(self, caller: IpAddr) -> Security {
        Security { caller: Some(caller), ..self }
    }

    /// A current OAuth token, if the properties name a source of them. It may ask the provider.
    pub fn access_token(&self) -> Result<Option<String>> {
        self.tokens.as_ref().map(|tokens| tokens.token()).transpose()
    }

    /// The TLS settings, if any.
    pub fn tls(&self) -> Option<&Arc<ClientConfig>> {
        self.tls.as_ref()
    }

    /// The SASL mechanism, if any.
    pub fn mechanism(&self) -> Option<Mechanism> {
        let fixed = self.login.as_ref().map(|(mechanism, _)| *mechanism);
        fixed.or(self.tokens.as_ref().map(|_| Mechanism::Bearer))
    }

    /// The SASL credentials, if they are fixed.
    pub fn credentials(&self) -> Option<&Credentials> {
        self.login.as_ref().map(|(_, credentials)| credentials)
    }

    /// Whether it has neither TLS nor SASL.
    pub fn is_plaintext(&self) -> bool {
        self.tls.is_none() && self.mechanism().is_none()
    }

    /// Reads a client properties file. Keys unrelated to security are ignored.
    pub fn read(path: &Path) -> Result<Security> {
        let keys = client_properties::read(path)?;
        Security::from_properties(&keys).with_context(|| format!("in {}", path.display()))
    }

    /// Reads `security.protocol` and the `sasl.*` and `ssl.*` properties, by the names of Java's
    /// client or of librdkafka.
    pub fn from_properties(given: &BTreeMap<String, String>) -> Result<Security> {
        let keys = |key: &str| given.get(key).map(String::as_str).filter(|text| !text.is_empty());
        let named = keys("security.protocol").unwrap_or("PLAINTEXT");
        let protocol = Protocol::parse(named).with_context(|| {
            format!(
                "security.protocol={named}: expected PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL"
            )
        })?;
        let tls = if protocol.tls {
            let given = client_properties::to_java(given, "ssl.")?;
            Some(Arc::new(tls::client(&|key| given.get(key).map(String::as_str))?))
        } else {
            None
        };
        let brokers = client_properties::brokers(given).map(str::to_owned);
        let mut security = Security { tls, brokers, ..Security::default() };
        if protocol.sasl {
            let given = client_properties::to_java(given, "sasl.")?;
            let keys = |key: &str| given.get(key).map(String::as_str).filter(|v| !v.is_empty());
            let named = keys("sasl.mechanism").unwrap_or_default();
            let mechanism = Mechanism::parse(&named.to_uppercase()).with_context(|| {
                let known = Mechanism::ALL.map(Mechanism::name).join(", ");
                match named {
                    "" => format!("sasl.mechanism is not set: expected {known}"),
                    _ => format!("sasl.mechanism={named}: expected {known}"),
                }
            })?;
            if mechanism == Mechanism::Bearer {
                security.tokens = Some(TokenSource::shared(&given)?);
                return Ok(security);
            }
            let line = keys("sasl.jaas.config").context(
                "sasl.jaas.config is missing; set it, or sasl.username and sasl.password",
            )?;
            let login = Login::read(line).context("sasl.jaas.config")?;
            let option = |name: &str| {
                let value = login.options.get(name).map(|value| value.to_string());
                value.with_context(|| format!("sasl.jaas.config has no {name}"))
            };
            let (user, password) = (option("username")?, option("password")?);
            let is_delegated = option("tokenauth").is_ok_and(|is| is.eq_ignore_ascii_case("true"));
            let is_scram = matches!(mechanism, Mechanism::Scram(_));
            ensure!(is_scram || !is_delegated, "tokenauth needs a SCRAM sasl.mechanism");
            security.login = Some((mechanism, Credentials::Password { user, password }));
            security.is_delegated = is_delegated;
        }
        Ok(security)
    }

    /// Wraps a socket in TLS, if configured.
    pub(super) fn link(&self, stream: TcpStream, address: &Address) -> io::Result<Transport> {
        match &self.tls {
            Some(tls) => Transport::encrypted(stream, tls.clone(), &address.host),
            None => Ok(stream.into()),
        }
    }

    /// Authenticates with SASL, if configured.
    pub(super) fn authenticate(&self, connection: &mut Connection) -> Result<()> {
        connection.caller = self.caller;
        if let Some(tokens) = &self.tokens {
            let login = (Mechanism::Bearer, Credentials::Token(tokens.token()?));
            self.log_in(connection, &login).inspect_err(|error| {
                if error.is::<AuthenticationFailed>() {
                    tokens.note_rejection();
                }
            })?;
        } else if let Some(login) = &self.login {
            self.log_in(connection, login)?;
        }
        // A fixed token cannot extend its session.
        if !matches!(self.credentials(), Some(Credentials::Token(_))) {
            connection.plan_renewal(self);
        }
        Ok(())
    }

    fn log_in(
        &self,
        connection: &mut Connection,
        (mechanism, credentials): &(Mechanism, Credentials),
    ) -> Result<()> {
        let request =
            SaslHandshakeRequest { mechanism: mechanism.name().into(), ..Default::default() };
        let response = connection.call(&request)?;
        if response.error_code != 0 {
            let known = response.mechanisms.join(", ");
            bail!(
                "the broker at {} does not accept {}; set sasl.mechanism to one of: {known}",
                connection.address(),
                mechanism.name()
            );
        }
        let (user, password) = match credentials {
            Credentials::Password { user, password } => (user, password),
            Credentials::Token(token) => {
                let extensions =
                    self.tokens.as_ref().map_or("", |tokens| tokens.extensions.as_str());
                return present_token(connection, token, extensions);
            }
        };
        let hash = match mechanism {
            Mechanism::Plain => {
                exchange_token(connection, user, &format!("\0{user}\0{password}"))?;
                return Ok(());
            }
            Mechanism::Scram(hash) => *hash,
            Mechanism::Bearer => bail!("OAUTHBEARER needs a token, not a password"),
        };
        let mut random = [0; 24];
        let source =
            File::open("/dev/urandom").and_then(|mut source| source.read_exact(&mut random));
        source.context("cannot read /dev/urandom")?;
        let nonce = STANDARD.encode(random);
        let client = Client::new(hash, user, password, &nonce);
        let client = if self.is_delegated { client.with_token() } else { client };
        let challenge = exchange_token(connection, user, &client.greeting())?;
        let (proof, expected) = client.prove(&challenge)?;
        let last = exchange_token(connection, user, &proof)?;
        ensure!(
            last == expected,
            "the broker at {} sent an invalid SCRAM server signature; it may be an impostor",
            connection.address()
        );
        Ok(())
    }
}

/// Authenticates with OAUTHBEARER. The broker responds to a valid token with an empty message.
fn present_token(connection: &mut Connection, token: &str, extensions: &str) -> Result<()> {
    let mut message = bearer_message(token);
    message.insert_str(message.len() - 1, extensions);
    if exchange_token(connection, "", &message)?.is_empty() {
        return Ok(());
    }
    // The response to this acknowledgement is an error, which may have the cause.
    let auth_bytes = Bytes::from_static(b"\x01");
    let response = connection.call(&SaslAuthenticateRequest { auth_bytes, ..Default::default() });
    let said = response.ok().and_then(|response| response.error_message).unwrap_or_default();
    let cause = said.split_once(": ").map(|(_, cause)| cause).filter(|why| is_about_token(why));
    let (address, cause) = (connection.address(), cause.unwrap_or("invalid token"));
    bail!(AuthenticationFailed(format!("authentication failed at {address}: {cause}")))
}

/// Exchanges one SASL token.
fn exchange_token(connection: &mut Connection, user: &str, token: &str) -> Result<String> {
    let auth_bytes = Bytes::copy_from_slice(token.as_bytes());
    let request = SaslAuthenticateRequest { auth_bytes, ..Default::default() };
    let response = connection.call(&request)?;
    if response.error_code == ErrorCode::SASL_AUTHENTICATION_FAILED.0 {
        let address = connection.address();
        bail!(AuthenticationFailed(format!(
            "authentication failed at {address}: invalid username or password for user {user}"
        )));
    }
    super::check_code(response.error_code, response.error_message.as_deref(), || {
        "authenticate".into()
    })?;
    let lifetime_ms = u64::try_from(response.session_lifetime_ms).ok().filter(|ms| *ms > 0);
    connection.session_lifetime = lifetime_ms.map(Duration::from_millis);
    Ok(String::from_utf8_lossy(&response.auth_bytes).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(pairs: &[(&str, &str)]) -> String {
        let keys = pairs.iter().map(|(key, value)| (key.to_string(), value.to_string()));
        crate::error_chain(&Security::from_properties(&keys.collect()).unwrap_err())
    }

    #[test]
    fn what_is_missing_is_named_and_passwords_are_not() {
        let sasl = ("security.protocol", "SASL_PLAINTEXT");
        let plain = ("sasl.mechanism", "PLAIN");
        assert!(refused(&[("security.protocol", "TLS")]).contains("expected PLAINTEXT, SSL"));
        assert!(refused(&[sasl]).contains("expected PLAIN, SCRAM"));
        assert!(refused(&[sasl, plain]).contains("sasl.jaas.config is missing"));
        let said = refused(&[sasl, plain, ("sasl.jaas.config", "x required password=xyzzy;")]);
        assert!(said.contains("has no username") && !said.contains("xyzzy"), "{said}");
    }
}
