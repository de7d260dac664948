//! A row of the API table, and the notation in which it is written.
//!
//! ```text
//! KEY Name in module, versions FIRST..=LAST[, advertised FIRST..=LAST] {
//!     acls: [Operation Resource, Operation Resource | Alternative Resource],
//!     errors: [CODE, ..],
//!     secrets: none | (|request| vec![request.field]),
//!     [no_workload: REASON,]
//!     serve: way(module::handler),
//! }
//! ```
//!
//! Sordini's own APIs share a handler, and need one operation on the cluster. Their rows stand in
//! `commands { KEY Name FIRST..=LAST, Operation, [CODE, ..], SECRETS; }`.
//!
//! The columns become the fields of [`Row`]; the ways to serve are in [`super::serve`]. These are
//! compile errors: a missing column, a row without messages, messages without a row, ACLs without
//! an `acl_test` module, and a row with neither `no_workload` nor an entry in the simulator.

use super::{Stop, TABLE};
use crate::acl::Asks;
use crate::base::{Call, ConnId, RequestId};
use crate::node::{Node, TurnContext};
use crate::waits::Served;
use bytes::Bytes;
use sordini_wire::message::{self, Message};
use sordini_wire::primitive::Reader;
use std::ops::RangeInclusive;

/// An API that is served.
pub struct Row {
    /// Kafka's API key.
    pub key: i16,
    /// Kafka's name.
    pub name: &'static str,
    /// The versions that are served.
    pub versions: RangeInclusive<i16>,
    /// The versions that ApiVersions lists.
    pub advertised: RangeInclusive<i16>,
    /// The ACLs that a principal needs for the resources in the request or the response: all
    /// entries, and one alternative of each. The handler is never granted an ACL that is not here.
    pub asks: Asks,
    /// The error codes that a response may have besides 0, by hand from Kafka's documents. Only the
    /// simulator reads them. UNKNOWN_SERVER_ERROR (-1) is legal only where Kafka returns it.
    pub errors: &'static [i16],
    /// What recordings redact. `None` if the request has no password, proof or token.
    pub secrets: Option<Secrets>,
    /// Why no workload varies the request. If `None`, `sim/src/requests.rs` lists its fields.
    pub no_workload: Option<&'static str>,
    /// Decodes the body and serves it.
    pub serve: fn(&mut Node, &mut TurnContext<'_>, Call, Reader) -> Result<Served, Stop>,
}

/// Finds the secrets in a request's frame, or `None` if it cannot be decoded. They must be slices
/// of the frame, because their addresses say which bytes to redact.
pub type Secrets = fn(&Bytes) -> Option<Vec<Bytes>>;

/// Declares `TABLE`.
macro_rules! apis {
    (commands {$(
        $own_key:literal $Own:ident $own_first:literal..=$own_last:literal, $own_operation:ident,
        $own_errors:tt, $own_secrets:tt;
    )*} $(
        $key:literal $Api:ident in $module:ident, versions $first:literal..=$last:literal
        $(, advertised $shown_first:literal..=$shown_last:literal)? {
            acls: [$($($operation:ident $kind:ident)|+),*],
            errors: [$($error:literal),*],
            secrets: $secrets:tt,
            $(no_workload: $reason:expr,)?
            serve: $way:ident($($handler:expr),+),
        }
    )*) => {
        /// Every API that is served, ascending by key.
        pub const TABLE: &[Row] = &[$(Row {
            key: $key,
            name: stringify!($Api),
            versions: $first..=$last,
            advertised: apis!(@first $($shown_first..=$shown_last,)? $first..=$last,),
            asks: &[$(&[$((crate::acl::Operation::$operation, crate::acl::Kind::$kind)),+]),*],
            errors: &[$($error),*],
            secrets: apis!(@secrets $Api $secrets),
            no_workload: apis!(@first $(Some($reason),)? None,),
            serve: |node, ctx, call, body| $way(node, ctx, call, body, $($handler),+),
        },)* $(Row {
            key: $own_key,
            name: stringify!($Own),
            versions: $own_first..=$own_last,
            advertised: $own_first..=$own_last,
            asks: &[&[(crate::acl::Operation::$own_operation, crate::acl::Kind::Cluster)]],
            errors: &$own_errors,
            secrets: apis!(@secrets $Own $own_secrets),
            no_workload: Some(FOR_OPERATORS),
            serve: commands::handle,
        },)*];

        #[cfg(test)]
        pub(crate) mod acl_tests {
            /// The requests that test the ACLs of each row of the table.
            pub const CASES: &[fn() -> Vec<crate::shard::tests::acls::Case>] = &[
                $(super::apis!(@acl_cases $module $($($operation)+)*),)*
                $(super::commands::acl_test::cases::<$own_key>,)*
            ];
        }
    };
    (@first $first:expr, $($other:expr,)*) => { $first };
    (@secrets $Api:ident none) => { None };
    (@secrets $Api:ident ($find:expr)) => {
        Some(|frame| row::find_secrets::<row::request::$Api>(frame, $find))
    };
    (@acl_cases $module:ident) => { Vec::new };
    (@acl_cases $module:ident $($operation:ident)+) => { super::$module::acl_test::cases };
}

pub(super) use apis;

pub(super) fn find_secrets<M: Message>(
    frame: &Bytes,
    find: fn(M) -> Vec<Bytes>,
) -> Option<Vec<Bytes>> {
    let unused = RequestId { conn: ConnId(0), seq: 0 };
    super::read::<M>(unused, frame).ok().map(|(_, request)| find(request))
}

macro_rules! requests {
    ($($Api:ident: $module:ident $Request:ident $Response:ident;)*) => {
        /// The request type of each API, under the name that its row has.
        #[allow(dead_code)] // only rows with secrets name their type
        pub(super) mod request {
            $(pub type $Api = super::message::$module::$Request;)*
        }

        const _: () = {
            let mut rows = TABLE;
            $(rows = match rows {
                [row, rest @ ..] if row.key == <request::$Api as Message>::API_KEY => rest,
                _ => panic!(concat!(stringify!($Api), " needs a row, in the order of the keys")),
            };)*
            assert!(rows.is_empty(), "a row's API is not in the list of sordini_wire::message");
        };
    };
}

sordini_wire::with_all_messages!(requests);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peers::frame::Frame;
    use sordini_wire::table::schema::Type;

