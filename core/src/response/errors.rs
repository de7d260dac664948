//! Counts the error codes of a response, for the metrics.

use super::Response;
use crate::base::Call;
use crate::counts::Errors;
use sordini_wire::message::Message;
use sordini_wire::primitive::{Records, Uuid};
use sordini_wire::table::At;
use sordini_wire::table::UnknownTags;
use sordini_wire::table::visit::{FieldName, Visitor};

impl Response {
    /// Counts its error codes. The two most frequent responses avoid the walk over all fields.
    pub fn count_errors(&self, call: Call, errors: &mut Errors) {
        match self {
            Response::Produce(response, _) => {
                let partitions = response.responses.iter().flat_map(|t| &t.partition_responses);
                partitions.for_each(|p| errors.add(call.key, p.error_code));
            }
            Response::Fetch(response, _) => {
                errors.add(call.key, response.error_code);
                let partitions = response.responses.iter().flat_map(|t| &t.partitions);
                partitions.for_each(|p| errors.add(call.key, p.error_code));
            }
            _ => self.visit_errors(call, errors),
        }
    }
}

/// Counts every field whose name says that it is an error code.
pub(super) fn visit<M: Message>(call: Call, message: &M, errors: &mut Errors) {
    let mut codes = ErrorCodes { errors, key: call.key, is_code: false };
    message.visit(At::new(call.version, M::FLEXIBLE), &mut codes);
}

struct ErrorCodes<'a> {
    errors: &'a mut Errors,
    key: i16,
    is_code: bool,
}

impl Visitor for ErrorCodes<'_> {
    fn field(&mut self, name: FieldName) {
        self.is_code = name.0.ends_with("error_code");
    }

    fn int(&mut self, value: i64) {
        if self.is_code {
            self.errors.add(self.key, value as i16);
        }
    }

    fn begin_struct(&mut self) {}
    fn end_struct(&mut self, _: &UnknownTags) {}
    fn begin_array(&mut self, _: usize) {}
    fn end_array(&mut self) {}
    fn null(&mut self) {}
    fn bool(&mut self, _: bool) {}
    fn float(&mut self, _: f64) {}
    fn uuid(&mut self, _: Uuid) {}
    fn string(&mut self, _: &str) {}
    fn bytes(&mut self, _: &[u8]) {}
    fn records(&mut self, _: &Records) {}
}
