//! Extension frames by which nodes find each other, and share a replication throttle.

use super::{EXTENSION, flag, numbers, put_text, text};
use crate::metadata::FeatureLevel;
use crate::peers::history::{list, put_list};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use sordini_log::Offset;
use sordini_raft::NodeId;

pub(super) const KIND: u8 = 70;

/// What a node says of itself and of its cluster after its hello.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Profile {
    /// The node that it means to talk to.
    pub to: NodeId,
    /// Its peer address.
    pub address: String,
    /// Whether it was started with `--join`.
    pub joins: bool,
    /// Its data directory.
    pub log_dir: String,
    /// Whether its own configuration cordons it.
    pub is_cordoned: bool,
    /// The `follower.replication.throttled.rate` in its own configuration.
    pub follower_rate: Option<u64>,
    /// The end of its committed metadata.
    pub metadata_end: Offset,
    /// The nodes that are registered there, with their peer addresses.
    pub nodes: Vec<(NodeId, String)>,
    /// The directory with which the receiver was decommissioned, if it was.
    pub decommissioned: Option<u64>,
}

/// What a node needs to join a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Invitation {
    /// The cluster's id; none until it is founded.
    pub cluster: Option<String>,
    /// Its feature level.
    pub level: FeatureLevel,
    /// Its nodes, with their peer addresses.
    pub nodes: Vec<(NodeId, String)>,
}

/// The frames.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Membership {
    /// Follows a hello, and tells a decommissioned peer why it is refused.
    Profile(Box<Profile>),
    /// Instead of a hello. The response comes on the same connection, which is then closed.
    WantInvitation,
    /// That response.
    Invitation(Invitation),
    /// The sender has throttled records for these nodes.
    Throttling(Vec<NodeId>),
}

pub(super) fn put(out: &mut BytesMut, frame: &Membership) {
    out.put_slice(&EXTENSION);
    out.put_u8(KIND);
    match frame {
        Membership::Profile(profile) => {
            out.put_slice(&[0, profile.joins.into(), profile.is_cordoned.into()]);
            out.put_i32(profile.to.0);
            put_text(out, &profile.address);
            put_text(out, &profile.log_dir);
            put_optional(out, profile.follower_rate);
            put_optional(out, profile.decommissioned);
            out.put_u64(profile.metadata_end.0);
            put_list(out, &profile.nodes, put_peer);
        }
        Membership::WantInvitation => out.put_u8(1),
        Membership::Invitation(Invitation { cluster, level, nodes }) => {
            out.put_u8(2);
            put_text(out, cluster.as_deref().unwrap_or_default());
            out.put_u16(level.0);
            put_list(out, nodes, put_peer);
        }
        Membership::Throttling(nodes) => {
            out.put_u8(3);
            put_list(out, nodes, |out, node| out.put_i32(node.0));
        }
    }
}

pub(super) fn read(bytes: &mut Bytes) -> Option<Membership> {
    Some(match bytes.try_get_u8().ok()? {
        0 => Membership::Profile(Box::new(Profile {
            joins: flag(bytes)?,
            is_cordoned: flag(bytes)?,
            to: node(bytes)?,
            address: text(bytes)?,
            log_dir: text(bytes)?,
            follower_rate: optional(bytes)?,
            decommissioned: optional(bytes)?,
            metadata_end: Offset(bytes.try_get_u64().ok()?),
            nodes: list(bytes, peer)?,
        })),
        1 => Membership::WantInvitation,
        2 => Membership::Invitation(Invitation {
            cluster: Some(text(bytes)?).filter(|id| !id.is_empty()),
            level: FeatureLevel(bytes.try_get_u16().ok()?),
            nodes: list(bytes, peer)?,
        }),
        3 => Membership::Throttling(list(bytes, node)?),
        _ => return None,
    })
}

fn put_optional(out: &mut BytesMut, number: Option<u64>) {
    out.put_u8(number.is_some().into());
    out.put_u64(number.unwrap_or(0));
}

fn optional(bytes: &mut Bytes) -> Option<Option<u64>> {
    let (is_some, [number]) = (flag(bytes)?, numbers(bytes)?);
    Some(is_some.then_some(number))
}

fn put_peer(out: &mut BytesMut, (node, address): &(NodeId, String)) {
    out.put_i32(node.0);
    put_text(out, address);
}

fn peer(bytes: &mut Bytes) -> Option<(NodeId, String)> {
    Some((node(bytes)?, text(bytes)?))
}

fn node(bytes: &mut Bytes) -> Option<NodeId> {
    bytes.try_get_i32().ok().map(NodeId)
}

#[cfg(test)]
mod tests {
    use super::super::Frame;
    use super::*;

    #[test]
    fn every_frame_survives_its_encoding_and_no_prefix_of_one_is_read() {
        let nodes = vec![(NodeId(1), "a:1".to_owned()), (NodeId(7), "[::1]:2".to_owned())];
        let profile = Profile {
            to: NodeId(3),
            address: "b:9".into(),
            joins: true,
            log_dir: "/data".into(),
            is_cordoned: false,
            follower_rate: Some(5),
            metadata_end: Offset(11),
            nodes: nodes.clone(),
            decommissioned: Some(0),
        };
        let invitation = Invitation { cluster: Some("c".into()), level: FeatureLevel(2), nodes };
        for frame in [
            Membership::Profile(Box::new(profile)),
            Membership::WantInvitation,
            Membership::Invitation(invitation),
            Membership::Throttling(vec![NodeId(4)]),
        ] {
            let frame = Frame::Membership(frame);
            let bytes = frame.head(0).split_off(4).freeze();
            assert_eq!(Frame::read(bytes.clone()).as_ref(), Ok(&frame));
            let mut prefixes = (EXTENSION.len()..bytes.len()).map(|len| bytes.slice(..len));
            assert!(prefixes.all(|prefix| Frame::read(prefix).is_err()));
        }
    }
}
