//! Partition assignors, run by the group's leader.
//!
//! The result must not depend on which client leads, so members are ordered as in Kafka: static
//! members by instance ID, then the others by member ID.

use sordini_wire::primitive::Str;
use std::collections::{BTreeMap, BTreeSet};

/// Partitions by topic.
pub type Assignment = BTreeMap<Str, Vec<i32>>;

/// The assignors that a member offers. The coordinator picks one that all members support.
pub const ASSIGNORS: [Assignor; 2] = [Assignor::Range, Assignor::RoundRobin];

/// A partition assignment strategy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Assignor {
    /// Each member gets a contiguous range of each topic.
    Range,
    /// All partitions are assigned in turn.
    RoundRobin,
}

/// A member's subscription.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subscription {
    /// Member ID.
    pub id: Str,
    /// Instance id of a static member.
    pub instance: Option<Str>,
    /// Subscribed topics.
    pub topics: BTreeSet<Str>,
}

impl Assignor {
    /// Its protocol name.
    pub fn name(self) -> &'static str {
        match self {
            Assignor::Range => "range",
            Assignor::RoundRobin => "roundrobin",
        }
    }

    /// The assignment of each member, given each topic's partition count.
    pub fn assign(
        self,
        mut members: Vec<Subscription>,
        counts: &BTreeMap<Str, i32>,
    ) -> BTreeMap<Str, Assignment> {
        members.sort_by(|a, b| {
            let key = |m: &Subscription| (m.instance.is_none(), m.instance.clone(), m.id.clone());
            key(a).cmp(&key(b))
        });
        let mut parts: BTreeMap<Str, Assignment> =
            members.iter().map(|member| (member.id.clone(), Assignment::new())).collect();
        let mut give = |member: &Subscription, topic: &Str, partition: i32| {
            let part = parts.get_mut(&member.id).expect("every member has a part");
            part.entry(topic.clone()).or_default().push(partition);
        };
        let mut turn = 0;
        for (topic, count) in counts {
            let wanting: Vec<&Subscription> =
                members.iter().filter(|member| member.topics.contains(topic)).collect();
            if wanting.is_empty() {
                continue;
            }
            for partition in 0..*count {
                match self {
                    Assignor::Range => {
                        let member = wanting[owner(partition, *count, wanting.len() as i32)];
                        give(member, topic, partition);
                    }
                    Assignor::RoundRobin => {
                        while !members[turn % members.len()].topics.contains(topic) {
                            turn += 1;
                        }
                        give(&members[turn % members.len()], topic, partition);
                        turn += 1;
                    }
                }
            }
        }
        parts
    }
}

/// The member that owns `partition` when `count` partitions form `members` ranges, longest first.
fn owner(partition: i32, count: i32, members: i32) -> usize {
    let (short, longer) = (count / members, count % members);
    let in_longer = longer * (short + 1);
    let owner = match partition < in_longer {
        true => partition / (short + 1),
        false => longer + (partition - in_longer) / short,
    };
    owner as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: &str, instance: Option<&str>, topics: &[&str]) -> Subscription {
        let topics = topics.iter().map(|topic| Str::from(*topic)).collect();
        Subscription { id: id.into(), instance: instance.map(Str::from), topics }
    }

    /// `a=t:0,1 b=t:2`
    fn shown(parts: &BTreeMap<Str, Assignment>) -> String {
        let part = |(id, part): (&Str, &Assignment)| {
            let topics = part.iter().map(|(topic, all)| format!("{topic}{all:?}"));
            format!("{id}={}", topics.collect::<String>())
        };
        parts.iter().map(part).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn ranges_are_neighbours_and_the_first_members_have_one_more() {
        let counts = BTreeMap::from([("t".into(), 5), ("u".into(), 1)]);
        let members = vec![member("b", None, &["t", "u"]), member("a", None, &["t"])];
        let parts = Assignor::Range.assign(members, &counts);
        assert_eq!(shown(&parts), "a=t[0, 1, 2] b=t[3, 4]u[0]");
        let crowd = (0..7).map(|n| member(&n.to_string(), None, &["t"])).collect();
        let parts = Assignor::Range.assign(crowd, &counts);
        assert_eq!(shown(&parts), "0=t[0] 1=t[1] 2=t[2] 3=t[3] 4=t[4] 5= 6=");
    }

    #[test]
    fn round_robin_deals_to_those_who_want_a_topic() {
        let counts = BTreeMap::from([("t".into(), 3), ("u".into(), 3)]);
        let members = vec![member("a", None, &["t", "u"]), member("b", None, &["u"])];
        let parts = Assignor::RoundRobin.assign(members, &counts);
        assert_eq!(shown(&parts), "a=t[0, 1, 2]u[1] b=u[0, 2]");
    }

    #[test]
    fn static_members_come_first_by_their_instances() {
        let counts = BTreeMap::from([("t".into(), 3)]);
        let members = vec![
            member("a", None, &["t"]),
            member("y", Some("1"), &["t"]),
            member("x", Some("2"), &["t"]),
        ];
        let parts = Assignor::Range.assign(members, &counts);
        assert_eq!(shown(&parts), "a=t[2] x=t[1] y=t[0]");
    }
}
