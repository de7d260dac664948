//! The rules of the source tree: crate dependencies, tables and their files, and the map.
//!
//! Each assertion is a sentence of ARCHITECTURE.md or CONTRIBUTING.md. A rule that no test checks
//! is broken sooner or later.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

pub fn read(path: impl AsRef<Path>) -> String {
    let path = root().join(path);
    fs::read_to_string(&path).unwrap_or_else(|e| panic!("{}: {e}", path.display()))
}

/// The folders and pages at the root. Whatever else is there is a user's: the README's examples
/// leave files in the clone. Git cannot tell, since a source archive has no repository.
const TOP_LEVEL: &str = "admin backup broker client clients core disk docs examples http net \
    package scenarios sim src store tests ARCHITECTURE.md CHANGELOG.md CONTRIBUTING.md README.md \
    SECURITY.md";

/// Whether a file or folder is the project's, and not made by a tool or a user.
fn is_ours(path: &Path) -> bool {
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    if path.parent() == Some(root()) {
        return TOP_LEVEL.split(' ').any(|ours| ours == name);
    }
    let is_generated = ["target", "node_modules", "__pycache__"].contains(&name);
    !is_generated && !name.starts_with('.') && !path.join("pyvenv.cfg").exists()
}

/// The project's files and folders in a folder.
fn entries(folder: impl AsRef<Path>) -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir(root().join(folder)).expect("a folder").flatten();
    entries.map(|entry| entry.path()).filter(|path| is_ours(path))
}

/// Every file of the project below a folder with that extension, and its text.
pub fn texts(below: &str, extension: &str) -> Vec<(PathBuf, String)> {
    fn walk(dir: &Path, extension: &str, into: &mut Vec<(PathBuf, String)>) {
        for path in entries(dir) {
            if path.is_dir() {
                walk(&path, extension, into);
            } else if path.extension().is_some_and(|e| e == extension) {
                let text = fs::read_to_string(&path).expect("text");
                into.push((path.strip_prefix(root()).expect("below the root").into(), text));
            }
        }
    }
    let mut all = Vec::new();
    walk(Path::new(below), extension, &mut all);
    assert!(!all.is_empty(), "no .{extension} file is below `{below}`");
    all.sort();
    all
}

#[test]
fn what_the_examples_leave_in_a_clone_is_not_the_projects() {
    for left in ["venv", "__pycache__", "sordini-data", "notes.md", "tests/clients/node_modules"] {
        assert!(!is_ours(&root().join(left)), "{left}");
    }
    let pages = texts("", "md");
    assert!(
        ["README.md", "docs/clients.md"]
            .iter()
            .all(|ours| { pages.iter().any(|(path, _)| path == Path::new(ours)) })
    );
}

/// Every `.rs` file below a folder, with its text.
pub fn sources(below: &str) -> Vec<(PathBuf, String)> {
    texts(below, "rs")
}

/// Whether a file holds tests and nothing that ships.
pub fn is_test(path: &Path) -> bool {
    let name = path.file_name().and_then(|n| n.to_str()).unwrap_or_default();
    name == "tests.rs"
        || path.components().any(|c| {
            matches!(c.as_os_str().to_str(), Some("tests" | "benches" | "examples" | "fuzz"))
        })
}

/// The text without comments and inline test modules. It relies on rustfmt, which ends a module at
/// the indentation at which it begins.
pub fn shipped(text: &str) -> String {
    let (mut kept, mut is_for_tests, mut lines) = (Vec::new(), false, text.lines());
    while let Some(line) = lines.next() {
        let code = line.split("//").next().unwrap_or_default();
        let item = code.trim();
        let is_inline_module = item.ends_with('{') && item.split(' ').rev().nth(2) == Some("mod");
        if is_for_tests && is_inline_module {
            let end = format!("{}}}", &code[..code.len() - code.trim_start().len()]);
            assert!(lines.any(|line| line == end), "`{item}` has no end");
        } else {
            kept.push(code);
        }
        let is_attribute = item.starts_with("#[") || item.is_empty();
        is_for_tests = item == "#[cfg(test)]" || is_for_tests && is_attribute;
    }
    kept.join("\n")
}

