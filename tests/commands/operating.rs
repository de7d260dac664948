//! Profiles, units, plans, definitions and the diagnostics bundle.

use crate::broker::Broker;
use crate::certificates::{AUTHORIZER, path};
use crate::cluster::{PROGRAM, client};
use crate::nodes::{Layout, together};
use crate::ports::reserve;
use crate::process::{DEADLINE, output};
use crate::shell::{Shell, scratch, text};
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

fn parse(text: &str) -> Value {
    serde_json::from_str(text).expect("JSON")
}

fn mode(path: impl AsRef<Path>) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o777
}

/// Whether a command succeeds with these variables, and both of its outputs.
pub fn run_in(home: &Path, variables: &[(&str, &str)], words: &str) -> (bool, String) {
    let mut command = Command::new(PROGRAM);
    command.args(words.split(' ')).current_dir(home).env("XDG_CONFIG_HOME", home);
    let out = output(command.envs(variables.iter().copied()), DEADLINE);
    (out.status.success(), text(&out.stdout) + &text(&out.stderr))
}

/// A broker whose user `admin` has the password `planted-password`.
fn with_password(dir: &Path, more: &str, args: &[&str]) -> Broker {
    let config = format!(
        "listeners=SASL_PLAINTEXT://:9092\nsasl.enabled.mechanisms=PLAIN\n\
         listener.name.sasl_plaintext.plain.sasl.jaas.config=P required \
         user_admin=\"planted-password\";\n{more}"
    );
    fs::write(dir.join("server.properties"), config).unwrap();
    let config = path(dir, "server.properties");
    Broker::start(&dir.join("data"), &[&["--config", &config], args].concat())
}

const LOGIN: &str = "-X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=PLAIN \
                     -X sasl.username=admin -X sasl.password=planted-password";

#[test]
fn a_profile_is_private_and_the_environment_does_not_redirect_a_named_one() {
    let dir = scratch();
    let secured = with_password(dir.path(), "", &[]);
    let open = Broker::start(&dir.path().join("open"), &[]);
    let (secured_at, open_at) = (secured.addr.to_string(), open.addr.to_string());
    let run = |variables: &[(&str, &str)], words: &str, succeeds: bool, expected: &str| {
        let (is_ok, said) = run_in(dir.path(), variables, words);
        let is_right = is_ok == succeeds && said.contains(expected) && !said.contains("planted");
        assert!(is_right, "{words}: {said}");
    };
    run(&[], &format!("profile set prod -b {secured_at} {LOGIN}"), true, "saved");
    run(&[], &format!("profile set open -b {open_at}"), true, "saved");
    let file = dir.path().join("sordini/profiles/prod.json");
    assert_eq!((mode(&file), mode(file.parent().unwrap())), (0o600, 0o700));
    run(&[], "profile show prod --json", true, "(hidden)");
    run(&[], "profile use prod", true, "prod");
    run(&[], "health", true, &secured_at);
    run(&[("SORDINI_PROFILE", "open")], "health", true, &open_at);
    run(&[("SORDINI_PROFILE", "open")], "health --profile prod", true, &secured_at);
    run(&[], "health -X sasl.password=other", false, "authentication failed");
    // A SASL handshake would fail there, so the default's password was not offered.
    run(&[], &format!("health -b {open_at}"), true, &open_at);
    run(&[("SORDINI_BROKER", &open_at)], "health", true, &open_at);
    run(&[("SORDINI_BROKER", &secured_at)], "health --profile open", true, &open_at);
    fs::write(dir.path().join("other"), format!("bootstrap.servers={secured_at}\n")).unwrap();
    run(&[("SORDINI_COMMAND_CONFIG", "other")], "health --profile open", true, &open_at);
    let registry = format!("http://{}", reserve());
    run(&[], &format!("profile set open --registry {registry}"), true, "saved");
    let list = "schema list --profile open --timeout 0";
    run(&[("SORDINI_REGISTRY", "no URL")], list, false, &registry);
    run(&[], "profile set ../x", false, "expected a profile name");
    run(&[], "profile set prod -X linger.ms=1", false, "not a connection setting");
    run(&[], "profile set prod --registry http://a:planted@localhost", false, "not in the URL");
    fs::set_permissions(&file, fs::Permissions::from_mode(0o644)).unwrap();
    run(&[], "health", false, "chmod 600");
}

