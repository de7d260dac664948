//! The manual is true: its examples run, its links resolve, and its reference tables match the
//! code.

mod reference;
mod runbook;
mod secured;
mod self_signed;

use crate::broker::Broker;
use crate::shell::{root, scratch, text};
use crate::tidy::texts;
use regex::Regex;
use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

/// The most words of hand-written prose that the users' manual may have.
const WORDS_MAX: usize = 45_000;

fn read(page: impl AsRef<Path>) -> String {
    std::fs::read_to_string(root().join(page)).expect("the page")
}

/// The contents of a page's code blocks in one language.
fn blocks<'a>(page: &'a str, language: &str) -> Vec<&'a str> {
    let fenced = page.split("```").skip(1).step_by(2);
    fenced.filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n')).collect()
}

/// The lines of a page outside its code blocks.
fn prose(page: &str) -> impl Iterator<Item = &str> {
    page.split("```").step_by(2).flat_map(str::lines)
}

/// The anchors that GitHub derives from a page's headings.
fn anchors(page: &str) -> BTreeSet<String> {
    let mut anchors = BTreeSet::new();
    for heading in prose(page).filter(|line| line.starts_with('#')) {
        let title = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        let slug: String =
            title.chars().filter(|c| c.is_alphanumeric() || "-_".contains(*c)).collect();
        let numbered = (1..).map(|n| format!("{slug}-{n}"));
        let mut candidates = std::iter::once(slug.clone()).chain(numbered);
        anchors.insert(candidates.find(|anchor| !anchors.contains(anchor)).expect("endless"));
    }
    anchors
}

/// The part of a page below the second-level heading that begins with `title`.
fn section<'a>(page: &'a str, title: &str) -> &'a str {
    let found = page.split("\n## ").find(|section| section.starts_with(title));
    found.unwrap_or_else(|| panic!("the page has no section {title:?}"))
}

#[test]
fn the_quick_start_prints_what_the_readme_shows() {
    let readme = read("README.md");
    let section = section(&readme, "Quick start");
    let [start, session] = blocks(section, "sh")[..] else { panic!("expected two shell blocks") };
    let [shown] = blocks(section, "text")[..] else { panic!("expected one block of output") };
    let start = start.lines().map(|line| line.split('#').next().unwrap_or_default().trim());
    assert!(start.eq(["cargo run -- serve", "cargo test"]));

    // A clone after that build, with this test's binary and a reserved port.
    let clone = scratch();
    let built = clone.path().join("target/debug");
    std::fs::create_dir_all(&built).expect("created");
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_sordini"), built.join("sordini")).expect("made");
    let broker = Broker::start(&clone.path().join("sordini-data"), &[]);
    let mut bash = Command::new("bash");
    bash.current_dir(clone.path()).env("SORDINI_BROKER", broker.addr.to_string());
    let done = bash.args(["-e", "-o", "pipefail", "-c", session]).output().expect("bash runs");
    assert!(done.status.success(), "{}", text(&done.stderr));
    assert!(text(&done.stdout).ends_with(shown), "{}", text(&done.stdout));
    broker.stop();
}

#[test]
fn the_three_nodes_of_the_readme_survive_a_kill() {
    let readme = read("README.md");
    let commands = blocks(section(&readme, "A cluster survives"), "sh").concat();
    // Reserved ports are not consecutive, so each node looks its own up.
    let commands = commands.replace("1909$n", "${port[$n]}");
    let setup = "export TMPDIR=$PWD; port=(0 19091 19092 19093)";
    let (_dir, out, _) = secured::session(&format!("{setup}\n{commands}wait"));
    assert_eq!(out.split_whitespace().last(), Some("2000"), "{out}");
}

#[test]
fn relative_links_lead_to_existing_files_and_headings() {
    let link = Regex::new(r#"(?:\]\(| src="| srcset=")([^)"]+)"#).expect("valid");
    let mut broken = Vec::new();
    for (path, page) in texts("", "md") {
        for found in prose(&page).flat_map(|line| link.captures_iter(line)) {
            let target = &found[1];
            let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
            let file = if file.is_empty() { path.clone() } else { path.with_file_name(file) };
            let resolves = target.contains("://")
                || root().join(&file).exists()
                    && (anchor.is_empty() || anchors(&read(&file)).contains(anchor));
            if !resolves {
                broken.push(format!("{}: {target}", path.display()));
            }
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
}

#[test]
fn anchors_follow_the_rules_of_github() {
    let page = "# What `flush=relaxed` promises\n```sh\n# a comment\n```\n## A (b)\n## A, b\n";
    assert!(anchors(page).iter().eq(["a-b", "a-b-1", "what-flushrelaxed-promises"]));
}

#[test]
fn the_index_links_every_page() {
    let index = read("docs/README.md");
    for (path, _) in texts("docs", "md") {
        let page = path.strip_prefix("docs").expect("below docs").display().to_string();
        let is_linked = page == "README.md" || index.contains(&format!("]({page})"));
        assert!(is_linked, "add {page} to docs/README.md");
    }
}

/// Counts the words outside code blocks. Markup without a letter or digit is no word.
fn prose_words(page: &str) -> usize {
    let lines: Vec<&str> = page.lines().collect();
    let outside = lines.split(|line| line.trim_start().starts_with("```")).step_by(2).flatten();
    let words = outside.flat_map(|line| line.split_whitespace());
    words.filter(|word| word.contains(char::is_alphanumeric)).count()
}

#[test]
fn code_blocks_and_markup_are_not_prose() {
    let page = "# One\n| `two` | 3 |\n|---|---|\n- four\n  ```sh\n  not this\n  ```\nfive\n";
    assert_eq!(prose_words(page), 5);
}

#[test]
fn the_manual_stays_within_its_word_budget() {
    let exempt = ["docs/internals", "docs/apis.md", "docs/config-reference.md"];
    let mut pages = texts("docs", "md");
    pages.retain(|(path, _)| !exempt.iter().any(|exempt| path.starts_with(exempt)));
    let pages = pages.into_iter().map(|(_, page)| page).chain([read("README.md")]);
    let words: usize = pages.map(|page| prose_words(&page)).sum();
    println!("{words} words of prose");
    assert!(words <= WORDS_MAX, "the manual has {words} words; shorten it to {WORDS_MAX}");
}

#[test]
fn the_architecture_lists_files_that_exist() {
    let page = read("ARCHITECTURE.md");
    let tables = page.split("\n\n").filter(|block| block.starts_with("| files |"));
    let cells = tables.flat_map(str::lines).filter_map(|row| row.split('|').nth(1));
    let paths: Vec<&str> = cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).collect();
    assert!(!paths.is_empty(), "the page has no table of files");
    for path in paths {
        let exists = ["", "core/src"].iter().any(|base| root().join(base).join(path).exists());
        assert!(exists, "ARCHITECTURE.md lists {path}, which does not exist");
    }
}

/// The last column of its tables names simulator checks, test functions and files.
#[test]
fn every_guarantee_names_checks_and_tests_that_exist() {
    let sources = [texts("sim/src", "rs"), texts("tests", "rs")].concat();
    let page = read("docs/guarantees.md");
    let cells = page.lines().filter_map(|line| line.strip_suffix('|')?.rsplit('|').next());
    let names: Vec<&str> = cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).collect();
    assert!(!names.is_empty(), "the page has no table of checks");
    for name in names {
        let (check, test) = (format!("\"{name}\""), format!("fn {name}("));
        let defined = sources.iter().any(|(_, code)| code.contains(&check) || code.contains(&test));
        assert!(defined || root().join(name).exists(), "{name} is no check, test or file");
    }
}
