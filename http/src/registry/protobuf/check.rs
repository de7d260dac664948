//! Compatibility. Messages are compared by field number, as on the wire. The changes that
//! protobuf.dev calls safe are allowed, and so are those that Confluent's registry adds: fields may
//! be added and removed, and enums may change.

use super::Protobuf;
use prost_reflect::{Cardinality, FieldDescriptor, Kind, MessageDescriptor, OneofDescriptor};
use std::collections::{BTreeSet, VecDeque};

impl Protobuf {
    /// Why this schema cannot read messages of `writer`; empty if it can.
    pub fn reads(&self, writer: &Protobuf) -> Vec<String> {
        let mut check = Check::default();
        let (package, before) = (self.file.package_name(), writer.file.package_name());
        if package != before {
            check.why.push(format!("the package changed from {before:?} to {package:?}"));
        }
        let messages: Vec<MessageDescriptor> = self.file.messages().collect();
        for written in writer.file.messages() {
            check.kept(&messages, &written);
        }
        while let Some((reader, writer)) = check.queue.pop_front() {
            check.reads_fields(&reader, &writer);
            let messages: Vec<MessageDescriptor> = reader.child_messages().collect();
            writer.child_messages().for_each(|written| check.kept(&messages, &written));
        }
        check.why
    }
}

/// A type's wire-compatibility class.
fn group(kind: &Kind) -> &'static str {
    match kind {
        Kind::Int32 | Kind::Int64 | Kind::Uint32 | Kind::Uint64 | Kind::Bool | Kind::Enum(_) => {
            "an integer"
        }
        Kind::Sint32 | Kind::Sint64 => "a signed integer",
        Kind::Fixed32 | Kind::Sfixed32 => "a fixed integer of 4 bytes",
        Kind::Fixed64 | Kind::Sfixed64 => "a fixed integer of 8 bytes",
        Kind::Float => "a float",
        Kind::Double => "a double",
        Kind::String | Kind::Bytes => "a string or bytes",
        Kind::Message(_) => "a message",
    }
}

/// The name of a type within its package.
fn local(message: &MessageDescriptor) -> &str {
    let package = message.package_name();
    let name = message.full_name().strip_prefix(package).unwrap_or(message.full_name());
    name.trim_start_matches('.')
}

/// The oneof that a field belongs to.
fn choice(field: &FieldDescriptor) -> Option<OneofDescriptor> {
    field.containing_oneof().filter(|choice| !choice.is_synthetic())
}

/// A field has no alternative types, so every pair that is reached must be compatible, and is
/// compared once.
#[derive(Default)]
struct Check {
    /// Pairs of types, by their full names.
    seen: BTreeSet<(String, String)>,
    queue: VecDeque<(MessageDescriptor, MessageDescriptor)>,
    why: Vec<String>,
}

impl Check {
    /// A message must still exist and be compatible.
    fn kept(&mut self, now: &[MessageDescriptor], written: &MessageDescriptor) {
        if written.is_map_entry() {
            return; // checked with its field
        }
        match now.iter().find(|message| message.name() == written.name()) {
            Some(message) => self.reads(message, written),
            None => self.why.push(format!("{}: the message was removed", written.full_name())),
        }
    }

    fn reads(&mut self, reader: &MessageDescriptor, writer: &MessageDescriptor) {
        let pair = (reader.full_name().to_owned(), writer.full_name().to_owned());
        if self.seen.insert(pair) {
            self.queue.push_back((reader.clone(), writer.clone()));
        }
    }

    fn reads_fields(&mut self, reader: &MessageDescriptor, writer: &MessageDescriptor) {
        for written in writer.fields() {
            let at = format!("{}.{}", writer.full_name(), written.name());
            match reader.get_field(written.number()) {
                Some(field) => self.reads_field(&field, &written, &at),
                None if written.is_required() => {
                    self.why.push(format!("{at}: a required field was removed"))
                }
                None => {
                    // The reader could no longer tell which case of the oneof was set.
                    let remains = |one: OneofDescriptor| {
                        reader.oneofs().any(|other| other.name() == one.name())
                            || one.fields().any(|field| reader.get_field(field.number()).is_some())
                    };
                    if choice(&written).is_some_and(remains) {
                        self.why
                            .push(format!("{at}: a field was removed from a oneof that remains"));
                    }
                }
            }
        }
        let new = reader.fields().filter(|field| writer.get_field(field.number()).is_none());
        for field in new.filter(FieldDescriptor::is_required) {
            self.why.push(format!("{}: a required field was added", field.full_name()));
        }
        for one in reader.oneofs().filter(|one| !one.is_synthetic()) {
            let before: Vec<FieldDescriptor> =
                one.fields().filter_map(|field| writer.get_field(field.number())).collect();
            // Several could have been set at once.
            let from = |field: &FieldDescriptor| match choice(field) {
                Some(choice) => choice.name().to_owned(),
                None => field.number().to_string(),
            };
            if before.iter().map(from).collect::<BTreeSet<_>>().len() > 1 {
                let name = one.full_name();
                self.why.push(format!("{name}: independent fields were moved into one oneof"));
            }
        }
    }

    fn reads_field(&mut self, reader: &FieldDescriptor, writer: &FieldDescriptor, at: &str) {
        let (kind, before) = (reader.kind(), writer.kind());
        if group(&kind) != group(&before) || reader.is_map() != writer.is_map() {
            let (kind, before) = (shown(reader), shown(writer));
            return self.why.push(format!("{at}: the type changed from {before} to {kind}"));
        }
        match (&kind, &before) {
            (Kind::Message(kind), Kind::Message(before)) => {
                // A map's entry type is named after its field.
                if !reader.is_map() && local(kind) != local(before) {
                    let (kind, before) = (kind.full_name(), before.full_name());
                    return self
                        .why
                        .push(format!("{at}: the message type changed from {before} to {kind}"));
                }
                self.reads(kind, before);
            }
            (Kind::String | Kind::Bytes, _) => {}
            _ => {
                let is_list =
                    |field: &FieldDescriptor| field.cardinality() == Cardinality::Repeated;
                if is_list(reader) != is_list(writer) {
                    self.why.push(format!(
                        "{at}: a numeric field changed between singular and repeated"
                    ));
                }
            }
        }
    }
}

fn shown(field: &FieldDescriptor) -> &'static str {
    if field.is_map() { "a map" } else { group(&field.kind()) }
}
