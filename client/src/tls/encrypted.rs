//! Decrypts private keys in PEM files.
//!
//! The pkcs8 crate has only PBES2, which Kafka cannot read on Java 17. So Kafka's users have keys
//! in the older schemes of PKCS#5 and PKCS#12, and librdkafka's users in OpenSSL's own format.

use anyhow::{Context, Result, anyhow, bail, ensure};
use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipherDecrypt, BlockModeDecrypt, InnerIvInit, KeyInit, StreamCipher};
use md5::{Digest, Md5};
use pkcs8::der::Decode;
use pkcs8::der::asn1::AnyRef;
use pkcs8::{EncryptedPrivateKeyInfoRef, ObjectIdentifier};
use pkcs12::kdf::{Pkcs12KeyType, derive_key_utf8};
use sha1::Sha1;

/// The error if decryption gives no key.
pub const WRONG_PASSWORD: &str =
    "its private key cannot be decrypted; is the password right (ssl.key.password)?";
const MALFORMED: &str = "its encrypted private key is malformed";
/// Bounds the time that a damaged file can take. Tools use 2,048 to 100,000.
const ITERATIONS_MAX: i32 = 1_000_000;
const PBES2: &str = "1.2.840.113549.1.5.13";

/// Decrypts an `ENCRYPTED PRIVATE KEY` to PKCS#8.
pub fn pkcs8(der: &[u8], password: &str) -> Result<Vec<u8>> {
    let fields = |sequence| AnyRef::decode_as::<Vec<AnyRef<'_>>>(sequence).unwrap_or_default();
    let [scheme, data] = Vec::from_der(der).unwrap_or_default()[..] else { bail!(MALFORMED) };
    let [oid, parameters] = fields(scheme)[..] else { bail!(MALFORMED) };
    let oid = oid.decode_as::<ObjectIdentifier>().ok().context(MALFORMED)?.to_string();
    if oid == PBES2 {
        let key = EncryptedPrivateKeyInfoRef::try_from(der)
            .map_err(|_| unsupported("PBES2 and a cipher other than AES or 3DES in CBC mode"))?;
        return checked(key.decrypt(password).ok().map(|key| key.as_bytes().to_vec()));
    }
    let [salt, rounds] = fields(parameters)[..] else { return Err(unsupported(&oid)) };
    let (salt, data) = (salt.value(), data.value());
    let rounds = rounds.decode_as::<i32>().ok().filter(|n| (1..=ITERATIONS_MAX).contains(n));
    let rounds = rounds.ok_or_else(|| unsupported("more than a million iterations"))?;
    let derive = |kind, bytes| derive_key_utf8::<Sha1>(password, salt, kind, rounds, bytes).ok();
    let key = |bytes| derive(Pkcs12KeyType::EncryptionKey, bytes);
    let iv = || derive(Pkcs12KeyType::Iv, 8);
    let pbkdf1 = |hash: fn(&[u8]) -> Vec<u8>| {
        let secret = (0..rounds).fold([password.as_bytes(), salt].concat(), |last, _| hash(&last));
        cbc::<des::Des>(&secret[..8], &secret[8..16], data)
    };
    let block = |bytes, decrypt: Cbc| decrypt(&key(bytes)?, &iv()?, data);
    checked(match oid.as_str() {
        "1.2.840.113549.1.5.3" => pbkdf1(|input| Md5::digest(input).to_vec()),
        "1.2.840.113549.1.5.10" => pbkdf1(|input| Sha1::digest(input).to_vec()),
        "1.2.840.113549.1.12.1.1" => key(16).and_then(|key| rc4(&key, data)),
        "1.2.840.113549.1.12.1.2" => key(5).and_then(|key| rc4(&key, data)),
        "1.2.840.113549.1.12.1.3" => block(24, cbc::<des::TdesEde3>),
        "1.2.840.113549.1.12.1.4" => block(16, cbc::<des::TdesEde2>),
        "1.2.840.113549.1.12.1.5" => block(16, cbc::<rc2::Rc2>),
        "1.2.840.113549.1.12.1.6" => block(5, cbc::<rc2::Rc2>),
        "1.2.840.113549.1.5.6" => return Err(unsupported("PBE-MD5-RC2-64")),
        "1.2.840.113549.1.5.11" => return Err(unsupported("PBE-SHA1-RC2-64")),
        other => return Err(unsupported(other)),
    })
}

/// Decrypts a key in OpenSSL's traditional format, given the value of its `DEK-Info` header.
pub fn traditional(info: &str, data: &[u8], password: &str) -> Result<Vec<u8>> {
    let (cipher, iv) = info.split_once(',').context(MALFORMED)?;
    let (bytes, decrypt): (usize, Cbc) = match cipher {
        "AES-128-CBC" => (16, cbc::<aes::Aes128Dec>),
        "AES-192-CBC" => (24, cbc::<aes::Aes192Dec>),
        "AES-256-CBC" => (32, cbc::<aes::Aes256Dec>),
        "DES-EDE3-CBC" => (24, cbc::<des::TdesEde3>),
        other => return Err(unsupported(other)),
    };
    let byte = |at: usize| u8::from_str_radix(iv.get(at..at + 2)?, 16).ok();
    let iv: Vec<u8> =
        (0..iv.len()).step_by(2).map(byte).collect::<Option<_>>().context(MALFORMED)?;
    ensure!(iv.len() >= 8, MALFORMED);
    let hash = |last: &[u8]| Md5::digest([last, password.as_bytes(), &iv[..8]].concat()).to_vec();
    let first = hash(&[]);
    checked(decrypt(&[&first[..], &hash(&first)].concat()[..bytes], &iv, data))
}

/// Takes the key, the initialization vector and the ciphertext.
type Cbc = fn(&[u8], &[u8], &[u8]) -> Option<Vec<u8>>;

fn cbc<C: BlockCipherDecrypt + KeyInit>(key: &[u8], iv: &[u8], data: &[u8]) -> Option<Vec<u8>> {
    let mode = cbc::Decryptor::inner_iv_slice_init(C::new_from_slice(key).ok()?, iv).ok()?;
    mode.decrypt_padded_vec::<Pkcs7>(data).ok()
}

fn rc4(key: &[u8], data: &[u8]) -> Option<Vec<u8>> {
    let mut plain = data.to_vec();
    rc4::Rc4::new_from_slice(key).ok()?.apply_keystream(&mut plain);
    Some(plain)
}

/// A wrong password can give valid padding, but practically never a DER sequence.
fn checked(key: Option<Vec<u8>>) -> Result<Vec<u8>> {
    key.filter(|key| Vec::<AnyRef<'_>>::from_der(key).is_ok()).context(WRONG_PASSWORD)
}

fn unsupported(scheme: &str) -> anyhow::Error {
    anyhow!(
        "its private key is encrypted with {scheme}, which is not supported; convert it: openssl \
         pkcs8 -topk8 -v2 aes256 -provider default -provider legacy -in OLD.key -out NEW.key"
    )
}
