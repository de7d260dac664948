//! The paths under which earlier releases exported what now belongs to the components.

mod methods;

/// Forwarding to the controller.
pub mod cluster {
    pub use crate::controller::forwarding::ForwardedRequest as PassedOn;
}

/// What all coordinators share.
pub mod coordinators {
    pub use crate::coordinator::runtime::{Absent, Runtime as Coordinators, StateMachine as Fold};
    pub use crate::metadata::internal::partition_of;
}

/// Corrupt records.
pub mod damage {
    pub use crate::context::Suspicion;
}

/// Conflicts between data directories.
pub mod fencing {
    pub use crate::admission::{CONFLICT, UNSUPPORTED_LEVEL};
}

/// Group coordinators.
pub mod groups {
    pub use crate::coordinator::groups::GroupCoordinators;
    pub use crate::metadata::internal::OFFSETS_TOPIC;
}

/// The owner of a data directory.
pub mod owner {
    pub use crate::replicas::owner::OTHER_NODE;
}

/// How requests name partitions.
pub mod parts {
    pub use crate::metadata::TopicRef;
}

/// Transaction coordinators.
pub mod transactions {
    pub use crate::coordinator::transactions::TransactionCoordinators;
    pub use crate::metadata::internal::TRANSACTION_TOPIC;
}

/// Batches that wait for validation.
pub mod work {
    pub use crate::replicas::ValidationQueue as Work;
}
