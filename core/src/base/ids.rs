//! Identifiers of connections, listeners and requests.

/// A connection, as the network adapter numbers them. Never reused within a process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnId(pub u64);

/// The configured listener that accepted a connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ListenerId(pub u16);

impl ListenerId {
    /// The listener for other nodes of the cluster.
    pub const PEERS: ListenerId = ListenerId(u16::MAX);
    /// The in-process listener, which only the program's own clients can reach.
    pub const OWN: ListenerId = ListenerId(u16::MAX - 1);
}

/// A request, by its connection and its position on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RequestId {
    /// The connection.
    pub conn: ConnId,
    /// Counts the requests of the connection from 0.
    pub seq: u64,
}

/// What is needed to encode and route the response to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Call {
    /// The request.
    pub id: RequestId,
    /// The API key.
    pub key: i16,
    /// The API version, of both request and response.
    pub version: i16,
    /// The correlation id.
    pub correlation: i32,
}
