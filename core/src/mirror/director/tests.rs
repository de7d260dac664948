use super::fence::Observation;
use super::missing::Missing;
use super::*;
use crate::base::mirror::Phase::*;
use crate::base::mirror::messages::{PartitionRow, TopicReport};
use crate::base::mirror::{Failure, Final, Phase};
use crate::metadata::MetadataRecord;
use crate::mirror::fixture::{NAME, apply, id_of, metadata, port_at, source};
use crate::mirror::view::View;
use sordini_wire::message::metadata::{
    MetadataResponse, MetadataResponsePartition, MetadataResponseTopic,
};

/// A copy that has caught up at offset 10.
fn report(topic: &str) -> TopicReport {
    let state = Final { end: 10, stable: 10, ..Final::default() };
    let rows =
        vec![PartitionRow { is_committed: true, is_verified: true, state, ..Default::default() }];
    TopicReport {
        topic: id_of(topic).0,
        partitions: 1,
        synced_ms: Some(0),
        rows,
        ..Default::default()
    }
}

fn decide(
    director: &mut Director,
    ms: u64,
    metadata: &Metadata,
    topics: Vec<TopicReport>,
) -> Proposals {
    let (port, config) = (&mut port_at(ms), &BrokerConfig::default());
    director.on_report(port, metadata, NodeId(1), NodeReport { topics, mirrors: Vec::new() });
    director.advance(port, cluster(metadata, config), std::iter::empty())
}

fn cluster<'a>(metadata: &'a Metadata, config: &'a BrokerConfig) -> Cluster<'a> {
    let committed = metadata.end();
    Cluster { metadata, committed, config, may_propose: true, tombstone_retention_ms: &|_| None }
}

#[test]
fn a_survey_is_complete_only_once_its_topics_are_committed() {
    let (all, config, mut survey) = (metadata(&[]), BrokerConfig::default(), Survey::default());
    survey.on_followed(Followed { end: all.end(), ..Followed::default() });
    for committed in [Offset(0), all.end()] {
        let cluster = Cluster { committed, ..cluster(&all, &config) };
        survey.advance(&mut port_at(0), cluster, &mut Proposals::default(), &source());
        assert_eq!(survey.completed.is_some(), committed == all.end());
    }
}

#[test]
fn a_cut_over_advances_only_on_evidence() {
    let healthy: fn(&mut TopicReport) = |_| {};
    // The phase, the time, the fenced source's end, the leader's report, and the next phase.
    type Row = (Phase, u64, Option<u64>, fn(&mut TopicReport), Phase);
    let rows: [Row; 15] = [
        (Stopping, 100, Some(10), healthy, Sealing),
        (Stopping, 100, None, healthy, Stopping),
        (Stopping, 100, Some(11), healthy, Stopping),
        (Stopping, 100, Some(10), |r| r.rows.clear(), Stopping),
        (Stopping, 100, Some(10), |r| r.revision = 7, Stopping),
        (Stopping, 100, Some(10), |r| r.rows[0].is_verified = false, Stopping),
        (Stopping, 100, Some(10), |r| r.rows[0].is_committed = false, Stopping),
        (Stopping, 100, Some(10), |r| r.rows[0].state.aborted = 1, Stopping),
        (Stopping, 100, None, |r| r.failures.push(Failure::default()), Mirroring),
        (Stopping, 30_000, Some(11), healthy, Mirroring),
        (Sealing, 100, Some(10), healthy, Stopped),
        (Sealing, 100, Some(11), healthy, Stopping),
        (Sealing, 100, None, healthy, Sealing),
        (Forcing, 100, None, healthy, Stopped),
        (Forcing, 100, None, |r| r.rows.clear(), Forcing),
    ];
    for (row, (phase, ms, end, change, expected)) in rows.into_iter().enumerate() {
        let (mut director, mut all) = (Director::default(), metadata(&[("t", phase)]));
        assert!(decide(&mut director, 0, &all, Vec::new()).is_empty());
        director.duties.get_mut(NAME).unwrap().cutover.fencer.observed = end.map(|end| {
            let ends = [(id_of("t"), vec![end])].into_iter().collect();
            Observation { ends, since: Mono(0), at: port_at(ms).now(), has_rested: true }
        });
        let mut report = report("t");
        change(&mut report);
        for record in decide(&mut director, ms, &all, vec![report.clone()]).records {
            apply(&mut all, record);
        }
        let entry = &all.mirrors().topics[&id_of("t")];
        assert_eq!((entry.phase, &entry.failures), (expected, &report.failures), "row {row}");
        assert_eq!(all.mirrors().mirrors[NAME].is_paused, expected == Stopped, "row {row}");
    }
}

