//! The options that `serve` and `config check` share.

use crate::units::setting;
use clap::Args;
use sordini_broker::config::{Overrides, Peers};
use sordini_client::Address;
use std::path::PathBuf;

/// The options that override a configuration file.
#[derive(Args, Clone, Debug)]
pub struct OverrideArgs {
    /// Listen address; port 0 picks a free port, and 0.0.0.0 binds all interfaces [default:
    /// 127.0.0.1:9092]
    #[arg(long, short, value_name = "HOST:PORT")]
    listen: Option<Address>,
    /// Address advertised to clients (advertised.listeners), if it differs from the listen address
    #[arg(long, short, value_name = "HOST:PORT")]
    advertise: Option<Address>,
    /// Node ID, unique within the cluster [default: node.id, 1]
    #[arg(long, value_name = "NUMBER")]
    node: Option<u32>,
    /// IDs and peer addresses of all nodes, including this one; must be identical on every node. A
    /// new cluster starts once all of them are up [default: controller.quorum.voters or
    /// controller.quorum.bootstrap.servers]
    #[arg(long, value_name = "NODE@HOST:PORT,...")]
    peers: Option<Peers>,
    /// Join a running cluster through the peer address of any of its nodes. This node's own peer
    /// address is its entry in --peers [default: its controller listener, or its client port +
    /// 100]. The key is controller.quorum.join.servers
    #[arg(long, value_name = "HOST:PORT,...", value_delimiter = ',')]
    join: Vec<Address>,
    /// Data directory; created if missing [default: sordini-data]
    #[arg(long, short, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Set a broker configuration key, overriding the file; may be repeated
    #[arg(long = "set", short, value_name = "KEY=VALUE", value_parser = setting)]
    set: Vec<(String, String)>,
    /// Skip unknown keys with a warning, unless they look like access control, encryption,
    /// durability or cluster membership settings
    #[arg(long)]
    skip_unknown: bool,
    #[command(flatten)]
    pub http: super::http::HttpArgs,
}

impl OverrideArgs {
    /// The options as the broker takes them.
    pub fn get(&self) -> Overrides {
        let OverrideArgs {
            listen,
            advertise,
            node,
            peers,
            join,
            data,
            mut set,
            skip_unknown,
            http,
        } = self.clone();
        set.extend(http.keys());
        Overrides { listen, advertise, node, peers, join, data, set, skip_unknown, https: false }
    }
}
