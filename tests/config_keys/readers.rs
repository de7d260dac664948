//! Follows every obeyed key into the code that ships.
//!
//! A key has a reader if another value changes a typed field that this code reads, or if this code
//! looks the key up by name. Parsers, tables, the simulator and tests are not readers. What a
//! reader does with the value is the subject of its own tests.

use super::{another, configured, rows, typed};
use crate::tidy::{is_test, shipped, sources};
use sordini_core::config::lookup::Lookup;
use sordini_core::config::table::{self, Fate, Row, TOPIC};
use sordini_core::config::topic::TopicConfig;
use sordini_core::metadata::Metadata;
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

/// They parse, classify or describe keys, whether or not those have an effect.
const NO_READERS: [&str; 8] = [
    "core/src/api/describe_configs.rs",
    "core/src/config/broker.rs",
    "core/src/config/fate.rs",
    "core/src/config/lookup.rs",
    "core/src/config/table",
    "core/src/config/topic.rs",
    "core/src/node/dynamic.rs",
    "broker/src/testing",
];

/// A field of a typed configuration.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Field {
    /// The struct that has it.
    owner: String,
    /// The field that holds that struct.
    parent: String,
    name: String,
}

/// The innermost fields of what `{:#?}` has printed, each with its lines.
fn fields(printed: &str) -> BTreeMap<Field, String> {
    let mut all = BTreeMap::<Field, String>::new();
    // The lines above that are still open: their indentation, field name and struct name.
    let mut open: Vec<(usize, Option<&str>, Option<&str>)> = Vec::new();
    for line in printed.lines().filter(|line| !line.trim().starts_with(['}', ']', ')'])) {
        let (text, depth) = (line.trim(), line.len() - line.trim_start().len());
        open.retain(|(above, ..)| *above < depth);
        let is_in_struct = open.last().is_some_and(|(.., kind)| kind.is_some());
        let name = text.split_once(": ").map(|(name, _)| name).filter(|_| is_in_struct);
        let kind = text.strip_suffix(" {").and_then(|rest| rest.rsplit(' ').next());
        open.push((depth, name, kind.filter(|kind| kind.starts_with(char::is_uppercase))));
        let Some(at) = open.iter().rposition(|(_, name, _)| name.is_some()) else { continue };
        let parent = open[..at].iter().rev().find_map(|(_, name, _)| *name).unwrap_or("config");
        let [owner, name] = [open[at - 1].2, open[at].1].map(|word| word.expect("seen").into());
        all.entry(Field { owner, parent: parent.into(), name }).or_default().push_str(text);
    }
    all
}

fn changed(before: &str, after: &str) -> BTreeSet<Field> {
    let (before, after) = (fields(before), fields(after));
    let all = before.keys().chain(after.keys());
    all.filter(|field| before.get(field) != after.get(field)).cloned().collect()
}

