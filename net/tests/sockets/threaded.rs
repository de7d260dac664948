//! What must hold although connections are spread over network threads.

use crate::world::{Broker, Echo, Mode, echo, expect, file_part, frame, memory_part, pattern};
use bytes::Bytes;
use sordini_core::seam::{CloseReason, ConnId};
use sordini_net::{Exit, NetError, Options, ReadReply};
use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::sync::mpsc::channel;
use std::thread;
use std::time::Duration;

/// More than the kernels of both ends hold.
const FLOOD_BYTES: usize = 48 << 20;

#[test]
fn pipelined_frames_of_many_connections_keep_their_order() {
    let broker = Broker::start(Mode::Threaded.options());
    thread::scope(|scope| {
        for client in 0..12 {
            let lens = [3, 900, 20_000, 17, 70_000, 4096, 300_000].into_iter().cycle().skip(client);
            let frames =
                lens.zip(0..50).map(|(len, n)| frame(&pattern(len, n << 8 | client as u64)));
            let sent = Bytes::from(frames.collect::<Vec<_>>().concat());
            let (mut writer, want) = (broker.connect(), sent.clone());
            let mut reader = writer.try_clone().unwrap();
            scope.spawn(move || writer.write_all(&sent).unwrap());
            scope.spawn(move || expect(&mut reader, &want));
        }
    });
    broker.wait("all to be closed", |seen| seen.closed.len() == 12);
    let mut ids: Vec<u64> = broker.seen.lock().unwrap().closed.iter().map(|(id, _)| id.0).collect();
    ids.sort_unstable();
    assert_eq!(ids, Vec::from_iter(1..=12));
}

/// Writes until the socket has taken nothing for a while; returns how much it took.
fn write_until_blocked(stream: &mut TcpStream, bytes: &[u8]) -> usize {
    stream.set_write_timeout(Some(Duration::from_millis(200))).unwrap();
    let mut written = 0;
    loop {
        assert!(written < bytes.len(), "the broker has read everything");
        match stream.write(&bytes[written..]) {
            Ok(more) => written += more,
            Err(error) if error.kind() == ErrorKind::WouldBlock => break,
            Err(error) => panic!("{error}"),
        }
    }
    stream.set_write_timeout(None).unwrap();
    written
}

/// A machine that never stops reading by itself.
fn insatiable() -> Broker {
    let mut machine = Echo::new();
    machine.unsent_max = u64::MAX;
    Broker::with(machine, Mode::Threaded.options(), |_, _, _| panic!("no files here"))
}

#[test]
fn little_arrives_after_reading_was_stopped_and_nothing_is_lost() {
    // One shared buffer between short frames, and the read-ahead within a long one.
    for (len, late_max) in [(4092, 64 << 10), (FLOOD_BYTES, 512 << 10)] {
        let broker = insatiable();
        let sent = frame(&vec![7; len]).repeat(FLOOD_BYTES / len);
        let (mut flooder, mut other) = (broker.connect(), broker.connect());
        echo(&mut other, b"both are open");
        echo(&mut flooder, b"both are open");
        // The machine stalls on this lock, so the pause finds the flood in full flow.
        let stall = broker.seen.lock().unwrap();
        let mut written = write_until_blocked(&mut flooder, &sent);
        other.write_all(&frame(b"pause")).unwrap();
        drop(stall);
        expect(&mut other, &frame(b"pause"));
        written += write_until_blocked(&mut flooder, &sent[written..]);
        let late = broker.seen.lock().unwrap().late;
        assert!(late <= late_max, "{late} bytes came after ReadOff");
        echo(&mut other, b"resume");
        flooder.write_all(&sent[written..]).unwrap();
        expect(&mut flooder, &sent);
    }
}

#[test]
fn a_stalled_machine_stops_reading_but_not_writing() {
    let mut machine = Echo::new();
    let response = vec![9; FLOOD_BYTES];
    machine.file = vec![memory_part(&response)];
    let broker = Broker::with(machine, Mode::Threaded.options(), |_, _, _| panic!("no files here"));
    let (mut reader, mut flooder) = (broker.connect(), broker.connect());
    echo(&mut flooder, b"open");
    reader.write_all(&frame(b"f")).unwrap();
    expect(&mut reader, &response[..1]);
    let _stall = broker.seen.lock().unwrap();
    write_until_blocked(&mut flooder, &frame(&[7; 4092]).repeat(FLOOD_BYTES / 4096));
    expect(&mut reader, &response[1..]);
}

#[test]
fn file_bytes_are_bounded_across_threads() {
    let mut machine = Echo::new();
    machine.file = vec![file_part(0, 200_000)];
    let (asked, reads) = channel();
    let options =
        Options { file_chunk_bytes: 200_000, file_bytes_max: 200_000, ..Mode::Threaded.options() };
    let broker = Broker::with(machine, options, move |_, len, reply: ReadReply| {
        asked.send((len, reply)).unwrap();
    });
    let ask = || {
        let mut stream = broker.connect();
        stream.write_all(&frame(b"f")).unwrap();
        let (len, reply) = reads.recv_timeout(Duration::from_secs(20)).unwrap();
        (len, reply, stream)
    };
    let (first, second) = (ask(), ask());
    assert_eq!((first.0, second.0), (200_000, 64 << 10));
    drop((first, second));
    broker.wait("both to be closed", |seen| seen.closed.len() == 2);
    assert_eq!(ask().0, 200_000, "their share is free again");
}