#[test]
fn the_bundle_has_none_of_the_planted_secrets() {
    let (dir, http) = (scratch(), reserve().to_string());
    let secrets = format!(
        "delegation.token.secret.key=planted-key\nssl.key.password=planted-store\n\
         sasl.oauthbearer.jwks.endpoint.url=https://me:planted-url@{}/keys?key=planted-query\n",
        reserve()
    );
    let broker =
        with_password(dir.path(), &secrets, &["--http", &http, "--http-token", "planted-token"]);
    let run = |words: &str| {
        let (is_ok, said) = run_in(dir.path(), &[], &format!("{words} -b {} {LOGIN}", broker.addr));
        assert!(is_ok, "{words}: {said}");
        said
    };
    fs::write(dir.path().join("records"), "planted-record\n").unwrap();
    run("produce orders --file records");
    run("group reset billing --topic orders --to 0 --execute");
    let token = parse(&run("token create --json"));
    run(&format!(
        "diagnostics -o bundle.json --http http://{http} -X bearer.auth.token=planted-token"
    ));
    let bundle = fs::read_to_string(dir.path().join("bundle.json")).unwrap();
    let leaks =
        |line: &&str| line.contains("planted") || line.contains(token["hmac"].as_str().unwrap());
    assert_eq!(bundle.lines().find(leaks), None);
    assert!(bundle.contains("/keys\"") && bundle.contains("sordini_ready"), "{bundle}");
    let (bundle, mode) = (parse(&bundle), mode(dir.path().join("bundle.json")));
    assert_eq!(
        (&bundle["groups"][0]["lag"], &bundle["missing"], mode),
        (&json!(1), &json!([]), 0o600)
    );
    assert_eq!(bundle["nodes"]["1"]["configs"]["delegation.token.secret.key"]["value"], "(hidden)");
}

#[test]
fn durations_and_sizes_take_units_and_checks_print_json() {
    let dir = scratch();
    let data = path(dir.path(), "data");
    let shell =
        Shell { broker: Broker::start(Path::new(&data), &["--set", "log.retention.hours=2d"]) };
    shell.ok("topic create t --config segment.ms=1h30m --config retention.bytes=1GiB");
    shell.ok("topic alter t --set max.message.bytes=2MB --set delete.retention.ms=5");
    let configs = &parse(&shell.ok("topic describe t --all --json"))["configs"];
    let keys = [
        "segment.ms",
        "retention.bytes",
        "max.message.bytes",
        "delete.retention.ms",
        "retention.ms",
    ];
    assert_eq!(
        keys.map(|key| &configs[key]),
        [
            &json!("5400000"),
            &json!("1073741824"),
            &json!("2000000"),
            &json!("5"),
            &json!("172800000")
        ]
    );
    for wrong in ["retention.ms=1GiB", "retention.bytes=7d", "min.insync.replicas=1k"] {
        assert!(shell.refused(&format!("topic alter t --set {wrong}")).contains("INVALID_CONFIG"));
    }
    for words in ["health", "watch --seconds 0.1"] {
        assert_eq!(parse(&shell.ok(&format!("{words} --json")))["ok"], true, "{words}");
    }
    shell.broker.stop();
    assert_eq!(parse(&client(&["check", &data, "--json"], ""))["ok"], true);
    fs::write(dir.path().join("wrong.properties"), "num.partitions=0\n").unwrap();
    let out = crate::shell::sordini(
        ["config", "check", &path(dir.path(), "wrong.properties"), "--json"],
        "",
    );
    let shown = parse(&text(&out.stdout));
    assert_eq!(
        (out.status.code(), &shown["errors"][0]["key"]),
        (Some(1), &json!("num.partitions"))
    );
}

#[test]
fn a_lag_is_exact_only_if_it_covers_the_partitions_with_records() {
    let dir = scratch();
    let keys = [AUTHORIZER, "allow.everyone.if.no.acl.found=true"].map(|key| ["--set", key]);
    let shell = Shell { broker: Broker::start(dir.path(), keys.as_flattened()) };
    let lags = || {
        ["list", "describe"].map(|verb| {
            let group = &parse(&shell.ok(&format!("group {verb} --json")))[0];
            json!([group["lag"], group["lag_unknown"]])
        })
    };
    shell.ok("topic create t --partitions 3");
    shell.fed("produce t --partition 0", "a\n");
    shell.ok("group reset g --topic t:0 --to 0 --execute");
    assert_eq!(lags(), [json!([1, 0]), json!([1, 0])]);
    shell.fed("produce t --partition 1", "b\n");
    let refused = shell.refused("group delete-offsets g --topic t --topic typo --yes");
    assert!(refused.contains("partitions of typo"), "{refused}");
    assert_eq!(lags(), [json!([1, 1]), json!([1, 1])]);
    // With an ACL for somebody else, the topic and its offsets are hidden.
    shell.ok("acl add alice read --topic t");
    assert_eq!(lags(), [json!([null, null]), json!([null, null])]);
}

