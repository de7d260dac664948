//! The positional codec of format 5: fields in order, big-endian, and a `u32` before each list or
//! string. These bytes never change.
//!
//! Later fields and variants are *additions*. They follow the whole value, where format 5's readers
//! ignore them, and are sent but never stored. In the tables, added fields follow a semicolon, and
//! an added variant names the one that those readers get instead.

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

    /// Appends its additions, and those of its parts.
    fn put_additions(&self, _out: &mut Vec<u8>) {}

    /// Takes those off the front of `input`. Unknown ones are skipped.
    fn take_additions(&mut self, _input: &mut &[u8]) -> Option<()> {
        Some(())
    }

    /// Its bytes, followed by its additions if it has any.
    fn to_extended(&self) -> Vec<u8> {
        let (mut out, mut additions) = (Vec::new(), Vec::new());
        self.put(&mut out);
        self.put_additions(&mut additions);
        if additions.iter().any(|byte| *byte != 0) {
            out.append(&mut additions);
        }
        out
    }

    /// The reverse of [`Tagged::to_extended`].
    fn from_extended(mut input: &[u8]) -> Option<Self> {
        let mut value = Self::take(&mut input)?;
        if !input.is_empty() {
            value.take_additions(&mut input)?;
        }
        Some(value)
    }

    /// The tagged fields of a message that carries it.
    fn to_tags(&self) -> UnknownTags {
        let mut tags = UnknownTags::default();
        tags.insert(STORE_TAG, self.to_extended().into());
        tags
    }

    /// None if the field is absent or malformed.
    fn from_tags(tags: &UnknownTags) -> Option<Self> {
        let field = tags.as_slice().iter().find(|field| field.tag == STORE_TAG)?;
        Self::from_extended(&field.data)
    }
}

/// Appends the added fields of a struct or variant: their count, and each with its length.
pub(crate) fn put_fields(out: &mut Vec<u8>, fields: &[Vec<u8>]) {
    out.push(fields.len() as u8);
    for field in fields {
        out.put_u32(field.len() as u32);
        out.put_slice(field);
    }
}

/// The reverse of [`put_fields`].
pub(crate) fn take_fields<'a>(input: &mut &'a [u8]) -> Option<std::vec::IntoIter<&'a [u8]>> {
    let mut fields = Vec::new();
    for _ in 0..input.try_get_u8().ok()? {
        let len = input.try_get_u32().ok()? as usize;
        let (field, rest) = input.split_at_checked(len)?;
        *input = rest;
        fields.push(field);
    }
    Some(fields.into_iter())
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

    fn put_additions(&self, out: &mut Vec<u8>) {
        self.iter().for_each(|item| item.put_additions(out));
    }

    fn take_additions(&mut self, input: &mut &[u8]) -> Option<()> {
        self.iter_mut().try_for_each(|item| item.take_additions(input))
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

    fn put_additions(&self, out: &mut Vec<u8>) {
        self.iter().for_each(|item| item.put_additions(out));
    }

    fn take_additions(&mut self, input: &mut &[u8]) -> Option<()> {
        self.iter_mut().try_for_each(|item| item.take_additions(input))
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

            fn put_additions(&self, out: &mut Vec<u8>) {
                $(Tagged::put_additions(&self.$index, out);)*
            }

            fn take_additions(&mut self, input: &mut &[u8]) -> Option<()> {
                $(Tagged::take_additions(&mut self.$index, input)?;)*
                Some(())
            }
        }
    )*};
}

tuples!((A 0, B 1), (A 0, B 1, C 2));

macro_rules! numbered {
    ($($type:ident $({ $($added:ident => $released:ident),* $(,)? })?),* $(,)?) => {$(
        impl Tagged for $type {
            fn put(&self, out: &mut Vec<u8>) {
                $($(if matches!(self, $type::$added) {
                    return out.push($type::$released as u8);
                })*)?
                out.push(*self as u8);
            }

            fn take(input: &mut &[u8]) -> Option<Self> {
                $type::ALL.get(usize::from(input.try_get_u8().ok()?)).copied()
            }

            fn put_additions(&self, out: &mut Vec<u8>) {
                $($(if matches!(self, $type::$added) {
                    return out.push(*self as u8);
                })*)?
                out.push(0);
            }

            fn take_additions(&mut self, input: &mut &[u8]) -> Option<()> {
                let number = usize::from(input.try_get_u8().ok()?);
                if let Some(added) = $type::ALL.get(number).filter(|_| number > 0) {
                    *self = *added;
                }
                Some(())
            }
        }
    )*};
}

