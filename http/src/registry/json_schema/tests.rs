//! Pairs of schemas, and which of them reads what was written with the other.

use super::*;

fn read(text: &str) -> JsonSchema {
    JsonSchema::read(text, &[]).unwrap_or_else(|why| panic!("{text}: {why}"))
}

/// Whether what was written with the first is read with the second, and the other way round.
fn both(a: &str, b: &str) -> (bool, bool) {
    let (a, b) = (read(a), read(b));
    assert!(a.reads(&a).is_empty() && b.reads(&b).is_empty(), "each reads its own");
    (b.reads(&a).is_empty(), a.reads(&b).is_empty())
}

#[test]
fn what_is_no_schema_is_refused_and_nothing_is_fetched() {
    for wrong in [
        r#"{"type":"text"}"#,
        r#"{"minLength":-1}"#,
        r##"{"$ref":"#/definitions/a"}"##,
        r#"{"properties":{"a":{"$ref":"http://127.0.0.1:1/a.json"}}}"#,
        "7",
    ] {
        assert!(JsonSchema::read(wrong, &[]).is_err(), "{wrong}");
    }
    assert_eq!(read(r#"{ "type" : "string" }"#).text, r#"{"type":"string"}"#);
}

#[test]
fn a_reader_may_allow_more_and_never_less() {
    for (narrow, wide) in [
        (r#"{"type":"integer"}"#, r#"{"type":"number"}"#),
        (r#"{"type":"string"}"#, r#"{"type":["string","null"]}"#),
        (r#"{"type":"string"}"#, r#"{"anyOf":[{"type":"null"},{"type":"string"}]}"#),
        (r#"{"type":"string","maxLength":3}"#, r#"{"type":"string","maxLength":4}"#),
        (r#"{"type":"number","minimum":3}"#, r#"{"type":"number"}"#),
        (r#"{"type":"number","multipleOf":6}"#, r#"{"type":"number","multipleOf":3}"#),
        (r#"{"enum":["a"]}"#, r#"{"enum":["a","b"]}"#),
        (r#"{"not":{"type":["string","null"]}}"#, r#"{"not":{"type":"string"}}"#),
        (r#"{"items":{"type":"integer"}}"#, r#"{"items":{"type":"number"}}"#),
        (r#"{"type":"string"}"#, "true"),
        (r#"{"allOf":[{"type":"string"},{"maxLength":3}]}"#, r#"{"type":"string","maxLength":3}"#),
    ] {
        let expected = (true, narrow.contains("allOf"));
        assert_eq!(both(narrow, wide), expected, "{narrow} and {wide}");
    }
    let kinds = r#"{"type":["string","integer"]}"#;
    let branches = r#"{"oneOf":[{"type":"integer"},{"type":"string"}]}"#;
    assert_eq!(both(kinds, branches), (true, true));
}

#[test]
fn properties_follow_from_whether_others_are_allowed() {
    let object = |properties: &str, more: &str| {
        format!(r#"{{"type":"object","properties":{{{properties}}}{more}}}"#)
    };
    let (a, ab) = (r#""a":{"type":"string"}"#, r#""a":{"type":"string"},"b":{"type":"string"}"#);
    // An open object could have had any b.
    assert_eq!(both(&object(a, ""), &object(ab, "")), (false, true));
    let closed = r#","additionalProperties":false"#;
    assert_eq!(both(&object(a, closed), &object(ab, closed)), (true, false));
    let required = r#","additionalProperties":false,"required":["b"]"#;
    assert!(!both(&object(a, closed), &object(ab, required)).0);
    let default = r#""a":{"type":"string"},"b":{"type":"string","default":""}"#;
    assert!(both(&object(a, closed), &object(default, required)).0);
}

#[test]
fn a_schema_may_contain_itself_and_others() {
    let tree = |kind: &str| {
        let node = format!(
            r##"{{"type":"object","properties":{{"v":{{"type":"{kind}"}},
            "next":{{"$ref":"#/definitions/node"}}}}}}"##
        );
        format!(r##"{{"definitions":{{"node":{node}}},"$ref":"#/definitions/node"}}"##)
    };
    assert_eq!(both(&tree("integer"), &tree("number")), (true, false));
    let other = |text: &str| Referenced { name: "other.json".into(), text: text.into() };
    let user = r#"{"properties":{"o":{"$ref":"other.json"}}}"#;
    let with = |text: &str| JsonSchema::read(user, &[other(text)]).expect("a schema");
    let (a, b) = (with(r#"{"type":"integer"}"#), with(r#"{"type":"number"}"#));
    assert!(b.reads(&a).is_empty() && !a.reads(&b).is_empty());
}
