//! Who gets in, and who reads along: client certificates, and secrets in recordings.

mod lab;
mod stores;
mod trust;

use crate::broker::Broker;
use crate::certificates::{AUTHORIZER, block, make_certificates, path, write_config};
use crate::http;
use crate::ports::reserve;
use crate::process::until;
use crate::recordings::replays;
use crate::shell::{scratch, sordini, text};
use crate::wire::Wire;
use sordini_wire::message::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};
use std::process::{Command, Stdio};
use std::time::Duration;

#[test]
fn certificates_say_who_somebody_is_and_are_renewed_while_the_broker_runs() {
    let dir = scratch();
    make_certificates(dir.path());
    let shell = |commands: &str| {
        let done = Command::new("bash").current_dir(dir.path()).args(["-ec", commands]).output();
        let done = done.expect("bash runs");
        assert!(done.status.success(), "{}", text(&done.stderr));
        text(&done.stdout)
    };
    shell(&block("sh", 5));
    let served = write_config(dir.path(), "server.properties", 5);
    let args = ["--config", &served, "--http", "127.0.0.1:0", "--set", AUTHORIZER];
    let args = [&args[..], &["--set", "super.users=User:alice"]].concat();
    let log = dir.path().join("log");
    let mut logged = Command::new("sh");
    logged.args(["-c", "exec \"$@\" 2> \"$0\""]).arg(&log).arg(env!("CARGO_BIN_EXE_sordini"));
    let broker = Broker::start_by(logged, &reserve().to_string(), &dir.path().join("data"), &args);
    let addr = format!("localhost:{}", broker.addr.port());
    let command = |words: &str, keystore: &str| {
        let config = path(dir.path(), "client.properties");
        let (authority, own) = (path(dir.path(), "authority.pem"), path(dir.path(), keystore));
        let keys = format!(
            "security.protocol=SSL\nssl.truststore.location={authority}\n\
             ssl.keystore.location={own}\n"
        );
        std::fs::write(&config, keys).expect("written");
        let options = ["--broker", &addr, "--command-config", &config];
        sordini(words.split(' ').chain(options), "")
    };
    let made = command("topic create t", "alice.pem");
    assert!(made.status.success(), "{}", text(&made.stderr));
    // The broker's own certificate is good enough to get in, but nobody may do anything with it.
    assert_eq!(text(&command("topic list --json", "broker.pem").stdout).trim(), "[]");

    let client = format!(
        "openssl s_client -connect {addr} -CAfile authority.pem -cert alice.crt -key alice.key"
    );
    let mut open = Command::new("bash");
    open.current_dir(dir.path()).args(["-c", &format!("exec {client}")]);
    let mut open = open
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("it runs");
    let serial = || shell(&format!("{client} < /dev/null 2> /dev/null | openssl x509 -serial"));
    let renewed = |number: &str| {
        until("the new certificate", || serial().contains(&format!("serial={number}\n")));
    };
    let renew = |number: &str| {
        format!(
            "openssl x509 -req -in broker.csr -CA authority.pem -CAkey authority.key -days 9 \
             -copy_extensions copy -set_serial 0x{number} -out new.crt; \
             cat broker.key new.crt > new.pem; mv new.pem broker.pem"
        )
    };
    shell(&renew("4711"));
    renewed("4711");
    let (_, metrics) = http::ask(broker.http.expect("it was told to"), "GET /metrics", "", "");
    assert!(metrics.contains("sordini_certificate_days_left{listener=\"SSL\"} 8\n"), "{metrics}");
    shell("cp alice.key broker.pem");
    until("the failed reload", || {
        std::fs::read_to_string(&log).expect("a log").contains("cannot reload the certificate")
    });
    assert!(serial().contains("serial=4711\n"), "a broken file takes the old certificate's place");
    shell(&renew("4712"));
    renewed("4712");
    assert!(open.try_wait().expect("waited for").is_none(), "an open connection was lost");
    open.kill().expect("it runs");
    open.wait().expect("it ends");
    broker.stop();
}

