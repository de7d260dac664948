//! Creates the topics that the broker makes by itself: internal and auto-created ones.

use super::{Controller, Drafting};
use crate::base::Need;
use crate::context::{Local, TurnContext};
use crate::metadata::draft::Admin;
use crate::metadata::internal::{self, Layout};
use crate::metadata::topics::{Placement, Size, TopicError};
use crate::peers::Peers;
use crate::replicas::Replicas;

/// Replicas of the broker's own topics, if there are so many nodes.
pub(super) const INTERNAL_REPLICAS: usize = 3;

impl Controller {
    /// Creates an internal topic if it is missing. A response that refers to it needs the result.
    ///
    /// # Errors
    /// If it cannot be created now.
    pub(crate) fn ensure_internal_topic(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &Peers,
        drafting: &mut Drafting<'_>,
        ctx: &mut TurnContext<'_>,
        name: &str,
    ) -> Result<Need, TopicError> {
        if replicas.metadata.topic(name).is_some() {
            return Ok(Need::Nothing);
        }
        let (made, need) = self.propose(replicas, local, peers, drafting, ctx, |admin| match admin
            .metadata()
            .topic(name)
        {
            Some(_) => Ok(()),
            None => admin.create_internal_topic(name),
        });
        made.map(|()| need)
    }
}

impl Admin<'_> {
    /// Creates an internal topic with the layout that its row takes from the configuration.
    ///
    /// # Errors
    /// If it cannot be created now.
    pub fn create_internal_topic(&mut self, name: &str) -> Result<(), TopicError> {
        let row = internal::by_name(name).unwrap_or(&internal::TRANSACTIONS);
        let Layout { partitions, segment_bytes } = (row.layout)(self.config);
        let set = [
            ("cleanup.policy", "compact".to_owned()),
            ("compression.type", "producer".to_owned()),
            ("segment.bytes", segment_bytes.to_string()),
        ];
        match self.check_new_name(name) {
            // Without it, no group could drain the disk.
            Err(TopicError::DiskFull) => {}
            checked => checked?,
        }
        self.create_placed_topic(name, self.place_internal(partitions, INTERNAL_REPLICAS)?, set)
    }

    /// Creates a topic on the nodes that the broker chooses.
    ///
    /// # Errors
    /// If it cannot be created.
    pub fn create_default_topic(
        &mut self,
        name: &str,
        size: Size,
        set: impl IntoIterator<Item = (&'static str, String)>,
    ) -> Result<(), TopicError> {
        self.check_new_name(name)?;
        self.create_placed_topic(name, self.place(size)?, set)
    }

    fn create_placed_topic(
        &mut self,
        name: &str,
        placement: Placement,
        set: impl IntoIterator<Item = (&'static str, String)>,
    ) -> Result<(), TopicError> {
        let set = set.into_iter().map(|(key, value)| (key.to_owned(), value)).collect();
        self.check_new_topic(name, &set, &placement)?;
        self.create_topic(name, set, placement);
        Ok(())
    }
}
