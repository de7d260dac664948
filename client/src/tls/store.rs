//! Reads keystores and truststores in PEM or PKCS#12 format.
//!
//! The format is detected from the content, so `ssl.keystore.type` need not be right. A JKS file is
//! rejected with the command that converts it.

use anyhow::{Context, Result, anyhow, bail, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use p12_keystore::{KeyStore, Pkcs12Archive, Pkcs12ImportPolicy};
use pkcs8::EncryptedPrivateKeyInfoRef;
use rustls::pki_types::{
    CertificateDer, PrivateKeyDer, PrivatePkcs1KeyDer, PrivatePkcs8KeyDer, PrivateSec1KeyDer,
};
use std::fs::File;
use std::io::Read;
use std::path::Path;

/// The largest store accepted.
const BYTES_MAX: u64 = 16 << 20;

/// A private key and its certificate chain.
#[derive(Debug)]
pub struct KeyPair {
    /// The chain, leaf first.
    pub chain: Vec<CertificateDer<'static>>,
    /// The private key.
    pub key: PrivateKeyDer<'static>,
}

/// The content of a store, by format.
enum Store {
    Pem(String),
    Pkcs12(Vec<u8>),
}

fn open(path: &Path) -> Result<Store> {
    let shown = path.display();
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(BYTES_MAX + 1).read_to_end(&mut bytes));
    read.with_context(|| format!("cannot read {shown}"))?;
    ensure!(bytes.len() as u64 <= BYTES_MAX, "{shown} is too large for a keystore (over 16 MiB)");
    match bytes[..] {
        [0xfe, 0xed, 0xfe, 0xed, ..] | [0xce, 0xce, 0xce, 0xce, ..] => bail!(
            "{shown} is a JKS keystore, which is not supported; convert it: keytool \
             -importkeystore -srckeystore {shown} -destkeystore {shown}.p12 -deststoretype PKCS12"
        ),
        [0x30, ..] => Ok(Store::Pkcs12(bytes)),
        _ => match String::from_utf8(bytes) {
            Ok(text) if text.contains("-----BEGIN ") => Ok(Store::Pem(text)),
            _ => bail!("{shown} is neither PEM nor PKCS#12"),
        },
    }
}

/// The key pair in a file.
pub fn key_pair(path: &Path, password: &str, key_password: &str) -> Result<KeyPair> {
    let pair = match open(path)? {
        Store::Pem(text) => pem_pair(&text, &text, key_password),
        Store::Pkcs12(bytes) => {
            let store = KeyStore::from_pkcs12(&bytes, password, Pkcs12ImportPolicy::Relaxed);
            store.map_err(unreadable).and_then(|store| {
                let (_, found) = store.private_key_chain().context("it has no private key")?;
                let key = PrivatePkcs8KeyDer::from(found.key().as_der().to_vec()).into();
                let certificates = found.certs().iter();
                let chain = certificates.map(|c| CertificateDer::from(c.as_der().to_vec()));
                Ok(KeyPair { chain: chain.collect(), key })
            })
        }
    };
    pair.with_context(|| format!("cannot use {}", path.display()))
}

/// The certificates in a file.
pub fn certificates(path: &Path, password: &str) -> Result<Vec<CertificateDer<'static>>> {
    let all = match open(path)? {
        Store::Pem(text) => pem_certificates(&text),
        Store::Pkcs12(bytes) => {
            let archive = Pkcs12Archive::from_pkcs12(&bytes, password).map_err(unreadable);
            archive.and_then(|archive| {
                let certificates = archive.certs.iter();
                let all = certificates.map(|bag| CertificateDer::from(bag.cert.as_der().to_vec()));
                some(all.collect())
            })
        }
    };
    all.with_context(|| format!("cannot use {}", path.display()))
}

fn unreadable(error: p12_keystore::error::Error) -> anyhow::Error {
    anyhow!("it cannot be decrypted; is the password right? ({error})")
}

