//! Protobuf: .proto files and serialized descriptors.

mod builtin;
mod check;
mod compile;
mod data;
mod options;
mod print;
mod repair;
#[cfg(test)]
mod tests;

use super::resolved::Referenced;
use super::session::CheckOptions;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use compile::{Compiled, compile, parse};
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
}

impl Protobuf {
    /// Compiles a schema with its references.
    pub fn read(
        text: &str,
        references: &[Referenced],
        options: CheckOptions,
    ) -> Result<Protobuf, String> {
        let Compiled { file, undeclared, is_text } = compile(text, references)?;
        let text = match (options.normalize, is_text) {
            (true, _) => print(&file, &undeclared, Form::Normalized),
            (false, true) => text.to_owned(),
            (false, false) => print(&file, &undeclared, Form::Stored),
        };
        Ok(Protobuf { text, identity: print(&file, &undeclared, Form::Identity), file })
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
