//! The tests of `flood.rs`, with network threads.

#[path = "flood.rs"]
mod tests;
