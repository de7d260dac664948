//! Properties of generated schemas: what is stored parses again and is found again.

use super::*;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use serde_json::{Map, Value, json};

const STRICT: CheckOptions = CheckOptions::STRICT;
const NORMALIZE: CheckOptions = CheckOptions { normalize: true, ..CheckOptions::STRICT };

fn check(format: Format, text: &str, options: CheckOptions) -> (Digest, String) {
    let source = Source { format, text: text.to_owned(), references: Vec::new() };
    printed(source, options).unwrap_or_else(|why| panic!("{why}\n{text}"))
}

/// Returns the identity and the normalized text.
fn assert_stable(format: Format, text: &str) -> (Digest, String) {
    let stored = check(format, text, STRICT);
    assert_eq!(check(format, &stored.1, STRICT), stored);
    let normalized = check(format, text, NORMALIZE);
    assert_eq!(check(format, &normalized.1, STRICT), normalized);
    (stored.0, normalized.1)
}

/// The same JSON with the members of all objects in reverse order.
fn reversed(json: &Value) -> Value {
    match json {
        Value::Array(all) => all.iter().map(reversed).collect(),
        Value::Object(all) => all.iter().rev().map(|(key, one)| (key, reversed(one))).collect(),
        other => other.clone(),
    }
}

fn any_json() -> impl Strategy<Value = Value> {
    let scalar = prop_oneof![
        any::<f64>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        r#"[a/*"\\é\n\x00 ]{0,6}"#.prop_map(Value::from),
    ];
    scalar.prop_recursive(2, 6, 3, |inner| {
        prop_oneof![
            vec(inner.clone(), 0..3).prop_map(Value::from),
            vec(("[a-c]", inner), 0..3).prop_map(Value::from_iter),
        ]
    })
}

/// Named types are all called `T` until [`name_types`] has run.
fn avro() -> impl Strategy<Value = Value> {
    let space = || select(vec![json!(null), json!(""), json!("a"), json!("a.b")]);
    let leaf = prop_oneof![
        Just(json!("T")),
        Just(json!({ "type": "int" })),
        any_json().prop_map(|own| json!({ "z": own, "type": "long", "logicalType": "x" })),
        space().prop_map(|space| {
            json!({ "type": "enum", "namespace": space, "symbols": ["B", "A"], "default": "A",
                "aliases": ["Y", "c.X", ".Z"] })
        }),
    ];
    leaf.prop_recursive(4, 16, 3, move |inner| {
        let fields = vec((inner.clone(), any::<f64>(), any_json()), 0..3).prop_map(|all| {
            let field = |(n, (kind, default, own))| {
                [
                    json!({ "own": own, "name": format!("f{n}"), "type": kind, "doc": "" }),
                    json!({ "name": format!("d{n}"), "type": "double", "default": default }),
                ]
            };
            Vec::from_iter(all.into_iter().enumerate().flat_map(field))
        });
        prop_oneof![
            inner.clone().prop_map(|of| json!({ "type": "map", "values": of })),
            inner.prop_map(|of| json!(["null", { "type": "array", "items": of }])),
            (select(vec!["record", "error"]), space(), fields).prop_map(|(kind, space, fields)| {
                json!({ "type": kind, "namespace": space, "fields": fields })
            }),
        ]
    })
}

/// Names each definition, and makes each mention one of an earlier definition.
fn name_types(json: &mut Value, space: &str, names: &mut Vec<String>) {
    match json {
        Value::String(name) if name == "T" => {
            *name = names.get(names.len() / 2).map_or("bytes", String::as_str).to_owned();
        }
        Value::Array(all) => all.iter_mut().for_each(|one| name_types(one, space, names)),
        Value::Object(members) => {
            let own = members.get("namespace").map(|own| own.as_str().unwrap_or(space).to_owned());
            if let Some(space) = &own {
                members.insert("name".into(), format!("T{}", names.len()).into());
                names.push(format!("{space}.T{}", names.len()));
            }
            for key in ["type", "items", "values", "fields"] {
                if let Some(inner) = members.get_mut(key) {
                    name_types(inner, own.as_deref().unwrap_or(space), names);
                }
            }
        }
        _ => {}
    }
}

