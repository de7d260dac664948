//! Groups, commands and mirrors with a real provider, on three nodes that have only OAUTHBEARER.
//! One of them is down.

use crate::broker::Broker;
use crate::certificates::AUTHORIZER;
use crate::nodes::{Layout, together};
use crate::process::{DEADLINE, USES_LINUX, output, until};
use crate::provider::Provider;
use crate::recordings::replays;
use crate::shell::{scratch, text};
use serde_json::json;
use sordini_client::{Connection, Security};
use sordini_wire::message::create_topics::{CreatableTopic, CreateTopicsRequest};
use std::fs;
use std::path::Path;
use std::process::{Child, Command};

const PROGRAM: &str = env!("CARGO_BIN_EXE_sordini");
const ENDPOINT: &str = "sasl.oauthbearer.token.endpoint.url";
const TOPIC_DENIED: i16 = 29;

/// The directory has client properties for admin, alice and bob, each in another dialect.
struct Site {
    nodes: Vec<Broker>,
    provider: Provider,
    dir: tempfile::TempDir,
}

/// A command in the background. Dropping it kills it.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A broker's command, which writes `NAME.log` and `NAME.recording`.
fn recorded(dir: &Path, name: &str) -> Command {
    let mut shell = Command::new("sh");
    let script = "RUST_LOG=debug exec \"$@\" --record $0.recording 2> $0.log";
    shell.current_dir(dir).env("SORDINI_COMMAND_CONFIG", "admin");
    shell.args(["-c", script, name, PROGRAM]);
    shell
}

impl Site {
    fn start() -> Site {
        let (layout, provider) = (Layout::new(3), Provider::start(&[]));
        let mut site = Site { nodes: Vec::new(), provider, dir: scratch() };
        let client = format!(
            "bootstrap.servers={}\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n\
             {ENDPOINT}={}/token\n",
            layout.brokers(),
            site.provider.issuer
        );
        let keys = |at: &str, user: &str| {
            format!("sasl.oauthbearer.{at}.id={user}\nsasl.oauthbearer.{at}.secret={user}-secret")
        };
        let jaas = "OAuthBearerLoginModule required clientId=\"bob\" clientSecret=\"bob-secret\";";
        for (user, login) in [
            ("admin", keys("client.credentials.client", "admin")),
            ("alice", keys("client", "alice") + "\nsasl.oauthbearer.method=oidc"),
            ("bob", format!("sasl.jaas.config={jaas}")),
        ] {
            site.write(user, &format!("{client}{login}\n"));
        }
        let server = format!(
            "{}{AUTHORIZER}\nlisteners=SASL_PLAINTEXT://:0\nsasl.enabled.mechanisms=OAUTHBEARER\n\
             listener.name.sasl_plaintext.oauthbearer.sasl.oauthbearer.groups.claim.name=groups\n\
             super.users=Group:admins\noffsets.topic.num.partitions=1\n\
             delegation.token.secret.key=key\n",
            site.provider.broker_properties()
        );
        site.write("server", &server);
        let dir = site.dir.path();
        let args = ["--config", "server", "--http", "127.0.0.1:0", "--http-rest", "--http-writes"];
        let [down, up @ ..] = together([1, 2, 3], |id| {
            let name = id.to_string();
            layout.start_by(recorded(dir, &name), id, &dir.join(&name), &args)
        });
        site.nodes = up.into();
        site.eventually("sordini cluster check");
        site.ok("sordini topic create orders --partitions 1 -r 3");
        down.stop();
        site.eventually("sordini acl add Group:ops all --topic '*' --group '*'");
        site
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.dir.path().join(name), text).unwrap();
    }

    fn read(&self, name: &str) -> String {
        text(&fs::read(self.dir.path().join(name)).unwrap_or_default())
    }

    fn shell(&self, line: &str) -> Command {
        let programs = Path::new(PROGRAM).parent().unwrap().display();
        let mut bash = Command::new("bash");
        bash.args(["-eo", "pipefail", "-c", line]).current_dir(self.dir.path());
        bash.env("PATH", format!("{programs}:{}", std::env::var("PATH").unwrap()));
        bash.env("XDG_CONFIG_HOME", self.dir.path()).env("SORDINI_COMMAND_CONFIG", "admin");
        bash
    }

    fn run(&self, line: &str) -> (bool, String) {
        let out = output(&mut self.shell(line), 2 * DEADLINE);
        (out.status.success(), text(&out.stdout) + &text(&out.stderr))
    }

    fn spawn(&self, line: &str) -> Running {
        Running(self.shell(&format!("exec {line}")).spawn().unwrap())
    }

    #[track_caller]
    fn ok(&self, line: &str) -> String {
        let (is_ok, said) = self.run(line);
        assert!(is_ok, "{line}: {said}");
        said
    }

    #[track_caller]
    fn refuses(&self, line: &str, why: &str) {
        let (is_ok, said) = self.run(line);
        assert!(!is_ok && said.contains(why), "{line}: {said}");
    }

    #[track_caller]
    fn eventually(&self, line: &str) {
        until(line, || self.run(line).0);
    }

    /// Stops the nodes, replays one, and searches what they and the commands have written.
    fn assert_no_secrets(mut self) {
        self.run("sordini diagnostics -o bundle");
        std::mem::take(&mut self.nodes).into_iter().for_each(Broker::stop);
        assert!(replays(&self.dir.path().join("2.recording")) > 0);
        let tokens = ["access_token", "refresh_token"].map(|kind| self.provider.issued(kind));
        let ends = tokens.iter().flatten().map(|token| &token[token.len() - 30..]);
        // The last shows that ureq logs. Its hex dumps would escape this search.
        let secrets = ends.chain(["admin-secret", "Call<SendBody>"]);
        self.write("secrets", &Vec::from_iter(secrets).join("\n"));
        let search = "grep -rlFf secrets bundle *.log *.recording";
        assert_eq!(self.run(search), (false, String::new()));
    }
}

