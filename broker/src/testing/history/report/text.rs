//! The report in words.

use super::{Finding, Report, ReportedFault};
use crate::testing::Fault;
use serde_json::{Value, json};

/// The most findings or faults that the text shows under one heading.
const SHOWN_MAX: usize = 5;
const RANGES_SHOWN_MAX: usize = 4;
const NAME_CHARS_MAX: usize = 100;

pub(super) fn render(report: &Report) -> String {
    let mut text = String::new();
    if report.clean && report.bugs.is_empty() {
        text.push_str("No findings.\n");
    }
    for bugs in report.bugs.chunk_by(|one, other| one.kind == other.kind) {
        text += &format!("Likely bug: {}\n", bugs[0].kind.title());
        for bug in bugs.iter().take(SHOWN_MAX) {
            text += &format!("  {}\n", bug.finding.text);
        }
        if bugs.len() > SHOWN_MAX {
            text += &format!("  and {} more\n", bugs.len() - SHOWN_MAX);
        }
        text += &format!("  Remedy: {}\n", bugs[0].remedy);
    }
    let mut section = |heading: &str, items: &mut dyn ExactSizeIterator<Item = String>| {
        let count = items.len();
        if count > 0 {
            text += &format!("{heading}:\n");
            items.take(SHOWN_MAX).for_each(|item| text += &format!("  {item}\n"));
        }
        if count > SHOWN_MAX {
            text += &format!("  and {} more\n", count - SHOWN_MAX);
        }
    };
    for (heading, findings) in report.sections() {
        section(heading, &mut findings.iter().map(|finding| finding.text.clone()));
    }
    section("Faults that fired", &mut report.faults.iter().map(fault));
    section("Faults that never fired", &mut report.unfired_faults.iter().map(fault));
    section("This report is incomplete", &mut report.incomplete.iter().cloned());
    section("Notes", &mut report.notes.iter().cloned());
    text
}

/// A user's text, shortened, and safe to print on a terminal.
fn plain(text: &str) -> String {
    let mut plain = String::new();
    for (index, c) in text.chars().enumerate() {
        match c {
            _ if index == NAME_CHARS_MAX => return plain + "...",
            _ if c.is_control() => plain.extend(c.escape_default()),
            _ => plain.push(c),
        }
    }
    plain
}

pub(super) fn quoted(name: &str) -> String {
    format!("\"{}\"", plain(name))
}

