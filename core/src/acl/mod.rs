//! Who may do what: Kafka's access control lists.
//!
//! [`Acls`] are part of the metadata. They are ordered by whom an entry speaks of, then by what, so
//! that a question is a few lookups in ordered maps, however many entries there are. What follows
//! from the entries is decided in [`authorizer`], and each API says in its row of
//! [`crate::api::TABLE`] what it asks for.

pub mod authorizer;
pub mod filter;
mod flaw;
mod host;
pub(crate) mod index;
mod patterns;
pub mod rights;

#[cfg(test)]
mod tests;

use crate::auth::Principal;
use crate::metadata::FeatureLevel;
pub use authorizer::{Asker, Authorizer, Reason};
pub use flaw::Flaw;
use host::Host;
use patterns::Patterns;
pub use rights::{Asks, Denials, Rights};
use sordini_btree::BTreeMap;
use sordini_wire::primitive::Str;
use std::fmt;
use std::net::IpAddr;

macro_rules! numbered {
    ($(#[$meta:meta])* $Name:ident {
        $($(#[$doc:meta])* $variant:ident = $code:literal $word:literal,)*
    }) => {
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum $Name { $($(#[$doc])* $variant = $code,)* }

        impl $Name {
            /// All of them.
            pub const ALL: &[$Name] = &[$($Name::$variant),*];

            /// The one with this number in Kafka's messages.
            pub fn from_code(code: i8) -> Option<$Name> {
                $Name::ALL.iter().copied().find(|known| *known as i8 == code)
            }

            /// As people write it.
            pub fn word(self) -> &'static str {
                match self { $($Name::$variant => $word,)* }
            }
        }
    };
}

numbered! {
    /// What can be done, with Kafka's numbers.
    Operation {
        /// Everything.
        Every = 2 "all",
        /// Fetch records, take part in a group.
        Read = 3 "read",
        /// Append records.
        Write = 4 "write",
        /// Make it.
        Create = 5 "create",
        /// Delete it, or records of it.
        Delete = 6 "delete",
        /// Change what it is.
        Alter = 7 "alter",
        /// See that it is there.
        Describe = 8 "describe",
        /// What brokers ask of each other.
        ClusterAction = 9 "cluster-action",
        /// See its settings.
        DescribeConfigs = 10 "describe-configs",
        /// Change its settings.
        AlterConfigs = 11 "alter-configs",
        /// Append records as an idempotent producer.
        IdempotentWrite = 12 "idempotent-write",
        /// Make delegation tokens for somebody.
        CreateTokens = 13 "create-tokens",
        /// See the delegation tokens of somebody.
        DescribeTokens = 14 "describe-tokens",
        /// Leave transactions open for another system to decide (KIP-939).
        TwoPhaseCommit = 15 "two-phase-commit",
    }
}

numbered! {
    /// What things can be done with, with Kafka's numbers.
    Kind {
        /// A topic, by its name.
        Topic = 2 "topic",
        /// A group, by its id.
        Group = 3 "group",
        /// The cluster. It has one name, [`CLUSTER`].
        Cluster = 4 "cluster",
        /// A producer's transactional id.
        TransactionalId = 5 "transactional-id",
        /// A delegation token.
        DelegationToken = 6 "delegation-token",
        /// A user, by the text of his principal.
        User = 7 "user",
    }
}

/// The name of the cluster as a resource.
pub const CLUSTER: &str = "kafka-cluster";
/// Stands for every name, and for every address.
pub const ANY: &str = "*";
/// An entry for this principal speaks of everybody.
pub static EVERYBODY: Principal = Principal { kind: Principal::USER, name: Str::of(ANY) };

impl Kind {
    /// What can be done with such a thing: what its `authorized_operations` tell of.
    pub fn operations(self) -> &'static [Operation] {
        use Operation::*;
        match self {
            Kind::Topic => {
                &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs]
            }
            Kind::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
            Kind::Cluster => &[
                Create,
                Alter,
                Describe,
                ClusterAction,
                DescribeConfigs,
                AlterConfigs,
                IdempotentWrite,
            ],
            Kind::TransactionalId => &[Write, Describe, TwoPhaseCommit],
            Kind::DelegationToken => &[Describe],
            Kind::User => &[CreateTokens, DescribeTokens],
        }
    }
}

/// What an entry speaks of.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Pattern {
    /// What kind of thing.
    pub kind: Kind,
    /// Whether the name is only how names begin.
    pub is_prefix: bool,
    /// The name; [`ANY`] is every name, unless it is a prefix.
    pub name: String,
}

/// What an entry says of its pattern.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Grant {
    /// From which address or subnet; [`ANY`] is every one.
    pub host: String,
    /// What may or may not be done.
    pub operation: Operation,
    /// Whether it may be.
    pub allows: bool,
}

/// An entry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Acl {
    /// Of whom it speaks.
    pub principal: Principal,
    /// Of what.
    pub pattern: Pattern,
    /// What it says.
    pub grant: Grant,
}

impl Pattern {
    /// The literal pattern of a topic.
    pub fn topic(name: &str) -> Pattern {
        Pattern { kind: Kind::Topic, is_prefix: false, name: name.into() }
    }

