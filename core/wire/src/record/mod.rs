//! Records of Kafka's own logs: what its brokers write there and its tools read.
//!
//! Keys and values are tables like messages, with two bytes in front: a value begins with its
//! version, a key with the number of its kind. A record without a value deletes what its key stands
//! for. [`group`] is the log `__consumer_offsets`, [`transaction`] is `__transaction_state`.
//!
//! ```
//! use sordini_wire::record::{RecordKey, group::*};
//!
//! let mut key = OffsetCommitKey::default();
//! (key.group, key.topic, key.partition) = ("readers".into(), "orders".into(), 3);
//! let value = OffsetCommitValue { offset: 7, ..Default::default() };
//! let (key_bytes, value_bytes) = (key.to_key(), OffsetCommitKey::to_value(&value));
//! assert_eq!(GroupRecordKey::read(key_bytes), Ok(GroupRecordKey::OffsetCommit(key)));
//! assert_eq!(OffsetCommitKey::read_value(value_bytes), Ok(value));
//! ```

pub mod group;
pub mod transaction;

#[cfg(test)]
mod tests;

use crate::message::Message;
use crate::primitive::{Bytes, DecodeError, Reader, Writer};

/// Key of a record. It says what its value is.
pub trait RecordKey: Message {
    /// The number in front of it.
    const KIND: i16;
    /// What stands beside it.
    type Value: Message;
    /// Version in which Kafka 4.3 writes the value.
    const VALUE_VERSION: i16;

    /// The key as it stands in the record.
    fn to_key(&self) -> Bytes {
        behind(Self::KIND, self, *Self::VERSIONS.end())
    }

    /// A value as it stands in the record.
    fn to_value(value: &Self::Value) -> Bytes {
        write_versioned(value, Self::VALUE_VERSION)
    }

    /// Reads the value beside such a key, in any version that it ever had.
    fn read_value(value: Bytes) -> Result<Self::Value, DecodeError> {
        let mut r = Reader::trusted(value);
        let version = r.i16()?;
        Self::Value::decode(&mut r, version)
    }
}

/// A message behind its version.
pub fn write_versioned<M: Message>(message: &M, version: i16) -> Bytes {
    behind(version, message, version)
}

/// Reads a message behind its version.
pub fn read_versioned<M: Message>(bytes: Bytes) -> Result<M, DecodeError> {
    let mut r = Reader::new(bytes);
    let version = r.i16()?;
    M::decode(&mut r, version)
}

fn behind<M: Message>(number: i16, message: &M, version: i16) -> Bytes {
    let mut w = Writer::new();
    w.i16(number);
    message.encode(&mut w, version);
    w.finish_joined()
}

/// Declares the keys of one log: an enum of them all, and what each is called, numbered and stands
/// beside.
macro_rules! keys {
    (
        $(#[$meta:meta])*
        enum $Name:ident {
            $(
                $(#[$key_meta:meta])*
                $kind:literal $Variant:ident($Key:ident), $Value:ident version $version:literal;
            )*
        }
    ) => {
        $(#[$meta])*
        #[derive(Clone, Debug, PartialEq)]
        pub enum $Name {
            $(
                $(#[$key_meta])*
                $Variant($Key),
            )*
            /// A key of another kind, by its number.
            Unknown(i16),
        }

        impl $Name {
            /// Reads the key of a record.
            pub fn read(
                key: $crate::primitive::Bytes,
            ) -> Result<$Name, $crate::primitive::DecodeError> {
                let mut r = $crate::primitive::Reader::new(key);
                Ok(match r.i16()? {
                    $($kind => {
                        let version = *<$Key as $crate::message::Message>::VERSIONS.end();
                        $Name::$Variant($crate::message::Message::decode(&mut r, version)?)
                    })*
                    kind => $Name::Unknown(kind),
                })
            }
        }

        $(
            impl $crate::record::RecordKey for $Key {
                const KIND: i16 = $kind;
                type Value = $Value;
                const VALUE_VERSION: i16 = $version;
            }
        )*
    };
}
use keys;
