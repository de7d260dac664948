use super::listing::Listing;
use super::*;
use crate::base::coverage::Coverage;
use crate::base::mirror::Severity;
use crate::base::store_status::Tagged;
use crate::group::copied::Kept;
use crate::metadata::OFFSETS_TOPIC;
use crate::mirror::fixture::{NAME, metadata, port_at, source};
use crate::mirror::view::View;
use sordini_wire::message::list_groups::ListGroupsResponse;
use sordini_wire::message::metadata::{
    MetadataResponse, MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};

#[test]
fn a_group_gets_fresh_offsets_or_waits_or_is_named() {
    let at = |ms: Option<u64>| ms.map(|ms| port_at(ms).now());
    // The request arrived at 1000.
    for row @ (now, copied, failing_since, expected) in [
        (1000, None, None, (true, 0)),
        (2000, Some(999), None, (true, 0)),
        (2000, Some(1000), None, (false, 0)),
        (30_999, None, None, (true, 0)),
        (31_000, None, None, (false, 1)),
        (9999, None, Some(0), (true, 0)),
        (10_000, None, Some(0), (false, 1)),
    ] {
        let mut copier = OffsetCopier { failing_since: at(failing_since), ..Default::default() };
        copier.wants.insert("g".into(), Want { copied: at(copied), ..Want::default() });
        let (port, asker) = (&mut port_at(now), Asker::Fetch { is_last: false });
        let (held_since, epoch) = (at(Some(1000)), Epoch(1));
        let demand = Demand { group: "g", topics: &[], asker, held_since, epoch };
        let waits = copier.awaits(port, NAME, demand);
        assert_eq!((waits, copier.report(port.now()).not_copied.len()), expected, "{row:?}");
    }
}

#[test]
fn a_copy_from_an_earlier_epoch_of_the_coordinator_does_not_count() {
    let (mut copier, at) = (OffsetCopier::default(), |ms| port_at(ms).now());
    // The request arrived at 1000. Each row has the beginning of the last copy.
    for row @ (now, epoch, copied, waits) in [
        (1000, 1, None, true),
        (2000, 2, Some(1000), true),
        (3000, 2, Some(1999), true),
        (4000, 2, Some(2000), false),
    ] {
        copier.wants.entry("g".into()).or_default().copied = copied.map(at);
        let (asker, held_since) = (Asker::Fetch { is_last: false }, Some(at(1000)));
        let demand = Demand { group: "g", topics: &[], asker, held_since, epoch: Epoch(epoch) };
        assert_eq!(copier.awaits(&mut port_at(now), NAME, demand), waits, "{row:?}");
        assert_eq!(copier.waiting(false).len(), usize::from(waits), "{row:?}");
    }
}

#[test]
fn a_refused_copy_does_not_count() {
    let (mut copier, at) = (OffsetCopier::default(), |ms| port_at(ms).now());
    let (asker, held_since) = (Asker::Fetch { is_last: false }, Some(at(1000)));
    let demand = Demand { group: "g", topics: &[], asker, held_since, epoch: Epoch(1) };
    copier.wants.insert("g".into(), Want { copied: Some(at(1000)), ..Want::default() });
    assert!(!copier.awaits(&mut port_at(1100), NAME, demand));
    copier.on_appended(at(1200), "g", 0, None);
    assert!(copier.awaits(&mut port_at(1300), NAME, demand));
    assert_eq!(copier.waiting(false).len(), 1);
}

#[test]
fn a_round_is_reported_for_the_coordinators_that_have_committed_it() {
    let need = Need::Committed { log: LogId(7), epoch: Epoch(1), end: Offset(9) };
    // What the second coordinator has appended, and what has become of that.
    for row @ (appended, is_committed, expected) in [
        (Some(need), Some(true), &[0, 1][..]),
        (Some(need), Some(false), &[]),
        (Some(need), None, &[0]),
        (None, Some(true), &[0]),
    ] {
        let running = Some(Covered { began: Mono(0), from: Offset(0), coordinators: vec![0, 1] });
        let mut copier = OffsetCopier { running, ..Default::default() };
        let outcome = Outcome { is_complete: true, ..Outcome::default() };
        copier.end_periodic(&mut port_at(0), &[0, 1], outcome);
        copier.on_appended(Mono(0), "g", 1, appended);
        copier.await_commits(&|_| is_committed);
        assert_eq!(copier.report(Mono(0)).coordinators, expected, "{row:?}");
    }
}

