//! `/metrics` in Prometheus's text format.
//!
//! Names that begin with `kafka_` are those of Kafka's JMX exporter, or for groups those of
//! `kafka_exporter`. Metrics that Kafka lacks begin with `sordini_`. The format is simple enough to
//! write here.

mod balance;
mod clients;
mod cluster;
mod mirrors;
mod remote;
mod shares;

use crate::process;
use sordini_broker::report::{Report, Stages};
use sordini_broker::{Certificates, Monitor};
use sordini_core::api;
use sordini_core::counts::{Times, Traffic};
use sordini_core::report::{BrokerRow, GroupRow, OffsetRow, PartitionRow, Row};
use sordini_wire::error::ErrorCode;
use std::collections::BTreeMap;
use std::fmt::{Display, Write};
use std::time::{Duration, Instant};

/// The content type.
pub const KIND: &str = "text/plain; version=0.0.4; charset=utf-8";
/// Quantiles cover one to two such windows.
const WINDOW: Duration = Duration::from_secs(60);
const QUANTILES: [f64; 4] = [0.5, 0.95, 0.99, 0.999];
/// The bounds of a histogram's buckets, as powers of two of microseconds: 32 us to 4 s.
const BOUNDS: std::ops::RangeInclusive<u32> = 5..=22;
/// The group states that Kafka counts.
const STATES: [&str; 4] = ["PreparingRebalance", "CompletingRebalance", "Stable", "Empty"];

/// A name suffix, its help text, and its value.
type Family<T> = (&'static str, &'static str, fn(&T) -> u64);

/// The response being built.
#[derive(Default)]
struct Text(String);

impl Text {
    /// Begins a family of samples.
    fn family(&mut self, name: &str, kind: &str, help: &str) {
        let _ = writeln!(self.0, "# HELP {name} {help}\n# TYPE {name} {kind}");
    }

    fn sample(&mut self, name: &str, labels: &[(&str, &dyn Display)], value: impl Display) {
        self.0.push_str(name);
        for (n, (label, text)) in labels.iter().enumerate() {
            let _ = write!(self.0, "{}{label}=\"", if n == 0 { '{' } else { ',' });
            let _ = write!(Escaped(&mut self.0), "{text}");
            self.0.push('"');
        }
        let _ = writeln!(self.0, "{} {value}", if labels.is_empty() { "" } else { "}" });
    }

    /// A family of one sample.
    fn one(&mut self, name: &str, kind: &str, help: &str, value: impl Display) {
        self.family(name, kind, help);
        self.sample(name, &[], value);
    }

    /// A summary's samples; `all` since the start, `recent` for the quantiles.
    fn summary(
        &mut self,
        name: &str,
        label: Option<(&str, &dyn Display)>,
        all: &Times,
        recent: &Times,
    ) {
        let label = || label.into_iter();
        for quantile in QUANTILES {
            let labels: Vec<_> = label().chain([("quantile", &quantile as &dyn Display)]).collect();
            let ms = recent.quantile(quantile).map_or(f64::NAN, |ns| ns / 1e6);
            self.sample(name, &labels, ms);
        }
        let labels: Vec<_> = label().collect();
        self.sample(&format!("{name}_sum"), &labels, all.sum_ns as f64 / 1e6);
        self.sample(&format!("{name}_count"), &labels, all.count);
    }
}

/// Escapes a label value.
struct Escaped<'a>(&'a mut String);

impl Write for Escaped<'_> {
    fn write_str(&mut self, text: &str) -> std::fmt::Result {
        for c in text.chars() {
            match c {
                '\\' => self.0.push_str("\\\\"),
                '"' => self.0.push_str("\\\""),
                '\n' => self.0.push_str("\\n"),
                other => self.0.push(other),
            }
        }
        Ok(())
    }
}

/// Latency histograms by request name.
type Histograms = BTreeMap<String, Times>;

