//! Creates the copies of a source's topics, and has their partitions and configs follow.

use super::entries::{in_phase, of_topic};
use super::selector::Selector;
use crate::base::mirror::{Note, Phase};
use crate::config::table;
use crate::metadata::draft::Admin;
use crate::metadata::internal::OFFSETS_TOPIC;
use crate::metadata::mirrors::{MirrorTopic, is_local_key};
use crate::metadata::settings::Settings;
use crate::metadata::topics::{Size, TopicError};
use crate::metadata::{Metadata, MetadataRecord, Resource, TopicId};
use crate::mirror::port::{Source, error_text};
use crate::mirror::view::{NO_ID, View};
use sordini_btree::BTreeMap;
use sordini_log::Offset;
use sordini_mutant::mutant;
use sordini_wire::error::ErrorCode;
use sordini_wire::message::describe_configs::{DescribeConfigsResponse, DescribeConfigsResult};

/// The schema registry's topic.
const SCHEMAS: &str = "_schemas";
/// Kafka's `config_source` of a value that is set on the topic.
const SET_ON_TOPIC: i8 = 1;
/// After so many new partitions, the other topics wait for the next survey.
const NEW_PARTITIONS_MAX: usize = 1000;
/// What a topic's entry and its mark as imported take, in bytes.
const ENTRY_BYTES: usize = 400;
const NO_CONFIGS: &str = "the source has returned none of its configs";

/// A topic of the source that is, or is to be, copied.
#[derive(Clone, Debug)]
pub(super) struct Wanted {
    pub name: String,
    id: [u8; 16],
    pub partitions: usize,
    /// Whether it or some of its partitions do not exist here.
    pub is_lacking: bool,
}

/// The topics to follow, by name.
pub(super) fn wanted(
    metadata: &Metadata,
    source: &Source,
    view: &View,
    notes: &mut Vec<Note>,
) -> Result<Vec<Wanted>, String> {
    let mirror = &source.mirror;
    // After the last cut-over, only commands ask for a survey. They must learn what is missing.
    let has_copies = || metadata.mirrored(&source.name).any(|(_, entry)| entry.phase.is_copy());
    let (is_open, has_ended) = (!mirror.patterns.is_empty(), mirror.is_paused && !has_copies());
    let (mut selector, mut wanted) = (Selector::new(&mirror.patterns)?, Vec::new());
    for (name, found) in &view.topics {
        let (id, partitions) = (found.id, found.leaders.len());
        let is_lacking = match metadata.mirror_topic(name).filter(|(_, e)| e.is_of(&source.name)) {
            Some((topic, entry))
                if entry.phase.is_fetched() && view.topic(name, entry.source_id).is_ok() =>
            {
                topic.partitions.len() < partitions
            }
            Some(_) => continue,
            None if !is_open || found.is_internal || mirror.finished.contains(name) => continue,
            None if name == SCHEMAS && mirror.without.schemas => continue,
            None if name != SCHEMAS && !selector.matches(name)? => continue,
            None if name.starts_with("__") => {
                notes.push(Note::new(
                    "topic",
                    name,
                    "a name that begins with __ is a broker's own",
                ));
                continue;
            }
            None if metadata.topic(name).is_some() => {
                let why = match metadata.mirror_topic(name) {
                    // It has gone back to the source.
                    Some((_, entry)) if entry.phase == Phase::Fenced && has_ended => continue,
                    Some((_, entry)) if entry.phase == Phase::Fenced => {
                        "it is fenced here: `sordini mirror reverse` there makes it a copy"
                    }
                    _ => "a topic of this name exists here: delete it to have it copied",
                };
                notes.push(Note::missing("topic", name, why));
                continue;
            }
            None if mirror.is_paused => {
                notes.push(Note::missing("topic", name, "the mirror is paused: resume it"));
                continue;
            }
            None if found.error != 0 => {
                let why = format!("the source says: {}", error_text(found.error));
                notes.push(Note::missing("topic", name, why));
                continue;
            }
            None => true,
        };
        wanted.push(Wanted { name: name.clone(), id, partitions, is_lacking });
    }
    Ok(wanted)
}

