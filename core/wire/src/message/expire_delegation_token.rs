//! ExpireDelegationToken (key 40, versions 1-2): ends a delegation token early (KIP-48).

crate::messages! {
    /// Ends a delegation token early (KIP-48).
    struct ExpireDelegationTokenRequest: key 40, versions [1-2], flexible [2+] {
        /// The token's secret.
        hmac: Bytes [1+];
        /// Its remaining lifetime, in milliseconds.
        expiry_time_period_ms: i64 [1+];
    }

    /// The response to [`ExpireDelegationTokenRequest`].
    struct ExpireDelegationTokenResponse: key 40, versions [1-2], flexible [2+] {
        /// Kafka's error code; 0 is success.
        error_code: i16 [1+];
        /// The new expiry time, in Unix milliseconds.
        expiry_timestamp_ms: i64 [1+];
        /// How long the client was throttled by a quota, in milliseconds.
        throttle_time_ms: i32 [1+];
    }
}
