//! Checks a topology, and derives its tasks and internal topics from the topics that exist.

use crate::metadata::topics::check_name;
use crate::metadata::{Metadata, is_internal};
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_wire::message::streams_group_heartbeat::{CopartitionGroup, Subtopology, TopicInfo};
use sordini_wire::primitive::Str;

#[cfg(test)]
mod tests;

/// These bound the work of deriving partition counts, and of assigning.
const SUBTOPOLOGIES_MAX: usize = 1000;
const TASKS_MAX: usize = 100_000;
/// Topics that a status names.
const NAMES_SHOWN: usize = 5;

/// Kafka's status codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    StaleTopology = 0,
    MissingSourceTopics = 1,
    IncorrectlyPartitioned = 2,
    MissingInternalTopics = 3,
    ShutdownApplication = 4,
    AssignmentDelayed = 5,
}

/// Why no tasks can be assigned.
pub type Problem = (Condition, String);

/// A topology applied to the metadata.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Layout {
    /// Each subtopology's number of tasks, and whether they have state. Empty with a `problem`.
    pub tasks: BTreeMap<Str, (i32, bool)>,
    /// The partition counts of all topics, if they can be derived.
    pub partitions: BTreeMap<Str, i32>,
    /// The internal topics to create, with their partition counts.
    pub missing: Vec<TopicInfo>,
    pub problem: Option<Problem>,
}

/// The topics that a subtopology reads.
pub fn inputs(subtopology: &Subtopology) -> impl Iterator<Item = &Str> {
    let repartitioned = subtopology.repartition_source_topics.iter().map(|topic| &topic.name);
    subtopology.source_topics.iter().chain(repartitioned)
}

/// Every topic that a topology names.
pub fn topics(subtopologies: &[Subtopology]) -> BTreeSet<&Str> {
    let mut all = BTreeSet::new();
    for subtopology in subtopologies {
        all.extend(inputs(subtopology).chain(&subtopology.repartition_sink_topics));
        all.extend(subtopology.state_changelog_topics.iter().map(|topic| &topic.name));
    }
    all
}

/// What is wrong with a topology, whichever topics exist.
pub fn check(subtopologies: &[Subtopology]) -> Result<(), String> {
    if subtopologies.len() > SUBTOPOLOGIES_MAX {
        return Err(format!("A topology may have {SUBTOPOLOGIES_MAX} subtopologies."));
    }
    for name in topics(subtopologies) {
        check_name(name).map_err(|why| why.to_string())?;
        if is_internal(name) {
            return Err(format!("A topology must not use the broker's topic {name}."));
        }
    }
    let mut ids = BTreeSet::new();
    for subtopology in subtopologies {
        let id = &subtopology.subtopology_id;
        let (changelogs, repartitioned) =
            (&subtopology.state_changelog_topics, &subtopology.repartition_source_topics);
        let fault = match () {
            () if !ids.insert(id) => "occurs twice",
            () if inputs(subtopology).next().is_none() => "has no source topic",
            () if changelogs.iter().any(|topic| topic.partitions != 0) => {
                "sets the partition count of a changelog"
            }
            () if repartitioned.iter().any(|topic| topic.partitions < 0) => {
                "has a negative partition count"
            }
            () if subtopology
                .copartition_groups
                .iter()
                .any(|g| members(subtopology, g).is_none()) =>
            {
                "has a copartition group with an index out of range"
            }
            () => continue,
        };
        return Err(format!("Subtopology {id} {fault}."));
    }
    let sources = subtopologies.iter().flat_map(|subtopology| &subtopology.source_topics);
    let mut counts = sources.map(|name| (name.clone(), 1)).collect();
    derive_repartitions(&in_kafkas_order(subtopologies), &mut counts);
    match subtopologies.iter().flat_map(inputs).find(|name| !counts.contains_key(*name)) {
        Some(name) => Err(format!(
            "The partition count of {name} cannot be derived: no subtopology writes it, or only \
             one that reads it in a loop."
        )),
        None => Ok(()),
    }
}

impl Layout {
    pub fn of(subtopologies: &[Subtopology], metadata: &Metadata) -> Layout {
        let mut layout = Layout::default();
        layout.problem = layout.derive(subtopologies, metadata).err();
        if layout.problem.is_some() {
            layout.tasks.clear();
        }
        layout
    }

