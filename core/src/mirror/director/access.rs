//! Has ACLs and quotas follow the source's. A mirror removes only what it has added.
//!
//! After its first cut-over the source is being dismantled, so its removals count only for topics
//! that are still copies, and what an operator has removed here stays removed.

mod changes;
mod scope;
#[cfg(test)]
mod tests;

use super::{Cluster, Proposals};
use crate::acl::index::ByResource;
use crate::acl::{Acl, Grant, Kind, Operation, Pattern};
use crate::auth::Principal;
use crate::auth::mechanism::Mechanism;
use crate::base::mirror::{Note, Phase, from_tags};
use crate::metadata::mirrors::MirrorChange;
use crate::metadata::{FeatureLevel, Metadata, MetadataRecord};
use crate::mirror::port::Source;
use crate::quota::{Amount, Entity, Limit, Name};
use changes::Comparison;
use scope::Scope;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::message::describe_acls::{
    AclDescription, DescribeAclsResource, DescribeAclsResponse,
};
use sordini_wire::message::describe_client_quotas::{DescribeClientQuotasResponse, EntryData};
use sordini_wire::message::describe_user_scram_credentials::DescribeUserScramCredentialsResponse;
use std::net::IpAddr;

/// Kafka's codes for a filter's wildcard, pattern types and permissions.
pub(super) const ANY_CODE: i8 = 1;
pub(super) const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
pub(super) const DENY: i8 = 2;
pub(super) const ALLOW: i8 = 3;
pub(super) const EVERYONE: &str = "User:*";
/// The longest name that a record holds.
const NAME_BYTES_MAX: usize = i16::MAX as usize;

/// Whether anything is copied at the moment.
fn is_copying(metadata: &Metadata, name: &str) -> bool {
    let mirror = metadata.mirrors().mirrors.get(name);
    let has_copies = || metadata.mirrored(name).any(|(_, entry)| entry.phase.is_copy());
    mirror.is_some_and(|mirror| !mirror.is_paused && (!mirror.patterns.is_empty() || has_copies()))
}

fn has_cut_over(metadata: &Metadata, source: &Source) -> bool {
    !source.mirror.finished.is_empty()
        || metadata.mirrored(&source.name).any(|(_, entry)| entry.phase == Phase::Stopped)
}

fn acl(resource: &DescribeAclsResource, entry: &AclDescription) -> Option<Acl> {
    let names = [&resource.resource_name, &entry.principal, &entry.host];
    let is_known = [LITERAL, PREFIXED].contains(&resource.pattern_type)
        && [DENY, ALLOW].contains(&entry.permission_type)
        && names.iter().all(|name| (1..=NAME_BYTES_MAX).contains(&name.len()));
    let pattern = Pattern {
        kind: Kind::from_code(resource.resource_type).filter(|_| is_known)?,
        is_prefix: resource.pattern_type == PREFIXED,
        name: resource.resource_name.to_string(),
    };
    let (operation, allows) =
        (Operation::from_code(entry.operation)?, entry.permission_type == ALLOW);
    let Principal { kind, name } = Principal::parse(&entry.principal)?;
    let principal = Principal { kind: kind.detached(), name: name.detached() };
    Some(Acl {
        principal,
        pattern,
        grant: Grant { host: entry.host.to_string(), operation, allows },
    })
}

/// The new topics whose copies may be created, since that gives nobody access by accident. Only
/// this module's checks add a topic.
#[derive(Clone, Debug, Default)]
pub(super) struct Cleared(BTreeSet<String>);

impl Cleared {
    pub fn contains(&self, topic: &str) -> bool {
        self.0.contains(topic)
    }
}

/// Changes of ACLs, and the topics that they clear.
#[derive(Clone, Debug)]
pub(super) struct Proposed {
    added: BTreeSet<Acl>,
    removed: BTreeSet<Acl>,
    cleared: Cleared,
}

impl Proposed {
    /// The topics, if the metadata have all the changes.
    pub fn confirm(self, metadata: &Metadata) -> Option<Cleared> {
        let is_there = |acl: &Acl| metadata.acls().contains(acl);
        let is_complete = self.added.iter().all(is_there) && !self.removed.iter().any(is_there);
        is_complete.then_some(self.cleared)
    }
}

/// The ACLs that a new mirror would add for its `new_topics`, and its notes. A topic that would
/// wait for its ACLs has a note of the kind `topic`.
pub fn preview_acls(
    patterns: &[String],
    source: &[Acl],
    local: &[Acl],
    own_topics: &[String],
    new_topics: &[String],
    is_open_by_default: bool,
    (level, reads_groups): (FeatureLevel, bool),
) -> (Vec<Acl>, Vec<Note>) {
    let mut scope = Scope::new(patterns);
    scope.foreign.0.extend(own_topics.iter().filter(|name| !name.starts_with("__")).cloned());
    scope.copies.0.extend(new_topics.iter().cloned());
    let (source, local) = (source.iter().cloned().collect(), local.iter().cloned().collect());
    let mut all =
        Comparison { scope, source, local, is_open_by_default, level, ..Comparison::default() };
    all.ignores_groups = !reads_groups;
    let mut changes = all.changes();
    let held =
        changes.unprotected.into_iter().filter(|(topic, _)| all.scope.copies.0.contains(topic));
    changes.notes.extend(held.map(|(topic, why)| Note::missing("topic", &topic, why)));
    changes.notes.extend(note_open(&all, &changes.added));
    (changes.added.into_iter().collect(), changes.notes)
}

