//! Decides whether a certificate is trusted, and which hosts it names.
//!
//! webpki validates chains by the rules of the public web. Java accepts more, and Kafka's users
//! rely on it: a certificate that is itself in the truststore, one of X.509 version 1 or with
//! CA:TRUE, and a host that is only in the common name. Unlike Java, this module checks the
//! validity period of a certificate in the truststore.

use super::algorithms::{NEW_KEY, SUPPORTED, describe_key, split_key};
use super::problem::{REISSUE, in_words, rejected};
use anyhow::{Context, ensure};
use pkcs8::der::Decode;
use pkcs8::der::asn1::AnyRef;
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, DistinguishedName, Error, RootCertStore};
use std::sync::Arc;
use std::time::Duration;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::oid_registry::OID_X509_EXT_NAME_CONSTRAINTS;
use x509_parser::x509::X509Version;

/// The end of the connection that presents a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Client,
    Server,
}

/// The certificates of a truststore.
#[derive(Debug)]
pub struct Trust {
    entries: Vec<Entry>,
    /// Those that may issue others.
    roots: Arc<RootCertStore>,
    /// Validates clients' chains; `None` without roots.
    clients: Option<Arc<dyn ClientCertVerifier>>,
    /// The issuers that a server names when it asks for a certificate.
    pub hints: Vec<DistinguishedName>,
}

#[derive(Debug)]
struct Entry {
    der: CertificateDer<'static>,
    subject: Vec<u8>,
    key: Vec<u8>,
    is_ca: bool,
    has_name_constraints: bool,
}

impl Trust {
    /// Unreadable certificates are an error, unless `skip_unreadable`.
    pub fn new(
        certificates: Vec<CertificateDer<'static>>,
        skip_unreadable: bool,
        provider: &Arc<CryptoProvider>,
    ) -> anyhow::Result<Trust> {
        let (mut entries, mut roots, mut hints) = (Vec::new(), RootCertStore::empty(), Vec::new());
        for (der, number) in certificates.iter().zip(1..) {
            let usable =
                parse(der).ok().filter(|one| !is_ca(one) || roots.add(der.clone()).is_ok());
            let Some(parsed) = usable else {
                ensure!(skip_unreadable, "certificate {number} of the truststore is malformed");
                continue;
            };
            let hint = if is_ca(&parsed) { parsed.subject() } else { parsed.issuer() };
            hints.push(hint.as_raw().to_vec());
            entries.push(Entry {
                der: der.clone(),
                subject: parsed.subject().as_raw().to_vec(),
                key: parsed.public_key().raw.to_vec(),
                is_ca: is_ca(&parsed),
                has_name_constraints: has_name_constraints(&parsed),
            });
        }
        hints.sort_unstable();
        hints.dedup();
        let roots = Arc::new(roots);
        let builder = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone());
        let clients = (!roots.is_empty()).then(|| builder.build()).transpose();
        let clients = clients.context("the truststore cannot be used")?;
        Ok(Trust { entries, roots, clients, hints: hints.into_iter().map(Into::into).collect() })
    }

    /// Checks everything but host names and the possession of the key.
    pub fn verify(
        &self,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        role: Role,
        now: UnixTime,
    ) -> Result<(), Error> {
        let certificate = parse(der)?;
        check_validity(&certificate, now)?;
        if let (name, false) = describe_key(certificate.public_key()) {
            return Err(rejected(format!("has an unsupported type of key ({name}); {NEW_KEY}")));
        }
        if self.is_pinned(der) {
            return Ok(());
        }
        let verified = if certificate.version() == X509Version::V1 || certificate.is_ca() {
            self.verify_directly(&certificate, intermediates, role)
        } else {
            self.verify_chain(der, intermediates, role, now)
        };
        verified.map_err(|error| match error {
            Error::InvalidCertificate(CertificateError::UnknownIssuer)
                if self.issuers(&certificate).any(|issuer| !issuer.is_ca) =>
            {
                rejected(
                    "is not in the truststore, and its issuer there is not a CA; add the \
                     certificate itself, or give the issuer basicConstraints=CA:TRUE and \
                     keyUsage=keyCertSign",
                )
            }
            other => in_words(other),
        })
    }

    fn is_pinned(&self, der: &CertificateDer<'_>) -> bool {
        self.entries.iter().any(|entry| entry.der == *der)
    }

    /// The entries that have the name of a certificate's issuer.
    fn issuers(&self, certificate: &X509Certificate<'_>) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(|entry| entry.subject == certificate.issuer().as_raw())
    }

    fn verify_chain(
        &self,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        role: Role,
        now: UnixTime,
    ) -> Result<(), Error> {
        if role == Role::Client {
            let clients = self.clients.as_ref().ok_or(CertificateError::UnknownIssuer)?;
            return clients.verify_client_cert(der, intermediates, now).map(drop);
        }
        let (parsed, all) = (ParsedCertificate::try_from(der)?, SUPPORTED.all);
        verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, intermediates, now, all)
    }

    /// Accepts a certificate that webpki would not, if a CA of the truststore has signed it
    /// directly. Longer chains and name constraints are left to webpki alone.
    fn verify_directly(
        &self,
        certificate: &X509Certificate<'_>,
        intermediates: &[CertificateDer<'_>],
        role: Role,
    ) -> Result<(), Error> {
        let mut error = Error::from(CertificateError::UnknownIssuer);
        let indirect = || {
            let kind = if certificate.is_ca() { "has CA:TRUE" } else { "is of X.509 version 1" };
            rejected(format!(
                "{kind}, so it or its direct issuer must be in the truststore, without name \
                 constraints; add one of them, or {REISSUE}"
            ))
        };
        let mut presented = intermediates.iter().filter_map(|der| parse(der).ok());
        if presented.any(|one| !is_self_issued(&one)) {
            error = indirect();
        }
        for issuer in self.issuers(certificate).filter(|issuer| issuer.is_ca) {
            match check_signature(certificate, &issuer.key) {
                Ok(()) if issuer.has_name_constraints => error = indirect(),
                Ok(()) => return check_extensions(certificate, role),
                Err(cause) => error = cause.into(),
            }
        }
        Err(error)
    }

    /// Whether a verified certificate is valid for a host.
    pub fn names(
        &self,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
    ) -> bool {
        if ParsedCertificate::try_from(der).is_ok_and(|der| verify_server_name(&der, host).is_ok())
        {
            return true;
        }
        let (Ok(certificate), ServerName::DnsName(host)) = (parse(der), host) else { return false };
        // webpki applies name constraints only to alternative names.
        let is_constrained = |der| {
            parse(der).is_ok_and(|one| {
                has_name_constraints(&one) || self.issuers(&one).any(|ca| ca.has_name_constraints)
            })
        };
        host_in_subject(&certificate).is_some_and(|name| matches_host(name, host.as_ref()))
            && allows(&certificate, Role::Server)
            && (self.is_pinned(der) || !intermediates.iter().chain([der]).any(is_constrained))
    }
}

