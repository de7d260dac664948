//! Queue semantics for share groups (KIP-932), as pure values.
//!
//! The leader of a partition keeps a [`window::Window`] for each group that reads it. The group's
//! coordinator stores the durable part, and the two exchange [`messages`].

pub mod messages;
pub mod stored;
pub mod window;

#[cfg(test)]
mod tests;
