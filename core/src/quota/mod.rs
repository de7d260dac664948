//! How much somebody may ask of a broker: Kafka's quotas (KIP-13, KIP-124, KIP-546, KIP-599,
//! KIP-612).
//!
//! [`Quotas`] are part of the metadata. Of all that are set, the most special one counts for a
//! client, and everybody for whom the same default counts has an account of his own in [`Meters`].

pub mod answers;
pub mod meters;

pub use meters::{Meters, Purse};

use sordini_btree::BTreeMap;
use std::fmt;

macro_rules! limits {
    ($($(#[$doc:meta])* $name:ident = $code:literal $key:literal,)*) => {
        /// What a quota limits.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Limit { $($(#[$doc])* $name = $code,)* }

        impl Limit {
            /// All of them.
            pub const ALL: &[Limit] = &[$(Limit::$name),*];

            /// Its name in Kafka's messages.
            pub fn key(self) -> &'static str {
                match self { $(Limit::$name => $key,)* }
            }
        }
    };
}

limits! {
    /// Bytes of produce requests in a second.
    Produced = 1 "producer_byte_rate",
    /// Bytes of answers to fetches in a second.
    Fetched = 2 "consumer_byte_rate",
    /// Time that requests take, in percent of the time of one thread.
    Time = 3 "request_percentage",
    /// Partitions that are created and deleted in a second.
    Mutations = 4 "controller_mutation_rate",
    /// New connections from an address in a second.
    Connections = 5 "connection_creation_rate",
}

impl Limit {
    /// The one of this name.
    pub fn of_key(key: &str) -> Option<Limit> {
        Limit::ALL.iter().copied().find(|limit| limit.key() == key)
    }

    /// The one with this number in the metadata.
    pub fn of_code(code: u8) -> Option<Limit> {
        Limit::ALL.iter().copied().find(|limit| *limit as u8 == code)
    }

    /// Whether it counts whole things.
    pub fn is_whole(self) -> bool {
        matches!(self, Limit::Produced | Limit::Fetched | Limit::Connections)
    }
}

/// One name, or all that have no quota of their own.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Name {
    /// Everybody else.
    Default,
    /// This one.
    Is(String),
}

/// For whom a quota is: a user, a client id, both, or an address.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entity {
    /// The name of his principal.
    pub user: Option<Name>,
    /// What a client calls itself.
    pub client: Option<Name>,
    /// Where it comes from.
    pub ip: Option<Name>,
}

impl Entity {
    /// Kafka's words for its parts, each with its name.
    pub fn parts(&self) -> impl Iterator<Item = (&'static str, &Name)> {
        let all = [("user", &self.user), ("client-id", &self.client), ("ip", &self.ip)];
        all.into_iter().filter_map(|(kind, name)| Some((kind, name.as_ref()?)))
    }

    /// The part of this kind; none of a kind that there is not.
    pub fn part_mut(&mut self, kind: &str) -> Option<&mut Option<Name>> {
        match kind {
            "user" => Some(&mut self.user),
            "client-id" => Some(&mut self.client),
            "ip" => Some(&mut self.ip),
            _ => None,
        }
    }
}

/// How much. It is a number of Kafka's, which may have a fraction.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Amount(u64);

impl Amount {
    /// The number as bits, as it is stored.
    pub fn bits(self) -> u64 {
        self.0
    }

    /// Of such bits.
    pub fn of_bits(bits: u64) -> Amount {
        Amount(bits)
    }

    /// The number.
    pub fn number(self) -> f64 {
        f64::from_bits(self.0)
    }
}

impl From<f64> for Amount {
    fn from(number: f64) -> Amount {
        Amount(number.to_bits())
    }
}

impl fmt::Debug for Amount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.number().fmt(f)
    }
}

/// All that are set. An entity without any is absent.
pub type Quotas = BTreeMap<Entity, BTreeMap<Limit, Amount>>;

/// Who pays, and how much he has in a second.
#[derive(Clone, Debug, PartialEq)]
pub struct Account {
    /// What is limited.
    pub limit: Limit,
    /// Nobody else has this account.
    pub owner: Entity,
    /// What comes in each second.
    pub rate: f64,
}

/// Somebody whose requests are counted.
#[derive(Clone, Copy, Debug)]
pub struct Client<'a> {
    /// The name of his principal.
    pub user: &'a str,
    /// What his client calls itself.
    pub id: &'a str,
}

/// The account that counts for a client: the most special that is set, in Kafka's order.
pub fn account(quotas: &Quotas, limit: Limit, client: Client<'_>) -> Option<Account> {
    if quotas.is_empty() {
        return None;
    }
    let is = |name: &str| Some(Name::Is(name.to_owned()));
    let (user, id, other) = (is(client.user), is(client.id), Some(Name::Default));
    let order = [
        (&user, &id),
        (&user, &other),
        (&user, &None),
        (&other, &id),
        (&other, &other),
        (&other, &None),
        (&None, &id),
        (&None, &other),
    ];
    order.into_iter().find_map(|(of_user, of_client)| {
        let entity = Entity { user: of_user.clone(), client: of_client.clone(), ip: None };
        let rate = quotas.get(&entity)?.get(&limit)?.number();
        let owner = Entity {
            user: of_user.as_ref().and(user.clone()),
            client: of_client.as_ref().and(id.clone()),
            ip: None,
        };
        Some(Account { limit, owner, rate })
    })
}

/// The account of an address, which pays for new connections.
pub fn account_of_address(quotas: &Quotas, address: &str) -> Option<Account> {
    let owner = Entity { ip: Some(Name::Is(address.to_owned())), ..Entity::default() };
    let others = Entity { ip: Some(Name::Default), ..Entity::default() };
    let limit = Limit::Connections;
    let rate = [&owner, &others].into_iter().find_map(|of| quotas.get(of)?.get(&limit));
    let rate = rate?.number();
    Some(Account { limit, owner, rate })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_most_special_quota_counts_and_a_default_is_for_each_alone() {
        let is = |name: &str| Some(Name::Is(name.into()));
        let other = || Some(Name::Default);
        let mut quotas = Quotas::new();
        let alice = Client { user: "alice", id: "app" };
        assert_eq!(account(&quotas, Limit::Produced, alice), None);
        let order = [
            (None, other()),
            (None, is("app")),
            (other(), None),
            (other(), other()),
            (other(), is("app")),
            (is("alice"), None),
            (is("alice"), other()),
            (is("alice"), is("app")),
        ];
        for (rate, (user, client)) in (1..).zip(order) {
            let rate = f64::from(rate);
            let owner = Entity {
                user: user.as_ref().and(is("alice")),
                client: client.as_ref().and(is("app")),
                ip: None,
            };
            let set = BTreeMap::from([(Limit::Produced, Amount::from(rate))]);
            quotas.insert(Entity { user, client, ip: None }, set);
            let found = account(&quotas, Limit::Produced, alice).unwrap();
            assert_eq!(found, Account { limit: Limit::Produced, owner, rate });
            assert_eq!(account(&quotas, Limit::Fetched, alice), None);
        }
        assert_eq!(account_of_address(&quotas, "::1"), None);
    }
}
