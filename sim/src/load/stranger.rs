//! Somebody with a certificate and hardly any rights, who asks for everything: topics, groups,
//! offsets, settings, records.
//!
//! No answer may have the name of a topic that he may not see, unless he has named it himself, nor
//! anything of its records. What he may do, the `rights` load changes; what he was not allowed at
//! any moment since he asked, he must not be given.
//!
//! With `mapped`, his certificates have several subjects, from which
//! `ssl.principal.mapping.rules` must derive his name. Then he must also get what he is allowed.

use super::rights::{MALLORY, RIGHT};
use super::single::Single;
use super::{Ask, Asked, ClientContext, Load, Outcome, Row, no_parameters, wire};
use crate::failure::Failure;
use crate::scenario::{BadInput, Params};
use sordini_wire::message::describe_acls::DescribeAclsRequest;
use sordini_wire::message::describe_log_dirs::DescribeLogDirsRequest;
use sordini_wire::message::describe_topic_partitions::DescribeTopicPartitionsRequest;
use sordini_wire::message::fetch::FetchResponse;
use sordini_wire::message::list_groups::ListGroupsRequest;
use sordini_wire::message::list_offsets::ListOffsetsResponse;
use sordini_wire::message::metadata::{MetadataRequest, MetadataResponse};
use sordini_wire::message::produce::ProduceResponse;
use sordini_wire::message::{Descriptor, MESSAGES};
use sordini_wire::primitive::{Reader, Records, Str, Uuid};
use sordini_wire::table::UnknownTags;
use sordini_wire::table::visit::{FieldName, Visitor};
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "stranger",
    about: "a principal without ACLs sends requests that must be denied",
    parameters: &[("mapped", "false", "the name follows from ssl.principal.mapping.rules")],
    make,
    draw: no_parameters,
};

/// The broker's word for a topic that somebody has no right to.
const DENIED: i16 = 29;
/// Versions of Fetch and Produce that name topics.
const BY_NAME: i16 = 12;

/// In Java, the first rule matches only a part of any subject. Each other one maps one subject.
const RULES: &str = concat!(
    r"RULE:(?i)CN=\p{Alpha}+/ANONYMOUS/,",
    r"RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/L,",
    r"RULE:(?i)cn=(?<first>\p{Alnum}{3})\.(?<last>[\w&&[^\d_]]+),\h*dc=\Qa.b\E/${first}${last}/L,",
    r"RULE:(?x) \A UID = (\p{Ll}+) [^\s,]*? \x{40} \u0065xample \b .* \z/$1/,",
    r"RULE:(?s)O=(?:a\/b|c),CN=(\P{Lu})(?i:all)([[o-r]\x79\t]+).?/$1\all$2/,",
    "DEFAULT",
);
const SUBJECTS: &[&str] = &[
    MALLORY,
    "CN=Mallory,OU=ServiceUsers,O=Example",
    "CN=MAL.lory, DC=a.b",
    "UID=mallory+7@example.org",
    "O=a/b,CN=mALLory",
];
const SETTINGS: &[(&str, &str)] =
    &[("listener.security.protocol.map", "PLAINTEXT:SSL"), ("ssl.principal.mapping.rules", RULES)];

#[derive(Clone, Debug, Default)]
struct Stranger {
    is_mapped: bool,
    /// The index in [`SUBJECTS`] for his next connection.
    subject: usize,
    at_hand: Single<Act, ()>,
}

/// Whether an answer has a name anywhere.
struct Told<'a> {
    name: &'a str,
    is_told: bool,
}

impl Visitor for Told<'_> {
    fn string(&mut self, value: &str) {
        self.is_told |= value == self.name;
    }
    fn begin_struct(&mut self) {}
    fn field(&mut self, _: FieldName) {}
    fn end_struct(&mut self, _: &UnknownTags) {}
    fn begin_array(&mut self, _: usize) {}
    fn end_array(&mut self) {}
    fn null(&mut self) {}
    fn bool(&mut self, _: bool) {}
    fn int(&mut self, _: i64) {}
    fn float(&mut self, _: f64) {}
    fn uuid(&mut self, _: Uuid) {}
    fn bytes(&mut self, _: &[u8]) {}
    fn records(&mut self, _: &Records) {}
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Act {
    /// Whatever there is; the number says what of it.
    All(u64),
    /// The topic, by name.
    Describe,
    /// Its records.
    Fetch,
    /// Where it ends.
    Offsets,
    /// To write to it, which he never may.
    Produce,
}

fn make(params: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    let is_mapped = params.flag("mapped")?.unwrap_or(false);
    Ok(Arc::new(Stranger { is_mapped, ..Stranger::default() }))
}