/// State kept between scrapes.
#[derive(Default)]
pub struct ScrapeState {
    /// The histograms at the start of the previous window and of the current one.
    past: Option<[(Instant, Histograms); 2]>,
    /// The largest total so far: deleting a topic during a report must not lower a counter.
    total: Traffic,
}

impl ScrapeState {
    /// The part of `all` that was recorded recently.
    fn recent(&mut self, now: Instant, all: &Histograms) -> Histograms {
        let past = self.past.get_or_insert_with(|| [(now, Histograms::new()), (now, all.clone())]);
        if now - past[1].0 >= WINDOW {
            past.swap(0, 1);
            past[1] = (now, all.clone());
        }
        let before = &past[0].1;
        let since = |(name, times): (&String, &Times)| {
            (name.clone(), before.get(name).map_or(times.clone(), |before| times.since(before)))
        };
        all.iter().map(since).collect()
    }
}

/// A request's name in Kafka's metrics, which count replica fetches separately.
fn request_name(key: i16) -> String {
    match api::row(key).map(|row| row.name) {
        Some("Fetch") => "FetchConsumer".into(),
        Some(name) => name.into(),
        None => key.to_string(),
    }
}

/// The whole page.
pub fn page(report: &Report, is_ready: bool, state: &mut ScrapeState, monitor: &Monitor) -> String {
    let mut text = Text::default();
    let rows = report.rows();
    let Some(Row::Broker(broker)) = rows.clone().next() else { return text.0 };
    let partitions: Vec<&PartitionRow> = rows
        .clone()
        .filter_map(|row| if let Row::Partition(row) = row { Some(row) } else { None })
        .collect();
    let groups = rows.clone().filter_map(|r| if let Row::Group(r) = r { Some(r) } else { None });
    let offsets = rows.filter_map(|row| if let Row::Offset(row) = row { Some(row) } else { None });
    traffic(&mut text, broker, &partitions, state);
    requests(&mut text, broker, report, state);
    stages(&mut text, &report.stages);
    logs(&mut text, broker, &partitions);
    remote::write(&mut text, broker, &partitions);
    remote::status(&mut text, report.store_status());
    of_groups(&mut text, &groups.collect::<Vec<_>>(), &offsets.collect::<Vec<_>>());
    text.family("sordini_build_info", "gauge", "Always 1; the label has the node's release.");
    text.sample("sordini_build_info", &[("version", &env!("CARGO_PKG_VERSION"))], 1);
    text.one("sordini_ready", "gauge", "1 while the broker is ready.", u8::from(is_ready));
    cluster::write(&mut text, broker, report);
    if let Some(status) = report.balance_status() {
        balance::write(&mut text, status);
    }
    mirrors::write(&mut text, report);
    faults(&mut text, report, &partitions);
    levels(&mut text, broker);
    guards(&mut text, broker);
    of_certificates(&mut text, &monitor.certificates);
    let help = "Certificates and secrets whose last reload has failed.";
    text.one("sordini_reload_failures", "gauge", help, monitor.reload_failures());
    let shares = report.rows().filter_map(|r| if let Row::Share(r) = r { Some(r) } else { None });
    shares::write(&mut text, broker, &shares.collect::<Vec<_>>());
    let pushed =
        report.rows().filter_map(|r| if let Row::ClientMetrics(r) = r { Some(r) } else { None });
    let pushed = pushed.map(|row| (row, report.requested_metrics(row)));
    clients::write(&mut text, &pushed.collect::<Vec<_>>());
    let (help, busy) = ("CPU time of the event loop.", report.loop_busy.as_secs_f64());
    text.one("sordini_event_loop_busy_seconds_total", "counter", help, busy);
    text.one(
        "sordini_report_seconds",
        "gauge",
        "Event-loop time spent collecting these metrics.",
        report.loop_time.as_secs_f64(),
    );
    text.0
}

