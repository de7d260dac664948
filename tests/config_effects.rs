//! Keys that protect a broker, and what clients see of them.

use crate::certificates::{block, make_certificates};
use crate::configured::{Node, alter, bash, command, connect};
use crate::process::{DEADLINE, until};
use crate::shell::{Shell, scratch, text};
use crate::wire::Wire;
use socket2::{Domain, Socket, Type};
use sordini_core::config::table::{self, Fate};
use sordini_wire::message::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use sordini_wire::message::describe_configs::*;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::time::Duration;

const PLAIN: &str = "listeners=PLAINTEXT://127.0.0.1:0\n";

fn logs_in(dir: &Path, addr: SocketAddr, protocol: &str, user: &str, password: &str) -> bool {
    let keys = format!(
        "security.protocol={protocol}\nsasl.mechanism=PLAIN\n\
         sasl.jaas.config=Plain required username=\"{user}\" password=\"{password}\";\n"
    );
    let trust =
        if protocol == "SASL_SSL" { "ssl.truststore.location=DIR/authority.pem" } else { "" };
    command(dir, &(keys + trust), &addr.to_string(), "topic list --timeout 5", "").status.success()
}

#[test]
fn passwords_come_from_config_providers_and_placeholders_are_none() {
    let scratch = scratch();
    let dir = scratch.path();
    assert!(
        bash(dir, "mkdir keys; echo two > keys/bob; echo carol=three > users").status.success()
    );
    let users = "listeners=SASL_PLAINTEXT://127.0.0.1:0\nsasl.enabled.mechanisms=PLAIN\n\
        listener.name.sasl_plaintext.plain.sasl.jaas.config=Plain required \
        user_alice=\"${env:ALICE}\" user_bob=\"${dir:keys:bob}\" \
        user_carol=\"${file:users:carol}\";\n";
    let mut config = format!("{users}config.providers=env,dir,file\n");
    for (name, class) in [("env", "EnvVar"), ("dir", "Directory"), ("file", "File")] {
        let package = "org.apache.kafka.common.config.provider";
        config += &format!("config.providers.{name}.class={package}.{class}ConfigProvider\n");
    }
    let mut node = Node::launch_with(dir, "node", &config, |serve| serve.env("ALICE", "one"));
    let addr = node.ready()[0];
    for (user, password) in [("alice", "one"), ("bob", "two"), ("carol", "three")] {
        assert!(logs_in(dir, addr, "SASL_PLAINTEXT", user, password), "{user}");
    }
    assert!(!logs_in(dir, addr, "SASL_PLAINTEXT", "alice", "${env:ALICE}"));
    for (config, words) in [(&*config, "variable ALICE"), (users, "unknown config provider env")] {
        let node = Node::launch_with(dir, "unset", config, |serve| serve.arg("--skip-unknown"));
        let said = node.refusal();
        assert!(said.contains("line 3") && said.contains(words), "{said}");
    }
}

/// Whether a handshake of `openssl s_client` with these options succeeds.
fn shakes_hands(dir: &Path, addr: SocketAddr, options: &str) -> bool {
    let client = "openssl s_client -verify_return_error -CAfile authority.pem -connect";
    bash(dir, &format!("{client} {addr} {options} < /dev/null")).status.success()
}

