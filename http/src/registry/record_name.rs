//! The name of a schema's record, from which subject name strategies derive subjects.

use super::content::Format;
use super::{avro, protobuf};
use serde_json::Value;

/// Avro's full name, JSON Schema's title, or Protobuf's first message. Runs only in workers.
pub fn record_name(format: Format, text: &str) -> Result<String, String> {
    let name = match format {
        Format::Avro => avro::root_name(text)?,
        Format::Json => {
            let schema = serde_json::from_str::<Value>(text).map_err(|error| error.to_string())?;
            schema["title"].as_str().map(str::to_owned)
        }
        Format::Protobuf => protobuf::first_message(text)?,
    };
    name.ok_or_else(|| "it has no record name, title or message to name a subject after".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::registry::protobuf::Protobuf;

    #[test]
    fn every_accepted_spelling_has_the_same_name() {
        let proto = "syntax = 'proto3'; package a.b; message R {} message S {}";
        let descriptor = Protobuf::read(proto, &[], Default::default()).unwrap().compiled();
        for (format, text) in [
            (Format::Avro, r#"/* c */ {"type":"record","name":"R","namespace":"a.b"} // c"#),
            (Format::Avro, r#"{"type":"record","name":"a.b.R","namespace":"c"}"#),
            (Format::Json, r#"{"title":"a.b.R"}"#),
            (Format::Protobuf, proto),
            (Format::Protobuf, &descriptor),
            (Format::Protobuf, "package a.b;\nmessage R {\n  option (x) = [1, 2];\n}"),
        ] {
            assert_eq!(record_name(format, text).as_deref(), Ok("a.b.R"), "{text}");
        }
        assert!(record_name(Format::Avro, "\"int\"").is_err());
    }
}
