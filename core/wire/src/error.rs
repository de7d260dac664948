//! Kafka's error codes: number, name, whether a client may try again, and what it means.
//!
//! The texts are for logs and for the `error_message` of an answer that has nothing better to say.
//! What a code means for a request is decided by whoever answers it.

#[cfg(test)]
mod tests;

use std::fmt;

/// An error as it stands in a response: any number, known or not; 0 is success.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ErrorCode(pub i16);

/// A row of the table.
#[derive(Clone, Debug)]
pub struct ErrorInfo {
    /// The code.
    pub code: ErrorCode,
    /// Kafka's name for it.
    pub name: &'static str,
    /// Whether the same request may succeed later.
    pub retriable: bool,
    /// What it means, for people.
    pub message: &'static str,
}

impl ErrorCode {
    /// The row of this code, if Kafka 4.4 has it.
    pub fn info(self) -> Option<&'static ErrorInfo> {
        let found = ERRORS.binary_search_by_key(&self, |error| error.code).ok()?;
        Some(&ERRORS[found])
    }

    /// Kafka's name for it; `UNKNOWN_SERVER_ERROR` for a code that Kafka 4.4 does not have.
    pub fn name(self) -> &'static str {
        self.info().map_or("UNKNOWN_SERVER_ERROR", |error| error.name)
    }

    /// What it means, for people.
    pub fn message(self) -> &'static str {
        self.info().map_or("unknown error code", |error| error.message)
    }

    /// Whether the same request may succeed later.
    pub fn is_retriable(self) -> bool {
        self.info().is_some_and(|error| error.retriable)
    }

    /// Whether it is [`ErrorCode::NONE`].
    pub fn is_none(self) -> bool {
        self == ErrorCode::NONE
    }
}

impl From<ErrorCode> for i16 {
    fn from(code: ErrorCode) -> i16 {
        code.0
    }
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.info() {
            Some(error) => write!(f, "{} ({})", error.name, self.0),
            None => write!(f, "error code {}", self.0),
        }
    }
}

impl fmt::Debug for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

macro_rules! errors {
    ($($code:literal $name:ident $retriable:ident $message:literal;)*) => {
        impl ErrorCode {
            $(
                #[doc = concat!("Code ", $code, ": ", $message, ".")]
                pub const $name: ErrorCode = ErrorCode($code);
            )*
        }

        /// All error codes of Kafka 4.4, ascending.
        pub static ERRORS: &[ErrorInfo] = &[$(
            ErrorInfo {
                code: ErrorCode::$name,
                name: stringify!($name),
                retriable: errors!(@$retriable),
                message: $message,
            },
        )*];
    };
    (@retriable) => { true };
    (@terminal) => { false };
}