#[test]
fn groups_and_hosts_decide_on_each_node_forwarded_and_over_http() {
    let site = Site::start();
    site.ok("sordini acl add Group:interns create,write --topic '*' --deny");
    site.ok("sordini acl add Group:ops write --topic orders --deny --host 127.0.0.2");
    // One node is not the controller, and one is not the partition's leader.
    for node in &site.nodes {
        for (user, code) in [("alice", 0), ("bob", TOPIC_DENIED)] {
            let security = Security::read(&site.dir.path().join(user)).unwrap();
            let address = node.addr.to_string().parse().unwrap();
            let (name, num_partitions, replication_factor) = ("new".into(), 1, 1);
            let topics = vec![CreatableTopic {
                name,
                num_partitions,
                replication_factor,
                ..Default::default()
            }];
            let request = CreateTopicsRequest { topics, validate_only: true, ..Default::default() };
            let response = Connection::open(&address, &security, DEADLINE).unwrap().call(&request);
            assert_eq!(response.unwrap().topics[0].error_code, code, "{user}");
        }
        let http = node.http.unwrap();
        let callers = [("alice", 1, true), ("bob", 1, false), ("alice", 2, false)];
        // Only Linux has further loopback addresses.
        for (user, host, is_allowed) in callers.into_iter().filter(|c| USES_LINUX || c.1 == 1) {
            let said = site.ok(&format!(
                "curl -s --noproxy '*' --interface 127.0.0.{host} {http}/topics/orders \
                 -H 'Content-Type: application/vnd.kafka.json.v2+json' \
                 -H 'Authorization: Bearer {}' -d '{{\"records\": [{{\"value\": 7}}]}}'",
                site.provider.token(user)
            ));
            assert_eq!(!said.contains("40301"), is_allowed, "{user} at {host}: {said}");
        }
        let state = |user: &str| {
            let login = format!("Authorization: Bearer {}\r\n", site.provider.token(user));
            crate::http::ask(http, "GET /state", &login, "").0
        };
        assert_eq!((state("admin"), state("alice")), (200, 403));
        let login = "-X basic.auth.credentials.source=SASL_INHERIT";
        site.ok(&format!("sordini schema list --registry http://{http} {login}"));
    }
    assert_eq!(site.ok("sordini consume orders --command-config bob"), "7\n7\n");
    site.refuses("sordini token create --command-config alice", "REQUEST_NOT_ALLOWED");

    let check = "sordini acl check bob write --topic orders --host 127.0.0.1";
    site.refuses(check, "no ACL allows it");
    assert!(site.ok(&format!("{check} --member-of ops")).contains("allow Group:ops all on topic"));
    site.refuses(&format!("{check} --member-of ops --member-of interns"), "deny Group:interns");
    assert!(site.ok("sordini acl check Group:admins all --cluster --json").contains("super-user"));

    site.refuses("sordini topic list -X sasl.oauthbearer.client.secret=wrong", "invalid_client");
    for (claims, why) in [
        (json!({"exp": 1}), "has expired"),
        (json!({"aud": "wiki"}), "wrong audience"),
        (json!({"iss": "https://other.invalid"}), "wrong issuer"),
        (json!({"groups": ["admins", 1]}), "groups claim"),
        (json!({"groups": vec!["admins"; 257]}), "more than 256 groups"),
    ] {
        site.provider.set(json!({ "claims": claims }));
        site.refuses("sordini topic list", why);
    }
    site.provider.set(json!({"claims": {}}));
    site.assert_no_secrets();
}

