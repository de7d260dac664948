//! The formats of a data directory: what may be in one, and which format brought it.
//!
//! This program reads all formats up to [`NEWEST`], and writes [`MARKED`] into the directory's file
//! `.sordini`. Everything that is stored under a number of its own has a row here:
//! a file's version, a kind of journal frame, a section of the checkpoint, a kind of record in the
//! metadata log. Writers take the version from [`version`], and recovery passes everything that it
//! reads through [`Part::known`] before it changes the directory ([`check`]).
//!
//! So whoever stores something new adds a row for it to the last format, or begins the next one if
//! that has been released, and writes a reader beside the old one. Older programs then refuse the
//! directory once it has the new part, instead of dropping what they do not know.
//! `docs/internals/formats.md` lists what each format has.

pub use crate::compatibility::check;
use std::fmt;

/// A format: what it brought.
#[derive(Debug)]
pub struct Format {
    /// The first commit or version that wrote it; none as long as it may still change.
    pub released: Option<&'static str>,
    /// What it has that the one before it had not, with the version.
    pub parts: &'static [(Part, u32)],
}

/// Something that is stored with a number or version of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// A file of the journal, but for the kinds of its frames.
    Journal,
    /// A journal frame of this kind; always of version 0.
    Frame(u8),
    /// The checkpoint's file, but for its sections.
    Checkpoint,
    /// The section of the checkpoint with this name.
    Section(u16),
    /// A record of the metadata log of this kind.
    Record(u16),
    /// Replication's hard state.
    HardState,
    /// The record of a share group's window. Version 1 adds the end of a pause as a tagged field,
    /// so the record itself still says 0, and recovery need not look for it.
    ShareWindow,
}

/// Names of the checkpoint's sections.
pub mod section {
    /// What the metadata log amounts to.
    pub const METADATA: u16 = 1;
    /// Epochs and producers of one partition.
    pub const PARTITION: u16 = 2;
}

/// Every format, the first one first. A released one never changes.
#[rustfmt::skip]
pub const FORMATS: &[Format] = &[
    Format { released: Some("3ea7256"), parts: &[
        (Part::Journal, 1),
        (Part::Frame(1), 0), (Part::Frame(2), 0), (Part::Frame(3), 0), (Part::Frame(4), 0),
        (Part::Frame(5), 0), (Part::Frame(6), 0), (Part::Frame(7), 0), (Part::Frame(8), 0),
        (Part::Frame(9), 0), (Part::Frame(10), 0),
        (Part::Checkpoint, 1),
        (Part::Section(section::METADATA), 0), (Part::Section(section::PARTITION), 0),
        (Part::Record(1), 0), (Part::Record(2), 0), (Part::Record(3), 0), (Part::Record(4), 0),
        (Part::Record(5), 0), (Part::Record(6), 0), (Part::Record(7), 0),
        (Part::HardState, 0),
    ] },
    Format { released: Some("b834833"), parts: &[
        (Part::Section(section::PARTITION), 1),
        (Part::Frame(11), 0), (Part::Frame(12), 0), (Part::Frame(13), 0), (Part::Frame(14), 0),
        (Part::Checkpoint, 2),
        (Part::Section(section::METADATA), 1), (Part::Record(8), 0),
        (Part::Record(20), 0), (Part::Record(21), 0), (Part::Record(22), 0), (Part::Record(23), 0),
        (Part::Record(30), 0), (Part::Record(31), 0),
        (Part::HardState, 1),
        (Part::Record(9), 0), (Part::Record(10), 0), (Part::Record(11), 0), (Part::Record(12), 0),
    ] },
    Format { released: Some("119bbe5"), parts: &[
        (Part::HardState, 2),
        (Part::Section(section::PARTITION), 2),
        // Written only from feature level 2 on.
        (Part::Section(section::METADATA), 2), (Part::Record(40), 0),
    ] },
    // Written only from feature level 3 on.
    Format { released: Some("98035f40"), parts: &[
        (Part::Section(section::METADATA), 3), (Part::Record(32), 0), (Part::Record(33), 0),
        // Written only once tiered storage is enabled.
        (Part::Section(section::METADATA), 4), (Part::Record(50), 0), (Part::Record(51), 0),
        (Part::Record(52), 0),
    ] },
    // Written only from feature level 4 on, as are further keys of group configs.
    Format { released: Some("9c382412"), parts: &[
        (Part::ShareWindow, 1),
        (Part::Section(section::METADATA), 5), (Part::Record(53), 0),
        (Part::Section(section::METADATA), 6), (Part::Record(60), 0),
        (Part::Section(section::METADATA), 7), (Part::Record(70), 0),
    ] },
    // Written only from feature level 5 on.
    Format { released: None, parts: &[
    ] },
];

