//! Attributes fetching connections to consumer groups.
//!
//! A Fetch names no group, consumers reach their coordinator on another connection, and many keep
//! their library's default client ID. But a member asks for its group's offset before it reads a
//! partition, and after a reconnect it continues where it was. A connection that does either, for
//! exactly one group and with the same client ID, belongs to that group.

use super::decode::Partition;
use super::ledger::ENTRY_BYTES;
use sordini_btree::BTreeMap;
use std::collections::HashMap;
use std::sync::Arc;

/// A connection that fetches.
pub(super) struct Reader {
    pub client: Arc<str>,
    node: i32,
    pub group: Option<Arc<str>>,
    /// Whether it could belong to several groups.
    pub is_ambiguous: bool,
    /// A later connection to the same node that seems to replace it.
    successor: Option<usize>,
    /// Its latest fetch offsets.
    pub offsets: HashMap<Partition, i64>,
}

/// Where a group's next connection is expected to start in a partition.
#[derive(Default)]
struct Expected {
    /// The result of an OffsetFetch that no Fetch has followed yet; -1 if nothing is committed.
    looked_up: Option<i64>,
    /// The latest reader, its fetch offset, and the end of what it was sent.
    position: Option<(usize, i64, i64)>,
}

#[derive(Default)]
pub(super) struct Readers {
    pub all: Vec<Reader>,
    open: HashMap<(i32, u64), usize>,
    /// By client ID and partition, then by group.
    expected: HashMap<(Arc<str>, Partition), BTreeMap<Arc<str>, Expected>>,
    /// The lowest offset from which each client ID has fetched a partition.
    pub lowest: HashMap<(Arc<str>, Partition), i64>,
    pub bytes: usize,
}

impl Readers {
    /// A connection with this node and number is new.
    pub fn opened(&mut self, connection: (i32, u64)) {
        self.open.remove(&connection);
    }

    pub fn looked_up(&mut self, client: &Arc<str>, group: &Arc<str>, at: &Partition, offset: i64) {
        self.expected(client, group, at).looked_up = Some(offset);
    }

    fn expected(&mut self, client: &Arc<str>, group: &Arc<str>, at: &Partition) -> &mut Expected {
        let groups = self.expected.entry((client.clone(), at.clone())).or_default();
        groups.entry(group.clone()).or_insert_with(|| {
            self.bytes += 4 * ENTRY_BYTES + client.len() + group.len() + at.topic.len();
            Expected::default()
        })
    }

    /// Takes the offsets of a Fetch request, and returns the index of its reader.
    pub fn fetch(
        &mut self,
        connection: (i32, u64),
        client: &Arc<str>,
        offsets: Vec<(Partition, i64)>,
    ) -> usize {
        let known = self.open.get(&connection).filter(|at| self.all[**at].client == *client);
        let at = known.copied().unwrap_or_else(|| {
            self.bytes += ENTRY_BYTES + client.len();
            self.open.insert(connection, self.all.len());
            self.all.push(Reader {
                client: client.clone(),
                node: connection.0,
                group: None,
                is_ambiguous: false,
                successor: None,
                offsets: HashMap::new(),
            });
            self.all.len() - 1
        });
        // It has not ended, so the other one was an unrelated consumer at the same offset.
        if let Some(other) = self.all[at].successor.take() {
            self.all[other].group = None;
        }
        for (partition, offset) in offsets {
            if self.all[at].offsets.insert(partition.clone(), offset).is_none() {
                self.bytes += ENTRY_BYTES + partition.topic.len();
                self.attribute(at, &partition, offset);
            }
            let lowest = self.lowest.entry((client.clone(), partition.clone())).or_insert(offset);
            *lowest = offset.min(*lowest);
            if let Some(group) = self.all[at].group.clone() {
                let position = Some((at, offset, offset));
                *self.expected(client, &group, &partition) = Expected { looked_up: None, position };
            }
        }
        at
    }

    /// Looks for the group of a reader that fetches a partition for the first time.
    fn attribute(&mut self, at: usize, partition: &Partition, offset: i64) {
        let reader = &self.all[at];
        if reader.group.is_some() || reader.is_ambiguous {
            return;
        }
        let key = (reader.client.clone(), partition.clone());
        let groups = self.expected.get(&key).into_iter().flatten();
        let asked =
            groups.clone().filter(|(_, e)| e.looked_up.is_some_and(|o| o < 0 || o == offset));
        let mut candidates: Vec<_> = asked.map(|(group, _)| (group.clone(), None)).collect();
        if candidates.is_empty() {
            candidates.extend(groups.filter_map(|(group, expected)| {
                let (earlier, from, end) = expected.position?;
                (from..=end).contains(&offset).then(|| (group.clone(), Some(earlier)))
            }));
        }
        match &candidates[..] {
            [] => {}
            [(group, earlier)] => {
                self.all[at].group = Some(group.clone());
                // After a leader change, the connection to the old leader may well go on.
                if let Some(earlier) = earlier.filter(|e| self.all[*e].node == self.all[at].node) {
                    self.all[earlier].successor = Some(at);
                }
            }
            _ => self.all[at].is_ambiguous = true,
        }
    }

    /// A group tries to commit an offset, so its members will not simply continue below it.
    pub fn committing(&mut self, client: &Arc<str>, group: &str, at: &Partition, offset: i64) {
        let groups = self.expected.get_mut(&(client.clone(), at.clone()));
        if let Some((_, from, _)) = groups.and_then(|all| all.get_mut(group)?.position.as_mut()) {
            *from = offset.max(*from);
        }
    }

    /// A reader was sent a partition's records up to `end`.
    pub fn delivered(&mut self, at: usize, partition: &Partition, end: i64) {
        let Reader { client, group: Some(group), .. } = &self.all[at] else { return };
        let (client, group) = (client.clone(), group.clone());
        if let Some((reader, _, until)) = &mut self.expected(&client, &group, partition).position
            && *reader == at
        {
            *until = end;
        }
    }
}
