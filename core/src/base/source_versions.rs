//! The API versions that a mirror can use, and what it cannot do with an older source.

use sordini_btree::BTreeMap;
use sordini_wire::api::ApiKey;
use sordini_wire::message::api_versions::ApiVersionsResponse;
use std::fmt;
use std::ops::RangeInclusive;

/// The versions that a mirror can send, for the APIs of which it knows several.
pub(crate) fn usable(key: ApiKey) -> Option<RangeInclusive<i16>> {
    Some(match key {
        // Version 5 adds the log start offset.
        ApiKey::FETCH => 5..=13,
        // Earlier versions can create the topics that they name.
        ApiKey::METADATA => 4..=12,
        // Version 2 can ask for all topics.
        ApiKey::OFFSET_FETCH => 2..=8,
        ApiKey::LIST_OFFSETS => 1..=7,
        ApiKey::FIND_COORDINATOR | ApiKey::LIST_GROUPS => 0..=4,
        ApiKey::DESCRIBE_CONFIGS => 1..=4,
        ApiKey::API_VERSIONS => 0..=3,
        ApiKey::DESCRIBE_ACLS | ApiKey::CREATE_ACLS | ApiKey::DELETE_ACLS => 1..=3,
        ApiKey::DESCRIBE_CLIENT_QUOTAS | ApiKey::UPDATE_FEATURES => 0..=1,
        _ => return None,
    })
}

/// Something that a mirror cannot do or guarantee. It displays as its effect and remedy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Limitation {
    /// The API with this key, which every mirror needs, has no usable version.
    Api(i16),
    /// Topics have no IDs (KIP-516).
    TopicIds,
    /// Metadata or Fetch has no leader epochs (KIP-320).
    LeaderEpochs,
    /// Groups or their offsets cannot be listed.
    Groups,
    /// OffsetFetch does not wait for open transactions (KIP-447).
    StableOffsets,
    /// ACLs cannot be read or changed.
    Acls,
    /// Quotas cannot be read (KIP-546).
    Quotas,
    /// SCRAM users cannot be listed (KIP-554).
    Users,
}

impl Limitation {
    /// Whether nothing can be copied.
    pub fn is_refusal(self) -> bool {
        matches!(self, Limitation::Api(_))
    }

    /// What the source lacks.
    pub fn name(self) -> &'static str {
        match self {
            Limitation::Api(key) => ApiKey(key).api().map_or("an API", |api| api.name),
            Limitation::TopicIds => "topic IDs",
            Limitation::LeaderEpochs => "leader epochs",
            Limitation::Groups => "group APIs",
            Limitation::StableOffsets => "stable offsets",
            Limitation::Acls => "ACL APIs",
            Limitation::Quotas => "quota APIs",
            Limitation::Users => "SCRAM APIs",
        }
    }
}

impl fmt::Display for Limitation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let effect = match self {
            Limitation::Api(_) => "nothing can be copied. A mirror needs Kafka 2.4 or later",
            Limitation::TopicIds => {
                "a recreated topic is noticed only by its records. Recreate none while it is copied"
            }
            Limitation::LeaderEpochs => {
                "a deposed leader or a lost tail can go unnoticed. Run `sordini mirror verify \
                 --full` after the cut-over"
            }
            Limitation::Groups => {
                "group offsets are not copied. Create the mirror `--without offsets`, and set them \
                 with `sordini group reset`"
            }
            Limitation::StableOffsets => {
                "a group that moves during a transaction can repeat its records. Stop \
                 transactional applications cleanly first"
            }
            Limitation::Acls => {
                "ACLs are not copied, and a cut-over cannot fence it. Stop its producers first"
            }
            Limitation::Quotas => "quotas are not copied. Set them here",
            Limitation::Users => "its SCRAM users are not listed. Create them here",
        };
        let version = if self.is_refusal() { "usable version of " } else { "" };
        write!(f, "the source has no {version}{}, so {effect}", self.name())
    }
}

/// The versions that one broker of a source serves.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct SourceVersions(BTreeMap<i16, (i16, i16)>);

impl SourceVersions {
    /// Those of a successful response.
    pub fn of(response: &ApiVersionsResponse) -> SourceVersions {
        let all = response.api_keys.iter();
        SourceVersions(all.map(|api| (api.api_key, (api.min_version, api.max_version))).collect())
    }

    /// The version that a mirror uses, if there is one.
    pub fn version(&self, key: ApiKey) -> Option<i16> {
        let (&(min, max), own) = (self.0.get(&key.0)?, usable(key).unwrap_or(0..=0));
        Some(max.min(*own.end())).filter(|version| *version >= min.max(*own.start()))
    }

    /// What a mirror cannot do with this source, refusals first. `has_topic_ids` is false if
    /// Metadata has shown a zero ID, as with an `inter.broker.protocol.version` below 2.8.
    pub fn limitations(&self, has_topic_ids: bool) -> Vec<Limitation> {
        use ApiKey as K;
        let has = |key: ApiKey, since: i16| self.version(key) >= Some(since);
        let has_all = |keys: [ApiKey; 3]| keys.into_iter().all(|key| has(key, 0));
        let needed = [K::METADATA, K::FETCH, K::LIST_OFFSETS, K::DESCRIBE_CONFIGS];
        let wanted = [
            (Limitation::TopicIds, has_topic_ids && has(K::METADATA, 10)),
            (Limitation::LeaderEpochs, has(K::METADATA, 7) && has(K::FETCH, 9)),
            (Limitation::Groups, has_all([K::LIST_GROUPS, K::FIND_COORDINATOR, K::OFFSET_FETCH])),
            (Limitation::StableOffsets, has(K::OFFSET_FETCH, 7)),
            (Limitation::Acls, has_all([K::DESCRIBE_ACLS, K::CREATE_ACLS, K::DELETE_ACLS])),
            (Limitation::Quotas, has(K::DESCRIBE_CLIENT_QUOTAS, 0)),
            (Limitation::Users, has(K::DESCRIBE_USER_SCRAM_CREDENTIALS, 0)),
        ];
        let all = needed.map(|key| (Limitation::Api(key.0), has(key, 0))).into_iter().chain(wanted);
        all.filter(|(_, is_met)| !is_met).map(|(limitation, _)| limitation).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::Limitation::*;
    use super::*;

    #[test]
    fn each_old_api_costs_only_its_own_guarantee() {
        let newest = SourceVersions((0..100).map(|key| (key, (0, 20))).collect());
        assert_eq!([true, false].map(|ids| newest.limitations(ids)), [vec![], vec![TopicIds]]);
        for (key, served, expected) in [
            (ApiKey::METADATA, (0, 9), vec![TopicIds]),
            (ApiKey::METADATA, (0, 3), vec![Api(3), TopicIds, LeaderEpochs]),
            (ApiKey::FETCH, (0, 11), vec![]),
            (ApiKey::FETCH, (0, 6), vec![LeaderEpochs]),
            (ApiKey::LIST_OFFSETS, (8, 20), vec![Api(2)]),
            (ApiKey::OFFSET_FETCH, (0, 6), vec![StableOffsets]),
            (ApiKey::OFFSET_FETCH, (0, 1), vec![Groups, StableOffsets]),
            (ApiKey::DELETE_ACLS, (0, 0), vec![Acls]),
        ] {
            let mut versions = newest.clone();
            versions.0.insert(key.0, served);
            assert_eq!(versions.limitations(true), expected, "{key:?} {served:?}");
        }
    }
}