#[test]
fn only_the_configured_versions_and_cipher_suites_are_negotiated() {
    let scratch = scratch();
    let dir = scratch.path();
    make_certificates(dir);
    let config = "listeners=A://127.0.0.1:0,B://127.0.0.1:0,C://127.0.0.1:0\n\
        listener.security.protocol.map=A:SSL,B:SSL,C:SSL\nssl.keystore.location=broker.pem\n\
        ssl.cipher.suites=TLS_AES_256_GCM_SHA384, TLS_RSA_WITH_AES_128_CBC_SHA\n\
        listener.name.b.ssl.cipher.suites=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256\n\
        listener.name.c.ssl.cipher.suites=\nlistener.name.c.ssl.enabled.protocols=TLSv1.3\n";
    let mut node = Node::launch(dir, "node", config);
    let offers = [
        "-tls1_3 -ciphersuites TLS_AES_256_GCM_SHA384",
        "-tls1_3 -ciphersuites TLS_AES_128_GCM_SHA256",
        "-tls1_2 -cipher ECDHE-ECDSA-AES128-GCM-SHA256",
        "-tls1_2 -cipher ECDHE-ECDSA-AES256-GCM-SHA384",
    ];
    let taken = node.ready().into_iter().map(|at| offers.map(|offer| shakes_hands(dir, at, offer)));
    let expected =
        [[true, false, false, false], [false, false, true, false], [true, true, false, false]];
    assert_eq!(taken.collect::<Vec<_>>(), expected);
    let none = format!("{config}ssl.cipher.suites=TLS_RSA_WITH_AES_128_CBC_SHA\n");
    let said = Node::launch(dir, "none", &none).refusal();
    assert!(said.contains("add one of TLS_AES_256_GCM_SHA384"), "{said}");
    let rsa = format!("{config}ssl.cipher.suites=TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256\n");
    let said = Node::launch(dir, "rsa", &rsa).refusal();
    assert!(said.contains("no suite for the certificate's ECDSA key"), "{said}");
}

#[test]
fn stores_are_read_from_encrypted_files_and_from_values() {
    let scratch = scratch();
    let dir = scratch.path();
    make_certificates(dir);
    let script = block("sh", 5)
        + "openssl pkcs12 -export -in broker.crt -inkey broker.key -out key.p12 -passout pass:a
           openssl pkcs12 -export -nokeys -in authority.pem -out trust.p12 -passout pass:b
           openssl pkcs8 -topk8 -in broker.key -out secret.key -passout pass:c";
    assert!(bash(dir, &script).status.success());
    let pem = |name: &str| std::fs::read_to_string(dir.join(name)).expect(name).replace('\n', " ");
    let (chain, key, trust) = (pem("broker.crt"), pem("secret.key"), pem("authority.pem"));
    let config = format!(
        "listeners=A://127.0.0.1:0,B://127.0.0.1:0\nlistener.security.protocol.map=A:SSL,B:SSL\n\
         ssl.client.auth=required\n\
         listener.name.a.ssl.keystore.location=key.p12\nlistener.name.a.ssl.keystore.password=a\n\
         listener.name.a.ssl.truststore.location=trust.p12\n\
         listener.name.a.ssl.truststore.password=b\n\
         listener.name.b.ssl.keystore.certificate.chain={chain}\n\
         listener.name.b.ssl.keystore.key={key}\nlistener.name.b.ssl.key.password=c\n\
         listener.name.b.ssl.truststore.certificates={trust}\n"
    );
    let mut node = Node::launch(dir, "node", &config);
    for addr in node.ready() {
        assert!(shakes_hands(dir, addr, "-tls1_2 -cert alice.crt -key alice.key"));
        assert!(!shakes_hands(dir, addr, "-tls1_2"));
    }
    assert!(!node.log().contains("without authentication"), "{}", node.log());
}

#[test]
fn client_auth_applies_to_a_sasl_listener_only_with_its_prefix() {
    let scratch = scratch();
    let dir = scratch.path();
    make_certificates(dir);
    let users = "plain.sasl.jaas.config=Plain required user_alice=\"a\";";
    let config = format!(
        "listeners=A://127.0.0.1:0,B://127.0.0.1:0,SSL://127.0.0.1:0\n\
         listener.security.protocol.map=A:SASL_SSL,B:SASL_SSL\nsasl.enabled.mechanisms=PLAIN\n\
         ssl.keystore.location=broker.pem\nssl.truststore.location=authority.pem\n\
         ssl.client.auth=required\nlistener.name.b.ssl.client.auth=required\n\
         listener.name.a.{users}\nlistener.name.b.{users}\n"
    );
    let mut node = Node::launch(dir, "node", &config);
    let at = node.ready();
    assert!(logs_in(dir, at[0], "SASL_SSL", "alice", "a"));
    assert!(!shakes_hands(dir, at[1], "-tls1_2") && !shakes_hands(dir, at[2], "-tls1_2"));
    node.logs("to ask for certificates there, set listener.name.a.ssl.client.auth.");
}

