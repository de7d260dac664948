//! The tests of `files.rs`, with network threads.

#[path = "files.rs"]
mod tests;
