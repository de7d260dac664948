//! Looks for records that reach the source after a cut-over. They exist only there.

use super::Proposals;
use crate::base::mirror::Phase;
use crate::metadata::mirrors::MirrorTopic;
use crate::metadata::{Metadata, TopicId};
use crate::mirror::locator::Locator;
use crate::mirror::port::{Lane, Line, Port, Source};
use crate::mirror::view::{self, Absence, Listed, View};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::Mono;
use sordini_wire::batch::{legacy, split_prefix};
use sordini_wire::error::ErrorCode;
use sordini_wire::message::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic};
use sordini_wire::primitive::Uuid;

/// The most partitions that are read at a time, and how much of each, in bytes.
const READS_MAX: usize = 8;
const READ_BYTES: i32 = 64 << 10;

#[derive(Clone, Debug, Default)]
enum Step {
    #[default]
    Idle,
    Locating,
    Listing(View),
    /// These partitions, with the offsets that their topics have gained. Those may be markers.
    Reading(Vec<(TopicId, i32, u64)>),
}

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Watch {
    step: Step,
    line: Line,
    locator: Locator,
    due: Mono,
    /// Up to where a partition has gained only markers.
    cleared: BTreeMap<(TopicId, i32), u64>,
    /// The topics of which the last look has missed a partition.
    pub unchecked: BTreeSet<TopicId>,
}

fn watched(metadata: &Metadata, source: &Source) -> Vec<(TopicId, String, MirrorTopic)> {
    let all = metadata.mirrored(&source.name);
    let stopped = all.filter(|(_, entry)| entry.phase == Phase::Stopped && entry.is_watched);
    stopped.map(|(topic, entry)| (topic.id, topic.name.to_string(), entry.clone())).collect()
}

impl Watch {
    pub fn advance(
        &mut self,
        port: &mut Port,
        metadata: &Metadata,
        out: &mut Proposals,
        source: &Source,
    ) {
        let next = match &mut self.step {
            Step::Idle if port.is_due(self.due) => Some(self.begin(port, metadata, out, source)),
            Step::Idle => None,
            Step::Locating => self.locator.poll(port, source).map(|view| match view {
                Ok(view) => self.list(port, metadata, source, view),
                Err(_) => {
                    self.unchecked = watched(metadata, source).iter().map(|(id, ..)| *id).collect();
                    Step::Idle
                }
            }),
            Step::Listing(view) => {
                self.line.poll(port).map(|all| (std::mem::take(view), all)).map(|(view, all)| {
                    let listed =
                        view::listed(all.into_iter().filter_map(|reply| reply.result.ok()));
                    self.on_ends(port, metadata, out, source, &view, &listed)
                })
            }
            Step::Reading(read) => {
                self.line.poll(port).map(|all| (std::mem::take(read), all)).map(|(read, all)| {
                    for (one, reply) in read.into_iter().zip(all) {
                        match reply.result {
                            Ok(response) => {
                                self.on_records(port, metadata, out, source, one, response)
                            }
                            Err(_) => _ = self.unchecked.insert(one.0),
                        }
                    }
                    Step::Idle
                })
            }
        };
        if let Some(step) = next {
            self.step = step;
            // A step may have had nothing to ask.
            port.after_ms(0);
        }
    }

    fn begin(
        &mut self,
        port: &mut Port,
        metadata: &Metadata,
        out: &mut Proposals,
        source: &Source,
    ) -> Step {
        self.due = port.after_ms(port.timing.refresh_ms);
        let (mut names, mut ended) = (Vec::new(), Vec::new());
        for (id, name, entry) in watched(metadata, source) {
            match port.wall().saturating_sub(entry.since_ms) < port.timing.watch_ms as i64 {
                true => names.push(name),
                false => ended.push((id, MirrorTopic { is_watched: false, ..entry })),
            }
        }
        out.replace(ended);
        if names.is_empty() {
            self.cleared.clear();
            return Step::Idle;
        }
        self.locator.ask(port, source, Lane::Watch, Some(names));
        Step::Locating
    }

    fn list(&mut self, port: &mut Port, metadata: &Metadata, source: &Source, view: View) -> Step {
        let all = watched(metadata, source);
        let topics = all.iter().filter_map(|(_, name, entry)| {
            Some((name.as_str(), view.topic(name, entry.source_id).ok()?))
        });
        view::ask_for_ends(port, (source, Lane::Watch, &mut self.line), &view, topics, false);
        Step::Listing(view)
    }

