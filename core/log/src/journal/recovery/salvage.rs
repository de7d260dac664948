//! What can be saved of a group that was durable and is damaged.
//!
//! Every frame carries checksums over all of itself, but a misdirected sector holds valid frames of
//! another group. So a frame counts only if the group's footer names it, or the echo in the next
//! group's. Where each frame begins is known from the footer, or, without it, from the frame before.

use super::super::frame::{Frame, FrameKind, Identity};
use super::super::group::{Echo, Footer};
use crate::id::Offset;
use bytes::Bytes;

/// What is left of a group.
pub(super) struct Saved {
    /// Frames in order, lost appends replaced by marks. What an identity says in full is not lost with its frame.
    pub frames: Vec<Frame>,
    /// What is lost.
    pub lost: Vec<Identity>,
    /// Whether more is lost than `lost` names.
    pub unknown: bool,
}

pub(super) fn salvage(payload: &Bytes, footer: Option<&Footer>, echo: Option<&Echo>) -> Saved {
    let mut saved = Saved { frames: vec![], lost: vec![], unknown: false };
    match footer {
        Some(footer) => {
            for entry in footer.entries() {
                match prove(payload, &entry) {
                    Some(frame) => saved.frames.push(frame),
                    None => saved.lose(entry),
                }
            }
        }
        None => saved.walk(payload, echo),
    }
    saved
}

/// The frame that `entry` speaks of, if all of it is right.
fn prove(payload: &Bytes, entry: &Identity) -> Option<Frame> {
    let at = entry.at as usize;
    let (frame, _) = Frame::decode(payload, at).ok()?;
    frame.prove(at).ok()?;
    (frame.identity(entry.at, &frame.head()) == *entry).then_some(frame)
}

/// Removes a frame from what an echo names, if it is the next one of its log there.
fn take_expected(expected: &mut Vec<Identity>, found: &Identity) -> bool {
    if found.kind == FrameKind::Seal {
        return true;
    }
    let Some(i) = expected.iter().position(|entry| entry.log == found.log) else { return false };
    let entry = &mut expected[i];
    let begins = (entry.kind, entry.base) == (found.kind, found.base);
    if begins && found.kind == FrameKind::Append && found.last < entry.last {
        entry.base = found.last + 1;
        return true;
    }
    // An echo has no checksum for appends that it has merged.
    let is_merged = found.kind == FrameKind::Append && entry.crc == 0;
    let is_same = begins && entry.last == found.last && (is_merged || entry.crc == found.crc);
    if is_same {
        expected.remove(i);
    }
    is_same
}

impl Saved {
    /// Takes frames from the beginning until one cannot be read or is not the group's, and loses
    /// what else the echo names.
    fn walk(&mut self, payload: &Bytes, echo: Option<&Echo>) {
        self.unknown = !echo.is_some_and(|e| e.whole);
        let mut expected = echo.map_or_else(Vec::new, |e| e.entries.clone());
        let mut at = 0;
        while let Ok((frame, next)) = Frame::decode(payload, at) {
            let identity = frame.identity(at as u32, &frame.head());
            if !take_expected(&mut expected, &identity) && !self.unknown {
                break;
            }
            match frame.prove(at) {
                Ok(()) => self.frames.push(frame),
                Err(_) => self.lose(identity),
            }
            at = next;
        }
        expected.into_iter().for_each(|entry| self.lose(entry));
    }

