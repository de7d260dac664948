//! The feature level of each frame.

use super::{Frame, Query};
use crate::metadata::FeatureLevel;
use crate::share::messages::Message as ShareMessage;

impl Frame {
    /// The level from which the frame may be sent. That of a released frame never changes. An
    /// extension that the receiver may skip has the base level.
    pub fn level(&self) -> FeatureLevel {
        match self {
            Frame::Request { groups, .. } if !groups.is_empty() => FeatureLevel::ACL_GROUPS,
            Frame::Hello(_)
            | Frame::Handshake(_)
            | Frame::Membership(_)
            | Frame::Members(_)
            | Frame::Log { .. }
            | Frame::Leads { .. }
            | Frame::WantState { .. }
            | Frame::State { .. }
            | Frame::Rests { .. }
            | Frame::Confirm { .. }
            | Frame::Confirmed { .. }
            | Frame::Alive { .. }
            | Frame::Forgotten { .. }
            | Frame::Draft { .. }
            | Frame::Cleaned { .. }
            | Frame::Progress { .. }
            | Frame::Knows { .. }
            | Frame::Request { .. }
            | Frame::Answer { .. }
            | Frame::Transaction(_)
            | Frame::WantProducerIds
            | Frame::ProducerIds(_)
            | Frame::Status(_)
            | Frame::Ping { .. }
            | Frame::Leader(_)
            | Frame::Declined { .. }
            | Frame::Elect { .. }
            | Frame::WantMetadataEnd { .. }
            | Frame::MetadataEnd { .. }
            | Frame::Rebuild { .. }
            | Frame::Stop(_)
            | Frame::Listeners(_) => FeatureLevel::BASE,
            Frame::LedVersion { .. } | Frame::Unclean(_) => FeatureLevel::UNCLEAN_ELECTION,
            Frame::TieredLog { .. } => FeatureLevel::TIERING,
            Frame::Cut(message) => message.body.level(),
            Frame::Query(query) => query_level(query),
            Frame::Store(_) => FeatureLevel::CUSTODY,
            Frame::Load(super::LoadMessage::Offload(_)) => FeatureLevel::OFFLOAD,
            Frame::Load(_) => FeatureLevel::BALANCING,
            Frame::Mirror(_) | Frame::Credentials { .. } => FeatureLevel::MIRRORING,
            Frame::Relay { frame, .. } => frame.level(),
        }
    }
}

fn query_level(query: &Query) -> FeatureLevel {
    match query {
        Query::MetadataEndRequest { .. }
        | Query::MetadataEndResponse { .. }
        | Query::OutcomeRequest(_)
        | Query::OutcomeResponse(..)
        | Query::Join(..) => FeatureLevel::BASE,
        Query::Share(
            ShareMessage::State(..)
            | ShareMessage::Loaded(..)
            | ShareMessage::Committed(_)
            | ShareMessage::Refused(..)
            | ShareMessage::DeadLetters(..)
            | ShareMessage::StatusRequest(..)
            | ShareMessage::StatusResponse(..)
            | ShareMessage::Resume(_),
        ) => FeatureLevel::QUEUES,
        Query::Share(ShareMessage::Drain(..) | ShareMessage::Drained(_)) => {
            FeatureLevel::GROUP_SETTINGS
        }
    }
}
