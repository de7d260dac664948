//! Stops deliveries to a member from the partitions that it is to lose, and tells its coordinator
//! where it holds nothing any more.

use super::requests::led_log;
use super::{Deliveries, Output};
use crate::context::Local;
use crate::metadata::{FeatureLevel, TopicRef};
use crate::replicas::Replicas;
use crate::share::messages::{Holdings, Message, PartitionKey};
use sordini_btree::BTreeMap;
use sordini_log::Mono;
use sordini_raft::NodeId;

impl Deliveries {
    /// Asks the leaders to drain a member for so many ms.
    pub fn request_drain(
        &mut self,
        replicas: &Replicas,
        local: &Local,
        surplus: &Holdings,
        ms: u64,
    ) {
        let may_send = replicas.metadata.feature_level() >= FeatureLevel::GROUP_SETTINGS;
        let mut by_leader: BTreeMap<NodeId, Vec<PartitionKey>> = BTreeMap::new();
        for key in &surplus.partitions {
            let log = replicas.metadata.log_of(&TopicRef::Id(key.0.into()), key.1);
            let leader = log.and_then(|log| replicas.leader_node(local, log));
            if let Some(leader) = leader.filter(|leader| may_send || *leader == local.me()) {
                by_leader.entry(leader).or_default().push(*key);
            }
        }
        for (leader, partitions) in by_leader {
            let (group, member) = (surplus.group.clone(), surplus.member.clone());
            let request = Message::Drain(Holdings { group, member, partitions }, ms);
            self.common.output.push(Output::Send(leader, request));
        }
    }

    pub(super) fn on_drain(
        &mut self,
        replicas: &Replicas,
        from: NodeId,
        mut holdings: Holdings,
        until: Mono,
    ) {
        holdings.partitions.retain(|key| led_log(replicas, *key).is_ok());
        if let Some(session) =
            self.sessions.get_mut(&(holdings.group.clone(), holdings.member.clone()))
        {
            holdings.partitions.retain(|key| {
                let Some(entry) = session.entries.get_mut(key) else { return true };
                entry.drained_until = until;
                let partition = entry.number.and_then(|number| self.shares.get(&number));
                !partition.is_some_and(|partition| partition.window.has_locks_of(session.holder))
            });
        }
        if !holdings.partitions.is_empty() {
            self.common.output.push(Output::Send(from, Message::Drained(holdings)));
        }
    }
}
