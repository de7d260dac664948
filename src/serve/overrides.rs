//! The options that `serve` and `config check` share.

use crate::topic::pair;
use clap::Args;
use sordini_broker::config::{Overrides, Peers};
use sordini_client::Address;
use std::path::PathBuf;

/// The options that override a configuration file.
#[derive(Args, Clone, Debug)]
pub struct OverrideArgs {
    /// Where to listen; port 0 takes a free one, 0.0.0.0 all addresses of this machine
    /// [default: 127.0.0.1:9092]
    #[arg(long, short, value_name = "HOST:PORT")]
    listen: Option<Address>,
    /// Where clients are told to connect, if that is not where the broker listens
    #[arg(long, short, value_name = "HOST:PORT")]
    advertise: Option<Address>,
    /// Number of this node; others of its cluster have others [default: node.id, 1]
    #[arg(long, value_name = "NUMBER")]
    node: Option<u32>,
    /// All nodes of the cluster, this one too, and where they listen to each other; the same for
    /// each of them. A new cluster begins once all of them are there
    /// [default: controller.quorum.voters or controller.quorum.bootstrap.servers]
    #[arg(long, value_name = "NODE@HOST:PORT,...")]
    peers: Option<Peers>,
    /// Directory for all data; made where it is missing [default: sordini-data]
    #[arg(long, short, value_name = "DIR")]
    data: Option<PathBuf>,
    /// A key of Kafka's broker configuration; wins over the file; may be repeated
    #[arg(long = "set", short, value_name = "KEY=VALUE", value_parser = pair)]
    set: Vec<(String, String)>,
    /// Skip unknown keys with a warning, unless they look like settings of access, encryption,
    /// durability or cluster membership
    #[arg(long)]
    skip_unknown: bool,
}

impl OverrideArgs {
    /// The options as the broker takes them.
    pub fn get(&self) -> Overrides {
        let OverrideArgs { listen, advertise, node, peers, data, set, skip_unknown } = self.clone();
        Overrides { listen, advertise, node, peers, data, set, skip_unknown }
    }
}