    fn looks_secret(kind: Type) -> bool {
        let words = ["password", "hmac", "secret", "token", "auth_bytes", "credential"];
        match kind {
            Type::Array(of) | Type::Nullable(of) => looks_secret(*of),
            Type::Struct(schema) => schema.fields.iter().any(|field| {
                words.iter().any(|word| field.name.contains(word)) || looks_secret(field.kind)
            }),
            _ => false,
        }
    }

    #[test]
    fn a_forwarded_request_is_secret_if_its_row_has_secrets() {
        for row in TABLE {
            let request = Bytes::copy_from_slice(&row.key.to_be_bytes());
            let principal = crate::auth::Principal::user("admin");
            let frame = Frame::Request {
                number: 1,
                listener: 0,
                host: None,
                principal,
                groups: Default::default(),
                request,
            };
            assert_eq!(frame.is_secret(), row.secrets.is_some(), "{}", row.name);
        }
    }

    #[test]
    fn exactly_the_requests_with_a_field_named_like_a_secret_are_redacted() {
        for row in TABLE {
            let name = format!("{}Request", row.name);
            let request = message::MESSAGES.iter().find(|m| m.name == name).expect("a table");
            // The value of a key may be a password, and a tagged field a mirror's credentials.
            let has_secrets = looks_secret(Type::Struct(request.schema))
                || name.contains("AlterConfigs")
                || row.name == "UpdateFeatures";
            assert_eq!(row.secrets.is_some(), has_secrets, "{name}");
        }
    }
}
