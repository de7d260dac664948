//! Reads keystores and truststores in PEM, PKCS#12 or JKS format.
//!
//! The format is detected from the content, so `ssl.keystore.type` need not be right.

use super::{encrypted, jks};
use anyhow::{Context, Result, anyhow, bail, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use p12_keystore::{KeyStore, Pkcs12Archive, Pkcs12ImportPolicy};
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
    Jks(Vec<u8>),
}

fn open(path: &Path) -> Result<Store> {
    let shown = path.display();
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(BYTES_MAX + 1).read_to_end(&mut bytes));
    read.with_context(|| format!("cannot read {shown}"))?;
    ensure!(bytes.len() as u64 <= BYTES_MAX, "{shown} is too large for a keystore (over 16 MiB)");
    match bytes[..] {
        [0xfe, 0xed, 0xfe, 0xed, ..] => Ok(Store::Jks(bytes)),
        [0xce, 0xce, 0xce, 0xce, ..] => bail!(
            "{shown} is a JCEKS keystore, which is not supported; convert it: keytool \
             -importkeystore -srckeystore {shown} -destkeystore {shown}.p12 -deststoretype PKCS12"
        ),
        _ if x509_parser::parse_x509_certificate(&bytes).is_ok() => bail!(
            "{shown} is a certificate in DER format; convert it: openssl x509 -inform DER -in \
             {shown} -out {shown}.pem"
        ),
        [0x30, 0x80..=0x84, ..] => Ok(Store::Pkcs12(bytes)),
        _ => match crate::text::decode(&bytes) {
            Ok(text) if text.contains("-----BEGIN ") => Ok(Store::Pem(text.into_owned())),
            _ => bail!("{shown} is neither PEM nor PKCS#12 nor JKS"),
        },
    }
}

/// The key pair in a file.
pub fn key_pair(path: &Path, password: &str, key_password: &str) -> Result<KeyPair> {
    let pair = match open(path)? {
        Store::Pem(text) => pem_pair(&text, &text, key_password),
        Store::Jks(bytes) => jks::key_pair(&bytes, password, key_password),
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
        Store::Jks(bytes) => jks::certificates(&bytes, password).and_then(some),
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
    use p12_keystore::error::Error::{MacError, Pkcs5Error, UnpadError};
    match error {
        MacError(_) | Pkcs5Error(_) | UnpadError => {
            anyhow!("it cannot be decrypted; is the password right? ({error})")
        }
        _ => anyhow!(
            "it is damaged, or a variant of PKCS#12 that is not supported ({error}); convert it: \
             openssl pkcs12 -legacy -in OLD.p12 -out NEW.pem"
        ),
    }
}

/// A certificate's expiry, in seconds since the Unix epoch.
pub fn until(certificate: &CertificateDer<'_>) -> Result<i64> {
    let read = x509_parser::parse_x509_certificate(certificate);
    let (_, certificate) = read.context("the certificate cannot be read")?;
    Ok(certificate.validity().not_after.timestamp())
}

/// Whether a certificate is of X.509 version 1, which has no extensions.
pub fn is_version_1(certificate: &CertificateDer<'_>) -> bool {
    let read = x509_parser::parse_x509_certificate(certificate);
    read.is_ok_and(|(_, read)| read.version() == x509_parser::x509::X509Version::V1)
}

/// Reads a key pair from PEM. `chain` and `key` may be the same text.
pub fn pem_pair(chain: &str, key: &str, password: &str) -> Result<KeyPair> {
    let found = sections(key)?.into_iter().find(|section| section.label.ends_with("PRIVATE KEY"));
    let Section { label, encryption, mut der } =
        found.context("it has no private key: expected -----BEGIN PRIVATE KEY-----")?;
    if let Some(info) = encryption {
        der = encrypted::traditional(info, &der, password)?;
    }
    let key = match label {
        "PRIVATE KEY" => PrivatePkcs8KeyDer::from(der).into(),
        "RSA PRIVATE KEY" => PrivatePkcs1KeyDer::from(der).into(),
        "EC PRIVATE KEY" => PrivateSec1KeyDer::from(der).into(),
        "ENCRYPTED PRIVATE KEY" => {
            PrivatePkcs8KeyDer::from(encrypted::pkcs8(&der, password)?).into()
        }
        _ => bail!("its {label} is not supported; {}", super::algorithms::NEW_KEY),
    };
    Ok(KeyPair { chain: pem_certificates(chain)?, key })
}

/// Reads the certificates from PEM.
pub fn pem_certificates(text: &str) -> Result<Vec<CertificateDer<'static>>> {
    let all = sections(text)?.into_iter().filter(|section| section.label == "CERTIFICATE");
    some(all.map(|section| CertificateDer::from(section.der)).collect())
}

fn some(all: Vec<CertificateDer<'static>>) -> Result<Vec<CertificateDer<'static>>> {
    ensure!(!all.is_empty(), "it has no certificate");
    Ok(all)
}

/// A block of a PEM file.
#[derive(Debug, PartialEq, Eq)]
struct Section<'a> {
    label: &'a str,
    /// The value of the `DEK-Info` header.
    encryption: Option<&'a str>,
    der: Vec<u8>,
}

/// The blocks of a PEM file. Line breaks are optional, because a property value has none.
fn sections(text: &str) -> Result<Vec<Section<'_>>> {
    let mut all = Vec::new();
    let mut rest = text;
    while let Some((_, started)) = rest.split_once("-----BEGIN ") {
        let (label, body) =
            started.split_once("-----").context("a -----BEGIN line is incomplete")?;
        let end = format!("-----END {label}-----");
        let (body, after) = body.split_once(&end).with_context(|| format!("{end} is missing"))?;
        let headers = body.split_once("DEK-Info:");
        let mut words = headers.map_or(body, |(_, rest)| rest).split_whitespace();
        let encryption = headers.and_then(|_| words.next());
        let der = STANDARD.decode(words.collect::<String>()).ok();
        let der = der.with_context(|| format!("its {label} is damaged: expected Base64"))?;
        all.push(Section { label, encryption, der });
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
        let found = sections(text).unwrap().into_iter().map(|one| (one.label, one.der));
        assert_eq!(Vec::from_iter(found), [("A", vec![1, 2, 3, 4, 5, 6]), ("B", vec![7])]);
        assert!(sections("-----BEGIN A-----\nAQID").unwrap_err().to_string().contains("END A"));
        let old =
            "-----BEGIN A-----\rProc-Type: 4,ENCRYPTED\rDEK-Info: B,0F\r\rAQ==\r-----END A-----";
        let expected = Section { label: "A", encryption: Some("B,0F"), der: vec![1] };
        assert_eq!(sections(old).unwrap(), [expected]);
    }
}
