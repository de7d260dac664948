//! The final audit of everything beside the plain topics: transactions, compacted topics, committed
//! offsets, topic configurations, ACLs, users and quotas.

use super::World;
use super::auditor::{only, require};
use crate::failure::Failure;
use crate::ledger::access::ACCESS;
use crate::ledger::census::{Census, CommittedLog};
use crate::ledger::transactions::LogName;
use crate::load::committed::committed_records;
use crate::load::{access, configs, offsets, wire};
use sordini_btree::BTreeSet;
use sordini_wire::message::describe_acls::DescribeAclsResponse;
use sordini_wire::message::describe_client_quotas::DescribeClientQuotasResponse;
use sordini_wire::message::describe_configs::DescribeConfigsResponse;
use sordini_wire::message::describe_transactions::{
    DescribeTransactionsRequest, DescribeTransactionsResponse,
};
use sordini_wire::message::describe_user_scram_credentials::DescribeUserScramCredentialsResponse;
use sordini_wire::message::fetch::{FetchResponse, PartitionData};
use sordini_wire::message::list_offsets::ListOffsetsResponse;
use sordini_wire::message::offset_fetch::OffsetFetchResponse;
use sordini_wire::primitive::Records;
use std::ops::Range;

/// The offsets of a partition, and its records.
type Contents<T> = (Range<i64>, Vec<T>);

const TRANSACTIONS: &str = "transactions";
const SETTINGS: &str = "metadata_linearizable";
const OFFSET_OUT_OF_RANGE: i16 = 1;
const TRANSACTIONAL_ID_NOT_FOUND: i16 = 105;

impl World {
    /// Reads all of it through the wire, and records it in the ledger.
    pub(super) fn take_census(&mut self, when: &'static str) -> Result<(), Failure> {
        // The ledger does not say on which of several unrelated brokers these things are.
        if !self.scenario.cluster && self.nodes.len() > 1 || self.nodes[0].is_lost() {
            return Ok(());
        }
        let mut census = Census { when, ..Census::default() };
        let taken = (self.audit_logs(&mut census))
            .and_then(|()| self.audit_ids(&mut census))
            .and_then(|()| self.audit_offsets(&mut census))
            .and_then(|()| self.audit_share_offsets())
            .and_then(|()| self.audit_configs())
            .and_then(|()| self.audit_access());
        self.ledger.censuses.push(census);
        taken.map_err(|failure| Failure { what: format!("{when}, {}", failure.what), ..failure })
    }

    fn audit_logs(&mut self, census: &mut Census) -> Result<(), Failure> {
        let known = &self.ledger.transactions;
        let tables = self.ledger.table_keys.keys().map(|(topic, _)| (topic.clone(), 0));
        let all: BTreeSet<LogName> =
            known.logs.keys().chain(known.copies.keys()).cloned().chain(tables).collect();
        for name in all {
            let Some(log) = self.read_committed_log(&name)? else { continue };
            if self.ledger.transactions.logs.contains_key(&name) {
                let values = log.records.iter().filter_map(|r| Some((r.offset, r.value?)));
                let visible: Vec<_> = values.map(|(at, (client, n))| (at, client, n)).collect();
                self.ledger.read_committed(&name, log.start..log.end, &visible, self.now)?;
            }
            census.logs.insert(name, log);
        }
        Ok(())
    }

    /// A whole partition, once every transaction in it has ended or timed out.
    pub(super) fn read_committed_log(
        &mut self,
        name: &LogName,
    ) -> Result<Option<CommittedLog>, Failure> {
        let read = self.read_log(name, committed_records)?;
        Ok(read.map(|(Range { start, end }, records)| CommittedLog { start, end, records }))
    }

    /// The same as its offsets and what `parse` makes of each response.
    pub(super) fn read_log<T>(
        &mut self,
        (topic, partition): &LogName,
        parse: fn(&PartitionData, &mut i64) -> Result<Vec<T>, Failure>,
    ) -> Result<Option<Contents<T>>, Failure> {
        let (mut log, mut records, mut next) = (0..0, Vec::new(), None);
        loop {
            let Some(at) = next else {
                let request = wire::list_offsets(topic, &[(*partition, -2)]);
                next = self.query(TRANSACTIONS, (&request, 7), |r: ListOffsetsResponse| {
                    let found = only(only(r.topics)?.partitions)?;
                    require(found.error_code).map(|()| found.offset)
                })?;
                let Some(start) = next else { return Ok(None) };
                (log, records) = (start..start, Vec::new());
                continue;
            };
            let mut request = wire::fetch(topic, *partition, at, 1 << 20, 0);
            request.isolation_level = 1;
            // From version 11 on, a leader may name a follower instead of returning records.
            let data = self.query(TRANSACTIONS, (&request, 10), |r: FetchResponse| {
                let data = only(only(r.responses)?.partitions)?;
                let (stable, end) = (data.last_stable_offset, data.high_watermark);
                match data.error_code {
                    OFFSET_OUT_OF_RANGE => Ok(None),
                    0 if stable < end => Err(format!("a transaction is open at offset {stable}")),
                    // The transaction index may not be loaded yet.
                    0 if at < end && data.records.as_ref().is_none_or(Records::is_empty) => {
                        Err(format!("no records at offset {at}"))
                    }
                    code => require(code).map(|()| Some(data)),
                }
            })?;
            let Some(data) = data else { return Ok(None) };
            let Some(data) = data else {
                next = None; // retention has overtaken the audit
                continue;
            };
            let mut floor = at;
            records.extend(parse(&data, &mut floor)?);
            (log.end, next) = (data.high_watermark, Some(floor));
            if floor >= log.end || floor == at {
                return Ok(Some((log, records)));
            }
        }
    }

