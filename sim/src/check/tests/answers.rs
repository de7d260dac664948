//! What clients are told of offsets, epochs, topics and settings.

use super::*;
use crate::ledger::{Known, Lookup};

#[test]
fn an_offset_that_was_looked_up_wrongly_is_seen() {
    // Timestamps 10, 30 and 20 at offsets 0, 1 and 2.
    let looked = |timestamp, floor, found| {
        failing(|ledger, _| {
            for (n, at_ms) in [(1, 10), (2, 30), (3, 20)] {
                ledger.date(id(n), at_ms, 0);
            }
            let known = Known { floor, end: 3 };
            ledger.lookups.push(Lookup { part: PART, timestamp, known, start_max: floor, found });
        })
    };
    assert!(looked(15, 0, Some((1, 30))).is_empty());
    assert!(looked(31, 0, None).is_empty());
    assert!(looked(-3, 0, Some((1, 30))).is_empty());
    assert!(looked(-3, 2, Some((2, 20))).is_empty());
    for (timestamp, floor, found) in [
        (15, 0, Some((2, 20))), // passes a record by
        (15, 0, None),
        (15, 2, Some((1, 30))), // was deleted
        (15, 0, Some((1, 29))), // another timestamp
        (-3, 0, Some((2, 20))), // not the largest
        (-3, 2, Some((1, 30))), // was deleted
        (-3, 0, None),
    ] {
        assert_eq!(looked(timestamp, floor, found), ["consumer_view"], "{timestamp} {found:?}");
    }
}

#[test]
fn each_copy_of_a_record_has_the_timestamp_that_its_topic_gave_it() {
    // Record 1 at offset 0, unanswered, and again at offset 3, acknowledged there and dated 50 by the broker.
    let looked = |dates_itself, found| {
        failing(|ledger, view| {
            (1..4).for_each(|n| ledger.date(id(n), 10, 0));
            ledger.may_repeat(id(1));
            ledger.ack(id(1), 3, 0, (0, 0));
            view.records.push((3, id(1)));
            view.end = 4;
            if dates_itself {
                let setting = (PART.topic, "message.timestamp.type");
                ledger.configs.ask(setting, Some("LogAppendTime"), 20);
                ledger.stamped(id(1), 1, 50, 60).expect("the topic may do so");
            }
            let known = Known { floor: 0, end: 3 };
            ledger.lookups.push(Lookup { part: PART, timestamp: 1, known, start_max: 0, found });
        })
    };
    assert!(looked(true, Some((0, 10))).is_empty(), "as its producer dated it");
    assert!(looked(false, Some((0, 10))).is_empty());
    assert_eq!(looked(false, Some((0, 50))), ["consumer_view"]);
    assert_eq!(looked(true, Some((3, 10))), ["consumer_view"], "that one is known");
}

#[test]
fn a_wrong_end_of_an_epoch_is_seen() {
    use crate::ledger::epochs::EpochEnd;
    // Record 0 is of epoch 1, the others are of epoch 4; 3 led without a record.
    let told = |epoch, led, found| {
        failing(|ledger, view| {
            view.epochs = vec![(0, 1), (1, 4)];
            let known = Known { floor: 0, end: 3 };
            let end = EpochEnd { part: PART, epoch, led, newest: 4, known, found };
            ledger.epochs.ends.push(end);
        })
    };
    for (epoch, led, found, is_right) in [
        (1, true, Some((1, 1)), true),
        (1, true, Some((1, 0)), false),
        (1, true, Some((1, 2)), false),
        (1, true, None, false),
        (2, false, Some((1, 1)), true),
        (2, false, Some((3, 1)), false),
        (3, true, Some((3, 1)), true),
        (3, true, Some((1, 1)), false),
        (4, true, Some((4, 3)), true),
        (4, true, Some((4, 5)), true), // more had come
        (4, true, Some((4, 2)), false),
        (5, false, None, true),
        (-1, false, None, true),
    ] {
        let expected: &[&str] = if is_right { &[] } else { &["leader_epochs"] };
        assert_eq!(told(epoch, led, found), expected, "{epoch} {found:?}");
    }
    let mixed = failing(|_, view| view.epochs = vec![(0, 2), (1, 1)]);
    assert_eq!(mixed, ["leader_epochs"]);
    let mut ledger = Ledger::default();
    ledger.told_leader(PART, -1, 3).expect("the first");
    assert_eq!(ledger.told_leader(PART, 3, 2).expect_err("it went back").check, "leader_epochs");
}

