//! The tests of `crowd.rs`, with network threads.

#[path = "crowd.rs"]
mod tests;