fn json_schema() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        any::<bool>().prop_map(Value::from),
        any::<f64>().prop_map(|max| json!({ "type": "number", "maximum": max })),
        any_json().prop_map(|own| json!({ "default": own, "const": own })),
        Just(json!({ "type": "string", "pattern": "^\\d+$" })),
    ];
    leaf.prop_recursive(3, 12, 3, |inner| {
        let keyword = select(vec!["allOf", "anyOf", "oneOf"]);
        prop_oneof![
            (keyword, vec(inner.clone(), 1..3)).prop_map(|(keyword, all)| json!({ keyword: all })),
            inner.clone().prop_map(|of| json!({ "items": of, "contains": { "$ref": "#" } })),
            vec(("[a-c]", inner), 0..3).prop_map(|all| {
                json!({ "properties": Map::from_iter(all), "dependencies": { "a": ["b"] } })
            }),
        ]
    })
}

const PRELUDE: &str = "syntax = 'proto2'; package p;
    import 'google/type/date.proto'; import 'google/protobuf/descriptor.proto';
    enum E { B = 2; A = -1; reserved 7 to max, 4; reserved 'C'; }
    message O { repeated double d = 1; map<string, E> m = 2; optional O o = 3;
      optional group G = 4 { optional int32 i = 1; } extensions 10 to 20; }
    extend O { optional float x = 10 [default = 1.5]; optional group H = 11 {} }
    extend google.protobuf.FieldOptions { repeated bytes s = 5001; repeated double d = 5002;
      repeated O o = 5003; repeated E e = 5004; repeated float f = 5005; repeated int64 i = 5006; }
    extend google.protobuf.MessageOptions { repeated string tag = 5001; }";