fn faults(text: &mut Text, report: &Report, rows: &[&PartitionRow]) {
    let help = "Age of the oldest journal write that is not yet synced.";
    text.one("sordini_pending_sync_seconds", "gauge", help, report.pending_sync.as_secs_f64());
    let (events, corrupt) = (report.events, rows.iter().map(|row| row.corrupt).sum::<u64>());
    let help = "Ranges of record batches that were found to be corrupt.";
    text.one("sordini_corrupt_ranges_total", "counter", help, events.corrupt_ranges);
    let help = "Corrupt ranges that were repaired from another replica.";
    text.one("sordini_repaired_ranges_total", "counter", help, events.repaired_ranges);
    text.one("sordini_corrupt_records", "gauge", "Offsets that await repair.", corrupt);
}

fn guards(text: &mut Text, broker: &BrokerRow) {
    let (refusals, (groups, transactions)) = (broker.refusals, broker.state_bytes);
    let help = "Requests of which an ACL check denied some part.";
    text.one("sordini_denied_requests_total", "counter", help, refusals.denied_requests);
    text.one("sordini_failed_logins_total", "counter", "Failed logins.", refusals.failed_logins);
    text.one("sordini_group_state_bytes", "gauge", "Use of max.group.state.bytes.", groups);
    let help = "Use of max.transaction.state.bytes.";
    text.one("sordini_transaction_state_bytes", "gauge", help, transactions);
}

fn traffic(text: &mut Text, broker: &BrokerRow, rows: &[&PartitionRow], state: &mut ScrapeState) {
    let mut topics: BTreeMap<&str, Traffic> = BTreeMap::new();
    let mut total = broker.deleted;
    for row in rows {
        topics.entry(&row.topic).or_default().add(&row.traffic);
        total.add(&row.traffic);
    }
    let before = state.total;
    state.total = Traffic {
        bytes_in: total.bytes_in.max(before.bytes_in),
        records_in: total.records_in.max(before.records_in),
        bytes_out: total.bytes_out.max(before.bytes_out),
    };
    let families: [Family<Traffic>; 3] = [
        ("bytesin", "Bytes of record batches produced", |traffic| traffic.bytes_in),
        ("messagesin", "Records produced", |traffic| traffic.records_in),
        ("bytesout", "Bytes of record batches fetched", |traffic| traffic.bytes_out),
    ];
    for (name, help, value) in families {
        let name = format!("kafka_server_brokertopicmetrics_{name}_total");
        text.family(&name, "counter", &format!("{help}; the sample without a topic is the total."));
        text.sample(&name, &[], value(&state.total));
        for (topic, traffic) in &topics {
            text.sample(&name, &[("topic", topic)], value(traffic));
        }
    }
}

fn requests(text: &mut Text, broker: &BrokerRow, report: &Report, state: &mut ScrapeState) {
    const TIMES: &str = "kafka_network_requestmetrics_totaltimems";
    const COUNT: &str = "kafka_network_requestmetrics_requests_total";
    const ERRORS: &str = "kafka_network_requestmetrics_errors_total";
    const SYNCS: &str = "kafka_log_logflushstats_logflushrateandtimems";
    let by_key = broker.requests.by_key().iter();
    let mut all: Histograms =
        by_key.map(|(key, times)| (request_name(*key), times.clone())).collect();
    all.insert(String::new(), report.syncs.clone());
    let recent = state.recent(Instant::now(), &all);
    all.remove("");
    text.family(COUNT, "counter", "Requests completed.");
    for (name, times) in &all {
        text.sample(COUNT, &[("request", name)], times.count);
    }
    text.family(ERRORS, "counter", "Error codes in responses, one for each failed item.");
    for ((key, code), count) in broker.errors.by_code() {
        let (request, error) = (request_name(*key), ErrorCode(*code).name());
        text.sample(ERRORS, &[("request", &request), ("error", &error)], count);
    }
    text.family(
        TIMES,
        "summary",
        "Total request time in ms; quantiles cover the last one to two minutes.",
    );
    for (name, times) in &all {
        text.summary(TIMES, Some(("request", name)), times, &recent[name]);
    }
    text.family(SYNCS, "summary", "Time to write and sync a journal commit batch, in ms.");
    text.summary(SYNCS, None, &report.syncs, &recent[""]);
}

