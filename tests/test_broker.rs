//! The test broker: clusters, faults, reports and exploration.

mod records;
