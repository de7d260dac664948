//! PushTelemetry (key 72, version 0): sends a client's metrics (KIP-714).

crate::messages! {
    /// Sends a client's metrics (KIP-714).
    struct PushTelemetryRequest: key 72, versions [0-0], flexible [0+] {
        /// The client instance; zero asks the broker for an ID.
        client_instance_id: Uuid [0+];
        /// Changes whenever the subscription does.
        subscription_id: i32 [0+];
        /// Whether this is the client's last push.
        terminating: bool [0+];
        /// The codec of `metrics`.
        compression_type: i8 [0+];
        /// An OpenTelemetry `MetricsData` message.
        metrics: Bytes [0+];
    }

    /// The response to [`PushTelemetryRequest`].
    struct PushTelemetryResponse: key 72, versions [0-0], flexible [0+] {
        /// How long a quota throttles the client, in ms.
        throttle_time_ms: i32 [0+];
        /// Kafka's error code; 0 is success.
        error_code: i16 [0+];
    }
}