#[test]
fn debug_assertions_are_only_in_the_crates_whose_dev_profile_enables_them() {
    for (path, text) in sources("") {
        let is_enabled = path.starts_with("core/log") || path.starts_with("core/wire");
        let has_one =
            ["!", "_eq!", "_ne!"].iter().any(|m| text.contains(&format!("debug_assert{m}")));
        assert!(is_enabled || !has_one, "{}: use assert! or cross_check!", path.display());
    }
}

#[test]
fn only_comments_and_inline_test_modules_do_not_ship() {
    let ships = |text: &str| shipped(text).contains("word");
    assert!(ships("#[cfg(test)]\nmod tests;\n\nfn word() {}"));
    assert!(ships("#[cfg(test)]\nmod tests;\nmod inner {\n    fn word() {}\n}"));
    assert!(ships("#[cfg(test)]\nmod tests {\n    fn a() {\n    }\n}\n\nfn word() {}"));
    assert!(ships("mod a {\n    #[cfg(test)]\n    mod b {\n    }\n    fn word() {}\n}"));
    assert!(ships("#[cfg(test)]\nmod empty {}\nfn word() {\n}"));
    assert!(!ships("#[cfg(test)]\nmod tests {\n    fn a() {\n    }\n    fn word() {}\n}"));
    assert!(!ships("#[cfg(test)]\n#[rustfmt::skip]\npub mod tests {\n    fn word() {}\n}"));
    assert!(!ships("/// word\nfn a() {} // word"));
}

#[test]
fn checks_read_ledgers_and_accounts_but_never_the_broker() {
    let may = [
        (
            "sordini_",
            ["btree::", "core::snapshot::", "log::{LogId, Offset}", "log::span::Span"].as_slice(),
        ),
        ("crate::", &["ledger::", "scenario::", "failure::", "heap::"]),
    ];
    for (path, text) in sources("sim/src/check") {
        let code = shipped(&text);
        for (root, rest) in may.iter().filter(|_| !is_test(&path)) {
            for tail in code.split(root).skip(1) {
                let known = rest.iter().any(|rest| tail.starts_with(rest));
                let named = tail.lines().next().unwrap_or_default();
                assert!(known, "{}: a check must not know {root}{named}", path.display());
            }
        }
    }
}

#[test]
fn only_the_composition_knows_both_net_and_disk() {
    let allowed: BTreeMap<&str, &[&str]> = BTreeMap::from([
        ("core/mutant", [].as_slice()),
        ("core/marks", &[]),
        ("core/btree", &[]),
        ("core/wire", &["sordini-mutant"]),
        ("core/raft", &["sordini-mutant"]),
        ("core/log", &["sordini-wire", "sordini-mutant", "sordini-marks"]),
        (
            "core",
            &["sordini-wire", "sordini-raft", "sordini-log", "sordini-mutant", "sordini-marks"],
        ),
        ("backup", &["sordini-core", "sordini-log", "sordini-wire", "sordini-mutant"]),
        ("net", &["sordini-core"]),
        ("store", &["sordini-core"]),
        ("disk", &["sordini-log", "sordini-wire"]),
        ("client", &["sordini-core", "sordini-wire"]),
        ("admin", &["sordini-client", "sordini-core", "sordini-wire", "sordini-mutant"]),
        ("http", &["sordini-broker", "sordini-client", "sordini-core", "sordini-wire"]),
        (
            "broker",
            &[
                "sordini-core",
                "sordini-log",
                "sordini-wire",
                "sordini-net",
                "sordini-disk",
                "sordini-client",
                "sordini-store",
                "sordini-sim-disk",
            ],
        ),
        (
            "sim",
            &[
                "sordini-core",
                "sordini-log",
                "sordini-wire",
                "sordini-raft",
                "sordini-mutant",
                "sordini-marks",
                "sordini-sim-disk",
                "sordini-backup",
                "sordini-admin",
                "sordini-client",
            ],
        ),
        ("sim/disk", &["sordini-log", "sordini-wire"]),
    ]);
    for (member, may) in allowed {
        for name in dependencies(member).iter().filter(|name| name.starts_with("sordini-")) {
            let is_basic = name == "sordini-btree" && !may.is_empty();
            assert!(is_basic || may.contains(&name.as_str()), "{member} must not know {name}");
        }
    }
}

/// The crates that a member of the workspace depends on.
fn dependencies(member: &str) -> Vec<String> {
    let manifest: toml::Table = read(format!("{member}/Cargo.toml")).parse().expect("TOML");
    let table = manifest.get("dependencies").map(|table| table.as_table().expect("a table"));
    table.into_iter().flat_map(toml::Table::keys).cloned().collect()
}

