//! Prints a compiled .proto file, because Python clients submit descriptors and other clients
//! expect text. Equal output means equivalent files.

use protox::prost_reflect::{
    Cardinality, DynamicMessage, EnumDescriptor, ExtensionDescriptor, FieldDescriptor,
    FileDescriptor, Kind, MapKey, MessageDescriptor, ServiceDescriptor, Syntax, Value,
};
use std::fmt::Write;

/// The text of a file.
pub fn print(file: &FileDescriptor) -> String {
    let syntax = if file.syntax() == Syntax::Proto3 { "proto3" } else { "proto2" };
    let mut page = Page { text: String::new(), depth: 0 };
    page.line(&format!("syntax = \"{syntax}\";"));
    if !file.package_name().is_empty() {
        page.line(&format!("package {};", file.package_name()));
    }
    let proto = file.file_descriptor_proto();
    for (import, n) in proto.dependency.iter().zip(0..) {
        let is_public = proto.public_dependency.contains(&n);
        let how = if is_public { "public " } else { "" };
        page.line(&format!("import {how}{};", quoted(import.as_bytes())));
    }
    page.options(&file.options());
    file.enums().for_each(|one| page.enumeration(&one));
    file.messages().for_each(|one| page.message(&one));
    file.extensions().for_each(|one| page.extension(&one));
    file.services().for_each(|one| page.service(&one));
    page.text
}

struct Page {
    text: String,
    depth: usize,
}

impl Page {
    fn line(&mut self, text: &str) {
        writeln!(self.text, "{:1$}{text}", "", 2 * self.depth).expect("a string takes everything");
    }

    fn block(&mut self, head: &str, fill: impl FnOnce(&mut Page)) {
        self.line(&format!("{head} {{"));
        self.depth += 1;
        fill(self);
        self.depth -= 1;
        self.line("}");
    }

    /// Each on a line of its own.
    fn options(&mut self, options: &DynamicMessage) {
        for option in set(options) {
            self.line(&format!("option {option};"));
        }
    }

    fn message(&mut self, message: &MessageDescriptor) {
        self.block(&format!("message {}", message.name()), |page| page.members(message));
    }

    fn members(&mut self, message: &MessageDescriptor) {
        let proto = message.descriptor_proto();
        self.options(&message.options());
        for range in &proto.reserved_range {
            self.line(&format!("reserved {};", shown(range.start(), range.end() - 1)));
        }
        for name in &proto.reserved_name {
            self.line(&format!("reserved {};", quoted(name.as_bytes())));
        }
        for range in &proto.extension_range {
            self.line(&format!("extensions {};", shown(range.start(), range.end() - 1)));
        }
        let of_choice = |field: &FieldDescriptor| {
            field.containing_oneof().filter(|choice| !choice.is_synthetic())
        };
        let mut fields: Vec<FieldDescriptor> = message.fields().collect();
        fields.sort_by_key(FieldDescriptor::number);
        fields.iter().filter(|f| of_choice(f).is_none()).for_each(|field| self.field(field));
        for choice in message.oneofs().filter(|choice| !choice.is_synthetic()) {
            self.block(&format!("oneof {}", choice.name()), |page| {
                page.options(&choice.options());
                let fields =
                    fields.iter().filter(|field| of_choice(field).as_ref() == Some(&choice));
                fields.for_each(|field| page.field(field));
            });
        }
        let groups: Vec<Kind> =
            fields.iter().filter(|field| field.is_group()).map(FieldDescriptor::kind).collect();
        message.child_enums().for_each(|one| self.enumeration(&one));
        let is_own = |one: &MessageDescriptor| {
            !one.is_map_entry() && !groups.iter().any(|group| group.as_message() == Some(one))
        };
        message.child_messages().filter(is_own).for_each(|one| self.message(&one));
        message.child_extensions().for_each(|one| self.extension(&one));
    }

