//! Compatibility of generated recursive unions, in all three languages.

use super::*;
use crate::registry::worker::STACK_BYTES;
use proptest::collection::{btree_set, vec};
use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::RngSeed;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;

const FORMATS: [Format; 3] = [Format::Avro, Format::Json, Format::Protobuf];
/// Leaf types in the order of [`FORMATS`]. The second can read the first, and the third neither.
const LEAVES: [[&str; 3]; 3] =
    [["int", "integer", "int32"], ["long", "number", "int64"], ["string"; 3]];

/// A tagged record with a leaf, and lists whose items are unions of such records.
#[derive(Clone, Debug)]
struct Kind {
    leaf: usize,
    unions: Vec<BTreeSet<usize>>,
}

fn kinds() -> impl Strategy<Value = Vec<Kind>> {
    (2..12usize).prop_flat_map(|count| {
        let unions = vec(btree_set(0..count, 1..=count), 0..3);
        vec(unions.prop_map(|unions| Kind { leaf: 0, unions }), count)
    })
}

/// Defines a record where it is first used.
fn avro(all: &[Kind], n: usize, defined: &mut BTreeSet<usize>) -> Value {
    if !defined.insert(n) {
        return json!(format!("K{n}"));
    }
    let mut fields = Vec::new();
    for (at, union) in all[n].unions.iter().enumerate() {
        let items: Value = union.iter().map(|one| avro(all, *one, defined)).collect();
        let list = json!({ "type": "array", "items": items });
        fields.push(json!({ "name": format!("u{at}"), "type": list }));
    }
    fields.push(json!({ "name": "value", "type": LEAVES[all[n].leaf][0] }));
    json!({ "type": "record", "name": format!("K{n}"), "fields": fields })
}

fn json_schema(all: &[Kind]) -> Value {
    let to = |name: String| json!({ "$ref": format!("#/definitions/{name}") });
    let mut definitions = Map::new();
    for (n, kind) in all.iter().enumerate() {
        let mut properties = json!({ "value": { "type": LEAVES[kind.leaf][1] } });
        for (at, union) in kind.unions.iter().enumerate() {
            let any: Value = union.iter().map(|one| to(format!("K{one}"))).collect();
            let keyword = ["anyOf", "oneOf"][at % 2];
            properties[format!("u{at}")] = json!({ "type": "array", "items": { keyword: any } });
        }
        // The tag is hard to find: behind a reference, and last by name.
        properties["z"] = to(format!("T{n}"));
        definitions.insert(format!("T{n}"), json!({ "const": n }));
        let record = json!({ "type": "object", "properties": properties, "required": ["z"] });
        definitions.insert(format!("K{n}"), record);
    }
    json!({ "definitions": definitions, "allOf": [to("K0".into())] })
}

fn protobuf(all: &[Kind]) -> String {
    let mut text = "syntax = \"proto3\";\n".to_owned();
    for (n, kind) in all.iter().enumerate() {
        text += &format!("message K{n} {{ {} value = 1;", LEAVES[kind.leaf][2]);
        for (at, union) in kind.unions.iter().enumerate() {
            let field = |one: &usize| format!("K{one} u{at}k{one} = {};", 2 + at * 100 + one);
            text += &format!("oneof u{at} {{ {} }}", String::from_iter(union.iter().map(field)));
        }
        text += "}\n";
    }
    text
}

fn print(format: Format, all: &[Kind]) -> String {
    match format {
        Format::Avro => avro(all, 0, &mut BTreeSet::new()).to_string(),
        Format::Json => json_schema(all).to_string(),
        Format::Protobuf => protobuf(all),
    }
}

/// Why `reader` cannot read data of `writer`, found on a stack like a worker's.
fn reasons(format: Format, reader: &str, writer: &str) -> Vec<String> {
    let parse = |text: &str| {
        let source = Source { format, text: text.to_owned(), references: Vec::new() };
        Parsed::read(&source, STORED).unwrap_or_else(|why| panic!("{why}\n{text}"))
    };
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
        let compare = thread.spawn_scoped(scope, || parse(reader).reads(&parse(writer)));
        compare.expect("a thread").join().expect("it ends")
    })
}

