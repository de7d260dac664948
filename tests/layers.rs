//! The layer rule of `core/src`: a module imports only from lower layers.

use crate::tidy::{is_test, shipped, sources};
use std::path::Path;

/// Lowest first, with whether the modules of a layer may import each other.
const LAYERS: [(&str, bool); 9] = [
    ("base caps counts digest limits pattern validation", true),
    ("acl audit auth config metadata quota seam", true),
    (
        "chunk context fetch group introduction offsets partition partition_answers peers \
         response session share telemetry txn waits",
        true,
    ),
    ("replicas", false),
    ("admission controller", false),
    ("coordinator delivery maintenance mirror read", false),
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
