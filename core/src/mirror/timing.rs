//! The timeouts and intervals of mirrors.

use crate::base::Backoff;
use crate::config::mirror::MirrorSettings;

/// The value of `Limits::mirror_interval_ms` at which nothing is scaled.
const UNSCALED_MS: u64 = 5000;

/// All of them, in ms.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timing {
    /// A request fails after so long without a byte of its response.
    pub request_timeout_ms: u64,
    /// How often the source's topics, leaders, ACLs and group offsets are read.
    pub refresh_ms: u64,
    /// How long a group that moves here waits for its offsets.
    pub offsets_wait_ms: u64,
    /// The highest lag at which a cut-over starts.
    pub cutover_lag_max_ms: u64,
    /// The shortest pause of a loop that waits for progress.
    pub step_ms: u64,
    /// How long changes are collected before they are acted on.
    pub debounce_ms: u64,
    /// How often a condition is checked while clients wait for it.
    pub poll_ms: u64,
    /// The pause after a transient failure.
    pub retry_ms: u64,
    /// How often a node reports to the controller.
    pub report_ms: u64,
    /// How long the source holds a fetch that finds no records.
    pub fetch_wait_ms: u64,
    /// The pause after an error of one partition.
    pub partition_retry_ms: u64,
    /// How long a fetch waits for the commit of the previous records.
    pub commit_wait_ms: u64,
    /// How long other brokers have to confirm a view, beyond two round trips.
    pub witness_wait_ms: u64,
    /// How long a leader stays confirmed while the view cannot be renewed.
    pub confirmation_ms: u64,
    /// How long a sign of a failure must last to count.
    pub suspicion_ms: u64,
    /// A copy that had caught up so recently has no lag.
    pub idle_ms: u64,
    /// The longest pause that a quota of the source can impose.
    pub throttle_max_ms: u64,
    /// A longer pause for the mirror's throttle is reported.
    pub throttle_notice_ms: u64,
    /// A first copy may take so long, however short `delete.retention.ms` is.
    pub first_copy_ms: u64,
    /// An older report of a node does not count.
    pub report_expiry_ms: u64,
    /// How long a new controller gives the nodes to report.
    pub takeover_ms: u64,
    /// The shortest interval at which a copy's progress is stored.
    pub progress_min_ms: u64,
    /// A cut-over needs a survey that has ended so recently.
    pub survey_fresh_ms: u64,
    /// How long a paused mirror tries its source for a command.
    pub probe_ms: u64,
    /// The pause after a request that the source has denied.
    pub denied_retry_ms: u64,
    /// How long Kafka's fenced logs must not have grown.
    pub fence_rest_ms: u64,
    /// How long a delayed request may bring a lifted fence back.
    pub late_fence_ms: u64,
    /// How long the source is watched after a cut-over.
    pub watch_ms: u64,
    /// How long a copy of offsets waits for the ends of the local logs.
    pub ends_wait_ms: u64,
    /// The interval of copies of offsets after an incomplete one.
    pub offsets_retry_ms: u64,
    /// How long a group that got old offsets is reported.
    pub stale_notice_ms: u64,
    /// The pause after the file of credentials has failed.
    pub keyring_retry_ms: u64,
    /// A client's retry within this time continues its wait.
    pub client_retry_ms: u64,
    /// How long after a cut-over the source's deletion of an offset may still be copied.
    pub final_offsets_ms: u64,
    /// How often the source is asked where the logs start that are not fetched.
    pub log_start_ms: u64,
    /// How long a comparison waits for the object store, before the copy continues without it.
    pub store_wait_ms: u64,
    /// After a failed fetch.
    pub reconnect: Backoff,
    /// While a partition's leader is unknown.
    pub relocate: Backoff,
    /// After the source has rejected the credentials.
    pub login: Backoff,
}

impl Timing {
    /// The simulator shortens everything in proportion, through `interval_ms`.
    pub fn new(keys: &MirrorSettings, interval_ms: u64) -> Timing {
        let ms = |ms: u64| (ms.saturating_mul(interval_ms) / UNSCALED_MS).max(1);
        Timing {
            request_timeout_ms: ms(keys.request_timeout_ms),
            refresh_ms: ms(keys.refresh_ms),
            offsets_wait_ms: ms(keys.offsets_wait_ms),
            cutover_lag_max_ms: ms(keys.cutover_lag_max_ms),
            step_ms: ms(10),
            debounce_ms: ms(50),
            poll_ms: ms(100),
            retry_ms: ms(500),
            report_ms: ms(1000),
            fetch_wait_ms: ms(500),
            partition_retry_ms: ms(250),
            commit_wait_ms: ms(200),
            witness_wait_ms: ms(keys.request_timeout_ms / 10),
            confirmation_ms: ms(keys.refresh_ms).saturating_add(4 * ms(keys.request_timeout_ms)),
            suspicion_ms: ms(2500),
            idle_ms: ms(1666),
            throttle_max_ms: ms(30_000),
            throttle_notice_ms: ms(5000),
            first_copy_ms: ms(60_000),
            report_expiry_ms: ms(3000),
            takeover_ms: ms(5000),
            progress_min_ms: ms(5000),
            survey_fresh_ms: ms(2500),
            probe_ms: ms(30_000),
            denied_retry_ms: ms(60_000),
            fence_rest_ms: ms(1000),
            late_fence_ms: ms(crate::metadata::mirrors::LATE_FENCE_MS),
            watch_ms: ms(86_400_000),
            ends_wait_ms: ms(1000),
            offsets_retry_ms: ms(1000),
            stale_notice_ms: ms(3_600_000),
            keyring_retry_ms: ms(5000),
            // Clients are not scaled.
            client_retry_ms: ms(5000).max(2000),
            final_offsets_ms: ms(20_000),
            log_start_ms: ms(5000),
            store_wait_ms: ms(30_000),
            reconnect: Backoff::new(ms(50), ms(1600)),
            relocate: Backoff::new(ms(50), ms(3200)),
            login: Backoff::new(ms(1000), ms(30_000)),
        }
    }
}

impl Default for Timing {
    fn default() -> Timing {
        Timing::new(&MirrorSettings::default(), UNSCALED_MS)
    }
}