#[test]
fn the_idle_timeout_spares_a_connection_that_is_owed_a_response() {
    let broker = Broker::start(Options {
        idle_max: Some(Duration::from_millis(300)),
        ..Mode::Threaded.options()
    });
    // If this thread stalls, the connection is closed as idle before it has asked.
    let ask = |_| {
        let mut stream = broker.connect();
        stream.write_all(&[frame(b"wait"), frame(b"")].concat()).ok()?;
        stream.read_exact(&mut [0; 4]).ok().map(|()| stream)
    };
    let mut owed = (0..20).find_map(ask).expect("a connection");
    for _ in 0..2 {
        assert_eq!(broker.connect().read(&mut [0; 1]).unwrap(), 0, "a silent one is closed");
    }
    echo(&mut owed, b"still open");
}

/// A broker with a long response queued on each of its threads, the connections, and the response
/// without its first byte, which has been read.
fn with_queued_responses() -> (Broker, Vec<TcpStream>, Vec<u8>) {
    let mut machine = Echo::new();
    let mut response = pattern(1 << 20, 1).repeat(FLOOD_BYTES >> 20);
    machine.file = vec![memory_part(&response)];
    let options = Options { linger: Duration::from_secs(60), ..Mode::Threaded.options() };
    let broker = Broker::with(machine, options, |_, _, _| panic!("no files here"));
    let mut streams: Vec<_> = (0..3).map(|_| broker.connect()).collect();
    for stream in &mut streams {
        stream.write_all(&frame(b"f")).unwrap();
        expect(stream, &response[..1]);
    }
    (broker, streams, response.split_off(1))
}

#[test]
fn a_shutdown_waits_for_the_queues_of_all_threads() {
    let (mut broker, streams, response) = with_queued_responses();
    broker.waker.shutdown();
    for mut stream in streams {
        expect(&mut stream, &response);
        assert_eq!(stream.read(&mut [0; 1]).unwrap(), 0);
    }
    assert_eq!(broker.join().unwrap(), Exit::Drained);
}

#[test]
fn a_fatal_fact_drops_the_queues_of_all_threads() {
    let (mut broker, streams, response) = with_queued_responses();
    broker.connect().write_all(&frame(b"fatal")).unwrap();
    assert!(matches!(broker.join(), Err(NetError::Fatal(_))));
    for mut stream in streams {
        let mut got = Vec::new();
        stream.read_to_end(&mut got).expect("it is closed");
        assert!(got.len() < response.len() && response.starts_with(&got), "{} bytes", got.len());
    }
}

#[test]
fn a_panic_on_a_network_thread_ends_the_loop_with_an_error() {
    /// File bytes that panic on the thread that has written them.
    struct Faulty;
    impl AsRef<[u8]> for Faulty {
        fn as_ref(&self) -> &[u8] {
            b"x"
        }
    }
    impl Drop for Faulty {
        fn drop(&mut self) {
            panic!("a planted bug");
        }
    }
    let mut machine = Echo::new();
    machine.file = vec![file_part(0, 1)];
    let mut broker = Broker::with(machine, Mode::Threaded.options(), |_, _, reply: ReadReply| {
        reply(Ok(Bytes::from_owner(Faulty)));
    });
    let (mut stream, mut other) = (broker.connect(), broker.connect());
    echo(&mut other, b"on another thread");
    stream.write_all(&frame(b"f")).unwrap();
    let error = broker.join().unwrap_err();
    assert_eq!(error.to_string(), "the thread network-1 panicked: a planted bug");
    assert_eq!(other.read(&mut [0; 1]).unwrap(), 0, "the other threads have ended too");
}

#[test]
fn a_connection_that_is_not_read_from_is_not_evicted_for_its_silence() {
    let broker =
        Broker::start(Options { unfinished_bytes_max: 1 << 20, ..Mode::Threaded.options() });
    let sent = frame(&pattern(900_000, 1));
    let (mut paused, mut other) = (broker.connect(), broker.connect());
    paused.write_all(&sent[..700_000]).unwrap();
    broker.wait("the first part", |seen| seen.bytes == 700_000);
    echo(&mut other, b"pause");
    // Once this is answered, the pause has reached the first connection's thread.
    let mut later: Vec<_> = (0..2).map(|_| broker.connect()).collect();
    echo(&mut later[1], b"on the same thread");
    later[1].write_all(&sent[..700_000]).ok();
    broker.wait("an eviction", |seen| !seen.closed.is_empty());
    let closed = broker.seen.lock().unwrap().closed.clone();
    assert!(matches!(closed[..], [(ConnId(4), CloseReason::Refused(_))]), "{closed:?}");
    echo(&mut other, b"resume");
    paused.write_all(&sent[700_000..]).unwrap();
    expect(&mut paused, &sent);
}
