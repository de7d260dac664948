//! The scripted Kafka's lasting ACLs, and the check that no copy exists without them.

use super::history::{LATE, PLAIN};
use crate::failure::Failure;
use crate::world::World;
use sordini_wire::message::describe_acls::{AclDescription, DescribeAclsResource};
use sordini_wire::primitive::Str;

/// The topics that only one user may read, from their creation on.
const PRIVATE: [&str; 2] = [PLAIN, LATE.0];
const READER: &str = "User:reader";
const TOPIC: i8 = 2;
const READ: i8 = 3;
const ALLOW: i8 = 3;

/// The ACL of a topic of the scripted Kafka.
pub(super) fn of_topic(name: &Str) -> Option<DescribeAclsResource> {
    let acl = AclDescription {
        principal: Str::of(READER),
        host: Str::of("*"),
        operation: READ,
        permission_type: ALLOW,
        ..Default::default()
    };
    PRIVATE.contains(&&**name).then(|| DescribeAclsResource {
        resource_type: TOPIC,
        resource_name: name.clone(),
        acls: vec![acl],
        ..Default::default()
    })
}

/// On a target that is open by default, each node has a private copy only with exactly that ACL.
pub(super) fn check(target: &World) -> Result<(), Failure> {
    let is_open = target.scenario.broker.authorizer.as_ref().is_some_and(|a| a.allows_without_acl);
    // Beside ordinary workloads, the mirror copies no ACLs.
    if !is_open || !target.scenario.loads.is_empty() {
        return Ok(());
    }
    for metadata in target.nodes.iter().map(|node| node.shard.node().metadata()) {
        for topic in PRIVATE.into_iter().filter(|topic| metadata.mirror_topic(topic).is_some()) {
            let acls = metadata.acls().iter().filter(|acl| acl.pattern.name == topic);
            let principals = Vec::from_iter(acls.map(|acl| acl.principal.to_string()));
            if principals != [READER] {
                let what = format!("the copy {topic} has ACLs for {principals:?}, not {READER}");
                return Err(Failure::new("mirror_equal", what));
            }
        }
    }
    Ok(())
}