/// The verdict, which must not be for lack of budget.
fn reads(format: Format, reader: &[Kind], writer: &[Kind]) -> bool {
    let why = reasons(format, &print(format, reader), &print(format, writer));
    assert!(!why.concat().contains("too large"), "{format:?}");
    why.is_empty()
}

/// The kinds that a document can contain.
fn reachable(all: &[Kind]) -> BTreeSet<usize> {
    let (mut seen, mut open) = (BTreeSet::new(), vec![0]);
    while let Some(n) = open.pop() {
        if seen.insert(n) {
            open.extend(all[n].unions.iter().flatten());
        }
    }
    seen
}

/// Any mixture of keywords, with references to the root and to a definition.
fn any_json_schema() -> impl Strategy<Value = Value> {
    let leaf = select(vec![
        json!(true),
        json!(false),
        json!({ "$ref": "#" }),
        json!({ "$ref": "#/definitions/d" }),
        json!({ "type": ["string", "number"], "multipleOf": 0.1, "maxLength": 3 }),
        json!({ "enum": [1, 2.5, "a"], "const": "b" }),
        json!({ "required": ["a"], "dependencies": { "a": ["b"] } }),
    ]);
    let schema = leaf.prop_recursive(3, 24, 3, |inner| {
        let one = "not if then items contains additionalProperties unevaluatedProperties";
        let words = |text: &'static str| select(Vec::from_iter(text.split(' ')));
        let members = vec(("\\^?[ab]", inner.clone()), 1..3).prop_map(Value::from_iter);
        let list = vec(inner.clone(), 1..4).prop_map(Value::from);
        let keyword = prop_oneof![
            (words(one), inner),
            (words("allOf anyOf oneOf items prefixItems"), list),
            (words("properties patternProperties dependencies"), members),
        ];
        vec(keyword, 1..4).prop_map(Value::from_iter)
    });
    (schema.clone(), schema)
        .prop_map(|(root, d)| json!({ "allOf": [root], "definitions": { "d": d } }))
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 64, rng_seed: RngSeed::Fixed(1), failure_persistence: None, max_shrink_iters: 64,
        ..ProptestConfig::default()
    })]

    #[test]
    fn recursive_unions_read_themselves_and_evolve(old in kinds(), changed in any::<Index>()) {
        let (changed, mut wider, mut broken) = (changed.index(old.len()), old.clone(), old.clone());
        for kind in &mut wider {
            kind.leaf = 1;
            kind.unions.iter_mut().for_each(|union| _ = union.insert(changed));
        }
        broken[changed].leaf = 2;
        for format in FORMATS {
            prop_assert!(reads(format, &old, &old));
            prop_assert!(reads(format, &wider, &old));
            // Any message of a Protobuf file can be a record's type.
            let is_unused = format != Format::Protobuf && !reachable(&old).contains(&changed);
            prop_assert_eq!(reads(format, &broken, &old), is_unused, "{:?}", format);
            prop_assert!(!reads(format, &broken, &wider) || is_unused);
        }
    }

    #[test]
    fn any_json_schema_reads_itself_with_a_description(mut schema in any_json_schema()) {
        let before = schema.to_string();
        schema["description"] = json!("new");
        prop_assert_eq!(reasons(Format::Json, &schema.to_string(), &before), [""; 0]);
    }
}

#[test]
fn a_wide_recursive_union_evolves() {
    let union = |count: usize, leaf| vec![Kind { leaf, unions: vec![(0..count).collect()] }; count];
    for format in FORMATS {
        assert!(reads(format, &union(21, 1), &union(20, 0)), "{format:?}");
        let mut broken = union(20, 0);
        broken[19].leaf = 2;
        assert!(!reads(format, &broken, &union(20, 0)), "{format:?}");
    }
}

#[test]
fn a_chain_beyond_the_depth_limit_reads_itself() {
    let link = |n: usize| Kind { leaf: 0, unions: vec![[(n + 1) % 3100].into()] };
    let chain = Vec::from_iter((0..3100).map(link));
    assert!(reads(Format::Json, &chain, &chain) && reads(Format::Protobuf, &chain, &chain));
}
