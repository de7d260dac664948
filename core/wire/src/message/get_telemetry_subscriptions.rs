//! GetTelemetrySubscriptions (key 71, version 0): asks which metrics the client is to push
//! (KIP-714).

crate::messages! {
    /// Asks which metrics the client is to push (KIP-714).
    struct GetTelemetrySubscriptionsRequest: key 71, versions [0-0], flexible [0+] {
        /// The client instance; zero asks the broker for an ID.
        client_instance_id: Uuid [0+];
    }

    /// The response to [`GetTelemetrySubscriptionsRequest`].
    struct GetTelemetrySubscriptionsResponse: key 71, versions [0-0], flexible [0+] {
        /// How long a quota throttles the client, in ms.
        throttle_time_ms: i32 [0+];
        /// Kafka's error code; 0 is success.
        error_code: i16 [0+];
        /// The client instance; zero asks the broker for an ID.
        client_instance_id: Uuid [0+];
        /// Changes whenever the subscription does.
        subscription_id: i32 [0+];
        /// The accepted codecs, best first.
        accepted_compression_types: Vec<i8> [0+];
        /// The interval between pushes, in ms.
        push_interval_ms: i32 [0+];
        /// The largest payload.
        telemetry_max_bytes: i32 [0+];
        /// Whether sums are wanted as deltas instead of totals.
        delta_temporality: bool [0+];
        /// Prefixes of metric names; `*` means all.
        requested_metrics: Vec<Str> [0+];
    }
}
