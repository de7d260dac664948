//! All messages as one list, for code that treats them alike: printers, generators, tests.

use super::*;
use crate::record::{
    group::{self, subscription},
    transaction,
};
use crate::table::schema::{Struct, Type};

/// A message without its type: what can be done with any of them.
#[derive(Clone, Debug)]
pub struct Descriptor {
    /// Kafka's name for it.
    pub name: &'static str,
    /// Key of its API; -1 for headers and records.
    pub api_key: i16,
    /// Versions that the table has.
    pub versions: RangeInclusive<i16>,
    /// The first flexible version; [`i16::MAX`] if none is.
    pub flexible: i16,
    /// The table.
    pub schema: &'static Struct,
    /// Reads a message of a version and shows it.
    pub show: fn(&mut Reader, i16, &mut dyn Visitor) -> Result<(), DecodeError>,
    /// Reads a message of one version and writes it in another.
    pub copy: fn(&mut Reader, i16, &mut Writer, i16) -> Result<(), DecodeError>,
}

impl Descriptor {
    const fn of<M: Message>() -> Descriptor {
        let Type::Struct(schema) = M::TYPE else { panic!("a message is a struct") };
        Descriptor {
            name: M::NAME,
            api_key: M::API_KEY,
            versions: M::VERSIONS,
            flexible: M::FLEXIBLE,
            schema,
            show: |r, version, visitor| {
                M::decode(r, version).map(|message| message.walk(version, visitor))
            },
            copy: |r, from, w, to| M::decode(r, from).map(|message| message.encode(w, to)),
        }
    }
}

macro_rules! descriptors {
    ($($Api:ident: $module:ident $Request:ident $Response:ident;)*) => {
        /// Every message that has a table: headers first, then request and response by key, then
        /// keys and values of records.
        pub static MESSAGES: &[Descriptor] = &[
            Descriptor::of::<header::RequestHeader>(),
            Descriptor::of::<header::ResponseHeader>(),
            $(Descriptor::of::<$module::$Request>(), Descriptor::of::<$module::$Response>(),)*
            Descriptor::of::<group::LegacyOffsetCommitKey>(),
            Descriptor::of::<group::LegacyOffsetCommitValue>(),
            Descriptor::of::<group::OffsetCommitKey>(),
            Descriptor::of::<group::OffsetCommitValue>(),
            Descriptor::of::<group::GroupMetadataKey>(),
            Descriptor::of::<group::GroupMetadataValue>(),
            Descriptor::of::<group::ConsumerGroupMetadataKey>(),
            Descriptor::of::<group::ConsumerGroupMetadataValue>(),
            Descriptor::of::<group::ConsumerGroupPartitionMetadataKey>(),
            Descriptor::of::<group::ConsumerGroupPartitionMetadataValue>(),
            Descriptor::of::<group::ConsumerGroupMemberMetadataKey>(),
            Descriptor::of::<group::ConsumerGroupMemberMetadataValue>(),
            Descriptor::of::<group::ConsumerGroupTargetAssignmentMetadataKey>(),
            Descriptor::of::<group::ConsumerGroupTargetAssignmentMetadataValue>(),
            Descriptor::of::<group::ConsumerGroupTargetAssignmentMemberKey>(),
            Descriptor::of::<group::ConsumerGroupTargetAssignmentMemberValue>(),
            Descriptor::of::<group::ConsumerGroupCurrentMemberAssignmentKey>(),
            Descriptor::of::<group::ConsumerGroupCurrentMemberAssignmentValue>(),
            Descriptor::of::<group::ConsumerGroupRegularExpressionKey>(),
            Descriptor::of::<group::ConsumerGroupRegularExpressionValue>(),
            Descriptor::of::<group::ShareGroupMemberMetadataKey>(),
            Descriptor::of::<group::ShareGroupMemberMetadataValue>(),
            Descriptor::of::<group::ShareGroupMetadataKey>(),
            Descriptor::of::<group::ShareGroupMetadataValue>(),
            Descriptor::of::<group::ShareGroupCurrentMemberAssignmentKey>(),
            Descriptor::of::<group::ShareGroupCurrentMemberAssignmentValue>(),
            Descriptor::of::<group::StreamsGroupMetadataKey>(),
            Descriptor::of::<group::StreamsGroupMetadataValue>(),
            Descriptor::of::<group::StreamsGroupMemberMetadataKey>(),
            Descriptor::of::<group::StreamsGroupMemberMetadataValue>(),
            Descriptor::of::<group::StreamsGroupTargetAssignmentMetadataKey>(),
            Descriptor::of::<group::StreamsGroupTargetAssignmentMetadataValue>(),
            Descriptor::of::<group::StreamsGroupTargetAssignmentMemberKey>(),
            Descriptor::of::<group::StreamsGroupTargetAssignmentMemberValue>(),
            Descriptor::of::<group::StreamsGroupCurrentMemberAssignmentKey>(),
            Descriptor::of::<group::StreamsGroupCurrentMemberAssignmentValue>(),
            Descriptor::of::<group::StreamsGroupTopologyKey>(),
            Descriptor::of::<group::StreamsGroupTopologyValue>(),
            Descriptor::of::<subscription::ConsumerProtocolAssignment>(),
            Descriptor::of::<subscription::ConsumerProtocolSubscription>(),
            Descriptor::of::<transaction::TransactionLogKey>(),
            Descriptor::of::<transaction::TransactionLogValue>(),
        ];
    };
}

crate::with_all_messages!(descriptors);
