//! A group continues at its true position, waits, or is named.

use super::{has, pair};
use crate::metrics::{HTTP, page};
use crate::process::until;
use crate::shell::{Shell, scratch};

const QUICK: [&str; 2] = ["--set", "mirror.refresh.interval.ms=1000"];

fn await_offset(shell: &Shell, group: &str, offset: i64) {
    until("the offset", || {
        shell.ok("group list").contains(group) && shell.offset_of(group) == offset
    });
}

#[test]
fn a_group_that_moves_to_a_paused_copy_gets_its_offsets() {
    let dir = scratch();
    let (old, new) = pair(dir.path(), [&[], &[]]);
    new.ok("mirror pause old");
    old.ok("consume orders --group billing --count 4");
    assert_eq!(new.ok("consume orders --group billing").lines().count(), 6);
}

#[test]
fn a_deleted_group_loses_its_offsets_and_one_that_went_back_is_named() {
    let dir = scratch();
    let (old, new) = pair(dir.path(), [&[], &[&QUICK[..], &HTTP].concat()]);
    old.ok("consume orders --group retired --count 4");
    await_offset(&new, "retired", 4);
    old.ok("group delete retired");
    await_offset(&new, "retired", 0);

    new.ok("consume orders --group billing --count 1");
    old.ok("consume orders --group billing");
    has(&new.lacking("mirror stop old --yes"), &["group billing: it has committed here"]);
    until("the metric", || page(&new.broker).contains("missing_groups{mirror=\"old\"} 1"));
    new.ok("group delete billing");
    await_offset(&new, "billing", 10);
    until("the success", || new.run("mirror stop old", "").status.success());
}

#[test]
fn a_group_that_stayed_keeps_its_offsets_after_a_reversal() {
    // The first is reversed to as Kafka is.
    for options in [&["--set", "feature.level.max=3"], &QUICK] {
        let dir = scratch();
        let (old, new) = pair(dir.path(), [options, &QUICK]);
        old.ok("consume orders --group nightly --count 2");
        await_offset(&new, "nightly", 2);
        new.ok("mirror pause old");
        has(&new.ok("mirror stop old --force --yes"), &["1 group (nightly) may continue after"]);
        old.ok("consume orders --group nightly");
        new.ok("mirror reverse old --yes");
        if options == &QUICK {
            until("the note", || old.ok("mirror describe").contains("nightly: it keeps its own"));
        }
        assert_eq!(old.offset_of("nightly"), 10);
    }
}
