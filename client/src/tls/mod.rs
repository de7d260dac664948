//! Builds rustls configurations from Kafka's `ssl.*` properties.

mod algorithms;
mod encrypted;
mod jks;
mod problem;
mod signing;
pub mod store;
mod trust;
mod verifiers;

use anyhow::{Context, Result, ensure};
pub use problem::CertificateProblem;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::NoServerSessionStorage;
use rustls::sign::SingleCertAndKey;
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, ServerConfig, SupportedCipherSuite, SupportedProtocolVersion};
use std::path::Path;
use std::sync::{Arc, RwLock};
use store::KeyPair;
use trust::{Role, Trust};
use verifiers::{ClientVerifier, Peers, ServerVerifier};

/// Looks up the value of a property.
pub type Keys<'a> = dyn Fn(&str) -> Option<&'a str> + 'a;

/// The hosts of a cluster's nodes, which change while a node runs.
pub type PeerHosts = Arc<RwLock<Vec<String>>>;

/// The TLS settings of a listener.
pub struct ServerSettings {
    /// The rustls configuration.
    pub config: ServerConfig,
    /// Expiry of the certificate, in seconds since the Unix epoch.
    pub until: i64,
}

/// The TLS settings of a client listener.
pub fn server(keys: &Keys<'_>) -> Result<ServerSettings> {
    serve(keys, None)
}

/// The server and client settings for mutual TLS between nodes. A connecting node's certificate
/// must name one of `hosts`.
pub fn peer(keys: &Keys<'_>, hosts: &PeerHosts) -> Result<(ServerSettings, ClientConfig)> {
    Ok((serve(keys, Some(hosts))?, client(keys)?))
}

/// Checks that a peer with the same truststore would trust this keystore, as a server and as a
/// client. Host names are not checked.
pub fn verify_own(keys: &Keys<'_>) -> Result<()> {
    let own = signing::certified(key_pair(keys)?.context("ssl.keystore.location is missing")?)?;
    let trusted = trusted(keys)?.context("ssl.truststore.location is missing")?;
    let trust = Trust::new(trusted, false, &provider(keys)?)?;
    for role in [Role::Server, Role::Client] {
        if let Err(error) = trust.verify(&own.cert[0], &own.cert[1..], role, UnixTime::now()) {
            let error = std::io::Error::other(error);
            return Err(CertificateProblem::of(&error).map_or(error.into(), anyhow::Error::new));
        }
    }
    Ok(())
}

fn serve(keys: &Keys<'_>, hosts: Option<&PeerHosts>) -> Result<ServerSettings> {
    let pair = key_pair(keys)?.context(
        "a TLS listener needs a certificate: set ssl.keystore.location to a PEM, PKCS#12 or JKS \
         file with the private key and the certificate chain",
    )?;
    let own = signing::certified(pair)?;
    let provider = provider(keys)?;
    let versions = versions(keys, &provider)?;
    let algorithm = own.key.algorithm();
    let mut suites = provider.cipher_suites.iter().filter(|s| versions.contains(&s.version()));
    ensure!(
        suites.any(|suite| suite.usable_for_signature_algorithm(algorithm)),
        "ssl.cipher.suites has no suite for the certificate's {algorithm:?} key, so no client \
         could connect; add one for that key type, or enable a suite of TLSv1.3"
    );
    let builder = ServerConfig::builder_with_provider(provider.clone());
    let builder = builder.with_protocol_versions(&versions)?;
    let mode = if hosts.is_some() { "required" } else { keys("ssl.client.auth").unwrap_or("none") };
    let builder = if mode.eq_ignore_ascii_case("none") {
        builder.with_no_client_auth()
    } else {
        let trusted = trusted(keys)?.context(
            "ssl.truststore.location is missing; set it to the CA certificates that sign the \
             certificates of clients and peers",
        )?;
        let shared = (!checks_host(keys)).then(|| own.cert[0].clone());
        builder.with_client_cert_verifier(Arc::new(ClientVerifier {
            trust: Trust::new(trusted, false, &provider)?,
            is_required: !mode.eq_ignore_ascii_case("requested"),
            peers: hosts.map(|hosts| Peers { hosts: hosts.clone(), shared }),
        }))
    };
    let until = store::until(&own.cert[0])?;
    let mut config = builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(own)));
    // No session resumption: connections are long-lived, and each must present its certificate.
    config.send_tls13_tickets = 0;
    config.session_storage = Arc::new(NoServerSessionStorage {});
    Ok(ServerSettings { config, until })
}

/// Common locations of the system's CA bundle.
const SYSTEM_AUTHORITIES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/cert.pem",
    "/etc/ssl/ca-bundle.pem",
];

/// The TLS settings of a client.
pub fn client(keys: &Keys<'_>) -> Result<ClientConfig> {
    let provider = provider(keys)?;
    let trust = match trusted(keys)? {
        Some(trusted) => Trust::new(trusted, false, &provider)?,
        // System bundles contain old certificates that rustls rejects.
        None => Trust::new(system_cas()?, true, &provider)?,
    };
    let verifier = Arc::new(ServerVerifier { trust, checks_host: checks_host(keys) });
    let builder = ClientConfig::builder_with_provider(provider.clone());
    let builder = builder.with_protocol_versions(&versions(keys, &provider)?)?;
    let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
    Ok(match key_pair(keys)?.map(signing::certified).transpose()? {
        None => builder.with_no_client_auth(),
        Some(own) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own))),
    })
}

