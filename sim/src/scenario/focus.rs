//! Focused runs: loads and faults that belong together, on top of drawn settings.
//!
//! Some states need three or four coincidences, which independent draws produce once in many
//! thousand runs. A focus adds the settings, workloads and faults for one such state.

mod clusters;
mod single_nodes;
mod tiered;

use super::draft::Draft;
use super::shape::Shape;
use crate::chance::Chance;

/// The marks at which only focuses aim faults.
pub(super) const MARKS: &[&str] = &["RequestQueued"];

/// A state that a run aims for.
pub(super) struct Focus {
    span_s: u64,
    is_destructive: bool,
    /// Its settings override the drawn ones.
    pub add: fn(&mut Chance, &mut Draft),
}

impl Focus {
    /// Gives some of the small runs a focus, and the shape that it needs.
    pub fn draw(chance: &mut Chance, shape: &mut Shape) -> Option<&'static Focus> {
        let (focuses, one_in, nodes) = match shape.is_cluster() {
            true => (clusters::FOCUSES, 4, 3),
            false => (single_nodes::FOCUSES, 3, 1),
        };
        if !shape.is_small {
            return None;
        }
        let focus = if chance.odds(1, one_in) {
            chance.pick(focuses)
        } else if !shape.is_cluster() && chance.odds(1, 5) {
            // A share of its own, which new focuses do not dilute.
            &single_nodes::DIRECT_WRITES
        } else if chance.odds(1, if shape.is_cluster() { 12 } else { 20 }) {
            if shape.is_cluster() { &tiered::STALE_START } else { &tiered::BOTH_TIERS }
        } else if shape.is_cluster() && chance.odds(1, 20) {
            &clusters::STOP_LEASE
        } else {
            return None;
        };
        let Focus { span_s, is_destructive, .. } = *focus;
        *shape =
            Shape { nodes, founders: nodes, replicas: nodes, span_s, is_destructive, ..*shape };
        Some(focus)
    }
}
