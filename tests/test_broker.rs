//! The test broker: clusters, faults, reports and exploration.

mod brokers;
mod cluster;
mod exploration;
mod faults;
mod records;
mod report;
