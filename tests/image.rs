//! What the image runs, without a container: its script, as Testcontainers' module for Kafka starts it.

use crate::certificates::make_certificates;
use crate::cluster::free_ports;
use crate::configured::bash;
use crate::process::{line_with, spawn, until};
use crate::shell::{scratch, sordini, text};
use sordini_client::properties;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::{Child, Command};

/// The image's script, which finds the program where the image has it, and its data in `dir`.
fn image(dir: &Path) -> Command {
    let program = Path::new(env!("CARGO_BIN_EXE_sordini")).parent().expect("a directory");
    let path = format!("{}:{}", program.display(), std::env::var("PATH").expect("a path"));
    let mut image = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/src/image/run.sh"));
    image.env("PATH", path).env("TMPDIR", dir).env("KAFKA_LOG_DIRS", dir.join("data"));
    image.env("SORDINI_IMAGE_ROOT", dir);
    image
}

/// The broker's properties for these variables, and the script's warnings.
fn configured(dir: &Path, variables: &[(&str, &str)]) -> (BTreeMap<String, String>, String) {
    let mut image = image(dir);
    image.env_remove("KAFKA_LOG_DIRS").envs(variables.iter().copied()).arg("--print-config");
    let out = image.output().expect("it runs");
    assert!(out.status.success(), "{}", text(&out.stderr));
    let file = dir.join("printed.properties");
    fs::write(&file, &out.stdout).expect("written");
    let entries = properties::read_properties(&file).expect("properties");
    (entries.into_iter().map(|entry| (entry.key, entry.value)).collect(), text(&out.stderr))
}

fn mount_config(dir: &Path, content: &str) {
    fs::create_dir_all(dir.join("mnt/shared/config")).expect("a directory");
    fs::write(dir.join("mnt/shared/config/server.properties"), content).expect("written");
}

/// A started image, which is killed when the test ends.
struct Running(Child);

