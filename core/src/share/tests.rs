//! The window against a model that keeps each offset by itself.

use super::stored;
use super::window::{Ack, Claim, Holder, NotHeld, Rules, Span, State, Window};
use crate::config::share::Backoff;
use crate::counts::ShareCounts;
use proptest::prelude::*;
use sordini_log::{Mono, Now, Wall};

const BATCH: u64 = 7;
const END: u64 = 12 * BATCH;
const RULES: Rules = Rules {
    attempts_max: 3,
    locks_max: 12,
    records_max: 15,
    has_dead_letter_queue: false,
    backoff: Backoff { first_ms: 0, max_ms: 0 },
    now: Now { mono: Mono(0), wall: Wall(0), disk_free: 0 },
};

/// The log: batches with gaps, and a stretch without records that is longer than the lock limit.
fn has_record(offset: u64) -> bool {
    offset % 5 != 2 && !(20..45).contains(&offset)
}

fn fetch(window: &mut Window, holder: i64, records: u64, is_strict: bool) -> Vec<(Span, i16)> {
    let mut claim = Claim::new(Holder(holder), Mono(1), records, is_strict);
    let mut from = window.start();
    while let Some(next) = window.next_from(from, RULES).filter(|next| *next < END) {
        from = (next / BATCH + 1) * BATCH;
        let runs: Vec<Span> =
            (from - BATCH..from).filter(|o| has_record(*o)).map(|o| o..o + 1).collect();
        if !window.acquire(next..from, &runs, &mut claim, RULES, &mut ShareCounts::default()) {
            break;
        }
    }
    window.finish(&mut claim)
}

#[derive(Clone, Copy, Debug, Default)]
struct Record {
    holder: Option<i64>,
    count: i16,
    is_settled: bool,
}

impl Record {
    fn end_delivery(&mut self, settles: bool) {
        (self.holder, self.is_settled) = (None, settles || self.count == RULES.attempts_max);
    }
}

proptest! {
    #[test]
    fn a_window_behaves_like_its_records(steps in prop::collection::vec((0..8u8, 0..3i64, 1..9u64), 0..120)) {
        let (mut window, mut model) = (Window::new(0, []), [Record::default(); END as usize]);
        let counts = &mut ShareCounts::default();
        for (step, member, n) in steps {
            let held = |model: &[Record]| (0..END).filter(|o| model[*o as usize].holder == Some(member)).collect::<Vec<_>>();
            match step {
                0..=2 => {
                    let acquired = fetch(&mut window, member, n, step == 0);
                    let offsets = acquired.into_iter().flat_map(|(span, count)| span.map(move |o| (o, count)));
                    let offsets: Vec<_> = offsets.collect();
                    prop_assert!(step != 0 || offsets.len() as u64 <= n);
                    for (offset, count) in offsets {
                        let record = &mut model[offset as usize];
                        prop_assert!(has_record(offset) && record.holder.is_none() && !record.is_settled);
                        prop_assert_eq!(count, record.count + 1);
                        (record.holder, record.count) = (Some(member), count);
                    }
                }
                3 | 4 => {
                    let ack = if step == 3 { Ack::Accept } else { Ack::Release };
                    let chosen: Vec<u64> = held(&model).into_iter().filter(|o| o % n != 1).collect();
                    let acks: Vec<_> = chosen.iter().map(|o| (*o..o + 1, ack)).collect();
                    prop_assert!(window.acknowledge((Holder(member), Mono(1)), &acks, RULES, counts).is_ok());
                    chosen.iter().for_each(|o| model[*o as usize].end_delivery(step == 3));
                }
                5 => {
                    window.release(Holder(member), RULES, counts);
                    held(&model).iter().for_each(|o| model[*o as usize].end_delivery(false));
                }
                6 => window.commit(window.version()),
                _ => {
                    // A failover, which undoes the deliveries in progress.
                    window = stored::decode(&stored::encode(&window)).expect("it has a position");
                    for record in model.iter_mut().filter(|record| record.holder.is_some()) {
                        (record.holder, record.count) = (None, record.count - 1);
                    }
                }
            }
            prop_assert!(window.records() <= RULES.records_max);
            prop_assert_eq!(window.records(), window.count(|entry| entry.state != State::Void));
            let unsettled = (0..window.end()).filter(|o| has_record(*o) && !model[*o as usize].is_settled);
            prop_assert_eq!(window.lag(0..window.end()), unsettled.count() as u64);
        }
        (0..3).for_each(|member| window.release(Holder(member), RULES, counts));
        for _ in 0..END {
            window.commit(window.version());
            let acks: Vec<_> = fetch(&mut window, 0, 9, false).into_iter().map(|(span, _)| (span, Ack::Accept)).collect();
            prop_assert!(window.acknowledge((Holder(0), Mono(1)), &acks, RULES, counts).is_ok());
        }
        prop_assert_eq!(window.start(), END);
    }
}