fn note_open(all: &Comparison, added: &BTreeSet<Acl>) -> Option<Note> {
    let guarding = all.is_open_by_default.then(|| ByResource::of(all.local.iter().chain(added)))?;
    let is_open = |topic: &String| guarding.covering(&Pattern::topic(topic)).next().is_none();
    let why = "some copies have none, so allow.everyone.if.no.acl.found opens them here";
    all.scope.copies.0.iter().any(is_open).then(|| Note::warning("acl", "", why))
}

/// Why a survey has no ACLs of the source.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Unread {
    #[default]
    Failed,
    Denied,
    NoAuthorizer,
}

/// The new topics that can be copied without the source's ACLs.
pub(super) fn clear_unread(
    Cluster { metadata, config, .. }: Cluster<'_>,
    source: &Source,
    unread: Unread,
    new: &[String],
    notes: &mut Vec<Note>,
) -> Cleared {
    let are_needed =
        !(source.mirror.without.acls || unread == Unread::NoAuthorizer || new.is_empty());
    let Some(authorizer) = config.authorizer.as_ref().filter(|_| are_needed) else {
        return Cleared(new.iter().cloned().collect());
    };

    let copied = BTreeSet::from_iter(metadata.mirrors().acls.iter().map(|(_, acl)| acl));
    let local = Vec::from_iter(metadata.acls().iter());
    let local = ByResource::of(&local);
    // An operator who hides the source's ACLs from the mirror may grant access here instead.
    let opens = |acl: &Acl| acl.grant.allows && (unread == Unread::Failed || copied.contains(&acl));
    let (open, closed): (Vec<_>, Vec<_>) = new.iter().partition(|topic| {
        let topic = Pattern::topic(topic);
        let is_unguarded = local.covering(&topic).next().is_none();
        authorizer.allows_without_acl && is_unguarded || local.covering(&topic).any(opens)
    });
    let why = "it waits for the source's ACLs, without which it would be open here";
    notes.extend(open.into_iter().map(|topic| Note::new("topic", topic, why)));
    Cleared(closed.into_iter().cloned().collect())
}

fn compare(
    Cluster { metadata, config, .. }: Cluster<'_>,
    source: &Source,
    response: &DescribeAclsResponse,
    new: &[String],
    notes: &mut Vec<Note>,
) -> Comparison {
    let authorizer = config.authorizer.as_ref();
    let owned = metadata.mirrors().acls.iter().filter(|(mirror, _)| *mirror == source.name);
    let mut sasl = config.listeners.iter().filter_map(|listener| listener.sasl.as_ref());
    let reads_groups =
        sasl.any(|one| one.mechanisms.contains(&Mechanism::Bearer) && one.tokens.groups.is_some());
    let mut all = Comparison {
        scope: Scope::new(&source.mirror.patterns),
        local: metadata.acls().iter().collect(),
        owned: owned.map(|(_, acl)| acl.clone()).collect(),
        has_cut_over: has_cut_over(metadata, source),
        is_open_by_default: authorizer.is_some_and(|one| one.allows_without_acl),
        level: metadata.feature_level(),
        ignores_groups: !reads_groups,
        ..Comparison::default()
    };
    all.scope.add_topics(metadata, &source.name, new);
    for resource in &response.resources {
        for entry in &resource.acls {
            let Some(acl) = acl(resource, entry) else {
                let why = "some have a resource type or operation that is unknown here";
                notes.push(Note::new("acl", "", why));
                continue;
            };
            if from_tags(&entry.unknown_tags) == Some(true) {
                all.echoes.insert(acl.clone());
            }
            all.source.insert(acl);
        }
    }
    all
}

