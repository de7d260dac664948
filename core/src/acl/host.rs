//! The host of an ACL: `*`, an IP address, or a subnet in CIDR notation (KIP-1276).

use super::ANY;
use ipnet::IpNet;
use std::net::IpAddr;

/// The prefix length of `::ffff:0:0/96`, which holds the IPv4-mapped addresses.
const MAPPED_BITS: u8 = 96;

/// A parsed host. IPv4-mapped addresses count as IPv4, so `::/0` matches no IPv4 client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Host {
    Any,
    Address(IpAddr),
    Subnet(IpNet),
    /// A host name, for example. Names are never resolved.
    Invalid,
}

impl Host {
    pub fn parse(text: &str) -> Host {
        match text.parse::<IpAddr>() {
            Ok(address) => Host::Address(address.to_canonical()),
            Err(_) if text == ANY => Host::Any,
            Err(_) => subnet(text).map_or(Host::Invalid, Host::Subnet),
        }
    }

    /// Whether a client matches; `None` if that depends on an address that is unknown.
    pub fn matches(self, client: Option<IpAddr>, has_subnets: bool) -> Option<bool> {
        Some(match self {
            Host::Any => true,
            Host::Address(address) => address == client?.to_canonical(),
            Host::Subnet(subnet) => has_subnets && subnet.contains(&client?.to_canonical()),
            Host::Invalid => false,
        })
    }
}

fn subnet(text: &str) -> Option<IpNet> {
    let subnet: IpNet = text.parse().ok()?;
    match (subnet.addr().to_canonical(), subnet.prefix_len().checked_sub(MAPPED_BITS)) {
        (mapped @ IpAddr::V4(_), Some(bits)) => IpNet::new(mapped, bits).ok(),
        _ => Some(subnet),
    }
}