/// Number of the newest format.
pub const NEWEST: u32 = FORMATS.len() as u32;

/// The number in `.sordini`. Later formats only add parts that wait for a feature level. Raising
/// the number at startup would prevent a rollback, and [`check`] refuses those parts anyway.
pub const MARKED: u32 = 3;

/// Something that only a newer program can have written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{part} has version {version}, which is newer than data format {NEWEST}, the latest that this \
     build supports. Run the newer sordini that wrote it, or a later one; nothing was changed"
)]
pub struct Newer {
    /// What it is.
    pub part: Part,
    /// Its version.
    pub version: u32,
}

fn rows() -> impl DoubleEndedIterator<Item = (Part, u32)> {
    FORMATS.iter().flat_map(|format| format.parts).copied()
}

/// The newest version of a part. Where that needs a feature level, its writer chooses the version.
pub fn version(part: Part) -> u32 {
    let row = rows().rfind(|(known, _)| *known == part);
    row.unwrap_or_else(|| panic!("{part} is missing from the format table")).1
}

impl Part {
    /// Refuses a version that this program does not know.
    pub fn known(self, version: u32) -> Result<(), Newer> {
        match rows().any(|row| row == (self, version)) {
            true => Ok(()),
            false => Err(Newer { part: self, version }),
        }
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Part::Journal => f.write_str("the journal file"),
            Part::Frame(kind) => write!(f, "a journal frame of kind {kind}"),
            Part::Checkpoint => f.write_str("the checkpoint"),
            Part::Section(name) => write!(f, "section {name} of the checkpoint"),
            Part::Record(kind) => write!(f, "a metadata record of kind {kind}"),
            Part::HardState => f.write_str("a log's hard state"),
            Part::ShareWindow => f.write_str("a share group's window"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::journal::FrameKind;

    /// CRC-32 of each released format, as Rust prints its parts. A new one gets a line at its
    /// release; no line ever changes.
    const RELEASED: [u32; 5] =
        [2_462_573_242, 548_479_919, 1_268_253_691, 865_318_424, 3_996_090_651];

    #[test]
    fn a_released_format_stays_as_it_is() {
        let released = FORMATS.iter().take_while(|format| format.released.is_some());
        let crcs = released.map(|f| crc32fast::hash(format!("{:?}", f.parts).as_bytes()));
        assert_eq!(
            crcs.collect::<Vec<_>>(),
            RELEASED,
            "directories with these numbers exist: what is new belongs to a format of its own"
        );
        assert!(FORMATS.len() <= RELEASED.len() + 1, "only the last one may still change");
    }

    #[test]
    fn every_kind_of_frame_has_a_row() {
        for kind in FrameKind::ALL {
            assert_eq!(version(Part::Frame(kind as u8)), 0);
        }
    }

    #[test]
    fn what_is_newer_is_named_with_the_remedy() {
        assert_eq!(Part::Checkpoint.known(1), Ok(()));
        assert_eq!(Part::Checkpoint.known(2), Ok(()));
        let said = Part::Section(9).known(3).expect_err("no such section").to_string();
        let known = format!("data format {NEWEST},");
        for word in ["section 9", "version 3", &known, "Run the newer sordini"] {
            assert!(said.contains(word), "{word}: {said}");
        }
    }
}
