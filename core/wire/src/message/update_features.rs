//! UpdateFeatures (key 57, versions 0-2): changes cluster-wide feature levels (KIP-584).
//!
//! | version | what it changed |
//! |---|---|
//! | 1 | an upgrade type instead of a flag, and dry runs (KIP-778) |
//! | 2 | one result for the whole request |

crate::messages! {
    /// Changes cluster-wide feature levels (KIP-584).
    struct UpdateFeaturesRequest: key 57, versions [0-2], flexible [0+] {
        /// How long the request may take, in milliseconds.
        timeout_ms: i32 [0+] = 60000;
        /// The changes.
        feature_updates: Vec<FeatureUpdateKey> [0+];
        /// Whether to check the changes without making them.
        validate_only: bool [1+];
    }

    /// The change of one feature.
    struct FeatureUpdateKey {
        /// Its name.
        feature: Str [0+];
        /// The new level; 0 disables the feature.
        max_version_level: i16 [0+];
        /// Whether the level may be lowered.
        allow_downgrade: bool [0-0];
        /// 1: upgrade, 2: safe downgrade, 3: unsafe downgrade.
        upgrade_type: i8 [1+] = 1;
    }

    /// The response to [`UpdateFeaturesRequest`].
    struct UpdateFeaturesResponse: key 57, versions [0-2], flexible [0+] {
        /// How long the client was throttled by a quota, in milliseconds.
        throttle_time_ms: i32 [0+];
        /// Kafka's error code; 0 is success.
        error_code: i16 [0+];
        /// The cause of the error.
        error_message: Option<Str> [0+] = Some(Str::default());
        /// The results by feature.
        results: Vec<UpdatableFeatureResult> [0-1];
    }

    /// The result for one feature.
    struct UpdatableFeatureResult {
        /// Its name.
        feature: Str [0+];
        /// Kafka's error code; 0 is success.
        error_code: i16 [0+];
        /// The cause of the error.
        error_message: Option<Str> [0+] = Some(Str::default());
    }
}
