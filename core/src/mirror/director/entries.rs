//! Proposes changes of mirrors and of their topics' entries.

use crate::base::mirror::Phase;
use crate::metadata::draft::Admin;
use crate::metadata::mirrors::{Mirror, MirrorChange, MirrorTopic};
use crate::metadata::{Metadata, MetadataRecord, TopicId};
use crate::mirror::Env;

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

/// Replaces entries that the caller has just read, in as many batches as it takes.
pub(super) fn replace(env: &mut Env<'_, '_>, changes: Vec<(TopicId, MirrorTopic)>) {
    put_each(env, changes.into_iter().map(|(id, entry)| of_topic(id, entry)).collect());
}

/// Proposes records in as many batches as it takes.
pub(super) fn put_each(env: &mut Env<'_, '_>, records: Vec<MetadataRecord>) {
    let mut records = records.into_iter().peekable();
    let mut fits = true;
    while fits && records.peek().is_some() {
        fits = env.propose(|admin| {
            let from = admin.metadata().end();
            while records.next_if(|record| put_all(admin, vec![record.clone()]).is_ok()).is_some() {
            }
            admin.metadata().end() > from
        });
    }
}

/// Changes a mirror, if that makes a difference.
pub(super) fn change_mirror(env: &mut Env<'_, '_>, name: &str, change: impl FnOnce(&mut Mirror)) {
    let Some(known) = env.controller.proposed().mirrors().mirrors.get(name) else { return };
    let mut mirror = known.clone();
    change(&mut mirror);
    if mirror != *known {
        put_each(env, vec![of_mirror(name, mirror)]);
    }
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
