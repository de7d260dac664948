//! The lag of all groups over time, sampled in the background and kept in memory.

use super::{GROUPS_MAX, lag};
use crate::caller::{Kind, Operation};
use crate::console::listing::{Total, long};
use crate::console::survey::{Survey, lock};
use crate::console::topics::NameQuery;
use crate::context::Context;
use crate::error::ApiError;
use serde_json::{Value, json};
use sordini_client::time::now_ms;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// The time between samples while somebody looks at a chart, and otherwise.
const WATCHED_INTERVAL: Duration = Duration::from_secs(10);
const IDLE_INTERVAL: Duration = Duration::from_secs(60);
/// How long a look counts.
const WATCH_TIME: Duration = Duration::from_secs(60);
/// Each so many partitions of groups add one interval, so that the cost per second is bounded.
const OFFSETS_PER_INTERVAL: usize = 10_000;
/// With these limits the history takes at most 16 MiB, and the names.
const SAMPLES_MAX: usize = 720;
const SERIES_MAX: usize = 2000;
/// A sample that could not be taken. Lower values stand for lower bounds, see [`pack`].
const UNKNOWN: i64 = -1;

/// A group and a topic. Topics are kept apart, since a user may be denied some of them.
type Series = (String, String);

/// The samples of one server.
#[derive(Default)]
pub struct History {
    samples: Mutex<Samples>,
    watched: Mutex<Option<Instant>>,
    wake: Notify,
}

#[derive(Default)]
struct Samples {
    /// Milliseconds since the Unix epoch, the oldest first.
    times: VecDeque<i64>,
    /// Each ends at the last of `times`.
    series: BTreeMap<Series, VecDeque<i64>>,
    /// What the last sample lacked. It may name any topic.
    notes: Vec<String>,
    /// Whether a limit left out some series.
    is_full: bool,
    /// The partitions of all groups in the last sample.
    offsets: usize,
}

impl Samples {
    /// A series that is not in a complete sample has ended; otherwise it has a gap.
    fn add(&mut self, time: i64, mut lags: BTreeMap<Series, i64>, is_complete: bool) {
        if self.times.len() == SAMPLES_MAX {
            self.times.pop_front();
        }
        self.times.push_back(time);
        self.series.retain(|series, values| {
            let lag = lags.remove(series);
            if values.len() == SAMPLES_MAX {
                values.pop_front();
            }
            values.push_back(lag.unwrap_or(UNKNOWN));
            lag.is_some() || !is_complete && values.iter().any(|lag| *lag != UNKNOWN)
        });
        let room = SERIES_MAX - self.series.len();
        self.is_full = lags.len() > room;
        self.series.extend(lags.into_iter().take(room).map(|(series, lag)| (series, [lag].into())));
    }
}

/// A sum in one number, so that a sample takes 8 bytes: a lower bound is stored below [`UNKNOWN`].
fn pack(lag: Total) -> i64 {
    let partial = || lag.at_least().map(|known| (UNKNOWN - 1).saturating_sub(known));
    lag.exact().or_else(partial).unwrap_or(UNKNOWN)
}

/// The terms of that sum.
fn unpack(lag: i64) -> impl Iterator<Item = Option<i64>> {
    let known = if lag >= 0 { Some(lag) } else { (lag != UNKNOWN).then(|| UNKNOWN - 1 - lag) };
    known.map(Some).into_iter().chain((lag < 0).then_some(None))
}

impl History {
    /// Starts to sample on the current runtime, until that ends.
    pub fn start(context: &Context) -> Arc<History> {
        let (history, context) = (Arc::<History>::default(), context.clone());
        let (shared, lane) = (history.clone(), context.lane("lag samples", 1));
        tokio::spawn(async move {
            loop {
                tokio::select! {
                    () = tokio::time::sleep(shared.interval()) => {}
                    () = shared.wake.notified() => {}
                }
                let (history, survey) = (shared.clone(), Survey::new(&context, &context.operator));
                let sample = move || {
                    history.sample(&survey);
                    Ok(())
                };
                // It fails only while the server is overloaded; the next sample may succeed.
                let _ = lane.run(sample).await;
            }
        });
        history
    }

    fn is_watched(&self) -> bool {
        lock(&self.watched).is_some_and(|since| since.elapsed() < WATCH_TIME)
    }

    fn interval(&self) -> Duration {
        let base = if self.is_watched() { WATCHED_INTERVAL } else { IDLE_INTERVAL };
        base * (1 + lock(&self.samples).offsets / OFFSETS_PER_INTERVAL) as u32
    }

