use super::failing;
use crate::ledger::shares::Verdict::{Accept, Reject, Release};
use crate::ledger::shares::{
    Ack, Delivery, Letter, Progress, Remains, Reset, ShareGroup, Verdict, Window,
};

fn delivery(count: i16, at: u64) -> Delivery {
    Delivery { count, opened: at, asked: at, answered: at + 1, ..Delivery::default() }
}

fn progress(start: i64, at: u64) -> Progress {
    Progress { asked: at, answered: at + 1, start, queue_end: None }
}

fn window(group: &mut ShareGroup) -> &mut Window {
    group.window(([0; 16], 0), "t")
}

fn deliver(group: &mut ShareGroup, count: i16, at: u64) {
    window(group).records.entry(0).or_default().deliveries.push(delivery(count, at));
}

/// Whether the check fails for one record that is acquired at 10, acknowledged at 20, and behind
/// the start offset at 90.
fn fails(verdict: Verdict, change: impl FnOnce(&mut ShareGroup)) -> bool {
    let mut group = ShareGroup::default();
    let settings = &mut group.settings;
    (settings.topics, settings.reset, settings.attempts) = (vec!["t".into()], "earliest".into(), 2);
    deliver(&mut group, 1, 10);
    let (ack, own) =
        (Ack { verdict, of: delivery(1, 10), sent: 20, confirmed: Some(21) }, window(&mut group));
    own.records.entry(0).or_default().acks.push(ack);
    own.progress.push(progress(1, 90));
    own.remains = Some(Remains { deliverable: vec![0], hidden: Vec::new() });
    change(&mut group);
    failing(|ledger, _| drop(ledger.shares.groups.insert("g".into(), group))) == ["shares"]
}

#[test]
fn a_settled_record_returns_only_after_a_reset() {
    assert!(!fails(Accept, |_| {}) && !fails(Reject, |_| {}));
    assert!(fails(Accept, |group| deliver(group, 1, 30)));
    assert!(!fails(Accept, |group| {
        group.resets.insert((0, 25), Reset { sent: 25, ended: Some(26), ..Reset::default() });
        deliver(group, 1, 30);
    }));
}

#[test]
fn a_lock_excludes_other_deliveries_and_ends_with_a_reset() {
    assert!(fails(Accept, |group| deliver(group, 2, 15)));
    let reset = Reset { sent: 15, ended: Some(16), is_confirmed: true, ..Reset::default() };
    assert!(fails(Accept, |group| drop(group.resets.insert((0, 15), reset))));
}

#[test]
fn counts_rise_to_the_limit() {
    assert!(!fails(Release, |group| deliver(group, 2, 30)));
    assert!(fails(Release, |group| deliver(group, 1, 30)));
    assert!(fails(Release, |group| deliver(group, 3, 30)));
}

#[test]
fn a_released_record_returns_only_after_its_pause() {
    let returns_at = |at| {
        fails(Release, |group| {
            group.settings.pause_ms = 100;
            deliver(group, 2, at);
        })
    };
    assert!(returns_at(50 * crate::heap::MS) && !returns_at(101 * crate::heap::MS));
}

#[test]
fn an_added_partition_is_owed_from_its_start() {
    let skips_a_record = |growing: Option<&str>| {
        fails(Accept, |group| {
            (group.settings.reset, group.settings.growing) =
                ("latest".into(), growing.map(Into::into));
            let added = group.window(([0; 16], 1), "t");
            added.progress.push(progress(1, 90));
            added.remains = Some(Remains { deliverable: vec![0], hidden: Vec::new() });
        })
    };
    assert!(skips_a_record(Some("t")) && !skips_a_record(None));
}

#[test]
fn a_released_record_is_skipped_only_if_a_lost_fetch_may_have_exhausted_it() {
    assert!(fails(Release, |_| {}));
    assert!(!fails(Release, |group| window(group).lost_fetches.push(30)));
}

#[test]
fn the_start_offset_is_stored_and_never_falls() {
    for (start, at) in [(-1, 15), (0, 30), (0, 95)] {
        assert!(fails(Accept, |group| window(group).progress.push(progress(start, at))));
    }
}

#[test]
fn an_aborted_record_is_not_delivered() {
    let remains = Remains { deliverable: Vec::new(), hidden: vec![0] };
    assert!(fails(Accept, |group| window(group).remains = Some(remains)));
}

#[test]
fn a_letter_precedes_the_start_offset() {
    let with = |letter: Option<i64>, queue_end| {
        fails(Reject, |group| {
            let letter = letter.map(|at| (("t".into(), 0, 0), Letter { at, copy: None }));
            group.letters = Some(letter.into_iter().collect());
            window(group).progress[0].queue_end = queue_end;
        })
    };
    assert!(!with(Some(0), Some(1)) && with(Some(1), Some(1)) && with(None, None));
}