    fn field(&mut self, field: &FieldDescriptor) {
        let is_free = field.parent_file().syntax() == Syntax::Proto3;
        let choice = field.containing_oneof();
        let label = match field.cardinality() {
            _ if field.is_map() => "",
            Cardinality::Repeated => "repeated ",
            Cardinality::Required => "required ",
            Cardinality::Optional
                if choice.as_ref().is_some_and(|choice| choice.is_synthetic()) =>
            {
                "optional "
            }
            Cardinality::Optional if is_free || choice.is_some() => "",
            Cardinality::Optional => "optional ",
        };
        let proto = field.field_descriptor_proto();
        let mut options = Vec::new();
        if proto.default_value.is_some() {
            options.push(format!("default = {}", default(&field.kind(), proto.default_value())));
        }
        if !field.json_name().is_empty() && field.json_name() != json_name(field.name()) {
            options.push(format!("json_name = {}", quoted(field.json_name().as_bytes())));
        }
        options.extend(set(&field.options()));
        let (name, number) = (field.name(), field.number());
        let options = in_brackets(&options);
        match field.kind() {
            Kind::Message(group) if field.is_group() => {
                let head = format!("{label}group {} = {number}{options}", group.name());
                self.block(&head, |page| page.members(&group));
            }
            Kind::Message(entry) if field.is_map() => {
                let key = kind(&entry.map_entry_key_field().kind());
                let value = kind(&entry.map_entry_value_field().kind());
                self.line(&format!("map<{key}, {value}> {name} = {number}{options};"));
            }
            other => self.line(&format!("{label}{} {name} = {number}{options};", kind(&other))),
        }
    }

    fn extension(&mut self, field: &ExtensionDescriptor) {
        let repeated = field.cardinality() == Cardinality::Repeated;
        let label = if repeated { "repeated" } else { "optional" };
        let of = field.containing_message();
        self.block(&format!("extend .{}", of.full_name()), |page| {
            let options = in_brackets(&set(&field.options()));
            let (kind, name, number) = (kind(&field.kind()), field.name(), field.number());
            page.line(&format!("{label} {kind} {name} = {number}{options};"));
        });
    }

    fn enumeration(&mut self, one: &EnumDescriptor) {
        self.block(&format!("enum {}", one.name()), |page| {
            page.options(&one.options());
            for range in one.reserved_ranges() {
                page.line(&format!("reserved {};", shown(*range.start(), *range.end())));
            }
            for name in one.reserved_names() {
                page.line(&format!("reserved {};", quoted(name.as_bytes())));
            }
            for value in &one.enum_descriptor_proto().value {
                let known = one.get_value_by_name(value.name());
                let options = known.map(|known| set(&known.options())).unwrap_or_default();
                let options = in_brackets(&options);
                page.line(&format!("{} = {}{options};", value.name(), value.number()));
            }
        });
    }

    fn service(&mut self, service: &ServiceDescriptor) {
        self.block(&format!("service {}", service.name()), |page| {
            page.options(&service.options());
            for method in service.methods() {
                let stream = |is_stream: bool| if is_stream { "stream " } else { "" };
                let head = format!(
                    "rpc {} ({}.{}) returns ({}.{})",
                    method.name(),
                    stream(method.is_client_streaming()),
                    method.input().full_name(),
                    stream(method.is_server_streaming()),
                    method.output().full_name()
                );
                let options = method.options();
                match set(&options).is_empty() {
                    true => page.line(&format!("{head};")),
                    false => page.block(&head, |page| page.options(&options)),
                }
            }
        });
    }
}

fn in_brackets(options: &[String]) -> String {
    match options.is_empty() {
        true => String::new(),
        false => format!(" [{}]", options.join(", ")),
    }
}

fn shown(first: i32, last: i32) -> String {
    match last {
        _ if first == last => first.to_string(),
        // The largest number that a field or a value can have.
        0x1FFF_FFFF | i32::MAX => format!("{first} to max"),
        _ => format!("{first} to {last}"),
    }
}

/// The options that are set, custom ones included.
fn set(options: &DynamicMessage) -> Vec<String> {
    let local = options.fields().filter(|(field, _)| !["map_entry"].contains(&field.name()));
    let local =
        local.map(|(field, set)| format!("{} = {}", field.name(), value(&field.kind(), set)));
    let of_users = options.extensions();
    let of_users = of_users
        .map(|(field, set)| format!("(.{}) = {}", field.full_name(), value(&field.kind(), set)));
    local.chain(of_users).collect()
}

