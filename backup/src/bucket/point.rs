//! Reads a recovery point.

use super::{download, get};
use crate::host::{Host, Total};
use crate::workers;
use anyhow::{Context, Result};
use bytes::Bytes;
use sordini_core::metadata::remote::{CutEntry, CutHeader, CutId};
use sordini_core::metadata::{Metadata, PartitionId};
use std::collections::BTreeMap;

/// The partitions of a recovery point.
pub type Index = BTreeMap<PartitionId, CutEntry>;

/// The contents of a cut's object.
pub struct RecoveryPoint {
    pub header: CutHeader,
    pub index: Index,
    pub metadata: Metadata,
}

/// `None` if it is missing or corrupt, or has a header of a newer release.
pub fn read(host: &dyn Host, id: CutId) -> Result<Option<RecoveryPoint>> {
    let key = id.key();
    let decode = |bytes: Bytes| CutHeader::decode(&bytes).filter(|header| header.id == id);
    let Some(header) = get(host, &key, 0..CutHeader::BYTES, &decode)? else { return Ok(None) };
    let verify = |mut rest: Bytes| {
        let parts = [rest.split_to(rest.len().min(header.index.0 as usize)), rest];
        let found = parts.each_ref().map(|part| (part.len() as u64, crc32fast::hash(part)));
        (found == [header.index, header.metadata]).then_some(parts)
    };
    let len = header.index.0.saturating_add(header.metadata.0);
    let body = CutHeader::BYTES..len.saturating_add(CutHeader::BYTES);
    let mut read = workers::run(host, vec![body], Total::Bytes(len), |host, body, course| {
        download(host, &key, body, course, &verify)
    })?;
    let Some([mut entries, metadata]) = read.pop().flatten() else { return Ok(None) };
    let failed = || format!("cannot read {key}: run the release that wrote it");
    let (metadata, mut index) = (Metadata::given(&metadata).with_context(failed)?, Index::new());
    while !entries.is_empty() {
        index.extend([CutEntry::take(&mut entries).with_context(failed)?]);
    }
    Ok(Some(RecoveryPoint { header, index, metadata }))
}