fn stages(text: &mut Text, stages: &Stages) {
    const NAME: &str = "sordini_stage_seconds";
    let Stages { queue, write, sync, replicate, respond, .. } = stages;
    let names = ["queue", "write", "sync", "replicate", "respond"];
    text.family(NAME, "histogram", "Time spent in each stage of a Produce request.");
    for (stage, times) in names.iter().zip([queue, write, sync, replicate, respond]) {
        let bucket = format!("{NAME}_bucket");
        for power in BOUNDS {
            let bound = f64::from(1 << power) / 1e6;
            text.sample(&bucket, &[("stage", stage), ("le", &bound)], times.below(power));
        }
        text.sample(&bucket, &[("stage", stage), ("le", &"+Inf")], times.count);
        text.sample(&format!("{NAME}_sum"), &[("stage", stage)], times.sum_ns as f64 / 1e9);
        text.sample(&format!("{NAME}_count"), &[("stage", stage)], times.count);
    }
}

fn logs(text: &mut Text, broker: &BrokerRow, rows: &[&PartitionRow]) {
    text.one(
        "kafka_server_replicamanager_partitioncount",
        "gauge",
        "Partitions on this broker.",
        broker.partitions,
    );
    let families: [Family<PartitionRow>; 4] = [
        ("size", "Bytes of a partition's record batches.", |row| row.bytes),
        ("numlogsegments", "Segments of a partition.", |row| row.segments as u64),
        ("logstartoffset", "Log start offset of a partition.", |row| row.start.0),
        ("logendoffset", "High watermark of a partition.", |row| row.end.0),
    ];
    for (name, help, value) in families {
        let name = format!("kafka_log_log_{name}");
        text.family(&name, "gauge", help);
        for row in rows {
            text.sample(&name, &[("topic", &row.topic), ("partition", &row.partition)], value(row));
        }
    }
}

fn of_groups(text: &mut Text, groups: &[&GroupRow], offsets: &[&OffsetRow]) {
    const MANAGER: &str = "kafka_coordinator_group_groupmetadatamanager_numgroups";
    text.one(MANAGER, "gauge", "Consumer groups.", groups.len());
    for state in STATES {
        let name = format!("{MANAGER}{}", state.to_lowercase());
        let there = groups.iter().filter(|group| group.state == state).count();
        text.one(&name, "gauge", &format!("Consumer groups in the state {state}."), there);
    }
    let name = "kafka_consumergroup_members";
    text.family(name, "gauge", "Members of a group.");
    for row in groups {
        text.sample(name, &[("consumergroup", &row.group)], row.members);
    }
    let name = "kafka_consumergroup_current_offset";
    text.family(name, "gauge", "The offset that a group has committed for a partition.");
    for row in offsets {
        text.sample(name, &offset_labels(row), row.committed);
    }
    let name = "kafka_consumergroup_lag";
    text.family(name, "gauge", "Consumer lag of a group on a partition, in offsets.");
    for (row, lag) in offsets.iter().filter_map(|row| Some((row, row.lag?))) {
        text.sample(name, &offset_labels(row), lag);
    }
    let unknown = offsets.iter().filter(|row| row.lag.is_none()).count();
    let help = "Committed offsets whose lag is missing because no leader has responded.";
    text.one("sordini_consumergroup_lag_unknown", "gauge", help, unknown);
    let mut sums: BTreeMap<(&str, &str), i64> = BTreeMap::new();
    for row in offsets {
        // A negative lag must not cancel another partition's.
        *sums.entry((&row.group, &row.topic)).or_default() += row.lag.unwrap_or(0).max(0);
    }
    let name = "kafka_consumergroup_lag_sum";
    text.family(name, "gauge", "Consumer lag of a group on a topic, in offsets.");
    for ((group, topic), lag) in sums {
        text.sample(name, &[("consumergroup", &group), ("topic", &topic)], lag);
    }
}

