//! Cluster membership, from `--peers`, `--join` or Kafka's `controller.quorum.*` keys.
//!
//! A configuration that mentions other nodes never yields a standalone broker, because several of
//! those would each accept writes. The exception is a directory that already belongs to one.

use super::listeners;
use super::peers::Peers;
use super::properties::{Blame, ConfigError, Keys, Overrides};
use crate::data_dir::{read_checkpoint, read_journal};
use anyhow::{Context, Result, anyhow, bail, ensure};
use sordini_client::Address;
use sordini_core::partition::hard_state::Kept;
use sordini_core::seam::NodeId;
use sordini_log::journal::{Frame, recover};
use sordini_log::{GroupSeq, LogId};
use std::net::{IpAddr, ToSocketAddrs, UdpSocket};
use std::path::Path;

/// The key that names nodes with their ids.
pub const VOTERS: &str = "controller.quorum.voters";
/// The key that names only their addresses.
pub const SERVERS: &str = "controller.quorum.bootstrap.servers";
/// The key that stands for `--join`.
pub const JOIN: &str = "controller.quorum.join.servers";
const ROLES: &str = "process.roles";
/// Without other settings, the peer port of a joining node is so far above its client port.
const PEER_PORT_OFFSET: u16 = 100;

/// How a node finds the others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Membership {
    /// A single broker.
    Alone,
    /// All ids and addresses are given.
    Named(Peers),
    /// Only addresses are given; the IDs are [discovered](crate::discovery).
    Listed(Servers),
    /// The others are learnt from a member of a running cluster.
    Joining(Join),
}

/// The addresses of a node that is started with `--join`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Join {
    /// This node's, as the others dial it.
    pub own: Address,
    /// The address that this node binds.
    pub listen: Address,
    /// The peer addresses of members; any one is enough.
    pub via: Vec<Address>,
}

impl Join {
    /// The members to join through; none if the node does not join. `--join` wins over its key.
    pub fn servers(keys: &Keys, overrides: &Overrides) -> Result<Vec<Address>, ConfigError> {
        if !overrides.join.is_empty() {
            return Ok(overrides.join.clone());
        }
        let parse = |server: &str| {
            // Copied from the voters, it would be looked up as a host name.
            ensure!(!server.contains('@'), "expected HOST:PORT without a node ID, got {server:?}");
            let address: Address = server.parse()?;
            ensure!(address.port > 0, "{address} needs a fixed port, not 0");
            Ok(address)
        };
        list(keys, JOIN).into_iter().map(parse).collect::<Result<_>>().context(JOIN).blame(JOIN)
    }

    /// The node's own peer address is its entry in `--peers`, else its controller listener, else
    /// derived from `client`: its first client listener, and the host that it advertises.
    pub fn read(
        keys: &Keys,
        node: NodeId,
        (via, peers): (Vec<Address>, Option<&Peers>),
        (client, advertised): (&Address, Option<&str>),
    ) -> Result<Join> {
        ensure!(list(keys, ROLES) != ["controller"], "to join, set {ROLES}=broker,controller");
        if let Some(peers) = peers {
            let own = peers.own(node)?.clone();
            return Ok(Join { listen: bind_address(keys, &own), own, via });
        }
        let port = client.port.checked_add(PEER_PORT_OFFSET).filter(|_| client.port > 0);
        let derived = Address { host: client.host.clone(), port: port.unwrap_or(0) };
        let listen = listeners::of_controller(keys, "listeners").unwrap_or(derived);
        let is_any = |host: &str| host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified());
        let mut own =
            listeners::of_controller(keys, "advertised.listeners").unwrap_or(listen.clone());
        if let Some(host) = advertised.filter(|_| is_any(&own.host)) {
            own.host = host.to_owned();
        }
        ensure!(
            listen.port > 0 && own.port > 0 && !is_any(&own.host),
            "a node that joins needs the address at which the others reach it: add --peers \
             {}@HOST:PORT, or a controller listener with that address to advertised.listeners",
            node.0
        );
        Ok(Join { own, listen, via })
    }
}

/// The addresses of `controller.quorum.bootstrap.servers`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Servers {
    /// This node's, as the others dial it.
    pub own: Address,
    /// The address that this node binds.
    pub listen: Address,
    /// The other nodes; at least one.
    pub others: Vec<Address>,
}

