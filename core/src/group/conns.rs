//! Member IDs that a rebalance waits for only while the connection that requested them is open.

use crate::base::ConnId;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::primitive::Str;

/// Groups and their member ids, by connection; one without any is absent.
#[derive(Clone, Debug, Default)]
pub(super) struct Conns(BTreeMap<ConnId, BTreeSet<(Str, Str)>>);

impl Conns {
    /// The group is told when the connection closes.
    pub fn tie(&mut self, conn: ConnId, group: &Str, member: &Str) {
        self.0.entry(conn).or_default().insert((group.detached(), member.clone()));
    }

    /// It does not any more.
    pub fn untie(&mut self, conn: ConnId, group: &Str, member: &Str) {
        if let Some(ids) = self.0.get_mut(&conn) {
            ids.remove(&(group.clone(), member.clone()));
            if ids.is_empty() {
                self.0.remove(&conn);
            }
        }
    }

    pub fn contains(&self, conn: ConnId) -> bool {
        self.0.contains_key(&conn)
    }

    pub fn is_tied(&self, conn: ConnId, group: &Str, member: &Str) -> bool {
        self.0.get(&conn).is_some_and(|ids| ids.contains(&(group.clone(), member.clone())))
    }

    /// Takes what ends with a connection.
    pub fn closed(&mut self, conn: ConnId) -> BTreeSet<(Str, Str)> {
        self.0.remove(&conn).unwrap_or_default()
    }
}
