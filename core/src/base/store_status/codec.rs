//! The bytes of a tagged field: its fields in order, big-endian, and a `u32` before each list or
//! string. A reader ignores what follows, so a later release can append fields.

use super::{ChunkRange, Finding, FindingKind, STORE_TAG};
use super::{StoreCommand, StoreReply, StoreState, StoreStatus};
use bytes::{Buf, BufMut};
use sordini_wire::table::UnknownTags;

/// A value that travels under [`STORE_TAG`].
pub trait Tagged: Sized {
    /// Appends its bytes.
    fn put(&self, out: &mut Vec<u8>);

    /// Takes it off the front of `input`.
    fn take(input: &mut &[u8]) -> Option<Self>;

    /// The tagged fields of a message that carries it.
    fn to_tags(&self) -> UnknownTags {
        let (mut tags, mut out) = (UnknownTags::default(), Vec::new());
        self.put(&mut out);
        tags.insert(STORE_TAG, out.into());
        tags
    }

    /// None if the field is absent or malformed.
    fn from_tags(tags: &UnknownTags) -> Option<Self> {
        let field = tags.as_slice().iter().find(|field| field.tag == STORE_TAG)?;
        Self::take(&mut &field.data[..])
    }
}

impl Tagged for () {
    fn put(&self, _: &mut Vec<u8>) {}

    fn take(_: &mut &[u8]) -> Option<()> {
        Some(())
    }
}

macro_rules! integers {
    ($($type:ty),*) => {$(
        impl Tagged for $type {
            fn put(&self, out: &mut Vec<u8>) {
                out.put_slice(&self.to_be_bytes());
            }

            fn take(input: &mut &[u8]) -> Option<Self> {
                let (bytes, rest) = input.split_first_chunk()?;
                *input = rest;
                Some(<$type>::from_be_bytes(*bytes))
            }
        }
    )*};
}

integers!(u8, u32, i32, u64, i64);

impl Tagged for bool {
    fn put(&self, out: &mut Vec<u8>) {
        out.push(u8::from(*self));
    }

    fn take(input: &mut &[u8]) -> Option<bool> {
        input.try_get_u8().ok().map(|byte| byte != 0)
    }
}

impl Tagged for String {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_u32(self.len() as u32);
        out.put_slice(self.as_bytes());
    }

    fn take(input: &mut &[u8]) -> Option<String> {
        let len = input.try_get_u32().ok()? as usize;
        let (text, rest) = input.split_at_checked(len)?;
        *input = rest;
        String::from_utf8(text.to_vec()).ok()
    }
}

impl<T: Tagged> Tagged for Option<T> {
    fn put(&self, out: &mut Vec<u8>) {
        out.push(u8::from(self.is_some()));
        self.iter().for_each(|value| value.put(out));
    }

    fn take(input: &mut &[u8]) -> Option<Option<T>> {
        if <bool as Tagged>::take(input)? { T::take(input).map(Some) } else { Some(None) }
    }
}

impl<T: Tagged> Tagged for Vec<T> {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_u32(self.len() as u32);
        self.iter().for_each(|item| item.put(out));
    }

    fn take(input: &mut &[u8]) -> Option<Vec<T>> {
        // It grows as items are read, so a wrong count costs nothing.
        (0..input.try_get_u32().ok()?).map(|_| T::take(input)).collect()
    }
}

macro_rules! tuples {
    ($(($($type:ident $index:tt),*)),*) => {$(
        impl<$($type: Tagged),*> Tagged for ($($type,)*) {
            fn put(&self, out: &mut Vec<u8>) {
                $(Tagged::put(&self.$index, out);)*
            }

            fn take(input: &mut &[u8]) -> Option<Self> {
                Some(($($type::take(input)?,)*))
            }
        }
    )*};
}

tuples!((A 0, B 1), (A 0, B 1, C 2));

macro_rules! numbered {
    ($($type:ident),*) => {$(
        impl Tagged for $type {
            fn put(&self, out: &mut Vec<u8>) {
                out.push(*self as u8);
            }

            fn take(input: &mut &[u8]) -> Option<Self> {
                $type::ALL.get(usize::from(input.try_get_u8().ok()?)).copied()
            }
        }
    )*};
}

pub(crate) use numbered;

numbered!(StoreState, FindingKind);

macro_rules! structs {
    ($($type:ident { $($field:ident),* })*) => {$(
        impl Tagged for $type {
            fn put(&self, out: &mut Vec<u8>) {
                $(Tagged::put(&self.$field, out);)*
            }

            fn take(input: &mut &[u8]) -> Option<Self> {
                Some($type { $($field: Tagged::take(input)?),* })
            }
        }
    )*};
}

pub(crate) use structs;

structs! {
    Finding { kind, topic, partition, from, to, detail }
    ChunkRange { topic, partition, from, to, bytes, max_timestamp }
    StoreStatus {
        node, is_controller, state, detail, claim, detects_copies, has_tiered_topics, point_age_ms,
        point_interval_ms, left_over, findings, omitted, has_point
    }
}

macro_rules! enums {
    ($($type:ident { $($number:literal $variant:ident { $($field:ident),* })* })*) => {$(
        impl Tagged for $type {
            fn put(&self, out: &mut Vec<u8>) {
                match self {$(
                    $type::$variant { $($field),* } => {
                        out.push($number);
                        $(Tagged::put($field, out);)*
                    }
                )*}
            }

            fn take(input: &mut &[u8]) -> Option<Self> {
                match input.try_get_u8().ok()? {
                    $($number => Some($type::$variant { $($field: Tagged::take(input)?),* }),)*
                    _ => None,
                }
            }
        }
    )*};
}

pub(crate) use enums;

enums! {
    StoreCommand {
        0 PlanMove {}
        1 PlanClean {}
        2 Poll { job }
        3 Execute { job, local_starts }
        4 Skip { topic, partition, offset, key }
    }
    StoreReply {
        0 Working { job, done, total }
        1 Move { job, chunks, missing, keeps_points, warning }
        2 Clean { job, points, tails, chunks, more }
        3 Chunk { key, range }
        4 Done {}
        5 Waiting { why }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round_trip<T: Tagged + PartialEq + std::fmt::Debug>(value: T) {
        let mut bytes = Vec::new();
        value.put(&mut bytes);
        for len in 0..bytes.len() {
            assert_eq!(T::take(&mut &bytes[..len]), None);
        }
        assert_eq!(T::from_tags(&value.to_tags()), Some(value));
    }

    #[test]
    fn values_come_back_whole_or_not_at_all() {
        StoreState::ALL.into_iter().for_each(round_trip);
        FindingKind::ALL.into_iter().for_each(round_trip);
        let findings = vec![Finding { topic: "t".into(), to: 9, ..Finding::default() }];
        round_trip(StoreStatus { left_over: Some(3), findings, ..StoreStatus::default() });
        round_trip(StoreCommand::Execute { job: 7, local_starts: vec![("t".into(), 1, 2)] });
        round_trip(StoreReply::Chunk { key: "k".into(), range: ChunkRange::default() });
    }
}
