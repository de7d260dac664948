//! A source with mTLS and SCRAM, and where its credentials may be found.

use super::{SMALL, broker, has, lines, parsed};
use crate::broker::Broker;
use crate::certificates::{AUTHORIZER, make_certificates, path, write_config};
use crate::cluster::PROGRAM;
use crate::ports::reserve;
use crate::process::until;
use crate::recordings::replays;
use crate::secured_cluster::SecuredCluster;
use crate::shell::{Shell, scratch, sordini, text};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

const PASSWORD: &str = "only-the-source-knows";
const STORE_PASSWORD: &str = "opens-the-keystore";
const FILE: &str = ".mirror-credentials";

/// A broker whose sessions are short, and the properties of its administrator.
struct Source {
    shell: Shell,
    properties: String,
    dir: tempfile::TempDir,
}

impl Source {
    fn start() -> Source {
        let dir = scratch();
        make_certificates(dir.path());
        let export = "pkcs12 -export -in broker.pem -out client.p12 -passout".split(' ');
        let mut openssl = Command::new("openssl");
        openssl.current_dir(dir.path()).args(export).arg(format!("pass:{STORE_PASSWORD}"));
        assert!(openssl.status().expect("openssl runs").success());
        let (authority, store) =
            (path(dir.path(), "authority.pem"), path(dir.path(), "client.p12"));
        let write = |name, number, more: String| {
            let file = write_config(dir.path(), name, number);
            let text = fs::read_to_string(&file).expect("written").replace("CHANGE-ME", PASSWORD);
            let text = text.replace("bootstrap.servers=", "#");
            fs::write(&file, text + &more).expect("written");
            file
        };
        let server = format!(
            "{AUTHORIZER}\nsuper.users=User:admin\nconnections.max.reauth.ms=2000\n\
             listener.name.sasl_ssl.ssl.client.auth=required\nssl.truststore.location={authority}\n"
        );
        let client =
            format!("ssl.keystore.location={store}\nssl.keystore.password={STORE_PASSWORD}\n");
        let (server, properties) = (write("server", 2, server), write("client", 3, client));
        Source { shell: broker(dir.path(), "data", &["--config", &server]), properties, dir }
    }

    /// Repeats a command whose session has expired under it.
    fn ok(&self, words: &str, input: &str) -> String {
        let (words, mut out) = (format!("{words} --command-config {}", self.properties), None);
        until(&words, || {
            let out = out.insert(self.shell.run(&words, input));
            eprint!("{}", text(&out.stderr));
            out.status.success() || text(&out.stderr).contains("ALREADY_EXISTS")
        });
        text(&out.expect("it has run").stdout)
    }

    fn create(&self) -> String {
        let (address, file) = (self.shell.broker.addr, &self.properties);
        format!("mirror create old --source {address} --source-config {file}")
    }

    /// The properties with a change.
    fn changed(&self, old: &str, new: &str) -> String {
        let (file, text) = (path(self.dir.path(), "changed"), fs::read_to_string(&self.properties));
        fs::write(&file, text.expect("written").replace(old, new)).expect("written");
        self.create().replace(&self.properties, &file)
    }
}

/// The names of the files below a directory that have a secret of the source.
fn files_with_secrets(dir: &Path) -> Vec<String> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).expect("a directory").map(|entry| entry.expect("an entry")) {
        if entry.path().is_dir() {
            found.extend(files_with_secrets(&entry.path()));
            continue;
        }
        // The rest of a journal is preallocated.
        let mut bytes = Vec::new();
        let file = fs::File::open(entry.path()).expect("a file");
        std::io::Read::read_to_end(&mut std::io::Read::take(file, 4 << 20), &mut bytes)
            .expect("read");
        let content = text(&bytes);
        if content.contains(PASSWORD) || content.contains(STORE_PASSWORD) {
            found.push(entry.file_name().to_string_lossy().into_owned());
        }
    }
    found
}