/// Parses a certificate that has nothing after it.
pub fn parse<'a>(der: &'a CertificateDer<'_>) -> Result<X509Certificate<'a>, Error> {
    match x509_parser::parse_x509_certificate(der) {
        Ok(([], certificate)) => Ok(certificate),
        _ => Err(rejected("is malformed")),
    }
}

/// Whether it may issue certificates. Otherwise a trusted client could issue one for any user.
fn is_ca(certificate: &X509Certificate<'_>) -> bool {
    let signs =
        || certificate.key_usage().is_ok_and(|u| u.is_some_and(|u| u.value.key_cert_sign()));
    match certificate.basic_constraints() {
        Ok(Some(constraints)) => {
            constraints.value.ca && (signs() || matches!(certificate.key_usage(), Ok(None)))
        }
        Ok(None) => {
            certificate.version() == X509Version::V1 && is_self_issued(certificate) || signs()
        }
        Err(_) => false,
    }
}

fn is_self_issued(certificate: &X509Certificate<'_>) -> bool {
    certificate.subject().as_raw() == certificate.issuer().as_raw()
}

fn has_name_constraints(certificate: &X509Certificate<'_>) -> bool {
    certificate.extensions().iter().any(|one| one.oid == OID_X509_EXT_NAME_CONSTRAINTS)
}

fn check_validity(certificate: &X509Certificate<'_>, time: UnixTime) -> Result<(), Error> {
    let validity = certificate.validity();
    let [not_before, not_after] = [validity.not_before, validity.not_after].map(|limit| {
        UnixTime::since_unix_epoch(Duration::from_secs(limit.timestamp().max(0) as u64))
    });
    if time < not_before {
        return Err(CertificateError::NotValidYetContext { time, not_before }.into());
    }
    if time > not_after {
        return Err(CertificateError::ExpiredContext { time, not_after }.into());
    }
    Ok(())
}