    fn on_ends(
        &mut self,
        port: &mut Port,
        metadata: &Metadata,
        out: &mut Proposals,
        source: &Source,
        view: &View,
        listed: &Listed,
    ) -> Step {
        let (mut read, mut changes) = (Vec::new(), Vec::new());
        self.unchecked.clear();
        for (id, name, entry) in watched(metadata, source) {
            let found = view.topic(&name, entry.source_id);
            let is_checked = match found {
                Ok(topic) => topic.leaders.keys().all(|index| {
                    listed.contains_key(&(name.clone(), *index))
                        && view.confirm(topic, *index).is_some()
                }),
                Err(absence) => absence == Absence::Deleted,
            };
            self.unchecked.extend((!is_checked).then_some(id));
            let Ok(topic) = found else { continue };
            let end_of = |index: i32| listed.get(&(name.clone(), index)).copied().unwrap_or(0);
            let final_of =
                |index: i32| entry.finals.get(index as usize).map_or(0, |state| state.end);
            let gained =
                topic.leaders.keys().map(|index| end_of(*index).saturating_sub(final_of(*index)));
            let gained = gained.fold(0, u64::saturating_add);
            if entry.strays > 0 {
                changes.extend(
                    (gained > entry.strays)
                        .then(|| (id, MirrorTopic { strays: gained, ..entry.clone() })),
                );
                continue;
            }
            for index in topic.leaders.keys().copied() {
                let from = self.cleared.get(&(id, index)).copied().unwrap_or(final_of(index));
                let leader = view
                    .leader(topic, index)
                    .filter(|_| end_of(index) > from && read.len() < READS_MAX);
                if let Some((address, _)) = leader {
                    let request = fetch(&name, topic.id, index, from);
                    match topic.id {
                        view::NO_ID => self.line.send(port, source, Lane::Watch, address, &request),
                        _ => self.line.fetch_by_id(port, source, Lane::Watch, address, &request),
                    }
                    read.push((id, index, gained));
                }
            }
        }
        out.replace(changes);
        Step::Reading(read)
    }

    fn on_records(
        &mut self,
        port: &mut Port,
        metadata: &Metadata,
        out: &mut Proposals,
        source: &Source,
        (id, index, gained): (TopicId, i32, u64),
        response: FetchResponse,
    ) {
        let Some(data) = response.responses.into_iter().flat_map(|topic| topic.partitions).next()
        else {
            self.unchecked.insert(id);
            return;
        };

        let entry =
            out.entry(metadata, id).filter(|entry| entry.is_of(&source.name) && entry.strays == 0);
        let (Some(entry), Some(topic)) = (entry, metadata.topic_by_id(id)) else { return };
        let end = entry.finals.get(index as usize).map_or(0, |state| state.end);
        let records = data.records.and_then(|all| all.contiguous()).unwrap_or_default();
        // The format before Kafka 0.11 has neither markers nor empty batches.
        let is_legacy = legacy::is_legacy(&records);
        let batches = split_prefix(records).map(|(batches, _)| batches).unwrap_or_default();
        let mut later = batches.iter().filter(|batch| batch.next_offset() > end as i64);
        let is_stray = is_legacy
            || later.any(|batch| !batch.attributes().control() && batch.records_count() > 0);
        // What was deleted unseen may have been records.
        if is_stray || data.error_code == ErrorCode::OFFSET_OUT_OF_RANGE.0 {
            let what = format!(
                "the source has taken records for {}-{index} after the cut-over, from offset {end} on. \
                 They are not here: move their producer, and send them again",
                topic.name
            );
            let changed = vec![(id, MirrorTopic { strays: gained, ..entry.clone() })];
            port.warn(&source.name, what);
            out.replace(changed);
        } else if let Some(last) = batches.last() {
            self.cleared.insert((id, index), last.next_offset().max(0) as u64);
        } else {
            self.unchecked.insert(id);
        }
    }
}

fn fetch(name: &str, id: [u8; 16], partition: i32, offset: u64) -> FetchRequest {
    let (fetch_offset, partition_max_bytes) = (offset as i64, READ_BYTES);
    let partitions =
        vec![FetchPartition { partition, fetch_offset, partition_max_bytes, ..Default::default() }];
    let topics = vec![FetchTopic {
        topic: name.into(),
        topic_id: Uuid(id),
        partitions,
        ..Default::default()
    }];
    FetchRequest { max_bytes: READ_BYTES, topics, ..Default::default() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mirror::fixture::{id_of, metadata, port_at, source};
    use bytes::Bytes;
    use sordini_wire::message::fetch::{FetchableTopicResponse, PartitionData};

    #[test]
    fn a_stray_record_in_the_old_format_is_reported() {
        let (all, id) = (metadata(&[("t", Phase::Stopped)]), id_of("t"));
        let message = Bytes::from(legacy::encode(0, 0, Some(1), None, None));
        let partitions =
            vec![PartitionData { records: Some(message.into()), ..Default::default() }];
        let responses = vec![FetchableTopicResponse { partitions, ..Default::default() }];
        let response = FetchResponse { responses, ..Default::default() };
        let (mut watch, mut out) = (Watch::default(), Proposals::default());
        watch.on_records(&mut port_at(0), &all, &mut out, &source(), (id, 0, 1), response);
        assert_eq!(out.entry(&all, id).map(|entry| entry.strays), Some(1));
    }
}
