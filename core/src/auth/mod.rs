//! Who somebody is: the principal of a connection.
//!
//! A session has one, and every request is served in its name, on whatever node.

pub mod accounts;
pub mod confidence;
pub mod delegation;
pub mod entry;
mod groups;
pub mod jaas;
pub mod java_regex;
pub mod mapping;
pub mod mechanism;
pub mod renewal;
pub mod scram;
pub mod token;

pub use groups::Groups;
use sordini_wire::primitive::Str;
use std::fmt;

/// Whoever asks, as rights and quotas name him: Kafka's `User:alice`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Principal {
    /// What kind of name it is. Everybody whom this broker knows is a `User`.
    pub kind: Str,
    /// The name, without a limit on what characters it has.
    pub name: Str,
}

impl Principal {
    /// The kind of all who authenticate themselves.
    pub const USER: Str = Str::of("User");

    /// The kind of the [`Groups`] of a user.
    pub const GROUP: Str = Str::of("Group");

    /// This very program, whose page and `--topic` ask in its own process. It may do everything;
    /// who may see the page is decided where that listens.
    pub const PROGRAM: Principal = Principal { kind: Str::of("Program"), name: Str::of("sordini") };

    /// The user of this name.
    pub fn user(name: impl Into<Str>) -> Principal {
        Principal { kind: Principal::USER, name: name.into() }
    }

    /// Reads `kind:name`; the name may have further colons. None if either is missing.
    pub fn parse(text: &str) -> Option<Principal> {
        let (kind, name) = text.split_once(':')?;
        let whole = !kind.is_empty() && !name.is_empty();
        whole.then(|| Principal { kind: kind.into(), name: name.into() })
    }
}

/// Whoever has not said who he is.
impl Default for Principal {
    fn default() -> Principal {
        Principal { kind: Principal::USER, name: Str::of("ANONYMOUS") }
    }
}

/// `kind:name`.
impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.kind, self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_principal_is_written_as_kafka_writes_it() {
        assert_eq!(Principal::default().to_string(), "User:ANONYMOUS");
        let subject = "User:CN=a:b,O=c";
        let read = Principal::parse(subject).expect("kind and name");
        assert_eq!((&*read.name, read.to_string()), ("CN=a:b,O=c", subject.to_owned()));
        assert_eq!(read, Principal::user("CN=a:b,O=c"));
        for text in ["", "alice", ":alice", "User:"] {
            assert_eq!(Principal::parse(text), None, "{text}");
        }
    }
}
