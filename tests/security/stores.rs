//! The formats of keystores and truststores.

use super::lab::{Lab, assert_outcome, handshake};
use crate::shell::root;
use sordini_client::tls;
use std::fs;

/// Loads a keystore, and serves a client that trusts `ca`.
fn serves(lab: &Lab, keys: &str) -> Result<(), String> {
    let server = lab.with(&format!("keystore.location={keys}"), tls::server)?.config;
    handshake((server, lab.client("truststore.location=ca.crt")), "kafka")
}

#[test]
fn an_encrypted_key_is_read_or_its_scheme_is_named() {
    let v1 =
        "MD5-DES SHA1-DES SHA1-3DES SHA1-2DES SHA1-RC2-40 SHA1-RC2-128 SHA1-RC4-40 SHA1-RC4-128";
    let v1 = v1.split(' ').map(|scheme| format!("pkcs8 -topk8 -v1 PBE-{scheme}"));
    let v2 =
        ["aes256", "des3", "aes128 -v2prf hmacWithSHA1"].map(|c| format!("pkcs8 -topk8 -v2 {c}"));
    let traditional = ["aes128", "aes192", "aes256", "des3"].map(|cipher| format!("ec -{cipher}"));
    let mut all: Vec<_> = v1.chain(v2).chain(traditional).map(|command| (command, "")).collect();
    all.push(("pkcs8 -topk8 -v1 PBE-SHA1-RC2-64".into(), "with PBE-SHA1-RC2-64, which is not"));
    all.push(("pkcs8 -topk8 -v2 camellia128".into(), "convert it: openssl pkcs8"));
    all.push(("ec -camellia128".into(), "with CAMELLIA-128-CBC, which is not"));
    let script = all.iter().zip(0..).map(|((command, _), n)| {
        format!(
            "openssl {command} -provider default -provider legacy -in good.key \
             -passout pass:secret -out {n}.pem; cat good.crt >> {n}.pem\n"
        )
    });
    let lab = Lab::new(&script.collect::<String>());
    for ((command, words), n) in all.iter().zip(0..) {
        let outcome = serves(&lab, &format!("{n}.pem key.password=secret"));
        assert_outcome(outcome.clone(), words, command);
        let Err(said) = outcome else {
            let outcome = serves(&lab, &format!("{n}.pem key.password=wrong"));
            assert_outcome(outcome, "is the password right", command);
            continue;
        };
        let remedy = said[said.find("openssl").unwrap()..].replace("OLD.key", &format!("{n}.pem"));
        let passwords = "-passin pass:secret -passout pass:secret";
        let script = format!("{remedy} {passwords}; cat good.crt >> NEW.key");
        assert!(crate::configured::bash(lab.dir(), &script).status.success(), "{script}");
        assert_outcome(serves(&lab, "NEW.key key.password=secret"), "", &script);
    }
}

#[test]
fn an_unusable_keystore_is_refused_with_its_cause() {
    let lab = Lab::new(
        "KEY=rsa:1024 issue short kafka ca $HOST; KEY=ed448 issue ed448 kafka ca $HOST
        KEY='rsa-pss -pkeyopt rsa_keygen_bits:2048' issue pss kafka ca $HOST
        KEY='ec -pkeyopt ec_paramgen_curve:secp256k1' issue koblitz kafka ca $HOST
        KEY=$P521 issue p521 kafka ca $HOST
        cat ca.key good.crt > mixed.pem; cat p521.key good.crt > mixed521.pem
        openssl x509 -in good.crt -outform DER -out good.der
        openssl pkcs12 -export -in good.pem -passout pass:secret -out good.p12
        head -c 300 good.p12 > cut.p12",
    );
    for (keys, words) in [
        ("short.pem", "(RSA with 1024 bits) is not supported"),
        ("ed448.pem", "(Ed448) is not supported"),
        ("pss.pem", "(RSA-PSS) is not supported"),
        ("koblitz.pem", "(secp256k1) is not supported"),
        ("mixed.pem", "the key belongs to another certificate"),
        ("mixed521.pem", "the key belongs to another certificate"),
        ("good.der", "convert it: openssl x509 -inform DER"),
        ("good.p12 keystore.password=secret", ""),
        ("good.p12 keystore.password=wrong", "is the password right"),
        ("cut.p12 keystore.password=secret", "it is damaged"),
    ] {
        assert_outcome(serves(&lab, keys), words, keys);
    }
}

#[test]
fn pem_is_read_however_it_was_saved() {
    let lab = Lab::new("");
    let pem = fs::read_to_string(lab.dir().join("good.pem")).unwrap();
    for bytes in [
        pem.replace('\n', "\r").into_bytes(),
        format!("\u{feff}{}", pem.replace('\n', "\r\n")).into_bytes(),
        format!("\u{feff}{pem}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
        [b"0 Z\xfcrich\n", pem.as_bytes()].concat(),
    ] {
        fs::write(lab.dir().join("saved.pem"), &bytes).unwrap();
        assert_outcome(serves(&lab, "saved.pem"), "", &format!("{:?}", &bytes[..40]));
    }
}

/// The files are from Java 17, and are valid for 100 years:
///
/// ```sh
/// keytool -genkeypair -keyalg EC -groupname secp256r1 -dname CN=kafka -validity 36500 \
///     -startdate 2020/01/01 -alias kafka -storetype JKS -keystore keystore.jks \
///     -storepass store-secret -keypass key-secret
/// keytool -exportcert -alias kafka -keystore keystore.jks -storepass store-secret |
///     keytool -importcert -noprompt -storetype JKS -keystore truststore.jks \
///     -storepass trust-secret
/// ```
#[test]
fn keytools_stores_are_read() {
    let data = root().join("tests/data/keytool");
    let lab = Lab::new(&format!("cp '{}'/*.jks .", data.display()));
    let connects = |server: &str, client: &str| {
        let server = lab.with(&format!("keystore.location={server}"), tls::server)?.config;
        let client = lab.with(&format!("truststore.location={client}"), tls::client)?;
        handshake((server, client), "kafka")
    };
    let keystore = "keystore.jks keystore.password=store-secret key.password=key-secret";
    for (server, client, words) in [
        (keystore, "truststore.jks truststore.password=trust-secret", ""),
        (keystore, "truststore.jks", ""),
        (keystore, "keystore.jks", ""),
        (keystore, "truststore.jks truststore.password=wrong", "is the password right"),
        ("keystore.jks keystore.password=store-secret", "truststore.jks", "(ssl.key.password)"),
        ("truststore.jks", "truststore.jks", "it has no private key"),
    ] {
        assert_outcome(connects(server, client), words, &format!("{server}, {client}"));
    }
    let (whole, cut) = (fs::read(data.join("keystore.jks")).unwrap(), lab.dir().join("cut.jks"));
    for length in 0..whole.len() {
        fs::write(&cut, &whole[..length]).unwrap();
        assert!(tls::store::key_pair(&cut, "", "key-secret").is_err(), "{length}");
    }
}
