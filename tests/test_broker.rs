//! The test broker: clusters, faults, reports and exploration.

mod exploration;
mod faults;
mod records;