#[test]
fn openssl_can_use_version_1_certificates_at_both_ends() {
    let scratch = scratch();
    let dir = scratch.path();
    make_certificates(dir);
    // OpenSSL 3.2 and later make version 1 only on request.
    let script = "new='openssl req -new -x509 -key broker.key -subj /CN=old -config /dev/null'
        sign='-CA authority.pem -CAkey authority.key -out old.crt'
        $new -x509v1 $sign || openssl x509 -req -in broker.csr $sign
        openssl x509 -in old.crt -noout -text | grep 'Version: 1'
        cat broker.key old.crt > old.pem";
    let made = bash(dir, script);
    assert!(made.status.success(), "{}", text(&made.stderr));
    let config = "listeners=SSL://127.0.0.1:0\nssl.client.auth=required\n\
        ssl.truststore.location=authority.pem\nssl.keystore.location=";
    let mut node = Node::launch(dir, "node", &format!("{config}old.pem"));
    let addr = node.ready()[0];
    assert!(shakes_hands(dir, addr, "-tls1_2 -cert old.crt -key broker.key"));
    assert!(!shakes_hands(dir, addr, "-tls1_2"));
}

/// A connection from a loopback address; none if the broker closes it unanswered.
fn connect_from(source: [u8; 4], to: SocketAddr) -> Option<TcpStream> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).expect("a socket");
    socket.bind(&SocketAddr::from((source, 0)).into()).expect("a loopback address");
    socket.connect(&to.into()).ok()?;
    let mut stream = TcpStream::from(socket);
    stream.set_read_timeout(Some(DEADLINE)).expect("a timeout");
    stream.write_all(&Wire::frame(1, &ApiVersionsRequest::default(), 0)).ok()?;
    stream.read_exact(&mut [0; 4]).ok().map(|()| stream)
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs 127.0.0.8 and 127.0.0.9")]
fn addresses_are_limited_by_the_file_and_by_dynamic_settings_that_outlast_a_restart() {
    const OVERRIDES: &str = "max.connections.per.ip.overrides";
    let (blocked, other) = ([127, 0, 0, 9], [127, 0, 0, 8]);
    let dir = scratch();
    let config = format!("{PLAIN}max.connections.per.ip=0\n{OVERRIDES}=localhost:9,127.0.0.9:1\n");
    let mut node = Node::launch(dir.path(), "node", &config);
    let addr = node.ready()[0];
    let first = connect_from(blocked, addr).expect("one is allowed");
    assert!(connect_from(blocked, addr).is_none() && connect_from(other, addr).is_none());
    drop(first);
    let mut admin = connect(addr);
    alter(&mut admin, "", "max.connections.per.ip", Some("5")).expect("accepted");
    assert!(connect_from(other, addr).is_some());
    alter(&mut admin, "1", OVERRIDES, Some("127.0.0.9:0")).expect("accepted");
    assert!(connect_from(blocked, addr).is_none());
    drop(node);
    let mut node = Node::launch(dir.path(), "node", PLAIN);
    let addr = node.ready()[0];
    assert!(connect_from(blocked, addr).is_none() && connect_from(other, addr).is_some());
    alter(&mut connect(addr), "1", OVERRIDES, None).expect("deleted");
    assert!(connect_from(blocked, addr).is_some());
}

#[test]
fn a_full_listener_waits_until_its_limit_is_raised() {
    const KEY: &str = "listener.name.b.max.connections";
    let dir = scratch();
    let config = format!(
        "listeners=A://127.0.0.1:0,B://127.0.0.1:0\n{KEY}=1\nmax.connection.creation.rate=1\n\
         listener.security.protocol.map=A:PLAINTEXT,B:PLAINTEXT\n"
    );
    let mut node = Node::launch(dir.path(), "node", &config);
    let at = node.ready();
    let _first = connect_from([127, 0, 0, 1], at[1]).expect("one is allowed");
    let mut second = connect(at[1]);
    second.send(&ApiVersionsRequest::default(), 0).expect("sent");
    // Later connections to the other listener are served, each in a window of its own.
    let mut admin = connect(at[0]);
    let asked = DescribeConfigsResource {
        resource_type: 4,
        resource_name: "1".into(),
        ..Default::default()
    };
    let request = DescribeConfigsRequest { resources: vec![asked], ..Default::default() };
    let response: DescribeConfigsResponse = admin.ask(&request, 4).expect("a response");
    let shown = |key: &str| response.results[0].configs.iter().find(|config| config.name == key);
    assert_eq!(shown(KEY).and_then(|config| config.value.as_deref()), Some("1"));
    assert!(shown("inter.broker.protocol.version").is_none(), "it is no key of Kafka 4");
    second.wait_at_most(Duration::from_millis(1500)).expect("a timeout");
    assert!(second.receive_raw().is_err(), "it is served beyond the limit");
    alter(&mut admin, "1", KEY, Some("2")).expect("accepted");
    second.wait_at_most(DEADLINE).expect("a timeout");
    assert_eq!(second.receive::<ApiVersionsResponse>(0).expect("a response").error_code, 0);
}

