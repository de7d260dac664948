//! Regular expressions for the names of topics.
//!
//! An expression must match a whole name. Names are ASCII, and so are the classes of the
//! expressions. Time and memory are linear in their size, which is bounded.

use super::saved::Change;
use super::{Consumers, Member, put};
use crate::acl::{Kind, Operation, Rights};
use crate::group::Draft;
use crate::metadata::Metadata;
use regex::bytes::{Regex, RegexBuilder};
use sordini_wire::primitive::Str;
use sordini_wire::record::group::ConsumerGroupRegularExpressionValue;
use std::collections::BTreeSet;

/// The longest expression, bytes.
const PATTERN_BYTES_MAX: usize = 4096;
/// Most memory of a compiled one, bytes.
const COMPILED_BYTES_MAX: usize = 1 << 18;
/// Most memory that a search keeps, bytes.
const SEARCH_BYTES_MAX: usize = 1 << 20;
/// Expressions that are known are looked up again after so long at the earliest, ms: others may
/// create many topics, and each could match.
const LOOKUP_MS_MIN: u64 = 10_000;

/// The expression of a member, if it has one.
pub fn of(said: &Member) -> Option<&Str> {
    said.subscribed_topic_regex.as_ref().filter(|pattern| !pattern.is_empty())
}

/// Whether a text is an expression.
///
/// # Errors
/// What is wrong with it.
pub fn check(pattern: &str) -> Result<(), String> {
    compile(pattern).map(drop)
}

fn compile(pattern: &str) -> Result<Regex, String> {
    if pattern.len() > PATTERN_BYTES_MAX {
        return Err(format!("it has more than {PATTERN_BYTES_MAX} bytes"));
    }
    // A text that closes a group of its own would otherwise not be one expression.
    let build = |pattern: &str| {
        RegexBuilder::new(pattern)
            .unicode(false)
            .size_limit(COMPILED_BYTES_MAX)
            .dfa_size_limit(SEARCH_BYTES_MAX)
            .build()
    };
    let whole = build(pattern).and_then(|_| build(&format!(r"\A(?:{pattern})\z")));
    whole.map_err(|e| match e {
        regex::Error::CompiledTooBig(_) => "it is too large".into(),
        // The last line says what is wrong, those before it show where.
        e => {
            let all = e.to_string();
            let last = all.lines().last().unwrap_or_default();
            last.trim_start_matches("error: ").to_owned()
        }
    })
}

/// The topics that an expression matches. Those of the broker itself can be read by name only.
/// Nor are those that the asker may not see.
fn lookup(pattern: &str, topics: &Metadata, rights: Rights<'_>) -> Vec<Str> {
    let Ok(regex) = compile(pattern) else { return Vec::new() };
    let matching = topics.topics().filter(|t| !t.internal() && regex.is_match(t.name.as_bytes()));
    let rights = rights.quiet();
    let matching = matching.filter(|t| rights.may(Operation::Describe, Kind::Topic, &t.name));
    matching.map(|topic| Str::from(&*topic.name)).collect()
}

impl Consumers {
    /// Looks up the expressions that are new, and now and then the others; forgets those that no
    /// member has any more.
    pub(super) fn look_up(&mut self, draft: &mut Draft<'_, '_>) {
        let saved = &draft.saved.consumer;
        let wanted: BTreeSet<Str> = saved.members.values().filter_map(of).cloned().collect();
        let unused = saved.matches.keys().filter(|known| !wanted.contains(*known));
        for pattern in unused.cloned().collect::<Vec<_>>() {
            put(draft, Change::Matches { pattern, found: None });
        }
        let now = draft.turn.now;
        let topics_at = draft.turn.topics.end();
        let rights = draft.turn.rights;
        let knows = rights.knows(Operation::Describe, Kind::Topic);
        let all = knows && self.patterns_at != Some(topics_at) && self.patterns_due <= now.mono;
        for pattern in wanted {
            let known = draft.saved.consumer.matches.get(&pattern);
            if known.is_some() && !all {
                continue;
            }
            let topics = lookup(&pattern, draft.turn.topics, rights);
            if known.is_some_and(|known| known.topics == topics) {
                continue;
            }
            let found = ConsumerGroupRegularExpressionValue {
                topics,
                version: topics_at.0 as i64,
                timestamp: now.wall.0,
                ..Default::default()
            };
            put(draft, Change::Matches { pattern, found: Some(found) });
        }
        if all {
            self.patterns_at = Some(topics_at);
            self.patterns_due = now.mono.after_ms(LOOKUP_MS_MIN);
        }
    }
}
