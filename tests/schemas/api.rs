//! References, metadata, contexts, parameters and errors.

use super::{HTTP, ask, get, primitive, record, register};
use crate::broker::Broker;
use crate::http;
use crate::shell::{Shell, scratch};
use serde_json::{Value, json};

const A: &str = r#"{"name":"a","type":"int","default":0}"#;

fn with(mut body: Value, name: &str, value: Value) -> Value {
    body[name] = value;
    body
}

#[test]
fn contexts_have_their_own_ids_references_and_configs() {
    let dir = scratch();
    let broker = Broker::start(dir.path(), &HTTP);
    assert_eq!(register(&broker, ":.:s", &primitive("int")).1["subject"], "s");
    assert_eq!(register(&broker, ":.x:user", &record("")).1["id"], 1);
    let latest = json!([{ "name": "User", "subject": "user", "version": -1 }]);
    let list = json!({ "schema": r#"{"type":"array","items":"User"}"#, "references": latest });
    let (_, added) = ask(&broker, "POST /contexts/.x/subjects/list/versions", &list);
    assert_eq!((&added["subject"], &added["id"]), (&json!(":.x:list"), &json!(2)), "{added}");
    assert_eq!(register(&broker, ":.x:user", &record(A)).1["version"], 2);
    let by_id = get(&broker, "/schemas/ids/2?subject=:.x:").1;
    assert_eq!(by_id["references"][0]["version"], 1, "the reference is pinned");
    assert_eq!(get(&broker, "/schemas/ids/2?subject=list").1, by_id);
    assert_eq!(get(&broker, "/subjects/user/versions/1").1["subject"], ":.x:user");
    assert_eq!(get(&broker, "/schemas/ids/2").0, 404);
    assert_eq!(get(&broker, "/schemas/ids/1").1, primitive("int"));
    assert_eq!(ask(&broker, "DELETE /subjects/:.x:user", &Value::Null).1["error_code"], 42206);
    for (path, expected) in [
        ("/contexts", json!([".", ".x"])),
        ("/subjects", json!([":.x:list", ":.x:user", "s"])),
        ("/subjects?subjectPrefix=:.x:u", json!([":.x:user"])),
        ("/subjects?subjectPrefix=:*:l", json!([":.x:list"])),
        ("/contexts/./subjects", json!(["s"])),
        ("/contexts/x/subjects?offset=1", json!([":.x:user"])),
    ] {
        assert_eq!(get(&broker, path).1, expected, "{path}");
    }
    ask(&broker, "PUT /contexts/x/config", &json!({ "compatibility": "none" }));
    assert_eq!(register(&broker, ":.x:user", &primitive("long")).0, 200);
    assert_eq!(register(&broker, "s", &primitive("string")).0, 409);
}

#[test]
fn versions_inherit_metadata_and_rules() {
    let dir = scratch();
    let broker = Broker::start(dir.path(), &HTTP);
    let properties = |properties| json!({ "properties": properties });
    let config = json!({
        "compatibilityGroup": "major",
        "defaultMetadata": properties(json!({ "owner": "nobody", "major": "1" })),
        "overrideMetadata": properties(json!({ "site": "here" })),
    });
    assert_eq!(ask(&broker, "PUT /config/s", &config), (200, config.clone()));
    assert_eq!(get(&broker, "/config/s").1, with(config, "compatibilityLevel", json!("BACKWARD")));
    let rules = json!({ "domainRules": [{ "name": "r", "kind": "CONDITION", "mode": "WRITE" }] });
    let own = properties(json!({ "owner": "me", "site": "there" }));
    register(&broker, "s", &with(with(record(""), "metadata", own), "ruleSet", rules.clone()));
    let second = register(&broker, "s", &record(A)).1;
    let merged = properties(json!({ "owner": "me", "major": "1", "site": "here" }));
    assert_eq!((&second["metadata"], &second["ruleSet"]), (&merged, &rules));
    assert_eq!(register(&broker, "s", &primitive("int")).0, 409);
    let next = with(primitive("int"), "metadata", properties(json!({ "major": "2" })));
    assert_eq!(register(&broker, "s", &next).1["version"], 3, "another group");
    assert_eq!(ask(&broker, "POST /subjects/s", &record(A)).1, second);
    assert_eq!(get(&broker, "/subjects/s/metadata?key=major&value=1").1, second);
    let cleared = register(&broker, "s", &json!({ "ruleSet": {} })).1;
    assert_eq!((&cleared["schema"], &cleared["ruleSet"]), (&next["schema"], &json!({})));
}

#[test]
fn a_check_against_one_version_ignores_the_others() {
    let dir = scratch();
    let broker = Broker::start(dir.path(), &HTTP);
    ask(&broker, "PUT /config", &json!({ "compatibility": "BACKWARD_TRANSITIVE" }));
    register(&broker, "s", &record(""));
    register(&broker, "s", &record(A));
    let required = record(r#"{"name":"a","type":"int"}"#);
    for (version, expected) in [("", false), ("/1", false), ("/2", true), ("/latest", true)] {
        let line = format!("POST /compatibility/subjects/s/versions{version}");
        assert_eq!(ask(&broker, &line, &required).1["is_compatible"], expected, "{line}");
    }
}

#[test]
fn spellings_of_a_schema_share_a_version() {
    let dir = scratch();
    let shell = Shell { broker: Broker::start(dir.path(), &HTTP) };
    let broker = &shell.broker;
    let [one, other] = [r#"{"type":"string","title":"T"}"#, r#"{"title":"T","type":"string"}"#]
        .map(|text| json!({ "schemaType": "JSON", "schema": text }));
    assert_eq!(ask(broker, "POST /subjects/j/versions?normalize=true", &one).1["id"], 1);
    assert_eq!(ask(broker, "PUT /config", &json!({ "normalize": true })).0, 200);
    assert_eq!([&one, &other].map(|body| register(broker, "k", body).1["id"].take()), [1, 1]);
    assert_eq!(ask(broker, "PUT /config", &json!({ "normalize": null })).0, 200);

    register(broker, "user", &record(""));
    let uses = json!([{ "name": "User", "subject": "user", "version": 1 }]);
    let list = |items: &str| json!({ "schema": format!(r#"{{"type":"array","items":{items}}}"#) });
    let added = register(broker, "list", &with(list("\"User\""), "references", uses));
    let inlined = list(record("")["schema"].as_str().expect("text"));
    assert_eq!(ask(broker, "POST /subjects/list", &inlined), added);

    // Only new schemas need valid defaults.
    let wrong = record(r#"{"name": "a", "type": "string", "default": null}"#);
    assert_eq!(register(broker, "old", &wrong).1["error_code"], 42201);
    ask(broker, "PUT /mode/old", &json!({ "mode": "IMPORT" }));
    assert_eq!(register(broker, "old", &with(wrong.clone(), "id", json!(50))).0, 200);
    ask(broker, "DELETE /mode/old", &Value::Null);
    assert_eq!(ask(broker, "POST /subjects/old", &wrong).1["id"], 50);
    assert_eq!(register(broker, "old", &wrong).1["id"], 50);
    let repaired = record(r#"{"name":"a","type":["null","string"],"default":null}"#);
    assert_eq!(register(broker, "old", &repaired).1["id"], 51);
}

#[test]
fn errors_have_confluents_codes_and_phrases() {
    let dir = scratch();
    let broker = Broker::start(dir.path(), &HTTP);
    register(&broker, "s", &primitive("int"));
    let (none, string) = (&Value::Null, &primitive("string"));
    let tagged = &with(primitive("int"), "propagateSchemaTags", json!(true));
    for (line, body, code, phrase) in [
        ("GET /subjects/t/versions", none, 40401, "Subject 't' not found."),
        ("GET /subjects/s/versions/2", none, 40402, "Version 2 not found."),
        ("POST /compatibility/subjects/t/versions/1", string, 40402, "Version 1 not found."),
        ("GET /schemas/ids/2", none, 40403, "Schema 2 not found"),
        ("POST /subjects/s", string, 40403, "Schema not found"),
        ("DELETE /subjects/s?permanent=true", none, 40405, "Subject 's' was not deleted first"),
        ("GET /config/s", none, 40408, "Subject 's' does not have subject-level compatibility"),
        ("POST /subjects/s/versions", string, 409, "Schema being registered is incompatible"),
        ("POST /subjects/s/versions", &json!({ "schema": "{" }), 42201, "Invalid schema"),
        ("GET /subjects/s/versions/0", none, 42202, "The specified version '0' is not a valid"),
        ("PUT /config", &json!({ "compatibility": "X" }), 42203, "Invalid compatibility level"),
        ("PUT /config", &json!({ "alias": "t" }), 42203, "\"alias\" is not supported"),
        ("PUT /mode", &json!({ "mode": "IMPORT" }), 42205, "Cannot import since found existing"),
        ("POST /subjects/:.x:/versions", string, 42208, "The specified subject ':.x:' is not"),
        ("POST /subjects/s/versions", tagged, 422, "schemaTagsToAdd"),
        ("GET /schemas?ruleType=CEL", none, 400, "the parameter \"ruleType\" is not supported"),
        ("GET /subjects?deleted=yes", none, 400, "the parameter \"deleted\" must be true or"),
        ("GET /subjects?limit=ten", none, 400, "the parameter \"limit\" must be a number"),
    ] {
        let (_, error) = ask(&broker, line, body);
        assert_eq!(error["error_code"], code, "{line}: {error}");
        assert!(error["message"].as_str().expect("text").starts_with(phrase), "{line}: {error}");
    }
    let python = "/subjects?deleted=False&deleted_only=False&offset=0&limit=-1";
    assert_eq!(get(&broker, python), (200, json!(["s"])));
    let addr = broker.http.expect("it was told to");
    assert_eq!(http::ask(addr, "GET /subjects", "Accept: application/json\r\n", "").1, "[\"s\"]");
}
