//! ListConfigResources (key 74, versions 0-1): the resources that have a configuration.
//!
//! Version 0 lists only client metrics subscriptions (KIP-1000), version 1 any type (KIP-1142).

crate::messages! {
    /// Lists the resources that have a configuration (KIP-1142).
    struct ListConfigResourcesRequest: key 74, versions [0-1], flexible [0+] {
        /// The types to list; all if empty.
        resource_types: Vec<i8> [1+];
    }

    /// The response to [`ListConfigResourcesRequest`].
    struct ListConfigResourcesResponse: key 74, versions [0-1], flexible [0+] {
        /// How long the client was throttled by a quota, in milliseconds.
        throttle_time_ms: i32 [0+];
        /// Kafka's error code; 0 is success.
        error_code: i16 [0+];
        /// The resources.
        config_resources: Vec<ConfigResource> [0+];
    }

    /// One resource.
    struct ConfigResource {
        /// Its name.
        resource_name: Str [0+];
        /// Its type.
        resource_type: i8 [1+] = 16;
    }
}
