//! The scripted Kafka's ACLs, and the check that a mirror grants nothing beyond them.

use super::history::{LATE, PLAIN};
use super::{PREFIX, Pair};
use crate::chance::Chance;
use crate::failure::Failure;
use sordini_core::acl::filter::pattern_code;
use sordini_core::acl::{ANY, Acl, Grant, Kind, Operation, Pattern};
use sordini_core::auth::Principal;
use sordini_wire::message::describe_acls::{AclDescription, DescribeAclsResource};

/// The topics that have an ACL from their creation on.
const PRIVATE: [&str; 2] = [PLAIN, LATE.0];
const READER: &str = "User:reader";
/// The users of the drawn ACLs.
pub(super) const GUESTS: [&str; 2] = ["User:guest-1", "User:guest-2"];
/// Names, and whether they are prefixes: within the mirror's pattern, around it, and outside.
const RESOURCES: [(&str, bool); 7] = [
    (PLAIN, false),
    (LATE.0, false),
    ("m-d", true),
    (PREFIX, true),
    ("m", true),
    (ANY, false),
    ("t", false),
];
/// A topic that an earlier migration has fenced.
const MOVED: &str = "m-moved";
pub(super) const DENY: i8 = 2;
const ALLOW: i8 = 3;

fn entry(principal: &str, pattern: Pattern, operation: Operation, allows: bool) -> Acl {
    let principal = Principal::parse(principal).expect("a principal");
    Acl { principal, pattern, grant: Grant { host: ANY.into(), operation, allows } }
}

/// A fence. `is_opened` adds the entry that allows everything else.
pub(super) fn fence(topic: &str, is_opened: bool) -> Vec<Acl> {
    let one = |operation, allows| entry("User:*", Pattern::topic(topic), operation, allows);
    let opening = is_opened.then(|| one(Operation::Every, true));
    opening.into_iter().chain([one(Operation::Write, false)]).collect()
}

/// The ACL that a topic is created with.
pub(super) fn of_topic(name: &str) -> Option<Acl> {
    PRIVATE.contains(&name).then(|| entry(READER, Pattern::topic(name), Operation::Read, true))
}

fn is_of_guest(acl: &Acl) -> bool {
    GUESTS.contains(&acl.principal.to_string().as_str())
}

/// A random set of ACLs.
pub(super) fn draw(chance: &mut Chance) -> Vec<Acl> {
    let mut all = if chance.odds(1, 2) { fence(MOVED, chance.odds(2, 3)) } else { Vec::new() };
    for (name, is_prefix) in RESOURCES {
        if chance.odds(1, 3) {
            let pattern = Pattern { is_prefix, ..Pattern::topic(name) };
            let guest = GUESTS[chance.index(GUESTS.len())];
            all.push(entry(guest, pattern, Operation::Read, chance.odds(3, 4)));
        }
    }
    all
}

pub(super) fn describe(acl: Acl) -> DescribeAclsResource {
    let entry = AclDescription {
        principal: acl.principal.to_string().into(),
        host: acl.grant.host.into(),
        operation: acl.grant.operation as i8,
        permission_type: if acl.grant.allows { ALLOW } else { DENY },
        ..Default::default()
    };
    DescribeAclsResource {
        resource_type: Kind::Topic as i8,
        resource_name: acl.pattern.name.into(),
        pattern_type: pattern_code(acl.pattern.is_prefix),
        acls: vec![entry],
        ..Default::default()
    }
}

/// Whether these ACLs let each guest read a topic.
pub(super) fn readers(acls: &[Acl], topic: &str) -> [bool; 2] {
    GUESTS.map(|guest| {
        let own = acls.iter().filter(|acl| acl.principal.to_string() == guest);
        let own = own.filter(|acl| acl.pattern.covers(Kind::Topic, topic));
        own.map(|acl| acl.grant.allows).min().unwrap_or(false)
    })
}

/// Copied ACLs name only the source's users and the mirror's topics. On a target that is open by
/// default, no copy exists before its ACL.
pub(super) fn check(pair: &mut Pair) -> Result<(), Failure> {
    let authorizer = pair.new.scenario.broker.authorizer.as_ref();
    let is_open = authorizer.is_some_and(|one| one.allows_without_acl);
    for metadata in pair.new.nodes.iter().map(|node| node.shard.node().metadata()) {
        if metadata.end().0 <= pair.history.acls_checked {
            continue;
        }
        pair.history.acls_checked = metadata.end().0;
        for (_, acl) in metadata.mirrors().acls.iter() {
            let is_known = is_of_guest(acl) || of_topic(&acl.pattern.name).as_ref() == Some(acl);
            if !is_known || !acl.pattern.name.starts_with(PREFIX) {
                return Err(Failure::new("mirror_equal", format!("the mirror has copied `{acl}`")));
            }
        }
        let copies = PRIVATE.into_iter().filter(|topic| metadata.mirror_topic(topic).is_some());
        let lacking = copies.filter_map(of_topic).find(|acl| !metadata.acls().contains(acl));
        if let Some(acl) = lacking.filter(|_| is_open) {
            return Err(Failure::new("mirror_equal", format!("a copy exists without `{acl}`")));
        }
    }
    Ok(())
}
