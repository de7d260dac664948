//! Messages as JSON and back, in Protobuf's JSON mapping. In a record, a message follows the
//! indexes that lead to its type: their count and each of them, as zigzag varints.

use super::Protobuf;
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
        let mut json = serde_json::Deserializer::from_slice(json);
        let message = DynamicMessage::deserialize(kind, &mut json);
        let message = message.and_then(|message| json.end().map(|()| message));
        let mut bytes = vec![FIRST];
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

    /// The file whose messages the indexes count. An empty one stands for its public import.
    fn declaring(&self) -> FileDescriptor {
        let is_empty = self.file.messages().len() == 0 && self.file.dependencies().len() == 1;
        let import = self.file.public_dependencies().next().filter(|_| is_empty);
        import.unwrap_or_else(|| self.file.clone())
    }

    fn read_indexes(&self, bytes: &mut &[u8]) -> Result<MessageDescriptor, String> {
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
            message = nested(&message, index).ok_or_else(|| missing(index))?;
        }
        Ok(message)
    }
}

/// As in Confluent's deserializers, a map's entry counts only if the text declares it as a message.
/// If that leads nowhere, the producer has counted in its descriptor.
fn nested(parent: &MessageDescriptor, index: usize) -> Option<MessageDescriptor> {
    let source = &parent.parent_file_descriptor_proto().source_code_info;
    let counts = |one: &MessageDescriptor| {
        !one.is_map_entry()
            || source.as_ref().is_none_or(|all| all.location.iter().any(|at| at.path == one.path()))
    };
    let found = parent.child_messages().filter(counts).nth(index);
    found.or_else(|| parent.child_messages().nth(index)).filter(|one| !one.is_map_entry())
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
