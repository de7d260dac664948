//! The loop over real sockets.

use crate::world::{Broker, Echo, Mode, echo, expect, frame, pattern};
use socket2::SockRef;
use sordini_core::seam::{CloseReason, ConnId, ListenerId, Mono};
use sordini_net::{Exit, Listeners, NetError, Options};
use std::io::{ErrorKind, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

fn frames_of_all_lengths_come_back_whole_in_pieces_of_any_size(mode: Mode) {
    let broker = Broker::start(mode.options());
    let mut stream = broker.connect();
    for len in [0, 1, 100, 4096, 65_531, 65_532, 65_533, 300_000, 1 << 20, 5 << 20] {
        let payload = pattern(len, len as u64);
        let sent = frame(&payload);
        let piece = [1, 3, 777, 4096, 65_536, 1 << 20][len % 6].max(sent.len() / 2000 + 1);
        let mut back = stream.try_clone().unwrap();
        let want = sent.clone();
        let reader = std::thread::spawn(move || expect(&mut back, &want));
        for piece in sent.chunks(piece) {
            stream.write_all(piece).unwrap();
        }
        reader.join().unwrap();
    }
    assert_eq!(broker.stop().unwrap(), Exit::Drained);
}

fn large_frames_arrive_in_one_allocation(mode: Mode) {
    let copied = || {
        let broker = Broker::start(mode.options());
        let mut stream = broker.connect();
        for seed in 0..20 {
            echo(&mut stream, &pattern((1 << 20) + 77 * seed as usize, seed));
        }
        let seen = broker.seen.lock().unwrap();
        assert_eq!(seen.large, 20);
        assert!(seen.piece_max <= 256 << 10, "one read took {} bytes", seen.piece_max);
        seen.copied
    };
    // A frame whose first read is short is copied by design, and the scheduler decides that.
    assert!((0..10).any(|_| copied() <= 2), "frames keep coming in pieces that lie apart");
}

fn a_connection_at_rest_holds_no_memory_of_its_last_frame(mode: Mode) {
    // On two threads, one connection could be served before the other has let go of its response.
    let network_threads = mode.options().network_threads.min(1);
    let broker = Broker::start(Options { network_threads, ..mode.options() });
    let (mut large, mut other) = (broker.connect(), broker.connect());
    // First through the shared buffer, then straight, whole and in the middle of a frame; each length twice.
    for len in [40_000, 60_000, 200_000, 1 << 20, 3 << 20, 100_000, 33_000, 65_532] {
        for seed in 0..2 {
            echo(&mut large, &pattern(len, seed));
            echo(&mut other, b"look");
        }
    }
    let seen = broker.seen.lock().unwrap();
    assert_eq!((seen.large, seen.looks), (16, 16));
    assert_eq!(seen.pinned, 0, "frames whose memory was still held");
}

fn a_peer_that_does_not_read_owes_a_bounded_amount_and_gets_all_in_the_end(mode: Mode) {
    let broker = Broker::start(mode.options());
    let stream = broker.connect();
    let sent: Vec<u8> = (0..512).flat_map(|i| frame(&pattern(64 << 10, i))).collect();
    let mut writer = stream.try_clone().unwrap();
    let (want, mut reader) = (sent.clone(), stream);
    let writer = std::thread::spawn(move || writer.write_all(&sent).unwrap());
    // The neighbours do not notice.
    let mut neighbour = broker.connect();
    for _ in 0..50 {
        echo(&mut neighbour, b"still there?");
    }
    // Nothing is read until the machine has had enough of it.
    broker.wait("a full queue", |seen| seen.unsent_max > 1 << 20);
    expect(&mut reader, &want);
    writer.join().unwrap();
    // The limit of the machine, and one read more.
    let most = broker.seen.lock().unwrap().unsent_max;
    assert!(most <= (1 << 20) + (256 << 10) + (64 << 10), "{most} bytes were owed");
}

fn a_greedy_peer_does_not_starve_its_neighbours(mode: Mode) {
    let broker = Broker::start(mode.options());
    let greedy = broker.connect();
    let mut writer = greedy.try_clone().unwrap();
    let mut reader = greedy.try_clone().unwrap();
    let flood = frame(&pattern(4 << 20, 1));
    let writer = std::thread::spawn(move || while writer.write_all(&flood).is_ok() {});
    let reader = std::thread::spawn(move || {
        let mut buf = vec![0; 1 << 20];
        while matches!(reader.read(&mut buf), Ok(1..)) {}
    });
    let mut neighbour = broker.connect();
    broker.wait("the flood", |seen| seen.large > 0);
    // The flood never pauses, so a starved neighbour would time out.
    for _ in 0..100 {
        echo(&mut neighbour, b"small");
    }
    assert!(!writer.is_finished(), "the flood has ended");
    greedy.shutdown(Shutdown::Both).unwrap();
    writer.join().unwrap();
    reader.join().unwrap();
}

fn silence_half_a_frame_and_a_reset_harm_nobody_else(mode: Mode) {
    let broker = Broker::start(mode.options());
    let _silent = broker.connect();
    let mut half = broker.connect();
    half.write_all(&frame(&pattern(1 << 20, 3))[..1000]).unwrap();
    let mut torn = broker.connect();
    torn.write_all(&frame(&pattern(1 << 20, 4))[..70_000]).unwrap();
    echo(&mut broker.connect(), b"before");
    SockRef::from(&torn).set_linger(Some(Duration::ZERO)).unwrap();
    drop(torn);
    broker.wait("the reset", |seen| seen.closed.iter().any(|(conn, _)| conn.0 == 3));
    let closed = broker.seen.lock().unwrap().closed.clone();
    assert!(closed.iter().all(|(_, why)| *why == CloseReason::Peer), "{closed:?}");
    echo(&mut broker.connect(), b"after");
    half.write_all(&frame(&pattern(1 << 20, 3))[1000..]).unwrap();
    expect(&mut half, &frame(&pattern(1 << 20, 3)));
}

fn a_refused_frame_closes_after_the_answers_before_it(mode: Mode) {
    let mut machine = Echo::new();
    machine.frame_max = 1 << 20;
    let broker = Broker::with(machine, mode.options(), |_, _, _| panic!("no files here"));
    let mut stream = broker.connect();
    let mut sent = frame(&pattern(500_000, 1));
    let good = sent.clone();
    sent.extend_from_slice(&i32::MAX.to_be_bytes());
    // Unread bytes behind the refusal must not cost the client the answer before it.
    sent.extend_from_slice(&pattern(300_000, 2));
    let mut writer = stream.try_clone().unwrap();
    let writer = std::thread::spawn(move || writer.write_all(&sent));
    expect(&mut stream, &good);
    assert_eq!(stream.read(&mut [0; 16]).unwrap(), 0, "then comes the end");
    writer.join().unwrap().ok();
    broker.wait("the end", |seen| seen.closed.len() == 1);
    let why = broker.seen.lock().unwrap().closed[0].1.clone();
    assert_eq!(why, CloseReason::Refused("frame too long".into()));
}

fn a_closing_peer_that_never_reads_is_given_up(mode: Mode) {
    let mut machine = Echo::new();
    machine.frame_max = 1 << 20;
    machine.unsent_max = 64 << 20;
    let options = Options { linger: Duration::from_millis(50), ..mode.options() };
    let broker = Broker::with(machine, options, |_, _, _| panic!("no files here"));
    let mut stream = broker.connect();
    // More than both kernels hold, so that some of it stays queued.
    let sent: Vec<u8> = (0..40).flat_map(|i| frame(&pattern(1 << 20, i))).collect();
    stream.write_all(&sent).unwrap();
    stream.write_all(&u32::MAX.to_be_bytes()).unwrap();
    broker.wait("the end", |seen| seen.closed.len() == 1);
}

fn beyond_the_limit_nobody_is_let_in_until_somebody_leaves(mode: Mode) {
    let broker = Broker::start(Options { connections_max: 2, ..mode.options() });
    let (mut a, mut b) = (broker.connect(), broker.connect());
    echo(&mut a, b"a");
    echo(&mut b, b"b");
    let mut c = broker.connect();
    c.write_all(&frame(b"c")).unwrap();
    c.set_read_timeout(Some(Duration::from_millis(50))).unwrap();
    let error = c.read(&mut [0; 1]).unwrap_err();
    assert!(matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut), "{error}");
    assert_eq!(broker.seen.lock().unwrap().opened, 2);
    drop(a);
    c.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    expect(&mut c, &frame(b"c"));
}