    fn audit_ids(&mut self, census: &mut Census) -> Result<(), Failure> {
        for id in self.ledger.transactions.ids.keys().cloned().collect::<Vec<_>>() {
            let transactional_ids = vec![id.as_str().into()];
            let request = DescribeTransactionsRequest { transactional_ids, ..Default::default() };
            let found =
                self.query(TRANSACTIONS, (&request, 0), |r: DescribeTransactionsResponse| {
                    let found = only(r.transaction_states)?;
                    let state = found.transaction_state.to_string();
                    match found.error_code {
                        TRANSACTIONAL_ID_NOT_FOUND => Ok(None),
                        0 if state == "Ongoing" || state.starts_with("Prepare") => Err(state),
                        0 if state == "Empty" && found.transaction_start_time_ms != -1 => {
                            Err("Empty, but with a start time".into())
                        }
                        code => require(code)
                            .map(|()| Some((found.producer_id, found.producer_epoch, state))),
                    }
                })?;
            census.ids.extend(found.map(|found| (id, found)));
        }
        Ok(())
    }

    fn audit_offsets(&mut self, census: &mut Census) -> Result<(), Failure> {
        for group in self.ledger.groups.committers() {
            let asked = self.now;
            if let Some(found) = self.committed_offsets(&self.ledger.groups.name(group))? {
                offsets::record(&mut self.ledger, group, &found, true, (asked, self.now));
            }
        }
        for (name, copying) in self.ledger.transactions.copies.clone() {
            let Some(found) = self.committed_offsets(&copying.group)? else { continue };
            let offset = found.get(&(copying.source, name.1)).copied();
            // Offsets without members expire by their age.
            let may_expire = self.ledger.may_age(self.now, self.ledger.expiry.offsets_ms);
            let may_expire = may_expire && (offset.is_none() || self.ledger.groups.are_swept);
            if !self.ledger.tolerates("an expired offset", may_expire) {
                census.copied.insert(name, offset.unwrap_or(-1));
            }
        }
        Ok(())
    }

    fn committed_offsets(&mut self, group: &str) -> Result<Option<offsets::Found>, Failure> {
        self.query("groups", (&offsets::fetch_all(group, true), 8), |r: OffsetFetchResponse| {
            offsets::found(r).map_err(|code| format!("error {code}"))
        })
    }

    fn audit_configs(&mut self) -> Result<(), Failure> {
        let topics: BTreeSet<_> = self.ledger.configs.touched().map(|(topic, _)| topic).collect();
        for topic in topics {
            let known = self.ledger.topics.get(usize::from(topic.0)).filter(|topic| topic.known);
            let Some(request) = known.map(|topic| configs::describe(&topic.name)) else { continue };
            let asked_ms = self.wall_ms();
            let result = self.query(SETTINGS, (&request, 4), |r: DescribeConfigsResponse| {
                only(r.results).and_then(|result| require(result.error_code).map(|()| result))
            })?;
            if let Some(result) = result {
                configs::compare(&self.ledger, topic, &result, (asked_ms, self.wall_ms()))?;
            }
        }
        Ok(())
    }

    fn audit_access(&mut self) -> Result<(), Failure> {
        let is_access = |(topic, key)| topic == ACCESS || key == crate::load::rights::RIGHT;
        if !self.ledger.configs.touched().any(is_access) {
            return Ok(());
        }
        let asked_ms = self.wall_ms();
        let acls = match self.ledger.checks_rights {
            true => self.query(SETTINGS, (&access::all_acls(), 3), |r: DescribeAclsResponse| {
                require(r.error_code).map(|()| r)
            })?,
            false => None,
        };
        let request = (&access::all_users(), 0);
        let users = self.query(SETTINGS, request, |r: DescribeUserScramCredentialsResponse| {
            require(r.error_code).map(|()| r)
        })?;
        let request = (&access::all_quotas(), 1);
        let quotas = self.query(SETTINGS, request, |r: DescribeClientQuotasResponse| {
            require(r.error_code).map(|()| r)
        })?;
        let (ledger, within) = (&self.ledger, (asked_ms, self.wall_ms()));
        acls.map_or(Ok(()), |acls| access::compare_acls(ledger, &acls, within))?;
        users.map_or(Ok(()), |users| access::compare_users(ledger, &users, within))?;
        quotas.map_or(Ok(()), |quotas| access::compare_quotas(ledger, &quotas, within))
    }
}