fn offset_labels(row: &OffsetRow) -> [(&'static str, &dyn Display); 3] {
    [("consumergroup", &row.group), ("topic", &row.topic), ("partition", &row.partition)]
}

fn levels(text: &mut Text, broker: &BrokerRow) {
    const CONNECTIONS: &str = "kafka_server_socket_server_metrics_connection_count";
    text.one(CONNECTIONS, "gauge", "Open client connections.", broker.connections);
    let help = "File removals and other clean-ups that failed, or left foreign files behind.";
    text.one("sordini_cleanup_failures_total", "counter", help, broker.cleanup_failures);
    let (spare_bytes, recycled) = broker.recycling;
    let help = "Segments that reused the file of a deleted segment.";
    text.one("sordini_segments_recycled_total", "counter", help, recycled);
    let help = "Bytes of the segment files that are kept for reuse, or are being overwritten.";
    text.one("sordini_recycle_pool_bytes", "gauge", help, spare_bytes);
    let (journal, used) = broker.journal;
    let (cached, unwritten) = broker.cached;
    let pid = std::process::id();
    let gauges = [
        (
            "sordini_disk_free_bytes",
            "Free bytes of the data directory's file system.",
            Some(broker.disk_free),
        ),
        ("sordini_disk_size_bytes", "Size of the data directory's file system.", broker.disk_bytes),
        (
            "sordini_read_only",
            "1 while produce requests are rejected because the disk is nearly full.",
            Some(broker.read_only.into()),
        ),
        ("sordini_journal_size_bytes", "Bytes of the journal's files.", Some(journal)),
        (
            "sordini_journal_used_bytes",
            "Bytes of the journal that no checkpoint covers.",
            Some(used),
        ),
        ("sordini_cache_bytes", "Bytes of record batches in memory.", Some(cached)),
        (
            "sordini_cache_unwritten_bytes",
            "Cached bytes not yet written to a segment.",
            Some(unwritten),
        ),
        ("sordini_uptime_seconds", "Time since the broker started.", Some(broker.up_ms / 1000)),
        (
            "process_resident_memory_bytes",
            "Resident memory of the process.",
            process::resident(pid),
        ),
    ];
    for (name, help, value) in gauges {
        if let Some(value) = value {
            text.one(name, "gauge", help, value);
        }
    }
    if let Some(used) = process::used(pid) {
        let name = "process_cpu_seconds_total";
        text.one(name, "counter", "CPU time of the process.", used.as_secs_f64());
    }
}

fn of_certificates(text: &mut Text, certificates: &Certificates) {
    let mut days = certificates.days_left().peekable();
    if days.peek().is_some() {
        let name = "sordini_certificate_days_left";
        text.family(name, "gauge", "Days until the certificate of a listener expires.");
        days.for_each(|(listener, days)| text.sample(name, &[("listener", &listener)], days));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_of_users_stays_within_its_quotes() {
        let mut text = Text::default();
        text.sample("lag", &[("consumergroup", &"a\"b\\c\nd"), ("partition", &3)], 7);
        assert_eq!(text.0, "lag{consumergroup=\"a\\\"b\\\\c\\nd\",partition=\"3\"} 7\n");
    }

    #[test]
    fn quantiles_forget_what_is_over() {
        let mut state = ScrapeState::default();
        let (start, mut all) =
            (Instant::now(), Histograms::from([("Produce".into(), Times::default())]));
        let mut count = |state: &mut ScrapeState, s: u64, add: u64| {
            (0..add).for_each(|_| all.get_mut("Produce").expect("there").add(1000));
            state.recent(start + Duration::from_secs(s), &all)["Produce"].count
        };
        assert_eq!(count(&mut state, 0, 5), 5);
        assert_eq!(count(&mut state, 30, 2), 7);
        // The first five were recorded before the first scrape.
        assert_eq!(count(&mut state, 60, 1), 3);
        assert_eq!(count(&mut state, 119, 1), 4);
        assert_eq!(count(&mut state, 121, 0), 1);
    }
}
