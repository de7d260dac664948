//! Starts the nodes of a cluster, each in a process of its own.

use crate::broker::Broker;
use crate::ports::reserve;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::thread;

/// The reserved addresses of nodes 1, 2 and so on. A node can be restarted at them.
pub struct Layout {
    listen: Vec<SocketAddr>,
    /// The value of `--peers`.
    pub peers: String,
}

impl Layout {
    pub fn new(nodes: usize) -> Layout {
        let peers = Vec::from_iter((1..=nodes).map(|id| format!("{id}@{}", reserve()))).join(",");
        Layout { listen: (0..nodes).map(|_| reserve()).collect(), peers }
    }

    /// Where clients reach a node.
    pub fn listen(&self, id: usize) -> String {
        self.listen[id - 1].to_string()
    }

    /// The value of `--broker` that names all nodes.
    pub fn brokers(&self) -> String {
        Vec::from_iter(self.listen.iter().map(ToString::to_string)).join(",")
    }

    /// The arguments that make a broker this node.
    pub fn membership(&self, id: usize) -> [String; 4] {
        ["--node".into(), id.to_string(), "--peers".into(), self.peers.clone()]
    }

    /// Starts a node with its data in `dir/ID`, and waits until it serves.
    pub fn start(&self, id: usize, dir: &Path, args: &[&str]) -> Broker {
        let program = Command::new(env!("CARGO_BIN_EXE_sordini"));
        self.start_by(program, id, &dir.join(id.to_string()), args)
    }

    /// The same through a prepared command, with any data directory.
    pub fn start_by(&self, command: Command, id: usize, data: &Path, args: &[&str]) -> Broker {
        let membership = self.membership(id);
        let args = [&membership.each_ref().map(String::as_str), args].concat();
        Broker::start_by(command, &self.listen(id), data, &args)
    }
}

/// Starts nodes concurrently, since none of a new cluster serves before the others are there.
pub fn start_all(
    ids: impl IntoIterator<Item = usize>,
    start: impl Fn(usize) -> Broker + Sync,
) -> Vec<Broker> {
    let start = &start;
    thread::scope(|scope| {
        let starting = Vec::from_iter(ids.into_iter().map(|id| scope.spawn(move || start(id))));
        starting.into_iter().map(|node| node.join().expect("it starts")).collect()
    })
}

/// The same for a fixed number of nodes.
pub fn together<const N: usize>(
    ids: [usize; N],
    start: impl Fn(usize) -> Broker + Sync,
) -> [Broker; N] {
    let mut nodes = start_all(ids, start).into_iter();
    ids.map(|_| nodes.next().expect("one for each ID"))
}
