//! The broker as a pure function of state, time and event.
//!
//! [`seam`] lists everything that goes in and comes out. A [`shard::Shard`] is the whole brain: its sessions
//! ([`session`]) make requests of bytes, its [`node`] serves them through the APIs ([`api`]) on partitions
//! ([`partition`]) whose records lie in the log crate, and on the metadata ([`metadata`]).

pub mod acl;
mod admission;
pub mod api;
pub mod auth;
pub mod base;
pub mod caps;
pub mod config;
mod controller;
mod coordinator;
pub mod counts;
pub mod digest;
mod env;
pub mod fetch;
pub mod group;
mod introduction;
pub mod limits;
mod maintenance;
pub mod metadata;
pub mod node;
pub mod offsets;
pub mod partition;
pub mod partition_answers;
mod pattern;
pub mod peers;
pub mod quota;
mod read;
mod replicas;
pub mod report;
pub mod response;
pub mod seam;
pub mod session;
pub mod shard;
pub mod snapshot;
pub mod trace;
pub mod txn;
pub mod validation;
pub mod waits;

pub use shard::Shard;