    /// The prefix of all its names, which is empty for the wildcard; `None` if it has only one.
    pub fn prefix(&self) -> Option<&str> {
        if self.is_prefix { Some(&self.name) } else { (self.name == ANY).then_some("") }
    }

    /// Whether it applies to a resource.
    pub fn covers(&self, kind: Kind, name: &str) -> bool {
        self.kind == kind && self.prefix().map_or(self.name == name, |one| name.starts_with(one))
    }
}

impl Acl {
    /// The same entry for another resource.
    pub fn on(&self, pattern: Pattern) -> Acl {
        Acl { principal: self.principal.clone(), pattern, grant: self.grant.clone() }
    }

    /// Its topic, if it denies Write to everyone, as a mirror's fence does.
    pub fn fenced_topic(&self) -> Option<&str> {
        self.topic_for_everyone(Operation::Write, false)
    }

    /// Its topic, if it allows everything to everyone, as the second entry of a fence does.
    pub fn opened_topic(&self) -> Option<&str> {
        self.topic_for_everyone(Operation::Every, true)
    }

    fn topic_for_everyone(&self, operation: Operation, allows: bool) -> Option<&str> {
        let Acl { principal, pattern, grant } = self;
        let is_it = (pattern.kind, pattern.is_prefix) == (Kind::Topic, false)
            && (grant.operation, grant.allows, grant.host.as_str()) == (operation, allows, ANY)
            && *principal == EVERYBODY;
        is_it.then_some(&pattern.name)
    }
}

/// For example, `deny User:app read on topic "orders" from 10.0.0.0/8`.
impl fmt::Display for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Acl { principal, pattern, grant } = self;
        let verb = if grant.allows { "allow" } else { "deny" };
        let prefix = if pattern.is_prefix { " prefix" } else { "" };
        let (operation, kind) = (grant.operation.word(), pattern.kind.word());
        write!(f, "{verb} {principal} {operation} on {kind}{prefix} {:?}", pattern.name)?;
        if grant.host == ANY { Ok(()) } else { write!(f, " from {}", grant.host) }
    }
}

/// The grants of one principal and pattern, each with its parsed host.
type Grants = BTreeMap<Grant, Host>;

/// All entries, each once.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Acls {
    /// What is said of each principal; one of whom nothing is said is absent.
    of: BTreeMap<Principal, Patterns<Grants>>,
    /// How many entries speak of each pattern.
    about: Patterns<usize>,
    /// Earlier releases store subnets but ignore them, and all nodes must decide alike.
    has_subnets: bool,
}

impl Acls {
    /// Follows the cluster's feature level.
    pub fn set_level(&mut self, level: FeatureLevel) {
        self.has_subnets = level >= FeatureLevel::ACL_SUBNETS;
    }

    /// The grants that apply to a client. An unknown address escapes no deny entry.
    fn applying<'a>(
        &self,
        grants: &'a Grants,
        client: Option<IpAddr>,
    ) -> impl Iterator<Item = &'a Grant> {
        grants.iter().filter_map(move |(grant, host)| {
            host.matches(client, self.has_subnets).unwrap_or(!grant.allows).then_some(grant)
        })
    }

    /// Adds an entry; false if it is there.
    pub fn add(&mut self, acl: &Acl) -> bool {
        let patterns = match self.of.get_mut(&acl.principal) {
            Some(patterns) => patterns,
            None => self.of.entry(acl.principal.clone()).or_default(),
        };
        let host = Host::parse(&acl.grant.host);
        let is_new = patterns.entry(&acl.pattern).insert(acl.grant.clone(), host).is_none();
        if is_new {
            *self.about.entry(&acl.pattern) += 1;
        }
        is_new
    }

    /// Removes an entry; false if it is not there.
    pub fn remove(&mut self, acl: &Acl) -> bool {
        let Some(patterns) = self.of.get_mut(&acl.principal) else { return false };
        let Some(grants) = patterns.get_mut(&acl.pattern) else { return false };
        if grants.remove(&acl.grant).is_none() {
            return false;
        }
        if grants.is_empty() {
            patterns.remove(&acl.pattern);
            if patterns.is_empty() {
                self.of.remove(&acl.principal);
            }
        }
        let left = self.about.get_mut(&acl.pattern).expect("counted when it was added");
        *left -= 1;
        if *left == 0 {
            self.about.remove(&acl.pattern);
        }
        true
    }

    /// Whether an entry is there.
    pub fn contains(&self, acl: &Acl) -> bool {
        let grants = self.of.get(&acl.principal).and_then(|patterns| patterns.get(&acl.pattern));
        grants.is_some_and(|grants| grants.contains_key(&acl.grant))
    }

    /// All entries, in an order that only depends on what they say.
    pub fn iter(&self) -> impl Iterator<Item = Acl> {
        self.of.iter().flat_map(|(principal, patterns)| {
            patterns.iter().flat_map(move |(pattern, grants)| {
                grants.keys().map(move |grant| Acl {
                    principal: principal.clone(),
                    pattern: pattern.clone(),
                    grant: grant.clone(),
                })
            })
        })
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.of.is_empty()
    }
}
