//! The frames of mirrors.

use super::EXTENSION;
use crate::base::mirror::messages::MirrorMessage;
use crate::base::store_status::Tagged;
use bytes::{BufMut, Bytes, BytesMut};

pub(super) const KIND: u8 = 121;

pub(super) fn put(out: &mut BytesMut, message: &MirrorMessage) {
    let mut bytes = vec![KIND];
    bytes.extend(message.to_extended());
    out.put_slice(&EXTENSION);
    out.put_slice(&bytes);
}

pub(super) fn read(bytes: &mut Bytes) -> Option<MirrorMessage> {
    Tagged::from_extended(&std::mem::take(bytes))
}
