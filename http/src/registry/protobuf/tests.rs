//! Pairs of files, and which of them reads the messages of the other.

use super::*;

fn read(text: &str) -> Protobuf {
    Protobuf::read(text, &[]).unwrap_or_else(|why| panic!("{text}: {why}"))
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
  map<string, M.Inner> all = 3;
  oneof choice { bytes x = 5; Kind kind = 6; }
  repeated sint64 many_of = 10 [packed = false];
  message Inner { M up = 1; }
}
service S { rpc Get (M) returns (stream M.Inner); }
"#;
    let file = read(text);
    assert_eq!(file.text, text, "it is stored as it was written");
    let printed = read(&file.identity);
    assert_eq!(printed.identity, file.identity, "what is printed says the same");
    let compiled = read(&file.compiled());
    assert_eq!((&compiled.text, &compiled.identity), (&file.identity, &file.identity));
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
        assert!(Protobuf::read(wrong, &[]).is_err(), "{wrong}");
    }
    let away = "syntax = \"proto3\"; import \"etc/hostname\"; message M {}";
    let why = Protobuf::read(away, &[]).expect_err("no file system is asked");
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
        Protobuf::read(user, &[other]).expect("a schema")
    };
    assert!(with("int32").reads(&with("int64")).is_empty());
    assert!(!with("int32").reads(&with("string")).is_empty());
    let map = |kind: &str| message(&format!("map<string, {kind}> m = 1;"));
    assert!(map("int32").reads(&map("int64")).is_empty());
    assert!(!map("int32").reads(&map("string")).is_empty());
}
