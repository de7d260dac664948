//! CreateDelegationToken (key 38, versions 1-3): issues a delegation token (KIP-48).

crate::messages! {
    /// Issues a delegation token (KIP-48).
    struct CreateDelegationTokenRequest: key 38, versions [1-3], flexible [2+] {
        /// The owner's principal type.
        owner_principal_type: Option<Str> [3+] = Some(Str::EMPTY);
        /// The owner's name; null or empty means the requester.
        owner_principal_name: Option<Str> [3+] = Some(Str::EMPTY);
        /// Who may renew the token.
        renewers: Vec<CreatableRenewers> [1+];
        /// Its maximum lifetime in milliseconds; -1 is the broker's default.
        max_lifetime_ms: i64 [1+];
    }

    /// A renewer.
    struct CreatableRenewers {
        /// The principal's type.
        principal_type: Str [1+];
        /// The principal's name.
        principal_name: Str [1+];
    }

    /// The response to [`CreateDelegationTokenRequest`].
    struct CreateDelegationTokenResponse: key 38, versions [1-3], flexible [2+] {
        /// Kafka's error code; 0 is success.
        error_code: i16 [1+];
        /// The owner's principal type.
        principal_type: Str [1+];
        /// The owner's name.
        principal_name: Str [1+];
        /// The requester's principal type.
        token_requester_principal_type: Str [3+];
        /// The requester's name.
        token_requester_principal_name: Str [3+];
        /// When it was issued, in Unix milliseconds.
        issue_timestamp_ms: i64 [1+];
        /// When it expires unless it is renewed.
        expiry_timestamp_ms: i64 [1+];
        /// When it expires at the latest.
        max_timestamp_ms: i64 [1+];
        /// Its id.
        token_id: Str [1+];
        /// Its secret.
        hmac: Bytes [1+];
        /// How long the client was throttled by a quota, in milliseconds.
        throttle_time_ms: i32 [1+];
    }
}
