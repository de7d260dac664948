//! TLS, SCRAM and OAUTHBEARER with third-party clients.

use crate::broker::Broker;
use crate::certificates::{AUTHORIZER, make_certificates, path, write_config};
use crate::clients::{python, run};
use crate::ports::reserve;
use crate::process::{DEADLINE, until};
use crate::shell::{root, scratch, sordini, text};
use crate::wire::Wire;
use sordini_wire::message::api_versions::ApiVersionsRequest;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::{Command, Stdio};
use std::time::Duration;

#[test]
fn users_log_in_as_the_manual_says_and_nobody_else_does() {
    let python = python();
    let dir = scratch();
    make_certificates(dir.path());
    let served = write_config(dir.path(), "server.properties", 2);
    let admin = write_config(dir.path(), "admin.properties", 3);
    let args = ["--config", &served, "--set", AUTHORIZER, "--set", "super.users=User:admin"];
    let broker = Broker::start(&dir.path().join("data"), &args);
    let addr = format!("localhost:{}", broker.addr.port());
    let command = |words: &str, input: &str| {
        let words = words.split(' ').chain(["--broker", &addr, "--command-config", &admin]);
        sordini(words, input)
    };
    for (words, input) in
        [("user add alice", "wonder\n"), ("topic create t", ""), ("produce t", "one\ntwo\n")]
    {
        let out = command(words, input);
        assert!(out.status.success(), "{words}: {}", text(&out.stderr));
    }

    let classes = format!("{}/*", root().join("target/clients/java").display());
    let java = root().join("tests/clients/Secured.java");
    let mut program = Command::new("java");
    program
        .args(["-cp", &classes])
        .arg(java)
        .args([&*admin, &addr])
        .args(["bob", "builder", "alice", "t"]);
    let out = program.output().expect("Java runs");
    assert!(out.status.success(), "{}", text(&out.stderr));
    assert_eq!(text(&out.stdout), "[alice, bob]\n6\n{producer_byte_rate=1.0E9}\n");
    let out = command("consume t", "");
    assert_eq!(text(&out.stdout), "one\ntwo\nfrom Java\n", "{}", text(&out.stderr));

    let authority = path(dir.path(), "authority.pem");
    let of_c = |mechanism: &str, password: &str| {
        serde_json::json!({
            "security.protocol": "sasl_ssl", "ssl.ca.location": authority,
            "sasl.mechanism": mechanism, "sasl.username": "alice", "sasl.password": password,
        })
    };
    let of_python = serde_json::json!({
        "security_protocol": "SASL_SSL", "ssl_cafile": authority,
        "sasl_mechanism": "SCRAM-SHA-256", "sasl_plain_username": "bob",
        "sasl_plain_password": "builder",
    });
    let clients = root().join("tests/clients");
    for (script, config, steps) in [
        ("confluent_basic.py", of_c("SCRAM-SHA-512", "wonder"), 8),
        ("kafka_python_basic.py", of_python, 9),
    ] {
        let mut client = Command::new(&python);
        client.env("CLIENT_CONFIG", config.to_string()).arg(clients.join(script));
        run(client.arg(&addr).args(["--only", "core"]), steps);
    }

    let mut wrong = Command::new("kcat");
    for (key, value) in of_c("SCRAM-SHA-256", "Wonder").as_object().expect("keys") {
        wrong.arg("-X").arg(format!("{key}={}", value.as_str().expect("text")));
    }
    let out = wrong.args(["-b", &addr, "-m", "3", "-L"]).output().expect("kcat runs");
    let said = text(&out.stderr);
    assert!(!out.status.success() && said.contains("Invalid username or password"), "{said}");
    let out = command("user delete alice bob", "");
    assert!(out.status.success(), "{}", text(&out.stderr));
    broker.stop();
}