#[test]
fn a_plan_begins_with_its_largest_move_and_folds_internal_partitions() {
    let (dir, layout) = (scratch(), Layout::new(3));
    let _nodes = together([1, 2, 3], |id| {
        layout.start(id, dir.path(), &["--set", "offsets.topic.num.partitions=4"])
    });
    let brokers = layout.brokers();
    let run = |words: &str, input: &str| {
        client(&Vec::from_iter(words.split(' ').chain(["-b", &brokers])), input)
    };
    run("topic create t --partitions 24 --replicas 1", "");
    run("produce t --partition 23", "large\n");
    run("group reset g --topic t:0 --to 0 --execute", "");
    let plan = parse(&run("topic alter t --replicas 2 --dry-run --json", ""));
    assert_eq!(
        (&plan["moves"][0]["partition"], &plan["moves"][0]["bytes"]),
        (&json!(23), &plan["bytes"])
    );
    let plan = run("topic alter t --replicas 2 --no-wait", "");
    assert!(
        plan.lines().nth(1).unwrap().starts_with("t-23 ") && plan.contains("and 4 more"),
        "{plan}"
    );
    let plan = run("topic alter __consumer_offsets --replicas 2 --no-wait", "");
    assert!(plan.contains("__consumer_offsets (4 partitions)"), "{plan}");
}

#[test]
fn definitions_carry_inherited_retention_and_name_the_passwords() {
    let dir = scratch();
    let start = |name: &str, key: &str| {
        let keys = ["--set", AUTHORIZER, "--set", "super.users=User:ANONYMOUS", "--set", key];
        Shell { broker: Broker::start(&dir.path().join(name), &keys) }
    };
    let (from, to) =
        (start("from", "log.retention.ms=-1"), start("to", "offsets.topic.num.partitions=7"));
    from.ok("topic create state -p 3 --config cleanup.policy=compact --config flush=relaxed");
    from.ok("group reset billing --topic state --to 0 --execute");
    from.ok("group config workers --set share.record.lock.duration.ms=20s");
    from.ok("acl add mallory read,write --topic state-* --deny");
    from.ok("quota set --default-user --client-id batch producer_byte_rate=1M");
    from.fed("user add alice", "secret\n");
    let exported = parse(&from.ok("definitions export"));
    assert_eq!(exported["topics"]["state"]["configs"]["retention.ms"], "-1");
    let file = path(dir.path(), "definitions.json");
    fs::write(&file, exported.to_string()).unwrap();

    let apply = format!("definitions apply {file}");
    assert!(to.refused(&apply).contains("passwords of the users alice"));
    let refused = to.refused(&format!("{apply} --internal-topics --yes"));
    assert!(refused.contains("offsets.topic.num.partitions=50"), "{refused}");
    assert_eq!(to.ok("topic list"), "");
    to.ok(&format!("{apply} --yes"));
    let copied = parse(&to.ok("definitions export"));
    for part in ["topics", "group_configs", "acls", "quotas"] {
        assert!(copied[part] == exported[part] && copied[part].to_string().len() > 2, "{part}");
    }
    assert_eq!(to.ok(&format!("{apply} --json")), "[]\n");
}

#[test]
fn exported_logs_have_no_epochs_and_their_script_skips_only_reachable_producer_ids() {
    let dir = scratch();
    let [data, restored, logs] = ["data", "restored", "logs"].map(|name| path(dir.path(), name));
    // Each start is a new leader epoch, and the restore moves the producer IDs far ahead.
    let write = |data: &str| {
        let shell = Shell::new(Path::new(data));
        shell.fed("produce t", "x\n");
        shell.broker.stop();
    };
    write(&data);
    client(&["restore", &data, "--data", &restored], "");
    write(&restored);
    assert!(client(&["export-logs", &restored, "-o", &logs], "").contains("1 partition and"));
    let mut batches = Vec::new();
    for segment in fs::read_dir(Path::new(&logs).join("t-0")).unwrap() {
        let bytes = fs::read(segment.unwrap().path()).unwrap();
        for placed in sordini_wire::batch::walk(&bytes) {
            let batch = placed.unwrap().batch;
            assert!(batch.check_crc().is_ok() && batch.bytes()[12..16] == [0; 4]);
            batches.push((batch.next_offset(), batch.producer_id()));
        }
    }
    batches.sort_unstable();
    let [(1, old), (2, new)] = batches[..] else { panic!("{batches:?}") };
    let script = fs::read_to_string(Path::new(&logs).join("finish.sh")).unwrap();
    assert!(
        new > 1 << 40 && script.contains(&format!("skip-producer-ids {} ", old + 1)),
        "{script}"
    );
}