/// A level is only passed on to a library, which could ignore it.
#[test]
fn each_obeyed_compression_level_changes_the_stored_size() {
    let dir = scratch();
    let shell = Shell::new(dir.path());
    let line: String = (0..3000_u64).map(|n| format!("order {} ", n * n % 997)).collect();
    let codecs = ["gzip", "lz4", "zstd"];
    for (codec, level) in codecs.into_iter().flat_map(|codec| [(codec, 1), (codec, 9)]) {
        shell.ok(&format!(
            "topic create {codec}{level} --config compression.type={codec} \
             --config compression.{codec}.level={level}"
        ));
        shell.fed(&format!("produce {codec}{level}"), &line);
    }
    shell.broker.stop();
    for codec in codecs {
        let size = |level| {
            let segment = dir.path().join(format!("{codec}{level}-0/{:020}.log", 0));
            std::fs::metadata(segment).expect("a segment").len()
        };
        let row = table::topic(&format!("compression.{codec}.level")).expect("a row");
        assert_eq!(size(1) != size(9), row.fate == Fate::Obeyed, "{codec}");
    }
}

#[test]
fn a_dynamic_change_is_obeyed_logged_or_refused() {
    let dir = scratch();
    let mut node = Node::launch(dir.path(), "node", PLAIN);
    let mut admin = connect(node.ready()[0]);
    for (key, value, words) in [
        ("principal.builder.class", "a.B", "cannot be loaded"),
        ("listener.name.plaintext.principal.builder.class", "a.B", "cannot be loaded"),
        ("ssl.cipher.suites", "TLS_AES_256_GCM_SHA384", "Cannot update these configs"),
        ("listener.name.plaintext.ssl.client.auth", "required", "Cannot update these configs"),
        ("compression.type", "brotli", "must be one of"),
        ("config.providers", "env", "Cannot update these configs"),
        ("listener.name.other.max.connections", "1", "unknown client listener other"),
        ("max.connections.per.ip.overrides", "localhost:0", "expected IP-ADDRESS:COUNT"),
        ("max.connections.per.ip", "0", "no client could connect"),
        ("max.connections", "0", "no client could connect"),
        ("listener.name.plaintext.max.connection.creation.rate", "0", "no client could connect"),
    ] {
        let said = alter(&mut admin, "1", key, Some(value)).expect_err(key);
        assert!(said.contains(words), "{key}: {said}");
    }
    for key in ["num.io.threads", "replica.alter.log.dirs.io.max.bytes.per.second"] {
        alter(&mut admin, "1", key, Some("16")).expect(key);
        let words = format!("the dynamic setting {key} has no effect: ");
        until(&words, || node.log().contains(&words));
    }
}

#[test]
fn min_insync_replicas_in_the_file_is_not_silently_overridden() {
    let dir = scratch();
    let mut node = Node::launch(dir.path(), "node", &format!("{PLAIN}min.insync.replicas=1"));
    connect(node.ready()[0]).create("t").expect("it serves");
    assert!(!node.log().contains("min.insync.replicas"), "{}", node.log());
    drop(node);
    let node = Node::launch(dir.path(), "node", &format!("{PLAIN}min.insync.replicas=2"));
    node.logs("min.insync.replicas=2 has no effect: the cluster has stored 1");
}
