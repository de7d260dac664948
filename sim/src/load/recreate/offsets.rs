//! A group's offsets of topics that come and go: each lasts exactly as long as its topic.

use crate::failure::Failure;
use crate::ledger::admin::Name;
use crate::ledger::incarnations::{Id, shared_name};
use crate::load::{Ask, Asked, ClientContext, Outcome, wire};
use sordini_btree::BTreeMap;
use sordini_wire::message::offset_commit::OffsetCommitResponse;
use sordini_wire::message::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestTopic, OffsetFetchResponse,
};
use sordini_wire::primitive::{Reader, Str};

/// The outcome, or an error code that says nothing of it.
type Judged = Result<Result<Outcome, Option<i16>>, Failure>;

/// The commits of one client, which has a group of its own.
#[derive(Clone, Debug, Default)]
pub struct Offsets {
    /// The offset that was sent last; none is sent twice.
    last: i64,
    /// Under each name, the last acknowledged offset whose topic is certain.
    acked: BTreeMap<Name, (Id, i64)>,
}

fn group(ctx: &ClientContext<'_>) -> Str {
    format!("again-{}", ctx.client).into()
}

impl Offsets {
    /// An OffsetCommit request that names the topic without its id.
    pub fn commit(&mut self, ctx: &mut ClientContext<'_>, name: Name) -> Ask {
        self.last += 1;
        let request = wire::commit_offsets(group(ctx), shared_name(name).into(), [(0, self.last)]);
        ctx.ask(&request, 8, 0)
    }

    /// Its response.
    pub fn committed(
        &mut self,
        ctx: &ClientContext<'_>,
        name: Name,
        asked: &Asked,
        body: &mut Reader,
    ) -> Judged {
        let response: OffsetCommitResponse = wire::decoded(body, asked.version)?;
        let partition = response.topics.first().and_then(|topic| topic.partitions.first());
        let sure = ctx.ledger.incarnations.sure(name, ctx.asked_ms(asked));
        Ok(match partition.map(|partition| partition.error_code) {
            Some(0) => {
                self.acked.extend(sure.map(|one| (name, (one.id, self.last))));
                Ok(Outcome::Success)
            }
            Some(3) if sure.is_none() => Ok(Outcome::Refused(3)),
            code => unanswered(code),
        })
    }

    /// An OffsetFetch request that names the topic without its id.
    pub fn fetch(ctx: &mut ClientContext<'_>, name: Name) -> Ask {
        let (name, partition_indexes) = (shared_name(name).into(), vec![0]);
        let topic = OffsetFetchRequestTopic { name, partition_indexes, ..Default::default() };
        let (group_id, topics) = (group(ctx), Some(vec![topic]));
        ctx.ask(&OffsetFetchRequest { group_id, topics, ..Default::default() }, 7, 0)
    }

    /// Its response.
    pub fn fetched(
        &self,
        ctx: &ClientContext<'_>,
        name: Name,
        asked: &Asked,
        body: &mut Reader,
    ) -> Judged {
        let response: OffsetFetchResponse = wire::decoded(body, asked.version)?;
        let partition = response.topics.first().and_then(|topic| topic.partitions.first());
        let found = match (response.error_code, partition) {
            (0, Some(partition)) if partition.error_code == 0 => partition.committed_offset,
            (0, _) => return Ok(unanswered(partition.map(|partition| partition.error_code))),
            (code, _) => return Ok(unanswered(Some(code))),
        };
        if let Some(&(id, offset)) = self.acked.get(&name) {
            let one = ctx.ledger.incarnations.find(id).expect("somebody was told of it");
            let may_expire = ctx.ledger.may_age(ctx.now, ctx.ledger.expiry.offsets_ms);
            let is_lost = found < 0 && !one.may_be_gone && !may_expire;
            let is_gone = one.gone_ms.is_some_and(|gone| gone < ctx.asked_ms(asked));
            if is_lost || is_gone && found == offset {
                let what =
                    format!("offset {offset} was committed, but {found} was fetched: {one:?}");
                return Err(Failure::new("groups", what));
            }
        }
        Ok(Ok(Outcome::Success))
    }
}

/// A coordinator may be loading, unavailable or elsewhere.
fn unanswered(code: Option<i16>) -> Result<Outcome, Option<i16>> {
    match code {
        Some(code @ 14..=16) => Ok(Outcome::Unknown(code)),
        code => Err(code),
    }
}