#[test]
fn real_clients_speak_tls_and_who_does_not_is_sent_away() {
    let python = python();
    let dir = scratch();
    make_certificates(dir.path());
    let keystore = format!("ssl.keystore.location={}", path(dir.path(), "broker.pem"));
    let secured = ["--set", "listeners=SSL://:0", "--set", &keystore, "--topic", "made:2"];
    let quick = ["--set", "group.initial.rebalance.delay.ms=0"];
    let broker = Broker::start(&dir.path().join("data"), &[&secured[..], &quick].concat());
    let addr = format!("localhost:{}", broker.addr.port());

    // Somebody who begins a handshake and says no more.
    let mut idle = TcpStream::connect(broker.addr).expect("it listens");
    idle.write_all(&[0x16, 3, 1]).expect("written");
    // Somebody who speaks no TLS.
    let mut plain = Wire::connect(broker.addr, Duration::from_secs(10)).expect("it listens");
    let refused = plain.ask::<_, ApiVersionsRequest>(&ApiVersionsRequest::default(), 0);
    assert!(refused.is_err(), "a plain request was answered");

    let authority = path(dir.path(), "authority.pem");
    let config = dir.path().join("kcat.conf");
    let lines = format!("security.protocol=ssl\nssl.ca.location={authority}\n");
    std::fs::write(&config, lines).expect("written");
    let clients = root().join("tests/clients");
    let kcat = clients.join("kcat_basic.sh");
    run(Command::new("bash").env("KCAT_CONFIG", &config).arg(kcat).arg(&addr), 17);
    let of_c = serde_json::json!({"security.protocol": "ssl", "ssl.ca.location": authority});
    let of_python = serde_json::json!({"security_protocol": "SSL", "ssl_cafile": authority});
    for (script, config, steps) in
        [("confluent_basic.py", of_c, 8), ("kafka_python_basic.py", of_python, 9)]
    {
        let mut client = Command::new(&python);
        client.env("CLIENT_CONFIG", config.to_string()).arg(clients.join(script));
        run(client.arg(&addr).args(["--only", "core"]), steps);
    }

    idle.set_read_timeout(Some(DEADLINE)).expect("a time");
    assert_eq!(idle.read(&mut [0]).expect("it is closed"), 0, "a handshake may last for ever");
    broker.stop();
}

#[test]
fn tokens_that_somebody_else_has_signed_say_who_somebody_is() {
    let python = python();
    let dir = scratch();
    make_certificates(dir.path());
    let token = |words: &[&str]| {
        let script = root().join("tests/clients/bearer.py");
        Command::new(&python).arg(script).args(words).output().expect("Python runs")
    };
    let folder = dir.path().to_str().expect("UTF-8");
    let made = token(&["keys", folder]);
    assert!(made.status.success(), "{}", text(&made.stderr));
    // It answers with the files of its folder.
    let provider = reserve();
    let (accept, port) = (provider.to_string(), provider.port());
    let mut server = Command::new("openssl");
    let certificate = ["-cert", "broker.crt", "-key", "broker.key"];
    server.current_dir(dir.path()).args(["s_server", "-WWW", "-accept", &accept]).args(certificate);
    let mut server = server.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("it runs");
    until("the key server", || TcpStream::connect(provider).is_ok());

    let url = format!("sasl.oauthbearer.jwks.endpoint.url=https://localhost:{port}/keys.json");
    let settings = [
        "listeners=SASL_PLAINTEXT://:0",
        "sasl.enabled.mechanisms=OAUTHBEARER",
        "sasl.oauthbearer.expected.audience=kafka",
        AUTHORIZER,
        "super.users=User:alice",
        &url,
    ];
    let args: Vec<&str> = settings.iter().flat_map(|setting| ["--set", setting]).collect();
    let args = [&args[..], &["--topic", "t"]].concat();
    let authority = dir.path().join("authority.pem");
    let data = dir.path().join("data");
    let broker = Broker::start_with_variable("SSL_CERT_FILE", &authority, &data, &args);
    let addr = format!("localhost:{}", broker.addr.port());
    let written = token(&["write", folder, &addr, "t"]);
    assert!(written.status.success(), "{}", text(&written.stderr));
    // Another key than the broker knows.
    let other = scratch();
    let folder = other.path().to_str().expect("UTF-8");
    assert!(token(&["keys", folder]).status.success());
    assert!(!token(&["write", folder, &addr, "t"]).status.success());
    server.kill().expect("it runs");
    server.wait().expect("it ends");
    broker.stop();
}
