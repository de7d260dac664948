//! Tests that registration and conversion change neither schemas nor data.

use super::*;
use crate::error::ApiError;
use crate::registry::content::Content;
use crate::registry::operations::{Languages, SchemaRequest, look_up, register};
use crate::registry::record::Entry;
use crate::registry::state::State;
use std::sync::Arc;

/// The real parsers without workers. All schemas are compatible.
struct Direct;

impl Languages for Direct {
    fn check(
        &self,
        state: &State,
        content: &Content,
        options: CheckOptions,
    ) -> Result<(Content, Digest), ApiError> {
        let (identity, schema) = printed(Source::gather(state, content)?, options).unwrap();
        Ok((Content { schema, ..content.clone() }, identity))
    }

    fn identity(&self, _: &State, content: &Content) -> Result<Option<Digest>, ApiError> {
        Ok(Some(read(content.schema_type, &content.schema).identity()))
    }

    fn compare(
        &self,
        _: &State,
        _: (&Content, CheckOptions),
        _: &Content,
        _: (bool, bool),
    ) -> Result<(Vec<String>, Vec<String>), ApiError> {
        Ok(Default::default())
    }

    fn compile(&self, _: &State, content: &Content) -> Result<String, ApiError> {
        Ok(descriptor(&content.schema))
    }
}

fn read(format: Format, text: &str) -> Parsed {
    Parsed::read(&Source { format, text: text.into(), references: Vec::new() }, STORED).unwrap()
}

fn descriptor(text: &str) -> String {
    Protobuf::read(text, &[], STORED).unwrap().compiled()
}

fn request(schema_type: Format, text: &str) -> SchemaRequest {
    SchemaRequest::new(Content { schema_type, schema: text.into(), ..Content::default() })
}

fn add(state: &mut State, format: Format, text: &str, normalize: bool) -> Arc<Entry> {
    let mut request = request(format, text);
    request.normalize = normalize;
    let (records, entry) = register(&Direct, state, "s", &request).unwrap();
    for record in records {
        state.apply(record);
    }
    entry
}

const MAP_FIRST: &str = "syntax = 'proto3'; message M { map<int32, int32> m = 1;
    message A { int32 a = 1; } message B { int32 b = 1; } }";