pub(super) fn count(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// JSON as words: `{"do": "stop", "node": 2}` is `stop node=2`.
fn words(value: &Value) -> String {
    let field = |(name, value): (&String, &Value)| match value {
        Value::Null | Value::Bool(false) => None,
        _ if name == "do" => Some(words(value)),
        _ => Some(format!("{}={}", plain(name), words(value))),
    };
    match value {
        Value::String(text) => plain(text),
        Value::Array(all) => all.iter().map(words).collect::<Vec<_>>().join(","),
        Value::Object(all) => all.iter().filter_map(field).collect::<Vec<_>>().join(" "),
        other => other.to_string(),
    }
}

/// What a fault does and when, such as `error NOT_COORDINATOR before`.
pub(super) fn effect(fault: &Fault) -> String {
    format!("{} {}", words(&json!(fault.kind)).replacen('=', " ", 1), words(&json!(fault.when)))
}

pub(super) fn event(kind: &str, details: &Value) -> String {
    format!("{} ({})", plain(kind), plain(&words(details)))
}

fn fault(ReportedFault { number, fault, hits }: &ReportedFault) -> String {
    let matches = Some(words(&json!(fault.matches))).filter(|words| !words.is_empty());
    let matches = matches.unwrap_or_else(|| "any request".into());
    let hits = if *hits > 0 { format!(": {}", count(*hits, "hit")) } else { String::new() };
    format!("fault {number} ({} {matches}){hits}", effect(fault))
}

fn offsets(ranges: &[[i64; 2]]) -> String {
    let range = |&[first, last]: &[i64; 2]| match first == last {
        true => first.to_string(),
        false => format!("{first}-{last}"),
    };
    let shown: Vec<_> = ranges.iter().take(RANGES_SHOWN_MAX).map(range).collect();
    let noun =
        if matches!(ranges, [[first, last]] if first == last) { "offset" } else { "offsets" };
    let more = if ranges.len() > RANGES_SHOWN_MAX { ", ..." } else { "" };
    format!("{noun} {}{more}", shown.join(", "))
}

/// The whole sentence: where, `what`, and after what.
pub(super) fn finding(finding: &Finding, what: &str) -> String {
    let mut text = format!("{}-{}", plain(&finding.topic), finding.partition);
    if !finding.offsets.is_empty() {
        text += &format!(" {}", offsets(&finding.offsets));
    }
    text = if finding.topic.is_empty() { what.to_owned() } else { format!("{text}: {what}") };
    if let Some(line) = finding.line {
        text += &format!(" [line {line}]");
    }
    if let Some(cause) = &finding.after {
        text += &format!(", after {} [line {}]", cause.text, cause.line);
    }
    text
}

pub(super) fn who(finding: &Finding) -> String {
    let client = finding.client.as_deref().map(|client| format!("client {}", quoted(client)));
    let client = client.unwrap_or_else(|| "the test broker".into());
    match &finding.group {
        Some(group) => format!("{client} of group {}", quoted(group)),
        None => client,
    }
}

fn records(finding: &Finding) -> String {
    count(finding.count, "record")
}

pub(super) fn stored_twice(f: &Finding) -> String {
    let mut first = offsets(&f.first_offsets);
    if let Some(partition) = f.first_partition.filter(|first| *first != f.partition) {
        first += &format!(" of partition {partition}");
    }
    match f.reason {
        Some("retry") => format!("{} retried {} already stored at {first}", who(f), records(f)),
        _ => format!("{} sent the key and value of {first} again ({})", who(f), records(f)),
    }
}

pub(super) fn never_stored(f: &Finding) -> String {
    let end = match f.reason.unwrap_or_default() {
        "no_response" => "got no response".into(),
        "acknowledged" => "was acknowledged and then lost".into(),
        error => format!("got {error}"),
    };
    format!("{} of {}, whose last attempt {end}", records(f), who(f))
}

pub(super) fn delivered_twice(f: &Finding) -> String {
    let certainty = match f.reason {
        Some("processed") => "that the group had already tried to commit",
        _ => "that the group had fetched and may have processed",
    };
    format!("{} got {} {certainty}", who(f), records(f))
}

pub(super) fn output_twice(f: &Finding) -> String {
    format!("{} got {} again, and the group wrote the output twice", who(f), records(f))
}

pub(super) fn skipped(f: &Finding) -> String {
    format!("{} found no committed offset, and skipped {} to the end", who(f), records(f))
}

pub(super) fn undelivered(f: &Finding) -> String {
    format!("{} committed past {} that the group never got", who(f), records(f))
}

pub(super) fn unprocessed(f: &Finding) -> String {
    let why = match f.reason {
        Some("output_failed") => "whose output was aborted or not stored",
        _ => "without output; the group commits before it writes",
    };
    format!("{} committed past {} {why}", who(f), records(f))
}

pub(super) fn read_uncommitted(f: &Finding) -> String {
    let outcome = match f.reason {
        Some("aborted") => "aborted",
        Some("open") => "open",
        _ => "committed",
    };
    format!("{} got {} of {outcome} transactions with read_uncommitted", who(f), records(f))
}

pub(super) fn aborted_delivered(f: &Finding) -> String {
    format!("{} got {} with read_uncommitted", who(f), count(f.count, "aborted record"))
}

pub(super) fn rejected_commit(f: &Finding) -> String {
    format!("{} got {} for {}", who(f), f.reason.unwrap_or_default(), count(f.count, "commit"))
}

pub(super) fn open_transaction(f: &Finding) -> String {
    let id = f.transactional_id.as_deref().map(|id| format!(" {}", quoted(id))).unwrap_or_default();
    let doubt = if f.reason.is_some() { ", unless the coordinator has aborted it" } else { "" };
    let what = if f.group.is_some() { "a commit".into() } else { records(f) };
    format!("{} has {what} in the open transaction{id}{doubt}", who(f))
}
