//! The timeline page: one HTML file without scripts or external resources.

use super::meter::Meter;
use super::report::{Report, Row};
use crate::output::{count, story};
use sordini_client::time::rfc3339;
use std::cmp::Reverse;
use std::ops::Range;
use std::time::Duration;

/// Sizes in the picture's own units.
const NAMES_WIDTH: f64 = 190.0;
const PLOT_WIDTH: f64 = 980.0;
const ROW_HEIGHT: f64 = 24.0;
const LEADER_HEIGHT: f64 = 16.0;
const GAP: f64 = 3.0;
const LETTER_WIDTH: f64 = 7.0;
/// The most windows in the table.
const LISTED_MAX: usize = 100;

pub fn render(report: &Report, broker: &str) -> String {
    let errors = report.errors.iter().map(story);
    let (class, title, lines) = match (report.violations.len(), report.errors.len()) {
        (0, 0) => ("good", "No violation".into(), report.summary()),
        (0, _) => ("", "Not verified".into(), errors.collect()),
        (number, _) => {
            let lines = report.violations.iter().cloned().chain(errors).collect();
            ("", count(number as u64, "violation"), lines)
        }
    };
    let lines: String = lines.iter().map(|line| format!("<li>{}</li>", escape(line))).collect();
    let (begun, length) = (rfc3339(report.begun_ms), span(report.length));
    let (broker, records) = (escape(broker), count(report.records, "record"));
    let (style, timeline, windows) = (include_str!("page.css"), timeline(report), windows(report));
    format!(
        r#"<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>sordini watch: {title}</title>
<style>{style}</style>
<h1 class="{class}">{title}</h1>
<p>sordini watch at {broker}, from {begun} for {length}; {records} acknowledged</p>
<ul>{lines}</ul>
<h2>Timeline</h2>
<p><span class="key latency"></span>latency, from 1 ms to 1 s on a logarithmic scale
<span class="key window"></span>unavailable
<span class="key violation"></span>violation, where the records were written
<span class="key leader"></span>leader</p>
<figure>{timeline}</figure>
{windows}
</html>
"#
    )
}

/// The picture, drawn from top to bottom.
struct Plot {
    length: Duration,
    y: f64,
    svg: String,
}

