//! Pairs of files, and which of them reads the messages of the other.

use super::*;

const STRICT: CheckOptions = CheckOptions::STRICT;

fn read(text: &str) -> Protobuf {
    Protobuf::read(text, &[], STRICT).unwrap_or_else(|why| panic!("{text}: {why}"))
}

fn message(fields: &str) -> Protobuf {
    read(&format!("syntax = \"proto3\"; package a; message M {{ {fields} }}"))
}

#[test]
fn a_compiled_file_is_the_same_as_its_text() {
    let text = r#"syntax = "proto3";
package a.b;
import "google/protobuf/timestamp.proto";
import "google/protobuf/descriptor.proto";
option java_package = "x.y";
// The kinds.
enum Kind {
  option allow_alias = true;
  NONE = 0;
  ZERO = 0 [deprecated = true];
}
extend google.protobuf.FieldOptions { string hint = 50001; }
message M {
  reserved 4, 7 to 9, 100 to max;
  reserved "old";
  google.protobuf.Timestamp at = 1;
  optional int32 maybe = 2 [(hint) = "a \"b\"", json_name = "other"];
  oneof choice { bytes x = 5; Kind kind = 6; }
  repeated sint64 many_of = 10 [packed = false];
  message Inner { M up = 1; }
  map<string, M.Inner> all = 3;
}
service S { rpc Get (M) returns (stream M.Inner); }
"#;
    let file = read(text);
    assert_eq!(file.text, text, "it is stored as it was written");
    let printed = read(&file.identity);
    assert_eq!(printed.identity.replace(" 0 1\n", " 0 0\n"), file.identity, "but maps come first");
    let compiled = read(&file.compiled());
    assert_eq!([&read(&compiled.text).identity, &compiled.identity], [&file.identity; 2]);
    for part in ["map<string, .a.b.M.Inner> all = 3;", "  optional int32 maybe = 2 [", "to max;"] {
        assert!(file.identity.contains(part), "{part} is not in\n{}", file.identity);
    }
    let old = "syntax = \"proto2\"; message M { required int32 a = 1 [default = 5]; \
               optional group G = 2 { optional string s = 1 [default = \"x\"]; } \
               extensions 100 to 200; } extend M { optional int32 e = 100; }";
    let old = read(old);
    assert_eq!(read(&old.identity).identity, old.identity);
}

#[test]
fn what_is_no_file_is_refused() {
    for wrong in ["message M {", "syntax = \"proto3\"; message M { N n = 1; }", "aGFsbG8="] {
        assert!(Protobuf::read(wrong, &[], STRICT).is_err(), "{wrong}");
    }
    let away = "syntax = \"proto3\"; import \"etc/hostname\"; message M {}";
    let why = Protobuf::read(away, &[], STRICT).expect_err("no file system is asked");
    assert!(why.contains("etc/hostname"), "{why}");
}

#[test]
fn fields_may_come_and_go_but_not_change() {
    let a = message("int32 x = 1; string s = 2;");
    for (fields, reads, is_read) in [
        ("int64 x = 1; string s = 2;", true, true),
        ("int32 renamed = 1; bytes s = 2;", true, true),
        ("int32 x = 1;", true, true),
        ("sint32 x = 1; string s = 2;", false, false),
        ("repeated int32 x = 1; string s = 2;", false, false),
        ("int32 x = 1; repeated string s = 2;", true, true),
        ("oneof o { int32 x = 1; string s = 2; }", false, true),
        ("oneof o { int32 x = 1; } string s = 2;", true, true),
        ("int32 x = 1; M s = 2;", false, false),
    ] {
        let b = message(fields);
        assert_eq!((b.reads(&a).is_empty(), a.reads(&b).is_empty()), (reads, is_read), "{fields}");
    }
    let b = read("syntax = \"proto3\"; package b; message M { int32 x = 1; string s = 2; }");
    assert!(!b.reads(&a).is_empty(), "another package");
    let less = message("oneof o { int32 x = 1; }");
    assert!(!less.reads(&message("oneof o { int32 x = 1; int32 y = 2; }")).is_empty());
}

