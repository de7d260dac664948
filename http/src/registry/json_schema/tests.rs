//! Pairs of schemas, and which of them reads what was written with the other.

use super::*;

const STRICT: CheckOptions = CheckOptions::STRICT;

fn read(text: &str) -> JsonSchema {
    JsonSchema::read(text, &[], STRICT).unwrap_or_else(|why| panic!("{text}: {why}"))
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
        assert!(JsonSchema::read(wrong, &[], STRICT).is_err(), "{wrong}");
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
    let with = |text: &str| JsonSchema::read(user, &[other(text)], STRICT).expect("a schema");
    let (a, b) = (with(r#"{"type":"integer"}"#), with(r#"{"type":"number"}"#));
    assert!(b.reads(&a).is_empty() && !a.reads(&b).is_empty());
}

#[test]
fn overlaps_dependencies_and_decimal_steps_are_understood() {
    let numbers = r#"[{"type":"integer"},{"type":"number"}]"#;
    let closed = r#""additionalProperties":false"#;
    for (narrow, wide) in [
        (&*format!(r#"{{"oneOf":{numbers}}}"#), &*format!(r#"{{"anyOf":{numbers}}}"#)),
        (
            &format!(r#"{{{closed},"properties":{{"a1":{{}}}}}}"#),
            &format!(r#"{{{closed},"patternProperties":{{"^(?!b)a\\d$":{{}}}}}}"#),
        ),
        (r#"{"dependencies":{"a":["b"],"c":["d"]}}"#, r#"{"dependencies":{"a":["b"]}}"#),
        (r#"{"dependencies":{"a":{"required":["b"]}}}"#, r#"{"dependencies":{"a":{}}}"#),
        (r#"{"multipleOf":0.3}"#, r#"{"multipleOf":0.1}"#),
        (r#"{"minimum":0,"exclusiveMinimum":true}"#, r#"{"minimum":0}"#),
    ] {
        assert_eq!(both(narrow, wide), (true, false), "{narrow} and {wide}");
    }
    let disjoint = |keyword| format!(r#"{{"{keyword}":[{{"type":"null"}},{{"type":"string"}}]}}"#);
    assert_eq!(both(&disjoint("anyOf"), &disjoint("oneOf")), (true, true));
}

#[test]
fn refs_resolve_by_id_and_by_the_name_of_a_reference() {
    let references = [
        ("x", r#"{"$id":"http://example.com/a/int.json","type":"integer"}"#),
        (
            "dir/my int.json",
            r##"{"$ref":"#/definitions/i","definitions":{"i":{"type":"integer"}}}"##,
        ),
    ];
    let references =
        references.map(|(name, text)| Referenced { name: name.into(), text: text.into() });
    for text in [
        r#"{"$id":"http://example.com/b/root.json","items":{"$ref":"../a/int.json"}}"#,
        r#"{"$id":"urn:example:root","items":{"$ref":"dir/my int.json"}}"#,
        r#"{"items":{"$ref":"my int.json#/definitions/i"}}"#,
        r#"{"$id":"http://example.com/r","items":{"$ref":"in"},
            "definitions":{"i":{"$id":"in","type":"integer"}}}"#,
        r##"{"items":{"$ref":"#i"},"$defs":{"i":{"$anchor":"i","type":"integer"}}}"##,
        r##"{"items":{"$id":"http://example.com/i","allOf":[{"$ref":"#/own/List<é>"}]},
            "own":{"List<é>":{"$ref":"x"}}}"##,
        r#"{"$schema":"http://example.com/own","items":{"type":"integer","required":true}}"#,
        r#"{"$schema":"http://json-schema.org/draft-04/schema#","required":[],"items":{"$ref":"x"}}"#,
    ] {
        let schema = JsonSchema::read(text, &references, STRICT);
        let schema = schema.unwrap_or_else(|why| panic!("{text}: {why}"));
        assert!(schema.encode(b"[1]").is_ok() && schema.encode(b"[0.5]").is_err(), "{text}");
        assert_eq!(read(r#"{"items":{"type":"integer"}}"#).reads(&schema), [""; 0], "{text}");
    }
}

#[test]
fn a_stored_schema_needs_only_to_be_json() {
    let lenient = CheckOptions { lenient: true, ..STRICT };
    for text in [r#"{"pattern":"("}"#, r##"{"$ref":"#/none"}"##] {
        assert!(JsonSchema::read(text, &[], STRICT).is_err());
        let schema = JsonSchema::read(text, &[], lenient).expect("it can be looked up");
        assert!(schema.encode(b"1").is_err_and(|why| why.contains("schema is invalid")));
    }
}

#[test]
fn records_lose_only_their_whitespace() {
    let schema = read(r#"{"properties":{"a":{"type":"string"}}}"#);
    let record = br#"{ "z" : [1.10, 1E2, 123456789012345678901234567890],
        "a": "\\", "b": " \" \u00e9 " }"#;
    let compact = br#"{"z":[1.10,1E2,123456789012345678901234567890],"a":"\\","b":" \" \u00e9 "}"#;
    assert_eq!(schema.encode(record).as_deref(), Ok(&compact[..]));
    assert_eq!(JsonSchema::decode(record).as_deref(), Ok(&compact[..]));
    assert!(schema.encode(br#"{"a":1}"#).is_err_and(|why| why.starts_with("#/a: ")));
    assert!(JsonSchema::decode(b"1,2").is_err() && JsonSchema::decode(b"\"\xff\"").is_err());
}

#[test]
fn patterns_may_use_the_syntax_of_java() {
    for (pattern, good, bad) in [
        (r"^[\w-.]+$", "a-.", "a b"),
        (r"^\Qa.(\E$", "a.(", "ab("),
        ("(?i)^a$", "A", "b"),
        (r"^\d$", "1", "١"),
    ] {
        let schema = read(&serde_json::json!({ "pattern": pattern }).to_string());
        let matches = |text| schema.encode(format!("\"{text}\"").as_bytes()).is_ok();
        assert!(matches(good) && !matches(bad), "{pattern}");
    }
}
