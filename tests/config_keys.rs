//! Every broker key of Kafka has a fate, and `sordini config check` shows it.

mod defaults;
mod fields;
mod options;

use crate::certificates::{AUTHORIZER, make_certificates, path};
use crate::configured::Node;
use crate::shell::{root, scratch, sordini, text};
use sordini_core::config::broker::BrokerConfig;
use sordini_core::config::fate::{Verdict, is_critical};
use sordini_core::config::table::{self, BROKER_TABLES, Check, Fate, Row, Type};
use std::collections::BTreeMap;
use std::fs;

#[test]
fn every_key_of_kafka_4_has_a_row_and_its_default_is_accepted() {
    let keys = fs::read_to_string(root().join("tests/data/broker_keys.txt")).expect("the list");
    let keys: Vec<&str> = keys.lines().filter(|line| !line.starts_with('#')).collect();
    assert_eq!(keys.len(), 360);
    for line in keys {
        let words: Vec<&str> = line.splitn(3, ' ').chain([""]).collect();
        let (name, kind, default) = (words[0], words[1], words[2]);
        let row = table::broker(name).unwrap_or_else(|| panic!("{name} has no row"));
        assert_eq!(format!("{:?}", row.kind).to_uppercase(), kind, "{name}");
        if default != "null" {
            BrokerConfig::judge(name, default).unwrap_or_else(|error| panic!("{error}"));
        }
    }
}

/// The keys of Kafka 3's sample files, and those that its operators commonly add.
const KAFKA_3: &str = "broker.id=0\nlisteners=PLAINTEXT://127.0.0.1:0\nnum.network.threads=3\n\
    num.io.threads=8\nsocket.send.buffer.bytes=102400\nsocket.receive.buffer.bytes=102400\n\
    socket.request.max.bytes=104857600\nnum.partitions=1\nnum.recovery.threads.per.data.dir=1\n\
    offsets.topic.replication.factor=1\ntransaction.state.log.replication.factor=1\n\
    transaction.state.log.min.isr=1\nlog.flush.interval.messages=10000\n\
    log.flush.interval.ms=1000\nlog.retention.hours=168\nlog.retention.check.interval.ms=300000\n\
    zookeeper.connect=localhost:2181\nzookeeper.connection.timeout.ms=18000\n\
    zookeeper.session.timeout.ms=18000\nzookeeper.set.acl=true\nzookeeper.ssl.client.enable=true\n\
    inter.broker.protocol.version=3.6-IV2\nlog.message.format.version=3.0\n\
    log.message.downconversion.enable=false\nbroker.id.generation.enable=false\n\
    reserved.broker.max.id=10000\nleader.imbalance.per.broker.percentage=5\n\
    controlled.shutdown.max.retries=5\ncontrolled.shutdown.retry.backoff.ms=1000\n\
    offsets.commit.required.acks=-1\npassword.encoder.secret=xyzzy\n\
    auto.include.jmx.reporter=false\nssl.enabled.protocols=TLSv1.2,TLSv1.1,TLSv1\n\
    ssl.secure.random.implementation=SHA1PRNG\nssl.endpoint.identification.algorithm=\n\
    unclean.leader.election.enable=true\ncordoned.log.dirs=*\n\
    leader.replication.throttled.rate=1000\nfollower.replication.throttled.rate=1000\n";

#[test]
fn a_file_of_kafka_3_starts_with_specific_warnings() {
    let dir = scratch();
    let mut node = Node::launch(dir.path(), "node", KAFKA_3);
    node.ready();
    let log = node.log();
    let warnings: Vec<&str> = log.lines().filter(|line| line.contains("WARN")).collect();
    let expected = ["zookeeper.connect has no effect: There is no ZooKeeper, so brokers"];
    for words in expected {
        assert!(warnings.iter().any(|line| line.contains(words)), "{words}: {log}");
    }
    assert!(log.contains("num.io.threads has no effect here: One event loop"), "{log}");
}