/// `clippy.toml` keeps the standard library's I/O out of the pure crates; this keeps out others'.
#[test]
fn crates_do_not_depend_on_what_belongs_to_a_higher_layer() {
    let pure = ["core", "core/log", "core/wire", "core/raft", "backup", "sim/disk"];
    let rules: [(&[&str], &[&str]); 5] = [
        (&pure, &["tokio", "rustix", "getrandom", "rand", "tracing", "toml"]),
        (&["core/raft"], &["bytes"]),
        (&["sim"], &["tokio", "getrandom", "rand"]),
        (&["net", "disk"], &["toml"]),
        (&["client", "broker", "http", "backup", "store"], &["clap"]),
    ];
    for (members, forbidden) in rules {
        for member in members {
            for name in dependencies(member) {
                assert!(!forbidden.contains(&name.as_str()), "{member} must not use {name}");
            }
        }
    }
    let optional = "sordini-sim-disk = { workspace = true, optional = true }";
    assert!(read("broker/Cargo.toml").contains(optional), "only `testing` needs it");
}

#[test]
fn the_library_page_shows_the_example_that_ci_runs() {
    let example = read("broker/examples/embedded.rs");
    let code = &example[example.find("use ").expect("an import")..];
    assert!(example.lines().count() <= 20, "the example has over 20 lines");
    assert!(read("docs/library.md").contains(code), "copy the example to docs/library.md");
}

#[test]
fn every_file_begins_by_saying_what_it_is_for() {
    for folder in [
        "core", "net", "disk", "sim", "client", "broker", "http", "backup", "store", "src",
        "tests", "admin",
    ] {
        for (path, text) in sources(folder) {
            let shown = path.display();
            assert!(
                is_test(&path) || text.starts_with("//!"),
                "{shown}: expected an essay (`//!`) at its head"
            );
        }
    }
}

#[test]
fn every_api_has_a_row_and_a_file() {
    let rows: BTreeSet<String> = sordini_core::api::TABLE
        .iter()
        .filter(|row| !sordini_wire::api::ApiKey(row.key).is_command())
        .map(|row| {
            let snake = |(i, c): (usize, char)| match c.is_uppercase() && i > 0 {
                true => format!("_{}", c.to_ascii_lowercase()),
                false => c.to_ascii_lowercase().to_string(),
            };
            row.name.chars().enumerate().map(snake).collect()
        })
        .collect();
    let shared = ["commands", "refusal", "row", "serve", "groups", "tokens", "transactions"];
    let files = files("core/src/api", &shared);
    assert_eq!(rows, files, "rows of the table and files of core/src/api");
}

#[test]
fn every_config_key_has_one_row() {
    use sordini_core::config::table::{BROKER, BROKER_TABLES, FIXED, INERT, TOPIC, UNLISTED};
    let tables = [
        ("topic", TOPIC),
        ("broker", BROKER),
        ("fixed", FIXED),
        ("inert", INERT),
        ("unlisted", UNLISTED),
    ];
    for (file, table) in tables {
        let text = read(format!("core/src/config/table/{file}.rs"));
        let begins = text.lines().filter_map(|l| l.strip_prefix("    row(\"")?.split_once('"'));
        let rows: Vec<&str> = begins.map(|(name, _)| name).collect();
        let names: Vec<&str> = table.iter().map(|row| row.name).collect();
        assert_eq!(rows, names, "lines of {file}.rs and rows of its table");
    }
    assert_eq!(files("core/src/config/table", &[]), tables.map(|(file, _)| file.to_owned()).into());
    // A topic's key may have the name of the broker's key that it follows; other names are unique.
    for names in [vec![TOPIC], BROKER_TABLES.to_vec()] {
        let all: Vec<&str> = names.into_iter().flatten().map(|row| row.name).collect();
        let once: BTreeSet<&str> = all.iter().copied().collect();
        assert_eq!(once.len(), all.len(), "a key has two rows");
    }
}

/// Names of the files of a folder, without `.rs` and without `but`.
fn files(folder: &str, but: &[&str]) -> BTreeSet<String> {
    entries(folder)
        .filter(|path| path.is_dir() || path.extension().is_some_and(|e| e == "rs" || e == "toml"))
        .filter_map(|path| Some(path.file_name()?.to_str()?.trim_end_matches(".rs").to_owned()))
        .filter(|n| n != "mod" && n != "tests" && !but.contains(&n.as_str()))
        .collect()
}

