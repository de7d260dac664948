//! What the image runs, without a container: its script, as Testcontainers' module for Kafka starts it.

use crate::certificates::make_certificates;
use crate::cluster::free_ports;
use crate::configured::bash;
use crate::process::{line_with, spawn, until};
use crate::shell::{scratch, sordini, text};
use std::path::Path;
use std::process::{Child, Command};

/// The image's script, which finds the program where the image has it, and its data in `dir`.
fn image(dir: &Path) -> Command {
    let program = Path::new(env!("CARGO_BIN_EXE_sordini")).parent().expect("a directory");
    let path = format!("{}:{}", program.display(), std::env::var("PATH").expect("a path"));
    let mut image = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/src/image/run.sh"));
    image.env("PATH", path).env("TMPDIR", dir).env("KAFKA_LOG_DIRS", dir.join("data"));
    image
}

/// Waits for the words that others wait for; false if the script ends without them.
fn is_ready(child: &mut Child) -> bool {
    line_with(child, "Transitioning from RECOVERY to RUNNING").is_some()
}

#[test]
fn listeners_need_no_advertised_addresses() {
    let dir = scratch();
    let mut child = spawn(
        image(dir.path())
            .env("KAFKA_LISTENERS", "INSIDE://127.0.0.1:0,HOST://127.0.0.1:0")
            .env("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "INSIDE:PLAINTEXT,HOST:PLAINTEXT"),
    );
    let is_ready = is_ready(&mut child);
    let _ = child.kill();
    let _ = child.wait();
    assert!(is_ready, "the broker ended before it was ready");
}

#[test]
fn the_image_takes_what_others_tell_apache_kafkas() {
    let dir = scratch();
    let [outside, inside] = free_ports();
    // The module writes this file when it knows the port that the host gave to the container.
    let script = format!(
        "export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:{outside},BROKER://127.0.0.1:{inside}\n\
         exec {}/src/image/run.sh\n",
        env!("CARGO_MANIFEST_DIR")
    );
    let mut child = spawn(
        image(dir.path())
            .args(["sh", "-c", &script])
            .env("CLUSTER_ID", "4L6g3nShT-eMCtK--X86sw")
            .env("KAFKA_CREATE_TOPICS", "orders:3:1,prices:1:1:compact")
            .env("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER")
            .env("KAFKA_CONTROLLER_QUORUM_VOTERS", "1@localhost:9094")
            .env("KAFKA_HEAP_OPTS", "-Xmx1g")
            .env("KAFKA_INTER_BROKER_LISTENER_NAME", "BROKER")
            .env(
                "KAFKA_LISTENERS",
                format!(
                    "PLAINTEXT://127.0.0.1:{outside},BROKER://127.0.0.1:{inside},CONTROLLER://:9094"
                ),
            )
            .env(
                "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP",
                "BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
            )
            .env("KAFKA_NODE_ID", "1")
            .env("KAFKA_NOBODY_KNOWS_THIS", "x")
            .env("KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR", "1")
            .env("KAFKA_PROCESS_ROLES", "broker,controller"),
    );
    let is_ready = is_ready(&mut child);
    let listed = |port: u16| {
        let out = sordini(["topic", "list", "--broker", &format!("localhost:{port}")], "");
        text(&out.stdout)
    };
    let (out, in_) = (listed(outside), listed(inside));
    let _ = child.kill();
    let _ = child.wait();
    assert!(is_ready, "the broker ended before it was ready");
    assert!(out.contains("orders") && out.contains("prices"), "{out}");
    assert_eq!(out, in_);
}

#[test]
fn containers_that_know_their_controllers_are_a_cluster() {
    let dir = scratch();
    let ports: [u16; 6] = free_ports();
    let voters = (1..=3).map(|node| format!("{node}@127.0.0.1:{}", ports[node - 1]));
    let voters = voters.collect::<Vec<_>>().join(",");
    let start = |node: usize| {
        let listeners =
            format!("PLAINTEXT://127.0.0.1:{},CONTROLLER://:{}", ports[node + 2], ports[node - 1]);
        let data = dir.path().join(node.to_string());
        std::fs::create_dir(&data).expect("a directory");
        spawn(
            image(&data)
                .env("CLUSTER_ID", "4L6g3nShT-eMCtK--X86sw")
                .env("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER")
                .env("KAFKA_CONTROLLER_QUORUM_VOTERS", &voters)
                .env("KAFKA_LISTENERS", listeners)
                .env("KAFKA_NODE_ID", node.to_string())
                .env("KAFKA_PROCESS_ROLES", "broker,controller"),
        )
    };
    let mut nodes = [1, 2, 3].map(start);
    let are_ready = nodes.iter_mut().all(is_ready);
    let at = format!("127.0.0.1:{}", ports[3]);
    let made = sordini(["topic", "create", "orders", "--replicas", "3", "--broker", &at], "");
    for node in &mut nodes {
        let _ = node.kill();
        let _ = node.wait();
    }
    assert!(are_ready, "a node ended before it was ready");
    assert!(made.status.success(), "{}", text(&made.stderr));
}

#[test]
fn the_image_finds_its_secrets_and_skips_no_key_that_protects() {
    let dir = scratch();
    make_certificates(dir.path());
    let script = r"openssl pkcs12 -export -in broker.crt -inkey broker.key -out key.p12 \
        -passout 'pass:a\b'; printf '%s\n' 'a\b' > password";
    assert!(bash(dir.path(), script).status.success());
    let start = |name: &str, value: &str| {
        spawn(
            image(dir.path())
                .env("SORDINI_SECRETS_DIR", dir.path())
                .env("KAFKA_LISTENERS", "SSL://127.0.0.1:0")
                .env("KAFKA_SSL_KEYSTORE_FILENAME", "key.p12")
                .env("KAFKA_SSL_KEYSTORE_CREDENTIALS", "password")
                .env(name, value),
        )
    };
    let mut child = start("KAFKA_SSL_SERVICE_PORT", "9093");
    let is_ready = is_ready(&mut child);
    let _ = child.kill();
    let _ = child.wait();
    assert!(is_ready, "Kubernetes sets that variable for a service");
    let mut child = start("KAFKA_SSL_CLIENTAUTH", "required");
    until("the refusal", || child.try_wait().expect("seen").is_some());
    assert_eq!(child.wait().expect("it has ended").code(), Some(1));
}
