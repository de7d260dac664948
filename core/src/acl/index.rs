//! ACLs by resource, for copying them. The authorizer's own index is by principal.

use super::patterns::Patterns;
use super::{ANY, Acl, Pattern};

/// ACLs, found by the resources that they apply to.
#[derive(Debug, Default)]
pub(crate) struct ByResource<'a>(Patterns<Vec<&'a Acl>>);

impl<'a> ByResource<'a> {
    pub fn of(acls: impl IntoIterator<Item = &'a Acl>) -> ByResource<'a> {
        let mut index = ByResource::default();
        acls.into_iter().for_each(|acl| index.0.entry(&acl.pattern).push(acl));
        index
    }

    /// The entries of each pattern that covers all resources of `pattern`.
    pub fn groups<'s>(&'s self, pattern: &'s Pattern) -> impl Iterator<Item = &'s Vec<&'a Acl>> {
        let (kind, name) = (pattern.kind, pattern.name.as_str());
        let literal = self.0.exact(kind, name).filter(|_| pattern.prefix().is_none());
        let prefixes = self.0.prefixes(kind, pattern.prefix().unwrap_or(name));
        literal.into_iter().chain(self.0.exact(kind, ANY)).chain(prefixes)
    }

    /// The entries that apply to all resources of `pattern`.
    pub fn covering<'s>(&'s self, pattern: &'s Pattern) -> impl Iterator<Item = &'a Acl> {
        self.groups(pattern).flatten().copied()
    }
}
