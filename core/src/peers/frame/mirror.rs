//! The frames of mirrors.

use super::EXTENSION;
use crate::base::mirror::messages::MirrorMessage;
use crate::base::store_status::Tagged;
use bytes::{BufMut, Bytes, BytesMut};

pub(super) const KIND: u8 = 121;

pub(super) fn put(out: &mut BytesMut, message: &MirrorMessage) {
    let mut bytes = vec![KIND];
    Tagged::put(message, &mut bytes);
    out.put_slice(&EXTENSION);
    out.put_slice(&bytes);
}

pub(super) fn read(bytes: &mut Bytes) -> Option<MirrorMessage> {
    Tagged::take(&mut &std::mem::take(bytes)[..])
}
