//! The final audit of streams groups: three new members in two processes must get all tasks.

use super::World;
use super::audit::PATIENCE;
use super::auditor::{only, require};
use crate::failure::Failure;
use crate::heap::MS;
use crate::load::streams::requests::{self, STANDBYS, Tasks};
use sordini_wire::message::streams_group_describe::{
    StreamsGroupDescribeRequest, StreamsGroupDescribeResponse,
};
use sordini_wire::message::streams_group_heartbeat::StreamsGroupHeartbeatResponse;

const CHECK: &str = "groups";

#[derive(Clone, Debug, Default)]
struct Member {
    epoch: i32,
    /// Active and standby.
    tasks: [Tasks; 2],
}

impl World {
    /// The workload's members are silent by now, and time out.
    pub(super) fn audit_streams_groups(&mut self) -> Result<(), Failure> {
        for (name, topic) in self.ledger.groups.streams.clone() {
            let topic = self.ledger.topics[usize::from(topic.0)].clone();
            if self.serves_latest_level() {
                self.in_counted_fork(&self.clone(), |fork| {
                    fork.find_group_coordinator(&name)?;
                    fork.await_all_tasks(&name, &topic.name, 2 * topic.partitions as usize)?;
                    fork.audit_group_records()
                })?;
            }
        }
        Ok(())
    }

    fn await_all_tasks(&mut self, name: &str, source: &str, tasks: usize) -> Result<(), Failure> {
        let (mut members, end) = (vec![Member::default(); 3], self.now + PATIENCE);
        loop {
            for (index, member) in (0..).zip(&mut members) {
                let (id, [active, standby]) = (format!("auditor-{index}"), &member.tasks);
                let mut request = requests::heartbeat((name, &id), member.epoch, [active, standby]);
                if member.epoch == 0 {
                    requests::introduce(&mut request, source, 1000 + index / 2);
                }
                let accept = |r: StreamsGroupHeartbeatResponse| match r.error_code {
                    25 | 69 | 110 => Ok(r),
                    code => require(code).map(|()| r),
                };
                let Some(response) = self.query(CHECK, (&request, 0), accept)? else {
                    return Ok(());
                };
                member.epoch = response.member_epoch;
                if response.error_code != 0 {
                    *member = Member::default();
                } else if let Some(both) = response.active_tasks.zip(response.standby_tasks) {
                    member.tasks = [requests::tasks(&both.0), requests::tasks(&both.1)];
                }
            }
            let group_ids = vec![name.into()];
            let request = (&StreamsGroupDescribeRequest { group_ids, ..Default::default() }, 0);
            let found =
                self.query(CHECK, request, |r: StreamsGroupDescribeResponse| only(r.groups))?;
            let Some(group) = found else { return Ok(()) };
            requests::check_description(&group).map_err(|what| Failure::new(CHECK, what))?;
            let count = |role: usize| members.iter().map(|m| m.tasks[role].len()).sum::<usize>();
            if &*group.group_state == "Stable" && [count(0), count(1)] == [tasks, STANDBYS * tasks]
            {
                return Ok(());
            }
            if self.now > end {
                let what = format!("{name} does not assign its {tasks} tasks: {group:?}");
                return Err(Failure::new(CHECK, what));
            }
            self.pause(200 * MS)?;
        }
    }
}
