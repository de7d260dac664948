//! DescribeClientQuotas (key 48, versions 0-1): the quotas that match a filter (KIP-546).
//!
//! 1: flexible.
//!
//! An entity must have every part that the filter names, and if the filter is strict no others.
//! Refused: a part that there is not (UNSUPPORTED_VERSION), one that comes twice, an address beside
//! other parts, and a name where none is wanted or none where one is (INVALID_REQUEST).

use super::refusal::Refusal;
use crate::acl::Operation;
use crate::metadata::draft::Admin;
use crate::quota::{Amount, Entity, Limit, Name};
use sordini_btree::BTreeMap;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::describe_client_quotas::{
    ComponentData, DescribeClientQuotasRequest, DescribeClientQuotasResponse, EntityData,
    EntryData, ValueData,
};
use sordini_wire::primitive::Str;

/// In a filter: this name, those without a name, and whatever there is.
const EXACT: i8 = 0;
const DEFAULT: i8 = 1;
const ANY: i8 = 2;

/// What a part of an entity must be; none is anything.
type Wanted = (&'static str, Option<Name>);

/// The answer to a request.
pub fn answer(
    admin: &Admin<'_>,
    request: &DescribeClientQuotasRequest,
) -> DescribeClientQuotasResponse {
    let permitted = Refusal::unless_cluster(admin.rights(), Operation::DescribeConfigs);
    let wanted = match permitted.and_then(|()| wanted(&request.components)) {
        Ok(wanted) => wanted,
        Err(why) => {
            return DescribeClientQuotasResponse {
                error_code: why.code.0,
                error_message: why.text(),
                entries: None,
                ..Default::default()
            };
        }
    };
    let matches = |entity: &Entity| {
        let has = |(kind, name): &Wanted| {
            let mut parts = entity.parts();
            parts.any(|(part, is)| part == *kind && name.as_ref().is_none_or(|name| name == is))
        };
        wanted.iter().all(has) && (!request.strict || entity.parts().count() == wanted.len())
    };
    let quotas = admin.metadata().quotas().iter().filter(|(entity, _)| matches(entity));
    let entry = |(entity, known): (&Entity, &BTreeMap<Limit, Amount>)| EntryData {
        entity: entity.parts().map(|(kind, name)| part(kind, name)).collect(),
        values: known.iter().map(|(limit, amount)| value(*limit, *amount)).collect(),
        ..Default::default()
    };
    DescribeClientQuotasResponse {
        entries: Some(quotas.map(entry).collect()),
        ..Default::default()
    }
}

fn wanted(components: &[ComponentData]) -> Result<Vec<Wanted>, Refusal> {
    let mut wanted: Vec<Wanted> = Vec::new();
    for component in components {
        let kind = ["user", "client-id", "ip"].into_iter().find(|k| *k == &*component.entity_type);
        let kind = kind.ok_or_else(|| {
            let words = format!("Unsupported entity type {}", component.entity_type);
            Refusal::new(ErrorCode::UNSUPPORTED_VERSION, words)
        })?;
        let name = match (component.match_type, &component.r#match) {
            (EXACT, Some(name)) => Some(Name::Is(name.to_string())),
            (EXACT, None) => {
                let words = "Request specified MATCH_TYPE_EXACT, but set match string to null.";
                return Err(Refusal::invalid(words));
            }
            (DEFAULT, None) => Some(Name::Default),
            (ANY, None) => None,
            (DEFAULT | ANY, Some(_)) => {
                let which = if component.match_type == ANY { "SPECIFIED" } else { "DEFAULT" };
                let words = "but also specified a match string.";
                return Err(Refusal::invalid(format!(
                    "Request specified MATCH_TYPE_{which}, {words}"
                )));
            }
            (other, _) => return Err(Refusal::invalid(format!("Unknown match type {other}"))),
        };
        if wanted.iter().any(|(other, _)| *other == kind) {
            let words = format!("Entity type {kind} cannot appear more than once in the filter.");
            return Err(Refusal::invalid(words));
        }
        wanted.push((kind, name));
    }
    if wanted.len() > 1 && wanted.iter().any(|(kind, _)| *kind == "ip") {
        return Err(Refusal::invalid(
            "Invalid entity filter component combination. IP filter component should not be used \
             with user or clientId filter component.",
        ));
    }
    Ok(wanted)
}

fn part(kind: &'static str, name: &Name) -> EntityData {
    let entity_name = match name {
        Name::Default => None,
        Name::Is(name) => Some(name.as_str().into()),
    };
    EntityData { entity_type: Str::of(kind), entity_name, ..Default::default() }
}

fn value(limit: Limit, amount: Amount) -> ValueData {
    ValueData { key: Str::of(limit.key()), value: amount.number(), ..Default::default() }
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::describe_client_quotas::*;

    pub fn cases() -> Vec<Case> {
        vec![case(0, 1, CLUSTER_DENIED, &DescribeClientQuotasRequest::default())]
    }
}
