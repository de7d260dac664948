//! The ACLs of topics apply to their subjects.

use super::{HTTP, primitive};
use crate::broker::Broker;
use crate::certificates::AUTHORIZER;
use crate::cluster::client;
use crate::http;
use crate::ports::reserve;
use crate::shell::scratch;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";

#[test]
fn acls_of_topics_apply_to_subjects() {
    let dir = scratch();
    let (listen, login) = (reserve().to_string(), dir.path().join("admin.properties"));
    let properties = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n\
         sasl.jaas.config={PLAIN} username=\"admin\" password=\"pw\";\n"
    );
    std::fs::write(&login, properties).expect("written");
    let settings = [
        format!("listeners=SASL_PLAINTEXT://{listen}"),
        format!(
            "listener.name.sasl_plaintext.plain.sasl.jaas.config={PLAIN} user_admin=\"pw\" \
             user_alice=\"pw\";"
        ),
    ];
    let settings = [&*settings[0], &settings[1], AUTHORIZER, "sasl.enabled.mechanisms=PLAIN"];
    let settings = settings.into_iter().chain(["super.users=User:admin"]);
    let args: Vec<&str> = settings.flat_map(|setting| ["--set", setting]).chain(HTTP).collect();
    let broker = Broker::start_at(&listen, &dir.path().join("data"), &args);
    let login = ["--broker", &listen, "--command-config", login.to_str().expect("text")];
    for acl in [
        "describe --topic *",
        "write,delete,alter-configs --topic own",
        "write,alter-configs --topic kept",
        "all --topic secret --deny",
    ] {
        let words = ["acl", "add", "alice"].into_iter().chain(acl.split(' ')).chain(login);
        client(&words.collect::<Vec<_>>(), "");
    }
    let ask = |user: &str, line: &str, body: &Value| {
        let basic = format!("Authorization: Basic {}\r\n", STANDARD.encode(format!("{user}:pw")));
        let (addr, login) =
            (broker.http.expect("it was told to"), if user.is_empty() { "" } else { &basic });
        let (status, said) = http::ask(addr, line, login, &body.to_string());
        (status, serde_json::from_str::<Value>(&said).expect("JSON"))
    };
    let (int, long, none) = (&primitive("int"), &primitive("long"), &Value::Null);
    for (subject, body) in [
        ("secret-key", int),
        ("secret-value", long),
        (":.x:secret", int),
        ("read", int),
        ("kept", int),
    ] {
        assert_eq!(ask("admin", &format!("POST /subjects/{subject}/versions"), body).0, 200);
    }
    assert_eq!(ask("admin", "DELETE /subjects/kept", none).0, 200);

    let uses = |subject| {
        let reference = json!({ "name": "n", "subject": subject, "version": 1 });
        json!({ "schema": int["schema"], "references": [reference] })
    };
    let import = &json!({ "mode": "IMPORT" });
    let (level, broken) = (&json!({ "compatibility": "NONE" }), &json!({ "schema": "{" }));
    for (line, body, status) in [
        ("GET /subjects/read/versions/1", none, 200),
        ("GET /schemas/ids/1", none, 200),
        ("GET /config", none, 200),
        ("POST /compatibility/subjects/read/versions/1", long, 200),
        ("POST /subjects/read/versions", int, 200),
        ("POST /subjects/read/versions", long, 403),
        ("DELETE /subjects/read", none, 403),
        ("PUT /config/read", level, 403),
        ("POST /subjects/own-value/versions", int, 200),
        ("POST /subjects/own-key/versions", &uses(":.:secret-key"), 403),
        ("PUT /config/own-value", level, 200),
        ("DELETE /subjects/own-value", none, 200),
        ("PUT /mode/own-key", &json!({ "mode": "READONLY" }), 200),
        ("PUT /mode/own-key", import, 403),
        ("PUT /config", level, 403),
        ("PUT /config/:.:", level, 403),
        ("PUT /contexts/own/config", level, 403),
        ("GET /schemas/ids/2", none, 403),
        ("GET /schemas/ids/1?subject=:.x:", none, 403),
        ("GET /subjects/secret-key/versions", none, 403),
        ("GET /subjects/:.:secret-key/versions/1", none, 403),
        ("GET /contexts/x/subjects/secret/versions/1", none, 403),
        ("GET /config/secret-key", none, 403),
        ("POST /subjects/secret-key", broken, 403),
        ("POST /subjects/secret-key/versions", int, 403),
    ] {
        let (found, said) = ask("alice", line, body);
        assert_eq!(found, status, "{line}: {said}");
    }
    for (line, expected) in [
        ("GET /subjects", json!(["read"])),
        ("GET /schemas/ids/1/subjects", json!(["read"])),
        ("GET /schemas?subjectPrefix=:*:s", json!([])),
        ("GET /contexts", json!(["."])),
    ] {
        assert_eq!(ask("alice", line, none).1, expected, "{line}");
    }
    client(&[&["acl", "add", "alice", "alter-configs", "--cluster"][..], &login].concat(), "");
    assert_eq!(ask("alice", "PUT /mode/own-key", import).0, 200);
    assert_eq!(ask("alice", "PUT /mode/kept", import).0, 403, "it would delete versions");
    assert_eq!(ask("", "GET /schemas/ids/2", none).0, 200, "a guest reads everything");
    assert_eq!(ask("", "DELETE /subjects/read", none).0, 403);
}