pub(crate) use numbered;

numbered!(StoreState, FindingKind);

macro_rules! structs {
    ($($type:ident { $($field:ident),* $(; $($added:ident),*)? })*) => {$(
        impl Tagged for $type {
            fn put(&self, out: &mut Vec<u8>) {
                $(Tagged::put(&self.$field, out);)*
            }

            fn take(input: &mut &[u8]) -> Option<Self> {
                Some($type {
                    $($field: Tagged::take(input)?,)*
                    $($($added: Default::default(),)*)?
                })
            }

            fn put_additions(&self, out: &mut Vec<u8>) {
                $(Tagged::put_additions(&self.$field, out);)*
                $crate::base::store_status::put_fields(
                    out,
                    &[$($(Tagged::to_extended(&self.$added)),*)?],
                );
            }

            fn take_additions(&mut self, input: &mut &[u8]) -> Option<()> {
                $(Tagged::take_additions(&mut self.$field, input)?;)*
                let _fields = &mut $crate::base::store_status::take_fields(input)?;
                $($(if let Some(bytes) = _fields.next() {
                    self.$added = Tagged::from_extended(bytes).unwrap_or_default();
                })*)?
                Some(())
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
    ($($type:ident {
        $($number:literal $variant:ident { $($field:ident),* $(; $($added:ident),*)? })*
    })*) => {$(
        impl Tagged for $type {
            fn put(&self, out: &mut Vec<u8>) {
                match self {$(
                    $type::$variant { $($field,)* .. } => {
                        out.push($number);
                        $(Tagged::put($field, out);)*
                    }
                )*}
            }

            fn take(input: &mut &[u8]) -> Option<Self> {
                match input.try_get_u8().ok()? {
                    $($number => Some($type::$variant {
                        $($field: Tagged::take(input)?,)*
                        $($($added: Default::default(),)*)?
                    }),)*
                    _ => None,
                }
            }

            fn put_additions(&self, out: &mut Vec<u8>) {
                match self {$(
                    $type::$variant { $($field,)* $($($added,)*)? } => {
                        $(Tagged::put_additions($field, out);)*
                        $crate::base::store_status::put_fields(
                            out,
                            &[$($(Tagged::to_extended($added)),*)?],
                        );
                    }
                )*}
            }

            fn take_additions(&mut self, input: &mut &[u8]) -> Option<()> {
                match self {$(
                    $type::$variant { $($field,)* $($($added,)*)? } => {
                        $(Tagged::take_additions($field, input)?;)*
                        let _fields = &mut $crate::base::store_status::take_fields(input)?;
                        $($(if let Some(bytes) = _fields.next() {
                            *$added = Tagged::from_extended(bytes)?;
                        })*)?
                    }
                )*}
                Some(())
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
        4 Skip { topic, partition, offset, key; force }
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

    #[derive(Clone, Copy, Debug, PartialEq)]
    enum Kind {
        Released,
        Added,
    }

    impl Kind {
        const ALL: [Kind; 2] = [Kind::Released, Kind::Added];
    }

    #[derive(Debug, PartialEq)]
    struct Old {
        kind: Kind,
    }

    #[derive(Debug, PartialEq)]
    struct New {
        kind: Kind,
        remedy: String,
    }

    numbered!(Kind { Added => Released });

    structs! {
        Old { kind }
        New { kind; remedy }
    }

    #[test]
    fn additions_inside_lists_leave_the_released_bytes_alone() {
        let new =
            |kind, remedy: &str| Vec::from([0, 1].map(|_| New { kind, remedy: remedy.into() }));
        let old = |kind| vec![Old { kind }, Old { kind }];
        let (released, extended) = ([0, 0, 0, 2, 0, 0], new(Kind::Added, "r").to_extended());
        assert_eq!(old(Kind::Released).to_extended(), released);
        assert!(extended.starts_with(&released));
        assert_eq!(Vec::<New>::from_extended(&extended), Some(new(Kind::Added, "r")));
        assert_eq!(Vec::<New>::from_extended(&released), Some(new(Kind::Released, "")));
        assert_eq!(Vec::<Old>::from_extended(&extended), Some(old(Kind::Added)));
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
