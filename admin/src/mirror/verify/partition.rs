//! Chooses the offsets of a partition that must be equal, and reports on them.

use super::comparison::{Comparison, Difference, Window};
use super::{Run, reader};
use crate::mirror::findings::Level;
use crate::mirror::reverse::records::Log;
use crate::mirror::session::{POLL_INTERVAL, Session};
use crate::output::{count, story};
use anyhow::{Context, Result, ensure};
use sordini_client::admin::mirror::TopicStatus;
use sordini_client::host::{Instant, sleep};
use sordini_client::{ErrorCode, Start, error_code, offsets};
use std::ops::Range;

const SOURCE: usize = 0;
const COPY: usize = 1;
/// The most offsets in memory at once.
const WINDOW: i64 = 100_000;
/// The number of ranges in a sample.
const SPOTS: i64 = 5;

pub struct Job<'a> {
    pub status: &'a TopicStatus,
    /// The source's offsets were read after the copy's, so the copy cannot be ahead of them.
    pub logs: [&'a Log; 2],
    pub index: usize,
    /// The source's end offset when the command began.
    pub end: i64,
    pub is_compacted: bool,
}

#[derive(Default)]
pub struct Totals {
    pub offsets: u64,
    pub equal: u64,
}

impl Run {
    fn side(&mut self, side: usize) -> &mut Session {
        if side == SOURCE { &mut self.pair.there } else { &mut self.pair.here }
    }
}

