//! The records of mirrors and of their topics' entries.

use crate::base::mirror::Phase;
use crate::metadata::draft::Admin;
use crate::metadata::mirrors::{Mirror, MirrorChange, MirrorTopic};
use crate::metadata::{Metadata, MetadataRecord, TopicId};

const TOO_MUCH: &str = "the changes exceed one metadata batch: name fewer topics at a time";

/// Puts all of these records, or none.
pub(super) fn put_all(admin: &mut Admin<'_>, records: Vec<MetadataRecord>) -> Result<(), String> {
    let bytes = records.iter().map(|record| record.encode().len()).sum();
    if !admin.draft.has_room(records.len(), bytes) {
        return Err(TOO_MUCH.into());
    }
    records.into_iter().for_each(|record| admin.draft.put(record));
    Ok(())
}

pub(super) fn of_topic(topic: TopicId, entry: MirrorTopic) -> MetadataRecord {
    MirrorChange::Topic { topic, entry }.into()
}

pub(super) fn of_mirror(name: &str, mirror: Mirror) -> MetadataRecord {
    MirrorChange::Mirror { name: name.into(), mirror: Some(mirror) }.into()
}

/// The entry in another phase, which must be proposed next. Leaders must report again.
pub(super) fn in_phase(
    metadata: &Metadata,
    id: TopicId,
    entry: &MirrorTopic,
    phase: Phase,
) -> MirrorTopic {
    let is_sealed = matches!(phase, Phase::Sealing | Phase::Forcing | Phase::Fenced);
    let partitions = metadata.topic_by_id(id).into_iter().flat_map(|topic| &topic.partitions);
    let versions = partitions.filter(|_| is_sealed).map(|one| one.members.version).collect();
    MirrorTopic { phase, revision: metadata.end().0, versions, finals: Vec::new(), ..entry.clone() }
}