#[test]
fn types_are_looked_into_wherever_they_are() {
    let user = "syntax = \"proto3\"; import \"o/other.proto\"; message M { o.N n = 1; M m = 2; }";
    let with = |kind: &str| {
        let text = format!("syntax = \"proto3\"; package o; message N {{ {kind} x = 1; }}");
        let other = Referenced { name: "o/other.proto".into(), text };
        Protobuf::read(user, &[other], STRICT).expect("a schema")
    };
    assert!(with("int32").reads(&with("int64")).is_empty());
    assert!(!with("int32").reads(&with("string")).is_empty());
    let map = |kind: &str| message(&format!("map<string, {kind}> m = 1;"));
    assert!(map("int32").reads(&map("int64")).is_empty());
    assert!(!map("int32").reads(&map("string")).is_empty());
}

#[test]
fn a_renamed_oneof_must_keep_its_members() {
    let before = message("oneof a { int32 x = 1; int32 y = 2; }");
    assert!(message("oneof b { int32 x = 1; int32 y = 2; }").reads(&before).is_empty());
    assert!(!message("oneof b { int32 x = 1; }").reads(&before).is_empty());
    assert!(message("").reads(&before).is_empty());
}

#[test]
fn built_in_files_compile_and_a_reference_replaces_one() {
    let imports = builtin::FILES.map(|(path, _)| format!("import '{path}.proto';")).concat();
    read(&format!(
        "syntax = 'proto3'; {imports} message M {{
           confluent.type.Decimal d = 1 [(confluent.field_meta) = {{ tags: ['PII'] }}]; }}"
    ));
    let user =
        "import 'google/type/date.proto'; import 'schema.proto'; message M { optional Own o = 1; }";
    let references =
        [("google/type/date.proto", "message Own {}"), ("schema.proto", "message S {}")];
    let references =
        references.map(|(name, text)| Referenced { name: name.into(), text: text.into() });
    assert!(Protobuf::read(user, &references, STRICT).is_ok());
    let cycle = Referenced { name: "schema.proto".into(), text: "import 'schema.proto';".into() };
    assert!(Protobuf::read(user, &[cycle], STRICT).is_err_and(|why| why.contains("cycle")));
}

#[test]
fn undeclared_options_are_kept() {
    let with = |value: &str| {
        read(&format!(
            "syntax = 'proto3'; option own = 1.5; enum E {{ A = 0 [(e) = -1]; }} message M {{
               option (a.b).c = {{ d: [1, 2] }}; string s = 1 [(pii) = {value}, deprecated = true]; }}"
        ))
    };
    let schema = with("'x'");
    assert_ne!(schema.identity, with("true").identity);
    assert_eq!(read(&schema.identity).identity, schema.identity);
    for option in ["own = 1.5;", "[(e) = -1]", "(a.b).c = {", "[deprecated = true, (pii) = \"x\"]"]
    {
        assert!(schema.identity.contains(option), "{option} is not in\n{}", schema.identity);
    }
    assert!(Protobuf::read("option java_package = 1;", &[], STRICT).is_err(), "a declared one");
}

#[test]
fn text_that_early_releases_stored_is_read() {
    let file = |file_option: &str, field_options: &str| {
        read(&format!(
            "import \"google/protobuf/descriptor.proto\";\noption {file_option};
             message O {{ repeated int32 i = 1; }}
             message M {{\n  optional double a = 1 [{field_options}];\n}}
             extend .google.protobuf.FileOptions {{ repeated .O o = 5000; }}
             extend .google.protobuf.FieldOptions {{ repeated string tag = 5000; }}"
        ))
    };
    let stored = file(
        "(.o) = [{ i: [1, 2] }, { i: [3] }]",
        r#"default = 100000000000000000000000, (.tag) = ["a, \"] = [", "b"]"#,
    );
    let meant = file(
        "(o) = { i: 1 i: 2 }; option (o) = { i: 3 }",
        r#"default = 1e23, (tag) = 'a, "] = [', (tag) = 'b'"#,
    );
    assert_eq!(stored.identity, meant.identity);
}

