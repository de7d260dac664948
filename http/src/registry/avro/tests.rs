//! Spellings, validity and compatibility of Avro schemas.

use super::*;
use serde_json::json;

const STRICT: CheckOptions = CheckOptions::STRICT;

fn read(text: &str) -> Avro {
    Avro::read(text, &[], STRICT).unwrap_or_else(|why| panic!("{text}: {why}"))
}

fn record(fields: &str) -> Avro {
    read(&format!(r#"{{"type":"record","name":"a.R","fields":[{fields}]}}"#))
}

#[test]
fn a_schema_has_one_spelling() {
    let long = r#"{ "fields": [ {"type": {"type": "string"}, "name": "x", "order": "ascending"},
        {"name": "next", "type": ["null", "a.b.R"], "default": null, "own": 1},
        {"name": "e", "type": {"name": "c.E", "type": "enum", "symbols": ["A"], "z": {}}}],
        "namespace": "a.b", "name": "R", "type": "record", "doc": "it" }"#;
    let short = concat!(
        r#"{"type":"record","name":"R","namespace":"a.b","doc":"it","fields":["#,
        r#"{"name":"x","type":"string"},"#,
        r#"{"name":"next","type":["null","R"],"default":null,"own":1},"#,
        r#"{"name":"e","type":{"type":"enum","name":"E","namespace":"c","symbols":["A"],"#,
        r#""z":{}}}]}"#
    );
    assert_eq!(read(long).text, short);
    assert_eq!(read(short).text, short);
    assert_eq!(read(r#"{"type":"int"}"#).text, r#""int""#);
    let time = r#"{"type":"long","logicalType":"timestamp-millis"}"#;
    assert_eq!(read(time).text, time);
    assert!(Avro::read(r#"{"type":"record","name":"R"}"#, &[], STRICT).is_err());
    assert!(Avro::read("\"unknown\"", &[], STRICT).is_err());
}

#[test]
fn a_reader_needs_a_default_for_what_was_not_written() {
    let a = record(r#"{"name":"x","type":"int"}"#);
    let b = record(r#"{"name":"x","type":"long"},{"name":"y","type":"int","default":0}"#);
    let c = record(r#"{"name":"x","type":"int"},{"name":"y","type":"int"}"#);
    assert!(b.reads(&a).is_empty());
    assert_eq!(a.reads(&b).len(), 1, "a long is no int");
    assert_eq!(c.reads(&a), ["/y: the field is new and has no default"]);
    assert!(a.reads(&c).is_empty());
    let renamed = record(r#"{"name":"z","type":"int","aliases":["x"]}"#);
    assert!(renamed.reads(&a).is_empty() && !a.reads(&renamed).is_empty());
}

#[test]
fn a_union_reads_what_one_of_its_branches_reads() {
    let (maybe, text) = (read(r#"["null","string"]"#), read("\"string\""));
    assert!(maybe.reads(&text).is_empty() && !text.reads(&maybe).is_empty());
    assert!(maybe.reads(&read("\"bytes\"")).is_empty());
}

#[test]
fn types_are_looked_into_wherever_they_are_named() {
    let inner = |kind: &str| {
        let local = format!(r#"{{"type":"record","name":"I","fields":[{kind}]}}"#);
        Referenced { name: "I".into(), text: local }
    };
    let user = r#"{"type":"record","name":"R","fields":[{"name":"i","type":"I"}]}"#;
    let with = |kind: &str| Avro::read(user, &[inner(kind)], STRICT).expect("a schema");
    let (a, b) = (with(r#"{"name":"x","type":"int"}"#), with(r#"{"name":"x","type":"string"}"#));
    assert!(!a.reads(&b).is_empty() && a.reads(&a).is_empty());
    // A list of itself, which another version defines at another place.
    let list = record(r#"{"name":"next","type":["null","a.R"],"default":null}"#);
    assert!(list.reads(&list).is_empty());
    let worse =
        record(r#"{"name":"x","type":"int"},{"name":"next","type":["null","a.R"],"default":null}"#);
    assert!(!worse.reads(&list).is_empty());
}

#[test]
fn symbols_may_be_added_where_there_is_a_default() {
    let with = |symbols: &str, default: &str| {
        read(&format!(r#"{{"type":"enum","name":"E","symbols":[{symbols}]{default}}}"#))
    };
    let (a, ab) = (with(r#""A""#, ""), with(r#""A","B""#, ""));
    assert!(ab.reads(&a).is_empty());
    assert_eq!(a.reads(&ab), ["/: E has no symbol B, and no default"]);
    assert!(with(r#""A""#, r#","default":"A""#).reads(&ab).is_empty());
}

#[test]
fn validity_is_that_of_the_java_library() {
    let text = "/* a \"b */ {\"type\": \"fixed\", // é\n \"name\": \"F\", \"size\": 1,
        \"doc\": \"\\\" http://x /* */\"} // end";
    assert_eq!(
        read(text).text,
        r#"{"type":"fixed","name":"F","doc":"\" http://x /* */","size":1}"#
    );
    let error = r#"{"type":"error","name":"E","fields":[]}"#;
    assert_eq!(read(error).text, error);
    record(r#"{"name":"u","type":{"type":"string","logicalType":"uuid"},"default":""}"#);
    record(
        r#"{"name":"o","type":{"type":"fixed","name":"O","namespace":"","size":1}},
        {"name":"p","type":"O"},{"name":"q","type":".O"}"#,
    );
    let of = |symbol: &str| json!({ "type": "enum", "name": "E", "symbols": [symbol] });
    let with =
        |fields: Value| json!({ "type": "record", "name": "R", "fields": fields }).to_string();
    let twice = |b| with(json!([{ "name": "a", "type": of("A") }, { "name": "b", "type": of(b) }]));
    read(&twice("A"));
    let lenient = CheckOptions { lenient: true, ..STRICT };
    for only_stored in [
        twice("B"),
        with(json!([{ "name": "a", "type": "string", "default": null }])),
        with(json!([{ "name": "a-b", "type": "string" }])),
    ] {
        assert!(Avro::read(&only_stored, &[], STRICT).is_err(), "{only_stored}");
        assert_eq!(Avro::read(&only_stored, &[], lenient).expect("lenient").text, only_stored);
    }
    for wrong in
        ["7", "null", "{}", "\"int\" /*", "\"\\", "\"R\"", &with(json!(7)), &with(json!([7]))]
    {
        assert!(Avro::read(wrong, &[], lenient).is_err(), "{wrong}");
    }
}

#[test]
fn a_doc_or_aliases_of_another_type_are_ignored() {
    for name in ["doc", "aliases"] {
        for value in [json!(null), json!(7), json!("a"), json!(["a", 7]), json!({})] {
            let inner = json!({ "type": "enum", "name": "E", "symbols": ["A"], name: value });
            let field = json!({ "name": "e", "type": inner, name: value });
            let outer = json!({ "type": "record", "name": "R", "fields": [field], name: value });
            read(&outer.to_string());
        }
    }
}

#[test]
fn the_default_of_a_fixed_may_have_any_length() {
    record(r#"{"name":"f","type":{"type":"fixed","name":"F","size":4},"default":""}"#);
}

#[test]
fn references_written_out_have_the_same_identity() {
    let inner = r#"{"type":"record","name":"b.I","fields":[{"name":"i","type":["null","I"]}]}"#;
    let fields =
        |first: &str| format!(r#"{{"name":"x","type":{first}}},{{"name":"y","type":"b.I"}}"#);
    let user = format!(r#"{{"type":"record","name":"a.R","fields":[{}]}}"#, fields("\"b.I\""));
    let reference = Referenced { name: "b.I".into(), text: inner.into() };
    let user = Avro::read(&user, &[reference], STRICT).expect("a schema");
    assert_eq!(user.identity, record(&fields(inner)).identity);
    assert!(!user.text.contains("null"), "the stored text keeps the reference");
}

#[test]
fn normalizing_sorts_properties_and_aliases() {
    let text = r#"{"z":{"b":1,"a":2},"scale":0,"precision":2,"logicalType":"decimal","a":1,"doc":"",
        "aliases":["n.Y","X"],"type":"fixed","name":"n.F","size":1}"#;
    let normalized = Avro::read(text, &[], CheckOptions { normalize: true, ..STRICT }).unwrap();
    let expected = concat!(
        r#"{"type":"fixed","name":"F","namespace":"n","size":1,"logicalType":"decimal","#,
        r#""precision":2,"scale":0,"a":1,"z":{"a":2,"b":1},"aliases":["X","Y"]}"#
    );
    assert_eq!(normalized.text, expected);
}
