//! The examples in the help of the administrative commands, as a shell runs them.

use super::damaged::open_transaction;
use crate::cluster::PROGRAM;
use crate::ports::reserve;
use crate::process::{DEADLINE, output, until};
use crate::secured_cluster::SecuredCluster;
use crate::shell::{scratch, sordini, text};
use serde_json::{Value, json};
use sordini_client::{ClientConfig, Cluster, Security};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

/// Every command below these must have its examples run.
const COVERED: [&str; 12] = [
    "broker",
    "client-metrics",
    "cluster elect",
    "definitions",
    "diagnostics",
    "group delete-offsets",
    "profile",
    "quota",
    "reassignment",
    "schema",
    "token",
    "transaction",
];

const WRONG_LOGIN: &str =
    "-X basic.auth.credentials.source=USER_INFO -X basic.auth.user.info=admin:wrong";

fn help(command: &str) -> String {
    text(&sordini(command.split_whitespace().chain(["--help"]), "").stdout)
}

/// The lines of a section of a help text.
fn section<'a>(help: &'a str, title: &str) -> impl Iterator<Item = &'a str> {
    let rest = help.split_once(&format!("\n{title}:\n")).map_or("", |(_, rest)| rest);
    rest.lines().take_while(|line| !line.is_empty())
}

/// Each command at or below this one that does something, with its help.
fn commands(command: &str) -> Vec<(String, String)> {
    let help = help(command);
    let names = section(&help, "Commands").filter(|line| !line.starts_with("   "));
    let names = names.filter_map(|line| line.split_whitespace().next()).filter(|n| *n != "help");
    let mut all =
        Vec::from_iter(names.flat_map(|name| commands(format!("{command} {name}").trim())));
    if all.is_empty()
        || help.lines().any(|line| line.starts_with("Usage:") && line.contains("[OPTIONS]"))
    {
        all.push((command.to_owned(), help));
    }
    all
}

#[test]
fn whatever_is_listed_checked_or_previewed_can_be_json() {
    let readers = ["list", "describe", "show", "status", "check", "config", "health", "watch"];
    let all = commands("");
    assert!(all.len() > 60, "only {} commands were found", all.len());
    // The simulator is a tool of developers, with its own reports.
    let lacking = all.iter().filter(|(command, help)| {
        let options = help.split("\nExamples:").next().unwrap_or_default();
        let has = |option: &str| options.contains(&format!(" {option}"));
        let name = command.rsplit(' ').next().unwrap_or_default();
        let shows = readers.contains(&name) || name.starts_with("find");
        let previews = ["--dry-run", "--execute", "--yes"].into_iter().any(has);
        (shows || previews) && !has("--json") && !command.starts_with("sim ")
    });
    let lacking = Vec::from_iter(lacking.map(|(command, _)| command));
    assert!(lacking.is_empty(), "add --json to {lacking:?}");
}

#[test]
fn every_destructive_command_has_a_dry_run_and_takes_yes() {
    let verbs = "delete delete-offsets trim reset alter recover decommission unregister abort \
                 cancel expire apply restore move clean skip stop reverse unfence";
    let mut all = commands("");
    all.retain(|(name, _)| verbs.split(' ').any(|verb| name.rsplit(' ').next() == Some(verb)));
    assert!(all.len() > 25, "only {} commands were found", all.len());
    for (command, help) in all {
        let options = help.split("\nExamples:").next().unwrap_or_default();
        assert!(options.contains(" --dry-run") && options.contains(" --yes"), "{command}");
    }
}

/// A shell in a directory with `admin.properties`.
struct Session<'a> {
    dir: &'a Path,
    is_kafka: bool,
    token: String,
    done: BTreeSet<String>,
}

