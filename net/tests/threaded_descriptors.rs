//! The tests of `descriptors.rs`, with network threads.

#[path = "descriptors.rs"]
mod tests;
