//! The runbook and the alert rules agree.

use super::{anchors, prose, read};
use std::collections::BTreeSet;

const PAGE: &str = "docs/runbook.md";

#[test]
fn every_alert_links_to_its_own_entry_of_the_runbook() {
    let (rules, page) = (read("package/alerts.yml"), read(PAGE));
    // An entry's heading lists its alerts, without their prefix.
    let mut entries = BTreeSet::new();
    for entry in page.split("\n### ").skip(1) {
        let (heading, text) = entry.split_once('\n').expect("a heading");
        assert!(!text.trim_start().starts_with('#'), "{heading} says nothing");
        let anchor = anchors(&format!("# {heading}")).pop_first().expect("an anchor");
        let link = format!("{PAGE}#{anchor}");
        entries.extend(heading.split(", ").map(|name| (format!("Sordini{name}"), link.clone())));
    }
    let link_of = |rule: &str| {
        let name = rule.lines().next().expect("a name");
        let link = rule.lines().find_map(|line| line.trim().strip_prefix("runbook_url: "));
        (name.to_owned(), link.unwrap_or_else(|| panic!("{name} has no runbook_url")).to_owned())
    };
    let links: BTreeSet<_> = rules.split("- alert: ").skip(1).map(link_of).collect();
    assert!(links.len() >= 25, "{links:?}");
    let odd: Vec<_> = links.symmetric_difference(&entries).collect();
    assert!(odd.is_empty(), "only in package/alerts.yml, or only in {PAGE}: {odd:#?}");
}

#[test]
fn the_runbook_needs_none_of_kafkas_scripts() {
    let page = read(PAGE);
    let line = prose(&page).chain(super::blocks(&page, "sh")).find(|line| line.contains("kafka-"));
    assert_eq!(line, None);
}
