//! The watchdog ends a process that loops within an event, and none that merely waits.

#![allow(clippy::disallowed_methods)] // the test runs itself in a second process

use sordini_sim::heap::MS;
use sordini_sim::watchdog::{beat, watch};
use std::process::Command;
use std::time::Duration;

const CHILD: &str = "SORDINI_WATCHDOG_CHILD";

#[test]
fn a_loop_fails_with_its_seed() {
    if std::env::var_os(CHILD).is_some() {
        // Without a watchdog, the test fails instead of hanging.
        std::thread::spawn(|| {
            std::thread::sleep(Duration::from_secs(300));
            std::process::exit(2)
        });
        let _watched = watch("loop.toml", Some(7));
        beat(MS);
        // Longer than the limit, as when other processes have the CPU.
        std::thread::sleep(Duration::from_secs(2));
        beat(5 * MS);
        loop {
            std::hint::spin_loop();
        }
    }
    let out = Command::new(std::env::current_exe().expect("this binary"))
        .args(["--exact", "watchdog::a_loop_fails_with_its_seed"])
        .envs([(CHILD, "1"), ("SORDINI_HANG_SECONDS", "1")])
        .output()
        .expect("it starts");
    let said = String::from_utf8_lossy(&out.stderr);
    assert_eq!(out.status.code(), Some(1), "{said}");
    assert!(said.contains("loop.toml, seed 7 at 5 ms: no_hang: event 2 "), "{said}");
}
