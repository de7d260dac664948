//! Domain errors of the admin APIs and of groups as Kafka's error codes: one table for each.

use crate::acl::{Operation, Rights};
use crate::config::client_metrics::SubscriptionError;
use crate::metadata::draft::Admin;
use crate::metadata::settings::AlterError;
use crate::metadata::topics::{NameError, TopicError};
use crate::node::{Node, TurnContext};
use sordini_wire::error::ErrorCode;
use sordini_wire::primitive::Str;

/// Why a delegation token request fails on a broker without a secret key.
pub fn token_error(node: &Node, ctx: &TurnContext<'_>) -> ErrorCode {
    super::tokens::check_client(node, ctx)
        .err()
        .unwrap_or(ErrorCode::DELEGATION_TOKEN_AUTH_DISABLED)
}

/// The timestamps in a rejection: Kafka's controller leaves them 0, and its broker sets -1.
pub fn token_timestamp(code: ErrorCode) -> i64 {
    if code == ErrorCode::DELEGATION_TOKEN_AUTH_DISABLED { 0 } else { -1 }
}

/// What a request is told when it does not get what it wants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// Kafka's error code.
    pub code: ErrorCode,
    /// Why, for people; none where the code says it all.
    pub message: Option<String>,
}

impl Refusal {
    /// With words.
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Refusal {
        Refusal { code, message: Some(message.into()) }
    }

    /// Without words.
    pub fn bare(code: ErrorCode) -> Refusal {
        Refusal { code, message: None }
    }

    /// The same, with the code's own message if it has no other.
    pub fn explained(self) -> Refusal {
        Refusal::new(self.code, self.message.unwrap_or_else(|| self.code.message().into()))
    }

    /// A request that contradicts itself, or makes no sense.
    pub fn invalid(message: impl Into<String>) -> Refusal {
        Refusal::new(ErrorCode::INVALID_REQUEST, message)
    }

    /// Refuses whoever may not do this with the cluster.
    pub fn unless_cluster(rights: Rights<'_>, operation: Operation) -> Result<(), Refusal> {
        let code = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
        match rights.may_cluster(operation) {
            true => Ok(()),
            false => Err(Refusal::new(code, code.message())),
        }
    }

    /// Counts partitions that somebody creates or deletes. Newer clients are refused while they owe
    /// too much, and older ones are only held back (KIP-599).
    pub fn unless_paid(
        admin: &mut Admin<'_>,
        partitions: usize,
        is_strict: bool,
    ) -> Result<(), Refusal> {
        let code = ErrorCode::THROTTLING_QUOTA_EXCEEDED;
        if is_strict && !admin.mutations.owed().is_zero() {
            return Err(Refusal::new(code, code.message()));
        }
        admin.mutations.take(partitions as f64);
        Ok(())
    }

    /// The message as it goes into an answer.
    pub fn text(&self) -> Option<Str> {
        self.message.as_deref().map(Str::message)
    }
}

impl From<NameError> for Refusal {
    fn from(e: NameError) -> Refusal {
        Refusal::new(ErrorCode::INVALID_TOPIC_EXCEPTION, e.to_string())
    }
}

impl From<TopicError> for Refusal {
    fn from(e: TopicError) -> Refusal {
        use ErrorCode as Code;
        let code = match e {
            TopicError::Name(_) | TopicError::Collision { .. } => Code::INVALID_TOPIC_EXCEPTION,
            TopicError::Reserved(_) => Code::INVALID_REQUEST,
            TopicError::Exists(_) => Code::TOPIC_ALREADY_EXISTS,
            TopicError::Settings(_) => Code::INVALID_CONFIG,
            TopicError::Partitions
            | TopicError::SamePartitions(_)
            | TopicError::FewerPartitions { .. } => Code::INVALID_PARTITIONS,
            TopicError::TooManyPartitions | TopicError::TooMuch | TopicError::NodeFull => {
                Code::POLICY_VIOLATION
            }
            TopicError::Replicas | TopicError::TooFewNodes { .. } => {
                Code::INVALID_REPLICATION_FACTOR
            }
            TopicError::Assignment(_) => Code::INVALID_REPLICA_ASSIGNMENT,
            TopicError::DiskFull => Code::KAFKA_STORAGE_ERROR,
        };
        Refusal::new(code, e.to_string())
    }
}

impl From<AlterError> for Refusal {
    fn from(e: AlterError) -> Refusal {
        use ErrorCode as Code;
        let code = match e {
            AlterError::Name(_) => Code::INVALID_TOPIC_EXCEPTION,
            AlterError::Subscription(SubscriptionError::Pattern(..)) => Code::INVALID_CONFIG,
            // In Kafka, a number that is out of range is an invalid request.
            AlterError::Subscription(SubscriptionError::Value(ref wrong))
                if wrong.value.trim().parse::<i32>().is_err() =>
            {
                Code::INVALID_CONFIG
            }
            AlterError::Subscription(SubscriptionError::TooMany) | AlterError::TooMuch => {
                Code::POLICY_VIOLATION
            }
            AlterError::UnknownTopic(_) => Code::UNKNOWN_TOPIC_OR_PARTITION,
            AlterError::Topic(_)
            | AlterError::Group(_)
            | AlterError::NotAList { .. }
            | AlterError::Long
            | AlterError::InsyncReplicas(_) => Code::INVALID_CONFIG,
            AlterError::Broker(_)
            | AlterError::NotANode(_)
            | AlterError::OtherNode { .. }
            | AlterError::ReadOnly(_)
            | AlterError::PerBroker(_)
            | AlterError::UnknownBrokerKey(_)
            | AlterError::DefaultGroup
            | AlterError::Subscription(_)
            | AlterError::Nothing(_) => Code::INVALID_REQUEST,
        };
        Refusal::new(code, e.to_string())
    }
}
