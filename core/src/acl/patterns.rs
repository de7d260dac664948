//! Something for each pattern of names, found by the names that it covers.

use super::{ANY, Kind, Pattern};
use sordini_btree::BTreeMap;
use std::ops::Bound;

/// Values by pattern; a pattern without one is absent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Patterns<T> {
    /// By kind and whether the names are prefixes.
    names: BTreeMap<(Kind, bool), BTreeMap<String, T>>,
}

impl<T> Default for Patterns<T> {
    fn default() -> Patterns<T> {
        Patterns { names: BTreeMap::new() }
    }
}

impl<T> Patterns<T> {
    pub fn get(&self, pattern: &Pattern) -> Option<&T> {
        self.names.get(&(pattern.kind, pattern.is_prefix))?.get(&pattern.name)
    }

    pub fn get_mut(&mut self, pattern: &Pattern) -> Option<&mut T> {
        self.names.get_mut(&(pattern.kind, pattern.is_prefix))?.get_mut(&pattern.name)
    }

    pub fn entry(&mut self, pattern: &Pattern) -> &mut T
    where
        T: Default,
    {
        let names = self.names.entry((pattern.kind, pattern.is_prefix)).or_default();
        names.entry(pattern.name.clone()).or_default()
    }

    pub fn remove(&mut self, pattern: &Pattern) {
        let key = (pattern.kind, pattern.is_prefix);
        let Some(names) = self.names.get_mut(&key) else { return };
        names.remove(&pattern.name);
        if names.is_empty() {
            self.names.remove(&key);
        }
    }

    pub fn is_empty(&self) -> bool {
        self.names.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = (Pattern, &T)> {
        self.names.iter().flat_map(|((kind, is_prefix), names)| {
            let pattern =
                |name: &String| Pattern { kind: *kind, is_prefix: *is_prefix, name: name.clone() };
            names.iter().map(move |(name, value)| (pattern(name), value))
        })
    }

    /// The value for exactly this name.
    pub fn exact(&self, kind: Kind, name: &str) -> Option<&T> {
        self.names.get(&(kind, false))?.get(name)
    }

    /// The values of all patterns that cover a name.
    pub fn covering<'a>(&'a self, kind: Kind, name: &'a str) -> impl Iterator<Item = &'a T> {
        let any = if name == ANY { None } else { self.exact(kind, ANY) };
        self.exact(kind, name).into_iter().chain(any).chain(self.prefixes(kind, name))
    }

    /// The values of all prefixes of a name, the longest first. Each step finds one, or learns how
    /// long those that are left can be at most.
    pub fn prefixes<'a>(&'a self, kind: Kind, name: &'a str) -> impl Iterator<Item = &'a T> {
        let prefixes = self.names.get(&(kind, true));
        let mut last = Some(Bound::Included(name));
        std::iter::from_fn(move || {
            loop {
                let below = (Bound::Unbounded, last?);
                let (found, value) = prefixes?.range::<str, _>(below).next_back()?;
                let same = name.bytes().zip(found.bytes()).take_while(|(a, b)| a == b).count();
                if same == found.len() {
                    last = Some(Bound::Excluded(found));
                    return Some(value);
                }
                last = Some(Bound::Included(&name[..name.floor_char_boundary(same)]));
            }
        })
    }
}
