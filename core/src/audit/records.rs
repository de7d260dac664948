//! Describes the metadata records of a request, so that events say what was changed and not what
//! was asked for.

use super::{Changes, mirrors};
use crate::acl::Acl;
use crate::base::Need;
use crate::config::table;
use crate::metadata::balance::BalanceChange;
use crate::metadata::internal::is_internal;
use crate::metadata::mirrors::MirrorChange;
use crate::metadata::remote::CustodyChange;
use crate::metadata::{
    Committed, FeatureLevel, Metadata, MetadataRecord, Resource, ResourceKind, TopicId,
};
use crate::quota::{Entity, Name};
use sordini_btree::BTreeMap;
use sordini_log::Offset;

/// Notes the uncommitted records from an offset on. Every kind of record is named here, so that a
/// new one does not compile without a decision about its event.
pub(crate) fn changes_from(
    metadata: &Committed<Metadata>,
    from: Offset,
    need: Need,
    changes: &mut Changes,
) {
    use MetadataRecord::*;
    let (mut created, mut added) = (BTreeMap::new(), BTreeMap::new());
    // The states of mirrors and their topics that are proposed, but not committed.
    let (mut proposed, mut entries) = (BTreeMap::new(), BTreeMap::new());
    for (at, record) in metadata.tail() {
        match record {
            TopicCreated { topic, name } => _ = created.insert(*topic, name),
            PartitionCreated { topic, partition, .. } if *at >= from => {
                added.insert(*topic, partition + 1);
            }
            Mirror { change } if *at < from => match &**change {
                MirrorChange::Mirror { name, mirror } => _ = proposed.insert(name, mirror.as_ref()),
                MirrorChange::Topic { topic, entry } => _ = entries.insert(*topic, entry),
                _ => {}
            },
            _ => {}
        }
    }
    let name_of = |id: &TopicId| match metadata.topic_by_id(*id) {
        Some(topic) => topic.name.to_string(),
        None => created.get(id).map_or_else(|| id.to_string(), |name| name.to_string()),
    };
    let own = metadata.tail().filter(|(at, _)| *at >= from).map(|(_, record)| record);
    // The broker creates its own topics on behalf of whoever needs them first.
    let is_own_topic = |name: &str| is_internal(name) && created.values().any(|new| *new == name);
    for record in own {
        let (kind, name, detail): (&str, String, String) = match record {
            TopicCreated { name, .. } => ("topic", name.clone(), "created".into()),
            TopicDeleted { topic } => ("topic", name_of(topic), "deleted".into()),
            PartitionCreated { topic, partition, replicas, .. } => {
                if added.get(topic) != Some(&(partition + 1)) {
                    continue;
                }
                let detail = format!("partitions={}; replicas={}", partition + 1, replicas.len());
                ("topic", name_of(topic), detail)
            }
            PartitionMoves { topic, partition, target } => {
                let detail = match Vec::from_iter(target.iter().map(|node| node.0)) {
                    none if none.is_empty() => format!("partition {partition} stops moving"),
                    nodes => format!("partition {partition} moves to {nodes:?}"),
                };
                ("topic", name_of(topic), detail)
            }
            ConfigSet { resource, key, value } => {
                let is_secret = resource.kind == ResourceKind::Broker
                    && table::given(key).is_none_or(table::Row::sensitive);
                let value = if is_secret { "[hidden]" } else { value };
                (kind_of(resource), resource.name.clone(), format!("set {key}={value}"))
            }
            ConfigRemoved { resource, key } => {
                (kind_of(resource), resource.name.clone(), format!("unset {key}"))
            }
            AclAdded { acl } => {
                let flaw = acl
                    .flaw(FeatureLevel::ACL_SUBNETS)
                    .map(|flaw| format!("; it matches no request: {flaw}"));
                ("acl", acl.principal.to_string(), grant("added", acl) + &flaw.unwrap_or_default())
            }
            AclRemoved { acl } => ("acl", acl.principal.to_string(), grant("removed", acl)),
            QuotaSet { entity, limit, amount } => {
                ("quota", entity_name(entity), format!("set {}={}", limit.key(), amount.number()))
            }
            QuotaRemoved { entity, limit } => {
                ("quota", entity_name(entity), format!("unset {}", limit.key()))
            }
            UserSet { name, hash, .. } => ("user", name.clone(), format!("set {hash:?} password")),
            UserRemoved { name, hash } => {
                ("user", name.clone(), format!("removed {hash:?} password"))
            }
            TokenSet { token } => {
                let detail = format!("owner {}; expires at {} ms", token.owner, token.expires_ms);
                ("delegation-token", token.id.clone(), detail)
            }
            TokenRemoved { id } => ("delegation-token", id.clone(), "removed".into()),
            NodeLeft { node } => ("broker", node.0.to_string(), "unregistered".into()),
            FeatureLevelRaised { level } => {
                ("cluster", "features".into(), format!("raised to level {level}"))
            }
            Mirror { change } => match &**change {
                MirrorChange::Mirror { name, mirror } => {
                    let before = proposed.insert(name, mirror.as_ref());
                    let before = before.unwrap_or(metadata.mirrors().mirrors.get(name));
                    let detail = mirror.as_ref().map(|new| mirrors::of_mirror(before, new));
                    ("mirror", name.clone(), detail.unwrap_or_else(|| "deleted".into()))
                }
                MirrorChange::Topic { topic, entry } => {
                    let committed = metadata.mirrors().topics.get(topic);
                    let before = entries.insert(*topic, entry).or(committed);
                    ("topic", name_of(topic), mirrors::of_topic(before, entry))
                }
                // The ACL or quota itself has a record too.
                MirrorChange::Acl { .. } | MirrorChange::Quota { .. } => continue,
            },
            // Commands about the store note their effect when the operator consents.
            Custody { change } => match **change {
                CustodyChange::Moved { .. }
                | CustodyChange::Lost { .. }
                | CustodyChange::Deleted { .. } => continue,
            },
            ManifestUpdated { .. } => continue,
            // No request marks a node, and the reason of a move follows its `PartitionMoves`.
            Balance { change } => match **change {
                BalanceChange::NodeMarked { .. } | BalanceChange::Moved { .. } => continue,
            },
            // A step of a reassignment, an election or a cut-over, which has its own event.
            MembersChanged { .. } => continue,
            // The cluster's own bookkeeping.
            ClusterId { .. }
            | NodeJoined { .. }
            | PartitionCompacted { .. }
            | ProducerIdBlock { .. }
            | StoreClaimed { .. }
            | CutsKept { .. } => continue,
        };
        if !detail.is_empty() && (kind != "topic" || !is_own_topic(&name)) {
            changes.note(kind, &name, detail, need);
        }
    }
}

fn kind_of(resource: &Resource) -> &'static str {
    match resource.kind {
        ResourceKind::Topic => "topic",
        ResourceKind::Broker => "broker",
        ResourceKind::BrokerLogger => "broker-logger",
        ResourceKind::ClientMetrics => "client-metrics",
        ResourceKind::Group => "group",
    }
}

fn grant(verb: &str, Acl { pattern, grant, .. }: &Acl) -> String {
    format!(
        "{verb} {} {} on {}{} {:?} from {}",
        if grant.allows { "allow" } else { "deny" },
        grant.operation.word(),
        pattern.kind.word(),
        if pattern.is_prefix { " prefix" } else { "" },
        pattern.name,
        grant.host
    )
}

fn entity_name(entity: &Entity) -> String {
    let parts = entity.parts().map(|(kind, name)| match name {
        Name::Default => format!("{kind}=<default>"),
        Name::Is(name) => format!("{kind}={name}"),
    });
    parts.collect::<Vec<_>>().join(",")
}
