//! The keys that adapt mirrors to a slow link.

/// The resolved keys, in ms. [`super::table`] documents each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MirrorSettings {
    /// `mirror.request.timeout.ms`.
    pub request_timeout_ms: u64,
    /// `mirror.offsets.wait.ms`.
    pub offsets_wait_ms: u64,
    /// `mirror.cutover.lag.max.ms`.
    pub cutover_lag_max_ms: u64,
    /// `mirror.refresh.interval.ms`.
    pub refresh_ms: u64,
}

impl MirrorSettings {
    pub(crate) fn read(number: impl Fn(&str) -> i64) -> MirrorSettings {
        MirrorSettings {
            request_timeout_ms: number("mirror.request.timeout.ms") as u64,
            offsets_wait_ms: number("mirror.offsets.wait.ms") as u64,
            cutover_lag_max_ms: number("mirror.cutover.lag.max.ms") as u64,
            refresh_ms: number("mirror.refresh.interval.ms") as u64,
        }
    }
}

impl Default for MirrorSettings {
    fn default() -> MirrorSettings {
        MirrorSettings {
            request_timeout_ms: 10_000,
            offsets_wait_ms: 30_000,
            cutover_lag_max_ms: 5000,
            refresh_ms: 5000,
        }
    }
}
