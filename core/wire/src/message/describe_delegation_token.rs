//! DescribeDelegationToken (key 41, versions 1-3): lists delegation tokens (KIP-48).

crate::messages! {
    /// Lists delegation tokens (KIP-48).
    struct DescribeDelegationTokenRequest: key 41, versions [1-3], flexible [2+] {
        /// Whose tokens; null means everybody's.
        owners: Option<Vec<DescribeDelegationTokenOwner>> [1+] = Some(Vec::new());
    }

    /// An owner.
    struct DescribeDelegationTokenOwner {
        /// The principal's type.
        principal_type: Str [1+];
        /// The principal's name.
        principal_name: Str [1+];
    }

    /// The response to [`DescribeDelegationTokenRequest`].
    struct DescribeDelegationTokenResponse: key 41, versions [1-3], flexible [2+] {
        /// Kafka's error code; 0 is success.
        error_code: i16 [1+];
        /// The tokens.
        tokens: Vec<DescribedDelegationToken> [1+];
        /// How long the client was throttled by a quota, in milliseconds.
        throttle_time_ms: i32 [1+];
    }

    /// A token.
    struct DescribedDelegationToken {
        /// The owner's principal type.
        principal_type: Str [1+];
        /// The owner's name.
        principal_name: Str [1+];
        /// The requester's principal type.
        token_requester_principal_type: Str [3+];
        /// The requester's name.
        token_requester_principal_name: Str [3+];
        /// When it was issued, in Unix milliseconds.
        issue_timestamp: i64 [1+];
        /// When it expires unless it is renewed.
        expiry_timestamp: i64 [1+];
        /// When it expires at the latest.
        max_timestamp: i64 [1+];
        /// Its id.
        token_id: Str [1+];
        /// Its secret.
        hmac: Bytes [1+];
        /// Who may renew it.
        renewers: Vec<DescribedDelegationTokenRenewer> [1+];
    }

    /// A renewer.
    struct DescribedDelegationTokenRenewer {
        /// The principal's type.
        principal_type: Str [1+];
        /// The principal's name.
        principal_name: Str [1+];
    }
}
