//! What leaders know of a group's progress, for its coordinator and for metrics.

use super::partition::SharePartition;
use super::{Deliveries, Due, Output};
use crate::base::rows::ShareRow;
use crate::context::Context;
use crate::replicas::Replicas;
use crate::share::messages::{Message, Status};
use crate::share::window::{Entry, State};
use sordini_btree::BTreeMap;
use sordini_log::{LogId, Mono};
use sordini_raft::NodeId;
use sordini_wire::primitive::Str;

/// How long a response is kept for the requests that wait for it, ms.
const KEPT_MS: u64 = 5000;

/// Other leaders' responses, by group and log, with the time at which each was asked.
#[derive(Clone, Debug, Default)]
pub(super) struct Statuses(BTreeMap<(Str, LogId), (Mono, Option<Status>)>);

impl Statuses {
    pub fn receive(&mut self, cx: &mut Context<'_, '_>, group: &Str, all: Vec<Status>) {
        for status in all {
            if let Some((_, known)) = self.0.get_mut(&(group.clone(), status.log)) {
                *known = Some(status);
            }
        }
        cx.waits.told(LogId::METADATA);
    }
}

impl Deliveries {
    /// The status of a group in a partition that this node leads.
    pub(super) fn status(&self, replicas: &Replicas, group: &str, log: LogId) -> Option<Status> {
        let partition = replicas.partitions.get(&log).filter(|p| p.leads().is_some())?;
        let number = self.by_log.get(&log).and_then(|groups| groups.get(group));
        let count = |test: fn(Entry) -> bool| {
            number.map_or(0, |number| self.shares[number].window.count(test))
        };
        Some(Status {
            log,
            log_start: partition.log_start().0,
            high_watermark: partition.high_watermark().0,
            acquired: count(is_acquired),
            retrying: count(is_retrying),
        })
    }

    /// The statuses that are known as of `since`, and whether any response is outstanding. That
    /// wakes the requests that are held for the metadata log.
    pub fn statuses(
        &mut self,
        replicas: &Replicas,
        cx: &Context<'_, '_>,
        (group, since): (&Str, Mono),
        logs: &[LogId],
    ) -> (BTreeMap<LogId, Status>, bool) {
        let (mut known, mut is_waiting) = (BTreeMap::new(), false);
        let mut requests: BTreeMap<NodeId, Vec<LogId>> = BTreeMap::new();
        let (group, was_empty) = (group.detached(), self.statuses.0.is_empty());
        for log in logs {
            let status =
                match replicas.leader_node(cx.local, *log).filter(|node| *node != cx.local.me()) {
                    None => self.status(replicas, &group, *log),
                    Some(leader) => {
                        let key = (group.clone(), *log);
                        if self.statuses.0.get(&key).is_none_or(|(asked, _)| *asked < since) {
                            self.statuses.0.insert(key.clone(), (cx.now(), None));
                            requests.entry(leader).or_default().push(*log);
                        }
                        is_waiting |= self.statuses.0[&key].1.is_none();
                        self.statuses.0[&key].1
                    }
                };
            known.extend(status.map(|status| (*log, status)));
        }
        if was_empty && !requests.is_empty() {
            self.timers.insert((cx.now().after_ms(KEPT_MS), Due::Statuses));
        }
        for (leader, logs) in requests {
            let request = Message::StatusRequest(group.clone(), logs);
            self.common.output.push(Output::Send(leader, request));
        }
        (known, is_waiting)
    }

    pub(super) fn expire_statuses(&mut self, now: Mono) {
        self.statuses.0.retain(|_, (asked, _)| now.ms_since(*asked) < KEPT_MS);
        if !self.statuses.0.is_empty() {
            self.timers.insert((now.after_ms(KEPT_MS), Due::Statuses));
        }
    }

    /// The report's rows for the share partitions behind number `after`, with their numbers.
    pub fn rows<'a>(
        &'a self,
        replicas: &'a Replicas,
        after: i64,
    ) -> impl Iterator<Item = (i64, ShareRow)> + 'a {
        let is_shown =
            |partition: &&SharePartition| partition.is_open() && partition.is_live(replicas);
        let all = self.shares.range(after + 1..).map(|(_, partition)| partition);
        all.filter(is_shown).map(|SharePartition { number, key, window, .. }| {
            let log = replicas.partition(key.log);
            let row = ShareRow {
                group: key.group.clone(),
                topic: log.name.clone(),
                partition: log.index,
                acquired: window.count(is_acquired),
                retrying: window.count(is_retrying),
                dead: window.count(|entry| matches!(entry.state, State::Dead(_))),
            };
            (*number, row)
        })
    }
}

fn is_acquired(entry: Entry) -> bool {
    matches!(entry.state, State::Acquired { .. })
}

fn is_retrying(entry: Entry) -> bool {
    match entry.state {
        State::Available | State::Paused { .. } => entry.count > 0,
        State::Acquired { .. } => entry.count > 1,
        State::Settled | State::Void | State::Dead(_) => false,
    }
}