fn rows() -> impl Iterator<Item = &'static Row> {
    BROKER_TABLES.into_iter().flatten()
}

#[test]
fn a_critical_key_is_irrelevant_only_if_it_tunes_something_that_cannot_be_enabled() {
    // The switch of each family is refused or warned of; the rest of it then has nothing to tune.
    let families = [
        ("zookeeper.", "zookeeper.connect=a:2181"),
        ("control.plane.", "zookeeper.connect=a:2181"),
    ];
    for (_, switch) in families {
        let (key, value) = switch.split_once('=').expect("a pair");
        assert!(matches!(BrokerConfig::judge(key, value), Err(_) | Ok(Verdict::Warned(_))));
    }
    // Logins of the broker itself, and Kerberos: `ports.rs` and `listener.rs` refuse both.
    let unused = ["sasl.kerberos.", "sasl.login.", "sasl.mechanism.", "sasl.client.", "share."];
    let outbound = ["assertion.", "client.credentials.", "jwt.retriever.", "scope", "token."];
    // Timers of Kafka's implementation, whose names merely look critical.
    let is_timer = |name: &str| {
        name.starts_with("controller.quorum.") && (name.ends_with(".ms") || name.ends_with("bytes"))
            || name.ends_with("checkpoint.interval.ms")
    };
    for row in rows().filter(|row| row.fate == Fate::Irrelevant && is_critical(row.name)) {
        let mut prefixes = families.iter().map(|(prefix, _)| prefix).chain(&unused);
        let of_oauth = row.name.strip_prefix("sasl.oauthbearer.").unwrap_or_default();
        let is_excused = prefixes.any(|prefix| row.name.starts_with(prefix))
            || outbound.iter().any(|prefix| of_oauth.starts_with(prefix))
            // They tune the plugins of Kafka's tiered storage.
            || row.name.starts_with("remote.log.")
            || is_timer(row.name);
        assert!(is_excused, "{} must be obeyed or refused", row.name);
    }
}

#[test]
fn values_that_are_satisfied_are_accepted_and_others_refused() {
    let handler = "listener.name.a.oauthbearer.sasl.server.callback.handler.class";
    let kafkas = "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler";
    for (key, satisfied, refused) in [
        (handler, kafkas, "io.example.Handler"),
        ("listener.name.a.principal.builder.class", "", "io.example.Builder"),
        ("sasl.oauthbearer.jwt.validator.class", "", "io.example.Validator"),
        ("create.topic.policy.class.name", "", "io.example.Policy"),
        ("client.quota.callback.class", "", "io.example.Quotas"),
        ("ssl.protocol", "TLSv1.2", "SSLv3"),
        ("sasl.server.max.receive.size", "65536", "1024"),
        ("offsets.topic.replication.factor", "2", "5"),
        ("transaction.state.log.min.isr", "1", "3"),
        ("sasl.jaas.config", "A required username=a;", "A required user_a=\"xyzzy\";"),
    ] {
        let verdict = BrokerConfig::judge(key, satisfied);
        assert!(matches!(verdict, Ok(Verdict::Satisfied(_))), "{key}: {verdict:?}");
        let error = BrokerConfig::judge(key, refused).expect_err(key);
        let said = error.to_string();
        assert!(said.starts_with(&format!("{key} is not supported")), "{said}");
        assert!(!error.is_skippable() && !said.contains("xyzzy"), "{said}");
    }
}

/// The keys that take effect in a file.
fn given_keys() -> impl Iterator<Item = &'static Row> {
    rows().filter(|row| {
        row.fate == Fate::Obeyed && !["broker.decommission", "broker.demoted"].contains(&row.name)
    })
}

#[test]
fn a_key_without_effect_is_accepted_and_not_called_obeyed() {
    for key in ["compression.lz4.level", "log.roll.jitter.ms", "log.segment.delete.delay.ms"] {
        let (exit, row) = checked(&format!("{key}=12\n"), key);
        assert!(exit == Some(0) && row.starts_with("irrelevant"), "{key}: {row}");
    }
}