#[test]
fn normalizing_sorts_what_has_no_order() {
    let normalized = |text: &str| {
        Protobuf::read(text, &[], CheckOptions { normalize: true, ..STRICT }).expect("valid").text
    };
    let a = "import 'google/type/money.proto'; import 'google/type/date.proto'; // why
        enum E { Z = 9; B = 2; A = 1; }
        message M { oneof y { E d = 4; } oneof x { int32 c = 3; } reserved 9, 8;
          optional int32 b = 2 [(z) = 1, deprecated = true]; optional M a = 1; }";
    let b = "import 'google/type/date.proto'; import 'google/type/money.proto';
        message M { optional .M a = 1; optional int32 b = 2 [deprecated = true, (z) = 1];
          reserved 8; reserved 9; oneof x { int32 c = 3; } oneof y { .E d = 4; } }
        enum E { Z = 9; A = 1; B = 2; }";
    assert_eq!(normalized(a), normalized(b));
    assert!(normalized(a).contains("{\n  Z = 9;"), "the default stays");
}

fn decode(schema: &Protobuf, bytes: &[u8]) -> Result<String, String> {
    schema.decode(bytes).map(|json| String::from_utf8(json).expect("JSON"))
}

#[test]
fn messages_follow_the_json_mapping() {
    let schema = read(
        "syntax = 'proto3'; import 'google/protobuf/timestamp.proto';
         import 'google/type/money.proto'; enum E { A = 0; B = 1; }
         message M { int64 big_one = 1; google.protobuf.Timestamp at = 2; google.type.Money m = 3;
           E e = 4; bytes b = 5; optional int32 unset = 6; repeated M more = 7; }",
    );
    let bytes = schema.encode(
        br#"{"big_one":9007199254740993,"at":"2020-01-01T01:00:00+01:00",
        "m":{"units":"3"},"b":"/w=="}"#,
    );
    let expected = concat!(
        r#"{"bigOne":"9007199254740993","at":"2020-01-01T00:00:00Z","#,
        r#""m":{"currencyCode":"","units":"3","nanos":0},"e":"A","b":"/w==","more":[]}"#
    );
    assert_eq!(decode(&schema, &bytes.expect("valid")).as_deref(), Ok(expected));
    assert_eq!(schema.encode(br#"{"e":"B","more":[{}]}"#), Ok(vec![0, 0x20, 1, 0x3A, 0]));
    for wrong in [r#"{"other":1}"#, r#"{"e":"C"}"#, "{} {}", "7"] {
        assert!(schema.encode(wrong.as_bytes()).is_err(), "{wrong}");
    }
    let tree = read(
        "message T { optional T t = 1; optional R r = 2; } message R { required int32 i = 1; }",
    );
    assert!(tree.encode(br#"{"r":{}}"#).is_err_and(|why| why.contains("R.i is missing")));
    let deep = r#"{"t":"#.repeat(110) + "{}" + &"}".repeat(110);
    assert!(tree.encode(deep.as_bytes()).is_err_and(|why| why.contains("read again")));
    let entries = (1..9).flat_map(|key| [0x0A, 4, 0x08, key, 0x10, 1]);
    let json = br#"{"m":{"8":1,"7":1,"6":1,"5":1,"4":1,"3":1,"2":1,"1":1}}"#;
    let sorted = [0].into_iter().chain(entries).collect();
    assert_eq!(message("map<int32, int32> m = 1;").encode(json), Ok(sorted));
}

#[test]
fn indexes_count_map_entries_as_the_producer_does() {
    let text = read(
        "syntax = 'proto3'; message F { int32 f = 1; }
         message M { map<int32, int32> m = 1; message A { int32 a = 1; } message B { int32 b = 1; } }",
    );
    let stored = read(&read(&text.compiled()).text);
    assert_ne!(stored.identity, text.identity);
    let nested = |schema, index: u8| decode(schema, &[4, 2, 2 * index, 0x08, 7]).ok();
    let (a, b) = (Some(r#"{"a":7}"#.to_owned()), Some(r#"{"b":7}"#.to_owned()));
    assert_eq!([0, 1, 2].map(|n| nested(&text, n)), [a.clone(), b.clone(), b.clone()]);
    assert_eq!([0, 1, 2].map(|n| nested(&stored, n)), [None, a, b]);
    for first in [&[0, 0x08, 7][..], &[2, 0, 0x08, 7]] {
        assert_eq!(decode(&text, first).as_deref(), Ok(r#"{"f":7}"#));
    }
    for wrong in [&[][..], &[1], &[2, 4], &[0xFE, 0xFF, 0x7F, 0], &[0, 0x08]] {
        assert!(text.decode(wrong).is_err(), "{wrong:?}");
    }
}