impl Running {
    fn start(image: &mut Command) -> Running {
        let mut running = Running(spawn(image));
        assert!(is_ready(&mut running.0), "the broker ended before it was ready");
        running
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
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
        fs::create_dir(&data).expect("a directory");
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

#[test]
fn listeners_follow_the_advertised_ones() {
    const ADVERTISED: &str = "KAFKA_ADVERTISED_LISTENERS";
    let dir = scratch();
    let listeners = |variables: &[_]| configured(dir.path(), variables).0["listeners"].clone();
    assert_eq!(listeners(&[]), "PLAINTEXT://:9092");
    assert_eq!(listeners(&[(ADVERTISED, "PLAINTEXT://localhost:29092")]), "PLAINTEXT://:29092");
    assert_eq!(listeners(&[(ADVERTISED, "A://a:1,B://[::1]:2")]), "A://:1,B://:2");
    assert_eq!(listeners(&[(ADVERTISED, "SSL://a:1"), ("KAFKA_LISTENERS", "")]), "SSL://:1");
    assert_eq!(listeners(&[(ADVERTISED, "A://a:1"), ("KAFKA_LISTENERS", "A://b:2")]), "A://b:2");
    mount_config(
        dir.path(),
        "#listeners=A://:3\r\nadvertised.listeners : SSL\\://a:1,\\\n B://b:2",
    );
    assert_eq!(listeners(&[]), "SSL://:1,B://:2");
    mount_config(dir.path(), "listeners=A://127.0.0.1:3\n");
    assert_eq!(listeners(&[(ADVERTISED, "A://a:1")]), "A://127.0.0.1:3");
}

#[test]
fn a_lone_plaintext_listener_is_also_on_9092_in_a_network_of_its_own() {
    const ADVERTISED: &str = "KAFKA_ADVERTISED_LISTENERS";
    const MAP: &str = "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP";
    let (dir, lone) = (scratch(), (ADVERTISED, "PLAINTEXT://localhost:29092"));
    let listening = |address: &str| {
        fs::create_dir_all(dir.path().join("proc/net")).expect("a directory");
        let table = format!("sl local_address rem_address st\n0: {address} 00000000:0000 0A\n");
        fs::write(dir.path().join("proc/net/tcp"), table).expect("written");
    };
    let listeners = |variables: &[_]| configured(dir.path(), variables).0["listeners"].clone();
    listening("0B00007F:A1B2");
    let (keys, _) = configured(dir.path(), &[lone]);
    assert_eq!(keys["listeners"], "PLAINTEXT://:29092,MAPPED://:9092");
    assert_eq!(
        keys["advertised.listeners"],
        "PLAINTEXT://localhost:29092,MAPPED://localhost:29092"
    );
    let file = dir.path().join("printed.properties");
    let checked = sordini(["config", "check", file.to_str().expect("UTF-8")], "");
    assert!(checked.status.success(), "{}{}", text(&checked.stdout), text(&checked.stderr));

    assert_eq!(
        listeners(&[(ADVERTISED, "A://a:1"), (MAP, "A:PLAINTEXT")]),
        "A://:1,MAPPED://:9092"
    );
    assert_eq!(listeners(&[(ADVERTISED, "PLAINTEXT://a:9092")]), "PLAINTEXT://:9092");
    assert_eq!(listeners(&[(ADVERTISED, "SSL://a:1")]), "SSL://:1");
    for other in [(MAP, "PLAINTEXT:SSL"), ("KAFKA_CONTROLLER_QUORUM_VOTERS", "1@a:9092,2@b:9092")] {
        assert_eq!(listeners(&[lone, other]), "PLAINTEXT://:29092", "{other:?}");
    }
    listening("00000000:0016");
    assert_eq!(listeners(&[lone]), "PLAINTEXT://:29092", "the host's network");
}

#[test]
fn an_advertised_tls_listener_serves_no_plaintext() {
    let dir = scratch();
    make_certificates(dir.path());
    let [secure, plain] = free_ports();
    let advertised = format!("SSL://127.0.0.1:{secure},PLAINTEXT://127.0.0.1:{plain}");
    let _running = Running::start(
        image(dir.path())
            .env("KAFKA_ADVERTISED_LISTENERS", advertised)
            .env("KAFKA_SSL_KEYSTORE_LOCATION", dir.path().join("broker.pem")),
    );
    let responds = |port: u16, options: &[&str]| {
        let at = format!("127.0.0.1:{port}");
        sordini([&["health", "--broker", &at], options].concat(), "").status.success()
    };
    let trust = format!("ssl.truststore.location={}", dir.path().join("authority.pem").display());
    assert!(responds(secure, &["-X", "security.protocol=SSL", "-X", &trust]));
    assert!(!responds(secure, &["--timeout", "1"]));
    assert!(responds(plain, &[]));
}

#[test]
fn log_dir_is_obeyed_unless_the_data_is_in_the_default_directory() {
    let dir = scratch();
    let (volume, default) = (dir.path().join("volume"), dir.path().join("var/lib/sordini"));
    let mut image = image(dir.path());
    image.env_remove("KAFKA_LOG_DIRS").env("KAFKA_LISTENERS", "PLAINTEXT://127.0.0.1:0");
    drop(Running::start(image.env("KAFKA_LOG_DIR", &volume)));
    assert!(volume.is_dir() && !default.exists());

    // Where an earlier image left it.
    fs::create_dir_all(dir.path().join("var/lib")).expect("a directory");
    fs::rename(&volume, &default).expect("moved");
    let (keys, said) = configured(dir.path(), &[("KAFKA_LOG_DIR", volume.to_str().expect("text"))]);
    assert_eq!(Path::new(&keys["log.dirs"]), default);
    assert!(said.contains("log.dir is not used"), "{said}");
}

#[test]
fn values_are_properties_text() {
    let dir = scratch();
    let read = |value: &str, literal: &str| {
        let variables =
            [("KAFKA_A", value), ("KAFKA_B", value), ("SORDINI_LITERAL_VALUES", literal)];
        let (keys, said) = configured(dir.path(), &variables);
        assert_eq!(keys["a"], keys["b"], "one value took in the next key");
        (keys["a"].clone(), said.contains("a backslash in KAFKA_A"))
    };
    for (value, expected, warns) in [
        ("Login required \\\n  user_a=\"b\" \\\r\n  c;\n", "Login required user_a=\"b\" c;", false),
        (r"RULE:^CN=(\\w+)$/$1/", r"RULE:^CN=(\w+)$/$1/", false),
        (r"RULE:^CN=(\w+)$/$1/", "RULE:^CN=(w+)$/$1/", true),
        ("-----BEGIN\nb=c\\\\\nd\re", "-----BEGIN\nb=c\\\nd\re", false),
        ("last\\", "last", true),
    ] {
        assert_eq!(read(value, ""), (expected.to_owned(), warns), "{value:?}");
    }
    assert_eq!(read("a\\w\\\nb\\", "true"), ("a\\w\\\nb\\".to_owned(), false));
}

#[test]
fn mounted_files_and_values_may_have_any_line_ending_and_a_byte_order_mark() {
    let dir = scratch();
    fs::create_dir_all(dir.path().join("etc/kafka/secrets")).expect("a directory");
    for end in ["\n", "\r\n", "\r"] {
        let file = "\u{feff}advertised.listeners=A://a:1,\\\n B://b:2\nlog.dirs=/d\n";
        mount_config(dir.path(), &file.replace('\n', end));
        let secret = format!("\u{feff}secret{end}");
        fs::write(dir.path().join("etc/kafka/secrets/key"), secret).expect("written");
        let continued = format!("one \\{end}  two");
        let variables = [("KAFKA_SSL_KEY_CREDENTIALS", "key"), ("KAFKA_A", &continued)];
        let (keys, _) = configured(dir.path(), &variables);
        let read = ["listeners", "log.dirs", "ssl.key.password", "a"].map(|key| &keys[key]);
        assert_eq!(read, ["A://:1,B://:2", "/d", "secret", "one two"], "{end:?}");
        assert!(keys.contains_key("advertised.listeners"));
    }
}

#[test]
fn plain_users_come_from_the_jaas_file_unless_a_listener_has_its_own() {
    let dir = scratch();
    let module = "org.apache.kafka.common.security.plain.PlainLoginModule required";
    let file = format!(
        "KafkaServer {{\r\n {module}\r\n user_a=\"p\\\"w\" // user_b=pw\r\n;\r\n}};\n\
         two.KafkaServer {{ {module} user_b=pw; }};\nClient {{ {module} user_c=pw; }};"
    );
    fs::write(dir.path().join("jaas.conf"), file).expect("written");
    let ports @ [one, two, own] = free_ports();
    let listeners = format!("ONE://127.0.0.1:{one},TWO://127.0.0.1:{two},OWN://127.0.0.1:{own}");
    let map = ["ONE", "TWO", "OWN"].map(|name| format!("{name}:SASL_PLAINTEXT")).join(",");
    let _running = Running::start(
        image(dir.path())
            .current_dir(dir.path())
            .env("KAFKA_OPTS", "-Da=b -Djava.security.auth.login.config=jaas.conf -Xmx1g")
            .env("KAFKA_LISTENERS", listeners)
            .env("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", map)
            .env("KAFKA_SECURITY_PROTOCOL", "SASL_PLAINTEXT")
            .env("KAFKA_SASL_ENABLED_MECHANISMS", "PLAIN")
            .env("KAFKA_LISTENER_NAME_OWN_PLAIN_SASL_JAAS_CONFIG", "P required \\\n user_c=pw;"),
    );
    let users = [("a", "p\"w"), ("b", "pw"), ("c", "pw")];
    for (port, (admitted, _)) in ports.into_iter().zip(users) {
        for (user, password) in users {
            let words = format!(
                "health --broker SASL_PLAINTEXT://127.0.0.1:{port} -X sasl.mechanisms=PLAIN \
                 -X sasl.username={user} -X sasl.password={password}"
            );
            let done = sordini(words.split(' '), "");
            assert_eq!(done.status.success(), user == admitted, "{words}: {}", text(&done.stderr));
        }
    }
}
