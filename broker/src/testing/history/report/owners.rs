//! Attributes writes to consumer groups, which may share a producer.

use super::findings::Context;
use crate::testing::history::decode::ProducerId;
use crate::testing::history::ledger::{Ledger, Sent, Tick};
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

/// Tells which of the groups that read a topic a producer writes for.
pub(super) struct Owners<'a> {
    /// The groups for which each client ID has acted.
    groups: HashMap<&'a str, BTreeSet<&'a str>>,
    /// The topic's only group, if it has one.
    only: Option<&'a str>,
}

impl<'a> Owners<'a> {
    pub fn of(
        context: &Context<'a>,
        all: impl ExactSizeIterator<Item = &'a Arc<str>>,
    ) -> Owners<'a> {
        let (mut owners, count) = (Owners { groups: HashMap::new(), only: None }, all.len());
        for group in all {
            owners.only = (count == 1).then_some(&**group);
            for client in context.ledger.members.get(group).into_iter().flatten() {
                owners.groups.entry(client).or_default().insert(group);
            }
        }
        owners
    }

    pub fn owns(&self, group: &str, sent: &Sent) -> bool {
        match self.groups.get(&*sent.origin.client) {
            Some(groups) => groups.len() == 1 && groups.contains(group),
            None => self.only == Some(group),
        }
    }
}

/// A transaction's producer, and when an EndTxn ended it.
type TransactionKey = (ProducerId, Option<Tick>);

/// The groups for which each transaction sent offsets.
pub(super) struct TransactionGroups<'a> {
    ledger: &'a Ledger,
    groups: HashMap<TransactionKey, BTreeSet<&'a str>>,
}

impl<'a> TransactionGroups<'a> {
    pub fn of(context: &Context<'a>) -> TransactionGroups<'a> {
        let ledger = context.ledger;
        let mut all = TransactionGroups { ledger, groups: HashMap::new() };
        for commit in ledger.commits.iter().filter(|commit| commit.tick > context.since) {
            let Some(producer) = commit.transaction else { continue };
            all.groups.entry(all.key(producer, commit.tick)).or_default().insert(&commit.group);
        }
        all
    }

    fn key(&self, producer: ProducerId, tick: Tick) -> TransactionKey {
        (producer, self.ledger.ending(producer, tick).map(|(ended, _)| ended))
    }

    /// Whether the transaction of a write has offsets, but none of `group`.
    pub fn is_for_others(&self, group: &str, sent: &Sent) -> bool {
        let key = sent.transaction.map(|producer| self.key(producer, sent.tick));
        key.and_then(|key| self.groups.get(&key)).is_some_and(|all| !all.contains(group))
    }

    /// The groups that have shared a transaction with another.
    pub fn sharing(&self) -> BTreeSet<&'a str> {
        self.groups.values().filter(|all| all.len() > 1).flatten().copied().collect()
    }
}
