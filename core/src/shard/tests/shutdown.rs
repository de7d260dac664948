//! An orderly shutdown.

use super::*;
use crate::shard::UNREAD_MS_MAX;

#[test]
fn a_shutdown_ends_though_a_client_never_pauses() {
    let mut rig = Rig::new();
    rig.create("orders", &[]);
    // The rig does not report what was sent on its own connection.
    rig.turn(Event::Closed { conn: CONN, why: CloseReason::Shutdown });
    let conn = ConnId(9);
    rig.turn(opened(conn));
    let (mut out, mut events) = (Outbox::default(), Vec::new());
    for sequence in 0..200 {
        let request = produce("orders", batch(Codec::None, sequence, b"value"));
        events.push(Event::Bytes { conn, bytes: frame(&request, PRODUCE) });
        events.extend((sequence == 5).then_some(Event::Shutdown));
        // Each request arrives before the disk completes the write of the one before.
        events.drain(..).rev().for_each(|event| rig.shard.step(rig.now, event, &mut out));
        rig.shard.flush(rig.now, &mut out);
        for DiskOp { kind, done } in out.disk.drain(..) {
            events.insert(0, Event::Disk(Completion { done, result: rig.files.run(&kind) }));
        }
        for op in out.net.drain(..) {
            if let NetOp::Send { conn, body } = op {
                events.push(Event::Sent { conn, bytes: body.len() });
            }
        }
    }
    assert!(out.facts.contains(&Fact::Drained));
    assert!(rig.shard.node.partitions().values().all(|partition| partition.end().0 < 50));
}

#[test]
fn a_shutdown_ends_though_a_client_does_not_read() {
    let mut rig = Rig::new();
    // The rig never reports the response as sent.
    rig.create("orders", &[]);
    rig.turn(Event::Shutdown);
    assert!(rig.closed.is_empty());
    while rig.closed.is_empty() {
        rig.now.mono = rig.shard.deadline().expect("the wait has a deadline");
        assert!(rig.now.mono <= Mono(0).after_ms(UNREAD_MS_MAX));
        rig.turn(Event::Tick);
    }
}
