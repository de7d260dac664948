//! Which certificates are accepted, and which are not.

use super::lab::{End, Lab, VERSIONS, assert_outcome, handshake};
use crate::configured::{Node, bash, command};
use crate::shell::text;
use rustls::SignatureScheme;
use rustls::pki_types::{UnixTime, alg_id};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::time_provider::TimeProvider;
use sordini_client::tls;
use std::sync::{Arc, RwLock};
use std::time::Duration;

/// The certificates that webpki alone would reject, each with the one that is trusted.
const UNUSUAL: [(&str, &str); 6] = [
    ("self", "self"),
    ("plain", "plain"),
    ("good", "good"),
    ("old", "old"),
    ("old", "ca"),
    ("flagged", "ca"),
];
const MAKE_UNUSUAL: &str = "
    issue self kafka self $CA $HOST
    issue plain kafka plain subjectKeyIdentifier=hash
    issue old kafka ca
    issue flagged kafka ca $CA $HOST
";

#[test]
fn a_certificate_is_trusted_by_itself_or_through_its_ca_and_otherwise_not() {
    let lab = Lab::new(&format!(
        "{MAKE_UNUSUAL}
        issue stranger stranger stranger $CA $HOST
        issue twin kafka twin $CA $HOST
        issue sibling kafka ca $HOST
        issue other ca other $CA
        issue forged kafka other
        issue middle middle ca $CA
        issue below kafka middle $HOST; cat middle.crt >> below.pem
        issue deep kafka middle; cat middle.crt >> deep.pem
        issue mail kafka ca $CA $HOST extendedKeyUsage=emailProtection
        issue signer kafka ca $CA $HOST keyUsage=keyCertSign
        issue odd kafka ca $CA $HOST 1.2.3.4=critical,ASN1:NULL"
    ));
    for (name, trusted) in UNUSUAL.into_iter().chain([("below", "ca"), ("deep", "middle")]) {
        lab.expect(name, trusted, "");
    }
    for (name, trusted, words) in [
        ("stranger", "self", "is not trusted"),
        ("self", "ca", "is not trusted"),
        ("sibling", "good", "is not trusted"),
        ("twin", "self", "wrong signature"),
        ("forged", "ca", "wrong signature"),
        ("deep", "ca", "is of X.509 version 1, so it or its direct issuer must be in"),
        ("mail", "ca", "key usage"),
        ("signer", "ca", "key usage"),
        ("odd", "ca", "critical extension"),
    ] {
        lab.expect(name, trusted, words);
    }
}

#[test]
fn a_trusted_certificate_that_is_no_ca_cannot_issue_others() {
    let lab = Lab::new(
        "issue leaf leaf leaf $LEAF; issue plain plain plain subjectKeyIdentifier=hash
        issue old old ca; issue signer signer signer $CA keyUsage=digitalSignature
        for issuer in leaf plain old good signer; do
            issue new-$issuer admin $issuer $HOST; issue old-$issuer admin $issuer
        done",
    );
    for issuer in ["leaf", "plain", "old", "good", "signer"] {
        for version in ["new", "old"] {
            lab.expect(&format!("{version}-{issuer}"), issuer, "its issuer there is not a CA");
        }
    }
}

#[test]
fn a_node_can_tell_whether_its_own_truststore_accepts_it_as_a_peer() {
    let lab = Lab::new("issue other other other $CA; issue foreign kafka other $HOST");
    let verify = |name: &str| {
        let keys = format!("keystore.location={name}.pem truststore.location=ca.crt");
        lab.with(&keys, tls::verify_own)
    };
    assert_eq!(verify("good"), Ok(()));
    assert!(verify("foreign").unwrap_err().contains("is not trusted; add it or its CA"));
}

#[derive(Debug)]
struct InDays(i64);

impl TimeProvider for InDays {
    fn current_time(&self) -> Option<UnixTime> {
        let seconds = UnixTime::now().as_secs().saturating_add_signed(self.0 * 86_400);
        Some(UnixTime::since_unix_epoch(Duration::from_secs(seconds)))
    }
}

