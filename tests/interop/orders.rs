//! A quick part of the campaign of `examples/orders`; `.ci/nightly` runs all of it.

use crate::clients::python;
use crate::shell::root;
use std::process::Command;

#[test]
fn exploration_finds_a_bug_of_the_order_service_and_passes_the_correct_version() {
    let output = tempfile::tempdir().expect("a scratch directory");
    let mut campaign = Command::new(python());
    campaign.arg(root().join("examples/orders/campaign.py")).arg("--output").arg(output.path());
    campaign.args(["--bugs", "no-idempotence", "--seeds", "3"]);
    campaign.env("SORDINI_BINARY", env!("CARGO_BIN_EXE_sordini"));
    let done = campaign.env("PYTHONDONTWRITEBYTECODE", "1").output().expect("Python starts");
    let read = |name: &str| std::fs::read_to_string(output.path().join(name)).unwrap_or_default();
    let (found, correct) = (read("no-idempotence.log"), read("correct-1.log"));
    let printed = String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned();
    assert!(done.status.success(), "{printed}\n{found}\n{correct}");
    assert!(found.contains("billed twice") && found.contains("write is stored"), "{found}");
}