#[test]
fn a_persons_consumer_and_a_mirror_outlive_their_tokens_and_an_outage() {
    let site = Site::start();
    let (provider, dir, issuer) = (&site.provider, site.dir.path(), &site.provider.issuer);
    site.write("token", &provider.token("admin"));
    let produce = |value: &str| {
        site.ok(&format!("echo {value} | sordini produce orders -X {ENDPOINT}=file://$PWD/token"))
    };
    provider.set(json!({"lifetime": 8}));
    site.ok(&format!("sordini profile set me -b SASL_PLAINTEXT://{}", site.nodes[0].addr));
    let login = format!("sordini login --profile me --issuer {issuer} --client-id cli > login.log");
    let mut login = site.spawn(&login);
    until("the code", || site.read("login.log").contains('\n'));
    provider.approve(site.read("login.log").split_whitespace().last().unwrap(), "alice");
    assert!(login.0.wait().unwrap().success());
    let follow = "sordini consume orders --profile me --follow --timeout 120";
    let consumer = site.spawn(&format!("{follow} > consumed 2> consumer.log"));

    let allowed = format!("mirror.oauth.allowed.urls={issuer}/token");
    let args = ["--set", allowed.as_str()];
    let copy = Broker::start_by(recorded(dir, "copy"), "127.0.0.1:0", &dir.join("copy"), &args);
    let on_copy = |words: &str| format!("SORDINI_COMMAND_CONFIG= sordini {words} -b {}", copy.addr);
    let unlisted = format!("{issuer}/token?other");
    for (url, why) in [(&*unlisted, "mirror.oauth.allowed.urls"), ("file:///a", "a token's file")] {
        site.write("other", &site.read("admin").replace(&format!("{issuer}/token"), url));
        site.refuses(&on_copy("mirror create other --source-config other"), why);
    }
    site.ok(&on_copy("mirror create old --source-config admin --without acls,schemas"));
    site.ok(&on_copy("mirror start old orders"));
    let await_both = |values: &str| {
        until("the consumer", || site.read("consumed") == values);
        until("the mirror", || site.run(&on_copy("consume orders")).1 == values);
    };
    produce("first");
    await_both("first\n");

    // Only the person gets refresh tokens.
    let counts = || {
        let [person, all] = ["refresh_token", "access_token"].map(|k| provider.issued(k).len());
        (person, all - person)
    };
    let before = counts();
    until("three tokens each", || {
        // It shares the consumer's refresh token, which works only once.
        site.eventually("sordini topic list --profile me; sleep 1");
        let now = counts();
        now.0 >= before.0 + 3 && now.1 >= before.1 + 3
    });
    provider.set(json!({"down": true}));
    let outage = "the identity provider is unavailable";
    until("the consumer's expiry", || site.read("consumer.log").contains(outage));
    until("the mirror's expiry", || site.run(&on_copy("mirror describe old")).1.contains(outage));
    produce("second");
    provider.set(json!({"down": false, "lifetime": 3600}));
    await_both("first\nsecond\n");
    drop(consumer);

    let saved = site.read("sordini/profiles/me.login");
    site.ok("sordini logout --profile me");
    site.refuses("sordini topic list --profile me", "run `sordini login`");
    // A copy of the file cannot be renewed either.
    let mut saved: serde_json::Value = serde_json::from_str(&saved).unwrap();
    saved["renew_ms"] = json!(0);
    site.write("sordini/profiles/me.login", &saved.to_string());
    site.refuses("chmod 644 sordini/*/me.login; sordini topic list --profile me", "chmod 600");
    site.refuses("chmod 600 sordini/profiles/*; sordini topic list --profile me", "invalid_grant");
    site.ok(
        "sordini profile delete me --dry-run; sordini profile delete me; rmdir sordini/profiles",
    );
    copy.stop();
    site.assert_no_secrets();
}
