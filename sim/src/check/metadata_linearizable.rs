//! Check 13: what administrators were told is what one broker would have said that does one thing after another.
//!
//! After Wing and Gong, with Lowe's improvement: a set of all states that are possible, each with the operations under way that
//! have happened in it already; when one is answered, only those states stay in which it has happened with this answer.
//! Topics are independent of each other, so each is judged alone. An operation without an answer may happen at any time, or
//! never, and stays under way to the end; if there are too many of those to keep all possibilities, the rest of this topic's history
//! is not judged.

use super::{Check, Looks};
use crate::ledger::admin::{Act, Name, Op, Told};
use crate::ledger::{Ledger, Views};
use sordini_btree::{BTreeMap, BTreeSet};

/// Its row.
pub const ROW: Check = Check {
    number: 13,
    name: "metadata_linearizable",
    demands: "topic operations are linearizable",
    check,
};

/// More possibilities than this are not followed.
const POSSIBLE_MAX: usize = 4096;

/// Partitions of a topic, if there is one, and whether it has `deletion.protection`.
type State = (Option<i32>, bool);

/// Operations under way, each with the bit that says that it has happened.
#[derive(Default)]
struct UnderWay {
    ops: Vec<(usize, u128)>,
    /// Bits that are taken.
    taken: u128,
}

impl UnderWay {
    /// An operation begins. False if no bit is left.
    fn begin(&mut self, n: usize) -> bool {
        let bit = self.taken.trailing_ones();
        let Some(bit) = 1u128.checked_shl(bit) else { return false };
        self.taken |= bit;
        self.ops.push((n, bit));
        true
    }

    /// An operation has ended: its bit.
    fn end(&mut self, n: usize) -> u128 {
        let at = self.ops.iter().position(|(other, _)| *other == n).expect("it began");
        let (_, bit) = self.ops.swap_remove(at);
        self.taken &= !bit;
        bit
    }
}

/// Whether each topic's history fits one order.
fn check(ledger: &Ledger, _: &Views, looks: &mut Looks) -> Result<(), String> {
    let mut histories: BTreeMap<Name, Vec<Op>> = BTreeMap::new();
    for op in &ledger.admin.ops {
        histories.entry(op.name).or_default().push(*op);
    }
    histories.iter().try_for_each(|(name, ops)| {
        linearizable(ops, looks)
            .map_err(|op| format!("shared topic {name:?}: no linearization explains {op:?}"))
    })
}

/// `Err` with the first operation whose answer nothing explains.
fn linearizable(ops: &[Op], looks: &mut Looks) -> Result<(), Op> {
    let begins = ops.iter().enumerate().map(|(n, op)| (op.begun, n, false));
    let ends = ops.iter().enumerate().filter_map(|(n, op)| Some((op.ended?.0, n, true)));
    let mut moments: Vec<(u64, usize, bool)> = begins.chain(ends).collect();
    moments.sort_unstable();
    let mut under_way = UnderWay::default();
    let mut possible: BTreeSet<(State, u128)> = BTreeSet::from([((None, false), 0)]);
    let all = moments.len();
    for (done, (_, n, is_end)) in moments.into_iter().enumerate() {
        let mut give_up = || looks.excused += (all - done) as u64;
        if !is_end {
            // What looks and was not answered changes nothing.
            let looks = matches!(
                ops[n].act,
                Act::Describe | Act::TryCreate(_) | Act::TryGrow(_) | Act::Trim
            );
            let counts = !looks || ops[n].ended.is_some();
            if counts && !under_way.begin(n) {
                give_up();
                return Ok(());
            }
            continue;
        }
        let mut left: Vec<_> = possible.iter().copied().collect();
        while let Some((state, happened)) = left.pop() {
            for (other, bit) in under_way.ops.iter().filter(|(_, bit)| happened & bit == 0) {
                if let Some(state) = after(state, &ops[*other]) {
                    let next = (state, happened | bit);
                    if possible.insert(next) {
                        left.push(next);
                    }
                }
            }
            if possible.len() > POSSIBLE_MAX {
                give_up();
                return Ok(());
            }
        }
        looks.judge();
        let bit = under_way.end(n);
        let fits = possible.into_iter().filter(|(_, happened)| happened & bit != 0);
        possible = fits.map(|(state, happened)| (state, happened & !bit)).collect();
        if possible.is_empty() {
            return Err(ops[n]);
        }
    }
    Ok(())
}

/// The state after an operation that had this answer in this state; none if it could not have had it.
fn after(state @ (count, is_protected): State, op: &Op) -> Option<State> {
    match (op.act, op.ended.map_or(Told::Done, |(_, told)| told)) {
        (Act::Protect(wanted), Told::Done) => count.map(|_| (count, wanted)),
        (Act::Protect(_), Told::Missing) => count.is_none().then_some(state),
        (Act::Delete | Act::Trim, Told::Protected) => is_protected.then_some(state),
        (Act::Delete | Act::Trim, Told::Done) if is_protected => None,
        (Act::Trim, Told::Done) => count.map(|_| state),
        (act, told) => Some((partitions_after(count, act, told)?, is_protected)),
    }
}

fn partitions_after(state: Option<i32>, act: Act, told: Told) -> Option<Option<i32>> {
    match (act, told, state) {
        (Act::Create(count), Told::Done, None) => Some(Some(count)),
        (Act::TryCreate(_), Told::Done, None) => Some(state),
        (Act::Create(_) | Act::TryCreate(_), Told::Exists, Some(_)) => Some(state),
        (Act::Delete, Told::Done, Some(_)) => Some(None),
        (Act::Delete | Act::Grow(_) | Act::TryGrow(_), Told::Missing, None) => Some(state),
        (Act::Grow(count), Told::Done, Some(now)) if now < count => Some(Some(count)),
        (Act::TryGrow(count), Told::Done, Some(now)) if now < count => Some(state),
        (Act::Grow(count) | Act::TryGrow(count), Told::NotMore, Some(now)) if now >= count => {
            Some(state)
        }
        (Act::Describe, Told::Is(seen), _) if seen == state => Some(state),
        _ => None,
    }
}
