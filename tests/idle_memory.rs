//! A broker returns the memory of a load that is over.

use crate::process::until;
use crate::shell::{Shell, scratch};

#[test]
fn an_idle_broker_returns_the_memory_of_its_cache() {
    let dir = scratch();
    let shell = Shell::new(dir.path());
    shell.ok("topic create load --partitions 4");
    let before = shell.broker.resident_kib();
    let grown_mib = || shell.broker.resident_kib().saturating_sub(before) >> 10;
    until("a full cache", || {
        shell.ok("bench large --topic load --seconds 0.5 --warm-up 0.05");
        grown_mib() > 150
    });
    // The cache would also expire, after 30 s.
    shell.ok("topic delete load");
    until("the memory's release", || grown_mib() < 75);
}