/// The decision to have these topics here as the source has them.
#[derive(Debug)]
pub(crate) struct Follow {
    pub(super) mirror: String,
    pub(super) wanted: Vec<Wanted>,
    pub(super) configs: DescribeConfigsResponse,
}

/// What has come of it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Followed {
    pub(super) mirror: String,
    pub(super) notes: Vec<Note>,
    pub(super) has_created: bool,
    /// Whether some topics did not fit the batch.
    pub(super) has_more: bool,
    /// The end of the metadata after its records.
    pub(super) end: Offset,
}

impl Follow {
    /// Proposes what is lacking or differs.
    pub fn apply(self, admin: &mut Admin<'_>) -> Followed {
        let Follow { mirror, wanted, configs } = self;
        let configs: BTreeMap<&str, _> =
            configs.results.iter().map(|one| (&*one.resource_name, one)).collect();
        let known = &admin.metadata().mirrors().mirrors[&mirror];
        let (is_open, without) = (!known.is_paused, known.without);
        let (mut notes, mut has_more, from) = (Vec::new(), false, admin.metadata().end());
        for topic in &wanted {
            let Some(configs) = configs.get(topic.name.as_str()) else {
                notes.push(Note::new("topic", &topic.name, NO_CONFIGS));
                continue;
            };
            if topic.is_lacking && admin.draft.logs_created() >= NEW_PARTITIONS_MAX {
                has_more = true;
                continue;
            }
            let done = match admin.metadata().topic(&topic.name) {
                None if is_open => create(admin, &mirror, topic, configs, &mut notes),
                None => Ok(()),
                Some(_) => update(admin, &mirror, topic, configs, &mut notes),
            };
            match done {
                Ok(()) => {}
                Err(TopicError::TooMuch | TopicError::TooManyPartitions)
                    if admin.metadata().end() > from =>
                {
                    has_more = true;
                }
                Err(why) => notes.push(Note::new("topic", &topic.name, why.to_string())),
            }
        }
        let has_created = admin.draft.logs_created() > 0;
        // Coordinators copy offsets before any client has asked for one. A review retries this.
        if !without.offsets && admin.metadata().topic(OFFSETS_TOPIC).is_none() {
            _ = admin.create_internal_topic(OFFSETS_TOPIC);
        }
        Followed { mirror, notes, has_created, has_more, end: admin.metadata().end() }
    }
}

fn create(
    admin: &mut Admin<'_>,
    mirror: &str,
    topic: &Wanted,
    configs: &DescribeConfigsResult,
    notes: &mut Vec<Note>,
) -> Result<(), TopicError> {
    let name = &topic.name;
    // With this cluster's defaults, retention or compaction could lose records.
    let Some(set) = settings(admin, &Settings::new(), configs, notes) else { return Ok(()) };
    admin.check_new_name(name)?;
    admin.check_new_settings(&set)?;
    let partitions = Some(i32::try_from(topic.partitions).unwrap_or(i32::MAX));
    let placement = admin.place(Size { partitions, replicas: None })?;
    let strings: usize = set.iter().map(|(key, value)| name.len() + key.len() + value.len()).sum();
    if !admin.draft.has_room(3 + set.len() + placement.len(), strings + name.len() + ENTRY_BYTES) {
        return Err(TopicError::TooMuch);
    }
    // Clients that move keep their topic's ID. But an ID that was used here may still have objects.
    let (metadata, theirs) = (admin.metadata(), TopicId(topic.id));
    let is_free = theirs > TopicId::METADATA
        && metadata.topic_by_id(theirs).is_none()
        && !metadata.mirrors().used_ids.contains(&theirs);
    let id = if is_free { theirs } else { admin.draft.topic_id() };
    admin.draft.put(MetadataRecord::TopicCreated { topic: id, name: name.clone() });
    if admin.metadata().sorts_json_keys(id) {
        admin.draft.put(MetadataRecord::topic_imported(id));
    }
    admin.replace_settings(&Resource::topic(name), &set);
    let (now_ms, generation) = (admin.now.wall.0, admin.metadata().end().0);
    let entry = MirrorTopic {
        mirror: mirror.into(),
        source_id: topic.id,
        generation,
        since_ms: now_ms,
        synced_ms: now_ms,
        ..MirrorTopic::default()
    };
    let entry = in_phase(admin.metadata(), id, &entry, Phase::Mirroring);
    admin.draft.put(of_topic(id, entry));
    admin.grow_topic(id, placement);
    Ok(())
}

