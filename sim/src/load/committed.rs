//! What a reader of committed records finds in the answer to a fetch, as Kafka's consumer does.

use crate::failure::Failure;
use crate::ledger::census::CommittedRecord;
use sordini_btree::BTreeSet;
use sordini_wire::batch::{Batch, Marker, Record, split};
use sordini_wire::message::fetch::PartitionData;
use sordini_wire::primitive::Records;

/// A value: whose it is, and of which transaction.
pub fn value(client: u32, number: u32) -> [u8; 8] {
    let mut value = [0; 8];
    value[..4].copy_from_slice(&client.to_be_bytes());
    value[4..].copy_from_slice(&number.to_be_bytes());
    value
}

/// The records of committed transactions in an answer, from `floor` on: offset, client and number.
/// Moves `floor` behind them.
pub fn committed(data: &PartitionData, floor: &mut i64) -> Result<Vec<(i64, u32, u32)>, Failure> {
    let records = committed_records(data, floor)?.into_iter();
    let named = |record: CommittedRecord| {
        let nobody = || Failure::new("served_bytes", "a value that no client produced");
        let (client, number) = record.value.ok_or_else(nobody)?;
        Ok((record.offset, client, number))
    };
    records.map(named).collect()
}

/// The same with their keys, as Kafka's consumer finds them.
pub fn committed_records(
    data: &PartitionData,
    floor: &mut i64,
) -> Result<Vec<CommittedRecord>, Failure> {
    let visible = all_records(data, floor)?.into_iter().filter(|(_, is_aborted)| !is_aborted);
    let named = |(record, _): (Record, bool)| {
        let value = match record.value.as_deref().map(<[u8]>::as_chunks::<4>) {
            None => None,
            Some(([client, number], [])) => {
                Some((u32::from_be_bytes(*client), u32::from_be_bytes(*number)))
            }
            Some(_) => return Err(Failure::new("served_bytes", "a value that no client produced")),
        };
        Ok(CommittedRecord { offset: record.offset, key: record.key, value })
    };
    visible.map(named).collect()
}

/// Every record from `floor` on but the markers, and whether it is aborted. Moves `floor` behind.
pub fn all_records(data: &PartitionData, floor: &mut i64) -> Result<Vec<(Record, bool)>, Failure> {
    let wrong = |what: String| Failure::new("served_bytes", what);
    let bytes = data.records.as_ref().and_then(Records::contiguous).unwrap_or_default();
    let mut aborted: Vec<(i64, i64)> = data
        .aborted_transactions
        .iter()
        .flatten()
        .map(|a| (a.first_offset, a.producer_id))
        .collect();
    aborted.sort_unstable();
    let mut aborted = aborted.into_iter().peekable();
    let (mut passed_by, mut found) = (BTreeSet::new(), Vec::new());
    if bytes.is_empty() {
        return Ok(found);
    }
    for batch in split(bytes).map_err(|e| wrong(e.to_string()))? {
        batch.check_crc().map_err(|e| wrong(e.to_string()))?;
        while let Some((_, producer)) = aborted.next_if(|(first, _)| *first < batch.next_offset()) {
            passed_by.insert(producer);
        }
        let records = batch.records(1 << 20).map_err(|e| wrong(e.to_string()))?;
        if batch.attributes().control() {
            if is_abort(&batch) {
                passed_by.remove(&batch.producer_id());
            }
        } else {
            for record in records {
                let record = record.map_err(|e| wrong(e.to_string()))?;
                if record.offset >= *floor {
                    found.push((record, passed_by.contains(&batch.producer_id())));
                }
            }
        }
        *floor = (*floor).max(batch.next_offset());
    }
    Ok(found)
}

fn is_abort(batch: &Batch) -> bool {
    let records = batch.records(1000).ok();
    let marker = records.and_then(|r| Marker::of(&r.views().next()?.ok()?));
    marker == Some(Marker::Abort)
}