#[test]
fn a_decommission_in_a_file_is_refused() {
    let (exit, row) = checked("broker.decommission=true\n", "broker.decommission");
    assert!(exit == Some(1) && row.contains("sordini cluster decommission"), "{row}");
}

/// A valid value that is not the default.
fn another(row: &Row) -> String {
    let default = row.default.unwrap_or("1000");
    match (row.name, row.kind, row.check) {
        ("advertised.listeners" | "listeners", ..) => "A://other:1".into(),
        ("listener.security.protocol.map", ..) => "A:SSL".into(),
        ("authorizer.class.name", ..) => String::new(),
        ("super.users", ..) => "User:other".into(),
        ("sasl.enabled.mechanisms", ..) => "PLAIN".into(),
        ("sasl.jaas.config", ..) => "A required user_other=\"x\";".into(),
        ("ssl.principal.mapping.rules", ..) => "RULE:(.*)/other/".into(),
        ("max.connections.per.ip.overrides", ..) => "127.0.0.9:1".into(),
        ("replica.selector.class", ..) => sordini_core::config::fate::RACK_SELECTOR.into(),
        ("broker.id" | "compression.gzip.level", ..) => "7".into(),
        ("memory.budget.bytes" | "log.local.retention.bytes" | "local.retention.bytes", ..) => {
            "134217728".into()
        }
        ("group.share.min.delivery.count.limit", ..) => "3".into(),
        (_, Type::Double, _) => "0.25".into(),
        _ if !row.nasty.is_empty() => row.nasty.into(),
        (_, Type::Boolean, _) => (default == "false").to_string(),
        (_, Type::Int | Type::Long | Type::Short, _) => {
            let n: i64 = default.parse().expect("a number");
            (if n > 1 { n - 1 } else { n + 1 }).to_string()
        }
        (.., Check::OneOf(all) | Check::Each(all)) => all[usize::from(all[1] != default)].into(),
        _ => "other".into(),
    }
}

/// A broker with an authorizer and every SASL feature.
fn configured(more: Option<(&str, &str)>) -> BrokerConfig {
    let base = [
        ("listeners", "A://:1"),
        ("listener.security.protocol.map", "A:SASL_SSL"),
        ("sasl.enabled.mechanisms", "OAUTHBEARER,PLAIN"),
        ("sasl.oauthbearer.jwks.endpoint.url", "file:///keys"),
        AUTHORIZER.split_once('=').expect("a pair"),
    ];
    let pairs = base.into_iter().chain(more).map(|(key, value)| (key.into(), value.into()));
    BrokerConfig::new(pairs.collect()).unwrap_or_else(|error| panic!("{error}"))
}

/// The typed part of its configuration.
fn typed(more: Option<(&str, &str)>) -> BrokerConfig {
    BrokerConfig { given: BTreeMap::new(), derived_defaults: BTreeMap::new(), ..configured(more) }
}

#[test]
fn every_prefix_that_is_accepted_has_the_effect_of_the_key() {
    let plain = typed(None);
    let mut tried = 0;
    for row in given_keys().filter(|row| row.name != "sasl.jaas.config") {
        for prefix in ["a.", "a.oauthbearer.", "a.plain."] {
            let (key, value) = (format!("listener.name.{prefix}{}", row.name), another(row));
            let is_typed = typed(Some((row.name, &value))) != plain;
            if table::given(&key).is_none() {
                assert!(!BrokerConfig::judge(&key, &value).expect_err(&key).is_skippable());
            } else if matches!(BrokerConfig::judge(&key, &value), Ok(Verdict::Warned(_))) {
                assert_eq!(row.name, "num.network.threads");
            } else if is_typed {
                assert_ne!(typed(Some((&key, &value))), plain, "{key}");
                assert_eq!(typed(Some((&key.replace(".a.", ".b."), &value))), plain, "{key}");
                tried += 1;
            } else {
                // The program reads these; `config_effects.rs` gives them with a prefix.
                assert!(row.name.starts_with("ssl."), "{key}");
            }
        }
    }
    assert!(tried >= 20, "{tried}");
}

