//! AlterClientQuotas (key 49, versions 0-1): users, client ids and addresses get quotas, or lose
//! them (KIP-546).
//!
//! 1: flexible.
//!
//! Refused per entity, of which then nothing changes: no part or one that there is not, an address
//! beside other parts, an unknown limit, an amount that is none, and whatever comes twice
//! (INVALID_REQUEST); more than one batch of the metadata holds (POLICY_VIOLATION).

use super::refusal::Refusal;
use crate::acl::Operation;
use crate::metadata::MetadataRecord;
use crate::metadata::draft::Admin;
use crate::metadata::settings::AlterError;
use crate::quota::{Amount, Entity, Limit, Name};
use sordini_btree::BTreeMap;
use sordini_wire::message::alter_client_quotas::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, EntityData, EntryData, EntryResult, OpData,
};
use std::net::IpAddr;

/// The answer to a request.
pub fn answer(
    admin: &mut Admin<'_>,
    request: &AlterClientQuotasRequest,
) -> AlterClientQuotasResponse {
    let permitted = Refusal::unless_cluster(admin.rights(), Operation::AlterConfigs);
    let mut entries: Vec<EntryResult> = Vec::new();
    let mut places = BTreeMap::new();
    for entry in &request.entries {
        let parts = entry.entity.iter().map(|part| (&part.entity_type, &part.entity_name));
        let place = *places.entry(parts.collect::<Vec<_>>()).or_insert(entries.len());
        let before = entries.get_mut(place);
        let done = match &permitted {
            Err(why) => Err(why.clone()),
            Ok(()) if before.is_some() => Err(twice(&entry.entity)),
            Ok(()) => alter(admin, entry, request.validate_only),
        };
        let result = EntryResult {
            error_code: done.as_ref().map_or_else(|why| why.code.0, |()| 0),
            error_message: done.err().and_then(|why| why.text()),
            entity: entry.entity.clone(),
            ..Default::default()
        };
        match before {
            Some(before) => *before = result,
            None => entries.push(result),
        }
    }
    AlterClientQuotasResponse { entries, ..Default::default() }
}

fn twice(entity: &[EntityData]) -> Refusal {
    let part = |part: &EntityData| {
        format!("{}={}", part.entity_type, part.entity_name.as_deref().unwrap_or("null"))
    };
    let parts: Vec<String> = entity.iter().map(part).collect();
    let parts = parts.join(", ");
    Refusal::invalid(format!("Ignoring duplicate entity ClientQuotaEntity(entries={{{parts}}})"))
}

fn alter(admin: &mut Admin<'_>, entry: &EntryData, validate_only: bool) -> Result<(), Refusal> {
    let keys: BTreeMap<&str, &OpData> = entry.ops.iter().map(|op| (&*op.key, op)).collect();
    if keys.len() < entry.ops.len() {
        return Err(twice(&entry.entity));
    }
    let entity = entity(&entry.entity)?;
    let mut records = Vec::new();
    for op in &entry.ops {
        let limit = Limit::of_key(&op.key);
        let limit = limit.filter(|l| (*l == Limit::Connections) == entity.ip.is_some());
        let unknown = || Refusal::invalid(format!("Invalid configuration key {}", op.key));
        let limit = limit.ok_or_else(unknown)?;
        let known = admin.metadata().quotas().get(&entity).and_then(|known| known.get(&limit));
        let amount = Amount::from(op.value);
        match op.remove {
            true if known.is_none() => {}
            true => records.push(MetadataRecord::QuotaRemoved { entity: entity.clone(), limit }),
            false => {
                check(limit, op.value)?;
                if known != Some(&amount) {
                    records.push(MetadataRecord::QuotaSet {
                        entity: entity.clone(),
                        limit,
                        amount,
                    });
                }
            }
        }
    }
    let bytes = records.iter().map(|record| record.encode().len()).sum();
    if !admin.draft.has_room(records.len(), bytes) {
        return Err(AlterError::TooMuch.into());
    }
    if !validate_only {
        records.into_iter().for_each(|record| admin.draft.put(record));
    }
    Ok(())
}

/// For whom a quota is, part by part.
pub fn entity(parts: &[EntityData]) -> Result<Entity, Refusal> {
    if parts.is_empty() {
        return Err(Refusal::invalid("Invalid empty client quota entity"));
    }
    let mut entity = Entity::default();
    for EntityData { entity_type: kind, entity_name: name, .. } in parts {
        let unknown = || Refusal::invalid(format!("Unhandled client quota entity type: {kind}"));
        let part = entity.part_mut(kind).ok_or_else(unknown)?;
        if part.is_some() {
            let words = format!("Invalid client quota entity, duplicate entity entry {kind}");
            return Err(Refusal::invalid(words));
        }
        *part = Some(match name.as_deref() {
            None => Name::Default,
            Some("") => return Err(Refusal::invalid(format!("Empty {kind} not supported"))),
            Some(name) => Name::Is(name.to_owned()),
        });
    }
    match &mut entity.ip {
        Some(_) if parts.len() > 1 => Err(Refusal::invalid(
            "Invalid quota entity combination, IP entity shouldnot be combined with User or ClientId",
        )),
        Some(Name::Is(address)) => {
            let wrong = format!("{address} is not a valid IP or resolvable host.");
            let read: IpAddr = address.parse().map_err(|_| Refusal::invalid(wrong))?;
            // However it is written, it is found by what it is.
            *address = read.to_canonical().to_string();
            Ok(entity)
        }
        _ => Ok(entity),
    }
}

fn check(limit: Limit, amount: f64) -> Result<(), Refusal> {
    let key = limit.key();
    if amount.is_nan() || amount <= 0.0 || amount.is_infinite() {
        return Err(Refusal::invalid(format!("Quota {key} must be greater than 0")));
    }
    match limit.is_whole() && amount.fract() != 0.0 {
        true => Err(Refusal::invalid(format!("{key} cannot be a fractional value."))),
        false => Ok(()),
    }
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::alter_client_quotas::*;

    pub fn cases() -> Vec<Case> {
        let part = EntityData {
            entity_type: "user".into(),
            entity_name: Some("mallory".into()),
            ..Default::default()
        };
        let op = OpData { key: "producer_byte_rate".into(), value: 1e9, ..Default::default() };
        let (entity, ops) = (vec![part], vec![op]);
        let entries = vec![EntryData { entity, ops, ..Default::default() }];
        let request = AlterClientQuotasRequest { entries, ..Default::default() };
        vec![case(0, 1, CLUSTER_DENIED, &request)]
    }
}
