//! Each node's version shows in `sordini cluster`, the console and the metrics.

use crate::http;
use crate::metrics::{HTTP, page, shown};
use crate::nodes::{Layout, together};
use crate::process::until;
use crate::shell::{scratch, sordini, text};
use serde_json::{Value, json};

const VERSION: &str = env!("CARGO_PKG_VERSION");

fn versions(body: &str, list: &str) -> Value {
    let body: Value = serde_json::from_str(body).unwrap_or_default();
    body[list].as_array().into_iter().flatten().map(|node| node["version"].clone()).collect()
}

#[test]
fn nodes_that_are_up_report_their_version() {
    let (dir, layout) = (scratch(), Layout::new(3));
    let [first, _second, third] = together([1, 2, 3], |id| layout.start(id, dir.path(), &HTTP));
    let run = |words: &str| {
        let line = format!("{words} --broker {}", first.addr);
        text(&sordini(line.split(' '), "").stdout)
    };
    assert!(page(&first).contains(&format!("\nsordini_build_info{{version=\"{VERSION}\"}} 1\n")));
    until("the column of versions", || run("cluster --versions").matches(VERSION).count() == 3);
    let piped = run("cluster");
    assert!(piped.contains("controls") && !piped.contains(VERSION), "{piped}");

    third.kill();
    let expected = json!([VERSION, VERSION, null]);
    until("the versions in JSON", || versions(&run("cluster --json"), "nodes") == expected);
    until("the versions in the console", || {
        versions(&http::ask(shown(&first), "GET /console/cluster", "", "").1, "brokers") == expected
    });
}