#[test]
fn every_certificate_needs_its_validity_period_and_its_private_key() {
    let lab = Lab::new(MAKE_UNUSUAL);
    let thief = lab.client("keystore.location=ca.pem truststore.location=ca.crt");
    let key = thief.client_auth_cert_resolver.resolve(&[], &[]).unwrap().key.clone();
    for (name, trusted) in UNUSUAL {
        let chain = tls::store::certificates(&lab.dir().join(format!("{name}.crt")), "").unwrap();
        let stolen = Arc::new(SingleCertAndKey::from(CertifiedKey::new(chain, key.clone())));
        for (end, version) in
            [End::Server, End::Client].into_iter().flat_map(|end| VERSIONS.map(|v| (end, v)))
        {
            let case = format!("{end:?} {name}, {trusted}, {version}");
            let ends = lab.ends(end, name, trusted, version);
            for (days, words) in [(31, "expired"), (-1, "not valid yet")] {
                let (mut server, mut client) = ends.clone();
                match end {
                    End::Server => client.time_provider = Arc::new(InDays(days)),
                    End::Client => server.time_provider = Arc::new(InDays(days)),
                }
                assert_outcome(handshake((server, client), "kafka"), words, &case);
            }
            let (mut server, mut client) = ends;
            match end {
                End::Server => server.cert_resolver = stolen.clone(),
                End::Client => client.client_auth_cert_resolver = stolen.clone(),
            }
            assert_outcome(handshake((server, client), "kafka"), "key that signed", &case);
        }
    }
}

#[test]
fn a_host_is_an_alternative_name_or_else_the_common_name() {
    let lab = Lab::new(&format!(
        "{MAKE_UNUSUAL}
        issue common kafka ca $LEAF
        issue address kafka ca subjectAltName=IP:10.0.0.1
        issue numeric 127.0.0.1 ca $LEAF
        issue elsewhere kafka ca subjectAltName=DNS:elsewhere
        issue two kafka/CN=second ca $LEAF
        issue user kafka ca extendedKeyUsage=clientAuth
        issue named-user user ca $HOST extendedKeyUsage=clientAuth
        issue limited limited ca $CA 'nameConstraints=permitted;DNS:a.test'
        issue outside kafka limited $LEAF; cat limited.crt >> outside.pem
        issue flagged-outside kafka limited $CA $HOST"
    ));
    let connects =
        |name, trusted, host, more| handshake(lab.ends(End::Server, name, trusted, more), host);
    let hosts = Arc::new(RwLock::new(vec!["kafka".to_owned(), "127.0.0.1".to_owned()]));
    let joins = |name: &str, trusted: &str, own: &str| {
        let keys = format!("truststore.location={trusted}.crt keystore.location={own}");
        let (server, _) = lab.with(&keys, |keys| tls::peer(keys, &hosts)).unwrap();
        let server_name = own.split('.').next().unwrap();
        let client = lab.client(&format!(
            "keystore.location={name}.pem truststore.location={server_name}.crt \
             endpoint.identification.algorithm="
        ));
        handshake((server.config, client), "kafka")
    };
    let unchecked = "endpoint.identification.algorithm=";
    for (name, trusted) in UNUSUAL.into_iter().chain([("common", "ca"), ("address", "ca")]) {
        assert_outcome(connects(name, trusted, "kafka", ""), "", name);
        assert_outcome(connects(name, trusted, "other", ""), "not valid for name \"other\"", name);
        assert_outcome(connects(name, trusted, "other", unchecked), "", name);
        assert_outcome(joins(name, trusted, "good.pem"), "", name);
    }
    assert_outcome(connects("self", "ca", "kafka", unchecked), "is not trusted", "self");
    for (name, trusted, host) in [
        ("numeric", "ca", "127.0.0.1"),
        ("elsewhere", "ca", "kafka"),
        ("elsewhere", "elsewhere", "kafka"),
        ("two", "ca", "kafka"),
        ("user", "user", "kafka"),
        ("outside", "ca", "kafka"),
        ("outside", "limited", "kafka"),
    ] {
        assert_outcome(connects(name, trusted, host, ""), "not valid for name", name);
        assert_outcome(joins(name, trusted, "good.pem"), "NotValidForName", name);
    }
    assert_outcome(joins("user", "ca", "good.pem"), "NotValidForName", "a user called kafka");
    for trusted in ["ca", "named-user"] {
        assert_outcome(joins("named-user", trusted, "good.pem"), "NotValidForName", trusted);
    }
    lab.expect("flagged-outside", "limited", "without name constraints");

    // Without host checks, nodes can share a certificate of any name. No other is admitted so.
    let shared = format!("elsewhere.pem {unchecked}");
    assert_outcome(joins("elsewhere", "ca", &shared), "", "shared");
    assert_outcome(joins("elsewhere", "ca", "elsewhere.pem"), "NotValidForName", "checked");
    assert_outcome(joins("numeric", "ca", &shared), "NotValidForName", "another");
}

