//! Reads Java's JKS keystores. No maintained crate does.

use super::store::KeyPair;
use anyhow::{Context, Result, bail, ensure};
use pkcs8::der::Decode;
use pkcs8::der::asn1::AnyRef;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};

const HASH_BYTES: usize = 20;
/// The format mixes these words into its checksum.
const CHECKSUM_SALT: &[u8] = b"Mighty Aphrodite";
const DAMAGED: &str = "it is an incomplete or damaged JKS file";

/// A trusted certificate, or an encrypted private key with its chain.
struct Entry<'a> {
    key: Option<&'a [u8]>,
    chain: Vec<CertificateDer<'static>>,
}

/// The first private key, with its chain.
pub fn key_pair(file: &[u8], password: &str, key_password: &str) -> Result<KeyPair> {
    let found = entries(file, password)?.into_iter().find_map(|one| Some((one.key?, one.chain)));
    let (key, chain) = found.context("it has no private key")?;
    Ok(KeyPair { chain, key: PrivatePkcs8KeyDer::from(decrypt(key, key_password)?).into() })
}

/// The certificates that Java trusts: the first of each entry.
pub fn certificates(file: &[u8], password: &str) -> Result<Vec<CertificateDer<'static>>> {
    Ok(entries(file, password)?
        .into_iter()
        .filter_map(|one| one.chain.into_iter().next())
        .collect())
}

/// As in Java, the checksum is verified only if there is a password.
fn entries<'a>(file: &'a [u8], password: &str) -> Result<Vec<Entry<'a>>> {
    let (content, checksum) = file.split_last_chunk::<HASH_BYTES>().context(DAMAGED)?;
    let mut input = Input(content);
    let (_magic, version, count) = (input.number(4)?, input.number(4)?, input.number(4)?);
    let mut all = Vec::new();
    for _ in 0..count {
        let (kind, _alias, _date) = (input.number(4)?, input.field(2)?, input.take(8)?);
        let (key, length) = match kind {
            1 => (Some(input.field(4)?), input.number(4)?),
            2 => (None, 1),
            _ => bail!(DAMAGED),
        };
        let mut chain = Vec::new();
        for _ in 0..length {
            if version > 1 {
                input.field(2)?; // the type, X.509
            }
            chain.push(input.field(4)?.to_vec().into());
        }
        all.push(Entry { key, chain });
    }
    ensure!(
        password.is_empty() || hash(password, &[CHECKSUM_SALT, content].concat()) == checksum,
        "its checksum does not match; is the password right?"
    );
    Ok(all)
}

/// The data is a salt, the key XORed with a chain of hashes, and a hash of the key.
fn decrypt(info: &[u8], password: &str) -> Result<Vec<u8>> {
    let fields = Vec::<AnyRef<'_>>::from_der(info).unwrap_or_default();
    let [_algorithm, data] = fields[..] else { bail!(DAMAGED) };
    let (salt, rest) = data.value().split_first_chunk::<HASH_BYTES>().context(DAMAGED)?;
    let (encrypted, check) = rest.split_last_chunk::<HASH_BYTES>().context(DAMAGED)?;
    let (mut key, mut pad) = (Vec::new(), salt.to_vec());
    for block in encrypted.chunks(HASH_BYTES) {
        pad = hash(password, &pad);
        key.extend(block.iter().zip(&pad).map(|(byte, pad)| byte ^ pad));
    }
    ensure!(hash(password, &key) == check, super::encrypted::WRONG_PASSWORD);
    Ok(key)
}

fn hash(password: &str, data: &[u8]) -> Vec<u8> {
    let password = password.encode_utf16().flat_map(u16::to_be_bytes);
    let input: Vec<u8> = password.chain(data.iter().copied()).collect();
    digest(&SHA1_FOR_LEGACY_USE_ONLY, &input).as_ref().to_vec()
}

struct Input<'a>(&'a [u8]);

impl<'a> Input<'a> {
    fn take(&mut self, bytes: usize) -> Result<&'a [u8]> {
        self.0.split_off(..bytes).context(DAMAGED)
    }

    fn number(&mut self, bytes: usize) -> Result<usize> {
        Ok(self.take(bytes)?.iter().fold(0, |number, byte| number << 8 | usize::from(*byte)))
    }

    /// Data after a length of so many bytes.
    fn field(&mut self, length_bytes: usize) -> Result<&'a [u8]> {
        let length = self.number(length_bytes)?;
        self.take(length)
    }
}
