//! The object by which a restore notices that the prefix's cluster still runs.

use super::CutId;
use bytes::Bytes;

/// What the controller writes periodically. It is the only object that is ever overwritten.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Heartbeat {
    /// When it was written, ms.
    pub written_ms: i64,
    /// The time until the next one, ms.
    pub interval_ms: u64,
    /// The newest cut.
    pub cut: CutId,
    /// Until this time nothing had changed since that cut, ms.
    pub current_ms: i64,
}

impl Heartbeat {
    /// Its key.
    pub const KEY: &str = "cuts/heartbeat";
    /// An upper bound of its size.
    pub const BYTES_MAX: u64 = 256;

    /// A line of text that ends with its CRC-32.
    pub fn encode(&self) -> Bytes {
        let Heartbeat { written_ms, interval_ms, cut: CutId { owner, number }, current_ms } = self;
        let line =
            format!("sordini-heartbeat-1 {written_ms} {interval_ms} {owner} {number} {current_ms}");
        format!("{line} {:08x}\n", crc32fast::hash(line.as_bytes())).into()
    }

    /// The inverse of [`Heartbeat::encode`].
    pub fn decode(bytes: &[u8]) -> Option<Heartbeat> {
        let mut fields = std::str::from_utf8(bytes).ok()?.split(' ').skip(1);
        let mut next = || fields.next()?.parse::<i128>().ok();
        let (written_ms, interval_ms) = (next()? as i64, next()? as u64);
        let cut = CutId { owner: next()? as u64, number: next()? as u64 };
        let heartbeat = Heartbeat { written_ms, interval_ms, cut, current_ms: next()? as i64 };
        (heartbeat.encode() == bytes).then_some(heartbeat)
    }
}
