//! Whether the source's brokers have listed all of its groups.
//!
//! No ListGroups response has an error for the groups whose coordinator is offline.

use crate::base::coverage::Coverage;
use crate::base::store_status::Tagged;
use crate::metadata::internal::OFFSETS_TOPIC;
use crate::mirror::view::View;
use sordini_btree::BTreeSet;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::list_groups::ListGroupsResponse;

/// See the module.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum Listing {
    Complete,
    /// Complete if `__consumer_offsets` still has these leaders and epochs afterwards.
    LedBy(Vec<(String, i32)>),
    Incomplete,
    /// The source hides that topic.
    #[default]
    Unknown,
}

impl Listing {
    /// Judges the responses of all brokers in a view. A Sordini says what each one covers.
    pub fn of(view: &View, responses: &[&ListGroupsResponse]) -> Listing {
        let covered = responses.iter().map(|one| Coverage::from_tags(&one.unknown_tags));
        let Some(all) = covered.collect::<Option<Vec<_>>>() else {
            return Listing::by_leaders(view);
        };
        let listed = BTreeSet::from_iter(all.iter().flat_map(|one| &one.listed));
        match all.iter().map(|one| one.partitions).max() == Some(listed.len() as u64) {
            true => Listing::Complete,
            false => Listing::Incomplete,
        }
    }

    pub fn by_leaders(view: &View) -> Listing {
        let Some(topic) = view.topics.get(OFFSETS_TOPIC) else { return Listing::Unknown };
        let leader =
            |index: &i32| view.leader(topic, *index).map(|(at, epoch)| (at.to_owned(), epoch));
        match ErrorCode(topic.error) {
            ErrorCode::NONE => {
                let leaders: Option<_> = topic.leaders.keys().map(leader).collect();
                leaders.map_or(Listing::Incomplete, Listing::LedBy)
            }
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => Listing::Complete,
            code if code.is_retriable() => Listing::Incomplete,
            _ => Listing::Unknown,
        }
    }
}
