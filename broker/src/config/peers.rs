//! The nodes of a cluster, written `NODE@HOST:PORT,...`.

use anyhow::{Result, anyhow, ensure};
use sordini_client::Address;
use sordini_core::seam::NodeId;
use std::collections::BTreeMap;
use std::str::FromStr;

/// All nodes of a cluster with their peer addresses, parsed from `1@a:9192,2@b:9192,3@c:9192`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peers(BTreeMap<NodeId, Address>);

impl FromStr for Peers {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Peers> {
        let mut all = BTreeMap::new();
        for part in text.split(',').map(str::trim).filter(|part| !part.is_empty()) {
            let wrong = || anyhow!("expected NODE@HOST:PORT such as 1@10.0.0.1:9192, got {part:?}");
            let (node, address) = part.split_once('@').ok_or_else(wrong)?;
            let node = node.parse().ok().filter(|node| *node >= 0).ok_or_else(wrong)?;
            let address: Address = address.parse()?;
            ensure!(address.port > 0, "node {node} needs a fixed port, not 0");
            ensure!(all.insert(NodeId(node), address).is_none(), "node {node} is named twice");
        }
        ensure!(!all.is_empty(), "expected NODE@HOST:PORT,..., got {text:?}");
        Ok(Peers(all))
    }
}

impl Peers {
    /// All nodes, sorted.
    pub(crate) fn nodes(&self) -> Vec<NodeId> {
        self.0.keys().copied().collect()
    }

    /// The peer address of a node, which must be in the list.
    pub(crate) fn own(&self, node: NodeId) -> Result<&Address> {
        self.0.get(&node).ok_or_else(|| {
            let all = self.0.keys().map(|node| node.0.to_string()).collect::<Vec<_>>();
            anyhow!(
                "this is node {}, but --peers lists {}; set --node to one of them",
                node.0,
                all.join(", ")
            )
        })
    }

    /// All nodes with their addresses.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (NodeId, &Address)> {
        self.0.iter().map(|(node, address)| (*node, address))
    }

    /// The peer addresses of all nodes, as text.
    pub(crate) fn addresses(&self) -> BTreeMap<NodeId, String> {
        self.0.iter().map(|(node, address)| (*node, address.to_string())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_are_named_with_their_addresses() {
        let peers: Peers = "1@a:1, 2@b:2,3@[::1]:3,".parse().unwrap();
        assert_eq!(peers.nodes(), [NodeId(1), NodeId(2), NodeId(3)]);
        assert_eq!(peers.own(NodeId(2)).unwrap().to_string(), "b:2");
        assert_eq!(peers.addresses()[&NodeId(3)], "[::1]:3");
        let invalid = |text: &str| text.parse::<Peers>().unwrap_err().to_string();
        assert!(peers.own(NodeId(4)).unwrap_err().to_string().contains("--node"));
        assert!(invalid(",").contains("NODE@HOST:PORT"));
        assert!(invalid("1@a:1,1@b:1").contains("named twice"));
        assert!(invalid("1@a:1,2@b:0").contains("needs a fixed port"));
        assert!(invalid("a:1,b:1").contains("NODE@HOST:PORT"));
    }
}
