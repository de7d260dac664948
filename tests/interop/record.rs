//! Recordings of a broker that is killed under third-party clients replay exactly.

use crate::broker::Broker;
use crate::process::{DEADLINE, spawn};
use crate::recordings::{all_replay, lives};
use crate::wire::Wire;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

#[test]
fn real_clients_live_through_kills_and_every_life_is_replayed_turn_by_turn() {
    let python = crate::clients::python();
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let (data, life) = (scratch.path().join("data"), scratch.path().join("life"));
    let args = ["--record", life.to_str().expect("text"), "--set", "num.partitions=3"];
    let (lives, lasts) = lives(2000);
    let mut broker = Broker::start(&data, &args);
    let addr = broker.addr.to_string();
    Wire::connect(broker.addr, DEADLINE).expect("a connection").create("life").expect("created");
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/clients/life.py");
    let seconds = (lasts * lives as u32).as_secs_f64().to_string();
    let clients = spawn(Command::new(python).arg(script).args([&addr, &seconds]));
    for n in 1..lives {
        kcat(&addr, lasts);
        broker.kill();
        broker = Broker::start_at(&addr, &data, &args);
        println!("life {n} begins");
    }
    kcat(&addr, lasts);
    let out = clients.wait_with_output().expect("the clients end");
    print!("{}", String::from_utf8_lossy(&out.stdout));
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stdout));
    broker.stop();
    all_replay(scratch.path(), lives);
}

/// Lets kcat write and read again and again for a while.
fn kcat(addr: &str, lasts: Duration) {
    let until = Instant::now() + lasts;
    while Instant::now() < until {
        let said = format!(
            "echo hello | timeout 60 kcat -b {addr} -P -t kcat && timeout 60 kcat -b {addr} -C -t kcat -e -q"
        );
        let out = Command::new("bash").args(["-c", &said]).output().expect("bash runs");
        let said = String::from_utf8_lossy(&out.stdout);
        assert!(said.contains("hello"), "{said}{}", String::from_utf8_lossy(&out.stderr));
        std::thread::sleep(Duration::from_millis(300));
    }
}
