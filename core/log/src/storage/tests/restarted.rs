//! Logs that are emptied and go on elsewhere, with what their records amounted to.

use super::*;

/// More than fits one frame.
fn state() -> Bytes {
    (0..40_000_u32).map(|n| n as u8).collect()
}

/// A log from 0 to 20 is emptied and goes on at `start`.
fn live(rig: &mut Rig, start: Offset) {
    let log = rig.create("orders-0", 1);
    (0..10).for_each(|_| _ = rig.append(log, 2, 700));
    rig.run();
    rig.wait(20);
    rig.storage.restart(log, start, Epoch(1), &state());
    (0..3).for_each(|_| _ = rig.append(log, 2, 700));
    rig.run();
    rig.wait(20);
}

#[test]
fn a_crash_leaves_the_log_as_it_was_or_with_its_state() {
    for start in [Offset(13), Offset(20), Offset(30)] {
        let mut whole = Rig::new();
        whole.boot();
        whole.run();
        let before = whole.done;
        live(&mut whole, start);
        for fuel in before..=whole.done {
            let mut rig = Rig::new();
            rig.fuel = fuel;
            rig.boot();
            rig.run();
            live(&mut rig, start);
            let mut disk = rig.disk;
            disk.lose_power();
            let mut again = Rig::booted(disk);
            let story = format!("restart at {start}, dead after {fuel} of {}", whole.done);
            let recovered = again.recovered().expect("recovered");
            let given = recovered.replay.iter().find_map(|replay| match &replay.what {
                Replayed::Restart { state, .. } => Some(state.clone()),
                _ => None,
            });
            let Some(log) = recovered.logs.first().map(|log| log.dir.log) else { continue };
            let (from, to) = (again.storage.start(log), again.storage.end(log));
            match given {
                Some(given) => {
                    assert!(given == state(), "{story}");
                    assert!(from == start && to <= Offset(start.0 + 6), "{story}: {from}..{to}");
                }
                None => assert!(from == Offset(0) && to <= Offset(20), "{story}: {from}..{to}"),
            }
            assert_eq!(again.read_all(log), expected(from.0, to.0, 700), "{story}");
            again.wait(50);
            again.checkpoint();
            again.run();
            assert_eq!(again.read_all(log), expected(from.0, to.0, 700), "{story}, later");
        }
    }
}

#[test]
fn a_truncation_below_the_cache_counts_no_bytes_that_were_never_written() {
    let mut rig = Rig::booted(Mem::default());
    let log = rig.create("orders-0", 1);
    (0..2).for_each(|_| _ = rig.append(log, 2, 10));
    rig.run();
    rig.checkpoint();
    rig.run();
    let mut rig = Rig::booted(rig.disk);
    let written = rig.storage.size(log);
    rig.append(log, 2, 10);
    rig.storage.truncate(log, Offset(2));
    assert_eq!(rig.storage.size(log), written);
}

#[test]
fn a_truncation_inside_a_batch_loses_that_batch_and_no_more() {
    let mut rig = Rig::booted(Mem::default());
    let log = rig.create("orders-0", 1);
    (0..3).for_each(|_| _ = rig.append(log, 4, 10));
    rig.run();
    rig.wait(20);
    rig.storage.truncate(log, Offset(6));
    rig.append(log, 2, 10);
    rig.run();
    // From the journal first, then from a checkpoint.
    for _ in 0..2 {
        rig = Rig::on(rig.disk);
        rig.fuel = 1000;
        rig.boot();
        rig.run();
        rig.wait(50);
        rig.checkpoint();
        rig.run();
        assert!(rig.done < 1000, "the segment writer never ends");
        let lost: Vec<_> = rig.storage.faulty(log).iter().map(|s| (s.from.0, s.to.0)).collect();
        assert_eq!(lost, [(4, 6)]);
        for (from, next) in [(0, 4), (6, 8)] {
            assert_eq!(rig.read(log, Offset(from), 4096).map(|read| read.1), Some(Offset(next)));
        }
    }
}
