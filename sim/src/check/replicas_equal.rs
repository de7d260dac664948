//! Check 3: at rest, the replicas of a log hold the same records and the same derived state.
//!
//! Clients see only the leader, so a follower that differs shows only after the right failover.

use super::{Check, Looks};
use crate::ledger::replicas::ReplicaState;
use crate::ledger::{Ledger, Views};
use sordini_btree::BTreeMap;
use std::fmt::Debug;

/// Its row.
pub const ROW: Check = Check {
    number: 3,
    name: "replicas_equal",
    demands: "replicas hold the same records, producer state and transaction state",
    check,
};

/// Each replica expires producers by its own clock; clocks this far apart may disagree.
const EXPIRY_MS: i64 = 3_600_000;

fn check(ledger: &Ledger, _: &Views, looks: &mut Looks) -> Result<(), String> {
    for (name, replicas) in &ledger.replicas {
        for (a, b) in replicas.iter().zip(&replicas[1..]) {
            let is_skewed = ledger.ahead_ms + ledger.behind_ms >= EXPIRY_MS;
            let may_expire = looks.excuses(is_skewed || ledger.expiry.producers_ms.is_some());
            compare(a, b, may_expire).map_err(|what| {
                format!("{name} differs between nodes {} and {}: {what}", a.node, b.node)
            })?;
        }
    }
    Ok(())
}

fn compare(a: &ReplicaState, b: &ReplicaState, may_expire: bool) -> Result<(), String> {
    equal("epoch and CRC of the batch at", &a.batches, &b.batches)?;
    equal("open transaction of producer", &a.open, &b.open)?;
    equal("aborted transaction that ends at", &a.aborted, &b.aborted)?;
    equal("last offset of key", &a.table, &b.table)?;
    if a.metadata != b.metadata {
        return Err("the applied metadata".to_owned());
    }
    if may_expire { Ok(()) } else { equal("state of producer", &a.producers, &b.producers) }
}

fn equal<K: Ord + Debug, V: PartialEq + Debug>(
    what: &str,
    a: &BTreeMap<K, V>,
    b: &BTreeMap<K, V>,
) -> Result<(), String> {
    match a.keys().chain(b.keys()).find(|key| a.get(key) != b.get(key)) {
        Some(key) => Err(format!("{what} {key:?}: {:?} and {:?}", a.get(key), b.get(key))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_of_difference_is_found() {
        let verdict = |other: ReplicaState| {
            let mut ledger = Ledger::default();
            let same = ReplicaState::default();
            ledger.replicas.push(("t-0".into(), vec![same.clone(), same, other]));
            check(&ledger, &Views::new(), &mut Looks::default())
        };
        let same = || ReplicaState { node: 2, ..ReplicaState::default() };
        assert_eq!(verdict(same()), Ok(()));
        for (word, other) in [
            ("CRC", ReplicaState { batches: [(0, (1, 2))].into(), ..same() }),
            ("key", ReplicaState { table: [("k".into(), 3)].into(), ..same() }),
            ("state of producer", ReplicaState { producers: [(7, 1)].into(), ..same() }),
            ("open", ReplicaState { open: [(7, 1)].into(), ..same() }),
            ("aborted", ReplicaState { aborted: [(5, (7, 1))].into(), ..same() }),
            ("metadata", ReplicaState { metadata: Some(1), ..same() }),
        ] {
            assert!(verdict(other).is_err_and(|what| what.contains(word)), "{word}");
        }
    }
}
