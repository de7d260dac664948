//! DeleteAcls (key 31, versions 1-3): entries of access control lists go (KIP-140).
//!
//! 2: flexible. 3: users as resources (KIP-373).
//!
//! An entry that several filters match is told by each. Refused per filter: one that leaves one of
//! its numbers open (INVALID_REQUEST), more than one batch of the metadata holds
//! (POLICY_VIOLATION); and everything where no authorizer is set (SECURITY_DISABLED).

use super::create_acls::check_room;
use super::describe_acls::permit;
use super::refusal::Refusal;
use crate::acl::filter::{Filter, pattern_code, permission_code};
use crate::acl::{Acl, Operation};
use crate::metadata::MetadataRecord;
use crate::metadata::draft::Admin;
use sordini_btree::BTreeMap;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::delete_acls::{
    DeleteAclsFilter, DeleteAclsFilterResult, DeleteAclsMatchingAcl, DeleteAclsRequest,
    DeleteAclsResponse,
};

/// A request may compare its filters with all ACLs so often, and so many times besides.
const SCANS_MAX: usize = 16;
const COMPARISONS_MIN: usize = 50_000;

/// The answer to a request.
pub fn answer(admin: &mut Admin<'_>, request: &DeleteAclsRequest) -> DeleteAclsResponse {
    // A filter sees what was there before the request, and not what another one has left.
    let permitted = permit(admin, Operation::Alter);
    let before: Vec<Acl> = admin.metadata().acls().iter().filter(|_| permitted.is_ok()).collect();
    let mut index = Index::of(&before);
    let mut apply = |asked: &DeleteAclsFilter| {
        permitted.clone().and_then(|()| delete(admin, asked, &mut index))
    };
    let mut result = |asked: &DeleteAclsFilter| match apply(asked) {
        Ok(gone) => DeleteAclsFilterResult {
            error_message: None,
            matching_acls: gone.into_iter().map(matching).collect(),
            ..DeleteAclsFilterResult::default()
        },
        Err(why) => DeleteAclsFilterResult {
            error_code: why.code.0,
            error_message: why.text(),
            ..DeleteAclsFilterResult::default()
        },
    };
    let filter_results = request.filters.iter().map(&mut result).collect();
    DeleteAclsResponse { filter_results, ..DeleteAclsResponse::default() }
}

/// The ACLs that a filter must be compared with.
struct Index<'a> {
    all: Vec<&'a Acl>,
    by_name: BTreeMap<&'a str, Vec<&'a Acl>>,
    by_principal: BTreeMap<String, Vec<&'a Acl>>,
    /// Comparisons that the request may still cause.
    budget: usize,
}

impl<'a> Index<'a> {
    fn of(acls: &'a [Acl]) -> Index<'a> {
        let (mut by_name, mut by_principal) = (BTreeMap::new(), BTreeMap::new());
        for acl in acls {
            by_name.entry(&*acl.pattern.name).or_insert_with(Vec::new).push(acl);
            by_principal.entry(acl.principal.to_string()).or_insert_with(Vec::new).push(acl);
        }
        let budget = COMPARISONS_MIN + SCANS_MAX * acls.len();
        Index { all: acls.iter().collect(), by_name, by_principal, budget }
    }

    fn matching(&mut self, filter: &Filter<'_>) -> Result<Vec<&'a Acl>, Refusal> {
        let named = filter.exact_name().map(|name| self.by_name.get(name));
        let owned = filter.principal.map(|principal| self.by_principal.get(principal));
        let lists = named.into_iter().chain(owned).map(|list| list.map_or(&[][..], Vec::as_slice));
        let candidates = lists.min_by_key(|list| list.len()).unwrap_or(&self.all);
        self.budget = self.budget.checked_sub(candidates.len()).ok_or_else(|| {
            let why = "too many broad filters in one request; split it";
            Refusal::new(ErrorCode::POLICY_VIOLATION, why)
        })?;
        Ok(candidates.iter().copied().filter(|acl| filter.matches(acl)).collect())
    }
}

fn delete<'a>(
    admin: &mut Admin<'_>,
    asked: &DeleteAclsFilter,
    index: &mut Index<'a>,
) -> Result<Vec<&'a Acl>, Refusal> {
    let filter = Filter {
        kind: asked.resource_type_filter,
        name: asked.resource_name_filter.as_deref(),
        pattern: asked.pattern_type_filter,
        principal: asked.principal_filter.as_deref(),
        host: asked.host_filter.as_deref(),
        operation: asked.operation,
        permission: asked.permission_type,
    };
    if !filter.is_complete() {
        return Err(Refusal::invalid(
            "the filter contains an UNKNOWN value; use a specific value or ANY (1)",
        ));
    }
    let gone = index.matching(&filter)?;
    check_room(admin, &gone)?;
    for acl in &gone {
        // An earlier filter may have matched it too.
        if admin.metadata().acls().contains(acl) {
            admin.draft.put(MetadataRecord::AclRemoved { acl: (*acl).clone() });
        }
    }
    Ok(gone)
}

fn matching(Acl { principal, pattern, grant }: &Acl) -> DeleteAclsMatchingAcl {
    DeleteAclsMatchingAcl {
        error_message: None,
        resource_type: pattern.kind as i8,
        resource_name: pattern.name.as_str().into(),
        pattern_type: pattern_code(pattern.is_prefix),
        principal: principal.to_string().into(),
        host: grant.host.as_str().into(),
        operation: grant.operation as i8,
        permission_type: permission_code(grant.allows),
        ..DeleteAclsMatchingAcl::default()
    }
}

#[cfg(test)]
pub(super) mod acl_test {
    use crate::shard::tests::acls::*;
    use sordini_wire::message::delete_acls::*;

    pub fn cases() -> Vec<Case> {
        let filter = DeleteAclsFilter {
            resource_type_filter: 1,
            resource_name_filter: None,
            pattern_type_filter: 1,
            principal_filter: None,
            host_filter: None,
            operation: 1,
            permission_type: 1,
            ..Default::default()
        };
        let request = DeleteAclsRequest { filters: vec![filter], ..Default::default() };
        vec![case(0, 3, CLUSTER_DENIED, &request)]
    }
}