/// The members of a message. `#` stands for a number that is unique in the file.
fn protobuf() -> impl Strategy<Value = String> {
    let bytes = || {
        let byte = prop_oneof![any::<u8>(), select(b"\"'\\,] ".to_vec())];
        vec(byte, 0..4).prop_map(|all| String::from_iter(all.iter().map(|b| format!("\\{b:03o}"))))
    };
    let float = || {
        let edges = select(vec!["-0.0", "1e999", "-1e999", "1e18", "1e19", "5e-324", "3.0"]);
        prop_oneof![any::<f64>().prop_map(|any| format!("{any:e}")), edges.prop_map(String::from)]
    };
    let option = prop_oneof![
        bytes().prop_map(|bytes| format!("(s) = '{bytes}'")),
        float().prop_map(|float| format!("(d) = {float}, (f) = {float}")),
        any::<i64>().prop_map(|int| format!("(p.i) = {int}")),
        float().prop_map(|float| {
            format!("(o) = {{ d: [{float}, nan] m {{ key: 'k' value: A }} o {{ [p.x]: 2 G {{ i: 1 }} }} }}")
        }),
        Just("(e) = A".to_owned()),
    ];
    let field = prop_oneof![
        select(vec![
            "optional google.type.Date f# = # [json_name = 'j#', ",
            "repeated sint64 f_# = # [packed = true, ",
            "map<int32, E> f# = # [",
            "required E f# = # [default = A, ",
            "optional string f# = # [default = 'é\\n\\'', ",
        ])
        .prop_map(String::from),
        bytes().prop_map(|bytes| format!("optional bytes f# = # [default = '{bytes}', ")),
        float().prop_map(|float| format!("optional double f# = # [default = {float}, ")),
    ];
    let leaf = prop_oneof![
        4 => (field, vec(option, 1..4)).prop_map(|(field, all)| format!("{field}{}];", all.join(", "))),
        1 => select(vec![
            "option (tag) = 'a'; option (tag) = '#';",
            "oneof c# { int32 f# = #; O f# = #; }",
            "oneof c# { group G# = # {} int32 f# = #; group G# = # {} }",
            "reserved #; reserved 'r#'; extensions #;",
        ])
        .prop_map(String::from),
    ];
    let members = leaf.prop_recursive(3, 10, 3, |inner| {
        let head = select(vec!["message M#", "optional group G# = #"]);
        (head, vec(inner, 0..4)).prop_map(|(head, all)| format!("{head} {{ {} }}", all.join("\n")))
    });
    vec(members, 0..4).prop_map(|all| {
        let text = format!("{PRELUDE} message M {{ {} }}", all.join("\n"));
        let mut parts = text.split('#');
        let first = parts.next().unwrap_or_default().to_owned();
        parts.zip((1..1000).rev()).fold(first, |text, (part, n)| format!("{text}{n}{part}"))
    })
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 48, rng_seed: RngSeed::Fixed(1), failure_persistence: None, max_shrink_iters: 32,
        ..ProptestConfig::default()
    })]

    #[test]
    fn avro_is_printed_as_it_is_parsed(mut schema in avro()) {
        name_types(&mut schema, "", &mut Vec::new());
        let forms = assert_stable(Format::Avro, &format!("{schema:#}"));
        assert_eq!(assert_stable(Format::Avro, &reversed(&schema).to_string()), forms);
    }

    #[test]
    fn json_schema_is_printed_as_it_is_parsed(schema in json_schema()) {
        let (_, normalized) = assert_stable(Format::Json, &format!("{schema:#}"));
        assert_eq!(check(Format::Json, &reversed(&schema).to_string(), NORMALIZE).1, normalized);
        assert_eq!(check(Format::Json, &format!("{schema:#}"), STRICT).1, schema.to_string());
    }

    #[test]
    fn protobuf_is_printed_as_it_is_parsed(text in protobuf()) {
        let schema = Protobuf::read(&text, &[], STRICT).unwrap_or_else(|why| panic!("{why}"));
        let (identity, normalized) = assert_stable(Format::Protobuf, &schema.compiled());
        let compiled = Protobuf::read(&schema.compiled(), &[], STRICT).unwrap();
        assert_eq!(identity, Digest::from(Sha256::digest(&compiled.identity)));
        let indexes = |text: &str| {
            let identity = Protobuf::read(text, &[], STRICT).unwrap().identity;
            Vec::from_iter(identity.lines().filter(|one| one.starts_with("//")).map(String::from))
        };
        assert_eq!(indexes(&normalized), indexes(&schema.compiled()));
        let (_, of_text) = assert_stable(Format::Protobuf, &text);
        assert_eq!(indexes(&of_text), indexes(&text));
        let java = CheckOptions { detail: Detail::NoEntries, ..NORMALIZE };
        assert_eq!(check(Format::Protobuf, &normalized, java).1, of_text);
    }

    #[test]
    fn avro_numbers_are_exact(double: f64, float: f32, long: i64) {
        let schema = r#"{"type":"array","items":["double","float","long"]}"#;
        let schema = Avro::read(schema, &[], STORED).unwrap();
        let float = serde_json::to_string(&float).unwrap();
        let json = format!(r#"[{{"double":{}}},{{"float":{float}}},{{"long":{long}}}]"#, json!(double));
        let bytes = schema.encode(json.as_bytes()).unwrap();
        assert_eq!(bytes[2..10], double.to_le_bytes());
        assert_eq!(schema.decode(&bytes).unwrap(), json.as_bytes());
    }
}

#[test]
fn a_worker_keeps_the_schemas_that_it_used_last() {
    let mut jobs = Jobs::default();
    let mut convert = |key: usize, has_source: bool| {
        let source =
            Source { format: Format::Avro, text: "\"int\"".into(), references: Vec::new() };
        let source = has_source.then_some(std::borrow::Cow::Owned(source));
        let key = Sha256::digest(key.to_be_bytes()).into();
        let job = Job::Convert { direction: Direction::Encode, key, source };
        matches!(jobs.run(job, b"1"), (Reply::Done, bytes) if bytes == [2])
    };
    assert!(!convert(0, false) && convert(0, true));
    assert!((1..=LOADED_MAX).all(|key| convert(key, true) && convert(0, false)));
    assert!(!convert(1, false) && convert(2, false));
}