    fn lose(&mut self, id: Identity) {
        let Identity { kind, log, base, last, .. } = id;
        let frame = match kind {
            FrameKind::Append | FrameKind::Stored => {
                let (epoch, from, to) = (id.epoch, Offset(base), Offset(last + 1));
                Frame::FaultyMark { log, epoch, from, to }
            }
            // Their identity says all that they say.
            FrameKind::LogStart => Frame::LogStart { log, start: Offset(base) },
            FrameKind::FaultyMark => {
                Frame::FaultyMark { log, epoch: id.epoch, from: Offset(base), to: Offset(last) }
            }
            FrameKind::Boot => Frame::Boot { boot: base, rolls: last > 0 },
            FrameKind::Roll => Frame::Roll { log, base: Offset(base) },
            FrameKind::Restart => {
                let (start, previous) = (Offset(base), id.epoch);
                Frame::Restart { log, start, previous, state_bytes: last }
            }
            _ => return self.lost.push(id),
        };
        self.frames.push(frame);
        self.lost.push(id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{Epoch, LogId};
    use sordini_wire::batch::BatchBuilder;
    use sordini_wire::codec::Codec;

    fn append(base: u64, count: u64) -> Frame {
        let mut builder = BatchBuilder::new(Codec::None).base_offset(base as i64);
        (0..count).for_each(|_| builder.push(0, None, Some(&[7; 30]), &[]));
        let batch = builder.build_batch();
        let (base, last, crc) = (Offset(base), Offset(base + count - 1), batch.crc());
        let (log, epoch, bytes) = (LogId(7), Epoch(0), batch.into_bytes());
        Frame::Append { log, epoch, base, last, crc, bytes }
    }

    /// A group without a footer, where each of its frames begins, and what the next group says of it.
    fn group(frames: &[Frame]) -> (Vec<u8>, Vec<usize>, Echo) {
        let (mut payload, mut starts, mut identities) = (vec![], vec![], vec![]);
        for frame in frames {
            starts.push(payload.len());
            identities.push(frame.identity(payload.len() as u32, &frame.head()));
            payload.extend(frame.head());
            payload.extend(frame.payload().concat());
        }
        (payload, starts, Echo::of(identities.into_iter()))
    }

    /// What is lost, in order, but for where it was: an append for each of its offsets.
    fn named(lost: impl IntoIterator<Item = Identity>) -> Vec<(FrameKind, u64)> {
        let each = |id: Identity| {
            let last = if id.kind == FrameKind::Append { id.last } else { id.base };
            (id.base..=last).map(move |base| (id.kind, base))
        };
        let lost = lost.into_iter().filter(|id| id.kind != FrameKind::Seal);
        let mut all: Vec<_> = lost.flat_map(each).collect();
        all.sort_by_key(|(kind, base)| (*kind as u8, *base));
        all
    }

    #[test]
    fn without_its_footer_a_group_has_lost_exactly_what_cannot_be_read() {
        let log = LogId(7);
        let frames = [
            append(0, 3),
            Frame::Seal,
            Frame::Boot { boot: 9, rolls: true },
            append(3, 1),
            append(4, 4),
            Frame::LogStart { log, start: Offset(2) },
            Frame::Roll { log, base: Offset(8) },
            append(8, 2),
            append(10, 1),
        ];
        let (payload, starts, echo) = group(&frames);
        let identity = |frame: &Frame| frame.identity(0, &frame.head());
        for (kept, end) in starts.iter().enumerate() {
            let left = Bytes::copy_from_slice(&payload[..*end]);
            let saved = salvage(&left, None, Some(&echo));
            assert_eq!(saved.frames[..kept], frames[..kept]);
            assert_eq!(
                named(saved.lost),
                named(frames[kept..].iter().map(identity)),
                "{kept} kept"
            );
            let says_all = |f: &&Frame| matches!(f, Frame::Boot { .. } | Frame::Roll { .. });
            for frame in frames[kept..].iter().filter(says_all) {
                assert!(saved.frames.contains(frame), "{frame:?} with {kept} kept");
            }
            assert!(!saved.unknown && salvage(&left, None, None).unknown);
        }
        // A batch that rots costs nothing but itself.
        for (i, frame) in frames.iter().enumerate().filter(|(_, f)| f.kind() == FrameKind::Append) {
            let mut payload = payload.clone();
            payload[starts[i] + frame.len() - 1] ^= 1;
            let saved = salvage(&Bytes::from(payload), None, Some(&echo));
            assert_eq!(named(saved.lost), named([identity(frame)]));
            assert_eq!(saved.frames.len(), frames.len());
        }
    }

    #[test]
    fn frames_of_another_group_are_not_salvaged() {
        let state = |byte| Frame::HardState { log: LogId(7), state: Bytes::from(vec![byte; 20]) };
        for (own, foreign) in [(append(11, 1), append(6, 1)), (state(2), state(1))] {
            let (_, _, echo) = group(std::slice::from_ref(&own));
            let (payload, ..) = group(std::slice::from_ref(&foreign));
            let saved = salvage(&Bytes::from(payload), None, Some(&echo));
            assert!(!saved.frames.contains(&foreign));
            assert_eq!((saved.lost, saved.unknown), (vec![own.identity(0, &own.head())], false));
        }
    }

    /// Nothing of the group can be read, and the next one's echo names these frames.
    #[test]
    fn what_an_identity_says_in_full_is_not_lost_with_its_frame() {
        let id = |kind, base, last| Identity {
            kind,
            at: 0,
            log: LogId(7),
            epoch: Epoch(0),
            base,
            last,
            crc: 0,
        };
        let entries = vec![
            id(FrameKind::Append, 4, 5),
            id(FrameKind::LogStart, 3, 0),
            id(FrameKind::FaultyMark, 1, 2),
            id(FrameKind::Boot, 9, 0),
            id(FrameKind::HardState, 0, 0),
        ];
        let lost = entries.len();
        let saved = salvage(&Bytes::new(), None, Some(&Echo { entries, whole: true }));
        let log = LogId(7);
        let expected = [
            Frame::FaultyMark { log, epoch: Epoch(0), from: Offset(4), to: Offset(6) },
            Frame::LogStart { log, start: Offset(3) },
            Frame::FaultyMark { log, epoch: Epoch(0), from: Offset(1), to: Offset(2) },
            Frame::Boot { boot: 9, rolls: false },
        ];
        assert_eq!(saved.frames, expected);
        assert_eq!((saved.lost.len(), saved.unknown), (lost, false));
    }
}
