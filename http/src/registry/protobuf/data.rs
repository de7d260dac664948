//! Messages as JSON and back, in Protobuf's JSON mapping. In a record, a message follows the
//! indexes that lead to its type: their count and each of them, as zigzag varints.

use super::Protobuf;
use crate::registry::numbers::{integer, replace};
use prost::Message;
use prost::encoding::{WireType, decode_varint, encode_key, encode_varint};
use prost_reflect::{
    DynamicMessage, FileDescriptor, MessageDescriptor, ReflectMessage, SerializeOptions, Value,
};

/// The short form of the indexes of the first message.
const FIRST: u8 = 0;
/// Confluent prints the fields that have no presence even if they are zero.
const PRINT: SerializeOptions = SerializeOptions::new().skip_default_fields(false);

impl Protobuf {
    /// Encodes JSON text as the first message of the file.
    pub fn encode(&self, json: &[u8]) -> Result<Vec<u8>, String> {
        let kind = self.declaring().messages().next().ok_or("the schema has no message")?;
        self.encode_as(&kind, json)
    }

    pub(super) fn encode_as(
        &self,
        kind: &MessageDescriptor,
        json: &[u8],
    ) -> Result<Vec<u8>, String> {
        let message = parse(kind, std::str::from_utf8(json).map_err(|error| error.to_string())?);
        let mut bytes = self.indexes_of(kind);
        write(&message.map_err(|error| error.to_string())?, &mut bytes)?;
        // Decoders allow less nesting than the JSON parser does.
        self.decode(&bytes).map_err(|why| format!("the message could not be read again: {why}"))?;
        Ok(bytes)
    }

    /// Decodes a message of any type in the file to JSON text.
    pub fn decode(&self, mut bytes: &[u8]) -> Result<Vec<u8>, String> {
        let kind = self.read_indexes(&mut bytes)?;
        let message = DynamicMessage::decode(kind, bytes).map_err(|error| error.to_string())?;
        let mut json = serde_json::Serializer::new(Vec::new());
        message.serialize_with_options(&mut json, &PRINT).map_err(|error| error.to_string())?;
        Ok(json.into_inner())
    }

    /// The full name of a record's message.
    pub fn message_name(&self, mut bytes: &[u8]) -> Result<String, String> {
        Ok(self.read_indexes(&mut bytes)?.full_name().to_owned())
    }

    /// The inverse of [`Self::read_indexes`], for a message of the declaring file.
    fn indexes_of(&self, kind: &MessageDescriptor) -> Vec<u8> {
        let (mut kind, mut indexes) = (kind.clone(), Vec::new());
        while let Some(parent) = kind.parent_message() {
            let earlier = parent.child_messages().take_while(|one| *one != kind);
            indexes.push(earlier.filter(|one| self.entries.counts(one)).count());
            kind = parent;
        }
        indexes.push(self.declaring().messages().take_while(|one| *one != kind).count());
        if indexes == [0] {
            return vec![FIRST];
        }
        indexes.push(indexes.len());
        let mut bytes = Vec::new();
        indexes.iter().rev().for_each(|index| encode_varint(2 * *index as u64, &mut bytes));
        bytes
    }

    /// The file whose messages the indexes count. An empty one stands for its public import.
    pub(super) fn declaring(&self) -> FileDescriptor {
        let is_empty = self.file.messages().len() == 0 && self.file.dependencies().len() == 1;
        let import = self.file.public_dependencies().next().filter(|_| is_empty);
        import.unwrap_or_else(|| self.file.clone())
    }

    pub(super) fn read_indexes(&self, bytes: &mut &[u8]) -> Result<MessageDescriptor, String> {
        let mut next = || match decode_varint(bytes) {
            Ok(zigzag) if zigzag % 2 == 0 => Ok(usize::try_from(zigzag / 2).unwrap_or(usize::MAX)),
            _ => Err("the record does not begin with message indexes".to_owned()),
        };
        let missing = |index| format!("the schema has no message with the index {index}");
        let count = next()?;
        let index = if count == 0 { 0 } else { next()? };
        let mut message = self.declaring().messages().nth(index).ok_or_else(|| missing(index))?;
        for _ in 1..count {
            let index = next()?;
            message = self.entries.nested(&message, index).ok_or_else(|| missing(index))?;
        }
        Ok(message)
    }
}

/// The library reads a number that is not written as a 64-bit integer through a double, which can
/// round it to another integer.
fn parse(kind: &MessageDescriptor, json: &str) -> Result<DynamicMessage, serde_json::Error> {
    let parse = |json: &str| {
        let mut json = serde_json::Deserializer::from_str(json);
        let message = DynamicMessage::deserialize(kind.clone(), &mut json)?;
        json.end().map(|()| message)
    };
    let exact = replace(json, |number| {
        let is_float = number.contains(['.', 'e', 'E']) && double(number).is_some();
        let value = is_float.then(|| integer(number)).flatten();
        value
            .filter(|value| value.abs() > 1_i128 << f64::MANTISSA_DIGITS)
            .map(|one| one.to_string())
    });
    let json = exact.as_deref().unwrap_or(json);
    let message = parse(json)?;
    // Only floating-point fields accept a fraction in place of a number that would be rounded.
    let fractions = replace(json, |number| {
        let is_whole = double(number).is_some_and(|value| value.fract() == 0.0);
        (is_whole && integer(number).is_none()).then(|| format!("{:1$}", 0.5, number.len()))
    });
    fractions.as_deref().map(parse).transpose()?;
    Ok(message)
}

fn double(number: &str) -> Option<f64> {
    serde_json::from_str(number).ok()
}

/// Encodes with sorted maps, because equal keys must have equal bytes to share a partition, and
/// checks required fields. The library does neither.
fn write(message: &DynamicMessage, out: &mut Vec<u8>) -> Result<(), String> {
    let kind = message.descriptor();
    if let Some(field) = kind.fields().find(|one| one.is_required() && !message.has_field(one)) {
        return Err(format!("the required field {} is missing", field.full_name()));
    }
    for (field, value) in message.fields() {
        let mut inner = |inner: &DynamicMessage| {
            let mut bytes = Vec::new();
            write(inner, &mut bytes)?;
            encode_key(field.number(), WireType::LengthDelimited, out);
            encode_varint(bytes.len() as u64, out);
            out.extend(bytes);
            Ok::<(), String>(())
        };
        match (field.kind().as_message().filter(|_| !field.is_group()), value) {
            (Some(_), Value::Message(one)) => inner(one)?,
            (Some(_), Value::List(all)) => {
                all.iter().filter_map(Value::as_message).try_for_each(inner)?
            }
            (Some(entries), Value::Map(all)) => {
                let mut all = Vec::from_iter(all);
                all.sort_by_key(|(key, _)| *key);
                for (key, value) in all {
                    let mut entry = DynamicMessage::new(entries.clone());
                    entry.set_field(&entries.map_entry_key_field(), key.clone().into());
                    entry.set_field(&entries.map_entry_value_field(), value.clone());
                    inner(&entry)?;
                }
            }
            _ => {
                let mut alone = DynamicMessage::new(kind.clone());
                alone.set_field(&field, value.clone());
                out.extend(alone.encode_to_vec());
            }
        }
    }
    let mut extensions = DynamicMessage::new(kind);
    message.extensions().for_each(|(field, value)| extensions.set_extension(&field, value.clone()));
    out.extend(extensions.encode_to_vec());
    Ok(())
}
