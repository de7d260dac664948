//! The frame with which nodes find out whether they use the same object store.

use super::{EXTENSION, numbers};
use crate::base::store_status::StoreState;
use bytes::{BufMut, Bytes, BytesMut};

pub(super) const KIND: u8 = 101;

/// What a node tells another one about its store, periodically and after a change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoreView {
    /// Random, and drawn by each process.
    pub process: u64,
    /// The sender's state.
    pub state: StoreState,
    /// A hash of its URL.
    pub url: u32,
    /// The token of the probe that it has written, or 0.
    pub token: u64,
    /// The last token of the receiver that it has looked for, and whether its store has it.
    pub result: (u64, bool),
    /// Whether it waits for chunks, and so may have the last copy of offloaded records.
    pub awaits_chunks: bool,
    /// Whether it keeps a removed replica for that reason, which a new one would wait for.
    pub keeps_removed: bool,
    /// Whether it has set such records aside.
    pub has_set_aside: bool,
}

pub(super) fn put(out: &mut BytesMut, view: &StoreView) {
    out.put_slice(&EXTENSION);
    out.put_u8(KIND);
    let StoreView { process, state, url, token, result, .. } = *view;
    // Earlier releases ignore the upper half.
    let flags = (32..).zip([view.awaits_chunks, view.keeps_removed, view.has_set_aside]);
    let url = flags.fold(u64::from(url), |url, (bit, is_set)| url | (u64::from(is_set) << bit));
    let numbers = [process, state as u64, url, token, result.0, result.1.into()];
    numbers.into_iter().for_each(|number| out.put_u64(number));
}

pub(super) fn read(bytes: &mut Bytes) -> Option<StoreView> {
    let [process, state, url, token, sought, is_found] = numbers(bytes)?;
    let state = *StoreState::ALL.get(usize::try_from(state).ok()?)?;
    let [awaits_chunks, keeps_removed, has_set_aside] = [32, 33, 34].map(|b| url & (1 << b) != 0);
    let (url, result) = (url as u32, (sought, is_found != 0));
    Some(StoreView {
        process,
        state,
        url,
        token,
        result,
        awaits_chunks,
        keeps_removed,
        has_set_aside,
    })
}
