//! Which topics an operator's patterns name.

use crate::metadata::mirrors::MirrorTopic;
use crate::metadata::{Metadata, Topic};
use crate::pattern::{Pattern, Work};

pub(super) const PATTERNS_MAX: usize = 1000;
const PATTERN_BYTES_MAX: usize = 1000;
/// The memory of a compiled pattern, in bytes.
const COMPILED_BYTES_MAX: usize = 1 << 18;
const TOO_COMPLEX: &str = "the patterns take too long to match: use fewer or simpler ones";

/// Compiled patterns. None at all match every topic.
pub(super) struct Selector {
    patterns: Vec<Pattern>,
    work: Work,
}

impl Selector {
    pub fn new(patterns: &[String]) -> Result<Selector, String> {
        if patterns.len() > PATTERNS_MAX {
            return Err(format!("a mirror takes at most {PATTERNS_MAX} patterns"));
        }
        let mut work = Work::of_a_request();
        let mut compile = |text: &String| {
            if text.len() > PATTERN_BYTES_MAX {
                return Err(format!("a pattern has at most {PATTERN_BYTES_MAX} bytes"));
            }
            let pattern = Pattern::new(text, false, COMPILED_BYTES_MAX)
                .map_err(|why| format!("{text:?} is no regular expression: {why}"))?;
            work.spend(pattern.compile_work()).ok_or(TOO_COMPLEX)?;
            Ok(pattern)
        };
        let patterns = patterns.iter().map(&mut compile).collect::<Result<_, _>>()?;
        Ok(Selector { patterns, work: Work::of_a_request() })
    }

    pub fn matches(&mut self, name: &str) -> Result<bool, String> {
        for pattern in &mut self.patterns {
            if pattern.matches(name, &mut self.work).ok_or(TOO_COMPLEX)? {
                return Ok(true);
            }
        }
        Ok(self.patterns.is_empty())
    }
}

/// The topics of a mirror that match, stopped ones included.
pub(super) fn select<'a>(
    metadata: &'a Metadata,
    mirror: &'a str,
    patterns: &[String],
) -> Result<Vec<(&'a Topic, &'a MirrorTopic)>, String> {
    let (mut selector, mut found) = (Selector::new(patterns)?, Vec::new());
    for (topic, entry) in metadata.mirrored(mirror) {
        found.extend(selector.matches(&topic.name)?.then_some((topic, entry)));
    }
    found.sort_by_key(|(topic, _)| &topic.name);
    Ok(found)
}
