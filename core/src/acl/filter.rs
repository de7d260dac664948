//! Which entries a request means.

use super::{ANY, Acl};

/// In a number of a filter: whatever there is.
const WHATEVER: i8 = 1;
/// Patterns: those that cover the name.
const COVERING: i8 = 2;
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const DENY: i8 = 2;
const ALLOW: i8 = 3;

/// Kafka's number for the kind of a pattern.
pub fn pattern_code(is_prefix: bool) -> i8 {
    if is_prefix { PREFIXED } else { LITERAL }
}

/// Whether a pattern with this number is a prefix; none if an entry cannot have it.
pub fn is_prefix(code: i8) -> Option<bool> {
    [LITERAL, PREFIXED].contains(&code).then_some(code == PREFIXED)
}

/// Kafka's number for whether something is allowed.
pub fn permission_code(allows: bool) -> i8 {
    if allows { ALLOW } else { DENY }
}

/// Whether this number allows; none if an entry cannot have it.
pub fn allows(code: i8) -> Option<bool> {
    [DENY, ALLOW].contains(&code).then_some(code == ALLOW)
}

/// What entries must have, in Kafka's numbers. A number that nothing has matches nothing.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs)] // named as in the messages
pub struct Filter<'a> {
    pub kind: i8,
    pub name: Option<&'a str>,
    pub pattern: i8,
    pub principal: Option<&'a str>,
    pub host: Option<&'a str>,
    pub operation: i8,
    pub permission: i8,
}

impl Filter<'_> {
    /// Whether it says in all its numbers what it wants.
    pub fn is_complete(&self) -> bool {
        ![self.kind, self.pattern, self.operation, self.permission].contains(&0)
    }

    /// The resource name that every matching ACL has, if there is one.
    pub fn exact_name(&self) -> Option<&str> {
        self.name.filter(|_| self.pattern != COVERING)
    }

    /// Whether an entry has all of it.
    pub fn matches(&self, acl: &Acl) -> bool {
        let (pattern, grant) = (&acl.pattern, &acl.grant);
        let number = |wanted: i8, has: i8| wanted == WHATEVER || wanted == has;
        let text = |wanted: Option<&str>, has: &str| wanted.is_none_or(|wanted| wanted == has);
        let named = match self.name {
            Some(name) if self.pattern == COVERING && pattern.is_prefix => {
                name.starts_with(&pattern.name)
            }
            Some(_) if self.pattern == COVERING && pattern.name == ANY => true,
            name => text(name, &pattern.name),
        };
        let is_kind =
            self.pattern == COVERING || number(self.pattern, pattern_code(pattern.is_prefix));
        named
            && is_kind
            && number(self.kind, pattern.kind as i8)
            && number(self.operation, grant.operation as i8)
            && number(self.permission, permission_code(grant.allows))
            && text(self.host, &grant.host)
            && self.principal.is_none_or(|wanted| wanted == acl.principal.to_string())
    }
}
