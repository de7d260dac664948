//! Turns a key pair into the signing key of a TLS endpoint.

use super::algorithms::{NEW_KEY, describe_key};
use super::store::KeyPair;
use anyhow::{Context, Result, bail, ensure};
use p521::ecdsa::signature::Signer as _;
use pkcs8::{DecodePrivateKey, EncodePrivateKey, EncodePublicKey};
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::{PrivateKeyDer, SubjectPublicKeyInfoDer};
use rustls::sign::{CertifiedKey, Signer, SigningKey};
use rustls::{Error, SignatureAlgorithm, SignatureScheme};
use std::sync::Arc;

/// Loads the private key, and checks that it belongs to the first certificate.
pub fn certified(KeyPair { chain, key }: KeyPair) -> Result<CertifiedKey> {
    let first = chain.first().context("the keystore has no certificate for its private key")?;
    let (_, first) = x509_parser::parse_x509_certificate(first)
        .context("the certificate in the keystore cannot be read")?;
    let Some(key) = load(&key) else {
        let (name, _) = describe_key(first.public_key());
        bail!("the private key is damaged, or its type ({name}) is not supported; {NEW_KEY}");
    };
    ensure!(
        key.public_key().is_none_or(|public| *public == *first.public_key().raw),
        "the certificate and the private key cannot be used together: the key belongs to another \
         certificate, or its certificate is not the first of the chain"
    );
    Ok(CertifiedKey::new(chain, key))
}

fn load(key: &PrivateKeyDer<'_>) -> Option<Arc<dyn SigningKey>> {
    if let Ok(key) = any_supported_type(key) {
        return Some(key);
    }
    let der = key.secret_der();
    macro_rules! secret {
        ($curve:ident) => {
            match key {
                PrivateKeyDer::Sec1(_) => $curve::SecretKey::from_sec1_der(der).ok(),
                _ => $curve::SecretKey::from_pkcs8_der(der).ok(),
            }
        };
    }
    // Java omits the public key, which ring requires. Encoding the key again adds it.
    let encoded = secret!(p256).map(|key| key.to_pkcs8_der());
    if let Some(encoded) = encoded.or_else(|| secret!(p384).map(|key| key.to_pkcs8_der())) {
        return any_supported_type(&PrivateKeyDer::Pkcs8(encoded.ok()?.as_bytes().into())).ok();
    }
    let secret = secret!(p521)?;
    let public = secret.public_key().to_public_key_der().ok()?.into_vec();
    Some(Arc::new(P521Key { key: secret.into(), public }))
}

#[derive(Clone, Debug)]
struct P521Key {
    key: p521::ecdsa::SigningKey,
    public: Vec<u8>,
}

impl SigningKey for P521Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        offered.contains(&self.scheme()).then(|| Box::new(self.clone()) as _)
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        Some(self.public[..].into())
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for P521Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let signed: Result<p521::ecdsa::Signature, _> = self.key.try_sign(message);
        let signature = signed.map_err(|_| Error::General("cannot sign with P-521".into()))?;
        Ok(signature.to_der().as_bytes().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        SignatureScheme::ECDSA_NISTP521_SHA512
    }
}