    fn derive(
        &mut self,
        subtopologies: &[Subtopology],
        metadata: &Metadata,
    ) -> Result<(), Problem> {
        let existing = |name: &Str| metadata.topic(name).map(|topic| topic.partitions.len() as i32);
        let sources: BTreeSet<&Str> = subtopologies.iter().flat_map(|s| &s.source_topics).collect();
        let absent: Vec<&Str> = sources.iter().copied().filter(|n| existing(n).is_none()).collect();
        if !absent.is_empty() {
            let why = format!("Source topics {} are missing.", summary(&absent));
            return Err((Condition::MissingSourceTopics, why));
        }
        let mut counts =
            sources.iter().filter_map(|n| Some(((*n).clone(), existing(n)?))).collect();
        let ordered = in_kafkas_order(subtopologies);
        derive_repartitions(&ordered, &mut counts);
        let kept = kept(&ordered, &existing);
        counts.extend(kept.clone());
        copartition(&ordered, &kept, &mut counts)?;
        let mut internal: BTreeMap<&Str, &TopicInfo> = BTreeMap::new();
        for subtopology in subtopologies {
            let tasks = most(inputs(subtopology), &counts).unwrap_or(0);
            let changelogs = &subtopology.state_changelog_topics;
            self.tasks.insert(subtopology.subtopology_id.clone(), (tasks, !changelogs.is_empty()));
            // A table's source topic can be its changelog, and is the application's to create.
            let own = changelogs.iter().chain(&subtopology.repartition_source_topics);
            for topic in own.filter(|topic| !sources.contains(&topic.name)) {
                counts.entry(topic.name.clone()).or_insert(tasks);
                internal.insert(&topic.name, topic);
            }
        }
        self.partitions = counts;
        if self.tasks.values().map(|(tasks, _)| *tasks as usize).sum::<usize>() > TASKS_MAX {
            return Err(incorrect(format!("The topology has more than {TASKS_MAX} tasks.")));
        }
        let mut missing = Vec::new();
        for (name, topic) in internal {
            match (existing(name), self.partitions[name]) {
                (None, partitions) => missing.push(TopicInfo { partitions, ..topic.clone() }),
                (Some(found), expected) if found != expected => {
                    let why = format!("Topic {name} has {found} partitions, but needs {expected}.");
                    return Err(incorrect(why));
                }
                _ => {}
            }
        }
        self.missing = missing;
        let names: Vec<&Str> = self.missing.iter().map(|topic| &topic.name).collect();
        let why = format!("Internal topics {} are missing.", summary(&names));
        names.is_empty().then_some(()).ok_or((Condition::MissingInternalTopics, why))
    }
}

fn incorrect(why: String) -> Problem {
    (Condition::IncorrectlyPartitioned, why)
}

fn most<'a>(names: impl Iterator<Item = &'a Str>, counts: &BTreeMap<Str, i32>) -> Option<i32> {
    names.filter_map(|name| counts.get(name).copied()).max()
}

/// Derived counts depend on the order of the subtopologies. Kafka's is that of a Java `HashMap` by
/// their IDs, which Kafka Streams fills in numeric order.
fn in_kafkas_order(subtopologies: &[Subtopology]) -> Vec<&Subtopology> {
    let buckets = (subtopologies.len() * 4).div_ceil(3).next_power_of_two().max(16) as u32;
    let mut ordered: Vec<&Subtopology> = subtopologies.iter().collect();
    ordered.sort_by_cached_key(|subtopology| {
        let id = &subtopology.subtopology_id;
        let hash = id.encode_utf16().fold(0u32, |h, c| h.wrapping_mul(31).wrapping_add(c.into()));
        ((hash ^ (hash >> 16)) % buckets, id.len(), id.clone())
    });
    ordered
}

