//! Scenarios that people write: what is read, and what is said of mistakes.

use super::{Scenario, draw};

const GOOD: &str = r#"
title = "good"
span = "10s"
topic = { name = "orders", partitions = 3 }
[storage]
size = "tiny"
[[load]]
kind = "produce"
rate = "50/s"
[[fault]]
kind = "power_loss"
when = "1s..9s"
times = 2
[[check]]
kind = "converged"
within = "5s"
"#;

#[track_caller]
fn mistake(from: &str, to: &str, expected: &str) {
    let text = GOOD.replace(from, to);
    assert_ne!(text, GOOD);
    let error = Scenario::parse("x.toml", &text).expect_err("a mistake").to_string();
    assert_eq!(error, expected);
}

#[test]
fn a_good_one_is_read() {
    let scenario = Scenario::parse("x.toml", GOOD).expect("good");
    assert_eq!(scenario.topics, [("orders".to_owned(), 3)]);
    assert_eq!((scenario.loads.len(), scenario.faults[0].times), (1, 2));
    assert_eq!(scenario.checks.converged_within, 5_000_000_000);
}

#[test]
fn mistakes_are_named_with_file_line_and_what_was_expected() {
    mistake(
        "rate = \"50/s\"",
        "rate = \"fast\"",
        "x.toml:9: rate: expected a rate such as \"50/s\" or \"3/m\", at most \"1000000/s\"; got \"fast\"",
    );
    mistake(
        "times = 2",
        "tines = 2",
        "x.toml:13: fault: unknown key tines; valid keys: kind, where, while, anyway, when, stream, on, mend, times, torn",
    );
    mistake(
        "rate = \"50/s\"",
        "rate = \"99999999999/s\"",
        "x.toml:9: rate: expected a rate such as \"50/s\" or \"3/m\", at most \"1000000/s\"; got \"99999999999/s\"",
    );
    mistake(
        "size = \"tiny\"",
        "journal_file_bytes = 0x10",
        "x.toml:6: journal_file_bytes: expected a number from 8192 to 2147483647; got 0x10",
    );
    mistake("size = \"tiny\"", "size = \"huge\"", {
        "x.toml:6: size: expected one of tiny, small, default; got huge"
    });
    mistake(
        "when = \"1s..9s\"",
        "when = \"9s..1s\"",
        "x.toml:12: when: expected times such as \"5s..40s\", or one time; got \"9s..1s\"",
    );
}

#[test]
fn an_unknown_kind_is_told_which_there_are() {
    let text = GOOD.replace("power_loss", "earthquake");
    let error = Scenario::parse("x.toml", &text).expect_err("a mistake").to_string();
    assert!(error.starts_with("x.toml:11: kind: expected one of "), "{error}");
    assert!(error.contains("power_loss") && error.ends_with("got earthquake"), "{error}");
}

#[test]
fn what_is_no_toml_is_refused_where_it_breaks() {
    let error = Scenario::parse("x.toml", "title = \"a\"\nspan = = 3\n").expect_err("broken");
    assert_eq!((error.file.as_str(), error.line), ("x.toml", 2));
}

#[test]
fn every_seed_of_the_swarm_draws_a_scenario_that_can_be_read() {
    let drawn: Vec<Scenario> = (0..300).map(draw).collect();
    assert!(drawn.iter().all(|s| !s.faults.is_empty() && !s.loads.is_empty()));
}

#[test]
fn clusters_draw_every_load_fault_and_replication_factor() {
    let drawn: Vec<Scenario> = (0..3000).map(draw).filter(|scenario| scenario.cluster).collect();
    assert!((1000..2300).contains(&drawn.len()), "plain seeds draw both topologies");
    let loads = crate::load::LOADS.iter().map(|row| row.name);
    for name in loads.chain(crate::fault::FAULTS.iter().map(|row| row.name)) {
        let line = format!("kind = \"{name}\"");
        assert!(drawn.iter().any(|scenario| scenario.text.contains(&line)), "{name}");
    }
    assert!((1..=5).all(|factor| drawn.iter().any(|scenario| scenario.replicas == factor)));
    assert!((1..=5).all(|count| drawn.iter().any(|scenario| scenario.founders == count)));
}