#[test]
fn a_periodic_round_does_not_overwrite_the_offsets_of_a_later_urgent_one() {
    let metadata = metadata(&[("t", Phase::Mirroring)]);
    let topic = metadata.topic("t").expect("a topic");
    // The urgent round needs several turns for them.
    let groups = Vec::from_iter((0..450).map(|n| Str::from(&*format!("g{n}"))));
    let mut copier = OffsetCopier {
        periodic: Round::storing((Mono(0), false), topic, &groups, 5),
        running: Some(Covered { began: Mono(0), from: Offset(0), coordinators: vec![0] }),
        urgent: Round::storing((Mono(1), true), topic, &groups, 9),
        wants: groups.iter().map(|group| (group.clone(), Want::default())).collect(),
        ..Default::default()
    };
    let here = Holdings {
        metadata: &metadata,
        has_room: true,
        is_congested: false,
        leader_of: &|_| None,
        coordinators: &|| vec![0],
        is_committed: &|_| Some(true),
        groups_of: &|_| Vec::new(),
        copies_of: &|_| Vec::new(),
    };
    let mut stored = BTreeMap::new();
    while copier.running.is_some() {
        for one in copier.advance(&mut port_at(1000), here, &source()) {
            stored.insert(one.group, one.offsets[0].commit.offset);
        }
    }
    assert_eq!(Vec::from_iter(stored.values().copied()), [9; 450]);
}

#[test]
fn a_share_group_that_lacks_its_records_waits_alone() {
    let want = Want { is_share: true, ..Want::default() };
    let mut copier = OffsetCopier {
        running: Some(Covered { began: Mono(0), from: Offset(0), coordinators: vec![0] }),
        wants: ["a", "b"].map(|group| (Str::of(group), want.clone())).into_iter().collect(),
        ..Default::default()
    };
    let lagging = BTreeSet::from_iter([Str::of("a")]);
    let outcome = Outcome { is_complete: true, lagging, ..Outcome::default() };
    copier.end_periodic(&mut port_at(1000), &[0], outcome);
    assert_eq!(Vec::from_iter(copier.waiting(true).keys().map(|group| &**group)), ["a"]);
    assert!(copier.stored.is_some());
}

#[test]
fn a_group_whose_last_commit_is_on_the_source_is_named() {
    // Its offsets here and there, in successive rounds.
    for (rounds, has_members, expected) in [
        (&[(11, 10), (20, 10)][..], false, None),
        (&[(11, 90)], false, Some(Severity::Missing)),
        (&[(11, 90)], true, Some(Severity::Warning)),
        (&[(99, 10), (99, 20), (99, 20)], false, Some(Severity::Missing)),
        (&[(99, 10), (99, 20), (100, 20)], false, None),
        (&[(11, 90), (90, 90)], false, None),
    ] {
        let mut findings = Findings::default();
        for &(sum_here, sum_there) in rounds {
            let is_behind = sum_here < sum_there;
            let kept = Kept {
                partitions: 1,
                sum_here,
                sum_there,
                is_behind,
                has_members,
                has_later: false,
            };
            findings.on_stored("g", Ok(kept));
            findings.end_round(true);
        }
        findings.end_round(false);
        let found = findings.notes(Mono(0)).first().map(|note| note.severity);
        assert_eq!(found, expected, "{rounds:?}");
    }
}

#[test]
fn a_list_of_groups_is_complete_only_with_every_coordinator() {
    // The error and leader of `__consumer_offsets`, and what a Sordini has listed of it.
    for (error_code, leader_id, listed, expected) in [
        (0, 1, None, Listing::LedBy(vec![("old:1".into(), 4)])),
        (0, -1, None, Listing::Incomplete),
        (0, 2, None, Listing::Incomplete),
        (3, -1, None, Listing::Complete),
        (29, -1, None, Listing::Unknown),
        (29, -1, Some(vec![0]), Listing::Complete),
        (0, 1, Some(vec![]), Listing::Incomplete),
    ] {
        let partitions =
            vec![MetadataResponsePartition { leader_id, leader_epoch: 4, ..Default::default() }];
        let name = Some(OFFSETS_TOPIC.into());
        let topics =
            vec![MetadataResponseTopic { name, error_code, partitions, ..Default::default() }];
        let brokers = vec![MetadataResponseBroker {
            node_id: 1,
            host: "old".into(),
            port: 1,
            ..Default::default()
        }];
        let view = View::of(MetadataResponse { brokers, topics, ..Default::default() });
        let coverage =
            listed.map(|listed| Coverage { partitions: 1, listed, ..Default::default() });
        let unknown_tags = coverage.map(|one| one.to_tags()).unwrap_or_default();
        let response = ListGroupsResponse { unknown_tags, ..Default::default() };
        assert_eq!(Listing::of(&view, &[&response]), expected);
    }
}
