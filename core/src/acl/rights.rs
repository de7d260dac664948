//! What whoever sent the request at hand may do.

use super::authorizer::{Asker, Authorizer};
use super::{Acls, CLUSTER, Kind, Operation};
use crate::auth::Principal;
use crate::config::broker::BrokerConfig;
use crate::metadata::Metadata;

use sordini_wire::primitive::Str;
use std::cell::{Cell, OnceCell};

/// What an API asks for: of each group, one is enough. `Create Cluster | Create Topic` is a group.
pub type Asks = &'static [&'static [(Operation, Kind)]];

/// The first ACL check of a request that was denied, for the log.
#[derive(Debug, Default)]
pub struct Denials {
    first: OnceCell<(Operation, Kind, Str)>,
    exceed_lookups: Cell<bool>,
}

impl Denials {
    pub(crate) fn note(&self, operation: Operation, kind: Kind, name: &str) {
        self.first.get_or_init(|| (operation, kind, Str::message(name)));
        if !matches!(operation, Operation::Describe | Operation::DescribeConfigs) {
            self.exceed_lookups.set(true);
        }
    }

    /// Whether every denied check, and not only the first, was Describe or DescribeConfigs.
    pub(crate) fn are_lookups(&self) -> bool {
        !self.exceed_lookups.get()
    }

    pub(crate) fn first(&self) -> Option<&(Operation, Kind, Str)> {
        self.first.get()
    }

    /// The operation and the resource, if any check was denied.
    pub fn take(&mut self) -> Option<String> {
        self.first
            .take()
            .map(|(operation, kind, name)| format!("{operation:?} on {kind:?} {name:?}"))
    }
}

/// Somebody's rights. Without an authorizer everybody may do everything, and nothing is looked up.
#[derive(Clone, Copy, Debug, Default)]
pub struct Rights<'a>(Option<Checked<'a>>);

#[derive(Clone, Copy, Debug)]
struct Checked<'a> {
    authorizer: &'a Authorizer,
    acls: &'a Acls,
    asker: Asker<'a>,
}

impl<'a> Rights<'a> {
    /// Those of an asker.
    pub fn of(config: &'a BrokerConfig, metadata: &'a Metadata, asker: Asker<'a>) -> Rights<'a> {
        let acls = metadata.acls();
        Rights(config.authorizer.as_ref().map(|authorizer| Checked { authorizer, acls, asker }))
    }

    /// The same rights for checks that filter a list or have an alternative: they are not logged.
    pub fn quiet(self) -> Rights<'a> {
        Rights(self.0.map(|all| Checked { asker: Asker { denials: None, ..all.asker }, ..all }))
    }

    /// Whether anything can be refused.
    pub fn are_checked(&self) -> bool {
        self.0.is_some()
    }

    /// Whether the question makes sense: it is a request that asks, of an API that wants to know.
    pub fn knows(&self, operation: Operation, kind: Kind) -> bool {
        self.0.is_none_or(|checked| checked.asker.asks_for(operation, kind))
    }

    /// Whether the asker may do something with the thing of this name. What the API's row does not
    /// have, nobody may.
    pub fn may(&self, operation: Operation, kind: Kind, name: &str) -> bool {
        self.0.is_none_or(|Checked { authorizer, acls, asker }| {
            let is_allowed = asker.asks_for(operation, kind)
                && authorizer.allows(acls, asker, operation, kind, name);
            if let Some(denials) = asker.denials.filter(|_| !is_allowed) {
                denials.note(operation, kind, name);
            }
            is_allowed
        })
    }

    /// Whether a topic may be named in one of Sordini's tagged fields. An API's row has only the
    /// ACLs of Kafka's own fields, so it is not consulted.
    pub(crate) fn may_name_topic(&self, name: &str) -> bool {
        self.may_name(Kind::Topic, name)
    }

    /// The same for any resource.
    pub(crate) fn may_name(&self, kind: Kind, name: &str) -> bool {
        self.0.is_none_or(|Checked { authorizer, acls, asker }| {
            authorizer.allows(acls, asker, Operation::Describe, kind, name)
        })
    }

    /// As `may`, for an operation that lets the asker act as `owner`. If that is a super user,
    /// `allow.everyone.if.no.acl.found` does not apply, since it would void every ACL.
    pub(crate) fn may_for(
        &self,
        owner: &Principal,
        operation: Operation,
        kind: Kind,
        name: &str,
    ) -> bool {
        self.may(operation, kind, name)
            && self.0.is_none_or(|Checked { authorizer, acls, asker }| {
                let is_allowed = !authorizer.super_users.contains(owner)
                    || authorizer.decision(acls, asker, operation, kind, name) == Some(true);
                if let Some(denials) = asker.denials.filter(|_| !is_allowed) {
                    denials.note(operation, kind, name);
                }
                is_allowed
            })
    }

    /// Whether there is an authorizer, and the asker is one of its super users.
    pub(crate) fn is_super_user(&self) -> bool {
        self.0.is_some_and(|all| all.authorizer.super_user(all.asker).is_some())
    }

    /// For an operation on the cluster that would weaken the audit topic, which no ACL permits.
    pub(crate) fn may_alter_audit_topic(&self) -> bool {
        let is_allowed = !self.are_checked() || self.is_super_user();
        if let Some(denials) = self.0.and_then(|all| all.asker.denials).filter(|_| !is_allowed) {
            denials.note(Operation::Alter, Kind::Topic, crate::audit::TOPIC);
        }
        is_allowed
    }

    /// The same as [`Self::may`] with the cluster.
    pub fn may_cluster(&self, operation: Operation) -> bool {
        self.may(operation, Kind::Cluster, CLUSTER)
    }

    /// Whether the asker may do something with some thing of a kind.
    pub fn may_some(&self, operation: Operation, kind: Kind) -> bool {
        self.0.is_none_or(|Checked { authorizer, acls, asker }| {
            asker.asks_for(operation, kind) && authorizer.allows_some(acls, asker, operation, kind)
        })
    }

    /// Everything that the asker may do with a thing, as bits (KIP-430).
    pub fn operations(&self, kind: Kind, name: &str) -> i32 {
        let may = |operation: &&Operation| {
            self.0.is_none_or(|Checked { authorizer, acls, asker }| {
                authorizer.allows(acls, asker, **operation, kind, name)
            })
        };
        kind.operations().iter().filter(may).fold(0, |bits, operation| bits | 1 << *operation as i8)
    }

    /// The same with the cluster; nothing for those who may not see it.
    pub fn cluster_operations(&self) -> i32 {
        match self.quiet().may_cluster(Operation::Describe) {
            true => self.operations(Kind::Cluster, CLUSTER),
            false => 0,
        }
    }
}
