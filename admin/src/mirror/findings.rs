//! The report of `mirror check` and `mirror verify`, and its exit code.

use super::session::named;
use crate::output::{complete, count, json_text, print, story, table, visible};
use anyhow::{Result, ensure};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    Note,
    Warning,
    /// Could not be examined: exit code 3.
    Unknown,
    /// Exit code 1.
    Problem,
}

impl Level {
    fn name(self) -> &'static str {
        match self {
            Level::Note => "note",
            Level::Warning => "warning",
            Level::Unknown => "unknown",
            Level::Problem => "problem",
        }
    }
}

/// Findings by level, kind and message, each with the sort and the names of what it concerns.
#[derive(Debug, Default)]
pub struct Findings(BTreeMap<(Level, &'static str, String), Subjects>);

type Subjects = (&'static str, BTreeSet<String>);

impl Findings {
    pub fn add(&mut self, level: Level, kind: &'static str, message: &str) {
        self.0.entry((level, kind, message.into())).or_default();
    }

    /// Subjects such as `("topic", "orders")` share a line if they share the message.
    pub fn about(
        &mut self,
        level: Level,
        kind: &'static str,
        (sort, name): (&'static str, &str),
        message: &str,
    ) {
        let subjects = self.0.entry((level, kind, message.into())).or_default();
        subjects.0 = sort;
        subjects.1.insert(name.into());
    }

    /// A part that has failed is unknown, and does not keep the others from running.
    pub fn or_unknown<T>(&mut self, kind: &'static str, result: Result<T>) -> Option<T> {
        result.inspect_err(|error| self.add(Level::Unknown, kind, &story(error))).ok()
    }

    /// Prints the findings after a summary, given as JSON and as text. `success` ends the text if
    /// nothing is wrong or unknown.
    pub fn finish(
        &self,
        is_json: bool,
        (mut object, mut text): (Value, String),
        success: &str,
    ) -> Result<()> {
        let number = |level| self.0.keys().filter(|key| key.0 == level).count() as u64;
        let (problems, unknown) = (number(Level::Problem), number(Level::Unknown));
        let (mut all, mut rows) = (Vec::new(), Vec::new());
        for ((level, kind, message), (sort, names)) in &self.0 {
            all.push(json!({ "level": level.name(), "kind": kind, "message": message,
                             "subjects": names }));
            let subjects = match names.first() {
                None => String::new(),
                Some(name) if names.len() == 1 => format!("{sort} {}: ", visible(name)),
                Some(_) => named(sort, names) + ": ",
            };
            rows.push(vec![level.name().into(), (*kind).into(), subjects + message]);
        }
        (object["findings"], object["ok"]) = (all.into(), json!(problems + unknown == 0));
        if !rows.is_empty() {
            text += &format!("\n{}", table(&["level", "kind", "finding"], &rows));
        }
        if problems + unknown == 0 {
            text += &format!("\n{success}\n");
        }
        print(&if is_json { json_text(object) } else { text })?;
        ensure!(problems == 0, "found {}", count(problems, "problem"));
        let missing = || format!("{} could not be examined", count(unknown, "part"));
        complete(Vec::from_iter((unknown > 0).then(missing)))
    }
}
