//! What follows from the entries: Kafka's `StandardAuthorizer`.
//!
//! Super users may do everything. For everybody else, one entry that denies outweighs all that
//! allow, and nothing is allowed without an entry; unless no entry speaks of a thing at all, and
//! `allow.everyone.if.no.acl.found` is set. Whoever may read, write, delete or alter something may
//! also see it.

use super::rights::{Asks, Denials};
use super::{ANY, Acls, EVERYBODY, Grant, Grants, Kind, Operation};
use crate::audit;
use crate::auth::Principal;
use std::collections::BTreeSet;
use std::net::IpAddr;

/// The one class that `authorizer.class.name` may name.
pub const CLASS: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

/// How the operator wants rights to be looked at.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Authorizer {
    /// `super.users`.
    pub super_users: BTreeSet<Principal>,
    /// `allow.everyone.if.no.acl.found`.
    pub allows_without_acl: bool,
}

impl Authorizer {
    /// Reads `super.users`: principals with semicolons between. The program itself is one.
    ///
    /// # Errors
    /// The one that is none.
    pub fn super_users(list: &str) -> Result<BTreeSet<Principal>, String> {
        let all = list.split(';').map(str::trim).filter(|one| !one.is_empty());
        let all = all.map(|one| Principal::parse(one).ok_or_else(|| one.to_owned()));
        all.chain([Ok(Principal::PROGRAM)]).collect()
    }
}

/// Who asks, and from where.
#[derive(Clone, Copy, Debug)]
pub struct Asker<'a> {
    /// In whose name.
    pub principal: &'a Principal,
    /// From which address.
    pub host: Option<IpAddr>,
    /// What the API asks for.
    pub asks: Asks,
    /// Where denials are noted, if anywhere.
    pub denials: Option<&'a Denials>,
}

impl Asker<'_> {
    /// Whether the API asks for this.
    pub fn asks_for(&self, operation: Operation, kind: Kind) -> bool {
        self.asks.iter().any(|any| any.contains(&(operation, kind)))
    }
}

/// Whether a grant that allows speaks of an operation, also where it does not name it.
fn implies(granted: Operation, asked: Operation) -> bool {
    use Operation::*;
    match asked {
        _ if granted == asked || granted == Every => true,
        Describe => matches!(granted, Read | Write | Delete | Alter),
        DescribeConfigs => granted == AlterConfigs,
        _ => false,
    }
}

/// Whether this grant decides: true allows, false denies.
fn says(grant: &Grant, operation: Operation) -> Option<bool> {
    let speaks = match grant.allows {
        true => implies(grant.operation, operation),
        // To deny reading is not to deny seeing.
        false => grant.operation == operation || grant.operation == Operation::Every,
    };
    speaks.then_some(grant.allows)
}

impl Authorizer {
    /// Whether somebody may do something with the thing of this name.
    pub fn allows(
        &self,
        acls: &Acls,
        asker: Asker<'_>,
        operation: Operation,
        kind: Kind,
        name: &str,
    ) -> bool {
        let is_open =
            || self.allows_without_acl && acls.about.covering(kind, name).next().is_none();
        self.decision(acls, asker, operation, kind, name).unwrap_or_else(is_open)
    }

    /// What `super.users` and the entries decide; none if no entry applies.
    pub(super) fn decision(
        &self,
        acls: &Acls,
        asker: Asker<'_>,
        operation: Operation,
        kind: Kind,
        name: &str,
    ) -> Option<bool> {
        if self.super_users.contains(asker.principal) || *asker.principal == audit::WRITER {
            return Some(true);
        }
        // No ACL lets anybody erase the audit topic, and reading it takes an ACL.
        let is_audit = kind == Kind::Topic && name == audit::TOPIC;
        let reads = [Operation::Read, Operation::Describe, Operation::DescribeConfigs];
        if is_audit && !reads.contains(&operation) {
            return Some(false);
        }
        let lists = [asker.principal, &EVERYBODY].into_iter().filter_map(|who| acls.of.get(who));
        let grants = lists.flat_map(|patterns| patterns.covering(kind, name));
        let mut is_allowed = false;
        for grant in grants.flat_map(|grants| acls.applying(grants, asker.host)) {
            match says(grant, operation) {
                Some(false) => return Some(false),
                Some(true) => is_allowed = true,
                None => {}
            }
        }
        (is_allowed || is_audit).then_some(is_allowed)
    }

    /// Whether there can be a thing of this kind with which somebody may do something: an entry
    /// allows it that no other one outweighs.
    pub fn allows_some(
        &self,
        acls: &Acls,
        asker: Asker<'_>,
        operation: Operation,
        kind: Kind,
    ) -> bool {
        // As Kafka does, which asks for a name that hardly anybody has.
        if self.allows(acls, asker, operation, kind, "hardcode") {
            return true;
        }
        let lists: Vec<_> =
            [asker.principal, &EVERYBODY].into_iter().filter_map(|who| acls.of.get(who)).collect();
        let has = |grants: &Grants, allows: bool| {
            let of = |grant: &&Grant| {
                grant.operation == operation || grant.operation == Operation::Every
            };
            acls.applying(grants, asker.host).filter(of).any(|grant| grant.allows == allows)
        };
        let is_denied = |name: &str, is_prefix: bool| {
            lists.iter().any(|patterns| {
                let own = if is_prefix { None } else { patterns.exact(kind, name) };
                let wider = patterns.exact(kind, ANY).into_iter();
                let wider = wider.chain(patterns.prefixes(kind, name));
                wider.chain(own).any(|grants| has(grants, false))
            })
        };
        let mut patterns = lists.iter().flat_map(|patterns| patterns.iter());
        patterns.any(|(pattern, grants)| {
            pattern.kind == kind
                && has(grants, true)
                && !is_denied(&pattern.name, pattern.is_prefix)
        })
    }
}
