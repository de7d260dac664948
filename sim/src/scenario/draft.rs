//! A scenario that the swarm is drawing, as values. It is printed once, when it is complete.

use crate::chance::Chance;
use crate::fault::FAULTS;
use crate::load::LOADS;
use std::fmt;
use toml::{Table, Value};

/// A table, evaluated in order. A key is a word, a string, or an expression in brackets.
macro_rules! keys {
    (@name [$key:expr]) => { $key };
    (@name $key:ident) => { stringify!($key) };
    (@name $key:literal) => { $key };
    ($($key:tt = $value:expr),+ $(,)?) => {
        toml::Table::from_iter([$((
            String::from($crate::scenario::keys!(@name $key)),
            toml::Value::try_from($value).expect("TOML has such values"),
        )),+])
    };
}

/// Sets keys of a table, whatever was drawn for them before.
macro_rules! set {
    ($table:expr, $($keys:tt)+) => { $table.extend($crate::scenario::draft::keys!($($keys)+)) };
}

pub(crate) use {keys, set};

/// Shorthands for the tables of a draft.
pub(crate) trait Keys {
    fn text(&self, key: &str) -> Option<&str>;
    fn number(&self, key: &str) -> Option<i64>;
    fn is_true(&self, key: &str) -> bool;
    /// With further keys, which override its own.
    fn and(self, more: Table) -> Table;
    /// With a further key, if there is a value.
    fn maybe(self, key: &str, value: Option<impl Into<Value>>) -> Table;
    /// Sets those keys that it lacks.
    fn fill(&mut self, defaults: Table);
}

impl Keys for Table {
    fn text(&self, key: &str) -> Option<&str> {
        self.get(key)?.as_str()
    }

    fn number(&self, key: &str) -> Option<i64> {
        self.get(key)?.as_integer()
    }

    fn is_true(&self, key: &str) -> bool {
        self.get(key).and_then(Value::as_bool) == Some(true)
    }

    fn and(mut self, more: Table) -> Table {
        self.extend(more);
        self
    }

    fn maybe(mut self, key: &str, value: Option<impl Into<Value>>) -> Table {
        self.extend(value.map(|value| (key.to_owned(), value.into())));
        self
    }

    fn fill(&mut self, defaults: Table) {
        *self = defaults.and(std::mem::take(self));
    }
}

/// Draws the parameters that only this kind of fault or workload has.
pub(super) fn own(chance: &mut Chance, kind: &str) -> Table {
    let of_fault = FAULTS.iter().find(|row| row.name == kind).map(|row| row.draw);
    let of_load = || LOADS.iter().find(|row| row.name == kind).map(|row| row.draw);
    // A row's public `draw` returns its values as text.
    let printed = of_fault.or_else(of_load).expect("it is in a table")(chance);
    printed.parse().expect("a printed table can be read")
}

/// The tables of a scenario. Empty ones are not printed.
#[derive(Clone, Debug, Default)]
pub(super) struct Draft {
    /// The top-level keys.
    pub head: Table,
    pub topics: Vec<Table>,
    pub mirror: Table,
    pub second: Table,
    pub storage: Table,
    pub disk: Table,
    pub broker: Table,
    pub pace: Table,
    pub limits: Table,
    pub restore: Table,
    pub loads: Vec<Table>,
    pub faults: Vec<Table>,
    pub checks: Vec<Table>,
}

impl Draft {
    pub fn load(&mut self, kind: &str, keys: Table) {
        self.loads.push(keys.and(keys!(kind = kind)));
    }

    /// Adds a fault that strikes `times` within a range.
    pub fn fault(&mut self, kind: &str, times: u64, range: (u64, u64), mend: &str, own: Table) {
        let (from_ms, to_s) = range;
        let when = format!("{from_ms}ms..{to_s}s");
        self.faults.push(own.and(keys!(kind = kind, times = times, when = when, mend = mend)));
    }

    /// Whether it has one of these workloads or faults.
    pub fn has(&self, kinds: &[&str]) -> bool {
        self.kinds().any(|kind| kinds.contains(&kind))
    }

    pub fn kinds(&self) -> impl Iterator<Item = &str> {
        self.loads.iter().chain(&self.faults).filter_map(|row| row.text("kind"))
    }

    /// The values of a key among the settings and workloads.
    pub fn values<'a>(&'a self, key: &'a str) -> impl Iterator<Item = &'a Value> {
        let settings = [&self.head, &self.storage, &self.broker, &self.limits];
        settings.into_iter().chain(&self.loads).filter_map(move |table| table.get(key))
    }

    /// Whether a key has any such value.
    pub fn sets(&self, key: &str) -> bool {
        self.values(key).next().is_some()
    }

    /// Whether a fault stays until an operator remedies it.
    pub fn has_incident(&self) -> bool {
        self.faults.iter().any(|fault| fault.text("mend") == Some("never"))
    }

    pub fn remove_tool(&mut self) {
        self.head.remove("tool");
        self.restore.clear();
    }

    pub fn has_retention(&self) -> bool {
        ["log.retention.bytes", "log.retention.ms"].iter().any(|key| self.broker.contains_key(*key))
    }
}

impl fmt::Display for Draft {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use std::slice::from_ref;
        let sections = [
            ("", from_ref(&self.head)),
            ("[[topic]]\n", &self.topics[..]),
            ("[mirror]\n", from_ref(&self.mirror)),
            ("[second]\n", from_ref(&self.second)),
            ("[storage]\n", from_ref(&self.storage)),
            ("[disk]\n", from_ref(&self.disk)),
            ("[broker]\n", from_ref(&self.broker)),
            ("[pace]\n", from_ref(&self.pace)),
            ("[limits]\n", from_ref(&self.limits)),
            ("[restore]\n", from_ref(&self.restore)),
            ("[[load]]\n", &self.loads[..]),
            ("[[fault]]\n", &self.faults[..]),
            ("[[check]]\n", &self.checks[..]),
        ];
        for (heading, tables) in sections {
            for table in tables.iter().filter(|table| !table.is_empty()) {
                f.write_str(heading)?;
                let mut entries: Vec<(&String, &Value)> = table.iter().collect();
                entries.sort_by_key(|(key, _)| !matches!(key.as_str(), "title" | "kind"));
                for (key, value) in entries {
                    let quote = if key.contains('.') { "\"" } else { "" };
                    writeln!(f, "{quote}{key}{quote} = {value}")?;
                }
            }
        }
        Ok(())
    }
}
