//! The name of a schema's record, from which subject name strategies derive subjects.

use super::content::Format;
use protox::file::File;
use serde_json::Value;

/// Avro's full name, JSON Schema's title, or Protobuf's first message. Runs only in workers.
pub fn record_name(format: Format, text: &str) -> Result<String, String> {
    let json = || serde_json::from_str::<Value>(text).map_err(|error| error.to_string());
    let qualified = |scope: &str, name: &str| match scope.is_empty() || name.contains('.') {
        true => name.to_owned(),
        false => format!("{scope}.{name}"),
    };
    let name = match format {
        Format::Avro => {
            let schema = json()?;
            let namespace = schema["namespace"].as_str().unwrap_or_default();
            schema["name"].as_str().map(|name| qualified(namespace, name))
        }
        Format::Json => json()?["title"].as_str().map(str::to_owned),
        Format::Protobuf => {
            let file =
                File::from_source("schema.proto", text).map_err(|error| error.to_string())?;
            let file = file.file_descriptor_proto();
            file.message_type.first().map(|first| qualified(file.package(), first.name()))
        }
    };
    name.ok_or_else(|| "it has no record name, title or message to name a subject after".to_owned())
}