#[test]
fn a_released_record_waits_for_its_commit() {
    let mut window = Window::new(0, []);
    assert_eq!(fetch(&mut window, 1, 1, true), [(0..1, 1)]);
    window.release(Holder(1), RULES, &mut ShareCounts::default());
    assert_eq!(fetch(&mut window, 2, 1, true), [(1..2, 1)]);
    window.commit(window.version());
    assert_eq!(fetch(&mut window, 2, 1, true), [(0..1, 2)]);
}

#[test]
fn an_expired_lock_of_a_deleted_record_cannot_be_acknowledged() {
    let (mut window, counts) = (Window::new(0, []), &mut ShareCounts::default());
    assert_eq!(fetch(&mut window, 1, 1, true), [(0..1, 1)]);
    assert_eq!(fetch(&mut window, 2, 1, true), [(1..2, 1)]);
    window.release(Holder(2), RULES, counts);
    window.skip(0..2);
    let reject = window.acknowledge((Holder(2), Mono(1)), &[(1..2, Ack::Reject)], RULES, counts);
    assert_eq!(reject, Err(NotHeld(1)));
}

#[test]
fn a_failing_delivery_is_halved_from_half_of_the_limit_on() {
    let rules = Rules { attempts_max: 10, locks_max: 2000, records_max: 2000, ..RULES };
    let (mut window, counts) = (Window::new(0, []), &mut ShareCounts::default());
    let mut attempt = || {
        let (mut claim, mut from) = (Claim::new(Holder(1), Mono(1), 512, false), 0);
        // The log has batches of 16 records.
        while let Some(next) = window.next_from(from, rules) {
            from = (next / 16 + 1) * 16;
            let runs = std::slice::from_ref(&(next..from)).to_vec();
            if !window.acquire(next..from, &runs, &mut claim, rules, counts) {
                break;
            }
        }
        let acquired = window.finish(&mut claim);
        window.release(Holder(1), rules, counts);
        window.commit(window.version());
        acquired.iter().map(|(span, _)| span.end - span.start).sum::<u64>()
    };
    let sizes: Vec<u64> = (0..43).map(|_| attempt()).collect();
    assert_eq!(sizes, [&[512; 5][..], &[256, 128, 64, 32], &[1; 32], &[32, 1]].concat());
}

#[test]
fn a_stored_pause_goes_on_by_the_wall_clock_but_never_lasts_longer_than_a_new_one() {
    let at = |wall_ms| Rules {
        backoff: Backoff { first_ms: 100, max_ms: 1000 },
        now: Now { wall: Wall(wall_ms), ..RULES.now },
        ..RULES
    };
    let (mut window, counts) = (Window::new(0, []), &mut ShareCounts::default());
    fetch(&mut window, 1, 1, true);
    window.release(Holder(1), at(5000), counts);
    for (wall_ms, left_ms) in [(5030, Some(70)), (5100, None), (0, Some(100))] {
        let mut loaded = stored::decode(&stored::encode(&window)).expect("it has a position");
        let end = loaded.expire(Mono(0), at(wall_ms), counts);
        assert_eq!(end, left_ms.map(|ms| Mono(0).after_ms(ms)));
        assert_eq!(loaded.version() > loaded.committed(), wall_ms == 0, "only a change is written");
        let next = if left_ms.is_some() { (1..2, 1) } else { (0..1, 2) };
        assert_eq!(fetch(&mut loaded, 2, 1, true), [next]);
    }
}
