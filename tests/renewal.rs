//! Certificates and secrets that are renewed while nodes run.

use crate::broker::Broker;
use crate::certificates::{make_certificates, path};
use crate::http;
use crate::nodes::{Layout, together};
use crate::ports::reserve;
use crate::process::until;
use crate::shell::{scratch, sordini, text};
use std::fs;
use std::path::Path;
use std::process::Command;

const PROVIDER: &str = "config.providers=dir\n\
    config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider\n";

/// Writes a version of a Secret, with a CA of its own. All its passwords begin with `version`.
fn make_secret(dir: &Path, version: &str) {
    let own = dir.join(version);
    fs::create_dir(&own).expect("created");
    make_certificates(&own);
    for name in ["password", "token", "metrics"] {
        fs::write(own.join(name), format!("{version}-{name}\n")).expect("written");
    }
    let client = format!(
        "security.protocol=SASL_SSL\nssl.ca.location={}\nsasl.mechanism=SCRAM-SHA-512\n\
         sasl.username=admin\nsasl.password={version}-password\n",
        path(&own, "authority.pem")
    );
    fs::write(own.join("client"), client).expect("written");
}

/// Swaps a link, as the kubelet does.
fn mount(dir: &Path, version: &str) {
    std::os::unix::fs::symlink(version, dir.join("next")).expect("linked");
    fs::rename(dir.join("next"), dir.join("secret")).expect("renamed");
}

#[test]
fn a_cluster_takes_a_new_ca_and_new_secrets_and_keeps_them_when_the_next_are_broken() {
    let scratch = scratch();
    let (dir, layout, ports) = (scratch.path(), Layout::new(3), [(); 3].map(|()| reserve()));
    ["old", "new", "bad"].into_iter().for_each(|version| make_secret(dir, version));
    mount(dir, "old");
    let keys = "listeners=SASL_SSL://:9092\nsecurity.inter.broker.protocol=SSL\n\
        ssl.keystore.certificate.location=DIR/broker.crt\n\
        ssl.keystore.key.location=DIR/broker.key\nssl.truststore.location=DIR/authority.pem\n\
        listener.name.http.ssl.keystore.certificate.chain=${dir:DIR:broker.crt}\n\
        listener.name.http.ssl.keystore.key=${dir:DIR:broker.key}\n\
        sasl.enabled.mechanisms=SCRAM-SHA-512\n\
        listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config=\
        ScramLoginModule required user_admin=\"${dir:DIR:password}\";\n\
        http.token=${dir:DIR:token}\nhttp.metrics.token=${dir:DIR:metrics}\n\
        http.tls.enable=true\nhttp.rest.enable=true\n";
    let config = path(dir, "server.properties");
    fs::write(&config, keys.replace("DIR", &path(dir, "secret")) + PROVIDER).expect("written");
    let start = |id: usize| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_sordini"));
        command.env("SORDINI_COMMAND_CONFIG", dir.join("secret/client"));
        let args = ["--config", &config, "--http", &ports[id - 1].to_string()];
        layout.start_by(command, id, &dir.join(id.to_string()), &args)
    };
    let works = |id: usize, client: &str, words: &str| {
        let options = ["--broker", &layout.listen(id), "--command-config", &path(dir, client)];
        sordini(words.split(' ').chain(options), "").status.success()
    };
    // It trusts only the new CA.
    let https = |id: usize, token: &str, route: &str| {
        let mut curl = Command::new("curl");
        curl.args(["-sf", "--noproxy", "*", "--cacert", &path(dir, "new/authority.pem")]);
        curl.args(["-H", &format!("Authorization: Bearer {token}")]);
        let out = curl.arg(format!("https://{}{route}", ports[id - 1])).output().expect("it runs");
        out.status.success().then(|| text(&out.stdout))
    };
    let has_failures = |id: usize, count: usize| {
        let metrics = https(id, "new-metrics", "/metrics").unwrap_or_default();
        metrics.contains(&format!("sordini_reload_failures {count}\n"))
    };
    let [_one, _two, three] = together([1, 2, 3], start);
    assert!(works(1, "old/client", "topic create t --partitions 3 --replicas 3"));

    three.kill();
    mount(dir, "new");
    let stale = fs::read_to_string(dir.join("new/client")).expect("the file");
    fs::write(dir.join("stale"), stale.replace("new-password", "old-password")).expect("written");
    for id in [1, 2] {
        until("the new login", || works(id, "new/client", "health --timeout 1"));
        until("the new metrics token", || has_failures(id, 0));
        assert!(!works(id, "stale", "health"), "the old password is still valid");
        assert_eq!(https(id, "old-token", "/metrics"), None);
    }
    // The other node leads some of these, so they need this node's own renewed login.
    for (id, partition) in [1, 2].into_iter().flat_map(|id| [0, 1, 2].map(|n| (id, n))) {
        let route = format!("/topics/t/partitions/{partition}/offsets");
        until("a request to the leader", || https(id, "new-token", &route).is_some());
    }
    // It knows only the new CA, for connections in both directions.
    let _three = start(3);
    assert!(works(3, "new/client", "cluster check --wait 60"));

    fs::copy(dir.join("old/broker.key"), dir.join("bad/broker.key")).expect("copied");
    for name in ["password", "token", "client"] {
        fs::write(dir.join("bad").join(name), "").expect("written");
    }
    mount(dir, "bad");
    // Three certificates, the SASL and HTTP secrets, and the node's login.
    until("the failed reloads", || has_failures(1, 6));
    assert!(works(1, "new/client", "topic create u"));
    mount(dir, "new");
    until("the repair", || has_failures(1, 0));
}

