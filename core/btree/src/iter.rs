//! Iterators: the rest of the first leaf, whole leaves, and the rest of the last leaf.
//!
//! They step with slice patterns, which instantiate no library code.

use crate::map::Position;
use std::{mem, vec};

/// The entries of a map or of a range.
pub struct Iter<'a, K, V> {
    pub(crate) front: &'a [(K, V)],
    pub(crate) middle: &'a [Vec<(K, V)>],
    pub(crate) back: &'a [(K, V)],
    /// The entries that are left. A range does not know, since counting is linear.
    pub(crate) len: Option<usize>,
}

impl<'a, K, V> Iter<'a, K, V> {
    pub(crate) fn between(leaves: &'a [Vec<(K, V)>], bounds: Option<[Position; 2]>) -> Self {
        let (front, middle, back): (&[_], &[_], &[_]) = match bounds {
            Some([from, to]) => match &leaves[from.leaf..to.leaf + 1] {
                [first, middle @ .., last] => (&first[from.slot..], middle, &last[..to.slot]),
                only => (&only[0][from.slot..to.slot], &[], &[]),
            },
            None => (&[], &[], &[]),
        };
        Iter { front, middle, back, len: None }
    }

    fn yielded(&mut self, (key, value): &'a (K, V)) -> Option<(&'a K, &'a V)> {
        if let Some(len) = &mut self.len {
            *len -= 1;
        }
        Some((key, value))
    }
}

impl<K, V> Clone for Iter<'_, K, V> {
    fn clone(&self) -> Self {
        Iter { ..*self }
    }
}

impl<'a, K, V> Iterator for Iter<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            match (self.front, self.middle, self.back) {
                ([entry, rest @ ..], ..) => {
                    self.front = rest;
                    return self.yielded(entry);
                }
                ([], [leaf, rest @ ..], _) => (self.front, self.middle) = (leaf, rest),
                ([], [], []) => return None,
                ([], [], back) => (self.front, self.back) = (back, &[]),
            }
        }
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.len.unwrap_or(0), self.len)
    }

    fn last(mut self) -> Option<Self::Item> {
        self.next_back()
    }
}

impl<K, V> DoubleEndedIterator for Iter<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        loop {
            match (self.front, self.middle, self.back) {
                (.., [rest @ .., entry]) => {
                    self.back = rest;
                    return self.yielded(entry);
                }
                (_, [rest @ .., leaf], []) => (self.middle, self.back) = (rest, leaf),
                ([], [], []) => return None,
                (front, [], []) => (self.front, self.back) = (&[], front),
            }
        }
    }
}

/// The entries of a map or of a range, with mutable values.
pub struct IterMut<'a, K, V> {
    pub(crate) front: &'a mut [(K, V)],
    pub(crate) middle: &'a mut [Vec<(K, V)>],
    pub(crate) back: &'a mut [(K, V)],
}

impl<'a, K, V> IterMut<'a, K, V> {
    pub(crate) fn between(leaves: &'a mut [Vec<(K, V)>], bounds: Option<[Position; 2]>) -> Self {
        let none = IterMut { front: &mut [], middle: &mut [], back: &mut [] };
        let Some([from, to]) = bounds else { return none };
        match &mut leaves[from.leaf..to.leaf + 1] {
            [first, middle @ .., last] => {
                IterMut { front: &mut first[from.slot..], middle, back: &mut last[..to.slot] }
            }
            only => IterMut { front: &mut only[0][from.slot..to.slot], ..none },
        }
    }
}

impl<'a, K, V> Iterator for IterMut<'a, K, V> {
    type Item = (&'a K, &'a mut V);

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let [(key, value), rest @ ..] = mem::take(&mut self.front) {
                self.front = rest;
                return Some((key, value));
            }
            match mem::take(&mut self.middle) {
                [leaf, rest @ ..] => (self.front, self.middle) = (leaf, rest),
                [] if self.back.is_empty() => return None,
                [] => self.front = mem::take(&mut self.back),
            }
        }
    }
}

impl<K, V> DoubleEndedIterator for IterMut<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        loop {
            if let [rest @ .., (key, value)] = mem::take(&mut self.back) {
                self.back = rest;
                return Some((key, value));
            }
            match mem::take(&mut self.middle) {
                [rest @ .., leaf] => (self.middle, self.back) = (rest, leaf),
                [] if self.front.is_empty() => return None,
                [] => self.back = mem::take(&mut self.front),
            }
        }
    }
}

pub struct IntoIter<K, V> {
    pub(crate) front: vec::IntoIter<(K, V)>,
    pub(crate) middle: vec::IntoIter<Vec<(K, V)>>,
    pub(crate) back: vec::IntoIter<(K, V)>,
    pub(crate) len: usize,
}

impl<K, V> Iterator for IntoIter<K, V> {
    type Item = (K, V);

    fn next(&mut self) -> Option<(K, V)> {
        self.len = self.len.checked_sub(1)?;
        if self.front.len() == 0 {
            let Some(leaf) = self.middle.next() else { return self.back.next() };
            self.front = leaf.into_iter();
        }
        self.front.next()
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.len, Some(self.len))
    }
}

impl<K, V> DoubleEndedIterator for IntoIter<K, V> {
    fn next_back(&mut self) -> Option<(K, V)> {
        self.len = self.len.checked_sub(1)?;
        if self.back.len() == 0 {
            let Some(leaf) = self.middle.next_back() else { return self.front.next_back() };
            self.back = leaf.into_iter();
        }
        self.back.next_back()
    }
}

/// Defines an iterator over one half of each entry.
macro_rules! projection {
    ($name:ident $(<$life:lifetime>)?, $entries:ident, $half:tt, $item:ty) => {
        pub struct $name<$($life,)? K, V>(pub(crate) $entries<$($life,)? K, V>);

        impl<$($life,)? K, V> Iterator for $name<$($life,)? K, V> {
            type Item = $item;

            fn next(&mut self) -> Option<$item> {
                Some(self.0.next()?.$half)
            }

            fn size_hint(&self) -> (usize, Option<usize>) {
                self.0.size_hint()
            }

            fn last(mut self) -> Option<$item> {
                self.next_back()
            }
        }

        impl<$($life,)? K, V> DoubleEndedIterator for $name<$($life,)? K, V> {
            fn next_back(&mut self) -> Option<$item> {
                Some(self.0.next_back()?.$half)
            }
        }
    };
}

projection!(Keys<'a>, Iter, 0, &'a K);
projection!(Values<'a>, Iter, 1, &'a V);
projection!(ValuesMut<'a>, IterMut, 1, &'a mut V);
projection!(IntoKeys, IntoIter, 0, K);
projection!(IntoValues, IntoIter, 1, V);

impl<K, V> Clone for Keys<'_, K, V> {
    fn clone(&self) -> Self {
        Keys(self.0.clone())
    }
}

impl<K, V> Clone for Values<'_, K, V> {
    fn clone(&self) -> Self {
        Values(self.0.clone())
    }
}
