//! Who may do what, how much, and with which password: as Kafka's controller has it, in our own
//! records.
//!
//! Kafka keeps of a password what we do, so users log in as before.

use super::metadata::text;
use anyhow::Result;
use sordini_core::acl::Acl;
use sordini_core::api::alter_client_quotas::entity;
use sordini_core::api::create_acls::acl;
use sordini_core::auth::scram::{Credential, Hash};
use sordini_core::metadata::MetadataRecord;
use sordini_core::quota::{Amount, Entity, Limit};
use sordini_wire::message::alter_client_quotas::EntityData;
use sordini_wire::message::create_acls::AclCreation;
use sordini_wire::primitive::{DecodeError, Reader, Str, Uuid};
use std::collections::{BTreeMap, BTreeSet};

/// Kinds of records that speak of them.
mod kind {
    pub const USER: u32 = 11;
    pub const QUOTA: u32 = 14;
    pub const ACL: u32 = 18;
    pub const REMOVE_ACL: u32 = 19;
    pub const REMOVE_USER: u32 = 22;
}

/// All of it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rights {
    /// Entries of access control lists by Kafka's ids; those without a meaning here in words.
    acls: BTreeMap<Uuid, Result<Acl, String>>,
    quotas: BTreeMap<(Entity, Limit), Amount>,
    /// Quotas that have no meaning here, in words.
    strange_quotas: BTreeSet<String>,
    users: BTreeMap<(String, i8), Credential>,
}

impl Rights {
    /// Takes the fields of a record, if it speaks of such things.
    pub fn apply(&mut self, kind: u32, r: &mut Reader) -> Result<(), DecodeError> {
        match kind {
            kind::ACL => {
                let id = r.uuid()?;
                let asked = AclCreation {
                    resource_type: r.i8()?,
                    resource_name: short(r)?,
                    resource_pattern_type: r.i8()?,
                    principal: short(r)?,
                    host: short(r)?,
                    operation: r.i8()?,
                    permission_type: r.i8()?,
                    ..Default::default()
                };
                let known = acl(&asked).map_err(|why| {
                    let why = why.message.unwrap_or_default();
                    format!("an ACL for {}: {why}", asked.principal)
                });
                self.acls.insert(id, known);
            }
            kind::REMOVE_ACL => drop(self.acls.remove(&r.uuid()?)),
            kind::QUOTA => {
                let mut parts = Vec::new();
                for _ in 1..r.uvarint()? {
                    let (entity_type, entity_name) = (short(r)?, r.string(true)?);
                    parts.push(EntityData { entity_type, entity_name, ..Default::default() });
                    untagged(r)?;
                }
                let (key, value, is_gone) = (text(r)?, r.f64()?, r.bool()?);
                if let (Ok(entity), Some(limit)) = (entity(&parts), Limit::of_key(&key)) {
                    match is_gone {
                        true => self.quotas.remove(&(entity, limit)),
                        false => self.quotas.insert((entity, limit), Amount::from(value)),
                    };
                    return Ok(());
                }
                let part = |part: &EntityData| {
                    let name = part.entity_name.as_deref().unwrap_or("<default>");
                    format!("{}={name}", part.entity_type)
                };
                let owner = crate::text::names(parts.iter().map(part));
                let what = format!("the quota {key} of {owner} is not supported");
                match is_gone {
                    true => self.strange_quotas.remove(&what),
                    false => self.strange_quotas.insert(what),
                };
            }
            kind::USER => {
                let key = (text(r)?, r.i8()?);
                let mut bytes = || Ok(r.bytes(true)?.unwrap_or_default().to_vec());
                let (salt, stored_key, server_key) = (bytes()?, bytes()?, bytes()?);
                let iterations = r.u32()?;
                self.users.insert(key, Credential { salt, iterations, stored_key, server_key });
            }
            kind::REMOVE_USER => drop(self.users.remove(&(text(r)?, r.i8()?))),
            _ => {}
        }
        Ok(())
    }

    /// Whether there is nothing of all that.
    pub fn is_empty(&self) -> bool {
        *self == Rights::default()
    }

    /// What must be said to have the same here; and the entries that nobody understands.
    pub fn records(&self) -> (Vec<MetadataRecord>, Vec<String>) {
        // The same entry may have been made twice.
        let acls: BTreeSet<&Acl> = self.acls.values().flatten().collect();
        let strange = self.acls.values().filter_map(|acl| acl.as_ref().err());
        let mut strange: Vec<String> = strange.chain(&self.strange_quotas).cloned().collect();
        let unknown = self.users.keys().filter(|(_, code)| Hash::from_code(*code).is_none());
        strange
            .extend(unknown.map(|(name, code)| format!("{name}: unknown SCRAM mechanism {code}")));
        let acls = acls.into_iter().map(|acl| MetadataRecord::AclAdded { acl: acl.clone() });
        let quotas = self.quotas.iter().map(|((entity, limit), amount)| MetadataRecord::QuotaSet {
            entity: entity.clone(),
            limit: *limit,
            amount: *amount,
        });
        let users = self.users.iter().filter_map(|((name, mechanism), credential)| {
            let (name, hash) = (name.clone(), Hash::from_code(*mechanism)?);
            Some(MetadataRecord::UserSet { name, hash, credential: credential.clone() })
        });
        (acls.chain(quotas).chain(users).collect(), strange)
    }
}

fn short(r: &mut Reader) -> Result<Str, DecodeError> {
    Ok(r.string(true)?.unwrap_or_default())
}

/// Passes over tagged fields, of which none are known.
fn untagged(r: &mut Reader) -> Result<(), DecodeError> {
    for _ in 0..r.uvarint()? {
        let (_tag, len) = (r.uvarint()?, r.uvarint()?);
        r.slice(len as usize)?;
    }
    Ok(())
}