impl Membership {
    /// `--peers` wins over the voters, and those over the bootstrap servers.
    pub fn read(
        keys: &Keys,
        node: NodeId,
        named: Option<&Peers>,
    ) -> Result<Membership, ConfigError> {
        let roles = list(keys, ROLES);
        if roles == ["controller"] {
            let layout = format!("{ROLES}=controller makes this node a dedicated controller");
            return Err(dedicated(&layout, "NODE@HOST")).blame(ROLES);
        }
        if let Some(peers) = named {
            return peers.own(node).map(|_| Membership::Named(peers.clone())).blame("node.id");
        }
        let host = listeners::advertised_host(keys).unwrap_or("HOST".into());
        let own = format!("{}@{host}", node.0);
        match (&list(keys, VOTERS)[..], &list(keys, SERVERS)[..]) {
            ([], []) => Ok(Membership::Alone),
            ([], _) if roles == ["broker"] => {
                let layout = format!("with {ROLES}=broker, {SERVERS} names dedicated controllers");
                Err(dedicated(&layout, &own)).blame(SERVERS)
            }
            ([], servers) => {
                let shown = || format!("{SERVERS}={}", servers.join(","));
                listed(keys, servers).with_context(shown).blame(SERVERS)
            }
            (voters, _) => {
                let (text, id) = (voters.join(","), node.0);
                let is_own = |voter: &&str| voter.split('@').next().map(str::parse) == Some(Ok(id));
                let peers = (voters.len() > 1).then(|| text.parse::<Peers>()).transpose();
                let peers = peers.with_context(|| format!("{VOTERS}={text}")).blame(VOTERS)?;
                if !voters.iter().any(is_own) {
                    let addresses = voters.iter().filter_map(|voter| voter.rsplit('@').next());
                    let addresses = addresses.collect::<Vec<_>>().join(",");
                    let layout = format!(
                        "{VOTERS}={text} lacks this node ({id}). To add it to a running cluster, \
                         replace that key with {JOIN}={addresses}, or use --join. Or else the key \
                         names dedicated controllers"
                    );
                    return Err(dedicated(&layout, &own)).blame(VOTERS);
                }
                Ok(peers.map_or(Membership::Alone, Membership::Named))
            }
        }
    }

    /// Where this node listens for the others.
    pub fn port(&self, keys: &Keys, node: NodeId) -> Option<Address> {
        match self {
            Membership::Alone => None,
            Membership::Named(peers) => peers.own(node).ok().map(|own| bind_address(keys, own)),
            Membership::Listed(servers) => Some(servers.listen.clone()),
            Membership::Joining(join) => Some(join.listen.clone()),
        }
    }

    /// The addresses of the others.
    pub fn others(&self, node: NodeId) -> Vec<&Address> {
        match self {
            Membership::Alone => Vec::new(),
            Membership::Named(peers) => {
                peers.iter().filter(|(id, _)| *id != node).map(|(_, address)| address).collect()
            }
            Membership::Listed(servers) => servers.others.iter().collect(),
            Membership::Joining(join) => join.via.iter().collect(),
        }
    }
}

/// The address to bind for a node that the others dial at `own`: its controller listener. One with
/// another port is not meant for that list of nodes, unless it is advertised with the same.
fn bind_address(keys: &Keys, own: &Address) -> Address {
    let has_port = |key| listeners::of_controller(keys, key).is_some_and(|at| at.port == own.port);
    let is_meant = has_port("listeners") || has_port("advertised.listeners");
    // The peer port may be unauthenticated, so an empty host opens no more than the peers need.
    let suffix = format!("://:{}", own.port);
    if list(keys, "listeners").iter().any(|listener| listener.ends_with(&suffix)) && is_local(own) {
        return own.clone();
    }
    listeners::of_controller(keys, "listeners").filter(|_| is_meant).unwrap_or_else(|| own.clone())
}

/// Whether an address is this machine's, without asking DNS.
fn is_local(address: &Address) -> bool {
    let can_bind = |ip: IpAddr| UdpSocket::bind((ip, 0)).is_ok();
    address.host == "localhost" || address.host.parse().is_ok_and(can_bind)
}

