//! Tells failures apart, so that each is shrunk and listed once.

use crate::testing::BugKind;
use sordini_btree::BTreeSet;

/// How much of a message's first line counts.
const CHARS_MAX: usize = 200;

/// What a failing run showed, without what varies between the runs of one bug.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Symptom {
    location: Option<String>,
    shape: String,
    bugs: BTreeSet<BugKind>,
}

impl Symptom {
    pub fn new(message: &str, location: Option<String>, bugs: BTreeSet<BugKind>) -> Symptom {
        Symptom { location, shape: shape(message), bugs }
    }

    /// The index of a `known` failure that explains this one. Two known bugs in one run are not
    /// a third.
    pub fn explained_by(&self, known: &[Symptom]) -> Option<usize> {
        let alike = || {
            let all = known.iter().enumerate();
            all.filter(|(_, one)| (&one.location, &one.shape) == (&self.location, &self.shape))
        };
        let named: BTreeSet<_> = alike().flat_map(|(_, one)| one.bugs.iter().copied()).collect();
        let same = alike().find(|(_, one)| one.bugs == self.bugs);
        let part = alike().find(|(_, one)| !one.bugs.is_disjoint(&self.bugs));
        same.or(part.filter(|_| self.bugs.is_subset(&named))).map(|(index, _)| index)
    }
}

/// The first line of a message, without the contents of brackets and the words that have digits.
fn shape(message: &str) -> String {
    let line = message.trim_start().lines().next().unwrap_or_default();
    let (mut outside, mut depth) = (String::new(), 0_usize);
    for c in line.chars() {
        match c {
            '[' | '{' => depth += 1,
            ']' | '}' => depth = depth.saturating_sub(1),
            _ if depth == 0 => outside.push(c),
            _ => {}
        }
    }
    let words = outside.split_whitespace().filter(|word| !word.contains(char::is_numeric));
    words.flat_map(|word| word.chars().chain([' '])).take(CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use BugKind::{CommittedUnprocessed, NoIdempotence, WriteNotRetried};

    fn symptom(message: &str, bugs: &[BugKind]) -> Symptom {
        Symptom::new(message, None, bugs.iter().copied().collect())
    }

    #[test]
    fn values_do_not_tell_failures_apart_but_words_places_and_bugs_do() {
        let known = [
            symptom("billed twice: ['order-1'] after 3 s\nmore", &[]),
            symptom("lost: {a}", &[WriteNotRetried]),
            symptom("lost: {a}", &[CommittedUnprocessed]),
        ];
        let find = |message, bugs| symptom(message, bugs).explained_by(&known);
        assert_eq!(find("billed twice: ['x', ['y']] after 12 s\nother", &[]), Some(0));
        assert_eq!(find("billed thrice: ['order-1'] after 3 s", &[]), None);
        assert_eq!(find("lost: {b}", &[CommittedUnprocessed]), Some(2));
        assert_eq!(find("lost: {b}", &[CommittedUnprocessed, WriteNotRetried]), Some(1));
        assert_eq!(find("lost: {b}", &[NoIdempotence, WriteNotRetried]), None);
        assert_eq!(find("lost: {b}", &[]), None);
        let elsewhere = Symptom { location: Some("test.py:9".into()), ..known[0].clone() };
        assert_eq!(elsewhere.explained_by(&known), None);
    }
}
