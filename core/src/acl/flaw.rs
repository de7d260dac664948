//! ACLs that match no request. Every path that stores one refuses or reports it.
//!
//! An imported entry is kept all the same: under `allow.everyone.if.no.acl.found`, any entry closes
//! its resource.

use super::host::Host;
use super::{ANY, Acl, Grant, Kind, Pattern};
use crate::auth::Principal;
use crate::metadata::FeatureLevel;

/// Why an ACL matches no request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Flaw {
    #[error("the host must be an IP address, a subnet such as 10.0.0.0/8, or *")]
    Host,
    #[error("the principal must begin with User:, or be Group: and a name other than *")]
    Principal,
    #[error(
        "a topic name has only letters, digits, '.', '_' and '-'; for several, use a prefixed ACL"
    )]
    TopicName,
    #[error(
        "groups and subnets need feature level {}; upgrade all nodes, then run `sordini cluster \
         features --upgrade`",
        FeatureLevel::ACL_SUBNETS
    )]
    Level,
}

impl Acl {
    /// Why it matches no request at a feature level, if so.
    pub fn flaw(&self, level: FeatureLevel) -> Option<Flaw> {
        let is_group = self.principal.kind == Principal::GROUP && &*self.principal.name != ANY;
        match Host::parse(&self.grant.host) {
            Host::Invalid => Some(Flaw::Host),
            _ if self.principal.kind != Principal::USER && !is_group => Some(Flaw::Principal),
            _ if is_impossible_topic(&self.pattern) => Some(Flaw::TopicName),
            Host::Subnet(_) if level < FeatureLevel::ACL_SUBNETS => Some(Flaw::Level),
            _ if is_group && level < FeatureLevel::ACL_GROUPS => Some(Flaw::Level),
            _ => None,
        }
    }

    /// The flaw for which CreateAcls refuses it. Like Kafka, that stores an ineffective allow entry
    /// without a subnet, which cannot widen access.
    pub fn refusal(&self, level: FeatureLevel) -> Option<Flaw> {
        self.flaw(level).filter(|_| !self.grant.allows || self.grant.host.contains('/'))
    }
}

impl Grant {
    /// Whether a text is `*`, an IP address or a subnet.
    pub fn is_host(text: &str) -> bool {
        Host::parse(text) != Host::Invalid
    }
}

fn is_impossible_topic(Pattern { kind, is_prefix, name }: &Pattern) -> bool {
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    *kind == Kind::Topic && (*is_prefix || name != ANY) && !name.bytes().all(is_legal)
}
