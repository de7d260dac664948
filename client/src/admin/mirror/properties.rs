//! The client properties with which the nodes of a cluster connect to a mirror's source.

use crate::client_properties::{self, Properties};
use crate::oauth::settings::{CA_PEM, Grant, PORTABLE, Settings};
use crate::oauth::{TOKEN_ENDPOINT, shown};
use crate::{Security, tls};
use anyhow::{Context, Result, bail, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use oauth2::url::Url;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use sordini_core::auth::accounts::Mechanism;
use sordini_core::base::mirror::CREDENTIALS_BYTES_MAX;
use sordini_core::config::listener::Protocol;
use std::fmt;

const PROTOCOL: &str = "security.protocol";
const SASL: [&str; 2] = ["sasl.mechanism", "sasl.jaas.config"];
const TLS: [&str; 3] =
    ["ssl.cipher.suites", "ssl.enabled.protocols", "ssl.endpoint.identification.algorithm"];
const CHAIN: &str = "ssl.keystore.certificate.chain";
const KEY: &str = "ssl.keystore.key";
const TRUSTED: &str = "ssl.truststore.certificates";

/// TLS and SASL settings that name no file, so that they mean the same on every node.
#[derive(Clone, PartialEq, Eq)]
pub struct SourceProperties(Properties);

/// Omits the values.
impl fmt::Debug for SourceProperties {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl SourceProperties {
    /// Takes the security settings of a client, and reads the key and trust stores that they name.
    pub fn inline(given: &Properties) -> Result<SourceProperties> {
        let given = client_properties::to_java(given, "")?;
        let keys = |key: &str| given.get(key).map(String::as_str);
        let named = keys(PROTOCOL).filter(|name| !name.is_empty()).unwrap_or("PLAINTEXT");
        let protocol = Protocol::parse(named).unwrap_or_default();
        let is_oauth = Security::from_properties(&given)?.mechanism() == Some(Mechanism::Bearer);
        let mut all = Properties::from([(PROTOCOL.to_owned(), named.to_owned())]);
        let kept = SASL.iter().filter(|_| protocol.sasl).chain(TLS.iter().filter(|_| protocol.tls));
        all.extend(kept.filter_map(|key| Some((key.to_string(), keys(key)?.to_owned()))));
        if is_oauth {
            let settings = Settings::read(&given)?;
            token_endpoint(&settings)?;
            let Settings { values, http } = settings;
            all.remove(SASL[1]);
            all.extend(values.into_iter().filter(|(key, _)| PORTABLE.contains(&key.as_str())));
            let trusted = tls::trusted(&|key| http.trust.get(key).map(String::as_str))?;
            all.extend(trusted.map(|trusted| (CA_PEM.into(), chain(&trusted))));
        }
        if protocol.tls {
            all.extend(tls::trusted(&keys)?.map(|trusted| (TRUSTED.into(), chain(&trusted))));
            if let Some(pair) = tls::key_pair(&keys)? {
                all.extend([(CHAIN.into(), chain(&pair.chain)), (KEY.into(), key(&pair.key))]);
            }
        }
        let inlined = SourceProperties(all);
        ensure!(
            inlined.encode().len() <= CREDENTIALS_BYTES_MAX,
            "the stores exceed {CREDENTIALS_BYTES_MAX} bytes as PEM; keep only the source's CA in \
             the truststore"
        );
        Ok(inlined)
    }

    /// Reads the JSON object that a command has carried. No error quotes it.
    pub fn decode(bytes: &[u8]) -> Result<SourceProperties> {
        let all: Option<Properties> = serde_json::from_slice(bytes).ok();
        let all = all.context("expected a JSON object of strings")?;
        for key in all.keys().map(String::as_str) {
            // Whoever may alter the cluster must not get to use the broker's own keys.
            if ![&[PROTOCOL, CHAIN, KEY, TRUSTED][..], &SASL, &TLS, &PORTABLE]
                .concat()
                .contains(&key)
            {
                let key = if client_properties::is_supported(key) { key } else { "a property" };
                bail!("{key} is not allowed; keys and certificates must be given as PEM text");
            }
        }
        if all.contains_key(TOKEN_ENDPOINT) {
            // Its options could name a truststore's file.
            ensure!(!all.contains_key(SASL[1]), "{} is not allowed with OAuth", SASL[1]);
            token_endpoint(&Settings::read(&all)?)?;
        }
        Ok(SourceProperties(all))
    }

    /// Fails if they name an OAuth token endpoint that is not in the comma-separated `allowed`.
    /// Otherwise a remote administrator could have a node send requests anywhere.
    pub fn check_token_endpoint(&self, allowed: &str) -> Result<()> {
        if !self.0.contains_key(TOKEN_ENDPOINT) {
            return Ok(());
        }
        let url = token_endpoint(&Settings::read(&self.0)?)?;
        ensure!(
            allowed.split(',').any(|one| Url::parse(one.trim()).is_ok_and(|one| one == url)),
            "mirrors may not obtain tokens from {}; add it to mirror.oauth.allowed.urls",
            shown(&url)
        );
        Ok(())
    }

    /// As a JSON object.
    pub fn encode(&self) -> Bytes {
        serde_json::to_vec(&self.0).expect("strings").into()
    }

    /// The settings of a connection.
    pub fn security(&self) -> Result<Security> {
        Security::from_properties(&self.0)
    }

    /// Whether they name the CAs to trust. Otherwise each machine trusts its own.
    pub fn has_truststore(&self) -> bool {
        self.0.contains_key(TRUSTED)
    }
}

fn token_endpoint(settings: &Settings) -> Result<Url> {
    let Grant::ClientCredentials(url) = settings.grant()? else {
        bail!(
            "a mirror cannot use a token's file or a person's login; give it an https:// URL in \
             {TOKEN_ENDPOINT}, and a client ID and secret"
        );
    };
    Ok(url)
}

fn pem(label: &str, der: &[u8]) -> String {
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", STANDARD.encode(der))
}

fn chain(certificates: &[CertificateDer<'_>]) -> String {
    certificates.iter().map(|certificate| pem("CERTIFICATE", certificate)).collect()
}

fn key(key: &PrivateKeyDer<'_>) -> String {
    let label = match key {
        PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
        PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
        _ => "PRIVATE KEY",
    };
    pem(label, key.secret_der())
}
