//! An administrator who lets somebody see and read a topic, and takes it back, while the `stranger`
//! tries.
//!
//! What was asked for goes into the ledger with its beginning and end, like a setting of the topic.
//! In a world without an authorizer the broker says so, and nobody learns anything by it.
//!
//! It has no parameters.

use super::single::Single;
use super::{Ask, Asked, ClientContext, Load, Outcome, Row, no_parameters, wire};
use crate::failure::Failure;
use crate::scenario::{BadInput, Params};
use sordini_wire::message::Message;
use sordini_wire::message::create_acls::{AclCreation, CreateAclsRequest, CreateAclsResponse};
use sordini_wire::message::delete_acls::{DeleteAclsFilter, DeleteAclsRequest, DeleteAclsResponse};
use sordini_wire::primitive::{Reader, Str};
use std::sync::Arc;

/// Its row.
pub const ROW: Row = Row {
    name: "rights",
    about: "adds and removes an ACL that allows reading a topic",
    parameters: &[],
    make,
    draw: no_parameters,
};

/// Who gets it.
pub const MALLORY: &str = "mallory";
/// What the ledger calls it among the settings of the topic, and its value where he has it.
pub const RIGHT: &str = "read by mallory";
/// Kafka's numbers: a topic, by its whole name, may be read.
const TOPIC: i8 = 2;
const LITERAL: i8 = 3;
const READ: i8 = 3;
const ALLOW: i8 = 3;
const SECURITY_DISABLED: i16 = 54;

#[derive(Clone, Debug, Default)]
struct Rights {
    /// Whether the right is given, and the number of the change in the ledger.
    at_hand: Single<bool, u64>,
}

fn make(_: &mut Params<'_>) -> Result<Arc<dyn Load>, BadInput> {
    Ok(Arc::new(Rights::default()))
}

impl Load for Rights {
    fn fork(&self) -> Box<dyn Load> {
        Box::new(self.clone())
    }

    fn sample(&mut self, ctx: &mut ClientContext<'_>) {
        if self.at_hand.begins(ctx) {
            self.at_hand.want(ctx.chance.odds(1, 2));
        }
    }

    fn send(&mut self, ctx: &mut ClientContext<'_>) -> Option<Ask> {
        let gives = self.at_hand.due()?;
        let resource_name = Str::from(ctx.ledger.topics[usize::from(ctx.topic.0)].name.as_str());
        let (setting, value) = ((ctx.topic, RIGHT), gives.then_some(RIGHT));
        self.at_hand.sent(ctx.ledger.configs.ask(setting, value, ctx.wall_ms));
        let (principal, host): (Str, Str) = (format!("User:{MALLORY}").into(), Str::of("*"));
        let version = *ctx.chance.pick(&[1, 2, 3]);
        Some(match gives {
            true => {
                let creation = AclCreation {
                    resource_type: TOPIC,
                    resource_name,
                    resource_pattern_type: LITERAL,
                    principal,
                    host,
                    operation: READ,
                    permission_type: ALLOW,
                    ..Default::default()
                };
                let creations = vec![creation];
                ctx.ask(&CreateAclsRequest { creations, ..Default::default() }, version, 0)
            }
            false => {
                let filter = DeleteAclsFilter {
                    resource_type_filter: TOPIC,
                    resource_name_filter: Some(resource_name),
                    pattern_type_filter: LITERAL,
                    principal_filter: Some(principal),
                    host_filter: Some(host),
                    operation: READ,
                    permission_type: ALLOW,
                    ..Default::default()
                };
                let filters = vec![filter];
                ctx.ask(&DeleteAclsRequest { filters, ..Default::default() }, version, 0)
            }
        })
    }

    fn classify(
        &mut self,
        ctx: &mut ClientContext<'_>,
        asked: &Asked,
        answer: &mut Reader,
    ) -> Result<Outcome, Failure> {
        let (_, number) = self.at_hand.asked()?;
        let code = match asked.key {
            CreateAclsRequest::API_KEY => {
                let answer: CreateAclsResponse = wire::decoded(answer, asked.version)?;
                answer.results.first().map(|result| result.error_code)
            }
            _ => {
                let answer: DeleteAclsResponse = wire::decoded(answer, asked.version)?;
                answer.filter_results.first().map(|result| result.error_code)
            }
        };
        if let Some(code) = code.filter(|code| ctx.is_retriable(asked, *code)) {
            return Ok(Outcome::Unknown(code));
        }
        let (setting, configs) = ((ctx.topic, RIGHT), &mut ctx.ledger.configs);
        let outcome = match code {
            Some(0) => {
                configs.made(setting, *number, ctx.wall_ms);
                Outcome::Success
            }
            Some(SECURITY_DISABLED) => {
                configs.refused(setting, *number);
                Outcome::Refused(SECURITY_DISABLED)
            }
            code => {
                let what = format!("an ACL change returned {code:?}");
                return Err(Failure::new("legal_answers", what));
            }
        };
        self.at_hand.done();
        Ok(outcome)
    }

    fn lost(&mut self, ctx: &mut ClientContext<'_>) {
        if let Some(number) = self.at_hand.lost(ctx) {
            ctx.ledger.configs.lost((ctx.topic, RIGHT), number);
        }
    }

    fn is_finished(&self) -> bool {
        self.at_hand.is_finished()
    }
}