#[test]
fn config_check_prints_each_fate_and_every_open_port() {
    let dir = scratch();
    make_certificates(dir.path());
    let (file, pem) = (path(dir.path(), "server.properties"), path(dir.path(), "broker.pem"));
    let data = path(dir.path(), "data");
    let keys = format!(
        "listeners=SASL_SSL://127.0.0.1:1,SSL://127.0.0.1:2\nssl.keystore.location={pem}\n\
         ssl.keystore.password=xyzzy\nsasl.enabled.mechanisms=PLAIN\nnum.io.threads=4\n\
         controller.quorum.voters=1@127.0.0.1:3,2@127.0.0.1:4\nzookeeper.connect=a:1\n\
         log.dirs={data}\n"
    );
    let check = |more: &str, options: &[&str]| {
        fs::write(&file, format!("{keys}{more}")).expect("written");
        let out = sordini(["config", "check", &file].into_iter().chain(options.to_vec()), "");
        let said = text(&out.stdout) + &text(&out.stderr);
        assert!(!said.contains("xyzzy"), "{said}");
        (out.status.code(), said.split_whitespace().collect::<Vec<_>>().join(" "))
    };
    let has = |(code, said): (Option<i32>, String), expected: i32, lines: &[&str]| {
        assert_eq!(code, Some(expected), "{said}");
        lines.iter().for_each(|line| assert!(said.contains(line), "{line}: {said}"));
    };
    let lines = [
        "ssl.keystore.password obeyed",
        "num.io.threads irrelevant One event loop",
        "zookeeper.connect warning There is no ZooKeeper",
        "SASL_SSL 127.0.0.1:1 SASL_SSL SASL",
        "SSL 127.0.0.1:2 SSL NONE",
        "PEERS 127.0.0.1:3 PLAINTEXT NONE",
        "the peer port 127.0.0.1:3 is open without authentication",
    ];
    has(check("", &[]), 0, &lines);
    let wrong = "principal.builder.class=a.B\nnum.partitions=x\nvendor.key=1\n";
    let refused = ["principal.builder.class refused", "num.partitions refused", "key skipped"];
    has(check(wrong, &["--skip-unknown"]), 1, &[&refused[..], &lines, &["2 settings"]].concat());
    has(check("", &["--node", "3"]), 1, &["controller.quorum.voters refused", "not known"]);
    let oauth = "sasl.enabled.mechanisms=OAUTHBEARER\nsasl.oauthbearer.jwks.endpoint.url=ftp://a\n";
    has(check(oauth, &[]), 1, &["refused: sasl.oauthbearer.jwks.endpoint.url cannot be used"]);
    let mutual = "security.inter.broker.protocol=SSL\nssl.client.auth=required\n";
    has(check(mutual, &[]), 1, &["refused: ", "ssl.truststore.location is missing"]);
    let trust = format!("ssl.truststore.location={}", path(dir.path(), "authority.pem"));
    let closed = check(mutual, &["--set", &trust]);
    assert!(!closed.1.contains("NONE"), "{}", closed.1);
    has(closed, 0, &["PEERS 127.0.0.1:3 SSL certificate", "ssl.client.auth warning"]);
    assert!(!dir.path().join("data").exists(), "a check has written something");
}

/// The exit code of `config check` for these lines, and the row of a key.
fn checked(config: &str, key: &str) -> (Option<i32>, String) {
    let dir = scratch();
    let (file, data) = (path(dir.path(), "config"), path(dir.path(), "data"));
    fs::write(&file, config).expect("written");
    let output = sordini(["config", "check", &file, "--data", &data], "");
    let said = text(&output.stdout);
    let row = said.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(' '));
    (output.status.code(), row.unwrap_or_else(|| panic!("{key}: {said}")).trim().to_owned())
}

