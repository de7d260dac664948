//! The cases that differ from Kafka. Each belongs to a row of docs/differences.md, so that the page
//! and the program cannot drift apart.

const CASES: &str = include_str!("../data/differences.txt");
const PAGE: &str = include_str!("../../docs/differences.md");

/// What of Kafka's is to come later stands under this heading; what depends on it is counted apart.
const LATER: &str = "## Not implemented";

/// A case, or the first letters of several, and whether it needs what is not there yet.
#[derive(Debug)]
pub struct Known {
    pattern: String,
    later: bool,
}

/// Every listed case. Panics if the page lacks its row.
pub fn read() -> Vec<Known> {
    let mut all = Vec::new();
    for line in CASES.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (subject, cases) = line.split_once(" | ").expect("SUBJECT | CASES");
        let row = PAGE.find(&format!("\n| {subject}"));
        let row = row.unwrap_or_else(|| panic!("docs/differences.md has no row for {subject}"));
        let later = PAGE[..row].contains(LATER);
        all.extend(cases.split_whitespace().map(|case| Known { pattern: case.into(), later }));
    }
    all
}

impl Known {
    /// Whether it lists a case.
    pub fn lists(&self, case: &str) -> bool {
        match self.pattern.strip_suffix('*') {
            Some(start) => case.starts_with(start),
            None => case == self.pattern,
        }
    }

    /// Whether the case needs what is not there yet.
    pub fn is_later(&self) -> bool {
        self.later
    }

    /// As it stands in the list.
    pub fn pattern(&self) -> &str {
        &self.pattern
    }
}

#[test]
fn every_differing_case_has_a_row_in_the_manual() {
    assert!(read().iter().any(|known| known.lists("produce-codec-5")));
}
