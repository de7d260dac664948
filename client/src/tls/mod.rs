//! Builds rustls configurations from Kafka's `ssl.*` properties.

pub mod store;

use anyhow::{Context, Result, anyhow, bail, ensure};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{NoServerSessionStorage, ParsedCertificate, WebPkiClientVerifier};
use rustls::version::{TLS12, TLS13};
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error};
use rustls::{RootCertStore, ServerConfig, SignatureScheme};
use rustls::{SupportedCipherSuite, SupportedProtocolVersion};
use std::path::Path;
use std::sync::{Arc, PoisonError, RwLock};
use store::KeyPair;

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
    serve(keys, &|provider| match keys("ssl.client.auth").unwrap_or("none") {
        "none" => Ok(None),
        mode => {
            let verifier = WebPkiClientVerifier::builder_with_provider(client_cas(keys)?, provider);
            let verifier = match mode {
                "required" => verifier,
                _ => verifier.allow_unauthenticated(),
            };
            Ok(Some(verifier.build()?))
        }
    })
}

/// The server and client settings for mutual TLS between nodes. A connecting node's certificate
/// must name one of `hosts`.
pub fn peer(keys: &Keys<'_>, hosts: &PeerHosts) -> Result<(ServerSettings, ClientConfig)> {
    let served = serve(keys, &|provider| {
        let verifier = WebPkiClientVerifier::builder_with_provider(client_cas(keys)?, provider);
        Ok(Some(Arc::new(NamedPeerVerifier { signed: verifier.build()?, hosts: hosts.clone() })))
    })?;
    Ok((served, client(keys)?))
}

/// The CAs that sign client certificates.
fn client_cas(keys: &Keys<'_>) -> Result<Arc<RootCertStore>> {
    let roots = trusted(keys)?.context(
        "ssl.truststore.location is missing; set it to the CA certificates that sign the \
         certificates of clients and peers",
    )?;
    Ok(Arc::new(roots))
}

/// The verifier of client certificates; `None` if none is requested.
type Verifier = Option<Arc<dyn ClientCertVerifier>>;

fn serve(
    keys: &Keys<'_>,
    verifier: &dyn Fn(Arc<CryptoProvider>) -> Result<Verifier>,
) -> Result<ServerSettings> {
    let pair = key_pair(keys)?.context(
        "a TLS listener needs a certificate: set ssl.keystore.location to a PEM or PKCS#12 file \
         with the private key and the certificate chain",
    )?;
    let provider = provider(keys)?;
    let versions = versions(keys, &provider)?;
    // A key that cannot be loaded is reported below.
    if let Ok(key) = provider.key_provider.load_private_key(pair.key.clone_key()) {
        let algorithm = key.algorithm();
        let mut suites = provider.cipher_suites.iter().filter(|s| versions.contains(&s.version()));
        ensure!(
            suites.any(|suite| suite.usable_for_signature_algorithm(algorithm)),
            "ssl.cipher.suites has no suite for the certificate's {algorithm:?} key, so no client \
             could connect; add one for that key type, or enable a suite of TLSv1.3"
        );
    }
    let builder = ServerConfig::builder_with_provider(provider.clone());
    let builder = builder.with_protocol_versions(&versions)?;
    let builder = match verifier(provider)? {
        None => builder.with_no_client_auth(),
        Some(verifier) => builder.with_client_cert_verifier(verifier),
    };
    let until = store::until(&pair.chain[0])?;
    let mut config = builder.with_single_cert(pair.chain, pair.key).map_err(|error| {
        anyhow!("the certificate and the private key cannot be used together: {error}")
    })?;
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
    let roots = match trusted(keys)? {
        Some(roots) => roots,
        None => system_cas()?,
    };
    let provider = provider(keys)?;
    let verifier =
        WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider.clone()).build()?;
    let verifier: Arc<dyn ServerCertVerifier> =
        match keys("ssl.endpoint.identification.algorithm").unwrap_or("https").trim() {
            "" => Arc::new(IgnoreHostName(verifier)),
            _ => verifier,
        };
    let builder = ClientConfig::builder_with_provider(provider.clone());
    let builder = builder.with_protocol_versions(&versions(keys, &provider)?)?;
    let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
    match key_pair(keys)? {
        None => Ok(builder.with_no_client_auth()),
        Some(pair) => builder
            .with_client_auth_cert(pair.chain, pair.key)
            .context("the certificate and the private key cannot be used together"),
    }
}

