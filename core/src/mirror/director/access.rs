//! Has ACLs and quotas follow the source's. A mirror removes only what it has added.
//!
//! After its first cut-over the source is being dismantled, so its removals count only for topics
//! that are still copies, and what an operator has removed here stays removed.

mod changes;
mod scope;
#[cfg(test)]
mod tests;

use super::entries::put_each;
use crate::acl::index::ByResource;
use crate::acl::{Acl, Grant, Kind, Operation, Pattern};
use crate::auth::Principal;
use crate::base::mirror::{Note, Phase, from_tags};
use crate::metadata::mirrors::MirrorChange;
use crate::metadata::{Metadata, MetadataRecord};
use crate::mirror::Env;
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
    env: &Env<'_, '_>,
    source: &Source,
    unread: Unread,
    new: &[String],
    notes: &mut Vec<Note>,
) -> Cleared {
    let are_needed =
        !(source.mirror.without.acls || unread == Unread::NoAuthorizer || new.is_empty());
    let Some(authorizer) = env.local.config.authorizer.as_ref().filter(|_| are_needed) else {
        return Cleared(new.iter().cloned().collect());
    };
    let metadata = env.controller.proposed();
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
    env: &Env<'_, '_>,
    source: &Source,
    response: &DescribeAclsResponse,
    new: &[String],
    notes: &mut Vec<Note>,
) -> Comparison {
    let (metadata, authorizer) = (env.controller.proposed(), env.local.config.authorizer.as_ref());
    let owned = metadata.mirrors().acls.iter().filter(|(mirror, _)| *mirror == source.name);
    let mut all = Comparison {
        scope: Scope::new(&source.mirror.patterns),
        local: metadata.acls().iter().collect(),
        owned: owned.map(|(_, acl)| acl.clone()).collect(),
        has_cut_over: has_cut_over(metadata, source),
        is_open_by_default: authorizer.is_some_and(|one| one.allows_without_acl),
        level: metadata.feature_level(),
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
    env: &mut Env<'_, '_>,
    source: &Source,
    response: &DescribeAclsResponse,
    new: &[String],
    notes: &mut Vec<Note>,
) -> Option<Cleared> {
    if source.mirror.without.acls || !is_copying(env.controller.proposed(), &source.name) {
        return None;
    }
    let mut all = compare(env, source, response, new, notes);
    let mut changes = all.changes();
    if env.local.config.authorizer.is_none() && !(changes.added.is_empty() && all.owned.is_empty())
    {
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
    put_each(env, records);
    let proposed = env.controller.proposed().acls();
    let is_complete = changes.added.iter().all(|acl| proposed.contains(acl))
        && !changes.removed.iter().any(|acl| proposed.contains(acl));
    let mut cleared = Cleared(new.iter().cloned().collect());
    for (topic, why) in changes.unprotected {
        if cleared.0.remove(&topic) {
            notes.push(Note::new("topic", &topic, why));
        }
    }
    if all.is_open_by_default {
        let guarding = ByResource::of(all.local.iter().chain(&changes.added));
        let is_open = |topic: &String| guarding.covering(&Pattern::topic(topic)).next().is_none();
        if all.scope.copies.0.iter().any(is_open) {
            let why = "some copies have none, so allow.everyone.if.no.acl.found opens them here";
            notes.push(Note::new("acl", "", why));
        }
    }
    is_complete.then_some(cleared)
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
    env: &mut Env<'_, '_>,
    source: &Source,
    response: &DescribeClientQuotasResponse,
    notes: &mut Vec<Note>,
) {
    let (metadata, name) = (env.controller.proposed(), &source.name);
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
    put_each(env, records);
}

/// No broker reveals SCRAM credentials.
pub(super) fn note_users(
    env: &Env<'_, '_>,
    response: &DescribeUserScramCredentialsResponse,
    notes: &mut Vec<Note>,
) {
    let users = env.replicas.metadata.users();
    for result in response.results.iter().filter(|one| !users.contains_key(&*one.user)) {
        let why = "a SCRAM password cannot be copied: set it here with `sordini user`";
        notes.push(Note::new("user", &result.user, why));
    }
}
