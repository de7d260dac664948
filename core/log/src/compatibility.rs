//! Refuses a checkpoint or journal that a newer release has written.

use crate::checkpoint::Checkpoint;
use crate::format::{Newer, Part};
use crate::id::LogId;
use crate::journal::{Frame, JournalImage};
use bytes::Bytes;
use sordini_wire::batch::Batch;

/// Refuses a checkpoint and the journal behind it if a newer program has put something into them.
/// The contents are their owner's; only the versions at their front are read here.
pub fn check(checkpoint: &Checkpoint, image: &JournalImage) -> Result<(), Newer> {
    for section in &checkpoint.sections {
        Part::Section(section.name).known(section.version.into())?;
    }
    checkpoint.logs.iter().try_for_each(|log| hard_state(&log.hard_state))?;
    image.groups.iter().flat_map(|group| &group.frames).try_for_each(|frame| match frame {
        Frame::HardState { state, .. } => hard_state(state),
        Frame::Append { log: LogId::METADATA, bytes, .. } => records(bytes),
        _ => Ok(()),
    })
}

/// A hard state begins with its version; there may be none.
fn hard_state(state: &[u8]) -> Result<(), Newer> {
    match state.first_chunk() {
        Some(version) => Part::HardState.known(u16::from_be_bytes(*version).into()),
        None => Ok(()),
    }
}

/// A record of the metadata log begins with its kind and version. One that cannot be read is
/// damaged, which others find.
fn records(batch: &Bytes) -> Result<(), Newer> {
    let Ok(batch) = Batch::parse(batch.clone()) else { return Ok(()) };
    let Ok(records) = batch.records(batch.bytes().len()) else { return Ok(()) };
    for value in records.map_while(Result::ok).filter_map(|record| record.value) {
        if let Some([a, b, c, d]) = value.first_chunk() {
            let (kind, version) = (u16::from_be_bytes([*a, *b]), u16::from_be_bytes([*c, *d]));
            Part::Record(kind).known(version.into())?;
        }
    }
    Ok(())
}
