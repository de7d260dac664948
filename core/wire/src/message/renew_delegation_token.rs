//! RenewDelegationToken (key 39, versions 1-2): extends a delegation token (KIP-48).

crate::messages! {
    /// Extends a delegation token (KIP-48).
    struct RenewDelegationTokenRequest: key 39, versions [1-2], flexible [2+] {
        /// The token's secret.
        hmac: Bytes [1+];
        /// The extension, in milliseconds.
        renew_period_ms: i64 [1+];
    }

    /// The response to [`RenewDelegationTokenRequest`].
    struct RenewDelegationTokenResponse: key 39, versions [1-2], flexible [2+] {
        /// Kafka's error code; 0 is success.
        error_code: i16 [1+];
        /// The new expiry time, in Unix milliseconds.
        expiry_timestamp_ms: i64 [1+];
        /// How long the client was throttled by a quota, in milliseconds.
        throttle_time_ms: i32 [1+];
    }
}
