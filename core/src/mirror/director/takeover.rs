//! This cluster as a source: another one fences its topics, and it may later copy them back.

use super::commands::find;
use super::entries::{in_phase, of_topic, put_all};
use super::reports::Reports;
use super::seal::seal;
use super::{Cluster, Proposals};
use crate::base::mirror::{Fence, MirrorReply, Phase, TopicEnds};
use crate::metadata::draft::Admin;
use crate::metadata::mirrors::MirrorTopic;
use crate::metadata::topics::check_name;
use crate::metadata::{Metadata, Topic};

const CLUSTER_ID_BYTES_MAX: usize = 255;

fn find_topic<'a>(metadata: &'a Metadata, name: &str) -> Result<&'a Topic, String> {
    check_name(name).map_err(|why| why.to_string())?;
    let topic =
        metadata.topic(name).filter(|topic| !topic.internal() && name != crate::audit::TOPIC);
    topic.ok_or_else(|| format!("the topic {name} does not exist, or is internal"))
}

/// The entry of a topic in a phase of this module.
fn marked(admin: &Admin<'_>, topic: &Topic, phase: Phase, by: &str, attempt: u64) -> MirrorTopic {
    let (mirror, since_ms) = (by.into(), admin.now.wall.0);
    let entry = MirrorTopic { mirror, attempt, since_ms, ..MirrorTopic::default() };
    in_phase(admin.metadata(), topic.id, &entry, phase)
}

pub(super) fn fence(
    admin: &mut Admin<'_>,
    topics: &[String],
    by: &str,
    attempt: u64,
) -> Result<MirrorReply, String> {
    if !(1..=CLUSTER_ID_BYTES_MAX).contains(&by.len()) {
        return Err("a fence needs the ID of the cluster that takes over".into());
    }
    let (metadata, mut records, mut fenced) = (admin.metadata(), Vec::new(), Vec::new());
    for name in topics {
        let topic = find_topic(metadata, name)?;
        let entry = metadata.mirrors().topics.get(&topic.id);
        match entry.map(|entry| (entry.phase, entry)) {
            Some((phase, entry)) if phase.is_copy() => {
                return Err(format!(
                    "{name} is itself a copy: stop the mirror {} first",
                    entry.mirror
                ));
            }
            Some((Phase::Fenced, entry)) if entry.mirror != by => {
                return Err(format!("the cluster {} has taken {name} over", entry.mirror));
            }
            Some((Phase::Unfenced, entry)) if entry.mirror == by && attempt == 0 => {
                let fence =
                    marked(admin, topic, Phase::Fenced, by, entry.attempt.saturating_add(1));
                records.push(of_topic(topic.id, fence));
            }
            Some((Phase::Unfenced, entry)) if entry.mirror == by && entry.attempt >= attempt => {
                return Err(format!("the fence of {name} was lifted"));
            }
            Some((Phase::Fenced, entry)) => {
                if entry.attempt < attempt {
                    records.push(of_topic(topic.id, MirrorTopic { attempt, ..entry.clone() }));
                }
                if entry.finals.len() == topic.partitions.len() {
                    let ends = entry.finals.iter().map(|state| state.end).collect();
                    fenced.push(TopicEnds { topic: name.clone(), id: topic.id.0, ends });
                }
            }
            _ => records.push(of_topic(topic.id, marked(admin, topic, Phase::Fenced, by, attempt))),
        }
    }
    put_all(admin, records)?;
    Ok(match topics.iter().find(|name| fenced.iter().all(|one| one.topic != **name)) {
        None => MirrorReply::Fenced { topics: fenced },
        Some(name) => MirrorReply::Pending {
            why: format!("{name} has an open transaction there, or a partition without a majority"),
        },
    })
}

pub(super) fn unfence(
    admin: &mut Admin<'_>,
    topics: &[String],
    by: &str,
    attempt: u64,
) -> Result<Vec<String>, String> {
    let (metadata, mut records, mut lifted) = (admin.metadata(), Vec::new(), Vec::new());
    for name in topics {
        let topic = match find_topic(metadata, name) {
            Ok(topic) => topic,
            Err(why) if by.is_empty() => return Err(why),
            Err(_) => continue,
        };
        let entry = metadata.mirrors().topics.get(&topic.id);
        let (by, attempt) = match entry.map(|entry| (entry.phase, entry)) {
            Some((Phase::Fenced, entry)) if by.is_empty() => (entry.mirror.as_str(), entry.attempt),
            _ if by.is_empty() || by.len() > CLUSTER_ID_BYTES_MAX => continue,
            Some((phase, _)) if phase.is_copy() => continue,
            Some((Phase::Fenced, entry)) if entry.mirror != by || entry.attempt > attempt => {
                continue;
            }
            Some((Phase::Unfenced, entry)) if entry.mirror == by && entry.attempt >= attempt => {
                continue;
            }
            // Also without a fence, whose request may still be on its way.
            _ => (by, attempt),
        };
        records.push(of_topic(topic.id, marked(admin, topic, Phase::Unfenced, by, attempt)));
        lifted.push(name.clone());
    }
    put_all(admin, records).map(|()| lifted)
}

/// Stores the final offsets of fenced topics, once their transactions have ended.
pub(super) fn finish_fences(cluster: Cluster<'_>, out: &mut Proposals, reports: &Reports) {
    let all = cluster.metadata.mirrors().topics.iter();
    let open = all.filter(|(_, entry)| entry.is_being_fenced());
    let mut changes = Vec::new();
    for (id, entry) in open.map(|(id, entry)| (*id, entry.clone())) {
        if let Ok(finals) = seal(cluster, out, id, &entry, &reports.of_topic(id, &entry))
            && finals.iter().all(|state| state.aborted == 0)
        {
            changes.push((id, MirrorTopic { finals, versions: Vec::new(), ..entry }));
        }
    }
    out.replace(changes);
}

/// Makes fenced topics copies of the cluster that has taken them over.
pub(super) fn adopt(
    admin: &mut Admin<'_>,
    name: &str,
    topics: &[TopicEnds],
) -> Result<Vec<String>, String> {
    let (metadata, mut records) = (admin.metadata(), Vec::new());
    let source = find(metadata, name)?.cluster_id;
    let source =
        source.ok_or_else(|| format!("the mirror {name} has not reached its source yet"))?;
    for TopicEnds { topic: wanted, id, ends } in topics {
        let topic = find_topic(metadata, wanted)?;
        let entry = metadata.mirrors().topics.get(&topic.id);
        if entry.is_some_and(|entry| {
            entry.is_of(name) && entry.phase.is_copy() && entry.source_id == *id
        }) {
            continue;
        }
        let entry = entry.filter(|entry| entry.phase == Phase::Fenced && entry.mirror == source);
        let entry =
            entry.ok_or_else(|| format!("{wanted} is not fenced by the cluster {source}"))?;
        if ends.is_empty() || !entry.finals.iter().map(|state| &state.end).eq(ends) {
            return Err(format!("{wanted} has other records than it had at the cut-over"));
        }
        let copy = MirrorTopic {
            mirror: name.into(),
            source_id: *id,
            generation: metadata.end().0,
            since_ms: admin.now.wall.0,
            synced_ms: entry.since_ms,
            has_caught_up: true,
            fence: Fence::None,
            ..MirrorTopic::default()
        };
        records.push(of_topic(topic.id, in_phase(metadata, topic.id, &copy, Phase::Mirroring)));
    }
    put_all(admin, records).map(|()| topics.iter().map(|one| one.topic.clone()).collect())
}