fn update(
    admin: &mut Admin<'_>,
    mirror: &str,
    wanted: &Wanted,
    configs: &DescribeConfigsResult,
    notes: &mut Vec<Note>,
) -> Result<(), TopicError> {
    let known = admin.metadata().mirror_topic(&wanted.name).filter(|(_, entry)| {
        entry.is_of(mirror)
            && entry.phase.is_fetched()
            && (entry.source_id == wanted.id || [entry.source_id, wanted.id].contains(&NO_ID))
    });
    let Some((topic, _)) = known else { return Ok(()) };
    if topic.partitions.len() < wanted.partitions {
        let count = i32::try_from(wanted.partitions).unwrap_or(i32::MAX);
        let (id, placement) =
            (topic.id, admin.place_growth(topic, count, None::<std::iter::Empty<_>>)?);
        admin.grow_topic(id, placement);
    }
    let resource = Resource::topic(&wanted.name);
    let old = admin.metadata().configs(&resource);
    let Some(new) = settings(admin, old, configs, notes).filter(|new| new != old) else {
        return Ok(());
    };
    match admin.check_settings(&resource, &new) {
        Ok(()) => admin.replace_settings(&resource, &new),
        Err(why) => notes.push(Note::new("config", &wanted.name, why.to_string())),
    }
    Ok(())
}

/// The settings that give a topic the source's effective values, and keep its local ones.
fn settings(
    admin: &Admin<'_>,
    old: &Settings,
    configs: &DescribeConfigsResult,
    notes: &mut Vec<Note>,
) -> Option<Settings> {
    let topic = &*configs.resource_name;
    if configs.error_code != 0 || configs.configs.is_empty() {
        let why = match ErrorCode(configs.error_code) {
            ErrorCode::NONE => NO_CONFIGS.into(),
            ErrorCode::TOPIC_AUTHORIZATION_FAILED => {
                "the mirror's principal needs DescribeConfigs on it".into()
            }
            code => format!("its configs cannot be read: {}", error_text(code.0)),
        };
        notes.push(Note::new("topic", topic, why));
        return None;
    }
    let mut set = old.clone();
    set.retain(|key, _| is_local_key(key));
    let nothing = Settings::new();
    // These decide which records a copy keeps, so a later default here must not change them.
    let policy = configs.configs.iter().find(|config| &*config.name == "cleanup.policy");
    let is_table =
        policy.and_then(|one| one.value.as_deref()).is_some_and(|p| p.contains("compact"));
    let is_pinned = |key: &str| {
        key == "cleanup.policy"
            || is_table && ["delete.retention.ms", "min.compaction.lag.ms"].contains(&key)
    };
    for config in &configs.configs {
        let (key, is_set) = (&*config.name, config.config_source == SET_ON_TOPIC);
        let is_set = is_set || is_pinned(key);
        let Some(value) = config.value.as_deref() else { continue };
        let row = table::topic(key).filter(|_| !is_local_key(key));
        let Some(row) = row else {
            let why = if is_local_key(key) { "is each cluster's own" } else { "is unknown here" };
            let note = Note::new("config", "", format!("{key} {why}"));
            if is_set && !notes.contains(&note) {
                notes.push(note);
            }
            continue;
        };
        let default = admin.lookup().topic(row, &nothing).0;
        match row.parse(value) {
            _ if !is_set && mutant!(Y10, value == default, true) => {}
            Ok(parsed) if !is_set && row.parse(&default).as_ref() == Ok(&parsed) => {}
            Ok(_) => _ = set.insert(key.into(), value.into()),
            Err(why) => notes.push(Note::new("config", topic, why.to_string())),
        }
    }
    Some(set)
}
