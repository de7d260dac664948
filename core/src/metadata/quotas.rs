//! Quotas, in the fold and in its checkpoint.

use super::records::{Reader, put_str};
use super::{Metadata, RecordError};
use crate::quota::{Amount, Entity, Limit, Name, Quotas};
use bytes::{BufMut, BytesMut};
use sordini_btree::BTreeMap;

/// A part of an entity that is not there, the default, and a name that follows.
const ABSENT: u8 = 0;
const DEFAULT: u8 = 1;
const NAMED: u8 = 2;

impl Metadata {
    /// All quotas.
    pub fn quotas(&self) -> &Quotas {
        &self.quotas
    }

    pub(super) fn set_quota(&mut self, entity: &Entity, limit: Limit, amount: Amount) {
        self.quotas.entry(entity.clone()).or_default().insert(limit, amount);
    }

    /// False if there was nothing to remove.
    pub(super) fn remove_quota(&mut self, entity: &Entity, limit: Limit) -> bool {
        let Some(known) = self.quotas.get_mut(entity) else { return false };
        let removed = known.remove(&limit).is_some();
        if known.is_empty() {
            self.quotas.remove(entity);
        }
        removed
    }
}

/// Writes what is limited for whom: `u8 limit`, then user, client id and address, each as `u8 kind`
/// and, with a name, `str name`.
pub(super) fn put_quota(out: &mut BytesMut, entity: &Entity, limit: Limit) {
    out.put_u8(limit as u8);
    for part in [&entity.user, &entity.client, &entity.ip] {
        match part {
            None => out.put_u8(ABSENT),
            Some(Name::Default) => out.put_u8(DEFAULT),
            Some(Name::Is(name)) => {
                out.put_u8(NAMED);
                put_str(out, name);
            }
        }
    }
}

/// Writes all quotas, each with its amount as `f64`.
pub(super) fn put_quotas(out: &mut BytesMut, quotas: &Quotas) {
    out.put_u32(quotas.values().map(BTreeMap::len).sum::<usize>() as u32);
    for (entity, known) in quotas {
        for (limit, amount) in known {
            put_quota(out, entity, *limit);
            out.put_u64(amount.bits());
        }
    }
}

impl Reader<'_> {
    pub(super) fn quota(&mut self) -> Result<(Entity, Limit), RecordError> {
        let limit = Limit::of_code(self.u8("limit")?).ok_or_else(|| self.damaged("limit"))?;
        let mut part = || match self.u8("part of an entity")? {
            ABSENT => Ok(None),
            DEFAULT => Ok(Some(Name::Default)),
            NAMED => Ok(Some(Name::Is(self.str("name of an entity")?))),
            _ => Err(self.damaged("part of an entity")),
        };
        let (user, client, ip) = (part()?, part()?, part()?);
        Ok((Entity { user, client, ip }, limit))
    }

    pub(super) fn amount(&mut self) -> Result<Amount, RecordError> {
        Ok(Amount::of_bits(self.u64("amount")?))
    }

    pub(super) fn quotas(&mut self) -> Result<Quotas, RecordError> {
        let mut quotas = Quotas::new();
        for _ in 0..self.u32("number of quotas")? {
            let (entity, limit) = self.quota()?;
            quotas.entry(entity).or_default().insert(limit, self.amount()?);
        }
        Ok(quotas)
    }
}
