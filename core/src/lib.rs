//! The broker as a pure function of state, time and event.
//!
//! [`seam`] defines everything that goes in and comes out. A [`shard::Shard`] is the whole machine:
//! its sessions ([`session`]) decode requests, the handlers ([`api`]) serve them, and its [`node`]
//! routes them to the components that own the state. ARCHITECTURE.md shows the layers.

pub mod acl;
mod admission;
pub mod api;
pub mod audit;
pub mod auth;
pub mod base;
pub mod caps;
pub mod chunk;
pub mod config;
mod context;
mod controller;
mod coordinator;
pub mod counts;
mod delivery;
pub mod digest;
pub mod fetch;
pub mod group;
mod introduction;
pub mod limits;
mod maintenance;
pub mod metadata;
pub mod mirror;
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
pub mod share;
pub mod snapshot;
mod telemetry;
pub mod trace;
pub mod txn;
pub mod validation;
pub mod waits;

pub use shard::Shard;