#[test]
fn every_fault_load_and_check_has_a_row_and_a_file() {
    use sordini_sim::{check::CHECKS, fault::FAULTS, load::LOADS};
    let names = |names: &mut dyn Iterator<Item = &str>| -> BTreeSet<String> {
        names.map(str::to_owned).collect()
    };
    let faults = names(&mut FAULTS.iter().map(|row| row.name));
    assert_eq!(
        faults,
        files("sim/src/fault", &["aim", "target"]),
        "rows and files of sim/src/fault"
    );
    let loads = names(&mut LOADS.iter().map(|row| row.name));
    assert_eq!(
        loads,
        files(
            "sim/src/load",
            &["committed", "membership", "offsets", "single", "tenure", "transactional", "wire"]
        ),
        "rows and files of sim/src/load"
    );
    let checks = names(&mut CHECKS.iter().map(|row| row.name));
    assert_eq!(checks, files("sim/src/check", &[]), "rows and files of sim/src/check");
}

/// Paths of all fields of a struct that any of these versions has.
fn paths(
    schema: &sordini_wire::table::schema::Struct,
    versions: &std::ops::RangeInclusive<i16>,
    within: &str,
    into: &mut Vec<String>,
) {
    use sordini_wire::table::schema::Type;
    for field in schema.fields.iter().filter(|f| versions.clone().any(|v| f.versions.has(v))) {
        let path = format!("{within}{}", field.name);
        let mut kind = field.kind;
        while let Type::Array(of) | Type::Nullable(of) = kind {
            kind = *of;
        }
        into.push(path.clone());
        if let Type::Struct(schema) = kind {
            paths(schema, versions, &format!("{path}."), into);
        }
    }
}

#[test]
fn every_field_of_a_request_is_varied_by_a_load_or_has_a_reason() {
    use sordini_sim::{load::LOADS, requests::REQUESTS};
    // That the two lists agree is checked at compile time.
    let varied = sordini_core::api::TABLE.iter().filter(|row| row.no_workload.is_none());
    for (row, request) in varied.zip(REQUESTS) {
        let name = format!("{}Request", row.name);
        let message = sordini_wire::message::MESSAGES.iter().find(|m| m.name == name);
        let mut fields = Vec::new();
        paths(message.expect("a table").schema, &row.versions, "", &mut fields);
        let listed = request.varied.iter().chain(request.fixed);
        let mut listed: Vec<String> =
            listed.flat_map(|(_, fields)| fields.split_whitespace()).map(str::to_owned).collect();
        fields.sort_unstable();
        listed.sort_unstable();
        assert_eq!(fields, listed, "fields of {name}, and those that sim/src/requests.rs lists");
        for (load, _) in request.varied {
            assert!(LOADS.iter().any(|row| row.name == *load), "{name}: there is no load {load}");
        }
    }
}

#[test]
fn every_mutant_has_a_row_and_a_place_and_is_in_no_ordinary_build() {
    let table = read("core/mutant/src/table.rs");
    let quoted = |key: &str| -> BTreeSet<String> {
        let rows = table.split(key).skip(1);
        rows.filter_map(|row| Some(row.split_once('"')?.0.to_owned())).collect()
    };
    let mut places = BTreeSet::new();
    for (path, text) in [sources("core"), sources("backup"), sources("admin")].concat() {
        if !path.starts_with("core/mutant") {
            let found = text.split("mutant!(").skip(1).filter_map(|t| t.split_once(','));
            places.extend(found.map(|(id, _)| id.trim().to_owned()));
        }
    }
    assert_eq!(quoted("id: \""), places, "rows of the table and places in the code");
    let killers: BTreeSet<String> = files("scenarios/mutants", &[])
        .iter()
        .map(|name| name.trim_end_matches(".toml").to_owned())
        .collect();
    // A run that is not the same twice is found by comparing two.
    let killed = places.into_iter().filter(|id| id != "N01").collect();
    assert_eq!(killers, killed, "scenarios that kill a mutant, and mutants");
    let mut search = Command::new("grep");
    search.arg("-aoF");
    quoted("change: \"").iter().for_each(|change| _ = search.args(["-e", change]));
    let found = search.arg(env!("CARGO_BIN_EXE_sordini")).output().expect("grep runs");
    let found = String::from_utf8_lossy(&found.stdout);
    assert_eq!(!found.is_empty(), cfg!(feature = "mutants"), "mutants in this build: {found}");
}

