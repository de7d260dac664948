//! Has ACLs and quotas follow the source's. A mirror removes only what it has added.
//!
//! After its first cut-over the source is being dismantled, so its removals count only for topics
//! that are still copies, and what an operator has removed here stays removed.

use super::entries::put_each;
use crate::acl::{ANY, Acl, Grant, Kind, Operation, Pattern};
use crate::auth::Principal;
use crate::base::mirror::{Fence, Note, Phase};
use crate::metadata::mirrors::MirrorChange;
use crate::metadata::{Metadata, MetadataRecord};
use crate::mirror::Env;
use crate::mirror::port::Source;
use crate::quota::{Amount, Entity, Limit, Name};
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
    mirror.is_some_and(|mirror| !mirror.is_paused && !mirror.patterns.is_empty())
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

/// The topic of an ACL for everyone with this operation and permission.
fn topic_of(acl: &Acl, operation: Operation, allows: bool) -> Option<&str> {
    let Acl { principal, pattern, grant } = acl;
    let is_it = (pattern.kind, pattern.is_prefix, grant.operation, grant.allows)
        == (Kind::Topic, false, operation, allows)
        && (principal.to_string().as_str(), grant.host.as_str()) == (EVERYONE, ANY);
    is_it.then_some(&pattern.name)
}

/// The source's ACLs without those of a fence, which would fence this cluster too.
fn wanted_acls(
    metadata: &Metadata,
    response: &DescribeAclsResponse,
    notes: &mut Vec<Note>,
) -> BTreeSet<Acl> {
    let mut all = BTreeSet::new();
    for resource in &response.resources {
        for entry in &resource.acls {
            match acl(resource, entry) {
                Some(acl) => _ = all.insert(acl),
                None => notes.push(Note::new(
                    "acl",
                    "",
                    "some have a resource type or operation that is unknown here",
                )),
            }
        }
    }
    let fenced = all.iter().filter_map(|acl| topic_of(acl, Operation::Write, false));
    let fenced: BTreeSet<String> = fenced.map(str::to_owned).collect();
    let fence_of =
        |topic: &str| metadata.mirror_topic(topic).map_or(Fence::None, |(_, entry)| entry.fence);
    if fenced.iter().any(|topic| !fence_of(topic).is_own()) {
        notes.push(Note::new(
            "acl",
            "",
            "those that deny Write on a topic to User:* count as fences",
        ));
    }
    all.retain(|acl| {
        let opened = topic_of(acl, Operation::Every, true);
        topic_of(acl, Operation::Write, false).is_none()
            && opened.is_none_or(|topic| fence_of(topic) != Fence::FirstAcl)
    });
    all
}

pub(super) fn follow_acls(
    env: &mut Env<'_, '_>,
    source: &Source,
    response: &DescribeAclsResponse,
    notes: &mut Vec<Note>,
) {
    let (metadata, name) = (env.controller.proposed(), &source.name);
    if source.mirror.without.acls || !is_copying(metadata, name) {
        return;
    }
    let (wanted, is_late) =
        (wanted_acls(metadata, response, notes), has_cut_over(metadata, source));
    if env.local.config.authorizer.is_none() && !wanted.is_empty() {
        let why = "they are stored but not enforced: set authorizer.class.name";
        notes.push(Note::new("acl", "", why));
    }
    let own = metadata.mirrors().acls.iter().filter(|(mirror, _)| mirror == name);
    let own: BTreeSet<&Acl> = own.map(|(_, acl)| acl).collect();
    let owned = |acl: &Acl, is_copied| {
        MirrorChange::Acl { mirror: name.clone(), acl: acl.clone(), is_copied }.into()
    };
    let mut records = Vec::new();
    for acl in wanted.iter().filter(|acl| !metadata.acls().contains(acl)) {
        if !own.contains(acl) || !is_late {
            records.extend([owned(acl, true), MetadataRecord::AclAdded { acl: acl.clone() }]);
        }
    }
    for acl in own.into_iter().filter(|acl| !wanted.contains(*acl)) {
        let Pattern { kind, is_prefix, name: topic } = &acl.pattern;
        let is_copy = (*kind, *is_prefix) == (Kind::Topic, false)
            && metadata.refusal_of_copy(topic).is_some();
        if !is_late || is_copy {
            records.extend(
                metadata
                    .acls()
                    .contains(acl)
                    .then(|| MetadataRecord::AclRemoved { acl: acl.clone() }),
            );
            records.push(owned(acl, false));
        }
    }
    put_each(env, records);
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
