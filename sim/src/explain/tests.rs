//! The page holds the run, and nothing in the run can break out of it.

use super::{Kind, html, quoted};
use crate::failure::Failure;
use crate::run::{Watch, run};
use crate::scenario::Scenario;
use std::sync::Arc;

const TEXT: &str = r#"
    title = "power fails </script> twice"
    span = "2s"
    [[load]]
    kind = "produce"
    [[fault]]
    kind = "power_loss"
    times = 2
"#;

#[test]
fn a_page_has_the_lanes_the_lines_and_the_failure_of_its_run_and_asks_nobody() {
    let scenario = Arc::new(Scenario::parse("test", TEXT).expect("a scenario"));
    let outcome = run(&scenario, 3, Watch { story: true, ..Watch::default() });
    let failure = Failure::new("acked_durability", "record 0/1 \"is\" gone");
    let page = html(&scenario, 3, &outcome.story, Some(&failure));
    assert!(page.contains(r#""lanes":["world","client 0","node 0"]"#));
    assert!(page.contains(r#""span":2000000000,"workloads":["produce"],"faults":{"power_loss":""#));
    for word in ["FAULT power_loss", "power loss", "sends Produce", "-> done", "record 0/1 is at"] {
        assert!(page.contains(word), "{word}");
    }
    assert!(page.contains(r#""what":"record 0/1 \"is\" gone""#));
    assert_eq!(page.matches("</script>").count(), 2, "data end no script");
    for address in ["http:", "https:", "src=", "href="] {
        assert!(!page.contains(address), "{address}");
    }
}

#[test]
fn lanes_of_a_cluster_have_who_leads_each_log_and_how_far_it_is_committed() {
    let (calm, _) = TEXT.split_once("[[fault]]").expect("it has one");
    let text = calm.replace("span", "nodes = 3\ncluster = true\nspan");
    let scenario = Arc::new(Scenario::parse("test", &text).expect("a scenario"));
    let until = Some(1_500_000_000);
    let outcome = run(&scenario, 3, Watch { story: true, until, ..Watch::default() });
    let page = html(&scenario, 3, &outcome.story, outcome.failure.as_ref());
    assert!(page.contains(r#""logs":["__"#));
    for word in ["leads t-0 in epoch 0 from offset 0", "follows node 1 in t-0, epoch 0"] {
        assert!(page.contains(word), "{word}");
    }
    for word in [
        "high watermark of t-0 is",
        "to the leader of t-",
        "Success; record",
        "is at offset 0 of t-",
    ] {
        assert!(page.contains(word), "{word}");
    }
    let debug =
        outcome.story.iter().find(|line| line.text.contains('{') || line.text.contains("Id("));
    assert_eq!(debug, None, "no line is a debug struct");
    let way = outcome.story.iter().filter(|line| matches!(line.kind, Kind::Extent(_)));
    assert!(way.count() > 10, "the high watermark has a way");
}

#[test]
fn text_is_quoted_for_a_script() {
    assert_eq!(quoted("a\"b\\c\n<\u{1}é"), "\"a\\\"b\\\\c\\n\\u003c\\u0001é\"");
}
