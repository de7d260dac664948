//! Metadata changes. The leader of the metadata log is the controller, and proposes them.
//!
//! Every node has this component: on the others it forwards requests, reports progress and asks
//! for producer ids.
//!
//! A new data directory has a metadata log without voters. Once all configured nodes have met and
//! all are new, the one with the lowest id names the voters. After that only the log changes them:
//! a lost directory returns as a new replica ([`membership`]).

mod balancer;
mod drafts;
pub(crate) mod forwarding;
pub(crate) mod internal_topics;
mod manifests;
mod membership;
mod producer_ids;
mod propagation;
mod rebuild;
mod resizing;
mod unclean;

pub(crate) use drafts::Drafting;

use crate::metadata::Metadata;
use balancer::Balancer;
use forwarding::Forwarding;
use membership::Reassignments;
use resizing::Resizing;
use sordini_btree::BTreeMap;
use sordini_log::{Mono, Offset};
use sordini_raft::NodeId;
use std::ops::Range;
use unclean::UncleanElections;

/// See the module.
#[derive(Clone, Debug)]
pub(crate) struct Controller {
    /// The metadata including uncommitted records, on which the next change is based. Current only
    /// on the controller.
    proposed: Metadata,
    reassignments: Reassignments,
    resizing: Resizing,
    balancer: Balancer,
    unclean: UncleanElections,
    forwarding: Forwarding,
    /// How far each peer has applied the metadata.
    applied: BTreeMap<NodeId, Offset>,
    /// The rest of this node's block of producer ids.
    producer_ids: Range<i64>,
    /// End of the metadata log with that block. In a cluster, blocks arrive committed.
    producer_ids_end: Offset,
    /// When a block was requested last.
    requested_ids_at: Option<Mono>,
    /// The controller epoch in which a block of IDs that other clusters issue too was dropped.
    dropped_ids_in: Option<sordini_log::Epoch>,
}

impl Controller {
    pub fn new() -> Controller {
        Controller {
            proposed: Metadata::new(),
            reassignments: Reassignments::default(),
            resizing: Resizing::default(),
            balancer: Balancer::default(),
            unclean: UncleanElections::default(),
            forwarding: Forwarding::default(),
            applied: BTreeMap::new(),
            producer_ids: 0..0,
            producer_ids_end: Offset(0),
            requested_ids_at: None,
            dropped_ids_in: None,
        }
    }

    /// The metadata with the uncommitted records. Current only on the controller.
    pub(crate) fn proposed(&self) -> &Metadata {
        &self.proposed
    }

    /// Bases all further changes on these metadata, which include the uncommitted records.
    pub(crate) fn set_proposed(&mut self, proposed: Metadata) {
        self.proposed = proposed;
    }
}
