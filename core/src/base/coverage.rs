//! What a ListGroups or ListTransactions response covers.
//!
//! Kafka's fields cannot tell an empty list from one that ACLs have filtered, or from that of a
//! node which has just lost its partitions. A request with an empty [`Tagged`] field gets this too.

use crate::base::store_status::{Tagged, structs};

/// The part of a coordinators' topic that one response has listed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Coverage {
    /// The topic's partition count; 0 if it does not exist.
    pub partitions: u64,
    /// The partitions whose coordinators were read.
    pub listed: Vec<i32>,
    /// The producers in the request's filter whose open transaction the caller may not describe.
    pub hidden_producers: Vec<i64>,
}

structs! {
    Coverage { partitions, listed, hidden_producers }
}