fn beyond_the_limit_of_one_address_a_connection_is_closed_at_once(mode: Mode) {
    let broker = Broker::start(Options { connections_per_ip_max: 1, ..mode.options() });
    let mut a = broker.connect();
    echo(&mut a, b"a");
    assert!(matches!(broker.connect().read(&mut [0; 1]), Ok(0) | Err(_)));
    echo(&mut a, b"a");
    drop(a);
    broker.wait("the first to leave", |seen| seen.closed.len() == 1);
    echo(&mut broker.connect(), b"next");
    assert_eq!(broker.seen.lock().unwrap().opened, 2);
}

/// That active and waiting connections stay open is tested in virtual time, in `madsim.rs`.
fn who_says_nothing_and_is_owed_nothing_is_closed_after_a_while(mode: Mode) {
    let idle = Duration::from_millis(300);
    let broker = Broker::start(Options { idle_max: Some(idle), ..mode.options() });
    let (mut silent, mut half) = (broker.connect(), broker.connect());
    half.write_all(&frame(&pattern(100_000, 1))[..1000]).unwrap();
    broker.wait("both to be closed", |seen| seen.closed.len() == 2);
    for stream in [&mut silent, &mut half] {
        assert!(matches!(stream.read(&mut [0; 1]), Ok(0) | Err(_)), "it is closed");
    }
    let closed = broker.seen.lock().unwrap().closed.clone();
    assert!(closed.iter().all(|(_, why)| *why == CloseReason::Idle), "{closed:?}");
}