#[test]
fn empty_passwords_are_refused_and_literal_placeholders_are_named() {
    let dir = scratch();
    fs::write(dir.path().join("empty"), "\n").expect("written");
    fs::write(dir.path().join("braces"), "${PW}").expect("written");
    let of_file = |name: &str| format!("${{dir:{}:{name}}}", dir.path().display());
    for (mechanism, password, code, fate, words) in [
        ("PLAIN", of_file("empty"), 1, "refused", "the password of user admin is empty"),
        ("SCRAM-SHA-256", String::new(), 1, "refused", "the password of user admin is empty"),
        ("PLAIN", "${PW}".into(), 0, "warning", "names no config provider"),
        ("PLAIN", of_file("braces"), 0, "obeyed", ""),
    ] {
        let key =
            format!("listener.name.sasl_plaintext.{}.sasl.jaas.config", mechanism.to_lowercase());
        let config = format!(
            "listeners=SASL_PLAINTEXT://127.0.0.1:0\nsasl.enabled.mechanisms={mechanism}\n\
             config.providers=dir\nconfig.providers.dir.class=\
             org.apache.kafka.common.config.provider.DirectoryConfigProvider\n\
             {key}=Module required user_admin=\"{password}\";\n"
        );
        let (exit, row) = checked(&config, &key);
        assert!(exit == Some(code) && row.starts_with(fate) && row.contains(words), "{row}");
        if code == 1 {
            assert!(Node::launch(dir.path(), "node", &config).refusal().contains(words));
        }
    }
}

#[test]
fn two_listeners_on_one_port_are_refused() {
    let map = "listener.security.protocol.map=A:PLAINTEXT,B:PLAINTEXT";
    let voters = "controller.quorum.voters=1@127.0.0.1:9093,2@127.0.0.2:9093";
    for (listeners, code, words) in [
        ("A://127.0.0.1:9092,B://127.0.0.1:9092", 1, "and the listener B on 127.0.0.1:9092 use"),
        ("A://127.0.0.1:9092,B://:9092", 1, "use the same port"),
        ("A://:9093", 1, "and the peer port 127.0.0.1:9093 use"),
        ("A://127.0.0.1:9092,B://127.0.0.2:9092", 0, "obeyed"),
        ("A://127.0.0.1:0,B://127.0.0.1:0", 0, "obeyed"),
    ] {
        let (exit, row) = checked(&format!("{map}\n{voters}\nlisteners={listeners}"), "listeners");
        assert!(exit == Some(code) && row.contains(words), "{listeners}: {row}");
    }
}

#[test]
fn settings_that_are_cancelled_or_can_never_work_get_a_warning() {
    let cluster = "controller.quorum.voters=1@127.0.0.1:9093,2@127.0.0.2:9093\n\
                   controller.listener.names=C";
    for (line, others, words) in [
        ("super.users=User:a", "", Some("without authorizer.class.name")),
        ("super.users=User:a", AUTHORIZER, None),
        ("allow.everyone.if.no.acl.found=false", "", Some("without authorizer.class.name")),
        ("allow.everyone.if.no.acl.found=true", "", None),
        ("broker.id=2", "node.id=1", Some("this is node 1")),
        ("broker.id=2", "", None),
        ("default.replication.factor=0", "", Some("from 1 to")),
        ("num.partitions=10001", "", Some("from 1 to 10000")),
        ("num.partitions=10000", "", None),
        ("offsets.topic.num.partitions=20000", "", Some("from 1 to 10000")),
        ("transaction.state.log.num.partitions=20000", "", Some("from 1 to 10000")),
        ("listeners=PLAINTEXT://:9092,C://:9094", cluster, Some("peer port is 127.0.0.1:9093")),
        ("listeners=PLAINTEXT://:9092,C://:9093", cluster, None),
    ] {
        let (key, _) = line.split_once('=').expect("a key");
        let (exit, row) = checked(&format!("{others}\n{line}\n"), key);
        let is_warning = |words| row.starts_with("warning") && row.contains(words);
        assert!(exit == Some(0) && words.map_or(row == "obeyed", is_warning), "{line}: {row}");
    }
}
