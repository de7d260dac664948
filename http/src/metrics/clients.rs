//! The metrics that clients push (KIP-714), decoded at each scrape.
//!
//! Only what a subscription requests is shown. Clients choose names and labels, so both are
//! sanitized, and the series are bounded: for each client, so that one cannot crowd out the others,
//! and in total.

use super::Text;
use prost::Message;
use sordini_core::report::ClientMetricsRow;
use std::collections::BTreeMap;
use std::fmt::Display;

const PREFIX: &str = "sordini_client_";
const SERIES_MAX: usize = 20_000;
const CLIENT_SERIES_MAX: usize = 500;
/// Labels of a series besides the client's, and the characters of a name or a value.
const LABELS_MAX: usize = 8;
const CHARS_MAX: usize = 160;
/// A decompressed payload, and all payloads of a scrape.
const PAYLOAD_BYTES_MAX: usize = 1 << 20;
const SCRAPE_BYTES_MAX: usize = 32 << 20;

/// The fields of OpenTelemetry's `MetricsData` that clients use. Nested messages stay encoded until
/// they are needed, which bounds the memory that a payload can take.
#[derive(Message)]
struct Resources {
    #[prost(bytes = "bytes", repeated, tag = "1")]
    items: Vec<bytes::Bytes>,
}

/// `ResourceMetrics` and `ScopeMetrics`, which both have their children in field 2.
#[derive(Message)]
struct Children {
    #[prost(bytes = "bytes", repeated, tag = "2")]
    items: Vec<bytes::Bytes>,
}

#[derive(Message)]
struct Metric {
    #[prost(string, tag = "1")]
    name: String,
    /// `Gauge` and `Sum` have their points in field 1.
    #[prost(message, optional, tag = "5")]
    gauge: Option<Resources>,
    #[prost(message, optional, tag = "7")]
    sum: Option<Resources>,
}

#[derive(Message)]
struct Point {
    #[prost(double, optional, tag = "4")]
    double: Option<f64>,
    #[prost(sfixed64, optional, tag = "6")]
    integer: Option<i64>,
    #[prost(bytes = "bytes", repeated, tag = "7")]
    attributes: Vec<bytes::Bytes>,
}

#[derive(Message)]
struct Attribute {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(message, optional, tag = "2")]
    value: Option<AnyValue>,
}

#[derive(Message)]
struct AnyValue {
    #[prost(string, optional, tag = "1")]
    text: Option<String>,
    #[prost(int64, optional, tag = "3")]
    integer: Option<i64>,
}

type Labels = BTreeMap<String, String>;

/// The series of all clients by name.
#[derive(Default)]
struct Series {
    all: BTreeMap<String, BTreeMap<Labels, f64>>,
    count: usize,
    dropped: usize,
}

/// Each row comes with the prefixes that are requested of its client.
pub(super) fn write(text: &mut Text, rows: &[(&ClientMetricsRow, &[String])]) {
    let (mut series, mut bytes_left, mut skipped) = (Series::default(), SCRAPE_BYTES_MAX, 0);
    for (row, requested) in rows {
        let payload = row.codec.decompress(&row.payload, PAYLOAD_BYTES_MAX.min(bytes_left)).ok();
        bytes_left =
            bytes_left.saturating_sub(payload.as_ref().map_or(PAYLOAD_BYTES_MAX, Vec::len));
        let added = payload.and_then(|payload| series.add(row, requested, payload));
        skipped += usize::from(added.is_none());
    }
    let help = "Clients whose pushed metrics this node has.";
    text.one("sordini_telemetry_clients", "gauge", help, rows.len());
    let help = "Those whose payload is malformed or too large.";
    text.one("sordini_telemetry_skipped_clients", "gauge", help, skipped);
    let help = "Series of clients that are left out to bound the cardinality.";
    text.one("sordini_telemetry_dropped_series", "gauge", help, series.dropped);
    for (name, samples) in &series.all {
        text.family(name, "untyped", "Pushed by clients.");
        for (labels, value) in samples {
            let labels = labels.iter().map(|(key, value)| (key.as_str(), value as &dyn Display));
            text.sample(name, &labels.collect::<Vec<_>>(), value);
        }
    }
}

impl Series {
    /// Adds a client's requested gauges and sums. `None` if its payload is malformed.
    fn add(
        &mut self,
        client: &ClientMetricsRow,
        requested: &[String],
        payload: Vec<u8>,
    ) -> Option<()> {
        let count_max = SERIES_MAX.min(self.count + CLIENT_SERIES_MAX);
        for resource in Resources::decode(bytes::Bytes::from(payload)).ok()?.items {
            for scope in Children::decode(resource).ok()?.items {
                for metric in Children::decode(scope).ok()?.items {
                    let Metric { name, gauge, sum } = Metric::decode(metric).ok()?;
                    if !requested.iter().any(|start| start == "*" || name.starts_with(start)) {
                        continue;
                    }
                    let name = name.strip_prefix("org.apache.kafka.").unwrap_or(&name);
                    let name = format!("{PREFIX}{}", identifier(name));
                    for point in gauge.or(sum).unwrap_or_default().items {
                        match self.count < count_max {
                            true => self.add_point(client, &name, Point::decode(point).ok()?)?,
                            false => self.dropped += 1,
                        }
                    }
                }
            }
        }
        Some(())
    }

