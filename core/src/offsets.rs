//! Looking offsets up by time, segment by segment, where the answer may need the disk.
//!
//! A lookup has one slot per partition. What lies in memory is answered at once; a cold segment is asked where
//! its bytes are, and if nothing there fits, the next one is.

use crate::base::{Call, Needs};
use crate::fetch::ReadError;
use crate::partition_answers::PartitionAnswers;
use sordini_log::{Generation, LogId, Mono, Offset, SegmentName, TimeQuery};
use sordini_wire::message::list_offsets::ListOffsetsPartitionResponse;
use sordini_wire::primitive::Str;

/// A record found by its time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timed {
    /// Its offset.
    pub offset: Offset,
    /// Its timestamp, ms.
    pub timestamp: i64,
}

/// What a slot came to: a record, nothing, or an error.
pub type Answer = Result<Option<Timed>, ReadError>;

/// A search through one log.
#[derive(Clone, Debug)]
pub struct Search {
    /// The log.
    pub log: LogId,
    /// Its generation when the search began.
    pub generation: Generation,
    /// What is looked for, and what was found so far.
    pub query: TimeQuery,
    /// Where the search goes on.
    pub from: Offset,
    /// Where it ends.
    pub until: Offset,
    /// The segment that the disk was asked to search last.
    pub segment: Option<SegmentName>,
}

/// A ListOffsets whose searches are under way: slot by slot what was asked, and the answers.
#[derive(Clone, Debug)]
pub struct Lookup {
    /// Slots and their answers.
    pub answers: PartitionAnswers<Answer>,
    pub(crate) searches: Vec<Search>,
    /// The request's shape, for the answer.
    pub shape: Shape,
    /// When it is answered with what was found by then, if the request says so.
    pub due: Option<Mono>,
}

impl Lookup {
    /// A lookup with one slot for each search.
    pub fn new(call: Call, shape: Shape, searches: Vec<Search>, due: Option<Mono>) -> Lookup {
        Lookup { answers: PartitionAnswers::new(call, searches.len()), searches, shape, due }
    }

    /// The log of each slot.
    pub fn logs(&self) -> Vec<LogId> {
        self.searches.iter().map(|s| s.log).collect()
    }
}

/// Names and numbers of the partitions that were asked for, and answers that were known at once.
#[derive(Clone, Debug, Default)]
pub struct Shape {
    pub(crate) topics: Vec<(Str, Vec<Asked>)>,
    /// What an answer needs that shows where logs start.
    pub(crate) needs: Needs,
}

/// A partition's place: an answer, or the search that gives it.
#[derive(Clone, Debug)]
pub(crate) struct Asked {
    pub(crate) partition: i32,
    pub(crate) ready: Option<ListOffsetsPartitionResponse>,
}
