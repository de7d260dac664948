//! Explains why a TLS handshake failed over a certificate.

use super::algorithms::name;
use rustls::{AlertDescription, CertificateError, Error, OtherError};
use std::sync::Arc;
use std::{fmt, io};

/// How to issue a certificate that every TLS library accepts.
pub(super) const REISSUE: &str = "sign its request again: openssl x509 -req -in NAME.csr -CA \
    CA.pem -CAkey CA.key -sha256 -extfile <(echo subjectAltName=DNS:HOST) -out NAME.crt";

/// Cause and remedy. "It" is the other end of the connection.
#[derive(Clone, Debug)]
pub struct CertificateProblem(String);

impl CertificateProblem {
    /// The problem behind a socket error, if it is about a certificate.
    pub fn of(error: &io::Error) -> Option<CertificateProblem> {
        use AlertDescription::{BadCertificate, CertificateExpired, CertificateRequired};
        use AlertDescription::{CertificateUnknown, UnknownCA, UnsupportedCertificate};
        Some(CertificateProblem(match error.get_ref()?.downcast_ref::<Error>()? {
            Error::InvalidCertificate(CertificateError::Other(why)) => why.to_string(),
            Error::InvalidCertificate(CertificateError::UnknownIssuer) => {
                "its certificate is not trusted; add it or its CA to the file in \
                 ssl.truststore.location or ssl.ca.location"
                    .into()
            }
            Error::InvalidCertificate(why) => format!("its certificate is invalid: {why}"),
            Error::AlertReceived(CertificateRequired) => {
                "it requires a client certificate; set ssl.keystore.location".into()
            }
            Error::AlertReceived(CertificateExpired) => {
                "the client certificate has expired or is not valid yet; replace it".into()
            }
            Error::AlertReceived(
                BadCertificate | CertificateUnknown | UnknownCA | UnsupportedCertificate,
            ) => "it rejected the client certificate; its log has the reason".into(),
            _ => return None,
        }))
    }
}

impl fmt::Display for CertificateProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for CertificateProblem {}

/// Rejects the other end's certificate. `why` follows the words "its certificate".
pub(super) fn rejected(why: impl fmt::Display) -> Error {
    let problem = CertificateProblem(format!("its certificate {why}"));
    CertificateError::Other(OtherError(Arc::new(problem))).into()
}

/// Replaces the errors that rustls shows as enum variants or in hexadecimal.
pub(super) fn in_words(error: Error) -> Error {
    use CertificateError::*;
    let Error::InvalidCertificate(cause) = &error else { return error };
    rejected(match cause {
        UnsupportedSignatureAlgorithmContext { signature_algorithm_id: id, .. } => {
            let name = name(id);
            let unless = match name.as_str() {
                "RSA-PSS" => " unless the salt is as long as the SHA-2 hash",
                _ => "",
            };
            format!("chain is signed with {name}, which is not supported{unless}; {REISSUE}")
        }
        UnsupportedSignatureAlgorithmForPublicKeyContext {
            public_key_algorithm_id: id, ..
        } => format!(
            "chain has a key of type {}, which is not supported for that signature; use a CA with \
             an RSA, P-256, P-384, P-521 or Ed25519 key",
            name(id)
        ),
        BadSignature => "chain has a wrong signature: a CA of the same name has another key, or \
                         its RSA key has fewer than 2048 bits"
            .into(),
        BadEncoding => "is malformed".into(),
        // webpki's remaining errors have only names.
        Other(other) if !other.0.is::<CertificateProblem>() => match other.to_string().as_str() {
            "EndEntityUsedAsCa" => "chain has an issuer without basicConstraints=CA:TRUE".into(),
            "PathLenConstraintViolated" => "chain is longer than one of its CAs allows".into(),
            "NameConstraintViolation" => "has a name that its CA's name constraints forbid".into(),
            "UnsupportedCriticalExtension" => "chain has an unknown critical extension".into(),
            "UnsupportedCertVersion" => "chain has an intermediate CA of X.509 version 1".into(),
            other => format!("chain is invalid ({other}); {REISSUE}"),
        },
        _ => return error,
    })
}
