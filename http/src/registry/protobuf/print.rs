//! Prints a compiled .proto file, because Python clients submit descriptors and other clients
//! expect text.

use super::options::{self, Undeclared, quoted};
use prost_reflect::{
    Cardinality, DynamicMessage, EnumDescriptor, ExtensionDescriptor, FieldDescriptor,
    FileDescriptor, Kind, MessageDescriptor, ServiceDescriptor, Syntax, Value,
};
use std::fmt::Write;

/// The largest field number.
const NUMBER_MAX: i32 = 0x1FFF_FFFF;

/// What a file is printed for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Form {
    /// Equal output means equivalent files. A descriptor must match the text that any release
    /// stored for it, so this omits what early releases dropped: the positions of map entries,
    /// the defaults and groups of extensions, and extensions within the values of options.
    Identity,
    /// The text to store for a descriptor.
    Stored,
    /// Everything whose order has no meaning is sorted.
    Normalized,
}

/// The text of a file.
pub fn print(file: &FileDescriptor, undeclared: &Undeclared, form: Form) -> String {
    let syntax = if file.syntax() == Syntax::Proto3 { "proto3" } else { "proto2" };
    let mut page = Page { text: String::new(), depth: 0, undeclared, form };
    page.line(&format!("syntax = \"{syntax}\";"));
    if !file.package_name().is_empty() {
        page.line(&format!("package {};", file.package_name()));
    }
    let proto = file.file_descriptor_proto();
    let imports = proto.dependency.iter().zip(0..);
    let imports = imports.map(|(name, n)| (proto.public_dependency.contains(&n), name));
    for (is_public, name) in page.sorted(imports, |import| *import) {
        let how = if is_public { "public " } else { "" };
        page.line(&format!("import {how}{};", quoted(name.as_bytes())));
    }
    page.options(&[], &file.options());
    file.enums().for_each(|one| page.enumeration(&one));
    page.declarations(file.messages(), file.extensions());
    file.services().for_each(|one| page.service(&one));
    page.text
}

struct Page<'a> {
    text: String,
    depth: usize,
    undeclared: &'a Undeclared,
    form: Form,
}