fn a_peer_that_takes_nothing_of_its_answers_is_closed_too(mode: Mode) {
    let mut machine = Echo::new();
    machine.unsent_max = 64 << 20;
    let options = Options {
        idle_max: Some(Duration::from_secs(1)),
        linger: Duration::from_millis(50),
        ..mode.options()
    };
    let broker = Broker::with(machine, options, |_, _, _| panic!("no files here"));
    // More than both kernels hold, so that some of it stays queued.
    let sent: Vec<u8> = (0..40).flat_map(|i| frame(&pattern(1 << 20, i))).collect();
    let mut stream = broker.connect();
    // If this thread stalls, the connection is closed as idle before all is written.
    stream.write_all(&sent).ok();
    broker.wait("the end", |seen| seen.closed.len() == 1);
    assert_eq!(broker.seen.lock().unwrap().closed[0].1, CloseReason::Idle);
}

fn unfinished_requests_of_all_together_are_bounded_and_the_longest_silent_one_goes(mode: Mode) {
    let broker = Broker::start(Options { unfinished_bytes_max: 3 << 20, ..mode.options() });
    let sent = frame(&pattern(2 << 20, 1));
    let (head, tail) = sent.split_at(1 << 20);
    // Each has said all of its first part before the next begins; then the first says a little more.
    let mut streams: Vec<_> = (0..3)
        .map(|n| {
            let mut stream = broker.connect();
            stream.write_all(&head[..900_000]).unwrap();
            let come = (n + 1) * 900_000;
            broker.wait("the part", |seen| seen.bytes >= come);
            stream
        })
        .collect();
    streams[0].write_all(&head[900_000..]).unwrap();
    broker.wait("a little more", |seen| seen.bytes >= 2_700_000 + (head.len() - 900_000));
    let mut fourth = broker.connect();
    fourth.write_all(head).unwrap();
    broker.wait("one to be closed", |seen| !seen.closed.is_empty());
    let closed = broker.seen.lock().unwrap().closed.clone();
    assert!(matches!(&closed[..], [(ConnId(2), CloseReason::Refused(_))]), "{closed:?}");
    // There is room for the rest of what is whole soon, at the cost of those that are not.
    fourth.write_all(tail).unwrap();
    expect(&mut fourth, &sent);
    echo(&mut broker.connect(), b"and for others");
}

fn an_address_in_use_is_refused_by_name_and_with_the_remedy(mode: Mode) {
    let broker = Broker::start(mode.options());
    let error = Listeners::bind(&[(ListenerId(0), broker.addr)], 16).err().expect("it is in use");
    let text = error.to_string();
    assert!(text.contains(&broker.addr.to_string()), "{text}");
    assert!(text.contains("in use") && text.contains("choose another port"), "{text}");
}

fn what_was_answered_before_the_end_still_arrives(mode: Mode) {
    let broker = Broker::start(mode.options());
    let mut stream = broker.connect();
    let sent = frame(&pattern(8 << 20, 5));
    stream.write_all(&sent).unwrap();
    broker.wait("the answer", |seen| seen.unsent_max > 0);
    let reader = std::thread::spawn(move || {
        expect(&mut stream, &sent);
        stream.read(&mut [0; 1])
    });
    assert_eq!(broker.stop().unwrap(), Exit::Drained);
    assert!(matches!(reader.join().unwrap(), Ok(0) | Err(_)));
}

fn sigterm_ends_the_loop_in_order(mode: Mode) {
    let mut broker = Broker::start(Options { signals: true, ..mode.options() });
    echo(&mut broker.connect(), b"up");
    rustix::process::kill_process(rustix::process::getpid(), rustix::process::Signal::TERM)
        .unwrap();
    assert_eq!(broker.join().unwrap(), Exit::Drained);
    assert!(TcpStream::connect(broker.addr).is_err(), "the port is free again");
}