/// A certificate's expiry, in seconds since the Unix epoch.
pub fn until(certificate: &CertificateDer<'_>) -> Result<i64> {
    let read = x509_parser::parse_x509_certificate(certificate);
    let (_, certificate) = read.context("the certificate cannot be read")?;
    Ok(certificate.validity().not_after.timestamp())
}

/// Whether a certificate is of X.509 version 1, which rustls rejects.
pub fn is_version_1(certificate: &CertificateDer<'_>) -> bool {
    let read = x509_parser::parse_x509_certificate(certificate);
    read.is_ok_and(|(_, read)| read.version() == x509_parser::x509::X509Version::V1)
}

/// Reads a key pair from PEM. `chain` and `key` may be the same text.
pub fn pem_pair(chain: &str, key: &str, password: &str) -> Result<KeyPair> {
    let keys = sections(key)?.into_iter().find_map(|(label, der)| {
        Some(match label {
            "PRIVATE KEY" => Ok(PrivatePkcs8KeyDer::from(der).into()),
            "RSA PRIVATE KEY" => Ok(PrivatePkcs1KeyDer::from(der).into()),
            "EC PRIVATE KEY" => Ok(PrivateSec1KeyDer::from(der).into()),
            "ENCRYPTED PRIVATE KEY" => decrypted(&der, password),
            _ => return None,
        })
    });
    let key = keys.context("it has no private key: expected -----BEGIN PRIVATE KEY-----")??;
    Ok(KeyPair { chain: pem_certificates(chain)?, key })
}

fn decrypted(der: &[u8], password: &str) -> Result<PrivateKeyDer<'static>> {
    let hint = "its private key cannot be decrypted; is the password right (ssl.key.password)?";
    let key = EncryptedPrivateKeyInfoRef::try_from(der).ok().and_then(|key| {
        let key = key.decrypt(password).ok()?;
        Some(PrivatePkcs8KeyDer::from(key.as_bytes().to_vec()).into())
    });
    key.context(hint)
}

/// Reads the certificates from PEM.
pub fn pem_certificates(text: &str) -> Result<Vec<CertificateDer<'static>>> {
    let all = sections(text)?.into_iter().filter(|(label, _)| *label == "CERTIFICATE");
    some(all.map(|(_, der)| CertificateDer::from(der)).collect())
}

fn some(all: Vec<CertificateDer<'static>>) -> Result<Vec<CertificateDer<'static>>> {
    ensure!(!all.is_empty(), "it has no certificate");
    Ok(all)
}

/// The label and content of each PEM block. Line breaks are optional, because a property value has
/// none.
fn sections(text: &str) -> Result<Vec<(&str, Vec<u8>)>> {
    let mut all = Vec::new();
    let mut rest = text;
    while let Some((_, started)) = rest.split_once("-----BEGIN ") {
        let (label, body) =
            started.split_once("-----").context("a -----BEGIN line is incomplete")?;
        let end = format!("-----END {label}-----");
        let (body, after) = body.split_once(&end).with_context(|| format!("{end} is missing"))?;
        let letters: String = body.split_whitespace().collect();
        // Legacy encrypted keys have header lines and use a weak cipher.
        let openssl = || format!("its {label} cannot be read; convert it: openssl pkcs8 -topk8");
        all.push((label, STANDARD.decode(letters).with_context(openssl)?));
        rest = after;
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sections_are_found_however_their_lines_are_broken() {
        let text = "Bag Attributes\n-----BEGIN A-----\nAQID\r\nBAUG\n-----END A-----\n\
                    -----BEGIN B----- Bw == -----END B-----";
        let found = sections(text).unwrap();
        assert_eq!(found, [("A", vec![1, 2, 3, 4, 5, 6]), ("B", vec![7])]);
        assert!(sections("-----BEGIN A-----\nAQID").unwrap_err().to_string().contains("END A"));
        let old = "-----BEGIN A-----\nProc-Type: 4,ENCRYPTED\n\nAQID\n-----END A-----";
        assert!(sections(old).unwrap_err().to_string().contains("openssl pkcs8"));
    }
}
