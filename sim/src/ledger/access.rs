//! ACLs, passwords and quotas: what may be set, and what follows from it for a user.
//!
//! Each is a setting of [`ACCESS`] in [`super::configs`], so a response is judged against every
//! value that it may have had. The rules are those of Kafka's `StandardAuthorizer`, written here a
//! second time.

use super::{Ledger, TopicNo};
use crate::failure::Failure;

/// The pseudo-topic that these settings belong to.
pub const ACCESS: TopicNo = TopicNo(u16::MAX);

/// The user with a SCRAM password and a quota.
pub const ALICE: &str = "alice";
/// The user with a PLAIN password.
pub const BOB: &str = "bob";
/// The user with OAuth tokens, which differ in their groups.
pub const CAROL: &str = "carol";
/// The key set that verifies them.
pub const KEY_SET: &str = r#"{"keys": [
    {"kty": "OKP", "crv": "Ed25519", "x": "lE6MjNof9IUPG9GNNy4TmV5loTk1jTacxMfbu6Bm3DI"}
]}"#;

/// The setting for Alice's password. Each password has its own iteration count, which names it.
pub const PASSWORD: &str = "SCRAM-SHA-256 iterations of alice";
/// Its values.
pub const PASSWORDS: &[&str] = &["4096", "4097", "4098"];
/// The setting for her quota.
pub const QUOTA: &str = "producer_byte_rate of alice";
/// Its only value.
pub const QUOTA_RATE: &str = "100";
/// The value of an ACL that exists.
pub const EXISTS: &str = "exists";

/// The resources that users try. None exists, so an allowed request changes nothing.
pub const NAMES: &[&str] = &["acl-a", "acl-ab", "acl-b"];

/// Every ACL: permission, user, host, operation, resource type, pattern type, name.
pub const ACLS: &[&str] = &[
    "allow alice * read topic literal acl-a",
    "allow alice * write topic prefixed acl-",
    "allow alice * all topic literal *",
    "allow * * describe topic prefixed acl-a",
    "allow bob * alter-configs topic prefixed acl-a",
    "allow bob 127.0.0.1 read topic prefixed acl-",
    "allow bob 127.0.0.2 write topic prefixed acl-",
    "deny alice * write topic literal acl-ab",
    "deny alice * read topic prefixed acl-a",
    "deny * * all topic literal acl-b",
    "allow bob * read group prefixed acl-",
    "allow * * read group literal acl-a",
    "allow alice * describe group literal *",
    "deny bob * read group literal acl-ab",
    "deny alice 127.0.0.1 describe group prefixed acl-a",
    "allow bob * write transactional-id prefixed acl-a",
    "allow alice * all transactional-id literal *",
    "deny * * write transactional-id literal acl-ab",
    "allow bob * describe cluster literal kafka-cluster",
    "allow alice * alter cluster literal kafka-cluster",
    "deny bob * all cluster literal kafka-cluster",
    "allow bob 127.0.0.0/8 all topic prefixed acl-",
    "allow * 127.0.0.2/31 all group literal *",
    "allow * ::/0 all topic literal *",
    "allow bob localhost all transactional-id literal *",
    "deny * 127.0.0.9/28 all topic literal acl-a",
    "deny alice ::ffff:127.0.0.0/104 all transactional-id prefixed acl-a",
    "deny bob 0:0:0:0:0:FFFF:7f00:1 all group literal acl-a",
    "deny * 128.0.0.0/1 all topic prefixed acl-",
    "deny alice localhost all topic literal *",
    "allow alice 127.0.0.1/33 all group literal *",
    "allow carol * alter-configs topic prefixed acl-a",
    "allow Group:ops * all topic prefixed acl-",
    "allow Group:ops 127.0.0.1 read group literal *",
    "allow Group:interns * alter-configs topic literal *",
    "deny Group:interns * all topic literal acl-ab",
    "deny Group:ops * alter-configs topic literal acl-a",
];

/// The hosts in [`ACLS`] that include the simulated clients' address.
const OWN_HOSTS: &[&str] = &[
    "*",
    "127.0.0.1",
    "127.0.0.0/8",
    "127.0.0.9/28",
    "::ffff:127.0.0.0/104",
    "0:0:0:0:0:FFFF:7f00:1",
];

/// An entry of [`ACLS`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // the columns of that table
pub struct Acl {
    pub allows: bool,
    pub user: &'static str,
    pub host: &'static str,
    pub operation: &'static str,
    pub kind: &'static str,
    pub is_prefix: bool,
    pub name: &'static str,
}

