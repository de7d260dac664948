//! The verifiers that rustls calls during a handshake.

use super::PeerHosts;
use super::algorithms::{SUPPORTED, split_key};
use super::problem::rejected;
use super::trust::{Role, Trust, allows, parse};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{verify_tls12_signature, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use std::sync::PoisonError;

/// Verifies the certificates of servers.
#[derive(Debug)]
pub struct ServerVerifier {
    pub trust: Trust,
    pub checks_host: bool,
}

/// Verifies the certificates of clients.
#[derive(Debug)]
pub struct ClientVerifier {
    pub trust: Trust,
    pub is_required: bool,
    /// On the peer port, who is admitted.
    pub peers: Option<Peers>,
}

/// The certificates that belong to nodes of the cluster.
#[derive(Debug)]
pub struct Peers {
    /// A certificate must name one of these.
    pub hosts: PeerHosts,
    /// A certificate that needs no host name: this node's own, if it does not check hosts.
    pub shared: Option<CertificateDer<'static>>,
}

/// The methods that check that the other end has the certificate's private key.
macro_rules! handshake_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls12(message, certificate, signature).map_err(unproven)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let key = match ParsedCertificate::try_from(certificate) {
                Ok(parsed) => parsed.subject_public_key_info(),
                Err(_) => parse(certificate)?.public_key().raw.to_vec().into(),
            };
            verify_tls13_signature_with_raw_key(message, &key, signature, &SUPPORTED)
                .map_err(unproven)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            SUPPORTED.supported_schemes()
        }
    };
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.trust.verify(certificate, intermediates, Role::Server, now)?;
        if self.checks_host && !self.trust.names(certificate, intermediates, host) {
            let kind = if matches!(host, ServerName::DnsName(_)) { "DNS" } else { "IP" };
            return Err(rejected(format!(
                "is not valid for name {host:?}; connect to a host that it names, or issue it with \
                 subjectAltName={kind}:{host}",
                host = host.to_str()
            )));
        }
        Ok(ServerCertVerified::assertion())
    }

    handshake_signatures!();
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.is_required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.trust.hints
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.trust.verify(certificate, intermediates, Role::Client, now)?;
        if let Some(Peers { hosts, shared }) = &self.peers {
            let hosts = hosts.read().unwrap_or_else(PoisonError::into_inner);
            let mut hosts = hosts.iter().filter_map(|host| ServerName::try_from(&**host).ok());
            // Every node is a server too, so a certificate for clients alone is a user's.
            let is_node = allows(&parse(certificate)?, Role::Server)
                && hosts.any(|host| self.trust.names(certificate, intermediates, &host));
            if !is_node && shared.as_ref().is_none_or(|shared| shared != certificate) {
                return Err(CertificateError::NotValidForName.into());
            }
        }
        Ok(ClientCertVerified::assertion())
    }

    handshake_signatures!();
}

fn verify_tls12(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    if ParsedCertificate::try_from(certificate).is_ok() {
        return verify_tls12_signature(message, certificate, signed, &SUPPORTED);
    }
    // rustls cannot parse X.509 version 1, and takes a bare key only for TLS 1.3.
    let certificate = parse(certificate)?;
    let (id, key) = split_key(certificate.public_key().raw).ok_or(CertificateError::BadEncoding)?;
    let schemes = SUPPORTED.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
    let mut algorithms = schemes.flat_map(|(_, algorithms)| *algorithms);
    let algorithm = algorithms.find(|one| *one.public_key_alg_id() == *id);
    match algorithm.map(|one| one.verify_signature(key, message, signed.signature())) {
        Some(Ok(())) => Ok(HandshakeSignatureValid::assertion()),
        _ => Err(CertificateError::BadSignature.into()),
    }
}

fn unproven(error: Error) -> Error {
    match error {
        Error::InvalidCertificate(_) => {
            rejected("does not match the key that signed the handshake")
        }
        other => other,
    }
}