errors! {
    -1 UNKNOWN_SERVER_ERROR terminal "unexpected server error";
    0 NONE terminal "no error";
    1 OFFSET_OUT_OF_RANGE terminal "the offset is out of range for the partition";
    2 CORRUPT_MESSAGE retriable "the record batch is corrupt: invalid checksum, size or format";
    3 UNKNOWN_TOPIC_OR_PARTITION retriable "unknown topic or partition";
    4 INVALID_FETCH_SIZE terminal "the fetch size is not valid";
    5 LEADER_NOT_AVAILABLE retriable "the partition currently has no leader";
    6 NOT_LEADER_OR_FOLLOWER retriable "this broker is not the leader or a replica of the partition";
    7 REQUEST_TIMED_OUT retriable "the request timed out";
    8 BROKER_NOT_AVAILABLE terminal "the broker is not available";
    9 REPLICA_NOT_AVAILABLE retriable "the replica is not available on this broker";
    10 MESSAGE_TOO_LARGE terminal "the record batch is larger than the topic allows (max.message.bytes)";
    11 STALE_CONTROLLER_EPOCH terminal "stale controller epoch";
    12 OFFSET_METADATA_TOO_LARGE terminal "the offset metadata is too large";
    13 NETWORK_EXCEPTION retriable "the connection closed before a response arrived";
    14 COORDINATOR_LOAD_IN_PROGRESS retriable "the coordinator is still loading its state";
    15 COORDINATOR_NOT_AVAILABLE retriable "the coordinator is not available";
    16 NOT_COORDINATOR retriable "this broker is not the coordinator";
    17 INVALID_TOPIC_EXCEPTION terminal "the topic name is invalid or reserved";
    18 RECORD_LIST_TOO_LARGE terminal "the record batches exceed the segment size";
    19 NOT_ENOUGH_REPLICAS retriable "fewer in-sync replicas than min.insync.replicas";
    20 NOT_ENOUGH_REPLICAS_AFTER_APPEND retriable "the batch was appended, but with fewer in-sync replicas than min.insync.replicas";
    21 INVALID_REQUIRED_ACKS terminal "acks must be -1, 0 or 1";
    22 ILLEGAL_GENERATION terminal "the group generation is not the current one";
    23 INCONSISTENT_GROUP_PROTOCOL terminal "the member's protocols are incompatible with the group's";
    24 INVALID_GROUP_ID terminal "the group id is not valid";
    25 UNKNOWN_MEMBER_ID terminal "unknown group member";
    26 INVALID_SESSION_TIMEOUT terminal "the session timeout is outside what the broker allows (group.min.session.timeout.ms, group.max.session.timeout.ms)";
    27 REBALANCE_IN_PROGRESS terminal "the group is rebalancing; rejoin it";
    28 INVALID_COMMIT_OFFSET_SIZE terminal "the offset commit is too large for one record batch";
    29 TOPIC_AUTHORIZATION_FAILED terminal "not authorized for this topic";
    30 GROUP_AUTHORIZATION_FAILED terminal "not authorized for this group";
    31 CLUSTER_AUTHORIZATION_FAILED terminal "not authorized for the cluster";
    32 INVALID_TIMESTAMP terminal "the record's timestamp is too far from the broker's time";
    33 UNSUPPORTED_SASL_MECHANISM terminal "the SASL mechanism is not enabled";
    34 ILLEGAL_SASL_STATE terminal "the SASL request is invalid in the connection's current state";
    35 UNSUPPORTED_VERSION terminal "unsupported API version";
    36 TOPIC_ALREADY_EXISTS terminal "the topic already exists";
    37 INVALID_PARTITIONS terminal "the number of partitions is not valid";
    38 INVALID_REPLICATION_FACTOR terminal "the replication factor is not valid, or larger than the number of brokers";
    39 INVALID_REPLICA_ASSIGNMENT terminal "the replica assignment is not valid";
    40 INVALID_CONFIG terminal "the config is not valid";
    41 NOT_CONTROLLER retriable "this node is not the controller";
    42 INVALID_REQUEST terminal "the request is malformed or inconsistent";
    43 UNSUPPORTED_FOR_MESSAGE_FORMAT terminal "the record format of the partition does not support this";
    44 POLICY_VIOLATION terminal "the request violates a cluster policy";
    45 OUT_OF_ORDER_SEQUENCE_NUMBER terminal "out-of-order sequence number";
    46 DUPLICATE_SEQUENCE_NUMBER terminal "duplicate sequence number";
    47 INVALID_PRODUCER_EPOCH terminal "stale producer epoch";
    48 INVALID_TXN_STATE terminal "the operation is invalid in the transaction's current state";
    49 INVALID_PRODUCER_ID_MAPPING terminal "the producer id does not belong to this transactional id";
    50 INVALID_TRANSACTION_TIMEOUT terminal "the transaction timeout is larger than the broker allows (transaction.max.timeout.ms)";
    51 CONCURRENT_TRANSACTIONS retriable "another operation on the same transaction is in progress";
    52 TRANSACTION_COORDINATOR_FENCED terminal "the transaction coordinator has been fenced";
    53 TRANSACTIONAL_ID_AUTHORIZATION_FAILED terminal "not authorized for this transactional id";
    54 SECURITY_DISABLED terminal "security features are disabled";
    55 OPERATION_NOT_ATTEMPTED terminal "not attempted, because another part of the request failed";
    56 KAFKA_STORAGE_ERROR retriable "disk error while accessing the log";
    57 LOG_DIR_NOT_FOUND terminal "the log directory does not exist";
    58 SASL_AUTHENTICATION_FAILED terminal "SASL authentication failed";
    59 UNKNOWN_PRODUCER_ID terminal "unknown producer ID";
    60 REASSIGNMENT_IN_PROGRESS terminal "a reassignment of the partition is in progress";
    61 DELEGATION_TOKEN_AUTH_DISABLED terminal "delegation tokens are disabled";
    62 DELEGATION_TOKEN_NOT_FOUND terminal "there is no such delegation token";
    63 DELEGATION_TOKEN_OWNER_MISMATCH terminal "the delegation token has a different owner";
    64 DELEGATION_TOKEN_REQUEST_NOT_ALLOWED terminal "delegation token requests are not allowed on this connection";
    65 DELEGATION_TOKEN_AUTHORIZATION_FAILED terminal "not authorized for this delegation token";
    66 DELEGATION_TOKEN_EXPIRED terminal "the delegation token has expired";
    67 INVALID_PRINCIPAL_TYPE terminal "the principal type is not supported";
    68 NON_EMPTY_GROUP terminal "the group still has members";
    69 GROUP_ID_NOT_FOUND terminal "there is no such group";
    70 FETCH_SESSION_ID_NOT_FOUND retriable "there is no such fetch session";
    71 INVALID_FETCH_SESSION_EPOCH retriable "invalid fetch session epoch";
    72 LISTENER_NOT_FOUND retriable "the leader has no listener that matches the client's";
    73 TOPIC_DELETION_DISABLED terminal "topic deletion is disabled";
    74 FENCED_LEADER_EPOCH retriable "the leader epoch is older than the broker's";
    75 UNKNOWN_LEADER_EPOCH retriable "the leader epoch is newer than the broker's";
    76 UNSUPPORTED_COMPRESSION_TYPE terminal "the client does not support this compression type";
    77 STALE_BROKER_EPOCH terminal "stale broker epoch";
    78 OFFSET_NOT_AVAILABLE retriable "the leader's high watermark is not established yet; retry";
    79 MEMBER_ID_REQUIRED terminal "the member must rejoin with its assigned member ID";
    80 PREFERRED_LEADER_NOT_AVAILABLE retriable "the preferred leader is not available";
    81 GROUP_MAX_SIZE_REACHED terminal "the group has reached its maximum size";
    82 FENCED_INSTANCE_ID terminal "fenced by another member with the same group.instance.id";
    83 ELIGIBLE_LEADERS_NOT_AVAILABLE retriable "no eligible leader is available";
    84 ELECTION_NOT_NEEDED retriable "no leader election is needed";
    85 NO_REASSIGNMENT_IN_PROGRESS terminal "no reassignment of the partition is in progress";
    86 GROUP_SUBSCRIBED_TO_TOPIC terminal "the group is subscribed to this topic";
    87 INVALID_RECORD terminal "a record in the batch failed validation";
    88 UNSTABLE_OFFSET_COMMIT retriable "an open transaction has pending offsets";
    89 THROTTLING_QUOTA_EXCEEDED retriable "quota exceeded; retry after the throttle time";
    90 PRODUCER_FENCED terminal "fenced by a newer producer with the same transactional id";
    91 RESOURCE_NOT_FOUND terminal "there is no such resource";
    92 DUPLICATE_RESOURCE terminal "the resource is named twice";
    93 UNACCEPTABLE_CREDENTIAL terminal "the credentials are not acceptable";
    94 INCONSISTENT_VOTER_SET terminal "inconsistent voter set";
    95 INVALID_UPDATE_VERSION terminal "the version of the update is not valid";
    96 FEATURE_UPDATE_FAILED terminal "the feature could not be updated";
    97 PRINCIPAL_DESERIALIZATION_FAILURE terminal "the forwarded principal cannot be read";
    98 SNAPSHOT_NOT_FOUND terminal "there is no such snapshot";
    99 POSITION_OUT_OF_RANGE terminal "the position is outside the snapshot";
    100 UNKNOWN_TOPIC_ID retriable "unknown topic ID";
    101 DUPLICATE_BROKER_REGISTRATION terminal "a broker with this id is registered and alive";
    102 BROKER_ID_NOT_REGISTERED terminal "no broker with this id is registered";
    103 INCONSISTENT_TOPIC_ID retriable "the topic id differs from the one in the log";
    104 INCONSISTENT_CLUSTER_ID terminal "the cluster ID does not match";
    105 TRANSACTIONAL_ID_NOT_FOUND terminal "there is no such transactional id";
    106 FETCH_SESSION_TOPIC_ID_ERROR retriable "the fetch session mixes requests with and without topic ids";
    107 INELIGIBLE_REPLICA terminal "the replica may not join the in-sync replicas";
    108 NEW_LEADER_ELECTED terminal "a new leader was elected during the ISR update";
    109 OFFSET_MOVED_TO_TIERED_STORAGE terminal "the offset has moved to remote storage";
    110 FENCED_MEMBER_EPOCH terminal "the member epoch is fenced; rejoin the group";
    111 UNRELEASED_INSTANCE_ID terminal "the group.instance.id is still held by another member";
    112 UNSUPPORTED_ASSIGNOR terminal "unsupported assignor";
    113 STALE_MEMBER_EPOCH terminal "stale member epoch; retry with the current one";
    114 MISMATCHED_ENDPOINT_TYPE terminal "the request was sent to the wrong endpoint type";
    115 UNSUPPORTED_ENDPOINT_TYPE terminal "unsupported endpoint type";
    116 UNKNOWN_CONTROLLER_ID terminal "there is no controller with this id";
    117 UNKNOWN_SUBSCRIPTION_ID terminal "there is no such telemetry subscription";
    118 TELEMETRY_TOO_LARGE terminal "the telemetry is larger than the broker allows";
    119 INVALID_REGISTRATION terminal "the registration is not valid";
    120 TRANSACTION_ABORTABLE terminal "the transaction must be aborted";
    121 INVALID_RECORD_STATE terminal "the operation is invalid in the record's current state";
    122 SHARE_SESSION_NOT_FOUND retriable "there is no such share session";
    123 INVALID_SHARE_SESSION_EPOCH retriable "invalid share session epoch";
    124 FENCED_STATE_EPOCH terminal "the state epoch is older than the coordinator's";
    125 INVALID_VOTER_KEY terminal "the voter key does not match";
    126 DUPLICATE_VOTER terminal "the voter already exists";
    127 VOTER_NOT_FOUND terminal "there is no such voter";
    128 INVALID_REGULAR_EXPRESSION terminal "the regular expression is not valid";
    129 REBOOTSTRAP_REQUIRED terminal "the client must reconnect through its bootstrap servers";
    130 STREAMS_INVALID_TOPOLOGY terminal "the streams topology is not valid";
    131 STREAMS_INVALID_TOPOLOGY_EPOCH terminal "the epoch of the streams topology is not valid";
    132 STREAMS_TOPOLOGY_FENCED terminal "the streams topology is older than the group's";
    133 SHARE_SESSION_LIMIT_REACHED retriable "the share session limit is reached";
    134 GROUP_DELETION_FAILED terminal "the group could not be deleted";
    135 STREAMS_TOPOLOGY_DESCRIPTION_UPDATE_FAILED terminal "the description of the streams topology could not be changed";
    136 CONTROLLER_ID_NOT_REGISTERED terminal "no controller has this id";
}