/// Cargo does not discover tests in these folders, so a file that nothing names would never run.
#[test]
fn every_test_file_belongs_to_a_target() {
    for folder in ["tests", "tests/interop", "sim/tests"] {
        let named = read(format!("{folder}/main.rs")) + &read("sim/Cargo.toml");
        for name in files(folder, &["main", "smoke"]) {
            let is_source = root().join(format!("{folder}/{name}.rs")).exists();
            let forms = [format!("mod {name};"), format!("[[test]]\nname = \"{name}\"")];
            let is_named = forms.iter().any(|form| named.contains(form));
            assert!(!is_source || is_named, "add `mod {name};` to {folder}/main.rs");
        }
    }
}

#[test]
fn the_map_shows_the_tree_and_nothing_else() {
    let manifest: toml::Table = read("Cargo.toml").parse().expect("TOML");
    for member in manifest["workspace"]["members"].as_array().expect("members") {
        let top = member.as_str().and_then(|path| path.split('/').next()).expect("a path");
        assert!(is_ours(&root().join(top)), "add {top} to TOP_LEVEL");
    }
    let folders = entries("").chain(entries("core")).filter(|path| path.is_dir());
    let tree: BTreeSet<String> = folders
        .map(|path| format!("{}/", path.strip_prefix(root()).expect("below the root").display()))
        .collect();
    let text = read("ARCHITECTURE.md");
    let map = text.split("```\n").find(|block| block.contains("\ncore/ ")).expect("a map");
    let mut shown = BTreeSet::new();
    let mut above = "";
    for line in map.lines() {
        let Some(name) = line.split_whitespace().next().filter(|n| n.ends_with('/')) else {
            continue;
        };
        let path = match line.starts_with(' ') {
            true => format!("{above}{name}"),
            false => name.to_owned(),
        };
        assert!(root().join(&path).is_dir(), "ARCHITECTURE.md shows {path}, the tree does not");
        if !line.starts_with(' ') {
            above = name;
        }
        shown.insert(path);
    }
    let missing: Vec<&String> = tree.difference(&shown).collect();
    assert!(missing.is_empty(), "ARCHITECTURE.md's map lacks {missing:?}");
}

#[test]
fn every_third_party_crate_has_a_reason_beside_it() {
    let manifest = read("Cargo.toml");
    let table = manifest.split("[workspace.dependencies]").nth(1).expect("the table");
    let table = table.split("\n[").next().expect("its end");
    let mut explained = false;
    for line in table.lines() {
        if line.starts_with('#') || line.is_empty() {
            explained = line.starts_with('#');
        } else if !line.starts_with("sordini-") {
            assert!(explained || line.contains('#'), "no reason is given for: {line}");
        }
    }
}

/// Lines of Rust sources that had over 100 columns before such lines were refused. Only lower it.
const LONG_LINES_LEFT: usize = 1180;

/// Whether a line is too long; a link has no place where it could be broken.
fn is_long(line: &str) -> bool {
    line.chars().count() > 100 && !line.contains("](") && !line.contains("://")
}

/// How many lines of a Rust source are too long. A table (a macro with braces, or an item that
/// rustfmt skips) has one row a line, whatever its length.
fn long_lines(text: &str) -> usize {
    let mut table = false;
    let counts = |line: &&str| {
        if *line == "#[rustfmt::skip]" || line.ends_with("! {") && !line.starts_with(' ') {
            table = true;
        } else if line.starts_with(['}', ']']) {
            table = false;
        }
        is_long(line) && (!table || line.trim_start().starts_with("//"))
    };
    text.lines().filter(counts).count()
}

#[test]
fn lines_have_at_most_100_columns() {
    for (page, text) in texts("", "md") {
        for (line, number) in text.lines().zip(1..) {
            let row = line.trim_start().starts_with('|');
            assert!(row || !is_long(line), "{}:{number}: over 100 columns", page.display());
        }
    }
    let left: usize = sources("").iter().map(|(_, text)| long_lines(text)).sum();
    assert!(
        left <= LONG_LINES_LEFT,
        "{left} lines of Rust sources have over 100 columns, {LONG_LINES_LEFT} may. Break those \
         that you wrote: git diff main | grep -E '^[+].{{101}}'"
    );
}
