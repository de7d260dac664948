//! The positions by which records name nested messages.
//!
//! Python's and Java's serializers count the entry types of maps, and submit a descriptor or a text
//! that declares them. Java's does not count them if it asks for normalization. Deserializers
//! count the messages that the stored text declares.

use prost_reflect::{FileDescriptor, MessageDescriptor};
use std::collections::{BTreeMap, BTreeSet};

/// Which map entries have an index.
#[derive(Clone, Debug)]
pub enum Entries {
    /// All, as in a descriptor.
    All,
    /// Those at these paths.
    Only(BTreeSet<Vec<i32>>),
}

impl Entries {
    /// None of them.
    pub const NONE: Entries = Entries::Only(BTreeSet::new());

    /// Those that the text of a file declares as messages.
    pub fn declared(file: &FileDescriptor) -> Entries {
        let Some(source) = &file.file_descriptor_proto().source_code_info else {
            return Entries::All;
        };
        let is_nested = |path: &&Vec<i32>| matches!(path[..], [4, _, .., 3, _]);
        let paths = source.location.iter().map(|at| &at.path);
        Entries::Only(paths.filter(is_nested).cloned().collect())
    }

    /// Whether a nested message has an index.
    pub fn counts(&self, message: &MessageDescriptor) -> bool {
        match self {
            Entries::Only(paths) if message.is_map_entry() => paths.contains(message.path()),
            _ => true,
        }
    }

    /// The message with an index. If that leads nowhere, the producer has counted all entries.
    pub fn nested(&self, parent: &MessageDescriptor, index: usize) -> Option<MessageDescriptor> {
        let found = parent.child_messages().filter(|one| self.counts(one)).nth(index);
        found.or_else(|| parent.child_messages().nth(index)).filter(|one| !one.is_map_entry())
    }

    /// A comment for each nested message with its index, and its position in the descriptor, which
    /// Python's deserializer uses.
    pub fn describe(&self, file: &FileDescriptor) -> String {
        let (mut parents, mut lines) = (Vec::from_iter(file.messages()), BTreeMap::new());
        while let Some(parent) = parents.pop() {
            let counted = parent.child_messages().enumerate().filter(|(_, one)| self.counts(one));
            for (index, (position, one)) in counted.enumerate() {
                if !one.is_map_entry() {
                    let name = one.full_name();
                    lines.insert(name.to_owned(), format!("// {name} {index} {position}\n"));
                    parents.push(one);
                }
            }
        }
        lines.into_values().collect()
    }
}