impl Acl {
    /// Parses an entry.
    pub fn of(line: &'static str) -> Acl {
        let mut words = line.split(' ');
        let [permission, user, host, operation, kind, pattern, name] =
            [(); 7].map(|()| words.next().expect("seven columns"));
        let (allows, is_prefix) = (permission == "allow", pattern == "prefixed");
        Acl { allows, user, host, operation, kind, is_prefix, name }
    }

    /// Whether its principal is a group.
    pub fn is_of_group(&self) -> bool {
        self.user.starts_with("Group:")
    }

    /// Whether every broker must refuse it: a malformed subnet, or a deny entry for a host name.
    pub fn is_invalid(&self) -> bool {
        self.host.ends_with("/33") || self.host == "localhost" && !self.allows
    }

    /// Whether it decides about a request from the simulated clients' address.
    fn matches(&self, user: &str, (operation, kind): (&str, &str), name: &str) -> bool {
        let is_implied = match operation {
            "describe" => ["read", "write", "delete", "alter"].contains(&self.operation),
            "describe-configs" => self.operation == "alter-configs",
            _ => false,
        };
        let covers = match self.is_prefix {
            true => name.starts_with(self.name),
            false => [name, "*"].contains(&self.name),
        };
        [user, "*"].contains(&self.user)
            && OWN_HOSTS.contains(&self.host)
            && ([operation, "all"].contains(&self.operation) || self.allows && is_implied)
            && self.kind == kind
            && covers
    }
}

impl Ledger {
    /// Whether a setting may have been present, and whether absent, between two moments.
    pub fn presence(&self, key: &'static str, (from, until): (i64, i64)) -> (bool, bool) {
        let values = || self.configs.within((ACCESS, key), from, until);
        (values().any(|value| value.is_some()), values().any(|value| value.is_none()))
    }

    /// Whether a request is authorized; `None` if that may have changed between the two moments.
    pub fn is_authorized(
        &self,
        user: &str,
        action: (&str, &str),
        name: &str,
        within: (i64, i64),
    ) -> Option<bool> {
        self.is_member_authorized((user, &[]), action, name, within)
    }

    /// The same for a user with groups.
    pub fn is_member_authorized(
        &self,
        (user, groups): (&str, &[&str]),
        action: (&str, &str),
        name: &str,
        within: (i64, i64),
    ) -> Option<bool> {
        let applies = |acl: Acl| {
            acl.matches(user, action, name) || groups.iter().any(|g| acl.matches(g, action, name))
        };
        let (mut may_allow, mut must_allow, mut may_deny) = (false, false, false);
        for line in ACLS.iter().filter(|line| applies(Acl::of(line))) {
            let (may_exist, may_lack) = self.presence(line, within);
            match Acl::of(line).allows {
                true => (may_allow, must_allow) = (may_allow | may_exist, must_allow | !may_lack),
                false if may_lack => may_deny |= may_exist,
                false => return Some(false),
            }
        }
        (!may_allow).then_some(false).or((must_allow && !may_deny).then_some(true))
    }

    /// A broker has described a setting. It must have had that value since the request was sent.
    pub fn shown(
        &self,
        setting @ (_, key): (TopicNo, &'static str),
        shown: Option<&str>,
        (from, until): (i64, i64),
    ) -> Result<(), Failure> {
        let possible: Vec<_> = self.configs.within(setting, from, until).collect();
        if possible.contains(&shown) {
            return Ok(());
        }
        let what = format!("`{key}` is shown as {shown:?}; expected one of {possible:?}");
        Err(Failure::new("metadata_linearizable", what))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_denial_wins_and_an_unanswered_change_leaves_the_verdict_open() {
        let mut ledger = Ledger::default();
        let may = |ledger: &Ledger, operation, name| {
            ledger.is_authorized(ALICE, (operation, "topic"), name, (9, 9))
        };
        assert_eq!(may(&ledger, "write", "acl-ab"), Some(false));
        let [allow, deny] = [ACLS[1], ACLS[7]].map(|line| (ACCESS, line));
        let change = ledger.configs.ask(allow, Some(EXISTS), 1);
        ledger.configs.made(allow, change, 2);
        assert_eq!(may(&ledger, "write", "acl-ab"), Some(true));
        let change = ledger.configs.ask(deny, Some(EXISTS), 3);
        assert_eq!(may(&ledger, "write", "acl-ab"), None);
        ledger.configs.made(deny, change, 4);
        assert_eq!(may(&ledger, "write", "acl-ab"), Some(false));
        assert_eq!(may(&ledger, "describe", "acl-ab"), Some(true), "only an allow implies it");
        assert_eq!(may(&ledger, "write", "acl-a"), Some(true));
    }
}