impl Page<'_> {
    fn line(&mut self, text: &str) {
        writeln!(self.text, "{:1$}{text}", "", 2 * self.depth).expect("a string takes everything");
    }

    fn block(&mut self, head: &str, fill: impl FnOnce(&mut Self)) {
        self.line(&format!("{head} {{"));
        self.depth += 1;
        fill(self);
        self.depth -= 1;
        self.line("}");
    }

    /// Sorts only for the normalized form.
    fn sorted<T, K: Ord>(&self, all: impl Iterator<Item = T>, key: impl Fn(&T) -> K) -> Vec<T> {
        let mut all: Vec<T> = all.collect();
        if self.form == Form::Normalized {
            all.sort_by_key(key);
        }
        all
    }

    /// The options of the element at `path`, each as `NAME = VALUE`.
    fn set(&self, path: &[i32], declared: &DynamicMessage) -> Vec<String> {
        let undeclared = self.undeclared.get(path).into_iter().flatten().cloned();
        let all =
            options::print(declared, self.form != Form::Identity).into_iter().chain(undeclared);
        let all = self.sorted(all, |(name, _)| name.clone());
        all.into_iter().map(|(name, value)| format!("{name} = {value}")).collect()
    }

    /// Each on a line of its own.
    fn options(&mut self, path: &[i32], declared: &DynamicMessage) {
        for option in self.set(path, declared) {
            self.line(&format!("option {option};"));
        }
    }

    fn ranges(&mut self, keyword: &str, all: impl Iterator<Item = (i32, i32)>, max: i32) {
        for (first, last) in self.sorted(all, |range| *range) {
            self.line(&match last {
                _ if first == last => format!("{keyword} {first};"),
                _ if last >= max => format!("{keyword} {first} to max;"),
                _ => format!("{keyword} {first} to {last};"),
            });
        }
    }

    fn reserved_names<'n>(&mut self, all: impl Iterator<Item = &'n str>) {
        for name in self.sorted(all, |name| *name) {
            self.line(&format!("reserved {};", quoted(name.as_bytes())));
        }
    }

    fn message(&mut self, message: &MessageDescriptor) {
        self.block(&format!("message {}", message.name()), |page| page.members(message));
    }

    fn members(&mut self, message: &MessageDescriptor) {
        let proto = message.descriptor_proto();
        if message.is_map_entry() {
            self.line("option map_entry = true;");
        }
        self.options(message.path(), &message.options());
        let reserved = proto.reserved_range.iter().map(|one| (one.start(), one.end() - 1));
        self.ranges("reserved", reserved, NUMBER_MAX);
        self.reserved_names(message.reserved_names());
        let extensible = proto.extension_range.iter().map(|one| (one.start(), one.end() - 1));
        self.ranges("extensions", extensible, NUMBER_MAX);
        let of_choice = |field: &FieldDescriptor| {
            field.containing_oneof().filter(|choice| !choice.is_synthetic())
        };
        let mut fields: Vec<FieldDescriptor> = message.fields().collect();
        fields.sort_by_key(FieldDescriptor::number);
        fields.iter().filter(|f| of_choice(f).is_none()).for_each(|field| self.field(field));
        let choices = message.oneofs().filter(|choice| !choice.is_synthetic());
        for choice in self.sorted(choices, |choice| choice.fields().map(|one| one.number()).min()) {
            self.block(&format!("oneof {}", choice.name()), |page| {
                page.options(choice.path(), &choice.options());
                let fields =
                    fields.iter().filter(|field| of_choice(field).as_ref() == Some(&choice));
                fields.for_each(|field| page.field(field));
            });
        }
        let groups: Vec<Kind> =
            fields.iter().filter(|field| field.is_group()).map(FieldDescriptor::kind).collect();
        message.child_enums().for_each(|one| self.enumeration(&one));
        let has_entries = self.declares_entries(message);
        let is_own = |one: &MessageDescriptor| {
            (has_entries || !one.is_map_entry())
                && !groups.iter().any(|group| group.as_message() == Some(one))
        };
        self.declarations(message.child_messages().filter(is_own), message.child_extensions());
    }

    /// Whether map entries are printed as messages, as Confluent prints them. Records name nested
    /// messages by their index, and the producer of a descriptor counts the entries.
    fn declares_entries(&self, message: &MessageDescriptor) -> bool {
        self.form == Form::Stored && message.child_messages().any(|one| !one.is_map_entry())
    }

    fn field(&mut self, field: &FieldDescriptor) {
        let is_free = field.parent_file().syntax() == Syntax::Proto3;
        let is_map = field.is_map() && !self.declares_entries(field.parent_message());
        let choice = field.containing_oneof();
        let label = match field.cardinality() {
            _ if is_map => "",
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
        let mut options = Vec::new();
        if let Some(text) = &field.field_descriptor_proto().default_value {
            options.push(default(text, &Value::default_value_for_field(field)));
        }
        if !field.json_name().is_empty() && field.json_name() != json_name(field.name()) {
            options.push(format!("json_name = {}", quoted(field.json_name().as_bytes())));
        }
        options.extend(self.set(field.path(), &field.options()));
        let (name, number) = (field.name(), field.number());
        let options = in_brackets(&options);
        match field.kind() {
            Kind::Message(group) if field.is_group() => {
                let head = format!("{label}group {} = {number}{options}", group.name());
                self.block(&head, |page| page.members(&group));
            }
            Kind::Message(entry) if is_map => {
                let key = kind(&entry.map_entry_key_field().kind());
                let value = kind(&entry.map_entry_value_field().kind());
                self.line(&format!("map<{key}, {value}> {name} = {number}{options};"));
            }
            other => self.line(&format!("{label}{} {name} = {number}{options};", kind(&other))),
        }
    }

    /// The messages of a scope, then its extensions. An extension that is a group declares a
    /// message, so it is printed in that message's place.
    fn declarations(
        &mut self,
        messages: impl Iterator<Item = MessageDescriptor>,
        extensions: impl Iterator<Item = ExtensionDescriptor>,
    ) {
        let of = |field: &ExtensionDescriptor| field.containing_message().full_name().to_owned();
        let extend = |page: &mut Self, field: ExtensionDescriptor| {
            page.block(&format!("extend .{}", of(&field)), |page| page.extension(&field));
        };
        let mut extensions = Vec::from_iter(extensions);
        let has_groups = self.form != Form::Identity && extensions.iter().any(|one| one.is_group());
        for message in messages {
            let declares = |field: &ExtensionDescriptor| {
                field.is_group() && field.kind().as_message() == Some(&message)
            };
            match has_groups.then(|| extensions.iter().position(declares)).flatten() {
                Some(n) => extensions.drain(..=n).for_each(|field| extend(self, field)),
                None => self.message(&message),
            }
        }
        for field in self.sorted(extensions.into_iter(), |field| (of(field), field.number())) {
            extend(self, field);
        }
    }

    fn extension(&mut self, field: &ExtensionDescriptor) {
        let repeated = field.cardinality() == Cardinality::Repeated;
        let label = if repeated { "repeated" } else { "optional" };
        let is_exact = self.form != Form::Identity;
        let mut options = Vec::new();
        if let Some(text) =
            field.field_descriptor_proto().default_value.as_ref().filter(|_| is_exact)
        {
            options.push(default(text, &Value::default_value_for_extension(field)));
        }
        options.extend(self.set(field.path(), &field.options()));
        let (name, number, options) = (field.name(), field.number(), in_brackets(&options));
        match field.kind() {
            Kind::Message(group) if field.is_group() && is_exact => {
                let head = format!("{label} group {} = {number}{options}", group.name());
                self.block(&head, |page| page.members(&group));
            }
            other => self.line(&format!("{label} {} {name} = {number}{options};", kind(&other))),
        }
    }

    fn enumeration(&mut self, one: &EnumDescriptor) {
        self.block(&format!("enum {}", one.name()), |page| {
            page.options(one.path(), &one.options());
            page.ranges("reserved", one.reserved_ranges().map(|all| all.into_inner()), i32::MAX);
            page.reserved_names(one.reserved_names());
            // The first value is the default, so it stays first.
            let values = one.enum_descriptor_proto().value.iter().enumerate();
            for (_, value) in page.sorted(values, |(n, value)| (*n > 0, value.number())) {
                let known = one.get_value_by_name(value.name());
                let options = known.map(|known| page.set(known.path(), &known.options()));
                let options = in_brackets(&options.unwrap_or_default());
                page.line(&format!("{} = {}{options};", value.name(), value.number()));
            }
        });
    }

    fn service(&mut self, service: &ServiceDescriptor) {
        self.block(&format!("service {}", service.name()), |page| {
            page.options(service.path(), &service.options());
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
                match page.set(method.path(), &options).is_empty() {
                    true => page.line(&format!("{head};")),
                    false => page.block(&head, |page| page.options(method.path(), &options)),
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

/// A default. Compilers spell floats and bytes differently in `text`.
fn default(text: &str, value: &Value) -> String {
    let text = match value {
        Value::String(value) => quoted(value.as_bytes()),
        Value::Bytes(value) => quoted(value),
        Value::F32(value) => options::float(*value),
        Value::F64(value) => options::float(*value),
        _ => text.to_owned(),
    };
    format!("default = {text}")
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