impl Job<'_> {
    pub fn run(&self, run: &mut Run) -> Totals {
        let (mut comparison, before) = (Comparison::default(), run.offsets_done);
        let judges_keys = self.compare(run, &mut comparison).unwrap_or_else(|error| {
            self.report(run, Level::Unknown, "records", &story(&error));
            false
        });
        let totals = Totals { offsets: run.offsets_done - before, equal: comparison.equal };
        for (difference, (number, first)) in comparison.finish(judges_keys) {
            let (kind, unit, what) = match difference {
                Difference::Content => ("content", "record", "with other contents here"),
                Difference::Outcome => ("outcome", "record", "aborted on only one side"),
                Difference::Missing => ("missing", "record", "only on the source"),
                Difference::Extra => ("extra", "record", "only here"),
                Difference::Key => ("keys", "key", "with another last value here"),
            };
            let message = format!("{} {what}, first at offset {first}", count(number, unit));
            self.report(run, Level::Problem, kind, &message);
        }
        totals
    }

    fn report(&self, run: &mut Run, level: Level, kind: &'static str, message: &str) {
        let name = format!("{}-{}", self.status.topic, self.index);
        run.findings.about(level, kind, ("partition", &name), message);
    }

    /// Returns whether the keys' last values are comparable.
    fn compare(&self, run: &mut Run, comparison: &mut Comparison) -> Result<bool> {
        let mut has = self.logs.map(|log| log.range(self.index));
        let end = self.await_end(run, &mut has)?;
        let start = self.common_start(&has).min(end);
        let mut is_whole = end - start <= run.sample;
        for Range { start: mut from, end: to } in spots(start..end, run.sample) {
            while from < to {
                match self.compare_window(run, comparison, &has, from..to.min(from + WINDOW)) {
                    Err(error) if error_code(&error) == Some(ErrorCode::OFFSET_OUT_OF_RANGE) => {
                        for side in [COPY, SOURCE] {
                            has[side].start = self.current(run, side)?.start;
                        }
                        ensure!(self.common_start(&has) > from, error);
                        (from, is_whole) = (self.common_start(&has), false);
                    }
                    next => from = next?,
                }
            }
        }
        if has.iter().any(|has| has.start < start) || self.common_start(&has) > start {
            let why = "the oldest records are deleted on one side, and were not compared";
            self.report(run, Level::Note, "retention", why);
        }
        if comparison.compacted == 0 {
            return Ok(false);
        }
        if !is_whole {
            let level = if run.sample == i64::MAX { Level::Unknown } else { Level::Note };
            let why = "compacted differently; only a complete pass (--full) compares the keys";
            self.report(run, level, "keys", why);
            return Ok(false);
        }
        if comparison.has_overflowed {
            self.report(run, Level::Unknown, "keys", "too many keys to compare all of them");
        }
        self.read_beyond(run, comparison, end).map(|()| true)
    }

    /// A copy's start follows the source's. After the cut-over it has its own retention.
    fn common_start(&self, [source, copy]: &[Range<i64>; 2]) -> i64 {
        if self.status.phase.is_copy() { source.start } else { source.start.max(copy.start) }
    }

    /// The end of the offsets to compare.
    fn await_end(&self, run: &mut Run, has: &mut [Range<i64>; 2]) -> Result<i64> {
        if !self.status.phase.is_copy() {
            let last = self.status.finals.get(self.index).map_or(0, |last| last.end as i64);
            return Ok(self.end.max(last));
        }
        if has[COPY].end > has[SOURCE].end {
            return Ok(has[COPY].end);
        }
        let has_failed = self.status.failures.iter().any(|f| f.partition as usize == self.index);
        let advances = self.status.phase.is_fetched() && !has_failed;
        while has[COPY].end < self.end && advances && Instant::now() < run.deadline {
            sleep(POLL_INTERVAL);
            has[COPY].end = self.current(run, COPY)?.end;
        }
        if has[COPY].end < self.end {
            let why = format!("offsets {} to {} are not copied yet", has[COPY].end, self.end - 1);
            self.report(run, Level::Unknown, "lag", &why);
        }
        Ok(self.end.min(has[COPY].end))
    }

    /// Compares as much of `range` as is decided on both sides, and returns the end of that.
    fn compare_window(
        &self,
        run: &mut Run,
        comparison: &mut Comparison,
        has: &[Range<i64>; 2],
        range: Range<i64>,
    ) -> Result<i64> {
        let (mut windows, mut end) = ([Window::new(), Window::new()], range.end);
        // Compaction does not explain what is outside a log, so no window spans a log's bounds.
        for bound in has.iter().flat_map(|has| [has.start, has.end]) {
            end = if bound > range.start { end.min(bound) } else { end };
        }
        let is_inside = has.each_ref().map(|has| has.contains(&range.start));
        for side in [SOURCE, COPY].into_iter().filter(|side| is_inside[*side]) {
            let place = (&self.logs[side].topic, self.index);
            (windows[side], end) = reader::read(run.side(side), place, range.start..end)?;
        }
        if end == range.start {
            ensure!(Instant::now() < run.deadline, "an open transaction hides offset {end} onward");
            sleep(POLL_INTERVAL);
        }
        windows[SOURCE].retain(|offset, _| *offset < end);
        comparison.add(&windows, self.is_compacted && is_inside == [true, true]);
        run.offsets_done += (end - range.start) as u64;
        run.progress.set(run.offsets_done);
        Ok(end)
    }

    /// Looks for later records of the keys that differ.
    fn read_beyond(&self, run: &mut Run, comparison: &mut Comparison, start: i64) -> Result<()> {
        let mut has_own_gaps = false;
        for side in [SOURCE, COPY] {
            let (mut from, end) = (start, self.current(run, side)?.end);
            while from < end && comparison.has_unequal_keys() {
                let (place, to) = ((&self.logs[side].topic, self.index), end.min(from + WINDOW));
                let (window, decided) = reader::read(run.side(side), place, from..to)?;
                comparison.supersede(side, &window);
                has_own_gaps |= side == COPY && (window.len() as i64) < decided - from;
                from = if decided < to { end } else { to };
            }
        }
        ensure!(
            self.status.phase.is_copy() || !has_own_gaps || !comparison.has_unequal_keys(),
            "some keys differ, but may have been deleted here since the cut-over"
        );
        Ok(())
    }

    /// A side's offsets as they are now.
    fn current(&self, run: &mut Run, side: usize) -> Result<Range<i64>> {
        let (Session { cluster, timeout }, index) = (run.side(side), self.index as i32);
        let (_, ranges) = offsets::resolve_available(
            cluster,
            &self.status.topic,
            &[index],
            Start::End,
            *timeout,
        )?;
        let range = ranges.found.get(&index).with_context(|| ranges.missing.join("; "))?;
        Ok(range.first..range.end)
    }
}

/// Ranges of about `sample` offsets in all, which include both ends of `all`.
fn spots(all: Range<i64>, sample: i64) -> Vec<Range<i64>> {
    if all.end - all.start <= sample {
        return vec![all];
    }
    let length = sample / SPOTS;
    let step = (all.end - all.start - length) / (SPOTS - 1);
    let starts = (0..SPOTS - 1).map(|n| all.start + n * step).chain([all.end - length]);
    starts.map(|start| start..start + length).collect()
}
