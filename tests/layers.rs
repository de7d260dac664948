//! The layer rule of `core/src`: a module imports only from lower layers.

use crate::tidy::{is_test, read, shipped, sources};
use std::collections::BTreeMap;
use std::path::Path;

/// Lowest first, with whether the modules of a layer may import each other.
const LAYERS: [(&str, bool); 9] = [
    ("base caps counts digest limits pattern validation", true),
    ("acl auth config metadata quota seam", true),
    (
        "chunk context fetch group introduction offsets partition partition_answers peers \
         response session share telemetry txn waits",
        true,
    ),
    ("replicas", false),
    ("admission controller", false),
    ("coordinator delivery maintenance read", false),
    ("node", false),
    ("api", false),
    ("report shard snapshot trace", true),
];

fn layer(module: &str) -> usize {
    let has = |(modules, _): &(&str, bool)| modules.split(' ').any(|name| name == module);
    LAYERS.iter().position(has).unwrap_or_else(|| {
        panic!("`{module}` has no layer: add it to tests/layers.rs and ARCHITECTURE.md")
    })
}

/// The top-level modules that a file below `core/src` refers to and must not.
fn forbidden_imports(path: &Path, code: &str) -> Vec<String> {
    let path = path.with_extension("");
    let names: Vec<_> = path.iter().filter_map(|name| name.to_str()).collect();
    let (module, depth) = (names[0], names.iter().filter(|name| **name != "mod").count());
    let code = code.replace(&"super::".repeat(depth), "crate::");
    let is_forbidden = |target: &&str| {
        let (from, to) = (layer(module), layer(target));
        to > from || to == from && *target != module && !LAYERS[from].1
    };
    let targets = code.split("crate::").skip(1).map(|rest| {
        let end = rest.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(rest.len());
        assert!(end > 0, "{}: write one `use` for each top-level module", path.display());
        &rest[..end]
    });
    targets.filter(is_forbidden).map(str::to_owned).collect()
}

#[test]
fn the_core_imports_only_from_lower_layers() {
    for (path, text) in sources("core/src") {
        let within = path.strip_prefix("core/src").expect("it was found there");
        if !is_test(&path) && within != Path::new("lib.rs") {
            let forbidden = forbidden_imports(within, &shipped(&text));
            assert!(
                forbidden.is_empty(),
                "{} imports {forbidden:?}, which is not below it. Move the definition down, or \
                 return an event to the node",
                path.display()
            );
        }
    }
}

#[test]
fn upward_and_sideways_imports_are_found() {
    let found = |path: &str, code: &str| forbidden_imports(Path::new(path), code);
    assert_eq!(found("replicas/append.rs", "use crate::node::Node;"), ["node"]);
    assert_eq!(found("replicas/mod.rs", "use super::controller::Controller;"), ["controller"]);
    assert_eq!(found("read/fetch.rs", "super::super::maintenance::f()"), ["maintenance"]);
    assert_eq!(found("waits.rs", "let x = crate::api::row(0);"), ["api"]);
    assert!(found("read/fetch.rs", "use super::gaps; use crate::replicas::Replicas;").is_empty());
    assert!(found("group/mod.rs", "use crate::txn::Producer;").is_empty());
}

#[test]
fn the_node_has_few_fields_and_exports_none() {
    let node = shipped(&read("core/src/node.rs"));
    let (_, rest) = node.split_once("pub struct Node {").expect("the node's definition");
    let (body, _) = rest.split_once("\n}").expect("its end");
    let fields: Vec<_> = body.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    assert!(fields.len() <= 15, "state belongs to a component: {fields:?}");
    assert!(fields.iter().all(|field| !field.starts_with("pub ")), "{fields:?}");
    for (path, text) in sources("core/src") {
        let is_node = path.with_extension("").starts_with("core/src/node");
        assert!(is_node || is_test(&path) || !text.contains("impl Node {"), "{}", path.display());
    }
}

/// The forwarders that earlier releases exported.
const OLD_METHODS: &str = "core/src/node/compat/methods.rs";

/// The methods in the inherent `impl` blocks of formatted code, each with its type.
fn methods(code: &str) -> Vec<(&str, &str)> {
    fn word(text: &str) -> &str {
        text.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or_default()
    }
    let (mut found, mut within) = (Vec::new(), None);
    for line in code.lines() {
        if line.starts_with("impl") && !line.contains(" for ") {
            within = line
                .split_once(if line.starts_with("impl<") { "> " } else { " " })
                .map(|(_, rest)| word(rest));
        } else if line.starts_with('}') {
            within = None;
        } else if let Some(item) = line.strip_prefix("    ").filter(|item| !item.starts_with(' ')) {
            found.extend(within.zip(item.split_once("fn ").map(|(_, rest)| word(rest))));
        }
    }
    found
}

#[test]
fn methods_are_found_with_their_types() {
    let block =
        |head: &str| format!("{head} {{\n    pub fn a() {{\n        fn b() {{}}\n    }}\n}}");
    for head in ["impl A", "impl A<'_>", "impl<T: B<C>> A<T>", "impl<T, U> A<T, U>"] {
        assert_eq!(methods(&block(head)), [("A", "a")], "{head}");
    }
    assert!(methods(&block("impl B for A")).is_empty());
}

#[test]
fn no_type_has_more_than_100_methods() {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for (path, text) in sources("core/src") {
        if !is_test(&path) && path != Path::new(OLD_METHODS) {
            for (owner, _) in methods(&shipped(&text)) {
                *counts.entry(owner.to_owned()).or_default() += 1;
            }
        }
    }
    assert!(counts.contains_key("Node"));
    counts.retain(|_, count| *count > 100);
    assert!(counts.is_empty(), "move state and its methods to types of their own: {counts:?}");
}

#[test]
fn nothing_calls_the_old_forwarders_and_only_the_node_borrows_local_mutably() {
    let old = shipped(&read(OLD_METHODS));
    let calls = methods(&old).into_iter().map(|(_, name)| format!("node.{name}("));
    let forbidden: Vec<String> =
        calls.chain(["&mutnode.local", "&mutself.node.local"].map(String::from)).collect();
    for (path, text) in sources("core/src").into_iter().filter(|(path, _)| !is_test(path)) {
        let code: String = shipped(&text).split_whitespace().collect();
        for words in &forbidden {
            assert!(!code.contains(words), "{}: `{words}`", path.display());
        }
    }
}
