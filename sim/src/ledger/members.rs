//! When groups provably had members: a member that is accepted twice was one in between.

use crate::heap::Nanos;
use sordini_btree::BTreeMap;

/// A response that names all members of a group, or says that it has none.
#[derive(Clone, Debug)]
pub struct Listing {
    /// The group's number.
    pub group: u32,
    /// When it was requested, and answered.
    pub within: (Nanos, Nanos),
    /// The member IDs.
    pub members: Vec<String>,
    /// The API, for failure messages.
    pub api: &'static str,
}

/// A successful heartbeat.
#[derive(Clone, Copy, Debug)]
pub struct Heartbeat {
    /// The group's number.
    pub group: u32,
    /// The member's client.
    pub client: u32,
    /// When it was sent, and answered.
    pub within: (Nanos, Nanos),
    /// The member's epoch or generation afterwards.
    pub epoch: i32,
    /// Whether nothing has happened since the member's last one: it owed and learned nothing, lost
    /// no connection, and no coordinator has moved.
    pub is_idle: bool,
    /// Whether a description has shown the member with something that it was not told.
    pub is_uninformed: bool,
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub struct Members {
    /// By group, beginning and client: the end, and the member ID.
    spans: BTreeMap<(u32, Nanos, u32), (Nanos, String)>,
    /// What administrators were told.
    pub listings: Vec<Listing>,
    /// In the order of their responses.
    pub heartbeats: Vec<Heartbeat>,
    /// A group and a client that has waited longer for its assignment than its scenario allows.
    pub overdue: Option<(u32, u32, Nanos)>,
}

impl Members {
    /// A client was a member from `since` to `until`.
    pub fn prove(&mut self, group: u32, client: u32, id: &str, (since, until): (Nanos, Nanos)) {
        if since < until {
            let span = self.spans.entry((group, since, client));
            span.or_insert_with(|| (until, id.to_owned())).0 = until;
        }
    }

    fn of(&self, group: u32) -> impl Iterator<Item = (Nanos, Nanos, &str)> {
        let spans = self.spans.range((group, 0, 0)..(group + 1, 0, 0));
        spans.map(|((_, since, _), (until, id))| (*since, *until, id.as_str()))
    }

    /// The IDs that were members all the time.
    pub fn throughout(&self, group: u32, (from, to): (Nanos, Nanos)) -> impl Iterator<Item = &str> {
        let covering = self.of(group).filter(move |(since, until, _)| *since < from && to < *until);
        covering.map(|(.., id)| id)
    }

    /// The longest time in which the group may have been empty; `None` if it never was.
    pub fn longest_gap(&self, group: u32, (from, to): (Nanos, Nanos)) -> Option<Nanos> {
        let (mut covered, mut longest) = (from, None);
        for (since, until, _) in self.of(group).take_while(|(since, ..)| *since <= to) {
            longest = longest.max((covered < since).then(|| since - covered));
            covered = covered.max(until);
        }
        longest.max((covered < to).then(|| to - covered))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_members_leave_no_gap() {
        let mut members = Members::default();
        for (client, span) in (0..).zip([(10, 30), (20, 50), (70, 90)]) {
            members.prove(1, client, "m", span);
        }
        assert_eq!(members.longest_gap(1, (15, 45)), None);
        assert_eq!(members.longest_gap(1, (5, 95)), Some(20));
        assert_eq!(members.longest_gap(2, (15, 45)), Some(30));
        assert_eq!(members.throughout(1, (22, 28)).count(), 2);
    }
}