#[test]
fn each_producer_gets_an_id_under_which_its_indexes_are_right() {
    let java = "syntax = 'proto3'; message M { repeated MEntry m = 1;
        message MEntry { option map_entry = true; int32 key = 1; int32 value = 2; }
        message A { int32 a = 1; } message B { int32 b = 1; } }";
    let python = &*descriptor(MAP_FIRST);
    let group = "message M { message A { optional int32 a = 1; } optional group G = 1 {} }";
    let moved = "message M { optional group G = 1 {} message A { optional int32 a = 1; } }";
    let mut producers = vec![(java, false, 1), (java, true, 0)];
    for (text, index) in [(python, 1), (MAP_FIRST, 0), (group, 0), (moved, 1)] {
        producers.extend([(text, true, index), (text, false, index)]);
    }
    for first in &producers {
        let mut state = State::default();
        for (text, normalize, index) in [first].into_iter().chain(&producers) {
            let entry = add(&mut state, Format::Protobuf, text, *normalize);
            let schema = read(Format::Protobuf, &entry.content.schema);
            let json = schema.convert(Direction::Decode, &[4, 0, 2 * index, 0x08, 7]);
            assert_eq!(json.as_deref(), Ok(&br#"{"a":7}"#[..]), "{text} {normalize}");
        }
    }
}

#[test]
fn different_schemas_have_different_ids_and_early_versions_are_found() {
    let extension = "message M { extensions 1; } extend M { optional int32 e = 1 [default = #]; }";
    let record = r#"{"type":"record","name":"R","fields":[]}"#;
    let big = "10000000000000000000#1";
    let cases = [
        (Format::Protobuf, extension.to_owned(), extension.replace(" [default = #]", "")),
        (Format::Avro, record.replace('}', r#","items":#}"#), record.to_owned()),
        (Format::Avro, record.replace('}', r#","values":#}"#), record.to_owned()),
        (Format::Avro, format!(r#"{{"type":{record},"p":#}}"#), record.to_owned()),
        (Format::Avro, r#"{"type":{"type":"int"},"p":#}"#.into(), r#""int""#.into()),
        (
            Format::Avro,
            format!(r#"{{"type":"int","p":-{big}}}"#),
            r#"{"type":"int","p":-1e21}"#.into(),
        ),
        (Format::Json, format!(r#"{{"maximum":{big}}}"#), r#"{"maximum":1e21}"#.into()),
    ];
    let with_early = |format, text: &str| {
        let (mut state, content) = (State::default(), request(format, text).content);
        state.apply(
            Entry { subject: "s".into(), version: 1, id: 7, content, deleted: false }.into_record(),
        );
        state
    };
    let found = |state: &State, format, text: &str| {
        look_up(&Direct, state, "s", &request(format, text), false).ok().map(|entry| entry.id)
    };
    for (format, text, early) in cases {
        let [a, b] = ["1", "2"].map(|digit| text.replace('#', digit));
        for normalize in [false, true] {
            let mut state = State::default();
            let first = add(&mut state, format, &a, normalize);
            assert!(normalize || first.content.schema == a, "{a}");
            assert_eq!(found(&state, format, &b), None, "{b}");
            assert_ne!(add(&mut state, format, &b, normalize).id, first.id, "{b}");
        }
        assert_eq!(found(&with_early(format, &early), format, &a), Some(7), "{a}");
    }
    let state = with_early(Format::Protobuf, MAP_FIRST);
    assert_eq!(found(&state, Format::Protobuf, &descriptor(MAP_FIRST)), Some(7));
}

#[test]
fn protobuf_integers_are_exact_or_refused() {
    let schema = read(
        Format::Protobuf,
        "import 'google/protobuf/struct.proto'; message M { optional int64 i = 1;
         optional uint64 u = 2; optional double d = 3; optional google.protobuf.Value v = 4;
         optional float f = 5; }",
    );
    let encode =
        |member: &str| schema.convert(Direction::Encode, format!("{{{member}}}").as_bytes());
    for (member, same) in [
        (r#""i":9007199254740993.0"#, r#""i":"9007199254740993""#),
        (r#""i":-9.007199254740993e15"#, r#""i":"-9007199254740993""#),
        (r#""u":184467440737095516150E-1"#, r#""u":"18446744073709551615""#),
        (r#""i":0.0,"u":1.0e2"#, r#""i":0,"u":100"#),
        (r#""d":9007199254740993.5,"f":1e18"#, r#""d":"9007199254740994","f":"1e18""#),
        (r#""d":1e30,"v":1e18"#, r#""d":"1e30","v":1000000000000000000.5"#),
    ] {
        assert_eq!(encode(member).expect(member), encode(same).expect(same), "{member}");
    }
    for wrong in [
        r#""i":9007199254740993.5"#,
        r#""i":-9223372036854775809"#,
        r#""i":9223372036854775808.0"#,
        r#""u":18446744073709551616"#,
        r#""u":1e-999"#,
    ] {
        assert!(encode(wrong).is_err(), "{wrong}");
    }
}

#[test]
fn a_json_record_with_duplicate_members_is_refused() {
    let schema = read(Format::Json, r#"{"properties":{"n":{"type":"number"}}}"#);
    let encode = |json: &str| schema.convert(Direction::Encode, json.as_bytes());
    for wrong in [r#"{"n":"x","n":1}"#, r#"[{"a":{"n":1,"\u006e":1}}]"#] {
        assert!(encode(wrong).is_err_and(|why| why.contains("duplicate member \"n\"")), "{wrong}");
    }
    assert!(encode(r#"{"n":-1,"a":[{"n":null},{"n":true}]}"#).is_ok());
}
