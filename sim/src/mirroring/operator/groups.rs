//! Groups that commit rarely, so that a wrong offset stays. Each must be right here, or be named.

use super::claims::is_calm;
use super::{NAME, Operator, POLL_MS};
use crate::failure::Failure;
use crate::mirroring::Side;
use crate::mirroring::history::{LATE, LEDGERS, Place};
use sordini_core::base::mirror::{MirrorCommand, Phase};

/// They read a partition that loses no records.
const INPUT: Place = LEDGERS[0];
/// How many intervals without faults a copy of offsets may take.
const COPY_INTERVALS: u64 = 12;

fn ensure(is_right: bool, what: impl FnOnce() -> String) -> Result<(), Failure> {
    if is_right { Ok(()) } else { Err(Failure::new("mirror_groups", what())) }
}

impl Operator<'_> {
    fn set_offset(&mut self, group: &'static str, offset: i64) {
        self.client.pair().kafka.set_offset(group, INPUT, offset);
        self.positions.insert(group, offset);
    }

    async fn commit(&mut self, side: Side, group: &'static str, offset: i64) {
        while self.client.commit(side, group, INPUT, offset).await.is_err() {
            self.client.sleep(POLL_MS).await;
        }
    }

    /// A monitor's request waits for no copy.
    async fn offset(&mut self, group: &'static str, is_monitor: bool) -> i64 {
        loop {
            match self.client.committed(self.side, group, INPUT, is_monitor).await {
                Ok(offset) => return offset,
                Err(_) => self.client.sleep(POLL_MS).await,
            }
        }
    }

    fn after_intervals(&self, count: u64) -> u64 {
        self.client.with(|pair| pair.after_ms(count * pair.interval_ms()))
    }

    /// Waits until each group has its true position, or is reported as missing.
    pub(super) async fn await_positions(&mut self) -> Result<(), Failure> {
        let mut until = self.after_intervals(COPY_INTERVALS);
        for (group, position) in self.positions.clone() {
            loop {
                let status = self.look("the groups' offsets").await?;
                let found = self.offset(group, true).await;
                if found == position || status.missing("group").any(|note| note.name == group) {
                    break;
                } else if !is_calm(&self.client.pair()) {
                    until = self.after_intervals(COPY_INTERVALS);
                }
                ensure(self.client.pair().now < until, || {
                    format!("the group {group} is at {position}, but has {found} and is not named")
                })?;
            }
        }
        Ok(())
    }

    /// One group is deleted, one is denied, one goes back after a trial, and one moves in a pause.
    pub(super) async fn upset_groups(&mut self) -> Result<(), Failure> {
        self.client.pair().troubles.denied_group = Some("private");
        for (group, offset) in [("deleted", 3), ("private", 1), ("returned", 1)] {
            self.set_offset(group, offset);
        }
        self.await_positions().await?;
        self.commit(Side::New, "returned", 2).await;
        self.run(MirrorCommand::Pause { name: NAME.into(), patterns: Vec::new() }).await?;
        for (group, offset) in [("deleted", -1), ("returned", 3), ("newcomer", 2)] {
            self.set_offset(group, offset);
        }
        let found = self.offset("newcomer", false).await;
        let is_warned = self.client.pair().history.is_warned(self.side, "newcomer");
        ensure(found == 2 || is_warned, || {
            format!("a group at 2 gets {found} from a paused copy")
        })?;
        self.has_paused = true;
        self.resume().await?;
        self.await_positions().await
    }

    /// While a topic is not copied, no offset may advance: that topic may have the group's output.
    pub(super) async fn deny_output(&mut self) -> Result<(), Failure> {
        self.set_offset("processor", 1);
        self.await_positions().await?;
        self.wait("the output's copy", |client, status| {
            let mut whole = status.topics.iter().filter(|t| t.topic == LATE.0 && t.partitions == 2);
            is_calm(&client.pair())
                && whole
                    .any(|t| t.state() == "mirroring" && !t.is_first_copy && t.lag_ms == Some(0))
        })
        .await?;
        self.client.pair().troubles.denied_topic = Some(LATE.0);
        self.client.sleep(600).await;
        self.set_offset("processor", 2);
        let until = self.after_intervals(3);
        while self.client.pair().now < until {
            self.look("the output to lag").await?;
            let found = self.offset("processor", true).await;
            ensure(found == 1, || format!("a group is at {found} without its output since 1"))?;
        }
        self.client.pair().troubles.denied_topic = None;
        Ok(())
    }

    /// A group commits, and loses its coordinator.
    pub(super) fn strand_group(&mut self) {
        self.client.pair().troubles.offline_group = Some("stranded");
        self.set_offset("stranded", 0);
    }

    /// The offsets must not be called final before every coordinator was read.
    pub(super) async fn check_final_offsets(&mut self) -> Result<(), Failure> {
        let until = self.after_intervals(1);
        loop {
            let status = self.look("the final offsets").await?;
            if status.has_final_offsets && status.topics.iter().all(|t| t.phase == Phase::Stopped) {
                break;
            }
            self.client.with(|pair| pair.troubles.offline_group.take_if(|_| pair.now > until));
        }
        let offline = self.client.pair().troubles.offline_group;
        ensure(offline.is_none(), || format!("the offsets are final without {offline:?}"))
    }

    /// A group has stayed on the old cluster, and has gone on since its offset was copied.
    pub(super) async fn leave_group_behind(&mut self) {
        self.commit(Side::New, "nightly", 0).await;
        self.commit(Side::Old, "nightly", 1).await;
        self.positions.insert("nightly", 1);
    }
}