#[test]
fn a_life_in_which_clients_log_in_is_lived_again_and_its_recording_lets_nobody_in() {
    let dir = scratch();
    let (data, life) = (dir.path().join("data"), path(dir.path(), "life"));
    let settings = [
        "listeners=SASL_PLAINTEXT://:0",
        "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256",
        "listener.name.sasl_plaintext.plain.sasl.jaas.config=Plain required user_old=\"teapot\";",
        "listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config=\
         Scram required user_admin=\"looking-glass\";",
    ];
    let args = settings.iter().flat_map(|setting| ["--set", setting]);
    let args: Vec<&str> = args.chain(["--record", &life]).collect();
    let config = path(dir.path(), "client.properties");
    let command = |broker: &Broker, (user, password): (&str, &str), words: &str, input: &str| {
        let login = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\n\
             sasl.jaas.config=Scram required username=\"{user}\" password=\"{password}\";\n"
        );
        std::fs::write(&config, login).expect("written");
        let addr = broker.addr.to_string();
        let options = ["--broker", &addr, "--command-config", &config];
        sordini(words.split(' ').chain(options), input)
    };
    let (admin, alice) = (("admin", "looking-glass"), ("alice", "wonderland"));
    for n in 0..2 {
        let broker = Broker::start(&data, &args);
        if n == 0 {
            let made = command(&broker, admin, "user add alice", "wonderland\n");
            assert!(made.status.success(), "{}", text(&made.stderr));
        }
        let done = command(&broker, alice, "produce t", "hello\n");
        assert!(done.status.success(), "{}", text(&done.stderr));
        assert!(
            !command(&broker, ("alice", "rabbit-hole"), "topic list --timeout 2", "")
                .status
                .success()
        );

        // As clients from before Kafka 1.0 say it: a token without a header.
        let mut old = Wire::connect(broker.addr, Duration::from_secs(10)).expect("it listens");
        let handshake = SaslHandshakeRequest { mechanism: "PLAIN".into(), ..Default::default() };
        let answer: SaslHandshakeResponse = old.ask(&handshake, 0).expect("an answer");
        assert_eq!(answer.error_code, 0);
        old.send_raw(b"\0\0\0\x0b\0old\0teapot").expect("sent");
        assert!(old.receive_raw().expect("an answer").is_empty());
        assert_eq!(old.create("t").expect("it is served"), 1);
        broker.kill();
    }
    for life in ["life", "life.1"] {
        let recording = dir.path().join(life);
        assert!(replays(&recording) > 10);
        let bytes = std::fs::read(recording).expect("a recording");
        let has = |text: &str| bytes.windows(text.len()).any(|some| some == text.as_bytes());
        for secret in ["teapot", "looking-glass", "wonderland", "rabbit-hole", "c=biws,r="] {
            assert!(!has(secret), "{life} has {secret}");
        }
        assert!(has("hello") && has("alice"), "{life} is empty");
    }
}

#[test]
fn a_secured_broker_shows_records_over_http_only_with_credentials() {
    let dir = scratch();
    let sasl = ["listeners=SASL_PLAINTEXT://:0", "sasl.enabled.mechanisms=PLAIN"];
    for (option, line, status) in [
        ("--http-messages", "GET /messages?topic=t&partition=0&from=0", 403),
        ("--http-rest", "GET /topics/t", 401),
    ] {
        let args = ["--http", "127.0.0.1:0", option, "--topic", "t", "--set"];
        // Nobody could log in.
        let serve = ["serve", "--listen", "127.0.0.1:0", "--data", &path(dir.path(), "data")];
        let said = text(&sordini([&serve[..], &args, &[AUTHORIZER]].concat(), "").stderr);
        assert!(said.contains(option) && said.contains("--http-token"), "{said}");

        let args = [&args[..], &[sasl[0], "--set", sasl[1]]].concat();
        let broker = Broker::start(&dir.path().join("data"), &args);
        assert_eq!(http::ask(broker.http.expect("--http"), line, "", "").0, status);
        broker.stop();
    }
    let args = ["--http", "127.0.0.1:0", "--http-messages", "--http-token", "secret"];
    let args = [&args[..], &["--set", AUTHORIZER, "--topic", "t"]].concat();
    let broker = Broker::start(&dir.path().join("data"), &args);
    let (addr, line) = (broker.http.expect("--http"), "GET /messages?topic=t&partition=0&from=0");
    assert_eq!(http::ask(addr, line, "", "").0, 401);
    assert_eq!(http::ask(addr, line, "Authorization: Bearer secret\r\n", "").0, 200);
    broker.stop();
}