/// Accepts only client certificates that name one of `hosts`.
#[derive(Debug)]
struct NamedPeerVerifier {
    signed: Arc<dyn ClientCertVerifier>,
    hosts: PeerHosts,
}

impl ClientCertVerifier for NamedPeerVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.signed.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = self.signed.verify_client_cert(certificate, intermediates, now)?;
        let parsed = ParsedCertificate::try_from(certificate)?;
        let hosts = self.hosts.read().unwrap_or_else(PoisonError::into_inner);
        let mut names = hosts.iter().filter_map(|host| ServerName::try_from(host.as_str()).ok());
        match names.any(|name| verify_server_name(&parsed, &name).is_ok()) {
            true => Ok(verified),
            false => Err(Error::InvalidCertificate(CertificateError::NotValidForName)),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.signed.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.signed.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.signed.supported_verify_schemes()
    }
}

/// Verifies server certificates except for the host name.
#[derive(Debug)]
struct IgnoreHostName(Arc<WebPkiServerVerifier>);

impl ServerCertVerifier for IgnoreHostName {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        use CertificateError::{NotValidForName, NotValidForNameContext};
        match self.0.verify_server_cert(certificate, intermediates, name, ocsp, now) {
            Err(Error::InvalidCertificate(NotValidForName | NotValidForNameContext { .. })) => {
                Ok(ServerCertVerified::assertion())
            }
            verdict => verdict,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}

/// The path of the system's CA bundle.
pub fn system_truststore() -> Option<std::path::PathBuf> {
    let known = SYSTEM_AUTHORITIES.iter().find(|path| Path::new(path).exists());
    std::env::var_os("SSL_CERT_FILE").map(Into::into).or(known.map(Into::into))
}

/// The CAs that the system trusts.
fn system_cas() -> Result<RootCertStore> {
    let Some(path) = system_truststore() else {
        bail!("no system CA bundle found; set ssl.truststore.location to the CA certificate")
    };
    let mut roots = RootCertStore::empty();
    // System bundles contain old certificates that rustls rejects.
    roots.add_parsable_certificates(store::certificates(&path, "")?);
    Ok(roots)
}

// ring lacks post-quantum key exchange; aws-lc has it, but takes minutes to build.
#[allow(deprecated)]
fn provider(keys: &Keys<'_>) -> Result<Arc<CryptoProvider>> {
    let mut provider = ring::default_provider();
    let named = keys("ssl.cipher.suites").unwrap_or_default();
    let allowed: Vec<&str> = named.split(',').map(str::trim).filter(|n| !n.is_empty()).collect();
    if !allowed.is_empty() {
        let name = |suite: &SupportedCipherSuite| {
            format!("{:?}", suite.suite()).replacen("TLS13_", "TLS_", 1)
        };
        let known = provider.cipher_suites.iter().map(name).collect::<Vec<_>>().join(", ");
        // The list is an upper bound, so suites that rustls lacks (CBC, DHE) may be in it.
        provider.cipher_suites.retain(|suite| allowed.contains(&name(suite).as_str()));
        ensure!(
            !provider.cipher_suites.is_empty(),
            "ssl.cipher.suites={named}: none of them is implemented; add one of {known}"
        );
    }
    Ok(Arc::new(provider))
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
fn key_pair(keys: &Keys<'_>) -> Result<Option<KeyPair>> {
    let pair = read_pair(keys)?;
    let is_old = pair.iter().filter_map(|pair| pair.chain.first()).any(store::is_version_1);
    ensure!(
        !is_old,
        "the certificate in the keystore is of X.509 version 1, and only version 3 is supported; \
         sign its request again with an extension: openssl x509 -req -in NAME.csr -CA CA.pem \
         -CAkey CA.key -extfile <(echo subjectAltName=DNS:HOST) -out NAME.crt"
    );
    Ok(pair)
}

fn read_pair(keys: &Keys<'_>) -> Result<Option<KeyPair>> {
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

/// The configured CAs, if any.
fn trusted(keys: &Keys<'_>) -> Result<Option<RootCertStore>> {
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
    let mut roots = RootCertStore::empty();
    for certificate in certificates {
        roots.add(certificate).context("a certificate in the truststore cannot be used")?;
    }
    Ok(Some(roots))
}