#[test]
fn answers_about_topics_that_no_order_explains_are_seen() {
    use crate::ledger::admin::{Act, Told};
    const NAME: (u32, u16) = (0, 0);
    let told = |answers: &[(Act, Told)]| {
        failing(|ledger, _| {
            for (act, told) in answers {
                let op = ledger.admin.begin(NAME, *act);
                ledger.admin.end(op, *told);
            }
        })
    };
    let create = (Act::Create(2), Told::Done);
    let seen = (Act::Describe, Told::Is(Some(2)));
    assert!(told(&[create, seen, (Act::Delete, Told::Done)]).is_empty());
    let [protect, lift] = [true, false].map(|wanted| (Act::Protect(wanted), Told::Done));
    for act in [Act::Delete, Act::Trim] {
        let (done, refused) = ((act, Told::Done), (act, Told::Protected));
        assert!(told(&[create, protect, refused, seen, lift, done]).is_empty());
        assert_eq!(told(&[create, protect, done]), ["metadata_linearizable"]);
        assert_eq!(told(&[create, protect, lift, refused]), ["metadata_linearizable"]);
    }
    for wrong in [
        &[create, (Act::Describe, Told::Is(None))][..], // forgotten
        &[create, create],                              // made twice
        &[create, (Act::Delete, Told::Done), seen],     // comes back
        &[create, (Act::Grow(3), Told::Done), seen],    // shrinks
        &[(Act::Delete, Told::Done)],
    ] {
        assert_eq!(told(wrong), ["metadata_linearizable"], "{wrong:?}");
    }
    // What was not answered may have happened or not, and at any time.
    let open = |seen| {
        failing(|ledger, _| {
            ledger.admin.begin(NAME, Act::Create(1));
            let look = ledger.admin.begin(NAME, Act::Describe);
            ledger.admin.end(look, Told::Is(seen));
        })
    };
    assert!(open(None).is_empty() && open(Some(1)).is_empty());
    assert_eq!(open(Some(2)), ["metadata_linearizable"]);
}

#[test]
fn a_setting_holds_from_its_asking_until_another_was_made_behind_it() {
    const AGE: (TopicNo, &str) = (TopicNo(0), "retention.ms");
    let mut configs = Ledger::default().configs;
    let within = |configs: &crate::ledger::configs::Configs, from, until| {
        let mut values: Vec<_> = configs.within(AGE, from, until).collect();
        values.sort_unstable();
        values
    };
    assert_eq!(within(&configs, 0, 99), [None]);
    let first = configs.ask(AGE, Some("1"), 10);
    assert_eq!(within(&configs, 0, 9), [None]);
    assert_eq!(within(&configs, 0, 10), [None, Some("1")], "it may hold before it is answered");
    configs.made(AGE, first, 20);
    assert_eq!(within(&configs, 20, 99), [None, Some("1")]);
    assert_eq!(within(&configs, 21, 99), [Some("1")]);
    // Two at once: either may be the last.
    let both = [configs.ask(AGE, Some("2"), 30), configs.ask(AGE, Some("3"), 31)];
    both.iter().for_each(|n| configs.made(AGE, *n, 40));
    assert_eq!(within(&configs, 41, 99), [Some("2"), Some("3")]);
    let refused = configs.ask(AGE, Some("4"), 50);
    configs.refused(AGE, refused);
    // Without an answer it may be made at any time, and another one does not end it.
    let lost = configs.ask(AGE, Some("5"), 60);
    configs.lost(AGE, lost);
    let last = configs.ask(AGE, None, 70);
    configs.made(AGE, last, 80);
    assert_eq!(within(&configs, 81, 99), [None, Some("5")]);
}