fn value(of: &Kind, set: &Value) -> String {
    match set {
        Value::Bool(value) => value.to_string(),
        Value::I32(value) => value.to_string(),
        Value::I64(value) => value.to_string(),
        Value::U32(value) => value.to_string(),
        Value::U64(value) => value.to_string(),
        Value::F32(value) => value.to_string(),
        Value::F64(value) => value.to_string(),
        Value::String(value) => quoted(value.as_bytes()),
        Value::Bytes(value) => quoted(value),
        Value::EnumNumber(number) => {
            let named = of.as_enum().and_then(|of| of.get_value(*number));
            named.map_or_else(|| number.to_string(), |named| named.name().to_owned())
        }
        Value::Message(message) => {
            let local = message
                .fields()
                .map(|(field, set)| format!("{}: {}", field.name(), value(&field.kind(), set)));
            format!("{{ {} }}", local.collect::<Vec<_>>().join(", "))
        }
        Value::List(all) => {
            let all: Vec<String> = all.iter().map(|one| value(of, one)).collect();
            format!("[{}]", all.join(", "))
        }
        Value::Map(all) => {
            let entry = |(key, set): (&MapKey, &Value)| {
                let kinds = of.as_message().expect("a map is made of entries");
                let key = value(&kinds.map_entry_key_field().kind(), &Value::from(key.clone()));
                let set = value(&kinds.map_entry_value_field().kind(), set);
                format!("{{ key: {key}, value: {set} }}")
            };
            let mut all: Vec<String> = all.iter().map(entry).collect();
            all.sort_unstable();
            format!("[{}]", all.join(", "))
        }
    }
}

/// A type's name. User types are fully qualified with a leading dot.
fn kind(kind: &Kind) -> String {
    match kind {
        Kind::Message(of) => format!(".{}", of.full_name()),
        Kind::Enum(of) => format!(".{}", of.full_name()),
        Kind::Double => "double".into(),
        Kind::Float => "float".into(),
        Kind::Int32 => "int32".into(),
        Kind::Int64 => "int64".into(),
        Kind::Uint32 => "uint32".into(),
        Kind::Uint64 => "uint64".into(),
        Kind::Sint32 => "sint32".into(),
        Kind::Sint64 => "sint64".into(),
        Kind::Fixed32 => "fixed32".into(),
        Kind::Fixed64 => "fixed64".into(),
        Kind::Sfixed32 => "sfixed32".into(),
        Kind::Sfixed64 => "sfixed64".into(),
        Kind::Bool => "bool".into(),
        Kind::String => "string".into(),
        Kind::Bytes => "bytes".into(),
    }
}

/// A default as it is written; those of bytes have their escapes already.
fn default(kind: &Kind, value: &str) -> String {
    match kind {
        Kind::String => quoted(value.as_bytes()),
        Kind::Bytes => format!("\"{value}\""),
        _ => value.to_owned(),
    }
}

fn quoted(bytes: &[u8]) -> String {
    let mut text = String::from("\"");
    match std::str::from_utf8(bytes) {
        Ok(plain) => {
            for c in plain.chars() {
                match c {
                    '"' | '\\' => text.extend(['\\', c]),
                    '\n' => text.push_str("\\n"),
                    c if c.is_control() => text.extend(escaped(c.to_string().as_bytes())),
                    c => text.push(c),
                }
            }
        }
        Err(_) => text.extend(escaped(bytes)),
    }
    text + "\""
}

fn escaped(bytes: &[u8]) -> impl Iterator<Item = char> {
    let octal = |byte: &u8| format!("\\{byte:03o}");
    bytes.iter().map(octal).collect::<String>().chars().collect::<Vec<_>>().into_iter()
}

/// What `protoc` calls a field in JSON.
fn json_name(name: &str) -> String {
    let mut is_next = false;
    let mut json = String::new();
    for c in name.chars() {
        match c {
            '_' => is_next = true,
            c if std::mem::take(&mut is_next) => json.push(c.to_ascii_uppercase()),
            c => json.push(c),
        }
    }
    json
}