/// Checks that the owner of a DER `SubjectPublicKeyInfo` has signed a certificate.
fn check_signature(certificate: &X509Certificate<'_>, key: &[u8]) -> Result<(), CertificateError> {
    let fields = Vec::<AnyRef<'_>>::from_der(certificate.as_raw()).unwrap_or_default();
    let ([_, id, _], Some((key_id, key))) = (&fields[..], split_key(key)) else {
        return Err(CertificateError::BadEncoding);
    };
    let mut known = SUPPORTED.all.iter().filter(|one| *one.signature_alg_id() == *id.value());
    if known.clone().next().is_none() {
        return Err(CertificateError::UnsupportedSignatureAlgorithmContext {
            signature_algorithm_id: id.value().to_vec(),
            supported_algorithms: Vec::new(),
        });
    }
    let Some(algorithm) = known.find(|one| *one.public_key_alg_id() == *key_id) else {
        return Err(CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext {
            signature_algorithm_id: id.value().to_vec(),
            public_key_algorithm_id: key_id.to_vec(),
        });
    };
    let (signed, signature) = (certificate.tbs_certificate.as_ref(), &certificate.signature_value);
    let verified = algorithm.verify_signature(key, signed, &signature.data);
    verified.map_err(|_| CertificateError::BadSignature)
}

fn check_extensions(certificate: &X509Certificate<'_>, role: Role) -> Result<(), Error> {
    use ParsedExtension::{BasicConstraints, ExtendedKeyUsage, KeyUsage, SubjectAlternativeName};
    let purpose = if role == Role::Client { "client" } else { "server" };
    let unfit = || rejected(format!("has a key usage that excludes {purpose} authentication"));
    for extension in certificate.extensions() {
        match extension.parsed_extension() {
            KeyUsage(usage) if !usage.digital_signature() => return Err(unfit()),
            BasicConstraints(_) | ExtendedKeyUsage(_) | KeyUsage(_) | SubjectAlternativeName(_) => {
            }
            _ if extension.critical => return Err(rejected("has an unknown critical extension")),
            _ => {}
        }
    }
    if allows(certificate, role) { Ok(()) } else { Err(unfit()) }
}

/// Whether the extended key usage, if any, includes a role.
pub fn allows(certificate: &X509Certificate<'_>, role: Role) -> bool {
    certificate.extended_key_usage().is_ok_and(|usage| {
        usage.is_none_or(|usage| match role {
            Role::Client => usage.value.client_auth,
            Role::Server => usage.value.server_auth,
        })
    })
}

/// The most specific common name. As in Java, it counts only if no alternative name is a DNS name.
fn host_in_subject<'a>(certificate: &'a X509Certificate<'_>) -> Option<&'a str> {
    let alternatives = certificate.subject_alternative_name().ok()?;
    let mut alternatives = alternatives.iter().flat_map(|names| &names.value.general_names);
    if alternatives.any(|name| matches!(name, GeneralName::DNSName(_) | GeneralName::Invalid(..))) {
        return None;
    }
    std::str::from_utf8(certificate.subject().iter_common_name().last()?.attr_value().data).ok()
}

/// A leading `*` stands for one label, below a domain of at least two.
fn matches_host(pattern: &str, host: &str) -> bool {
    let host = host.strip_suffix('.').unwrap_or(host);
    match pattern.strip_prefix("*.") {
        Some(domain) => host
            .split_once('.')
            .is_some_and(|(_, rest)| domain.contains('.') && rest.eq_ignore_ascii_case(domain)),
        None => pattern.eq_ignore_ascii_case(host),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_stands_for_exactly_one_label() {
        assert!(matches_host("Kafka-1", "kafka-1.") && matches_host("*.a.test", "k.A.test"));
        for (pattern, host) in [
            ("*.a.test", "a.test"),
            ("*.a.test", "x.k.a.test"),
            ("*.test", "a.test"),
            ("*", "kafka"),
            ("kafka", "kafka.a.test"),
        ] {
            assert!(!matches_host(pattern, host), "{pattern} {host}");
        }
    }
}
