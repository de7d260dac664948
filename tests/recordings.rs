//! Replays what `sordini serve --record` wrote.

use std::path::Path;
use std::process::{Command, Output};
use std::time::Duration;

pub fn replay(recording: &Path, options: &[&str]) -> Output {
    let mut program = Command::new(env!("CARGO_BIN_EXE_sordini"));
    let program = program.args(["sim", "replay"]).arg(recording).args(options);
    program.output().expect("the program runs")
}

/// Replays a recording, which must do as it did; how many turns it had.
pub fn replays(recording: &Path) -> u64 {
    let out = replay(recording, &[]);
    let said = String::from_utf8_lossy(&out.stdout).into_owned();
    assert!(out.status.success(), "{said}{}", String::from_utf8_lossy(&out.stderr));
    said.split(' ').next().and_then(|n| n.parse().ok()).unwrap_or_else(|| panic!("{said}"))
}

/// How many lives, and how long each.
pub fn lives(default_ms: u64) -> (u64, Duration) {
    let number = |name, default| {
        std::env::var(name).map_or(default, |n| n.parse().expect("a number in the environment"))
    };
    let lasts = Duration::from_millis(number("SORDINI_RECORD_MS", default_ms));
    (number("SORDINI_RECORD_LIVES", 3), lasts)
}

/// Replays the recordings of all lives.
pub fn all_replay(dir: &Path, lives: u64) {
    let mut turns = 0;
    for n in 0..lives {
        let file = if n == 0 { "life".to_owned() } else { format!("life.{n}") };
        turns += replays(&dir.join(file));
    }
    println!("{lives} lives, {turns} turns, each as it was");
    assert!(turns > 100, "{turns}");
}
