//! The commands that administer a running cluster, with their options and output.
//!
//! This is a part of the program, and no stable library. It is a crate so that the simulator can
//! run the same command lines as an operator ([`terminal::run`]). Commands therefore take their
//! clock and threads from [`sordini_client::host`].

// These shadow the standard macros, so that a simulated command's warnings are captured.
macro_rules! eprint {
    ($($text:tt)*) => { $crate::terminal::write_error(&format!($($text)*)) };
}
macro_rules! eprintln {
    () => { $crate::terminal::write_error("\n") };
    ($($text:tt)*) => { $crate::terminal::write_error(&(format!($($text)*) + "\n")) };
}

pub mod acl;
pub mod broker;
pub mod cluster;
pub mod confirm;
pub mod connect;
pub mod group;
pub mod interrupt;
pub mod mirror;
pub mod output;
pub mod profile;
pub mod quota;
pub mod registry;
pub mod remedy;
pub mod store;
pub mod terminal;
pub mod topic;
pub mod transaction;
pub mod trim;
pub mod units;
pub mod user;
