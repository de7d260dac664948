//! After the audit has compared both clusters, the commands must come to the same result.

use super::{NAME, Operator, PATTERN, POLL_MS};
use crate::failure::Failure;
use crate::mirroring::commands::{DIFFERENCES, findings, is_of_kind, refute};
use crate::mirroring::history::{CONSUMED, PLACES, PLAIN, TRIMMED};
use crate::mirroring::{Side, audit};
use crate::process::Exit;
use crate::scenario::Ending;
use sordini_core::base::mirror::MirrorStatus;

/// With more refused topics, `check` would be most of the run.
const CHECKED_MAX: u64 = 10;

fn has_none(exit: &Exit, level: &str, kinds: &[&str]) -> bool {
    findings(exit, level).is_some_and(|all| !all.iter().any(|one| is_of_kind(one, kinds)))
}

impl Operator<'_> {
    /// Why no command may call the mirror complete.
    pub(super) fn missing_topics(&self) -> Option<&'static str> {
        (self.story.refused_topics > 0).then_some("some topics have no copy")
    }

    pub(super) async fn check_results(&mut self) -> Result<(), Failure> {
        if self.story.refused_topics <= CHECKED_MAX {
            self.check().await?;
        }
        self.verify().await?;
        let (ending, is_kafka) = (self.story.ending, self.story.is_kafka);
        if matches!(ending, Ending::Stop | Ending::Reverse) {
            let line = format!("mirror stop {NAME} --yes");
            let exit = self.client.run_until(self.side, &line, |exit| exit.code != 1).await?;
            refute(&line, &exit, self.missing_topics())?;
        }
        // Only in the simulator can a new copy start late.
        let can_copy = self.client.pair().kafka.first_offset == 0;
        match ending {
            Ending::Stop if is_kafka && !self.story.kafka.has_old_messages => {
                self.return_to_kafka().await
            }
            Ending::Force if !is_kafka && can_copy => self.return_after_disaster().await,
            Ending::None if self.story.kafka.has_acls => self.change_rights().await,
            _ => Ok(()),
        }
    }

    /// It finds a problem exactly if the source denies something.
    async fn check(&self) -> Result<(), Failure> {
        let (source, without) = (self.client.source(self.side.other()), self.without());
        let line = format!("mirror check {PATTERN} {source} {without} --json --timeout 2");
        let is_denied = self.story.refused_topics > 0 || self.story.odd_groups;
        let hides_rights = self.story.kafka.release() == "event_hubs";
        let is_right = |exit: &Exit| {
            findings(exit, "problem").is_some_and(|all| all.is_empty() != is_denied)
                && !(hides_rights && has_none(exit, "unknown", &["rights"]))
        };
        self.client.run_until(self.side, &line, is_right).await.map(drop)
    }

    /// It reads all records, and finds a difference only after a forced cut-over.
    async fn verify(&self) -> Result<(), Failure> {
        let source = self.client.source(self.side.other());
        let line = format!("mirror verify {NAME} {source} --full --json --timeout 2");
        let is_right = |exit: &Exit| {
            self.story.ending == Ending::Force
                || has_none(exit, "problem", &DIFFERENCES) && has_none(exit, "unknown", &["lag"])
        };
        let exit = self.client.run_until(self.side, &line, is_right).await?;
        let has_lost = self.client.with(|pair| {
            let end = pair.history.forced.get(&CONSUMED).map_or(i64::MAX, |last| last.end as i64);
            let mut all = pair.history.sent.iter();
            all.any(|sent| (sent.to, sent.side) == (CONSUMED, Side::Old) && sent.place >= Some(end))
        });
        refute(&line, &exit, self.missing_topics().or(has_lost.then_some("the copy lacks records")))
    }

    pub(super) async fn run_reverse(&self, pattern: &str) -> Result<(), Failure> {
        let source = self.client.source(Side::Old);
        let line = format!("mirror reverse {NAME} {pattern} {source} --yes --timeout 5");
        self.client.run_until(Side::New, &line, |exit| exit.code != 1).await.map(drop)
    }

    /// Only a topic without markers and gaps can keep its offsets there.
    async fn return_to_kafka(&mut self) -> Result<(), Failure> {
        self.run_reverse(PLAIN).await?;
        audit::compare_reversed(&mut self.client, &[TRIMMED, CONSUMED]).await
    }

    /// The old cluster's topics have diverged. The command deletes them, and must lose nothing.
    async fn return_after_disaster(&mut self) -> Result<(), Failure> {
        let unique = audit::only_in_old_cluster(&mut self.client).await;
        let is_protected = self.protect_old_topics().await?;
        self.run_reverse("").await?;
        self.side = Side::Old;
        audit::find_saved(&mut self.client, &unique).await?;
        if is_protected {
            self.check_saved_rights().await?;
        }
        let is_copied = |status: &MirrorStatus| {
            let topics = status.topics.iter().filter(|topic| topic.lag_ms == Some(0));
            topics.filter(|topic| topic.failures.is_empty() && !topic.is_first_copy).count() == 5
        };
        while !is_copied(&self.look("the way back").await?) {
            self.client.sleep(POLL_MS).await;
        }
        audit::compare_reversed(&mut self.client, &PLACES).await
    }
}
