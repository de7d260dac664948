//! Protobuf: .proto files and serialized descriptors.

mod builtin;
mod check;
mod compile;
mod data;
mod indexes;
mod options;
mod print;
mod readable;
mod repair;
#[cfg(test)]
mod tests;

use super::resolved::Referenced;
use super::session::{CheckOptions, Detail};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use compile::{Compiled, compile, parse};
use indexes::Entries;
use print::{Form, print};
use prost_reflect::FileDescriptor;

/// A schema.
#[derive(Clone, Debug)]
pub struct Protobuf {
    /// The text as submitted, or printed if it is normalized or came as a descriptor.
    pub text: String,
    /// Equal for all equivalent schemas.
    pub identity: String,
    file: FileDescriptor,
    /// Those of the file whose messages records name.
    entries: Entries,
}

impl Protobuf {
    /// Compiles a schema with its references.
    pub fn read(
        text: &str,
        references: &[Referenced],
        options: CheckOptions,
    ) -> Result<Protobuf, String> {
        let Compiled { file, undeclared, is_text } = compile(text, references)?;
        let entries = if is_text { Entries::declared(&file) } else { Entries::All };
        let print = |form, entries| print(&file, &undeclared, form, entries);
        let none = Entries::NONE;
        let text = match (options.detail, options.normalize, is_text) {
            (Detail::Early, ..) => print(Form::Early, &none),
            (Detail::NoEntries, true, true) => print(Form::Normalized, &none),
            (_, true, _) => print(Form::Normalized, &entries),
            (_, false, true) => text.to_owned(),
            (_, false, false) => print(Form::Stored, &entries),
        };
        let mut identity = print(Form::Identity, &none);
        if options.detail != Detail::Early {
            identity += &entries.describe(&file);
        }
        let mut schema = Protobuf { text, identity, file, entries };
        if schema.declaring() != schema.file {
            schema.entries = Entries::declared(&schema.declaring());
        }
        Ok(schema)
    }

    /// The serialized descriptor in base64, which Python clients request.
    pub fn compiled(&self) -> String {
        STANDARD.encode(self.file.encode_to_vec())
    }
}

/// The full name of a file's first message, if it has one. This needs no references.
pub fn first_message(text: &str) -> Result<Option<String>, String> {
    let file = parse(text)?;
    Ok(file.message_type.first().map(|first| match file.package() {
        "" => first.name().to_owned(),
        package => format!("{package}.{}", first.name()),
    }))
}