    fn sample(&self, survey: &Survey) {
        let mut groups = survey.or_note("Groups", lag::list(survey)).unwrap_or_default();
        let is_cut = groups.len() > GROUPS_MAX;
        groups.truncate(GROUPS_MAX);
        lag::add_offsets(survey, &mut groups);
        lag::add_members(survey, &mut groups);
        let is_complete = survey.notes().is_empty();
        let bounds = lag::bounds(survey, &groups);
        let (mut lags, mut offsets) = (BTreeMap::new(), 0);
        for group in &groups {
            let partitions = Vec::from_iter(group.partitions(&bounds));
            offsets += partitions.len();
            for same in partitions.chunk_by(|a, b| a.0 == b.0) {
                let total: Total = same.iter().map(|id| group.lag_in(&bounds, id)).collect();
                lags.insert((group.name().to_string(), same[0].0.to_string()), pack(total));
            }
        }
        let mut samples = lock(&self.samples);
        samples.add(now_ms(), lags, is_complete);
        samples.is_full |= is_cut;
        (samples.notes, samples.offsets) = (survey.notes(), offsets);
    }

    /// A group's lag in the topics that the caller may describe. Where `lag` is null,
    /// `at_least` may have a lower bound.
    pub fn of(&self, survey: &Survey, NameQuery { name }: &NameQuery) -> Result<Value, ApiError> {
        survey.caller.require(Operation::Describe, Kind::Group, name)?;
        if !self.is_watched() {
            self.wake.notify_one();
        }
        *lock(&self.watched) = Some(Instant::now());
        let samples = lock(&self.samples);
        let series = samples.series.range((name.clone(), String::new())..);
        let series = series.take_while(|((group, _), _)| group == name);
        let series: Vec<_> = series.map(|((_, topic), all)| (topic.clone(), all.clone())).collect();
        let (times, notes) = (samples.times.clone(), samples.notes.clone());
        let is_full = samples.is_full;
        drop(samples);

        let topics: Vec<&str> = series.iter().map(|(topic, _)| topic.as_str()).collect();
        let allowed = survey.caller.may(Operation::Describe, Kind::Topic, &topics)?;
        let visible = series.iter().zip(allowed).filter(|(_, is_allowed)| *is_allowed);
        let visible: Vec<_> = visible.map(|((_, values), _)| values).collect();
        let length = visible.iter().map(|values| values.len()).max().unwrap_or(0);
        let hidden = (visible.len() < series.len()).then_some(None);
        let points = (1..=length).rev().map(|age| {
            let lags = visible.iter().filter_map(|all| all.get(all.len().checked_sub(age)?));
            let total: Total = lags.flat_map(|lag| unpack(*lag)).chain(hidden).collect();
            let (lag, at_least) = (long(total.exact()), long(total.at_least()));
            json!({ "time": times[times.len() - age], "lag": lag, "at_least": at_least })
        });
        if is_full {
            survey.note(format!(
                "The history may lack topics of this group: it holds at most {SERIES_MAX} pairs of \
                 a group and a topic."
            ));
        }
        let has_gap = visible.iter().any(|values| values.back().is_some_and(|lag| *lag < 0));
        if has_gap || visible.is_empty() {
            // Only notes about whole nodes name no topic.
            let about_nodes = notes.iter().filter(|note| note.contains(" from node "));
            about_nodes.for_each(|note| survey.note(format!("In the last sample: {note}")));
        }
        Ok(json!({
            "points": points.collect::<Value>(), "node": survey.context.monitor.local.node,
            "interval_s": self.interval().as_secs(), "samples_max": SAMPLES_MAX,
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_history_is_bounded_and_tells_gaps_from_ends() {
        let lags = |count: usize| (0..count).map(|n| ((n.to_string(), "t".into()), 7)).collect();
        let mut samples = Samples::default();
        samples.add(0, lags(SERIES_MAX + 1), true);
        assert!(samples.is_full && samples.series.len() == SERIES_MAX);
        (1..1000).for_each(|time| samples.add(time, lags(2), true));
        samples.add(1000, lags(1), false);
        assert_eq!((samples.times.len(), samples.times.back()), (SAMPLES_MAX, Some(&1000)));
        let last = samples.series.values().map(|all| (all.len(), all[SAMPLES_MAX - 1]));
        assert_eq!(Vec::from_iter(last), [(SAMPLES_MAX, 7), (SAMPLES_MAX, UNKNOWN)]);
        samples.add(1001, lags(1), true);
        assert_eq!(samples.series.len(), 1);
    }
}
