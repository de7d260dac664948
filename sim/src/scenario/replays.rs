//! The slow consumers that the swarm draws in tiered runs, from an RNG stream of their own.

use super::draft::{Draft, Keys, keys, own, set};
use super::stream::Stream;

/// The load that is drawn here, and not with the others.
pub(super) const DRAWN_HERE: &[&str] = &["replay"];

pub(super) fn draw(seed: u64, draft: &mut Draft) {
    let chance = &mut Stream::Replays.of(seed);
    // A tiny journal takes only batches that are too small to fill a link, and most runs have one.
    let can_fill_link = draft.storage.text("size") != Some("tiny");
    if draft.has(&["tiering"]) && (chance.odds(2, 3) || can_fill_link) {
        let (rate, mut own) = (*chance.pick(&[1, 2, 10]), own(chance, "replay"));
        if can_fill_link {
            own.fill(keys!(link = 250_000));
        }
        // As in production, the narrowest link carries a block within the store's timeout.
        if own.contains_key("link") && draft.limits.number("chunk_block_bytes") > Some(128 << 10) {
            set!(draft.limits, chunk_block_bytes = 128 << 10);
        }
        set!(own, rate = format!("{rate}/s"), timeout = "1s", backoff = "20ms");
        draft.load("replay", own);
    }
}
