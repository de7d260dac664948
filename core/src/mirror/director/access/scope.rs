//! The resources of this cluster to which a source's ACLs may apply.

use crate::acl::{Kind, Pattern};
use crate::base::mirror::{Fence, Phase};
use crate::metadata::Metadata;
use crate::mirror::director::selector::Selector;
use sordini_btree::BTreeSet;
use std::ops::Bound;

/// No topic name has these characters, so only a wildcard matches them.
const ANY_SUFFIX: &str = "~~~~~~~~";

/// Topic names.
#[derive(Debug, Default)]
pub(super) struct Topics(pub BTreeSet<String>);

impl Topics {
    pub fn matching<'a>(&'a self, pattern: &'a Pattern) -> impl Iterator<Item = &'a String> {
        let from = Bound::Included(pattern.prefix().unwrap_or(&pattern.name));
        let names = self.0.range::<str, _>((from, Bound::Unbounded));
        names.take_while(|name| pattern.covers(Kind::Topic, name))
    }

    pub fn overlaps(&self, pattern: &Pattern) -> bool {
        self.matching(pattern).next().is_some()
    }
}

/// This cluster's topics, from the view of one mirror.
#[derive(Default)]
pub(super) struct Scope {
    /// Its copies, including those that it is about to create.
    pub copies: Topics,
    /// Its topics that were cut over.
    pub stopped: Topics,
    /// All other topics, except for the broker's.
    pub foreign: Topics,
    /// Its topics whose fence may include an allow entry.
    pub opened: BTreeSet<String>,
    /// Its topics that it has fenced itself.
    pub fenced: BTreeSet<String>,
    /// Its patterns, and those of them that end in `.*`.
    selectors: [Option<Selector>; 2],
}

impl Scope {
    pub fn new(patterns: &[String]) -> Scope {
        let open_ended = patterns.iter().filter(|one| one.trim_end_matches(')').ends_with(".*"));
        let selectors = [patterns, &Vec::from_iter(open_ended.cloned())]
            .map(|patterns| Selector::new(patterns).ok().filter(|_| !patterns.is_empty()));
        Scope { selectors, ..Scope::default() }
    }

    pub fn add_topics(&mut self, metadata: &Metadata, mirror: &str, new: &[String]) {
        for topic in metadata.topics().filter(|topic| !topic.name.starts_with("__")) {
            let name = topic.name.to_string();
            let entry = metadata.mirrors().topics.get(&topic.id).filter(|one| one.is_of(mirror));
            let fence = entry.map_or(Fence::None, |entry| entry.fence);
            self.opened.extend((fence == Fence::FirstAcl).then(|| name.clone()));
            self.fenced.extend(fence.is_own().then(|| name.clone()));
            match entry.map(|entry| entry.phase) {
                Some(Phase::Stopped) => self.stopped.0.insert(name),
                Some(_) => self.copies.0.insert(name),
                None => self.foreign.0.insert(name),
            };
        }
        self.copies.0.extend(new.iter().filter(|name| metadata.topic(name).is_none()).cloned());
    }

    /// Whether a right on this resource reaches a foreign topic. One on the cluster can create
    /// ACLs, and one on a user or token can act as somebody else.
    pub fn reaches_foreign(&self, pattern: &Pattern) -> bool {
        match pattern.kind {
            Kind::Topic => self.foreign.overlaps(pattern),
            Kind::Group | Kind::TransactionalId => false,
            Kind::Cluster | Kind::User | Kind::DelegationToken => !self.foreign.0.is_empty(),
        }
    }

    /// Whether all resources of a pattern are known to be the mirror's, future ones too.
    pub fn contains(&mut self, pattern: &Pattern) -> bool {
        if self.reaches_foreign(pattern) {
            return false;
        }
        let matches = |selector: &mut Option<Selector>, name: &str| {
            selector.as_mut().is_some_and(|selector| selector.matches(name) == Ok(true))
        };
        let [all, open_ended] = &mut self.selectors;
        match pattern.prefix() {
            _ if pattern.kind != Kind::Topic => true,
            Some(prefix) => {
                matches(open_ended, prefix) && matches(open_ended, &[prefix, ANY_SUFFIX].concat())
            }
            None => {
                self.copies.overlaps(pattern)
                    || self.stopped.overlaps(pattern)
                    || matches(all, &pattern.name)
            }
        }
    }
}
