//! What other programs keep on the disk: foreign files, and hard links to the broker's files.
//!
//! The platter watches over both, and remembers the first that an operation destroyed.

use super::Platter;
use super::names::NodeId;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::disk::{DiskError, is_shared};
use std::sync::Arc;

/// What is not the broker's.
#[derive(Clone, Debug, Default)]
pub(super) struct Outside {
    /// Foreign files and directories, with the paths that they were created at. They have no bytes.
    foreign: BTreeMap<NodeId, String>,
    /// Files that have a second name, with their path and bytes when they got it.
    links: BTreeMap<NodeId, (String, Arc<[u8]>)>,
    /// The linked files whose copy has lacked space.
    uncopied: BTreeSet<NodeId>,
    /// Whether the copy of a linked file has taken space.
    has_copied: bool,
    destroyed: Option<String>,
}

impl Platter {
    /// Durably creates a foreign file or directory. False if it exists, or its parent does not.
    pub fn put_foreign(&mut self, path: &str, is_dir: bool) -> bool {
        let node = self.new_node();
        let is_new = self.names.find(path).is_none() && self.names.link_durably(path, node, is_dir);
        self.outside.foreign.extend(is_new.then(|| (node, path.to_owned())));
        is_new
    }

    /// Gives a file a second name outside the data directory. False if there is no such file.
    pub fn hard_link(&mut self, path: &str) -> bool {
        let (Some(node), Some(bytes)) = (self.names.find(path), self.content(path)) else {
            return false;
        };
        self.outside.links.insert(node, (path.to_owned(), bytes.into()));
        true
    }

    /// Whether the copy of a hard-linked file has taken space, or has lacked it.
    pub fn has_copied_links(&self) -> bool {
        self.outside.has_copied || !self.outside.uncopied.is_empty()
    }

    /// Removes the second names of the files that could not be copied. False if there are none.
    pub fn remove_blocking_links(&mut self) -> bool {
        let Outside { uncopied, links, .. } = &mut self.outside;
        uncopied.iter().filter_map(|node| links.remove(node)).count() > 0
    }

    /// The first foreign file that was removed, or hard link that lost bytes.
    pub fn destroyed(&self) -> Option<&str> {
        self.outside.destroyed.as_deref()
    }

    /// Whether a file has a second name.
    pub(super) fn is_linked(&self, node: NodeId) -> bool {
        self.outside.links.contains_key(&node)
    }

    /// Before a file is truncated or overwritten: if it is shared, a copy of `len` bytes takes over
    /// the broker's name. The copy keeps the node's number.
    pub(super) fn detach(&mut self, node: NodeId, len: u64) -> Result<(), DiskError> {
        if is_shared(1 + u64::from(self.is_linked(node))) {
            self.room_for(len).inspect_err(|_| _ = self.outside.uncopied.insert(node))?;
            self.outside.links.remove(&node);
            self.outside.has_copied = true;
        }
        Ok(())
    }

    /// After a file was truncated or overwritten: its other name must have all its bytes.
    pub(super) fn check_link(&mut self, node: NodeId) {
        if let Some((path, bytes)) = self.outside.links.get(&node)
            && *self.files[&node].read(0, bytes.len() as u64) != **bytes
        {
            let what = format!("a hard link to {path} has lost some of its {} bytes", bytes.len());
            self.outside.destroyed.get_or_insert(what);
        }
    }

    /// After names were removed or replaced: every foreign entry must still have a path.
    pub(super) fn check_foreign(&mut self) {
        if self.outside.foreign.is_empty() {
            return;
        }
        let live: BTreeSet<NodeId> = self.names.paths().into_values().collect();
        if let Some((_, path)) = self.outside.foreign.iter().find(|(n, _)| !live.contains(n)) {
            self.outside.destroyed.get_or_insert(format!("the foreign entry {path} was removed"));
        }
    }

    /// After a power loss or a change from outside: what that destroyed is not the broker's doing.
    pub(super) fn accept_outside_changes(&mut self) {
        let Outside { foreign, links, .. } = &mut self.outside;
        if !foreign.is_empty() {
            let live: BTreeSet<NodeId> = self.names.paths().into_values().collect();
            foreign.retain(|node, _| live.contains(node));
        }
        links.retain(|node, (_, bytes)| {
            let now = self.files.get(node).map(|file| file.read(0, bytes.len() as u64));
            now.map(|now| *bytes = now.into()).is_some()
        });
    }
}
