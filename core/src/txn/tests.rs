//! What Kafka answers, and what it promises, on a coordinator alone.

use super::messages::Marker;
use super::*;
use crate::config::transaction_coordinator::TransactionSettings;
use proptest::prelude::*;

struct Rig {
    all: Transactions,
    settings: TransactionSettings,
    ids: Range<i64>,
    now_ms: u64,
    log: Vec<Record>,
    /// What partitions were told, in order.
    markers: Vec<(i32, Marker)>,
}

const ID: Str = Str::EMPTY;

impl Rig {
    fn new() -> Rig {
        let settings = TransactionSettings {
            timeout_ms_max: 900_000,
            id_ms: 1000,
            partitions: 1,
            segment_bytes: 1000,
        };
        let (all, ids) = (Transactions::default(), 100..1_000_000);
        Rig { all, settings, ids, now_ms: 5, log: Vec::new(), markers: Vec::new() }
    }

    fn turn<R>(&mut self, act: impl FnOnce(&mut Transactions, &mut Turn<'_>) -> R) -> R {
        let now = Now {
            mono: Mono(self.now_ms * 1_000_000),
            wall: Wall(self.now_ms as i64),
            ..Now::default()
        };
        let (settings, producer_ids) = (&self.settings, &mut self.ids);
        let mut turn = Turn {
            now,
            settings,
            producer_ids,
            first_epoch: 0,
            record_bytes_max: 1 << 20,
            budget: Budget::new(self.all.memory(), 0, u64::MAX),
            records: Vec::new(),
        };
        let done = act(&mut self.all, &mut turn);
        self.log.append(&mut turn.records);
        self.all.appended(Offset(self.log.len() as u64));
        done
    }

    fn init(&mut self, expected: Option<Producer>) -> Result<Producer, Refusal> {
        self.turn(|all, turn| all.init(turn, &ID, 600, expected))
    }

    fn add(&mut self, producer: Producer, partition: i32, version: i16) -> Result<(), Refusal> {
        self.turn(|all, turn| all.add(turn, &ID, producer, [(ID, partition)], version))
    }

    fn end(&mut self, who: Producer, commits: bool, version: i16) -> Result<Producer, Refusal> {
        self.turn(|all, turn| all.end(turn, &ID, who, commits, version))
    }

    fn carry_on(&mut self) {
        let committed = Offset(self.log.len() as u64);
        for end in self.turn(|all, turn| all.carry_on(turn, committed, 0)) {
            self.markers.push((end.place.1, end.marker.clone()));
            self.turn(|all, turn| all.marked(turn, &end));
        }
    }

    fn status(&self) -> Status {
        self.all.get(&ID).expect("it was given out").status
    }

    /// Another coordinator that reads the log.
    fn restart(&mut self) {
        self.all = Transactions::default();
        for Record { key, value } in self.log.clone() {
            self.all.replay(Some(key), value);
        }
        let end = Offset(self.log.len() as u64);
        self.turn(|all, turn| all.open(turn, end));
    }
}

#[test]
fn a_transaction_is_decided_then_told_then_over() {
    let mut rig = Rig::new();
    let first = rig.init(None).unwrap();
    assert_eq!(first, Producer { id: 100, epoch: 0 });
    rig.add(first, 3, 0).unwrap();
    rig.add(first, 4, 0).unwrap();
    assert_eq!(rig.end(first, true, 0), Ok(first));
    assert_eq!(rig.status(), Status::PrepareCommit);
    assert_eq!(rig.end(first, true, 0), Err(Refusal::Ending));
    assert_eq!(rig.add(first, 3, 0), Err(Refusal::Ending));
    rig.carry_on();
    assert_eq!(rig.status(), Status::CompleteCommit);
    let marker = Marker { producer: first, commits: true, version: 0 };
    assert_eq!(rig.markers, [(3, marker.clone()), (4, marker)]);
    assert_eq!(rig.end(first, true, 0), Ok(first), "the answer was lost");
    assert_eq!(rig.end(first, false, 0), Err(Refusal::State));
}

#[test]
fn nobody_is_told_before_the_decision_lasts() {
    let mut rig = Rig::new();
    let first = rig.init(None).unwrap();
    rig.add(first, 3, 0).unwrap();
    rig.end(first, false, 0).unwrap();
    let before = Offset(rig.log.len() as u64 - 1);
    let told = rig.turn(|all, turn| all.carry_on(turn, before, 0));
    assert_eq!((told.len(), rig.status()), (0, Status::PrepareAbort));
}

#[test]
fn who_does_not_answer_is_told_again_and_late_answers_end_nothing() {
    let mut rig = Rig::new();
    let first = rig.init(None).unwrap();
    rig.add(first, 3, 0).unwrap();
    rig.end(first, true, 0).unwrap();
    let committed = Offset(rig.log.len() as u64);
    let told = rig.turn(|all, turn| all.carry_on(turn, committed, 0));
    assert_eq!(rig.turn(|all, turn| all.carry_on(turn, committed, 0)), []);
    rig.now_ms += end::TELL_AGAIN_MS;
    assert_eq!(rig.turn(|all, turn| all.carry_on(turn, committed, 0)), told);
    rig.turn(|all, turn| all.marked(turn, &told[0]));
    assert_eq!(rig.status(), Status::CompleteCommit);
    rig.add(first, 3, 0).unwrap();
    rig.end(first, false, 0).unwrap();
    rig.turn(|all, turn| all.marked(turn, &told[0]));
    assert_eq!(rig.status(), Status::PrepareAbort);
}

#[test]
fn after_a_loss_in_the_log_an_id_goes_on_under_another_producer() {
    let mut rig = Rig::new();
    let first = rig.init(None).unwrap();
    rig.add(first, 3, OWN_EPOCHS).unwrap();
    for is_open in [true, false] {
        let mut later = Transactions::default();
        for Record { key, value } in rig.log.clone() {
            later.replay(Some(key), value);
        }
        later.lost();
        rig.all = later;
        let end = Offset(rig.log.len() as u64);
        rig.turn(|all, turn| all.open(turn, end));
        assert_eq!(rig.all.get(&ID).is_some(), is_open, "it may have ended since");
        rig.carry_on();
        assert!(rig.all.get(&ID).is_none());
        let next = rig.init(None).unwrap();
        assert_ne!(next.id, first.id);
    }
}

#[test]
fn each_transaction_of_the_new_protocol_has_an_epoch_of_its_own() {
    let mut rig = Rig::new();
    let first = rig.init(None).unwrap();
    rig.add(first, 3, OWN_EPOCHS).unwrap();
    let second = rig.end(first, true, OWN_EPOCHS).unwrap();
    assert_eq!(second, Producer { id: 100, epoch: 1 });
    rig.carry_on();
    assert_eq!(rig.markers[0].1.producer, second, "the old epoch is shut out");
    assert_eq!(rig.end(first, true, OWN_EPOCHS), Ok(second), "the answer was lost");
    rig.add(second, 3, OWN_EPOCHS).unwrap();
    assert_eq!(rig.end(first, true, OWN_EPOCHS), Err(Refusal::Fenced), "it must not end the next");
    assert_eq!(rig.status(), Status::Ongoing);
}

#[test]
fn a_transaction_without_records_can_be_aborted_but_not_committed() {
    let mut rig = Rig::new();
    let first = rig.init(None).unwrap();
    assert_eq!(rig.end(first, true, OWN_EPOCHS), Err(Refusal::State));
    assert_eq!(rig.end(first, false, 1), Err(Refusal::State), "as Kafka answers older clients");
    let second = rig.end(first, false, OWN_EPOCHS).unwrap();
    rig.carry_on();
    assert_eq!((second.epoch, rig.status()), (1, Status::CompleteAbort));
}

#[test]
fn a_second_producer_ends_what_the_first_has_begun_and_shuts_it_out() {
    let mut rig = Rig::new();
    let first = rig.init(None).unwrap();
    rig.add(first, 0, 0).unwrap();
    assert_eq!(rig.init(None), Err(Refusal::Ending));
    rig.carry_on();
    let second = rig.init(None).unwrap();
    assert_eq!(second, Producer { id: 100, epoch: 2 });
    assert_eq!(rig.add(first, 0, 0), Err(Refusal::Fenced));
    assert_eq!(rig.end(first, true, 0), Err(Refusal::Fenced));
    assert_eq!(rig.init(Some(first)), Err(Refusal::Fenced));
    let stranger = Producer { id: 7, epoch: 2 };
    assert_eq!(rig.end(stranger, true, 0), Err(Refusal::OtherProducer));
    assert_eq!(rig.init(Some(stranger)), Err(Refusal::Fenced));
}

#[test]
fn who_asks_again_with_its_last_epoch_is_answered_as_before() {
    let mut rig = Rig::new();
    let first = rig.init(None).unwrap();
    let second = rig.init(Some(first)).unwrap();
    assert_eq!((second.epoch, rig.init(Some(first))), (1, Ok(second)));
}

#[test]
fn a_transaction_that_takes_too_long_is_aborted_and_its_producer_can_go_on() {
    let mut rig = Rig::new();
    let first = rig.init(None).unwrap();
    rig.add(first, 0, OWN_EPOCHS).unwrap();
    rig.now_ms += 599;
    rig.turn(|all, turn| all.tick(turn));
    assert_eq!(rig.status(), Status::Ongoing);
    rig.restart();
    rig.now_ms += 1;
    rig.turn(|all, turn| all.tick(turn));
    rig.carry_on();
    assert_eq!((rig.status(), rig.all.deadline()), (Status::CompleteAbort, None));
    assert_eq!(rig.end(first, true, OWN_EPOCHS), Err(Refusal::Fenced));
    assert_eq!(rig.end(first, false, 1), Err(Refusal::Fenced), "it cannot be told its new epoch");
    let again = Producer { epoch: 1, ..first };
    assert_eq!(rig.init(Some(again)).map(|p| p.epoch), Ok(2));
}

#[test]
fn an_id_whose_epochs_are_used_up_goes_on_under_another() {
    let mut rig = Rig::new();
    let mut who = rig.init(None).unwrap();
    while who.epoch < i16::MAX - 1 {
        who = rig.end(who, false, OWN_EPOCHS).unwrap();
        rig.carry_on();
    }
    let last = who;
    rig.add(last, 0, OWN_EPOCHS).unwrap();
    let next = rig.end(last, true, OWN_EPOCHS).unwrap();
    assert_eq!(next, Producer { id: 101, epoch: 0 });
    rig.carry_on();
    assert_eq!(rig.markers[0].1.producer, Producer { id: 100, epoch: i16::MAX });
    assert_eq!(rig.end(last, true, OWN_EPOCHS), Ok(next), "the answer was lost");
    rig.add(next, 0, OWN_EPOCHS).unwrap();
}

#[test]
fn an_id_that_nobody_uses_is_forgotten() {
    let mut rig = Rig::new();
    let first = rig.init(None).unwrap();
    rig.turn(|all, turn| all.expire(turn, Wall(1004)));
    assert!(rig.all.get(&ID).is_some());
    rig.add(first, 0, 0).unwrap();
    rig.turn(|all, turn| all.expire(turn, Wall(9999)));
    rig.end(first, true, 0).unwrap();
    rig.turn(|all, turn| all.expire(turn, Wall(9999)));
    assert!(rig.all.get(&ID).is_some(), "it has something under way");
    rig.carry_on();
    rig.turn(|all, turn| all.expire(turn, Wall(9999)));
    assert!(rig.all.get(&ID).is_none());
    assert_eq!(rig.all.through(&ID), Offset(rig.log.len() as u64), "responses wait for that");
    rig.restart();
    assert!(rig.all.get(&ID).is_none());
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, ..ProptestConfig::default() })]

    /// Whatever two producers do and whenever the coordinator dies: another one that reads the log
    /// knows the same, and every transaction that ends tells each partition exactly one result.
    #[test]
    fn a_coordinator_that_reads_the_log_knows_what_the_last_one_knew(
        acts in prop::collection::vec((0..7u8, 0..2usize, any::<bool>()), 1..60),
    ) {
        let mut rig = Rig::new();
        let mut who = [Producer { id: -1, epoch: -1 }; 2];
        for (act, n, flag) in acts {
            match act {
                0 => who[n] = rig.init(None).unwrap_or(who[n]),
                1 | 2 => drop(rig.add(who[n], i32::from(act), OWN_EPOCHS)),
                3 | 4 => who[n] = rig.end(who[n], flag, OWN_EPOCHS).unwrap_or(who[n]),
                5 => rig.carry_on(),
                _ => {
                    let before: Vec<_> = rig.all.all().map(|(id, s)| (id.clone(), s.clone())).collect();
                    rig.restart();
                    let after: Vec<_> = rig.all.all().map(|(id, s)| (id.clone(), s.clone())).collect();
                    prop_assert_eq!(before, after);
                }
            }
        }
        rig.carry_on();
        let mut told = BTreeMap::new();
        for (partition, marker) in &rig.markers {
            let key = (*partition, marker.producer.id, marker.producer.epoch);
            prop_assert!(*told.entry(key).or_insert(marker.commits) == marker.commits);
        }
    }
}

#[test]
fn a_producer_that_times_out_in_its_last_epoch_resumes_under_another_id() {
    let mut rig = Rig::new();
    let mut last = rig.init(None).unwrap();
    while !last.is_used_up() {
        last = rig.init(Some(last)).unwrap();
    }
    rig.add(last, 0, 0).unwrap();
    rig.now_ms += 600;
    rig.turn(|all, turn| all.tick(turn));
    rig.carry_on();
    let next = Producer { id: 101, epoch: 0 };
    assert_eq!([rig.init(Some(last)), rig.init(Some(last))], [Ok(next); 2]);
    rig.add(next, 0, 0).unwrap();
}
