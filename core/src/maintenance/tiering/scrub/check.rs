//! One read that verifies an object, or a part of it, against the checksums that name it.

use super::View;
use crate::chunk::Footer;
use crate::metadata::remote::{Chunk, CutHeader};
use crate::metadata::{Metadata, PartitionId};
use crate::seam::store::{StoreErrorKind, StoreOk, StoreRequest, StoreResult};

/// An object counts as lost once so many reads or listings in a row have missed it.
pub(super) const STRIKES_MAX: u8 = 2;
/// It counts as unreadable once so many reads in a row have ended with another error.
const ERRORS_MAX: u8 = 3;

/// What a restore or a reader needs from the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Object {
    Point(CutHeader),
    Tail(PartitionId, Chunk),
    Chunk(PartitionId, Chunk),
}

/// Bytes of an object with their CRC-32.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Span {
    pub at: u64,
    pub len: u64,
    pub crc: u32,
}

/// What a check reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    /// The footer of a chunk or the header of a point, which has the checksums of the rest.
    Summary,
    Whole,
    Span(Span),
}

/// See the module.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Check {
    pub object: Object,
    pub part: Part,
    /// How often it has found the object missing or corrupt.
    pub strikes: u8,
    /// How often it has ended with another error.
    pub errors: u8,
}

/// How an object is lost.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub(crate) enum Damage {
    #[error("missing")]
    Missing,
    #[error("corrupt")]
    Corrupt,
    #[error("unreadable")]
    Unreadable,
}

/// The result of a [`Check`].
#[derive(Clone, Debug)]
pub(crate) enum Finding {
    /// With the parts that were not read.
    Intact(Vec<Span>),
    /// The fault may have been in transit, so this check must follow.
    Suspect(Check),
    Lost(Damage),
    /// The store has failed. This check must follow once it works.
    Unknown(Check),
}

impl Object {
    pub fn key(&self) -> String {
        match self {
            Object::Point(header) => header.id.key(),
            Object::Tail(place, chunk) => chunk.name.tail_key(*place),
            Object::Chunk(place, chunk) => chunk.name.key(*place),
        }
    }

    pub fn size(&self) -> u64 {
        match self {
            Object::Point(header) => CutHeader::BYTES + header.index.0 + header.metadata.0,
            Object::Tail(_, chunk) | Object::Chunk(_, chunk) => {
                chunk.bytes + u64::from(chunk.footer_bytes)
            }
        }
    }

    /// Whether the newest point or a manifest still has it. Anything else may be deleted.
    pub fn is_needed(&self, View { metadata, index }: View<'_>) -> bool {
        match self {
            Object::Point(header) => metadata.kept_cuts().cuts.last() == Some(header),
            Object::Tail(place, chunk) => {
                index.and_then(|index| index.get(place)).is_some_and(|e| e.tail.contains(chunk))
            }
            Object::Chunk(place, chunk) => {
                metadata.manifest(*place).and_then(|m| m.object(chunk.name)).is_some()
            }
        }
    }

    /// A chunk as it is listed now. It ends earlier once its last records are uploaded again.
    pub fn as_listed(self, metadata: &Metadata) -> Object {
        let Object::Chunk(place, chunk) = self else { return self };
        let listed = metadata.manifest(place).and_then(|manifest| manifest.object(chunk.name));
        Object::Chunk(place, *listed.unwrap_or(&chunk))
    }

    /// Whether the next point can do without it.
    pub fn is_replaceable(&self, view: View<'_>) -> bool {
        match self {
            Object::Point(_) => true,
            Object::Tail(place, _) => {
                view.index.and_then(|index| index.get(place)).is_none_or(|e| e.stale.is_none())
            }
            Object::Chunk(..) => false,
        }
    }

    /// The position and size of its summary.
    fn summary(&self) -> (u64, u64) {
        match self {
            Object::Point(_) => (0, CutHeader::BYTES),
            Object::Tail(_, chunk) | Object::Chunk(_, chunk) => {
                (chunk.bytes, chunk.footer_bytes.into())
            }
        }
    }

    /// The rest of it, if these bytes are its summary.
    fn spans(&self, summary: &[u8]) -> Option<Vec<Span>> {
        match self {
            Object::Point(header) => {
                let index = Span { at: CutHeader::BYTES, len: header.index.0, crc: header.index.1 };
                let (len, crc) = header.metadata;
                let spans = [index, Span { at: index.at + index.len, len, crc }];
                let spans = spans.into_iter().filter(|span| span.len > 0);
                (CutHeader::decode(summary) == Some(*header)).then(|| spans.collect())
            }
            Object::Tail(_, chunk) | Object::Chunk(_, chunk) => {
                let blocks = Footer::verify(chunk, summary)?.blocks.into_iter();
                Some(blocks.map(|b| Span { at: b.at, len: b.len.into(), crc: b.crc }).collect())
            }
        }
    }
}

impl Check {
    pub fn new(object: Object, part: Part) -> Check {
        Check { object, part, strikes: 0, errors: 0 }
    }

    /// The check that confirms a suspicion.
    pub fn confirming(object: Object, part: Part) -> Check {
        Check { strikes: 1, ..Check::new(object, part) }
    }

    pub fn request(&self) -> StoreRequest {
        let (at, len) = match self.part {
            Part::Summary => self.object.summary(),
            Part::Whole => (0, self.object.size()),
            Part::Span(span) => (span.at, span.len),
        };
        StoreRequest::Get { key: self.object.key(), at, len }
    }

    /// Whether another error makes the object count as unreadable.
    pub fn is_last_attempt(&self) -> bool {
        self.errors + 1 >= ERRORS_MAX
    }

    pub fn judge(&self, result: &StoreResult) -> Finding {
        let damage = match result {
            Ok(StoreOk::Bytes(bytes)) => match self.verify(bytes) {
                Some(unread) => return Finding::Intact(unread),
                None => Damage::Corrupt,
            },
            Err(error) if error.kind == StoreErrorKind::NotFound => Damage::Missing,
            _ if self.is_last_attempt() => return Finding::Lost(Damage::Unreadable),
            _ => return Finding::Unknown(Check { errors: self.errors + 1, ..*self }),
        };
        match self.strikes + 1 {
            strikes if strikes < STRIKES_MAX => Finding::Suspect(Check { strikes, ..*self }),
            _ => Finding::Lost(damage),
        }
    }

    fn verify(&self, bytes: &[u8]) -> Option<Vec<Span>> {
        let slice = |(at, len): (u64, u64)| bytes.get(at as usize..(at + len) as usize);
        let has = |at, span: &Span| slice((at, span.len)).map(crc32fast::hash) == Some(span.crc);
        let is_intact = match self.part {
            Part::Summary => return self.object.spans(bytes),
            Part::Span(span) => has(0, &span),
            Part::Whole => {
                let spans = self.object.spans(slice(self.object.summary())?)?;
                spans.iter().all(|span| has(span.at, span))
            }
        };
        is_intact.then(Vec::new)
    }
}