    fn add_point(&mut self, client: &ClientMetricsRow, name: &str, point: Point) -> Option<()> {
        let value = point.double.or(point.integer.map(|n| n as f64));
        // Java reports a statistic without samples as NaN or an infinity.
        let Some(value) = value.filter(|value| value.is_finite()) else { return Some(()) };
        let mut labels = Labels::new();
        for attribute in point.attributes.into_iter().take(LABELS_MAX) {
            let Attribute { key, value } = Attribute::decode(attribute).ok()?;
            let value = value.and_then(|value| value.text.or(value.integer.map(|n| n.to_string())));
            // Prometheus reserves names that begin with `__`, and sets these two itself.
            let key = identifier(key.trim_start_matches(|c: char| !c.is_ascii_alphabetic()));
            if !["", "job", "instance"].contains(&key.as_str()) {
                labels.insert(key, value.unwrap_or_default().chars().take(CHARS_MAX).collect());
            }
        }
        labels.insert("client_id".into(), client.client_id.to_string());
        labels.insert("client_instance_id".into(), client.instance.to_string());
        labels.retain(|_, value| !value.is_empty());
        self.all.entry(name.to_owned()).or_default().insert(labels, value);
        self.count += 1;
        Some(())
    }
}

fn identifier(name: &str) -> String {
    name.chars().take(CHARS_MAX).map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_wire::codec::Codec;
    use sordini_wire::primitive::Uuid;

    fn client(number: u8, payload: &[u8]) -> ClientMetricsRow {
        let mut compressed = Vec::new();
        Codec::Zstd.compress(payload, None, &mut compressed);
        let (instance, client_id) = (Uuid([number; 16]), "app\"1".into());
        ClientMetricsRow { instance, client_id, codec: Codec::Zstd, payload: compressed.into() }
    }

    fn payload(name: &str, topics: impl Iterator<Item = String>) -> Vec<u8> {
        let point = |topic| {
            let value = Some(AnyValue { text: Some(topic), integer: None });
            let attribute = Attribute { key: "__topic-name".into(), value }.encode_to_vec().into();
            Point { double: Some(1.5), integer: None, attributes: vec![attribute] }.encode_to_vec()
        };
        let gauge = Some(Resources { items: topics.map(point).map(Into::into).collect() });
        let wrap = |child: Vec<u8>| Children { items: vec![child.into()] }.encode_to_vec();
        let resource = wrap(wrap(Metric { name: name.into(), gauge, sum: None }.encode_to_vec()));
        Resources { items: vec![resource.into()] }.encode_to_vec()
    }

    fn page_of(rows: &[ClientMetricsRow], requested: &[String]) -> String {
        let mut text = Text::default();
        write(&mut text, &rows.iter().map(|row| (row, requested)).collect::<Vec<_>>());
        text.0
    }

    fn page(rows: &[ClientMetricsRow]) -> String {
        page_of(rows, &["*".into()])
    }

    #[test]
    fn only_requested_metrics_are_shown_and_count_towards_the_limits() {
        let other = payload("app.consumer.lag", (0..CLIENT_SERIES_MAX).map(|n| n.to_string()));
        let wanted = payload("app.producer.rate", std::iter::once("t".into()));
        let rows = [client(1, &[other, wanted].concat())];
        let page = page_of(&rows, &["app.admin.".into(), "app.producer.".into()]);
        assert_eq!(page.matches("\nsordini_client_").count(), 1, "{page}");
        assert!(page.contains("\nsordini_client_app_producer_rate{"), "{page}");
    }

    #[test]
    fn names_and_labels_cannot_break_the_format() {
        let topics = ["a\nb".to_owned()].into_iter();
        let page = page(&[client(0, &payload("org.apache.kafka.x.y} 1\n#", topics))]);
        let sample = "sordini_client_x_y__1__{client_id=\"app\\\"1\",\
                      client_instance_id=\"AAAAAAAAAAAAAAAAAAAAAA\",topic_name=\"a\\nb\"} 1.5\n";
        assert!(page.ends_with(sample), "{page}");
    }

    #[test]
    fn one_client_cannot_crowd_out_the_others() {
        let many = payload("many", (0..CLIENT_SERIES_MAX + 7).map(|n| n.to_string()));
        let few = payload("few", std::iter::once("t".into()));
        let bomb = vec![0; PAYLOAD_BYTES_MAX + 1];
        let page = page(&[client(1, &many), client(2, &bomb), client(3, b"\xff"), client(4, &few)]);
        assert_eq!(page.matches("\nsordini_client_many{").count(), CLIENT_SERIES_MAX);
        assert_eq!(page.matches("\nsordini_client_few{").count(), 1);
        assert!(page.contains("\nsordini_telemetry_dropped_series 7\n"), "{page}");
        assert!(page.contains("\nsordini_telemetry_skipped_clients 2\n"), "{page}");
    }
}