/// The elements of a list; none if the key is not given.
pub fn list<'a>(keys: &'a Keys, key: &str) -> Vec<&'a str> {
    let elements = keys.get(key).map_or("", String::as_str).split(',');
    elements.map(str::trim).filter(|element| !element.is_empty()).collect()
}

/// The error for a layout with dedicated controllers. `own` is this node's `NODE@HOST`.
fn dedicated(layout: &str, own: &str) -> anyhow::Error {
    anyhow!(
        "{layout}. In Sordini every node is broker and controller: run no separate controllers, \
         and give each broker {ROLES}=broker,controller and the list of all brokers as \
         {VOTERS}={own}:9093,NODE@HOST:9093,... or as --peers. For a single broker, leave out \
         {ROLES} and the controller.quorum keys"
    )
}

fn listed(keys: &Keys, servers: &[&str]) -> Result<Membership> {
    let mut all: Vec<Address> = Vec::new();
    for server in servers {
        let address: Address = server.to_lowercase().parse()?;
        ensure!(address.port > 0, "{address} needs a fixed port, not 0");
        ensure!(!all.contains(&address), "{address} is named twice");
        all.push(address);
    }
    let listen = listeners::of_controller(keys, "listeners");
    let announced = listeners::of_controller(keys, "advertised.listeners");
    // A name may not resolve before its node is up, so trust an advertised one.
    let mut own: Vec<Address> =
        announced.into_iter().filter(|announced| all.contains(announced)).collect();
    if own.is_empty() {
        own.extend(all.iter().filter(|address| reaches(address, listen.as_ref())).cloned());
    }
    let own = match &own[..] {
        [own] => own.clone(),
        [] => bail!(
            "none of these addresses is this node's. List the controller listeners of all nodes, \
             this one included, on every node. If one of them does lead here, give it as the \
             controller listener in advertised.listeners. To add this node to a running cluster, \
             name them in {JOIN} instead"
        ),
        _ => bail!(
            "several of these addresses are on this machine. Identify this node's with \
             controller.listener.names=CONTROLLER and CONTROLLER://HOST:PORT in listeners, or list \
             the nodes with --peers"
        ),
    };
    all.retain(|address| *address != own);
    Ok(match all.is_empty() {
        true => Membership::Alone,
        false => {
            Membership::Listed(Servers { listen: listen.unwrap_or(own.clone()), own, others: all })
        }
    })
}

/// Whether an address leads to this listener; without one, to this machine.
fn reaches(address: &Address, listener: Option<&Address>) -> bool {
    let ips = |address: &Address| -> Vec<IpAddr> {
        let found = (address.host.as_str(), 0).to_socket_addrs();
        found.into_iter().flatten().map(|found| found.ip()).collect()
    };
    if listener.is_some_and(|listener| listener.port != address.port) {
        return false;
    }
    let bound = listener.map(ips).filter(|bound| !bound.iter().any(IpAddr::is_unspecified));
    ips(address).into_iter().any(|ip| match &bound {
        Some(bound) => bound.contains(&ip),
        // Only an address of this machine can be bound.
        None => UdpSocket::bind((ip, 0)).is_ok(),
    })
}

