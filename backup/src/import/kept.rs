//! The directories in which a replica has set records aside, as the source of an import.

use super::kafka::{KafkaLog, Place, Source};
use super::new_id;
use crate::disk::Disk;
use crate::host::Host;
use crate::text::names;
use anyhow::{Context, Result, ensure};
use sordini_log::names::NAME_MAX;
use sordini_log::storage::Aside;
use sordini_wire::primitive::Uuid;
use std::path::{Path, PathBuf};

const AFTER_A_CRASH: &str =
    "After a crash, only the directory with the highest serial number may be complete";

/// The directory at this path, if it is named like one.
pub fn parse(path: &Path) -> Option<Aside> {
    Aside::parse(path.file_name()?.to_str()?)
}

/// What a restore says if its sources have such directories.
pub fn note(disk: &dyn Disk, data: &[PathBuf]) -> Option<String> {
    let entries = |dir: &PathBuf| {
        Vec::from_iter(disk.names(dir).unwrap_or_default().iter().map(|name| dir.join(name)))
    };
    let kept = data.iter().flat_map(entries).filter(|path| parse(path).is_some());
    let kept = Vec::from_iter(kept.map(|path| path.display().to_string()));
    (!kept.is_empty()).then(|| {
        format!("the records in {} were not read: `sordini import` rescues them", names(kept))
    })
}

/// Each becomes a partition with its old offsets. The other partitions of its topic are empty.
pub fn find(host: &dyn Host, dirs: &[PathBuf]) -> Result<Source> {
    let cluster_id = Some(Uuid::from(new_id(host)?).to_string());
    let mut source = Source { cluster_id, is_kept: true, ..Source::default() };
    for path in dirs {
        let shown = path.display();
        let aside = parse(path)
            .with_context(|| format!("{shown} is no -kept directory: import it on its own"))?;
        let mut log = KafkaLog::read(host.disk(), path, aside.offsets.start.0)
            .with_context(|| format!("cannot read {shown}"))?;
        ensure!(!log.segments.is_empty(), "{shown} has no records. {AFTER_A_CRASH}");
        log.lost.extend(Some(log.start..log.first()).filter(|missing| !missing.is_empty()));
        // A file may go on with batches that were truncated, or that the next one has too.
        log.end = aside.offsets.end.0;
        let ends = Vec::from_iter(log.segments.iter().skip(1).map(|next| next.base));
        for (segment, end) in log.segments.iter_mut().zip(ends.into_iter().chain([log.end])) {
            segment.next = Some(end);
        }
        let (name, index) = place(&aside);
        let topic = source.topics.entry(name.clone()).or_default();
        topic.partitions = topic.partitions.max(index + 1);
        topic.settings.insert("retention.ms".into(), "-1".into());
        ensure!(
            source.logs.insert((name.clone(), index), log).is_none(),
            "two directories have records of {name}-{index}: import each on its own. \
             {AFTER_A_CRASH}"
        );
    }
    for (name, topic) in &source.topics {
        (0..topic.partitions).for_each(|i| _ = source.logs.entry((name.clone(), i)).or_default());
    }
    source.notes.push(
        "topics have the default configs, and retention.ms=-1. A replica that was away may end \
         with records that were never committed, and a transaction that is aborted here because it \
         is open may have been committed later"
            .into(),
    );
    Ok(source)
}

/// A name that was shortened has lost its index, so its log becomes a topic of its own.
fn place(aside: &Aside) -> Place {
    let name = &*aside.partition;
    if aside.name().len() == NAME_MAX {
        return (format!("{name}.{}", aside.id.0.0), 0);
    }
    let name = name.strip_suffix(&format!(".{}", aside.id.0.0)).unwrap_or(name);
    let index = |text: &str| text.parse().ok().filter(|index| *index < 1_000_000);
    let place = name.rsplit_once('-').and_then(|(topic, text)| Some((topic, index(text)?)));
    let (topic, index) = place.unwrap_or((name, 0));
    (topic.into(), index)
}
