//! Definitions that every layer uses, and that depend on nothing else in this crate.

mod backoff;
pub mod balance;
pub mod commands;
mod condition;
pub(crate) mod coverage;
pub(crate) mod episodes;
mod fair_queue;
pub(crate) mod identity;
mod ids;
pub mod mirror;
mod need;
mod outstanding;
mod readiness;
mod record;
pub(crate) mod replica_set;
pub mod rows;
pub(crate) mod scan;
pub mod source_versions;
pub mod store_status;

pub(crate) use backoff::Backoff;
pub use condition::Condition;
pub use fair_queue::FairQueue;
pub use identity::{DirectoryId, Incarnation};
pub use ids::{Call, ConnId, ListenerId, RequestId};
pub use need::{Need, Needs, Scarce, Stop};
pub(crate) use outstanding::Outstanding;
pub use readiness::Readiness;
pub use record::Record;