impl Session<'_> {
    fn new(dir: &Path, is_kafka: bool) -> Session<'_> {
        Session { dir, is_kafka, token: String::new(), done: BTreeSet::new() }
    }

    /// The exit code and both outputs.
    fn run(&self, line: &str) -> (i32, String) {
        let program = Path::new(PROGRAM).parent().unwrap().display();
        let mut bash = Command::new("bash");
        bash.args(["-o", "pipefail", "-c", line]).current_dir(self.dir);
        bash.env("PATH", format!("{program}:{}", std::env::var("PATH").unwrap()));
        bash.env("XDG_CONFIG_HOME", self.dir).env("TOKEN_ID", &self.token);
        let out = output(bash.env("SORDINI_COMMAND_CONFIG", "admin.properties"), 2 * DEADLINE);
        (out.status.code().expect("no signal"), text(&out.stdout) + &text(&out.stderr))
    }

    /// `expected` is a part of the output. It begins with the exit code and a colon, unless that is
    /// 0, or with `~` if it may take a moment to become true.
    #[track_caller]
    fn expect(&self, line: &str, expected: &str) -> String {
        let is_met = |(code, said): &(i32, String)| match expected.as_bytes() {
            [wanted @ b'1'..=b'3', b':', ..] => {
                *code == i32::from(wanted - b'0') && said.contains(&expected[2..])
            }
            _ => *code == 0 && said.contains(expected.trim_start_matches('~')),
        };
        if expected.starts_with('~') {
            until(&format!("{line} to show {expected}"), || is_met(&self.run(line)));
            return String::new();
        }
        let result = self.run(line);
        assert!(is_met(&result), "{line}: expected {expected:?}, got {result:?}");
        result.1
    }

    /// Runs the examples of a command, and returns the output of the last.
    #[track_caller]
    fn examples(&mut self, command: &str, expected: &[&str]) -> String {
        let help = help(command);
        let lines = section(&help, "Examples").filter(|line| line.starts_with("  sordini"));
        let lines = Vec::from_iter(lines.map(|line| line.trim().split("  ").next().unwrap()));
        assert_eq!(lines.len(), expected.len(), "the examples of {command}");
        self.done.insert(command.to_owned());
        let mut last = String::new();
        for (line, expected) in lines.into_iter().zip(expected) {
            let line = if self.is_kafka { line.replace("=2,1", "=1") } else { line.to_owned() };
            last = self.expect(&line, expected);
        }
        last
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.dir.join(name), text).unwrap();
    }

    fn client(&self) -> Cluster {
        let security = Security::read(&self.dir.join("admin.properties")).unwrap();
        let brokers = security.brokers.as_ref().unwrap().parse().unwrap();
        let config = ClientConfig { security, timeout: DEADLINE, ..Default::default() };
        Cluster::connect(&brokers, config).unwrap()
    }

    /// What needs all nodes.
    fn prepare(&self) {
        self.expect(
            "sordini topic create orders --partitions 2 --config retention.ms=7d",
            "created",
        );
        self.expect("echo first | sordini produce orders --partition 0", "stored");
        self.expect("sordini group reset billing --topic orders --to end --execute", "2 offsets");
        open_transaction(&mut self.client(), "payments", "orders", 0);
        open_transaction(&mut self.client(), "refunds", "orders", 1);
    }

    fn administer(&mut self) {
        self.examples(
            "quota set",
            &["producer_byte_rate=1048576", "client-id batch", "ip (default)"],
        );
        self.examples(
            "quota list",
            &["~connection_creation_rate", "\"consumer_byte_rate\": 10485760"],
        );
        self.examples(
            "quota delete",
            &["deleted producer_byte_rate=1048576 for user alice", "deleted"],
        );
        let configs = ["1 config", "~2592000000", "1 config", "~\"2097152\"", "1 config"];
        self.examples("broker config", &configs);
        self.examples("broker unregister", &["1:BROKER_ID_NOT_REGISTERED"]);
        self.examples("client-metrics set", &["producers"]);
        self.examples("client-metrics list", &["~org.apache.kafka.producer.  30000"]);
        self.examples("client-metrics delete", &["deleted"]);

        let created = self.examples("token create", &["User:admin"]);
        let mut words = created.lines().nth(1).unwrap().split_whitespace();
        let (id, hmac) = (words.next().unwrap(), words.next().unwrap());
        self.token = id.into();
        self.examples("token list", &["~User:scheduler"]);
        let login =
            format!("Scram required username=\"{id}\" password=\"{hmac}\" tokenauth=\"true\";");
        let health =
            format!("sordini health -X sasl.mechanism=SCRAM-SHA-512 -X 'sasl.jaas.config={login}'");
        self.expect(&health, "~is up");
        self.examples("token renew", &["expires at"]);
        self.examples("token expire", &["expired the token"]);
        self.expect("sordini token list --json", "~[]");

        self.examples("transaction list", &["payments", "\"state\": \"Ongoing\""]);
        self.examples("transaction describe", &["orders-0"]);
        assert!(!self.expect("sordini transaction find-hanging", "verdict").contains("orders"));
        self.examples("transaction find-hanging", &["verdict", "open     payments"]);
        self.examples("transaction abort", &["1:it does not hang", "fenced payments"]);
        let marker = "sordini transaction abort --topic orders -p 1 --start-offset 0 --force --yes";
        self.expect(marker, "aborted");
        self.expect("sordini transaction find-hanging --all --json", "~[]");
        assert_eq!(self.expect("sordini consume orders --committed", "first"), "first\n");

        self.examples("group delete-offsets", &["orders  1          0", "deleted 1 offset"]);
        assert!(!self.expect("sordini group describe billing", "orders  1").contains("orders  0"));
        self.examples(
            "definitions export",
            &["left out: the brokers' dynamic defaults for log.ret"],
        );
        self.expect("sordini topic alter orders --set retention.ms=1h", "changed");
        self.examples("definitions apply", &["~retention.ms=604800000", "made "]);
        self.expect("sordini topic describe orders", "~604800000");

        self.write("password.txt", "xyzzy\n");
        self.examples("profile set", &["saved", "saved", "saved", "orders"]);
        self.examples("profile use", &["prod", "none"]);
        self.examples("profile list", &["test.example:9092"]);
        self.examples("profile show", &["(hidden)"]);
        self.examples("profile delete", &["deleted"]);
    }

    fn reassign(&mut self, replicas: &[i32], expected: [&str; 2]) {
        let partitions = json!([{ "topic": "orders", "partition": 0, "replicas": replicas }]);
        self.write("moves.json", &json!({ "version": 1, "partitions": partitions }).to_string());
        self.examples("reassignment start", &expected);
    }

    fn schemas(&mut self) {
        let amount =
            json!({ "type": "bytes", "logicalType": "decimal", "precision": 24, "scale": 2 });
        let order = |kind: &Value| {
            let fields = json!([{ "name": "total", "type": kind }]);
            json!({ "type": "record", "name": "Order", "fields": fields })
        };
        self.write("order.avsc", &order(&amount).to_string());
        self.write("other.avsc", &order(&json!("boolean")).to_string());
        self.write("money.proto", "syntax = \"proto3\"; message Money { int32 cents = 1; }");
        let bill = "syntax = \"proto3\"; import \"money.proto\"; message Bill { Money due = 1; }";
        self.write("bill.proto", bill);
        self.write("key.json", r#"{"type": "object", "required": ["id"]}"#);
        self.examples("schema register", &["ID 1", "ID 2", "ID 3"]);
        self.examples("schema list", &["bills-value   1        3   PROTOBUF", "\"AVRO\""]);
        self.examples("schema show", &["\"name\":\"Order\"", "\"schema\""]);
        self.examples("schema check", &["is compatible"]);
        self.expect("sordini schema check orders-value other.avsc", "1:not compatible");
        self.examples("schema config", &["BACKWARD", "FULL"]);
        self.expect(&format!("sordini schema list {WRONG_LOGIN}"), "1:SASL_INHERIT");

        self.expect("sordini schema register a/b@c key.json", "ID 4");
        self.expect("sordini topic create bills -r 2 && sordini topic create copy -r 2", "created");
        // A double would round this.
        let (total, due) = (r#"{"total":1234567890123456789.01}"#, r#"{"due":{"cents":5}}"#);
        let keyed = "sordini produce bills -k '|' --key-schema a/b@c --value-schema orders-value@1";
        self.expect(&format!(r#"echo '{{"id":1}}|{total}' | {keyed}"#), "stored");
        let refused =
            format!("printf '{due}\\n[]\\n' | sordini produce bills --value-schema latest");
        self.expect(&refused, "1:stopped at line 2, all earlier lines were stored");
        let decoded = format!("{{\"id\":1}} {total}\n {due}\n");
        self.expect("sordini consume bills --decode --format '%k %v\\n'", &decoded);
        self.expect(
            "sordini consume bills --decode --json | sordini produce copy --json",
            "2 records",
        );
        self.expect("cmp <(sordini consume bills) <(sordini consume copy)", "");
        self.examples("schema delete", &["deleted 1 version", "deleted 1 version permanently"]);
        self.expect("sordini consume bills --decode", "3:1 value not decoded");
        self.expect(
            &format!("sordini consume copy -g decoder --decode {WRONG_LOGIN}"),
            "1:HTTP 401",
        );
        self.expect("sordini consume copy -g decoder --format '%o '", "0 1 ");
    }
}

#[test]
fn the_examples_work_on_a_secured_cluster_with_a_node_down() {
    let keys = "--set delegation.token.secret.key=k --set auto.leader.rebalance.enable=false \
                --set offsets.topic.num.partitions=2 --set transaction.state.log.num.partitions=2 \
                --set group.initial.rebalance.delay.ms=0";
    let (keys, http) = (Vec::from_iter(keys.split(' ').map(String::from)), reserve());
    let mut cluster = SecuredCluster::found(|_, _| keys.clone());
    cluster.has_login = true;
    cluster
        .restart(1, &[keys, vec!["--http".into(), http.to_string(), "--http-tls".into()]].concat());
    cluster.ok(1, "cluster check --wait 60", "");
    let dir = scratch();
    let mut session = Session::new(dir.path(), false);
    // The first URL has no server.
    let properties = format!(
        "{}bootstrap.servers={}\nschema.registry.url=https://{},https://{http}\n\
         basic.auth.credentials.source=SASL_INHERIT\n",
        fs::read_to_string(cluster.dir().join("client.properties")).unwrap(),
        cluster.client(1).bootstrap_address(),
        reserve()
    );
    session.write("admin.properties", &properties);
    session.prepare();
    cluster.stop(3);
    session.expect("sordini cluster", "~down, last at");
    session.expect("sordini cluster", "~__consumer_offsets (2 partitions)");

    session.administer();
    let leader = session.client().topic("orders", false, DEADLINE).unwrap().partitions[0].leader;
    session.reassign(&[3 - leader, leader], ["1 partition to reassign", "reassigned 1 partition"]);
    session.examples("cluster elect", &["preferred", "elected"]);
    session.expect("sordini topic describe orders", &format!("~\n0          {}  ", 3 - leader));
    session.expect("sordini reassignment start orders-0=1,2,3 --no-wait --json", "\"moves\"");
    session.examples("reassignment list", &["orders  0          1,2,3     3"]);
    session.examples("reassignment cancel", &["cancelled 1 reassignment"]);
    session.expect("sordini reassignment list --json", "~[]");
    session.schemas();
    session.examples("diagnostics", &["3:node 3 is down"]);
    let all = COVERED.into_iter().flat_map(commands).map(|(command, _)| command);
    assert_eq!(BTreeSet::from_iter(all), session.done);
}

/// With one broker, nothing can move.
#[test]
#[ignore = "needs the Kafka that tests/peers/with_kafka.py starts"]
fn the_examples_work_on_kafka() {
    let (dir, properties) =
        (scratch(), std::env::var("KAFKA_PROPERTIES").expect("a client's file"));
    let mut session = Session::new(dir.path(), true);
    session.write("admin.properties", &fs::read_to_string(properties).unwrap());
    session.prepare();
    session.administer();
    session.reassign(&[1], ["nothing to move"; 2]);
    session.expect("sordini reassignment start orders-0=1 --throttle 1M", "1:needs Sordini");
    session.examples("cluster elect", &["preferred", "elected 0"]);
    session.examples("reassignment list", &["left to copy"]);
    session.examples("reassignment cancel", &["cancelled 0"]);
    session.examples("diagnostics", &["wrote bundle.json"]);
}
