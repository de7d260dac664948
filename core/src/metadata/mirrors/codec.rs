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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::mirror::{Failure, Final, Phase};
    use crate::metadata::{Committed, FeatureLevel, Fold, MetadataRecord, TopicId};
    use crate::quota::{Entity, Limit, Name};

    #[test]
    fn mirrors_are_stored_in_a_version_of_their_own() {
        let (topic, mut metadata) = (TopicId([7; 16]), Metadata::new());
        let mirror = Mirror { source: "a:1".into(), credentials: Some(9), ..Mirror::default() };
        let entry = MirrorTopic {
            mirror: "m".into(),
            phase: Phase::Stopped,
            failures: vec![Failure { end: 3, ..Failure::default() }],
            finals: vec![Final { source_end: Some(4), ..Final::default() }],
            ..MirrorTopic::default()
        };
        let entity = Entity { user: Some(Name::Default), ..Entity::default() };
        let (limit, amount) = (Limit::Mutations, Some(Amount::from(2.0)));
        let records = [
            MetadataRecord::FeatureLevelRaised { level: FeatureLevel::MIRRORING },
            MetadataRecord::TopicCreated { topic, name: "t".into() },
            MirrorChange::Mirror { name: "m".into(), mirror: Some(mirror) }.into(),
            MirrorChange::Topic { topic, entry }.into(),
            MirrorChange::Quota { mirror: "m".into(), entity, limit, amount }.into(),
            MetadataRecord::TopicDeleted { topic },
        ];
        for (at, record) in (0..).zip(records) {
            assert_eq!(MetadataRecord::decode(&record.encode()).as_ref(), Ok(&record));
            metadata.apply(Offset(at), &record).unwrap();
            let section = Committed::new(metadata.clone()).section();
            assert_eq!(section.version, if at < 2 { 3 } else { 7 });
            let loaded = Committed::load(section.version, &section.bytes).unwrap();
            assert_eq!(loaded.state(), &metadata);
        }
        assert_eq!(metadata.mirrors().mirrors["m"].finished, ["t"]);
        assert!(metadata.mirrors().used_ids.contains(&topic));
    }
}
