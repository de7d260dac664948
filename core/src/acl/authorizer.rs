//! What follows from the entries: Kafka's `StandardAuthorizer`.
//!
//! Super users may do everything. For everybody else, one entry that denies outweighs all that
//! allow, and nothing is allowed without an entry; unless no entry speaks of a thing at all, and
//! `allow.everyone.if.no.acl.found` is set. Whoever may read, write, delete or alter something may
//! also see it.

use super::rights::{Asks, Denials};
use super::{ANY, Acl, Acls, EVERYBODY, Grant, Grants, Kind, Operation};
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
    /// The groups of that principal.
    pub groups: &'a [Principal],
    /// From which address.
    pub host: Option<IpAddr>,
    /// The address of the HTTP caller for whom another node asks. Any client can claim one, so an
    /// operation must be allowed from both addresses.
    pub origin: Option<IpAddr>,
    /// What the API asks for.
    pub asks: Asks,
    /// Where denials are noted, if anywhere.
    pub denials: Option<&'a Denials>,
}

/// Why an operation is allowed or denied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reason {
    /// This user or group is in `super.users`.
    SuperUser(Principal),
    /// This entry decides. Others may say the same.
    Entry(Acl),
    /// Only super users may change the audit topic.
    AuditTopic,
    /// No entry applies, so `allow.everyone.if.no.acl.found` decides if the resource has none.
    NoEntry,
}

impl<'a> Asker<'a> {
    /// One that asks outside a request.
    pub fn new(principal: &'a Principal, groups: &'a [Principal], host: Option<IpAddr>) -> Self {
        Asker { principal, groups, host, origin: None, asks: &[], denials: None }
    }

    /// The principals whose entries apply to it.
    pub fn principals(self) -> impl Iterator<Item = &'a Principal> {
        [self.principal, &EVERYBODY].into_iter().chain(self.groups)
    }

    /// Itself at each of its two addresses, if it has an origin.
    fn split(self) -> Option<[Asker<'a>; 2]> {
        let hosts = [self.host, Some(self.origin?)];
        Some(hosts.map(|host| Asker { host, origin: None, ..self }))
    }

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

/// What an ACL can allow on the audit topic.
const READS: [Operation; 3] = [Operation::Read, Operation::Describe, Operation::DescribeConfigs];

fn is_audit(kind: Kind, name: &str) -> bool {
    kind == Kind::Topic && name == audit::TOPIC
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

    /// The same with its reason, for an asker without an origin. It visits all entries.
    pub fn explain(
        &self,
        acls: &Acls,
        asker: Asker<'_>,
        operation: Operation,
        kind: Kind,
        name: &str,
    ) -> (bool, Reason) {
        let is_allowed = self.allows(acls, asker, operation, kind, name);
        let decides = |Acl { principal, pattern, grant }: &Acl| {
            let grants = acls.of.get(principal).and_then(|patterns| patterns.get(pattern));
            asker.principals().any(|own| own == principal)
                && pattern.covers(kind, name)
                && says(grant, operation) == Some(is_allowed)
                && grants.is_some_and(|all| acls.applying(all, asker.host).any(|one| one == grant))
        };
        let reason = match self.super_user(asker) {
            Some(principal) => Reason::SuperUser(principal.clone()),
            None if is_audit(kind, name) && !READS.contains(&operation) => Reason::AuditTopic,
            None => acls.iter().find(decides).map_or(Reason::NoEntry, Reason::Entry),
        };
        (is_allowed, reason)
    }

    /// The asker or the first of its groups that is in `super.users`.
    pub(super) fn super_user<'a>(&self, asker: Asker<'a>) -> Option<&'a Principal> {
        let mut own = std::iter::once(asker.principal).chain(asker.groups);
        own.find(|principal| self.super_users.contains(*principal))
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
        if let Some(both) = asker.split() {
            return match both.map(|one| self.decision(acls, one, operation, kind, name)) {
                [None, None] => None,
                decisions => Some(decisions == [Some(true); 2]),
            };
        }
        if self.super_user(asker).is_some() || *asker.principal == audit::WRITER {
            return Some(true);
        }
        // No ACL lets anybody erase the audit topic, and reading it takes an ACL.
        let is_audit = is_audit(kind, name);
        if is_audit && !READS.contains(&operation) {
            return Some(false);
        }
        let lists = asker.principals().filter_map(|who| acls.of.get(who));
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
        if let Some(both) = asker.split() {
            return both.into_iter().all(|one| self.allows_some(acls, one, operation, kind));
        }
        // As Kafka does, which asks for a name that hardly anybody has.
        if self.allows(acls, asker, operation, kind, "hardcode") {
            return true;
        }
        let lists: Vec<_> = asker.principals().filter_map(|who| acls.of.get(who)).collect();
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