/// A repartition topic gets its own count, or the largest among the inputs of its first writer that
/// are known by then. Kafka makes passes over all subtopologies; here a pass has only those that
/// have got an input.
fn derive_repartitions(ordered: &[&Subtopology], counts: &mut BTreeMap<Str, i32>) {
    counts.extend(fixed(ordered));
    let mut readers: BTreeMap<&Str, Vec<usize>> = BTreeMap::new();
    for (index, subtopology) in ordered.iter().enumerate() {
        inputs(subtopology).for_each(|name| readers.entry(name).or_default().push(index));
    }
    let mut visits: BTreeSet<(usize, usize)> = (0..ordered.len()).map(|index| (0, index)).collect();
    let mut is_done = vec![false; ordered.len()];
    while let Some((pass, index)) = visits.pop_first() {
        if is_done[index] {
            continue;
        }
        let Some(count) = most(inputs(ordered[index]), counts) else { continue };
        is_done[index] = true;
        for sink in &ordered[index].repartition_sink_topics {
            counts.entry(sink.clone()).or_insert(count);
            let readers = readers.remove(sink).into_iter().flatten();
            visits.extend(readers.map(|reader| (pass + usize::from(reader < index), reader)));
        }
    }
}

/// The repartition topics whose partition counts the application has set.
fn fixed(subtopologies: &[&Subtopology]) -> BTreeMap<Str, i32> {
    let all = subtopologies.iter().flat_map(|subtopology| &subtopology.repartition_source_topics);
    all.filter(|t| t.partitions > 0).map(|t| (t.name.clone(), t.partitions)).collect()
}

/// The other repartition topics that keep a count, however it was derived: those that exist, and
/// those that were deleted while the changelog of their reader stayed.
fn kept(
    subtopologies: &[&Subtopology],
    existing: &dyn Fn(&Str) -> Option<i32>,
) -> BTreeMap<Str, i32> {
    let (fixed, mut kept) = (fixed(subtopologies), BTreeMap::new());
    for subtopology in subtopologies {
        let is_open = |name: &Str| existing(name).is_none() && !fixed.contains_key(name);
        let changelog = subtopology.state_changelog_topics.iter().find_map(|t| existing(&t.name));
        let tasks = changelog.filter(|_| inputs(subtopology).all(is_open));
        let names = subtopology.repartition_source_topics.iter().map(|topic| &topic.name);
        let names = names.filter(|name| !fixed.contains_key(*name));
        kept.extend(names.filter_map(|name| Some((name.clone(), existing(name).or(tasks)?))));
    }
    kept
}

/// Gives the topics of each copartition group one count. Only derived counts can yield.
fn copartition(
    ordered: &[&Subtopology],
    kept: &BTreeMap<Str, i32>,
    counts: &mut BTreeMap<Str, i32>,
) -> Result<(), Problem> {
    let fixed = fixed(ordered);
    // In Kafka, a count that is set anywhere in the topology decides a join of derived topics.
    let chosen = fixed.values().next().copied().filter(|one| fixed.values().all(|n| n == one));
    for subtopology in ordered {
        for group in &subtopology.copartition_groups {
            let (sources, repartitioned) = members(subtopology, group).unwrap_or_default();
            let is_set = |name: &&&Str| fixed.contains_key(**name) || kept.contains_key(**name);
            let set: Vec<&Str> =
                sources.iter().chain(repartitioned.iter().filter(is_set)).copied().collect();
            let count = most(set.iter().copied(), counts);
            if set.iter().any(|name| counts.get(*name).copied() != count) {
                let why = format!("Topics {} are joined, but differ in partitions.", summary(&set));
                return Err(incorrect(why));
            }
            if let Some(count) = count.or(chosen).or(most(repartitioned.iter().copied(), counts)) {
                counts.extend(repartitioned.into_iter().map(|name| (name.clone(), count)));
            }
        }
    }
    Ok(())
}

/// The source topics and the repartition topics of a copartition group.
fn members<'a>(
    subtopology: &'a Subtopology,
    group: &CopartitionGroup,
) -> Option<(Vec<&'a Str>, Vec<&'a Str>)> {
    let source = |index: &i16| subtopology.source_topics.get(*index as usize);
    let repartitioned =
        |index: &i16| Some(&subtopology.repartition_source_topics.get(*index as usize)?.name);
    let sources = group.source_topics.iter().map(source).collect::<Option<_>>()?;
    let others =
        group.repartition_source_topics.iter().map(repartitioned).collect::<Option<_>>()?;
    group.source_topic_regex.is_empty().then_some((sources, others))
}

fn summary(names: &[&Str]) -> String {
    let shown: Vec<&str> = names.iter().take(NAMES_SHOWN).map(|name| name.as_str()).collect();
    match names.len() - shown.len() {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}
