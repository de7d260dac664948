//! Crowds of fast, slow and stalled senders.

use super::*;

const LIMIT: u64 = 2 << 20;
const REQUEST: u64 = 200_000;
const HEAD: u64 = RATIONED_READ_BYTES as u64;
const STEP_MS: u64 = 20;

/// Sends `rate` bytes of one request in each step in which it is read, up to `stops_at`.
#[derive(Clone, Copy)]
struct Sender {
    bytes: u64,
    rate: u64,
    stops_at: u64,
}

const FAST: Sender = Sender { bytes: REQUEST, rate: REQUEST / 2, stops_at: REQUEST };

#[derive(Default)]
struct Outcome {
    /// When each request was served, ms.
    served: BTreeMap<usize, u64>,
    evicted: usize,
    /// The most bytes that were held beyond the first read of each connection.
    peak: u64,
}

/// Runs for 30 s. The node has no capacity before `stalled_ms`.
fn run(senders: &[Sender], stalled_ms: u64) -> Outcome {
    let (mut intake, mut outcome) = (Intake::new(LIMIT), Outcome::default());
    let (mut received, mut held) = (vec![Some(HEAD); senders.len()], 0);
    for ms in (0..30_000).step_by(STEP_MS as usize) {
        let now = Mono(0).after_ms(ms);
        for (n, &Sender { bytes, rate, stops_at }) in senders.iter().enumerate() {
            let (conn, Some(before)) = (ConnId(n as u64), received[n]) else { continue };
            let is_read = matches!(intake.status(conn), Some((false, _)));
            let after = if is_read { stops_at.min(before + rate) } else { before };
            (received[n], held) = (Some(after), held + after - before);
            outcome.peak = outcome.peak.max(held);
            if after == bytes && ms >= stalled_ms {
                intake.remove(conn);
                (received[n], held) = (None, held - (bytes - HEAD));
                outcome.served.insert(n, ms);
            } else if after > before || ms == 0 {
                let awaits = if after == bytes { Awaits::Capacity } else { Awaits::Sender };
                intake.update(now, conn, Demand { seq: 0, bytes, received: after, awaits }, HEAD);
            }
            while let Some(action) = intake.next(now) {
                if let Action::Evict(conn) = action {
                    held -= received[conn.0 as usize].take().unwrap() - HEAD;
                    outcome.evicted += 1;
                }
            }
        }
        intake.invariants();
        assert!(intake.deadline().is_none_or(|at| at > now));
    }
    let longest = senders.iter().map(|sender| sender.bytes).max().unwrap();
    assert!(outcome.peak <= 2 * LIMIT + 2 * longest + FAST.rate, "{} bytes", outcome.peak);
    outcome
}

#[test]
fn all_advance_in_bounded_memory_whatever_is_slow() {
    let slow = Sender { rate: 5000, ..FAST };
    for (pair, stalled_ms) in
        [([FAST; 2], 0), ([FAST; 2], 25_000), ([slow; 2], 0), ([slow, FAST], 0)]
    {
        let outcome = run(&pair.repeat(100), stalled_ms);
        assert_eq!((outcome.served.len(), outcome.evicted), (200, 0));
    }
}

#[test]
fn a_short_request_overtakes_long_ones_even_if_they_stall() {
    let mut senders = vec![Sender { stops_at: REQUEST - 1, ..FAST }; 200];
    senders.push(Sender { bytes: 5000, stops_at: 5000, ..FAST });
    let served = run(&senders, 0).served;
    assert!(served[&200] < TURN_MS);
}

#[test]
fn silent_senders_delay_the_others_only_logarithmically() {
    let mut senders = vec![Sender { stops_at: HEAD, ..FAST }; 300];
    senders.push(FAST);
    let outcome = run(&senders, 0);
    assert!(outcome.served[&300] < 5 * TURN_MS && outcome.evicted == 0);
}

#[test]
fn stalled_senders_are_evicted_only_if_their_memory_is_needed() {
    for (count, is_needed) in [(15, false), (100, true)] {
        let mut senders = vec![Sender { stops_at: REQUEST - 1, ..FAST }; count];
        senders.push(FAST);
        let outcome = run(&senders, 0);
        assert_eq!((outcome.served.len(), outcome.evicted > 0), (1, is_needed));
    }
}

#[test]
fn a_slow_request_beyond_the_limit_completes_and_blocks_nobody() {
    let mut senders = vec![Sender { bytes: 10 * LIMIT, rate: 50_000, stops_at: 10 * LIMIT }];
    senders.extend([Sender { rate: 25_000, ..FAST }; 200]);
    let served = run(&senders, 0).served;
    assert_eq!((served.len(), served.values().max()), (201, served.get(&0)));
}

#[test]
fn a_request_that_the_broker_holds_is_never_evicted() {
    let mut intake = Intake::new(LIMIT);
    let begun = Demand { seq: 0, bytes: REQUEST, received: HEAD, awaits: Awaits::Sender };
    let held = Demand { received: REQUEST, awaits: Awaits::Other, ..begun };
    for conn in (0..100).map(ConnId) {
        intake.update(Mono(0), conn, begun, HEAD);
        intake.update(Mono(0), conn, held, HEAD);
    }
    for turn in 0..2 * u64::from(STRIKES_MAX) {
        while let Some(action) = intake.next(Mono(0).after_ms(turn * TURN_MS)) {
            assert!(matches!(action, Action::Steer(_)));
        }
    }
    assert!(!intake.queue.is_empty(), "others need the memory");
}