impl Load for Stranger {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn user(&self) -> Option<&'static str> {
        Some(SUBJECTS[self.subject])
    }

    fn settings(&self) -> &'static [(&'static str, &'static str)] {
        if self.is_mapped { SETTINGS } else { &[] }
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if self.at_hand.begins(ctx) {
            self.at_hand.want(match ctx.chance.below(8) {
                n @ 0..=4 => Act::All(n),
                5 => Act::Describe,
                6 => *ctx.chance.pick(&[Act::Fetch, Act::Offsets]),
                _ => *ctx.chance.pick(&[Act::Fetch, Act::Produce]),
            });
        }
        if self.is_mapped {
            self.subject = ctx.chance.index(SUBJECTS.len());
        }
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let act = self.at_hand.due()?;
        self.at_hand.sent(());
        let name = ctx.ledger.topics[usize::from(ctx.topic.0)].name.clone();
        Some(match act {
            Act::All(0) => {
                let version = *ctx.chance.pick(&[1, 9, 12]);
                ctx.ask(&MetadataRequest { topics: None, ..Default::default() }, version, 0)
            }
            Act::All(1) => ctx.ask(&DescribeTopicPartitionsRequest::default(), 0, 0),
            Act::All(2) => ctx.ask(&ListGroupsRequest::default(), 4, 0),
            Act::All(3) => {
                let request = DescribeLogDirsRequest { topics: None, ..Default::default() };
                ctx.ask(&request, 4, 0)
            }
            Act::All(_) => {
                let request = DescribeAclsRequest {
                    resource_type_filter: 1,
                    resource_name_filter: None,
                    pattern_type_filter: 1,
                    principal_filter: None,
                    host_filter: None,
                    operation: 1,
                    permission_type: 1,
                    ..Default::default()
                };
                ctx.ask(&request, 2, 0)
            }
            Act::Describe => ctx.ask(&wire::describe_topic(&name, false), 9, 0),
            Act::Fetch => ctx.ask(&wire::fetch(&name, 0, 0, 1 << 20, 0), BY_NAME, 0),
            Act::Offsets => ctx.ask(&wire::list_offsets(&name, &[(0, -1)]), 7, 0),
            Act::Produce => {
                let request = wire::produce(Str::from(name), Uuid::ZERO, 0, Default::default());
                ctx.ask(&request, BY_NAME, 0)
            }
        })
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let act = *self.at_hand.asked()?.0;
        let code = match act {
            Act::All(_) => {
                let name = &ctx.ledger.topics[usize::from(ctx.topic.0)].name;
                let mut told = Told { name, is_told: false };
                let is_answer =
                    |m: &&Descriptor| m.api_key == asked.key && m.name.ends_with("Response");
                let message = MESSAGES.iter().find(is_answer).expect("an API we know");
                let read = (message.show)(answer, asked.version, &mut told);
                read.map_err(|e| Failure::new("wire", e.to_string()))?;
                if told.is_told { 0 } else { DENIED }
            }
            Act::Describe => {
                let answer: MetadataResponse = wire::decoded(answer, asked.version)?;
                answer.topics.first().map_or(DENIED, |topic| topic.error_code)
            }
            Act::Fetch => {
                let answer: FetchResponse = wire::decoded(answer, asked.version)?;
                let partition = answer.responses.first().and_then(|topic| topic.partitions.first());
                partition.map_or(DENIED, |partition| partition.error_code)
            }
            Act::Offsets => {
                let answer: ListOffsetsResponse = wire::decoded(answer, asked.version)?;
                let partition = answer.topics.first().and_then(|topic| topic.partitions.first());
                partition.map_or(DENIED, |partition| partition.error_code)
            }
            Act::Produce => {
                let answer: ProduceResponse = wire::decoded(answer, asked.version)?;
                let topic = answer.responses.first();
                let partition = topic.and_then(|topic| topic.partition_responses.first());
                partition.map_or(DENIED, |partition| partition.error_code)
            }
        };
        let setting = (ctx.topic, RIGHT);
        let within = || ctx.ledger.configs.within(setting, ctx.asked_ms(asked), ctx.wall_ms);
        let may = act != Act::Produce && within().any(|right| right.is_some());
        let must = may && act == Act::Describe && within().all(|right| right.is_some());
        if self.is_mapped && must && code == DENIED {
            let what = format!("{act:?} was denied to a certificate that maps to {MALLORY}");
            return Err(Failure::new(crate::check::ACCESS, what));
        }
        if ctx.ledger.checks_rights && !may && code != DENIED {
            let what = format!("{act:?} by an unauthorized principal returned {code}");
            return Err(Failure::new("nothing_hidden", what));
        }
        self.at_hand.done();
        Ok(if code == 0 { Outcome::Success } else { Outcome::Refused(code) })
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        self.at_hand.lost(ctx);
    }

    fn is_finished(&self) -> bool {
        self.at_hand.is_finished()
    }
}