/// Proposes the ACLs of the mirror's topics, and of the `new` ones that it wants to create.
pub(super) fn follow_acls(
    cluster: Cluster<'_>,
    out: &mut Proposals,
    source: &Source,
    response: &DescribeAclsResponse,
    new: &[String],
    notes: &mut Vec<Note>,
) -> Option<Proposed> {
    let Cluster { metadata, config, .. } = cluster;
    if source.mirror.without.acls || !is_copying(metadata, &source.name) {
        return None;
    }
    let mut all = compare(cluster, source, response, new, notes);
    let mut changes = all.changes();
    if config.authorizer.is_none() && !(changes.added.is_empty() && all.owned.is_empty()) {
        let why = "they are stored but not enforced: set authorizer.class.name";
        notes.push(Note::new("acl", "", why));
        changes.unprotected.clear();
    }
    notes.append(&mut changes.notes);
    let owned = |acl: &Acl, is_copied| {
        MirrorChange::Acl { mirror: source.name.clone(), acl: acl.clone(), is_copied }.into()
    };
    // The records may take several batches, so deny entries are added first and removed last.
    let mut records = Vec::new();
    for allows in [false, true] {
        for acl in changes.added.iter().filter(|acl| acl.grant.allows == allows) {
            records.extend([owned(acl, true), MetadataRecord::AclAdded { acl: acl.clone() }]);
        }
    }
    for allows in [true, false] {
        for acl in changes.removed.iter().filter(|acl| acl.grant.allows == allows) {
            if all.local.contains(acl) {
                records.push(MetadataRecord::AclRemoved { acl: acl.clone() });
            }
            records.push(owned(acl, false));
        }
    }
    out.records.extend(records);
    let mut cleared = Cleared(new.iter().cloned().collect());
    for (topic, why) in changes.unprotected {
        if cleared.0.remove(&topic) {
            notes.push(Note::missing("topic", &topic, why));
        }
    }
    notes.extend(note_open(&all, &changes.added));
    for topic in all.source.iter().filter_map(Acl::fenced_topic) {
        if all.scope.copies.0.contains(topic) && !all.scope.fenced.contains(topic) {
            let why = "the source denies all writes to it: another cluster may have taken it over";
            notes.push(Note::warning("topic", topic, why));
        }
    }
    Some(Proposed { added: changes.added, removed: changes.removed, cleared })
}

fn entity(entry: &EntryData) -> Option<Entity> {
    let mut entity = Entity::default();
    for part in &entry.entity {
        *entity.part_mut(&part.entity_type)? = Some(match part.entity_name.as_deref() {
            None => Name::Default,
            Some(name) => {
                Name::Is((1..=NAME_BYTES_MAX).contains(&name.len()).then(|| name.into())?)
            }
        });
    }
    if let Some(Name::Is(address)) = &mut entity.ip {
        *address = address.parse::<IpAddr>().ok()?.to_canonical().to_string();
    }
    let parts = entity.parts().count();
    (parts == 1 || parts == 2 && entity.ip.is_none()).then_some(entity)
}

fn wanted_quotas(
    response: &DescribeClientQuotasResponse,
    notes: &mut Vec<Note>,
) -> BTreeMap<(Entity, Limit), Amount> {
    let mut all = BTreeMap::new();
    for entry in response.entries.iter().flatten() {
        for value in &entry.values {
            let known = entity(entry).zip(Limit::of_key(&value.key)).filter(|(entity, limit)| {
                (*limit == Limit::Connections) == entity.ip.is_some()
                    && value.value > 0.0
                    && value.value.is_finite()
            });
            match known {
                Some(key) => _ = all.insert(key, Amount::from(value.value)),
                None => notes.push(Note::new(
                    "quota",
                    "",
                    "some have a key or an entity that is unknown here",
                )),
            }
        }
    }
    all
}

pub(super) fn follow_quotas(
    metadata: &Metadata,
    out: &mut Proposals,
    source: &Source,
    response: &DescribeClientQuotasResponse,
    notes: &mut Vec<Note>,
) {
    let name = &source.name;
    if !is_copying(metadata, name) {
        return;
    }
    let (wanted, is_late) = (wanted_quotas(response, notes), has_cut_over(metadata, source));
    let own = metadata.mirrors().quotas.iter().filter(|((mirror, ..), _)| mirror == name);
    let own: BTreeMap<_, _> =
        own.map(|((_, entity, limit), amount)| ((entity.clone(), *limit), *amount)).collect();
    let mut records = Vec::new();
    for key @ (entity, limit) in wanted.keys().chain(own.keys()).collect::<BTreeSet<_>>() {
        let local = metadata.quotas().get(entity).and_then(|all| all.get(limit)).copied();
        let (amount, copied) = (wanted.get(key).copied(), own.get(key).copied());
        let (entity, limit) = (entity.clone(), *limit);
        let owned =
            MirrorChange::Quota { mirror: name.clone(), entity: entity.clone(), limit, amount }
                .into();
        match amount {
            Some(_) if local == amount => {}
            Some(amount) if local == copied || local.is_none() && !is_late => {
                records.extend([MetadataRecord::QuotaSet { entity, limit, amount }, owned]);
            }
            Some(_) => notes.push(Note::new(
                "quota",
                "",
                format!("some {} were changed here, and stay", limit.key()),
            )),
            None if is_late => {}
            None if local == copied => {
                records.extend([MetadataRecord::QuotaRemoved { entity, limit }, owned])
            }
            None => records.push(owned),
        }
    }
    out.records.extend(records);
}

/// No broker reveals SCRAM credentials.
pub(super) fn note_users(
    metadata: &Metadata,
    response: &DescribeUserScramCredentialsResponse,
    notes: &mut Vec<Note>,
) {
    let users = metadata.users();
    for result in response.results.iter().filter(|one| !users.contains_key(&*one.user)) {
        let why = "a SCRAM password cannot be copied: set it here with `sordini user`";
        notes.push(Note::new("user", &result.user, why));
    }
}
