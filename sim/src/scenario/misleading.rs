//! The swarm's draw of faults that leave a node reachable but useless.
//!
//! It has its own RNG stream and comes last, so it changes no other draw of a seed.

use super::draft::{Draft, keys, own};
use super::shape::Shape;
use super::stream::Stream;
use crate::chance::Chance;
use toml::Table;

/// The faults that are drawn here, and not with the others.
pub(super) const DRAWN_HERE: &[&str] = &["crash_loop", "disk_unmounted", "sync_hangs"];

pub(super) fn draw(seed: u64, draft: &mut Draft, shape: &Shape) {
    let chance = &mut Stream::Misleading.of(seed);
    let repairs = draft.broker.contains_key("balance.interval.ms");
    let mend = |chance: &mut Chance| match shape.nodes > 2 && (repairs || chance.odds(1, 2)) {
        true => "100s..101s",
        false => "500ms..3s",
    };
    let second_half = (shape.span_s * 500, shape.span_s);
    for kind in ["crash_loop", "sync_hangs"] {
        if chance.odds(1, if repairs { 5 } else { 14 }) {
            draft.fault(kind, 1, second_half, mend(chance), own(chance, kind));
        }
    }
    if shape.is_cluster() && draft.has(&["tiering"]) && chance.odds(1, 6) {
        draft.fault("store_fails", 1, second_half, mend(chance), keys!(all = false));
    }
    if shape.admits("disk_unmounted") && !draft.has(&["operator"]) && chance.odds(1, 3) {
        draft.fault("disk_unmounted", 2, (500, shape.span_s), "20ms..2s", Table::new());
    }
}
