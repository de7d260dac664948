//! Racks, disk sizes and short timers for self-repair, as independent dimensions of ordinary runs.
//!
//! Each has its own RNG stream, so it changes no other draw of a seed.

use super::draft::{Draft, keys, own, set};
use super::shape::Shape;
use super::stream::Stream;
use crate::chance::Chance;

const GIB: u64 = 1 << 30;

/// What a dimension adds to a scenario.
pub(super) type Dimension = fn(&mut Chance, &mut Draft, &Shape);

const DIMENSIONS: [(Stream, Dimension); 3] =
    [(Stream::Racks, racks), (Stream::Disks, disks), (Stream::Timers, balancing)];

pub(super) fn draw(seed: u64, draft: &mut Draft, shape: &Shape) {
    // Replicas can move only if there is a spare node.
    let of_eight = if shape.nodes > 3 { 5 } else { 1 };
    for (stream, add) in DIMENSIONS {
        let chance = &mut stream.of(seed);
        if shape.is_cluster() && chance.odds(of_eight, 8) {
            add(chance, draft, shape);
        }
    }
}

pub(super) fn racks(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    set!(draft.head, racks = shape.nodes.min(*chance.pick(&[2, 3, 3, 3])));
}

/// Other files take some disks beyond their limit. What is left suffices for any workload.
pub(super) fn disks(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    if draft.head.contains_key("disk_bytes") {
        return;
    }
    // From 10 GiB on, the controller ignores a disk that its logs have not filled.
    let sizes: Vec<u64> = (0..shape.nodes).map(|_| (8 + chance.below(2)) * GIB).collect();
    set!(draft.head, disk_bytes = sizes);
    if chance.odds(3, 4) {
        let (times, own) = (1 + chance.below(2), keys!(left = GIB + GIB / 4));
        draft.fault("disk_full", times, (shape.span_s * 500, shape.span_s), "100s..101s", own);
    }
}

/// The operators of incidents and unclean elections replace dead nodes by hand, and check that.
pub(super) fn may_balance(draft: &Draft, shape: &Shape) -> bool {
    shape.is_small && !draft.has_incident() && !draft.has(&["unclean"])
}

pub(super) fn balancing(chance: &mut Chance, draft: &mut Draft, shape: &Shape) {
    if !may_balance(draft, shape) {
        return;
    }
    set!(draft.head, steady = false);
    set!(
        draft.broker,
        "balance.mode" = "repair",
        "balance.interval.ms" = 200,
        "balance.node.timeout.ms" = chance.pick(&[1000, 1000, 2000, 600_000]),
        "balance.cooldown.ms" = 1000,
        "balance.window.ms" = 3000
    );
    if chance.odds(1, 2) {
        set!(draft.broker, "reassignment.max.concurrent.copies" = 1);
    }
    // Few of the ordinary faults stay, and only those leave something to repair.
    for (kind, one_in) in [("power_loss", 2), ("disk_stuck", 3)] {
        if shape.nodes > 3 && chance.odds(1, one_in) {
            let last_second = (shape.span_s * 1000 - 1000, shape.span_s);
            draft.fault(kind, 1, last_second, "100s..101s", own(chance, kind));
        }
    }
}
