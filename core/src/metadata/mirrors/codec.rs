//! The record of mirrors, and their part of the metadata section.
//!
//! ```text
//! record:  u8 0 | str name | u32 length | u8 exists | mirror
//!          u8 1 | 16 bytes topic | u32 length | entry
//!          u8 2 | str mirror | ACL | u8 is copied
//!          u8 3 | str mirror | quota | u8 is copied | f64 amount
//! section: u64 changed at | u32 records, which rebuild the state | u32 used IDs: 16 bytes
//! ```
//!
//! A mirror and an entry are their fields in the order below, encoded as in [`Tagged`].

use super::{Mirror, MirrorChange, MirrorState, MirrorTopic};
use crate::base::store_status::{Tagged, structs};
use crate::metadata::quotas::put_quota;
use crate::metadata::records::{Reader, put_acl, put_str};
use crate::metadata::{Metadata, RecordError};
use crate::quota::Amount;
use bytes::{BufMut, BytesMut};
use sordini_log::Offset;

structs! {
    Mirror {
        source, credentials, cluster_id, throttle_bytes, without, patterns, is_paused, finished,
        stop_timeout_ms, stop_error, pause_ms
    }
    MirrorTopic {
        mirror, source_id, phase, generation, revision, since_ms, synced_ms, has_caught_up,
        failures, may_skip, attempt, fence, is_lifted, versions, finals, is_forced, is_watched,
        strays
    }
}

fn put_value(out: &mut BytesMut, value: &impl Tagged) {
    let mut bytes = Vec::new();
    Tagged::put(value, &mut bytes);
    out.put_u32(bytes.len() as u32);
    out.put_slice(&bytes);
}

fn value<T: Tagged>(r: &mut Reader<'_>, what: &'static str) -> Result<T, RecordError> {
    let len = r.u32(what)?;
    let mut bytes = r.take(len as usize, what)?;
    T::take(&mut bytes).filter(|_| bytes.is_empty()).ok_or_else(|| r.damaged(what))
}

impl MirrorChange {
    pub(in crate::metadata) fn put(&self, out: &mut BytesMut) {
        match self {
            MirrorChange::Mirror { name, mirror } => {
                out.put_u8(0);
                put_str(out, name);
                put_value(out, mirror);
            }
            MirrorChange::Topic { topic, entry } => {
                out.put_u8(1);
                out.put_slice(&topic.0);
                put_value(out, entry);
            }
            MirrorChange::Acl { mirror, acl, is_copied } => {
                out.put_u8(2);
                put_str(out, mirror);
                put_acl(out, acl);
                out.put_u8(u8::from(*is_copied));
            }
            MirrorChange::Quota { mirror, entity, limit, amount } => {
                out.put_u8(3);
                put_str(out, mirror);
                put_quota(out, entity, *limit);
                out.put_u8(u8::from(amount.is_some()));
                out.put_u64(amount.map_or(0, Amount::bits));
            }
        }
    }

    pub(in crate::metadata) fn read(r: &mut Reader<'_>) -> Result<MirrorChange, RecordError> {
        Ok(match r.u8("kind of change")? {
            0 => MirrorChange::Mirror { name: r.str("mirror")?, mirror: value(r, "mirror")? },
            1 => MirrorChange::Topic { topic: r.topic()?, entry: value(r, "mirrored topic")? },
            2 => MirrorChange::Acl {
                mirror: r.str("mirror")?,
                acl: r.acl()?,
                is_copied: r.u8("whether it is copied")? != 0,
            },
            3 => {
                let (mirror, (entity, limit)) = (r.str("mirror")?, r.quota()?);
                let (is_copied, amount) = (r.u8("whether it is copied")? != 0, r.amount()?);
                MirrorChange::Quota { mirror, entity, limit, amount: is_copied.then_some(amount) }
            }
            _ => return Err(r.damaged("kind of change")),
        })
    }
}

impl MirrorState {
    pub(in crate::metadata) fn put(&self, out: &mut BytesMut) {
        out.put_u64(self.changed_at.0);
        let count = self.mirrors.len() + self.topics.len() + self.acls.len() + self.quotas.len();
        out.put_u32(count as u32);
        for (name, mirror) in &self.mirrors {
            MirrorChange::Mirror { name: name.clone(), mirror: Some(mirror.clone()) }.put(out);
        }
        for (topic, entry) in &self.topics {
            MirrorChange::Topic { topic: *topic, entry: entry.clone() }.put(out);
        }
        for (mirror, acl) in self.acls.iter().cloned() {
            MirrorChange::Acl { mirror, acl, is_copied: true }.put(out);
        }
        for (key, amount) in &self.quotas {
            let (mirror, entity, limit) = key.clone();
            MirrorChange::Quota { mirror, entity, limit, amount: Some(*amount) }.put(out);
        }
        out.put_u32(self.used_ids.len() as u32);
        self.used_ids.iter().for_each(|id| out.put_slice(&id.0));
    }
}

impl Metadata {
    /// Reads what [`MirrorState::put`] wrote. The topics are loaded already.
    pub(in crate::metadata) fn load_mirrors(
        &mut self,
        r: &mut Reader<'_>,
    ) -> Result<(), RecordError> {
        let changed_at = Offset(r.u64("last change of mirrors")?);
        for _ in 0..r.u32("number of mirror records")? {
            self.apply_mirror(Offset(0), &MirrorChange::read(r)?)?;
        }
        for _ in 0..r.u32("number of topic IDs")? {
            self.mirrors.used_ids.insert(r.topic()?);
        }
        self.mirrors.changed_at = changed_at;
        Ok(())
    }
}