#[test]
fn a_secured_source_moves_to_three_secured_nodes_while_one_is_down() {
    let source = Source::start();
    let options = |dir: &Path, id: usize| {
        let record = ["--record".to_owned(), path(dir, &format!("recording{id}"))];
        Vec::from_iter(SMALL.map(str::to_owned).into_iter().chain(record))
    };
    let mut cluster = SecuredCluster::found(options);
    let dir = cluster.dir().to_owned();
    source.ok("topic create orders --partitions 2 --config retention.ms=3d", "");
    source.ok("produce orders --json", &lines(0..20));
    source.ok("acl add alice read --topic orders", "");
    source.ok("quota set --user alice producer_byte_rate=12345", "");
    source.ok("user add alice", "secret\n");
    cluster.kill(3);
    cluster.ok(1, &source.create(), "");
    has(&cluster.ok(2, "mirror start old ord.* --wait", ""), &["(orders)", "user alice"]);
    has(&cluster.ok(1, "topic describe orders", ""), &["259200000"]);
    has(&cluster.ok(1, "acl list", ""), &["alice"]);
    has(&cluster.ok(1, "quota list", ""), &["12345"]);

    // The node that was down gets the credentials from the others.
    cluster.restart(3, &options(&dir, 3));
    until("the credentials", || dir.join("3").join(FILE).exists());
    cluster.kill(1);
    source.ok("topic alter orders --partitions 3 --set retention.ms=4d", "");
    source.ok("produce orders --json", &lines(20..40));
    source.ok("produce orders-eu --json", &lines(0..5));
    source.ok("produce other --json", &lines(0..5));
    source.ok("group reset billing --topic orders --to 2 --execute", "");
    has(&cluster.ok(2, "mirror start old ord.* --wait", ""), &["(orders, orders-eu)"]);
    until("the cut-over", || {
        let out = cluster.run(3, "mirror stop old --yes", "");
        assert!(
            out.status.success() || text(&out.stderr).contains("lags by"),
            "{}",
            text(&out.stderr)
        );
        out.status.success()
    });
    for topic in ["orders", "orders-eu"] {
        let consume = format!("consume {topic} --json");
        assert_eq!(parsed(&cluster.ok(2, &consume, "")), parsed(&source.ok(&consume, "")));
    }
    has(&cluster.ok(2, "topic describe orders", ""), &["345600000"]);
    let describe = "group describe billing";
    assert_eq!(cluster.ok(2, describe, ""), source.ok(describe, ""));
    cluster.ok(2, "produce orders", "new\n");
    cluster.ok(2, &format!("mirror reverse old --yes --source-config {}", source.properties), "");
    until("the way back", || source.ok("consume orders", "").contains("new"));

    cluster.ok(2, &format!("backup {}", path(&dir, "backup")), "");
    (2..=3).for_each(|id| cluster.kill(id));
    assert_eq!(files_with_secrets(&dir), [FILE; 3]);
    assert!(replays(&dir.join("recording3")) > 20);
}

#[test]
fn credentials_are_checked_kept_across_a_restart_and_shown_nowhere() {
    let (source, dir, address) = (Source::start(), scratch(), reserve().to_string());
    let (data, file) = (dir.path().join("data"), dir.path().join("data").join(FILE));
    let start = || {
        let mut logged = Command::new("sh");
        logged.args([
            "-c",
            "RUST_LOG=debug exec \"$@\" 2>>\"$0\"",
            &path(dir.path(), "log"),
            PROGRAM,
        ]);
        Shell { broker: Broker::start_by(logged, &address, &data, &SMALL) }
    };
    let new = start();
    source.ok("produce orders", "one\n");
    let wrong = source.changed(PASSWORD, &format!("{PASSWORD}!"));
    let mut said = new.refused(&wrong);
    has(&said, &["nothing was changed", "invalid username or password"]);
    said += &new.refused(&format!("{wrong} --no-probe"));
    has(&said, &["the mirror old cannot use its source", "update --source-config"]);
    has(
        &new.refused(&source.changed("ssl.truststore.type", "ssl.provider")),
        &["obey ssl.provider"],
    );
    has(&new.refused(&source.changed("=SCRAM-SHA-512", "=OAUTHBEARER")), &["OAuth tokens"]);
    said += &new.ok(&source.create().replace("create", "update"));
    said += &new.ok("mirror start old --wait");
    has(&new.refused("mirror update old --source 127.0.0.1:1"), &["give --source-config again"]);
    assert_eq!(fs::metadata(&file).expect("it exists").permissions().mode() & 0o777, 0o600);

    new.broker.stop();
    let checked = sordini(["check", &path(dir.path(), "data")], "");
    assert!(checked.status.success() && !text(&checked.stdout).contains(FILE));
    let new = start();
    source.ok("produce orders", "two\n");
    until("the copy", || new.ok("consume orders").contains("two"));
    let log = fs::read_to_string(dir.path().join("log")).expect("a log");
    assert!(!log.contains("lacks the credentials"), "{log}");
    said += &(new.ok("mirror describe") + &new.ok("mirror describe --json"));
    said += &text(&new.run("diagnostics --output -", "").stdout);
    let backup = ["backup", &path(dir.path(), "backup"), "--data", &path(dir.path(), "data")];
    assert!(sordini(backup, "").status.success());
    new.broker.stop();
    fs::write(dir.path().join("output"), said).expect("written");
    assert_eq!(files_with_secrets(dir.path()), [FILE]);

    let mut bytes = fs::read(&file).expect("it exists");
    bytes[50] ^= 1;
    fs::write(&file, bytes).expect("written");
    let new = start();
    until("the problem", || new.ok("mirror describe").contains("lacks the credentials"));
    until("the warning", || {
        fs::read_to_string(dir.path().join("log")).expect("a log").contains("is corrupt")
    });
    new.ok(&source.create().replace("create", "update"));
    new.ok("mirror stop old --force --yes");
    new.ok("mirror delete old");
    until("the removal", || !file.exists());
}
