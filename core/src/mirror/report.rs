//! What a node tells the controller of its copies, its fenced partitions and its coordinators.

use super::fetcher::Fetcher;
use super::keyring::Keyring;
use super::logs::partition_of;
use super::offsets::OffsetCopier;
use super::port::{Port, Source};
use crate::base::mirror::messages::{MirrorReport, PartitionRow, TopicReport};
use crate::base::mirror::{Final, Note};
use crate::metadata::TopicId;
use crate::partition::Partition;
use crate::replicas::Replicas;
use sordini_btree::{BTreeMap, BTreeSet};

/// The most producers of a topic in a report.
const PRODUCERS_MAX: usize = 32;
/// The most uncompared topics in a report.
const UNCOMPARED_MAX: usize = 100;
const UNCOMPARED: &str = "it may differ from the source, since its last records here were \
                          unreadable when they had to be compared. If the source has lost records, \
                          delete it here to copy it afresh";

pub(super) fn of_mirror(
    replicas: &Replicas,
    port: &Port,
    source: &Source,
    fetcher: &mut Fetcher,
    offsets: &OffsetCopier,
    keyring: &Keyring,
) -> MirrorReport {
    let mut report = offsets.report(port.now());
    let uncompared = fetcher.copiers.values().filter(|copier| copier.is_uncompared);
    let names =
        uncompared.filter_map(|copier| Some(partition_of(replicas, copier)?.name.to_string()));
    let names = BTreeSet::from_iter(names).into_iter().take(UNCOMPARED_MAX);
    report.not_copied.extend(names.map(|name| Note::warning("topic", &name, UNCOMPARED)));
    MirrorReport {
        name: source.name.clone(),
        credentials: source.mirror.credentials.filter(|id| keyring.has_stored(*id)),
        is_busy: fetcher.take_is_busy(port.now()),
        ..report
    }
}

pub(super) fn of_copies(
    replicas: &Replicas,
    port: &Port,
    fetcher: &Fetcher,
    out: &mut Vec<TopicReport>,
) {
    let mut topics: BTreeMap<TopicId, TopicReport> = BTreeMap::new();
    for copier in fetcher.copiers.values() {
        let Some(partition) = partition_of(replicas, copier) else { continue };
        let report = topics.entry(copier.topic).or_insert_with(|| TopicReport {
            topic: copier.topic.0,
            revision: copier.revision,
            synced_ms: Some(0),
            ..TopicReport::default()
        });
        let (end, source_end) = (partition.end().0, copier.source_end);
        let behind = source_end.unwrap_or(end).saturating_sub(partition.high_watermark().0);
        let age_ms = copier.synced.map(|at| port.now().ms_since(at));
        // An idle source responds only when its wait has ended.
        let is_idle = behind == 0 && age_ms <= Some(port.timing.idle_ms);
        report.partitions += 1;
        report.lag_ms = report.lag_ms.max(age_ms.filter(|_| !is_idle).unwrap_or(0));
        report.synced_ms = report.synced_ms.zip(age_ms).map(|(all, own)| all.max(own));
        report.behind += behind;
        report.copied += partition.high_watermark().0.saturating_sub(partition.log_start().0);
        report.failures.extend(copier.failure);
        for producer in &copier.producers {
            if report.producers.len() < PRODUCERS_MAX && !report.producers.contains(producer) {
                report.producers.push(*producer);
            }
        }
        let phase = replicas.metadata.mirrors().phase(copier.topic);
        let is_fetched = phase.is_some_and(|phase| phase.is_fetched()) && copier.failure.is_none();
        let is_lost = is_fetched && copier.route.is_none();
        let problem =
            if is_lost && !fetcher.problem.is_empty() { &fetcher.problem } else { &copier.problem };
        if report.problem.is_empty() && !problem.is_empty() {
            report.problem = format!("partition {}: {problem}", copier.index);
        }
        let throttled_ms = fetcher.throttled_ms(port.now());
        if report.problem.is_empty() && throttled_ms > port.timing.throttle_notice_ms {
            report.problem = format!(
                "the throttle allows no fetch for {} s: raise it with `sordini mirror update`",
                throttled_ms / 1000
            );
        }
        if phase.is_some_and(|phase| phase.is_stopping()) {
            let mut row = row(partition);
            row.is_verified = copier.is_verified();
            (row.state.source_end, row.state.lag_ms) = (source_end, age_ms.unwrap_or(u64::MAX));
            report.rows.push(row);
        }
    }
    out.extend(topics.into_values());
}

/// The topics that another cluster is taking over.
pub(super) fn of_fenced(replicas: &Replicas, out: &mut Vec<TopicReport>) {
    let (metadata, partitions) = (&replicas.metadata, &replicas.partitions);
    for (id, entry) in metadata.mirrors().topics.iter().filter(|(_, e)| e.is_being_fenced()) {
        let all = metadata.topic_by_id(*id).into_iter().flat_map(|topic| &topic.partitions);
        let led = all.filter_map(|one| partitions.get(&one.log)).filter(|p| p.leads().is_some());
        let rows = led.map(row).collect();
        out.push(TopicReport { topic: id.0, revision: entry.revision, rows, ..Default::default() });
    }
}

fn row(partition: &Partition) -> PartitionRow {
    let (end, open) = (partition.end(), partition.transactions.open());
    let state = Final {
        end: end.0,
        stable: partition.transactions.stable(partition.start(), end).0,
        aborted: open.count() as u32,
        ..Final::default()
    };
    PartitionRow {
        partition: partition.index,
        settled: partition.replicated.replica.settled().unwrap_or(0),
        // Until a quorum has adopted the epoch, a longer log can still win an election.
        is_committed: partition.high_watermark() == end
            && partition.queue.is_empty()
            && (partition.is_sole_voter() || partition.is_epoch_adopted()),
        is_verified: false,
        state,
    }
}