#[test]
fn a_fault_cannot_name_a_node_that_does_not_exist() {
    mistake(
        "times = 2",
        "where = \"node 1\"",
        "x.toml:13: fault: where: expected a node below 1; got node 1",
    );
}

#[test]
fn broker_keys_may_be_dotted_or_quoted_but_not_both() {
    let with = |keys: &str| Scenario::parse("x.toml", &format!("{GOOD}[broker]\n{keys}"));
    let dotted = with("fetch.max.bytes = 2048\nfetch.purgatory.purge.interval.requests = 5");
    assert_eq!(dotted.expect("dotted").broker.given["fetch.max.bytes"], "2048");
    let twice = with("fetch.max.bytes = 2048\n\"fetch.max.bytes\" = 4096").expect_err("twice");
    assert_eq!(twice.what, "fetch.max.bytes is set twice");
    let wrong = with("num.partitions = 2\nfetch.max.bytes = \"many\"").expect_err("no number");
    assert_eq!(wrong.line, GOOD.lines().count() + 3, "{wrong}");
}

#[test]
fn several_nodes_warn_unless_the_scenario_says_whether_they_are_a_cluster() {
    let warnings =
        |head: &str| Scenario::parse("x.toml", &format!("{head}{GOOD}")).unwrap().warnings;
    let warned = warnings("nodes = 3")[0].to_string();
    assert!(warned.starts_with("x.toml:1: ") && warned.contains("cluster = true"), "{warned}");
    for head in ["", "nodes = 3\ncluster = true", "nodes = 3\ncluster = false"] {
        assert_eq!(warnings(head), [], "{head}");
    }
}

#[test]
fn listed_parameters_are_the_keys_and_defaults_that_are_read() {
    use crate::{fault, load};
    let faults = fault::FAULTS.iter().map(|row| ("fault", row.name, fault::COMMON, row.parameters));
    let loads = load::LOADS.iter().map(|row| ("load", row.name, load::COMMON, row.parameters));
    for (table, kind, common, own) in faults.chain(loads) {
        // These two values unlock further keys.
        let given = if kind == "peer_link" { "effect = 'slow'\nshape = 'pair'\n" } else { "" };
        let read = |keys: &str| {
            let text = format!("title = 'x'\n[[{table}]]\nkind = '{kind}'\n{keys}");
            Scenario::parse("x.toml", &text).map(|s| format!("{:?} {:?}", s.faults, s.loads))
        };
        let refused = read(&format!("{given}unknown = 1")).expect_err("an unknown key").what;
        let mut valid: Vec<&str> = refused.rsplit(": ").next().unwrap().split(", ").collect();
        // It always damages the journal, and accepts `role` only because it shares its reader.
        valid.retain(|key| *key != "kind" && (kind, *key) != ("stale_lap", "role"));
        let mut listed: Vec<&str> = common.iter().chain(own).map(|(name, ..)| *name).collect();
        valid.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, valid, "{kind}");
        for (name, default, _) in common.iter().chain(own).filter(|row| !row.1.is_empty()) {
            let given = if given.contains(&format!("{name} =")) { "" } else { given };
            assert_eq!(read(&format!("{given}{name} = {default}")), read(given), "{kind}: {name}");
        }
    }
}

#[test]
fn the_first_example_of_the_readme_is_a_cluster_of_three() {
    let readme = include_str!("../../../scenarios/README.md");
    let example = readme.split("```").nth(1).and_then(|block| block.strip_prefix("toml"));
    let scenario = Scenario::parse("README.md", example.expect("TOML")).expect("a scenario");
    assert!(scenario.cluster && scenario.nodes == 3 && scenario.warnings.is_empty());
}