#[test]
fn who_is_told_what_no_setting_explains_sees_it() {
    let mut ledger = history().0;
    ledger.message_bytes_max = 1000;
    ledger.batch_bytes_max = 2000;
    let (topic, within) = (PART.topic, (0, 99));
    assert!(ledger.may_take(topic, 1000, within) && !ledger.may_refuse(topic, 10, 1000, within));
    assert!(!ledger.may_take(topic, 1001, within) && ledger.may_refuse(topic, 10, 1001, within));
    assert!(!ledger.may_refuse(topic, 87, 1, within));
    let mut longest = ledger.clone();
    longest.batch_bytes_max = 500;
    assert!(longest.may_take(topic, 500, within) && !longest.may_take(topic, 501, within));
    assert!(
        !longest.may_refuse(topic, 10, 500, within) && longest.may_refuse(topic, 10, 501, within)
    );
    assert!(!ledger.may_outgrow(topic, 2001, within), "producers choose the codec");
    ledger.date(id(1), 50, 50);
    assert!(ledger.stamped(id(1), 1, -1, 60).is_ok() && ledger.stamped(id(1), 1, 50, 60).is_ok());
    assert_eq!(ledger.stamped(id(1), 1, 55, 60).expect_err("dated").check, "legal_answers");
    let settings = [
        ("max.message.bytes", "100"),
        ("cleanup.policy", "compact"),
        ("message.timestamp.type", "LogAppendTime"),
        ("compression.type", "uncompressed"),
    ];
    for (key, value) in settings {
        let n = ledger.configs.ask((topic, key), Some(value), 55);
        ledger.configs.made((topic, key), n, 56);
    }
    assert!(ledger.may_take(topic, 1000, (50, 55)) && !ledger.may_take(topic, 1, (57, 99)));
    assert!(ledger.may_refuse(topic, 10, 101, within) && ledger.may_refuse(topic, 87, 1, within));
    assert!(ledger.may_outgrow(topic, 101, within) && !ledger.may_outgrow(topic, 100, (57, 99)));
    assert!(ledger.stamped(id(1), 1, 55, 60).is_ok());
    assert_eq!(ledger.of(id(1)).map(|sent| sent.at_ms), Some(55));
}

#[test]
fn a_deleted_topic_that_comes_back_and_one_that_goes_by_itself_are_seen() {
    const NAME: (u32, u16) = (0, 0);
    let wrong = |ledger: &mut Ledger, id, asked_ms| {
        ledger.told_incarnation(NAME, [id; 16], asked_ms, asked_ms + 5).map_err(|f| f.check)
    };
    let mut ledger = Ledger::default();
    let first = wrong(&mut ledger, 1, 10).expect("the first");
    assert_eq!(wrong(&mut ledger, 1, 20), Ok(first));
    assert!(ledger.incarnations.sure(NAME, 20).is_some());
    assert_eq!(wrong(&mut ledger, 2, 20), Err("metadata_linearizable"), "nobody deleted the first");
    // Deleted by its id: from the answer on it is gone.
    ledger.ask_deletion(NAME, Some([1; 16]));
    assert!(ledger.incarnations.sure(NAME, 20).is_none());
    assert_eq!(wrong(&mut ledger, 1, 30), Ok(first), "nothing is known yet");
    ledger.told_deletion(NAME, Some([1; 16]), true, 40);
    assert_eq!(wrong(&mut ledger, 1, 41), Err("metadata_linearizable"));
    // By name: whichever it is, and while nobody knows, the next one too.
    let second = wrong(&mut ledger, 3, 50).expect("another");
    ledger.ask_deletion(NAME, None);
    wrong(&mut ledger, 4, 60).expect("the second may be gone");
    ledger.told_deletion(NAME, None, true, 70);
    let may_be_gone =
        |ledger: &Ledger, id| ledger.incarnations.find([id; 16]).map(|o| o.may_be_gone);
    assert_eq!((may_be_gone(&ledger, 3), may_be_gone(&ledger, 4)), (Some(true), Some(true)));
    wrong(&mut ledger, 5, 80).expect("a third");
    assert_eq!(may_be_gone(&ledger, 5), Some(false));
    // What went to the name may be in any of them, and in no other topic.
    let root = ledger.shared_root(NAME);
    let part = |topic| Part { topic, partition: 1 };
    assert!(ledger.belongs(part(root), part(second)) && ledger.belongs(part(first), part(first)));
    assert!(
        !ledger.belongs(part(first), part(second)) && !ledger.belongs(part(second), part(root))
    );
}
