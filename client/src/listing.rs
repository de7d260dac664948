//! Lists what all coordinators have, and checks that none of them was left out.

use crate::available::ELECTION_WAIT;
use crate::host::{Instant, sleep};
use crate::{Cluster, Partial, RETRY_BACKOFF};
use anyhow::Result;
use sordini_core::api::list_groups::Coverage;
use sordini_core::base::store_status::Tagged;
use sordini_wire::table::UnknownTags;
use std::collections::BTreeSet;
use std::time::Duration;

/// The brokers' confirmation that every coordinator has contributed to a list.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct AllListed {
    /// The requested producers whose open transaction the client may not describe.
    pub hidden_producers: BTreeSet<i64>,
}

impl Cluster {
    /// Like [`Cluster::call_all_coordinators`], for ListGroups and ListTransactions. `ask` gets the
    /// tagged fields for its request, and returns those of the response.
    ///
    /// Kafka and releases before 0.6.0 never confirm a list.
    pub fn list_from_coordinators<T>(
        &mut self,
        topic: &str,
        wait: Duration,
        mut ask: impl FnMut(&mut Cluster, i32, UnknownTags) -> Result<(T, UnknownTags)>,
    ) -> Result<(Partial<Vec<T>>, Option<AllListed>)> {
        let deadline = Instant::now() + wait.min(ELECTION_WAIT);
        loop {
            let all = self.call_all_coordinators(topic, wait, |c, id| ask(c, id, ().to_tags()))?;
            let parts: Option<Vec<Coverage>> =
                all.found.iter().map(|(_, tags)| Coverage::from_tags(tags)).collect();
            let mut all = all.map(|all| Vec::from_iter(all.into_iter().map(|(list, _)| list)));
            let parts = parts.filter(|_| all.missing.is_empty()).unwrap_or_default();
            let Some(total) = parts.iter().map(|part| part.partitions).max() else {
                return Ok((all, None));
            };
            let listed = BTreeSet::from_iter(parts.iter().flat_map(|part| &part.listed));
            let lacking = total.saturating_sub(listed.len() as u64);
            if lacking == 0 {
                let hidden = parts.iter().flat_map(|part| &part.hidden_producers);
                let hidden_producers = hidden.copied().collect();
                return Ok((all, Some(AllListed { hidden_producers })));
            }
            if Instant::now() >= deadline {
                let why = format!("no coordinator for {lacking} of {total} partitions of {topic}");
                all.missing.push(why);
                return Ok((all, None));
            }
            sleep(RETRY_BACKOFF);
        }
    }
}