fn checks_host(keys: &Keys<'_>) -> bool {
    keys("ssl.endpoint.identification.algorithm").is_none_or(|name| !name.trim().is_empty())
}

/// The path of the system's CA bundle.
pub fn system_truststore() -> Option<std::path::PathBuf> {
    let known = SYSTEM_AUTHORITIES.iter().find(|path| Path::new(path).exists());
    std::env::var_os("SSL_CERT_FILE").map(Into::into).or(known.map(Into::into))
}

/// The CAs that the system trusts.
fn system_cas() -> Result<Vec<CertificateDer<'static>>> {
    let path = system_truststore().context(
        "no system CA bundle found; install ca-certificates, or set ssl.truststore.location or \
         SSL_CERT_FILE to the CA certificate",
    )?;
    store::certificates(&path, "")
}

// ring lacks post-quantum key exchange; aws-lc has it, but takes minutes to build.
#[allow(deprecated)]
fn provider(keys: &Keys<'_>) -> Result<Arc<CryptoProvider>> {
    let mut provider = ring::default_provider();
    provider.signature_verification_algorithms = *algorithms::SUPPORTED;
    let named = keys("ssl.cipher.suites").unwrap_or_default();
    let allowed: Vec<&str> =
        named.split([',', ':']).map(str::trim).filter(|n| !n.is_empty()).collect();
    if !allowed.is_empty() {
        let name = |suite: &SupportedCipherSuite| {
            format!("{:?}", suite.suite()).replacen("TLS13_", "TLS_", 1)
        };
        let known = provider.cipher_suites.iter().map(name).collect::<Vec<_>>().join(", ");
        // The list is an upper bound, so suites that rustls lacks (CBC, DHE) may be in it.
        provider.cipher_suites.retain(|suite| {
            let name = name(suite);
            allowed.contains(&name.as_str()) || allowed.contains(&openssl_name(&name).as_str())
        });
        ensure!(
            !provider.cipher_suites.is_empty(),
            "ssl.cipher.suites={named}: none of them is implemented; add one of {known}"
        );
    }
    Ok(Arc::new(provider))
}

/// The name of a TLS 1.2 cipher suite in OpenSSL, which librdkafka's files use.
fn openssl_name(name: &str) -> String {
    let name = name.trim_start_matches("TLS_").replace("_WITH", "").replace("AES_", "AES");
    name.replace("POLY1305_SHA256", "POLY1305").replace('_', "-")
}

/// The enabled versions for which a cipher suite is left.
fn versions(
    keys: &Keys<'_>,
    provider: &CryptoProvider,
) -> Result<Vec<&'static SupportedProtocolVersion>> {
    let named = keys("ssl.enabled.protocols").unwrap_or("TLSv1.2,TLSv1.3");
    let known = [("TLSv1.2", &TLS12), ("TLSv1.3", &TLS13)];
    let is_named = |name: &str| named.split(',').any(|version| version.trim() == name);
    let all = known.into_iter().filter(|(name, _)| is_named(name)).map(|(_, version)| version);
    let mut all: Vec<_> = all.collect();
    ensure!(!all.is_empty(), "ssl.enabled.protocols={named}: expected TLSv1.2, TLSv1.3 or both");
    all.retain(|version| provider.cipher_suites.iter().any(|suite| suite.version() == *version));
    ensure!(!all.is_empty(), "ssl.cipher.suites has no suite of {named}; add one");
    Ok(all)
}

/// The configured private key and certificate chain, if any.
pub(crate) fn key_pair(keys: &Keys<'_>) -> Result<Option<KeyPair>> {
    let password = keys("ssl.keystore.password").unwrap_or_default();
    let key_password = keys("ssl.key.password").unwrap_or(password);
    let some = |key| keys(key).filter(|text| !text.is_empty());
    if let Some(path) = some("ssl.keystore.location") {
        return store::key_pair(Path::new(path), password, key_password).map(Some);
    }
    let Some(chain) = some("ssl.keystore.certificate.chain") else { return Ok(None) };
    let key = some("ssl.keystore.key").context("ssl.keystore.certificate.chain needs a key")?;
    let pair = store::pem_pair(chain, key, key_password);
    pair.context("in ssl.keystore.certificate.chain and ssl.keystore.key").map(Some)
}

/// The certificates of the configured truststore, if any.
pub(crate) fn trusted(keys: &Keys<'_>) -> Result<Option<Vec<CertificateDer<'static>>>> {
    let password = keys("ssl.truststore.password").unwrap_or_default();
    let some = |key| keys(key).filter(|text| !text.is_empty());
    let certificates = match (some("ssl.truststore.location"), some("ssl.truststore.certificates"))
    {
        (Some(path), _) => store::certificates(Path::new(path), password)?,
        (None, Some(text)) => {
            store::pem_certificates(text).context("in ssl.truststore.certificates")?
        }
        (None, None) => return Ok(None),
    };
    Ok(Some(certificates))
}