#[test]
fn the_jaas_file_is_watched_and_sighup_rereads_the_configuration() {
    let scratch = scratch();
    let dir = scratch.path();
    let [config, jaas, recording] = ["config", "jaas", "recording"].map(|name| path(dir, name));
    let set_user = |name: &str| {
        let line = format!("KafkaServer {{ PlainLoginModule required user_{name}=\"xyzzy\"; }};");
        fs::write(&jaas, line).expect("written");
    };
    let set_secrets = |secret: &str, more: &str| {
        let keys = format!(
            "listeners=SASL_PLAINTEXT://:9092\nsasl.enabled.mechanisms=PLAIN\n\
             java.security.auth.login.config={jaas}\nhttp.token={secret}\n{more}"
        );
        fs::write(&config, keys).expect("written");
    };
    set_user("alice");
    set_secrets("first", "");
    let args = ["--config", &config, "--http", "127.0.0.1:0", "--record", &recording];
    let broker = Broker::start(&dir.join("data"), &args);
    let logs_in = |user: &str| {
        let (client, addr) = (path(dir, "client"), broker.addr.to_string());
        let keys = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.password=xyzzy";
        fs::write(&client, format!("{keys}\nsasl.username={user}")).expect("written");
        sordini(["health", "--broker", &addr, "--command-config", &client], "").status.success()
    };
    let metrics = |token: &str| {
        let header = format!("Authorization: Bearer {token}\r\n");
        http::ask(broker.http.expect("it has the port"), "GET /metrics", &header, "")
    };
    assert!(logs_in("alice"));
    set_secrets("second", "");
    set_user("bob");
    until("the new user", || logs_in("bob"));
    assert!(!logs_in("alice"));
    assert_eq!(metrics("first").0, 200, "an edit has taken effect without SIGHUP");

    broker.signal("-HUP");
    until("the new token", || metrics("second").0 == 200);
    assert_eq!(metrics("first").0, 401);
    set_secrets("third", "num.partitions=x");
    broker.signal("-HUP");
    until("the refusal", || metrics("second").1.contains("sordini_reload_failures 1\n"));
    broker.stop();

    let recorded = fs::read(&recording).expect("the recording");
    assert!(!recorded.windows(5).any(|bytes| bytes == b"xyzzy"));
    let replayed = sordini(["sim", "replay", &recording], "");
    assert!(replayed.status.success(), "{}", text(&replayed.stderr));
}

#[test]
fn separate_pem_files_need_each_other_and_exclude_a_keystore() {
    let dir = scratch();
    make_certificates(dir.path());
    let (config, at) = (path(dir.path(), "config"), path(dir.path(), ""));
    for (more, expected) in [
        ("", "set both"),
        ("ssl.keystore.key.location=DIR/broker.csr", "no private key"),
        ("ssl.keystore.location=DIR/broker.pem", "set one kind"),
    ] {
        let keys = "listeners=SSL://127.0.0.1:1\nssl.keystore.certificate.location=DIR/broker.crt";
        fs::write(&config, format!("{keys}\n{more}").replace("DIR/", &at)).expect("written");
        let out = sordini(["config", "check", &config], "");
        let said = text(&out.stdout) + &text(&out.stderr);
        assert!(!out.status.success() && said.contains(expected), "{said}");
    }
}
