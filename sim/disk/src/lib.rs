//! The simulated disk, with the RNG and the digest that it needs.
//!
//! It is a separate crate so that the test broker does not depend on the simulator.
//! `sordini-sim` re-exports all three modules.

pub mod chance;
pub mod digest;
pub mod platter;