/// Whether a directory holds the data of a single broker. Reads only.
pub fn is_single_node(data: &Path) -> bool {
    let read = || -> Result<bool> {
        let checkpoint = read_checkpoint(data)?;
        let from = checkpoint.as_ref().map_or(GroupSeq(1), |checkpoint| checkpoint.from);
        let saved = checkpoint.iter().flat_map(|checkpoint| &checkpoint.logs);
        let saved = saved.filter(|log| log.dir.log == LogId::METADATA).map(|log| &log.hard_state);
        let journal = recover(read_journal(data)?, from).map_err(|error| anyhow!("{error}"))?;
        let frames = journal.groups.iter().flat_map(|group| &group.frames);
        let written = frames.filter_map(|frame| match frame {
            Frame::HardState { log: LogId::METADATA, state } => Some(state),
            _ => None,
        });
        let Some(last) = saved.chain(written).last() else { return Ok(false) };
        // An imported directory has none yet. Only single brokers have the directory id 0.
        let kept = Kept::decode(last).unwrap_or_default();
        Ok(kept.life == 0 && kept.hard.configuration.members().len() <= 1)
    };
    data.join("journal").is_dir() && read().unwrap_or(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(lines: &str) -> Result<Membership, String> {
        let pairs = lines.split_whitespace().filter_map(|line| line.split_once('='));
        let mut keys: Keys = pairs.map(|(key, value)| (key.into(), value.into())).collect();
        keys.insert("controller.listener.names".into(), "C".into());
        Membership::read(&keys, NodeId(2), None).map_err(|invalid| format!("{:#}", invalid.error))
    }

    #[test]
    fn a_node_that_names_only_itself_is_alone() {
        for lines in [
            "process.roles=broker".to_owned(),
            format!("{VOTERS}=2@anywhere:9093,"),
            format!("{SERVERS}=localhost:9093"),
            format!("{SERVERS}=127.0.0.1:9093 listeners=A://:1,C://:9093"),
            format!("{SERVERS}=Kafka:1 listeners=C://:9093 advertised.listeners=C://kafka:1"),
        ] {
            assert_eq!(read(&lines), Ok(Membership::Alone), "{lines}");
        }
    }

    #[test]
    fn a_node_finds_itself_in_a_list_by_its_controller_listener() {
        let servers = format!("{SERVERS}=127.0.0.1:1,127.0.0.2:1,127.0.0.1:2");
        for (listener, own) in [("127.0.0.2:1", "127.0.0.2:1"), (":2", "127.0.0.1:2")] {
            let read = read(&format!("{servers} listeners=C://{listener}"));
            let Ok(Membership::Listed(found)) = read else { panic!("{read:?}") };
            assert_eq!((found.own.to_string().as_str(), found.others.len()), (own, 2));
        }
        assert!(read(&servers).unwrap_err().contains("several of these"));
        let foreign = read(&format!("{SERVERS}=127.0.0.1:1 listeners=C://:2"));
        assert!(foreign.unwrap_err().contains("none of these"));
        assert!(read(&format!("{SERVERS}=a:1,A:1")).unwrap_err().contains("twice"));
    }

    #[test]
    fn the_controller_listener_is_bound_as_written() {
        let own = "kafka-2:9093".parse().unwrap();
        let bound = |listeners: &str, advertised: &str| {
            let pairs = [
                ("controller.listener.names", "C"),
                ("listeners", listeners),
                ("advertised.listeners", advertised),
            ];
            bind_address(&pairs.map(|(key, value)| (key.into(), value.into())).into(), &own)
        };
        assert_eq!(bound("A://:1,C://:9093", "").to_string(), "0.0.0.0:9093");
        assert_eq!(bound("C://[::1]:9093", "").to_string(), "[::1]:9093");
        assert_eq!(bound("C://:7", "C://kafka-2:9093").to_string(), "0.0.0.0:7");
        assert_eq!([bound("A://:1", ""), bound("C://:7", "")], [own.clone(), own.clone()]);
    }

    #[test]
    fn an_empty_host_binds_only_the_listed_address_if_that_is_local() {
        let pairs = [("controller.listener.names", "C"), ("listeners", "A://:1,C://:9093")];
        let keys = pairs.map(|(key, value)| (key.into(), value.into())).into();
        for own in ["127.0.0.1:9093", "localhost:9093"] {
            assert_eq!(bind_address(&keys, &own.parse().unwrap()).to_string(), own);
        }
    }

    #[test]
    fn dedicated_controllers_are_refused_with_the_equivalent_configuration() {
        for lines in [
            format!("{VOTERS}=9@c:9093"),
            format!("{VOTERS}=7@a:9093,8@b:9093,9@c:9093"),
            format!("{SERVERS}=localhost:9093 process.roles=broker"),
        ] {
            let said = read(&format!("{lines} advertised.listeners=A://b2:9092")).unwrap_err();
            assert!(said.contains(&format!("{VOTERS}=2@b2:9093,")), "{said}");
        }
        let said = read(&format!("process.roles=controller {VOTERS}=2@c:9093")).unwrap_err();
        assert!(said.contains("process.roles=broker,controller"), "{said}");
        let three = read(&format!("{VOTERS}=1@a:1,2@b:1,3@c:1 {SERVERS}=localhost:1"));
        assert_eq!(three.unwrap().others(NodeId(2)).len(), 2);
    }
}
