//! Accepts or ignores what nodes propose for tiered storage.

use super::{Controller, Drafting};
use crate::config::remote::is_tiered;
use crate::context::{Local, TurnContext};
use crate::metadata::remote::Change;
use crate::metadata::{FeatureLevel, Metadata, MetadataRecord, Resource};
use crate::peers::Peers;
use crate::replicas::Replicas;
use sordini_log::Room;

impl Controller {
    /// A proposal may be a duplicate, or outdated. It is repeated if need be.
    pub(crate) fn propose_tiering(
        &mut self,
        replicas: &mut Replicas,
        local: &Local,
        peers: &Peers,
        drafting: &mut Drafting<'_>,
        ctx: &mut TurnContext<'_>,
        record: MetadataRecord,
    ) {
        if replicas.is_controller()
            && replicas.storage().room() != Room::Full
            && !replicas.is_finishing(local)
            && self.proposed.feature_level() >= FeatureLevel::TIERING
            && is_acceptable(&self.proposed, &record)
        {
            self.propose(replicas, local, peers, drafting, ctx, |admin| {
                if admin.draft.has_room(1, record.encode().len()) {
                    admin.draft.put(record);
                }
            });
        }
    }
}

fn is_acceptable(metadata: &Metadata, record: &MetadataRecord) -> bool {
    match record {
        MetadataRecord::StoreClaimed { owner } => match metadata.store_owner() {
            None => owner.number == 0,
            Some(known) => known.cluster == owner.cluster && known.number == 0 && owner.number > 0,
        },
        MetadataRecord::ManifestUpdated { update } if metadata.accepts(update) => {
            let topic = metadata.topic_by_id(update.place.0).expect("it was accepted");
            match update.change {
                // Tiering may be on again, and the leader may have dropped more segments since.
                Change::Clear { .. } => !is_tiered(metadata.configs(&Resource::topic(&topic.name))),
                _ => true,
            }
        }
        MetadataRecord::CutsKept { kept } => {
            // Those from before a move are in another store.
            let claim = metadata.store_owner().unwrap_or_default().number;
            kept != metadata.kept_cuts() && kept.cuts.iter().all(|cut| cut.id.owner == claim)
        }
        MetadataRecord::Custody { change } => {
            metadata.feature_level() >= record.level() && metadata.accepts_custody(change)
        }
        _ => false,
    }
}
