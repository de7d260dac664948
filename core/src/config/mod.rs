//! Configuration: one table of all keys, and what is resolved from it.
//!
//! A value is looked up where Kafka looks it up, nearest first: set on the topic, set on this broker while
//! it runs, set for all brokers while they run, given at the start, default.

pub mod balance;
pub mod batch_size;
pub mod broker;
pub mod client_metrics;
pub mod connections;
pub mod consumer_groups;
pub mod fate;
pub mod group;
pub mod group_coordinator;
mod key_index;
pub mod listener;
pub mod lookup;
pub mod mirror;
pub mod remote;
pub(crate) mod resolved;
pub mod share;
pub mod streams;
pub mod table;
pub mod throttle;
pub mod topic;
pub mod transaction_coordinator;