#[test]
fn only_running_copies_hold_offsets_back() {
    for row @ (phase, synced_ms, has_failed, expected) in [
        (Mirroring, Some(700), false, Some(300)),
        (Mirroring, None, false, None),
        (Mirroring, None, true, Some(1000)),
        (Paused, None, false, Some(1000)),
    ] {
        let (mut director, all) =
            (Director::default(), metadata(&[("in", Mirroring), ("out", phase)]));
        let failures = Vec::from_iter(has_failed.then(Failure::default));
        let reports = vec![report("in"), TopicReport { synced_ms, failures, ..report("out") }];
        decide(&mut director, 1000, &all, reports);
        assert_eq!(director.duties[NAME].synced, expected.map(|ms| port_at(ms).now()), "{row:?}");
    }
}

#[test]
fn a_copy_gets_an_offsets_topic_without_a_survey() {
    for topics in [&[][..], &[("t", Stopping)]] {
        let proposals = decide(&mut Director::default(), 0, &metadata(topics), Vec::new());
        assert_eq!(proposals.needs_offsets_topic, !topics.is_empty());
    }
}

#[test]
fn force_takes_only_the_named_topics() {
    let (mut director, all) =
        (Director::default(), metadata(&[("a", Mirroring), ("b", Mirroring)]));
    let reports = ["a", "b"].map(|topic| TopicReport { producers: vec![7], ..report(topic) });
    decide(&mut director, 0, &all, reports.into());
    let plan = director.plan(&port_at(0), &all, NAME, &["a".into()], true).ok().unwrap();
    assert!(plan.keys().eq([&id_of("a")]));
}

#[test]
fn a_topic_that_matches_is_missing_until_it_has_a_whole_copy() {
    let mut all = metadata(&[("copy", Mirroring), ("done", Stopped)]);
    apply(&mut all, MetadataRecord::TopicCreated { topic: id_of("own"), name: "own".into() });
    for (name, partitions, error_code, expected) in [
        ("copy", 1, 0, None),
        ("copy", 2, 0, Some("not created")),
        ("done", 2, 0, None),
        ("new", 1, 0, Some("not created")),
        ("new", 0, 5, Some("the source says")),
        ("own", 1, 0, Some("exists here")),
        ("__broker", 1, 0, None),
    ] {
        let partition =
            |partition_index| MetadataResponsePartition { partition_index, ..Default::default() };
        let topic = MetadataResponseTopic {
            name: Some(name.into()),
            topic_id: id_of(name).into(),
            error_code,
            partitions: (0..partitions).map(partition).collect(),
            ..Default::default()
        };
        let view = View::of(MetadataResponse { topics: vec![topic], ..Default::default() });
        let mut notes = Vec::new();
        let mut missing = Missing::of(&topics::wanted(&all, &source(), &view, &mut notes).unwrap());
        missing.explain(&mut notes);
        let why = missing.remaining(&all, NAME).get(&name).copied();
        assert_eq!(why.is_some(), expected.is_some(), "{name}");
        assert!(why.unwrap_or_default().contains(expected.unwrap_or_default()), "{why:?}");
    }
}