fn is_in_name(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// The files that may be readers.
struct Code(Vec<String>);

impl Code {
    fn load() -> Code {
        let files =
            ["core/src", "net/src", "broker/src", "client/src/tls"].into_iter().flat_map(sources);
        let files = files.filter(|(path, _)| {
            !is_test(path) && !NO_READERS.iter().any(|excluded| path.starts_with(excluded))
        });
        Code(files.map(|(_, text)| shipped(&text)).collect())
    }

    /// The names of the fields and parameters that have this type.
    fn holders(&self, owner: &str) -> BTreeSet<&str> {
        let lines = self.0.iter().flat_map(|file| file.lines());
        let declared = lines.filter_map(|line| line.strip_suffix(',')?.strip_suffix(owner));
        let names = declared.filter_map(|line| line.split_once(": ")?.0.rsplit(' ').next());
        names.collect()
    }

    /// Other structs have fields of the same name, so the file must also name the field's struct
    /// or what holds it.
    fn reads(&self, Field { owner, parent, name }: &Field) -> bool {
        let (access, pattern) = (format!(".{name}"), format!("let {owner} {{"));
        let holders = LazyCell::new(|| self.holders(owner));
        let knows_the_struct = |file: &&String| {
            let is_held = |holder: &&str| file.contains(&format!("{holder}{access}"));
            file.contains(owner) || file.contains(parent) || holders.iter().any(is_held)
        };
        self.0.iter().filter(|file| file.contains(name)).filter(knows_the_struct).any(|file| {
            let is_read = |rest: &str| {
                !rest.starts_with(|c| is_in_name(c) || c == '(' || c == '"')
                    && !rest.starts_with(" = ")
            };
            let binds = |rest: &str| {
                let (bound, _) = rest.split_once('}').expect("the end of the pattern");
                bound.split(|c| !is_in_name(c)).any(|word| word == name)
            };
            file.split(&access).skip(1).any(is_read) || file.split(&pattern).skip(1).any(binds)
        })
    }

    fn looks_up(&self, key: &str) -> bool {
        self.0.iter().any(|file| file.contains(&format!("\"{key}\"")))
    }

    fn has_reader(&self, row: &Row, changed: &BTreeSet<Field>) -> bool {
        match changed.is_empty() {
            true => self.looks_up(row.name),
            false => changed.iter().any(|field| self.reads(field)),
        }
    }
}

/// The typed configuration of a topic, with a key set on the broker or on the topic.
fn topic(row: &Row, on_broker: Option<(&str, &str)>, on_topic: Option<(&str, &str)>) -> String {
    // A level counts only for its own codec.
    let codec = row.name.strip_prefix("compression.").and_then(|key| key.strip_suffix(".level"));
    let set = codec.map(|codec| ("compression.type", codec)).into_iter().chain(on_topic);
    // Unlimited is also what a local retention inherits by default.
    let set = set.chain(row.name.contains("local.retention").then_some(("retention.bytes", "9")));
    let set = set.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
    let lookup = Lookup { metadata: &Metadata::new(), config: &configured(on_broker) };
    format!("{:#?}", TopicConfig::from_settings(lookup, &set))
}

fn changed_by_broker_key(row: &Row) -> BTreeSet<Field> {
    let prefix = if row.name == "sasl.jaas.config" { "listener.name.a.plain." } else { "" };
    let (key, value) = (format!("{prefix}{}", row.name), another(row));
    // That one cannot be set in a file.
    let set = Some((&*key, &*value)).filter(|_| key != "broker.decommission");
    let mut all = changed(&format!("{:#?}", typed(None)), &format!("{:#?}", typed(set)));
    all.extend(changed(&topic(row, None, None), &topic(row, set, None)));
    all
}

fn changed_by_topic_key(row: &Row) -> BTreeSet<Field> {
    changed(&topic(row, None, None), &topic(row, None, Some((row.name, &another(row)))))
}

#[test]
fn every_obeyed_key_has_an_effect() {
    let code = Code::load();
    let is_obeyed = |row: &&Row| row.fate == Fate::Obeyed;
    let of_broker = rows().filter(is_obeyed).map(|row| (row, changed_by_broker_key(row)));
    let of_topic = TOPIC.iter().filter(is_obeyed).map(|row| (row, changed_by_topic_key(row)));
    let idle = of_broker.chain(of_topic).filter(|(row, changed)| !code.has_reader(row, changed));
    let idle: Vec<_> = idle.map(|(row, changed)| (row.name, changed)).collect();
    assert!(idle.is_empty(), "nothing reads these; obey them or change their fate: {idle:#?}");
}

/// `BrokerConfig` is built once, at startup, so a key that changes it is not dynamic.
#[test]
fn no_dynamic_key_is_read_only_at_startup() {
    // Their readers look at the metadata first, and fall back on these fields.
    let is_fallback = |field: &Field| {
        ["Capacity", "ConnectionLimits"].contains(&&*field.owner) || field.name == "is_cordoned"
    };
    let plain = format!("{:#?}", typed(None));
    for row in super::given_keys().filter(|row| row.is_dynamic()) {
        let set = format!("{:#?}", typed(Some((row.name, &another(row)))));
        assert!(changed(&plain, &set).iter().all(is_fallback), "{}", row.name);
    }
}

/// The converse, which also shows that the search can fail.
#[test]
fn an_irrelevant_key_has_no_reader() {
    let code = Code::load();
    let is_irrelevant = |row: &&Row| row.fate == Fate::Irrelevant;
    for row in table::BROKER.iter().filter(is_irrelevant) {
        assert!(!code.has_reader(row, &changed_by_broker_key(row)), "{}", row.name);
    }
    for row in TOPIC.iter().filter(is_irrelevant) {
        assert!(!code.has_reader(row, &changed_by_topic_key(row)), "{}", row.name);
    }
}

#[test]
fn a_field_that_is_only_parsed_has_no_reader() {
    let printed = |ms| format!("Config {{\n    log: Log {{\n        ms: {ms},\n    }},\n}}");
    let (row, changed) = (&TOPIC[0], changed(&printed(1), &printed(2)));
    let is_read = |file: &str| Code(vec![file.into()]).has_reader(row, &changed);
    assert!(is_read("wait(config.log.ms)") && is_read("let Log { ms, .. } = settings;"));
    assert!(!is_read("Log { ms: parse() }") && !is_read("config.log.ms = 1"));
    assert!(!is_read("config.log.ms_max") && !is_read("wait(timer.ms)"));
    assert!(!is_read(&format!("parse({:?})", row.name)));
}