fn timeline(report: &Report) -> String {
    let length = report.length.max(Duration::from_millis(1));
    let mut plot = Plot { length, y: 22.0, svg: String::new() };
    for (index, row) in report.rows.iter().enumerate() {
        // A writer and its reader form a group.
        plot.y += if index % 2 == 0 && index > 0 { 3.0 * GAP } else { 0.0 };
        plot.leaders(&row.meter);
        plot.row(row);
    }
    let (axis, width) = (plot.axis(), NAMES_WIDTH + PLOT_WIDTH + 30.0);
    let Plot { y, svg, .. } = plot;
    format!(r#"<svg viewBox="0 0 {width} {y}" role="img" aria-label="Timeline">{axis}{svg}</svg>"#)
}

impl Plot {
    fn x(&self, time: Duration) -> f64 {
        NAMES_WIDTH + PLOT_WIDTH * time.div_duration_f64(self.length).min(1.0)
    }

    fn axis(&self) -> String {
        let steps = [1, 2, 5, 10, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21_600, 43_200];
        let mut steps = steps.into_iter().chain((0..40).map(|doubled| 86_400 << doubled));
        let seconds = self.length.as_secs();
        let step = steps.find(|step| seconds / step <= 12).unwrap_or(u64::MAX);
        let (unit, name) = match step {
            ..60 => (1, "s"),
            60..3600 => (60, "min"),
            _ => (3600, "h"),
        };
        let tick = |n: u64| {
            let (x, y, label) = (self.x(Duration::from_secs(n * step)), self.y, n * step / unit);
            format!(
                "<line x1='{x:.1}' x2='{x:.1}' y1='16' y2='{y}'/>\
                 <text class='axis' x='{x:.1}' y='12'>{label} {name}</text>"
            )
        };
        (0..=seconds / step).map(tick).collect()
    }

    fn name(&mut self, name: &str, height: f64) {
        let (x, y) = (NAMES_WIDTH - 8.0, self.y + height / 2.0 + 4.0);
        self.svg += &format!("<text class='name' x='{x}' y='{y}'>{}</text>", escape(name));
    }

    /// A bar with a tooltip, and with `label` if that fits.
    fn bar(&mut self, class: &str, time: Range<Duration>, height: f64, label: &str, tip: &str) {
        let (x, y) = (self.x(time.start), self.y);
        let width = (self.x(time.end) - x - 1.0).max(3.0);
        self.svg += &format!(
            "<rect class='{class}' x='{x:.1}' y='{y}' width='{width:.1}' height='{height}'>\
             <title>{}</title></rect>",
            escape(tip)
        );
        if !label.is_empty() && label.len() as f64 * LETTER_WIDTH + 6.0 <= width {
            let (x, y, label) = (x + 4.0, y + height / 2.0 + 4.0, escape(label));
            self.svg += &format!("<text class='on-{class}' x='{x:.1}' y='{y}'>{label}</text>");
        }
    }

    fn leaders(&mut self, meter: &Meter) {
        if meter.leaders.is_empty() {
            return;
        }
        let ends = meter.leaders.iter().skip(1).map(|(since, _)| *since).chain([self.length]);
        for (&(since, leader), end) in meter.leaders.iter().zip(ends) {
            let (class, label) = match leader {
                ..0 => ("track", "no leader".into()),
                _ => ("leader", format!("node {leader}")),
            };
            let tip = format!("{label} from {}", span(since));
            self.bar(class, since..end, LEADER_HEIGHT, &label, &tip);
        }
        self.y += LEADER_HEIGHT + GAP;
    }

    fn row(&mut self, Row { meter, marks }: &Row) {
        self.name(&meter.name, ROW_HEIGHT);
        let slowest = format!("{}: the slowest took {}", meter.name, span(meter.slowest));
        self.bar("track", Duration::ZERO..self.length, ROW_HEIGHT, "", &slowest);
        let (mut path, bottom) = (String::new(), self.y + ROW_HEIGHT);
        for (bucket, index) in meter.buckets.iter().zip(0..) {
            let Some(slowest) = bucket.slowest else { continue };
            let decades = (slowest.as_secs_f64() * 1e3).log10().clamp(0.0, 3.0);
            let top = bottom - 2.0 - (ROW_HEIGHT - 2.0) * decades / 3.0;
            let [from, to] = [index, index + 1].map(|n| self.x(meter.bucket_length * n));
            path += &format!("M{from:.1} {bottom}V{top:.1}H{to:.1}V{bottom}z");
        }
        self.svg += &format!("<path class='latency' d='{path}'/>");
        for window in &meter.windows {
            let (length, start) = (span(window.length), window.start);
            let cause = window.cause.as_deref().unwrap_or_default();
            let tip = format!("unavailable for {length} from {}\n{cause}", span(start));
            self.bar("window", start..start + window.length, ROW_HEIGHT, &length, &tip);
        }
        for (time, label) in marks {
            self.bar("violation", time.clone(), ROW_HEIGHT, label, label);
        }
        self.y += ROW_HEIGHT + GAP;
    }
}

/// The table of the longest windows.
fn windows(report: &Report) -> String {
    let meters = || report.rows.iter().map(|row| &row.meter);
    let total: u64 = meters().map(|meter| meter.outages.0).sum();
    let named = meters().flat_map(|meter| meter.windows.iter().map(move |w| (&meter.name, w)));
    let mut windows: Vec<_> = named.collect();
    if windows.is_empty() {
        return "<h2>Always available</h2>".into();
    }
    windows.sort_unstable_by_key(|(_, window)| Reverse(window.length));
    windows.truncate(LISTED_MAX);
    windows.sort_unstable_by_key(|(_, window)| window.start);
    let mut html = format!("<h2>Unavailable in {}</h2>", count(total, "window"));
    if total > windows.len() as u64 {
        html += &format!("<p>These are the {} longest.</p>", windows.len());
    }
    html += "<table><tr><th>operation<th>from<th>time<th>for<th>first error";
    for (name, window) in windows {
        let time = rfc3339(report.begun_ms + window.start.as_millis() as i64);
        let cause = window.cause.as_deref().unwrap_or("slow, or retried by the client");
        let cells = [name, &span(window.start), &time, &span(window.length), cause];
        html += "\n<tr>";
        html.extend(cells.map(|cell| format!("<td>{}", escape(cell))));
    }
    html + "</table>"
}

fn span(time: Duration) -> String {
    match time.as_secs() {
        0 => format!("{} ms", time.as_millis()),
        1..600 => format!("{:.1} s", time.as_secs_f64()),
        seconds @ 600..3600 => format!("{} min {} s", seconds / 60, seconds % 60),
        seconds => format!("{} h {} min", seconds / 3600, seconds / 60 % 60),
    }
}

/// For the content of an element. Error messages come from the broker.
fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_is_drawn_where_it_was_written_and_a_brokers_text_stays_text() {
        let seconds = Duration::from_secs;
        let mut meter = Meter::new("writes".into(), seconds(1));
        for (begin, end, progress) in [(0, 0, 10), (5, 5, 20), (6, 9, 30)] {
            meter.begin(seconds(begin));
            meter.fail("<script>");
            meter.succeed(seconds(end), progress);
        }
        let mut row = Row::new(meter);
        row.mark_records("lost", &std::iter::once(10..20).collect());
        let violations = vec!["partition 0: lost: 10-19".into()];
        let report =
            Report { length: seconds(10), rows: vec![row], violations, ..Report::default() };
        let page = render(&report, "a:1");
        let middle = NAMES_WIDTH + PLOT_WIDTH / 2.0;
        assert!(page.contains(&format!("<rect class='violation' x='{middle:.1}'")), "{page}");
        assert!(page.contains("1 violation</h1>") && page.contains("lost: 10 records"), "{page}");
        assert!(page.contains("&lt;script&gt;") && !page.contains("<script"), "{page}");
    }
}
