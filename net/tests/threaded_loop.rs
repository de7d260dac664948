//! The tests of `loop.rs`, with network threads.

#[path = "loop.rs"]
mod tests;
