//! What a mirror reports must be true: a lag of 0, a complete copy, and the plan of a forced stop.

use super::{NAME, Operator};
use crate::failure::Failure;
use crate::heap::{MS, Nanos};
use crate::mirroring::history::{LEDGERS, Place};
use crate::mirroring::{Pair, Side};
use sordini_btree::BTreeMap;
use sordini_core::base::mirror::{MirrorCommand, MirrorReply, MirrorStatus, Phase};

/// A report, the fetch behind it and the view that confirms its leader may be so old together.
const SLACK_INTERVALS: u64 = 2;

/// A time, and the last offset that the source had acknowledged in each partition.
pub(super) type Sample = (Nanos, BTreeMap<Place, i64>);

/// Whether no fault delays the nodes' messages, whose ages would then be too low.
pub(super) fn is_calm(pair: &Pair) -> bool {
    !pair.has(|scenario| !scenario.faults.is_empty())
        || pair.healed_at.is_some_and(|at| pair.now > at + pair.interval_ms() * MS)
}

impl Operator<'_> {
    /// Checks a status that was asked for at this time.
    pub(super) async fn check_claims(
        &mut self,
        status: &MirrorStatus,
        asked: Nanos,
    ) -> Result<(), Failure> {
        let (refused, missing) = (self.story.refused_topics, u64::from(status.missing_topics));
        let has_copies = status.topics.iter().any(|topic| topic.phase.is_copy());
        if has_copies && status.survey_age_ms.is_some() && missing < refused {
            let what = format!("{refused} topics have no copy, but {missing} are reported");
            return Err(Failure::new("mirror_equal", what));
        }
        let slack = SLACK_INTERVALS * self.client.pair().interval_ms() * MS;
        if self.side == Side::Old || asked < self.sample.0 + slack || !is_calm(&self.client.pair())
        {
            return Ok(());
        }
        let next = self.client.with(|pair| {
            let sent = pair.history.sent.iter().filter(|sent| sent.side == Side::Old);
            (pair.now, sent.filter_map(|sent| Some((sent.to, sent.place?))).collect())
        });
        for (place, offset) in std::mem::replace(&mut self.sample, next).1 {
            let is_claimed = status.topics.iter().any(|topic| {
                topic.topic == place.0
                    && topic.phase == Phase::Mirroring
                    && topic.failures.is_empty()
                    && topic.lag_ms == Some(0)
            });
            let is_lost = self.client.pair().history.truncated.contains(&place);
            if is_claimed
                && !is_lost
                && let Ok(end) = self.client.bound(Side::New, place, true).await
                && end <= offset
            {
                let what =
                    format!("{place:?} has lag 0, but ends at {end}, before offset {offset}");
                return Err(Failure::new("mirror_equal", what));
            }
        }
        Ok(())
    }

    /// Force fences nothing, so it may open only the topics that the operator has named.
    pub(super) async fn check_forced_plan(&mut self) -> Result<(), Failure> {
        let (name, patterns) = (NAME.into(), vec![LEDGERS[0].0.into()]);
        let stop = MirrorCommand::Stop {
            name,
            patterns,
            is_forced: true,
            timeout_ms: 0,
            confirmed: Vec::new(),
        };
        match self.try_run(stop).await {
            Ok(MirrorReply::Plan { topics }) if topics.len() > 1 => {
                Err(Failure::new("mirror_equal", format!("forcing one topic opens {topics:?}")))
            }
            _ => Ok(()),
        }
    }
}