fn an_end_that_never_comes_is_cut_short(mode: Mode) {
    let broker = Broker::start(Options { grace: Duration::from_millis(50), ..mode.options() });
    let mut stream = broker.connect();
    stream.write_all(&frame(b"half")[..6]).unwrap();
    // The machine of this test waits for the other half.
    broker.wait("half a frame", |seen| seen.piece_max > 0);
    assert_eq!(broker.stop().unwrap(), Exit::GraceOver);
}

fn on_a_fatal_fact_nothing_more_is_sent(mode: Mode) {
    let mut broker = Broker::start(mode.options());
    let mut stream = broker.connect();
    let mut sent = frame(b"an answer of the same turn");
    sent.extend(frame(b"fatal"));
    stream.write_all(&sent).unwrap();
    assert!(matches!(stream.read(&mut [0; 1]), Ok(0) | Err(_)), "not a byte");
    match broker.join() {
        Err(NetError::Fatal(text)) => assert_eq!(text, "the frame said so"),
        other => panic!("{other:?}"),
    }
}

fn the_machine_is_woken_at_its_deadline(mode: Mode) {
    let mut machine = Echo::new();
    machine.tick = Some(Mono(30_000_000));
    let broker = Broker::with(machine, mode.options(), |_, _, _| panic!("no files here"));
    // The boot and the tick; the machine checks that the tick is not early.
    broker.wait("the tick", |seen| seen.events == 2);
}

fn only_a_connection_that_is_alone_makes_the_loop_idle(mode: Mode) {
    let broker = Broker::start(mode.options());
    let (mut a, mut b) = (broker.connect(), broker.connect());
    echo(&mut a, b"a");
    echo(&mut b, b"b");
    let idle = broker.seen.lock().unwrap().idle;
    for _ in 0..10 {
        echo(&mut a, b"a");
        echo(&mut b, b"b");
    }
    assert_eq!(broker.seen.lock().unwrap().idle, idle, "two take turns");
    for _ in 0..10 {
        echo(&mut a, b"a");
    }
    let now = broker.seen.lock().unwrap().idle;
    match mode.options().network_threads {
        0 => assert!(now > idle + 5, "one is alone"),
        _ => assert_eq!(now, 0, "with network threads, the loop never syncs"),
    }
}

#[test]
fn bulk_requests_that_arrive_together_take_several_turns() {
    let broker = Broker::start(Options { signals: false, ..Options::default() });
    let mut streams: Vec<_> = (0..64).map(|_| broker.connect()).collect();
    broker.wait("all connections", |seen| seen.opened == 64);
    let sent = frame(&pattern(16_000, 1));
    // The machine needs this lock, so the requests pile up.
    let paused = broker.seen.lock().unwrap();
    streams.iter_mut().for_each(|stream| stream.write_all(&sent).unwrap());
    drop(paused);
    streams.iter_mut().for_each(|stream| expect(stream, &sent));
    let most = broker.seen.lock().unwrap().turn_bytes_max;
    assert!((1..(256 << 10) + sent.len()).contains(&most), "a turn read {most} bytes");
}

in_both_modes!(
    frames_of_all_lengths_come_back_whole_in_pieces_of_any_size,
    large_frames_arrive_in_one_allocation,
    a_connection_at_rest_holds_no_memory_of_its_last_frame,
    a_peer_that_does_not_read_owes_a_bounded_amount_and_gets_all_in_the_end,
    a_greedy_peer_does_not_starve_its_neighbours,
    silence_half_a_frame_and_a_reset_harm_nobody_else,
    a_refused_frame_closes_after_the_answers_before_it,
    a_closing_peer_that_never_reads_is_given_up,
    beyond_the_limit_nobody_is_let_in_until_somebody_leaves,
    beyond_the_limit_of_one_address_a_connection_is_closed_at_once,
    who_says_nothing_and_is_owed_nothing_is_closed_after_a_while,
    a_peer_that_takes_nothing_of_its_answers_is_closed_too,
    unfinished_requests_of_all_together_are_bounded_and_the_longest_silent_one_goes,
    an_address_in_use_is_refused_by_name_and_with_the_remedy,
    what_was_answered_before_the_end_still_arrives,
    an_end_that_never_comes_is_cut_short,
    on_a_fatal_fact_nothing_more_is_sent,
    the_machine_is_woken_at_its_deadline,
    only_a_connection_that_is_alone_makes_the_loop_idle,
);
in_both_modes!(alone sigterm_ends_the_loop_in_order);
