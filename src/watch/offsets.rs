//! Commits increasing offsets of a group, and checks that the coordinator keeps them.

use super::judge::Outcome;
use super::meter::Meter;
use super::ranges::Ranges;
use super::run::{Ledger, Run};
use anyhow::{Context, Result};
use sordini_client::group_offsets::{Committed, commit_at, committed_at};
use sordini_client::{Cluster, Str, TopicPartition};
use sordini_wire::message::delete_groups::DeleteGroupsRequest;
use std::collections::BTreeMap;
use std::time::Duration;

/// The most violations that are kept.
const VIOLATIONS_MAX: usize = 10;

/// The values that the committed offset may have. Commit N stores the offset N.
#[derive(Debug, Default)]
pub struct Register {
    /// The number of commits sent.
    sent: u64,
    /// The latest offset that was acknowledged or fetched; none before the first acknowledgement.
    floor: Option<u64>,
    /// At least all commits without an acknowledgement. One may take effect after a later one.
    unknown: Ranges,
    pub violations: Vec<(Duration, String)>,
}

impl Register {
    fn settle(&mut self, is_acknowledged: bool) {
        let offset = self.sent;
        self.sent += 1;
        if is_acknowledged {
            self.floor = Some(offset);
        } else {
            self.unknown.cover(offset..self.sent);
        }
    }

    /// Takes a fetched offset, and returns what is wrong with it.
    fn check(&mut self, fetched: Option<u64>) -> Option<String> {
        let floor = self.floor?;
        let violation = match fetched {
            Some(offset) if offset == floor || self.unknown.contains(offset) => None,
            Some(offset) if offset < floor => Some(format!("rolled back from {floor} to {offset}")),
            Some(offset) => Some(format!("expected {floor}, got {offset}")),
            None => Some(format!("lost: expected {floor}, got none")),
        };
        self.floor = fetched;
        violation
    }
}

pub struct Committer<'a> {
    pub run: &'a Run,
    /// The topic's name is also the group's.
    pub partition: TopicPartition,
    /// Counts the acknowledged commits.
    pub ledger: &'a Ledger,
    pub register: Register,
}

impl Committer<'_> {
    /// Commits until the run is over. It fetches before each commit, which would hide a loss.
    pub fn write(&mut self, cluster: &mut Cluster, meter: &mut Meter) -> Result<()> {
        let run = self.run;
        while !run.is_over() {
            let begun = run.now();
            meter.begin(begun);
            let fetched = cluster.with_retries(run.timeout, |cluster| self.fetch(cluster));
            match fetched.and_then(|node| self.commit(cluster, node)) {
                Ok(()) => run.succeed(meter, self.register.sent),
                Err(error) => run.fail(meter, cluster, error)?,
            }
            run.pace(begun);
        }
        meter.close(run.now());
        let last = cluster.with_retries(run.timeout, |cluster| self.fetch(cluster));
        let node = last.context("the last committed offset was not verified")?;
        if self.register.violations.is_empty() {
            // Without the ACL for this, the empty group expires.
            let groups_names = vec![self.partition.0.clone()];
            let request = DeleteGroupsRequest { groups_names, ..Default::default() };
            let _ = cluster.broker(node).and_then(|link| link.call(&request));
        }
        Ok(())
    }

    /// Checks the committed offset, and returns the coordinator.
    fn fetch(&mut self, cluster: &mut Cluster) -> Result<i32> {
        let group = &self.partition.0;
        let node = cluster.coordinator(group)?;
        let all =
            committed_at(cluster.broker(node)?, group, std::slice::from_ref(&self.partition))?;
        let fetched = all.get(&self.partition).map(|committed| committed.offset as u64);
        if let Some(violation) = self.register.check(fetched)
            && self.register.violations.len() < VIOLATIONS_MAX
        {
            eprintln!("sordini: the committed offset of {group}: {violation}");
            self.register.violations.push((self.run.now(), violation));
        }
        Ok(node)
    }

    /// Sends the next commit once: a retry that succeeds would not rule out a late first attempt.
    fn commit(&mut self, cluster: &mut Cluster, node: i32) -> Result<()> {
        let link = cluster.broker(node)?;
        let committed = Committed { offset: self.register.sent as i64, metadata: Str::EMPTY };
        let offsets = BTreeMap::from([(self.partition.clone(), committed)]);
        let done = commit_at(link, &self.partition.0, None, &offsets, &BTreeMap::new());
        self.register.settle(done.is_ok());
        self.ledger.lock().settle(1, if done.is_ok() { Outcome::Stored } else { Outcome::Unknown });
        done
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(acknowledged: &[bool]) -> Register {
        let mut register = Register::default();
        acknowledged.iter().for_each(|is_acknowledged| register.settle(*is_acknowledged));
        register
    }

    #[test]
    fn an_acknowledged_offset_must_stay() {
        let check = |fetched| after(&[true; 3]).check(fetched).unwrap_or_default();
        assert_eq!(check(Some(2)), "");
        assert_eq!(check(Some(0)), "rolled back from 2 to 0");
        assert_eq!(check(None), "lost: expected 2, got none");
        assert_eq!(check(Some(3)), "expected 2, got 3");
    }

    #[test]
    fn a_commit_without_a_response_may_take_effect_at_any_time() {
        assert_eq!(after(&[false]).check(None), None);
        for fetched in [1, 2, 3] {
            assert_eq!(after(&[true, false, true, false]).check(Some(fetched)), None);
        }
        assert!(after(&[true, false, true, false]).check(Some(0)).is_some());
    }

    #[test]
    fn an_offset_that_was_fetched_must_stay_and_is_reported_once() {
        let mut register = after(&[true, false]);
        assert_eq!(register.check(Some(1)), None);
        assert_eq!(register.check(Some(0)).as_deref(), Some("rolled back from 1 to 0"));
        assert_eq!(register.check(Some(0)), None);
    }
}