#[test]
fn tls_1_2_takes_openssls_names_of_suites_and_any_digest_with_p521() {
    let lab = Lab::new("");
    let keys = "cipher.suites=ECDHE-ECDSA-AES256-GCM-SHA384:ECDHE-RSA-CHACHA20-POLY1305";
    let client = lab.client(&format!("truststore.location=ca.crt {keys}"));
    let provider = client.crypto_provider();
    assert_eq!(provider.cipher_suites.len(), 2);
    // OpenSSL signs with SHA-384 whatever the curve.
    let mut schemes = provider.signature_verification_algorithms.mapping.iter();
    let sha384 = schemes.find(|(scheme, _)| *scheme == SignatureScheme::ECDSA_NISTP384_SHA384);
    let curves: Vec<_> = sha384.unwrap().1.iter().map(|one| one.public_key_alg_id()).collect();
    assert!(curves[0] == alg_id::ECDSA_P384 && curves.contains(&alg_id::ECDSA_P521));
}

#[test]
fn signature_algorithms_work_or_are_named() {
    let lab = Lab::new(
        "KEY=$P521 issue p521 p521 p521 $CA; KEY=$P384 issue p384 p384 p384 $CA
        KEY=$P521 issue impostor p521 impostor $CA
        KEY=rsa:2048 issue rsa rsa rsa $CA; KEY=ed448 issue ed448 ed448 ed448 $CA
        for pair in p521-sha256 p521-sha384 p521-sha512 p384-sha512 ca-sha512 ca-sha224 \
            impostor-sha512
        do SIGN=-${pair#*-} issue $pair kafka ${pair%-*} $HOST; done
        KEY=$P521 issue own kafka ca $HOST; KEY=$P521 issue old kafka p521
        issue edwards kafka ed448 $HOST
        PSS='-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen'
        SIGN=$PSS:digest issue pss kafka rsa $HOST; SIGN=$PSS:max issue salty kafka rsa $HOST",
    );
    for name in ["p521-sha256", "p521-sha384", "p521-sha512", "p384-sha512", "ca-sha512"] {
        lab.expect(name, name.split('-').next().unwrap(), "");
    }
    for (name, trusted, words) in [
        ("own", "ca", ""),
        ("old", "p521", ""),
        ("pss", "rsa", ""),
        ("salty", "salty", ""),
        ("impostor-sha512", "p521", "wrong signature"),
        ("salty", "rsa", "signed with RSA-PSS, which is not supported unless the salt"),
        ("ca-sha224", "ca", "ECDSA with SHA-224, which is not supported; sign its request again"),
        ("edwards", "ed448", "Ed448"),
    ] {
        lab.expect(name, trusted, words);
    }
}

#[test]
fn a_broker_and_the_commands_say_why_they_reject_a_certificate() {
    let lab = Lab::new(
        "KEY=$P521 issue broker localhost broker $CA; issue alice alice alice $CA
        issue eve eve eve $CA; KEY=rsa:1024 issue weak weak alice $LEAF",
    );
    let config = "listeners=SSL://127.0.0.1:0\nssl.keystore.location=broker.pem\n\
        ssl.truststore.location=alice.crt\nssl.client.auth=REQUIRED\nssl.keystore.type=pem";
    let mut node = Node::launch(lab.dir(), "node", config);
    let port = node.ready()[0].port();
    let health = |host: &str, trusted: &str, own: &str| {
        let keys = format!("security.protocol=SSL\nssl.truststore.location=DIR/{trusted}\n{own}");
        let done = command(lab.dir(), &keys, &format!("{host}:{port}"), "health", "");
        if done.status.success() { Ok(()) } else { Err(text(&done.stderr)) }
    };
    let [alice, eve] = ["alice", "eve"].map(|name| format!("ssl.keystore.location=DIR/{name}.pem"));
    for (host, trusted, own, words) in [
        ("localhost", "broker.crt", &*alice, ""),
        ("localhost", "ca.crt", &alice, "is not trusted; add it or its CA"),
        ("127.0.0.1", "broker.crt", &alice, "subjectAltName=IP:127.0.0.1"),
        ("localhost", "broker.crt", &eve, "it rejected the client certificate"),
        ("localhost", "broker.crt", "", "it requires a client certificate"),
    ] {
        let outcome = health(host, trusted, own);
        assert!(!format!("{outcome:?}").contains("TLS port?"), "{outcome:?}");
        assert_outcome(outcome, words, words);
    }
    node.logs("its certificate is not trusted");
    node.logs("it does not accept this node's certificate");

    let openssl = |options: &str| {
        let client = "openssl s_client -verify_return_error -CAfile broker.crt -connect";
        bash(lab.dir(), &format!("{client} 127.0.0.1:{port} {options} < /dev/null")).status
    };
    assert!(openssl("-tls1_3 -cert alice.pem").success());
    assert!(!openssl("-tls1_2 -cipher DEFAULT:@SECLEVEL=0 -cert weak.pem").success());
    node.logs("unsupported type of key (RSA with 1024 bits)");
}
