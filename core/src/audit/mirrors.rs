//! Describes the records of mirrors. Each has a whole new state, so its event is the difference.

use crate::base::mirror::Without;
use crate::metadata::mirrors::{Mirror, MirrorTopic};

/// Empty if only bookkeeping has changed.
pub(super) fn of_mirror(before: Option<&Mirror>, new: &Mirror) -> String {
    let blank = Mirror::default();
    let old = before.unwrap_or(&blank);
    let Without { offsets, acls, quotas, schemas } = new.without;
    let kinds = [(offsets, "offsets"), (acls, "acls"), (quotas, "quotas"), (schemas, "schemas")];
    let without = Vec::from_iter(kinds.iter().filter(|kind| kind.0).map(|kind| kind.1));
    let is_undone = new.stop_error != old.stop_error && !new.stop_error.is_empty();
    let is_restarted = new.finished.len() < old.finished.len();
    joined([
        (before.is_none(), "created".into()),
        (new.source != old.source, format!("source={}", new.source)),
        (new.credentials != old.credentials, "set credentials".into()),
        (new.throttle_bytes != old.throttle_bytes, format!("throttle={}", new.throttle_bytes)),
        (new.without != old.without, format!("without={without:?}")),
        (new.patterns != old.patterns || is_restarted, format!("topics={:?}", new.patterns)),
        (new.is_paused && !old.is_paused, "paused".into()),
        (!new.is_paused && old.is_paused, "resumed".into()),
        (is_undone, format!("cut-over undone: {}", new.stop_error)),
    ])
}

/// The same for one of its topics, or a fenced one.
pub(super) fn of_topic(before: Option<&MirrorTopic>, new: &MirrorTopic) -> String {
    let was = |test: fn(&MirrorTopic) -> bool| before.is_some_and(test);
    let has_moved = before.is_none_or(|old| old.phase != new.phase || old.mirror != new.mirror);
    let is_cleared = new.failures.is_empty() && was(|old| !old.failures.is_empty());
    joined([
        (has_moved, format!("{:?} for {}", new.phase, new.mirror)),
        (is_cleared, "cleared its failures".into()),
        (new.may_skip && !was(|old| old.may_skip), "may skip deleted records".into()),
        (!new.is_watched && was(|old| old.is_watched), "stopped watching its source".into()),
    ])
}

fn joined<const N: usize>(parts: [(bool, String); N]) -> String {
    Vec::from_iter(parts.into_iter().filter(|part| part.0).map(|part| part.1)).join("; ")
}
