//! The supported signature algorithms: those of ring, and the ECDSA variants that it lacks.

use p521::ecdsa::signature::hazmat::PrehashVerifier;
use pkcs8::ObjectIdentifier;
use pkcs8::der::asn1::{AnyRef, BitStringRef};
use pkcs8::der::{Decode, SliceReader};
use ring::digest::{self, SHA256, SHA384, SHA512};
use rustls::SignatureScheme;
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::SignatureVerificationAlgorithm;
use rustls::pki_types::{AlgorithmIdentifier, InvalidSignature, alg_id};
use std::sync::LazyLock;
use x509_parser::public_key::PublicKey;
use x509_parser::x509::SubjectPublicKeyInfo;

/// What to do about a key of another type.
pub const NEW_KEY: &str = "use RSA with 2048, 3072 or 4096 bits, P-256, P-384, P-521 or Ed25519. A \
    key cannot be converted, so get a certificate for a new one: openssl req -newkey ec -pkeyopt \
    ec_paramgen_curve:P-256 -subj /CN=NAME -keyout NAME.key -out NAME.csr";

/// ring's algorithms and ours.
pub static SUPPORTED: LazyLock<WebPkiSupportedAlgorithms> = LazyLock::new(|| {
    #[allow(deprecated)] // ring lacks post-quantum key exchange
    let ring = rustls::crypto::ring::default_provider().signature_verification_algorithms;
    let ours: Vec<_> = ECDSA.iter().map(|one| one as &dyn SignatureVerificationAlgorithm).collect();
    let sha512 = ours.iter().copied().filter(|one| one.signature_alg_id() == alg_id::ECDSA_SHA512);
    let scheme = (SignatureScheme::ECDSA_NISTP521_SHA512, &*Vec::from_iter(sha512).leak());
    // In TLS 1.2 a scheme names only the digest. TLS 1.3 uses the first algorithm alone.
    let extend =
        |&(scheme, known): &(SignatureScheme, &[&'static dyn SignatureVerificationAlgorithm])| {
            let more =
                ours.iter().filter(|one| one.signature_alg_id() == known[0].signature_alg_id());
            (scheme, &*Vec::from_iter(known.iter().chain(more).copied()).leak())
        };
    WebPkiSupportedAlgorithms {
        all: [ring.all, &ours].concat().leak(),
        mapping: Vec::from_iter(ring.mapping.iter().map(extend).chain([scheme])).leak(),
    }
});

/// TLS 1.3 ties SHA-512 to P-521, and rustls takes the first match, so that comes first.
static ECDSA: [Ecdsa; 5] = [
    Ecdsa { curve: Curve::P521, id: alg_id::ECDSA_SHA512, hash: &SHA512 },
    Ecdsa { curve: Curve::P521, id: alg_id::ECDSA_SHA384, hash: &SHA384 },
    Ecdsa { curve: Curve::P521, id: alg_id::ECDSA_SHA256, hash: &SHA256 },
    Ecdsa { curve: Curve::P384, id: alg_id::ECDSA_SHA512, hash: &SHA512 },
    Ecdsa { curve: Curve::P256, id: alg_id::ECDSA_SHA512, hash: &SHA512 },
];

#[derive(Debug)]
enum Curve {
    P256,
    P384,
    P521,
}

#[derive(Debug)]
struct Ecdsa {
    curve: Curve,
    id: AlgorithmIdentifier,
    hash: &'static digest::Algorithm,
}

impl SignatureVerificationAlgorithm for Ecdsa {
    fn verify_signature(
        &self,
        key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        // Leading zeros keep the value, and the crates reject a hash that is short for the curve.
        let mut hash = [0; 64];
        let digest = digest::digest(self.hash, message);
        hash[64 - digest.as_ref().len()..].copy_from_slice(digest.as_ref());
        macro_rules! verify {
            ($curve:ident) => {
                $curve::ecdsa::VerifyingKey::from_sec1_bytes(key).and_then(|key| {
                    key.verify_prehash(&hash, &$curve::ecdsa::Signature::from_der(signature)?)
                })
            };
        }
        let verified = match self.curve {
            Curve::P256 => verify!(p256),
            Curve::P384 => verify!(p384),
            Curve::P521 => verify!(p521),
        };
        verified.map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        match self.curve {
            Curve::P256 => alg_id::ECDSA_P256,
            Curve::P384 => alg_id::ECDSA_P384,
            Curve::P521 => alg_id::ECDSA_P521,
        }
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.id
    }
}

/// The algorithm identifier and the key of a DER `SubjectPublicKeyInfo`.
pub fn split_key(info: &[u8]) -> Option<(&[u8], &[u8])> {
    let [id, key] = Vec::<AnyRef<'_>>::from_der(info).ok()?[..] else { return None };
    Some((id.value(), key.decode_as::<BitStringRef<'_>>().ok()?.as_bytes()?))
}

/// The type of a public key in words, and whether its signatures can be verified.
pub fn describe_key(info: &SubjectPublicKeyInfo<'_>) -> (String, bool) {
    let (id, _) = split_key(info.raw).unwrap_or_default();
    match info.parsed() {
        Ok(PublicKey::RSA(key)) if id == &*alg_id::RSA_ENCRYPTION => {
            let bits = 8 * key.modulus.iter().skip_while(|byte| **byte == 0).count();
            (format!("RSA with {bits} bits"), (2048..=8192).contains(&bits))
        }
        _ => (name(id), SUPPORTED.all.iter().any(|one| &*one.public_key_alg_id() == id)),
    }
}

/// The name of a signature or key algorithm, given the content of its DER identifier.
pub fn name(id: &[u8]) -> String {
    let Ok(mut reader) = SliceReader::new(id) else { return "unknown".into() };
    // An elliptic-curve key has its curve as a second OID.
    let oids = std::iter::from_fn(|| <ObjectIdentifier>::decode(&mut reader).ok());
    let oid = oids.last().map_or("unknown".into(), |oid| oid.to_string());
    match oid.as_str() {
        "1.2.840.113549.1.1.1" => "RSA",
        "1.2.840.113549.1.1.4" => "RSA with MD5",
        "1.2.840.113549.1.1.5" => "RSA with SHA-1",
        "1.2.840.113549.1.1.10" => "RSA-PSS",
        "1.2.840.113549.1.1.14" => "RSA with SHA-224",
        "1.2.840.10045.2.1" => "ECDSA with explicit curve parameters",
        "1.2.840.10045.3.1.7" => "P-256",
        "1.2.840.10045.4.1" => "ECDSA with SHA-1",
        "1.2.840.10045.4.3.1" => "ECDSA with SHA-224",
        "1.3.132.0.10" => "secp256k1",
        "1.3.132.0.33" => "P-224",
        "1.3.132.0.34" => "P-384",
        "1.3.132.0.35" => "P-521",
        "1.3.101.112" => "Ed25519",
        "1.3.101.113" => "Ed448",
        "1.2.840.10040.4.1" | "1.2.840.10040.4.3" | "2.16.840.1.101.3.4.3.2" => "DSA",
        curve if curve.starts_with("1.3.36.3.3.2.8.1.1.") => "Brainpool",
        other => other,
    }
    .to_owned()
}
