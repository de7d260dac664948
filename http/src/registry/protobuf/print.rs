//! Prints a compiled .proto file, because Python clients submit descriptors and other clients
//! expect text.

use super::indexes::Entries;
use super::options::{self, Undeclared, quoted};
use prost_reflect::{
    Cardinality, DynamicMessage, EnumDescriptor, ExtensionDescriptor, FieldDescriptor,
    FileDescriptor, Kind, MessageDescriptor, OneofDescriptor, ServiceDescriptor, Syntax, Value,
};
use std::collections::BTreeMap;
use std::fmt::Write;

/// The largest field number.
const NUMBER_MAX: i32 = 0x1FFF_FFFF;

/// What a file is printed for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Form {
    /// Equal output means equivalent files, apart from their message indexes.
    Identity,
    /// As early releases stored a descriptor: without the positions of maps and groups, the
    /// defaults and groups of extensions, and extensions within the values of options.
    Early,
    /// The text to store for a descriptor.
    Stored,
    /// Everything whose order has no meaning is sorted.
    Normalized,
}

/// The text of a file, which declares these map entries as messages.
pub fn print(
    file: &FileDescriptor,
    undeclared: &Undeclared,
    form: Form,
    entries: &Entries,
) -> String {
    let syntax = if file.syntax() == Syntax::Proto3 { "proto3" } else { "proto2" };
    let mut page = Page { text: String::new(), depth: 0, undeclared, form, entries };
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
    page.declarations(file.messages(), file.extensions(), Page::message);
    file.services().for_each(|one| page.service(&one));
    page.text
}

struct Page<'a> {
    text: String,
    depth: usize,
    undeclared: &'a Undeclared,
    form: Form,
    entries: &'a Entries,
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
        let all = options::print(declared, self.form != Form::Early).into_iter().chain(undeclared);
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
        // Maps and groups declare nested types, whose order decides the message indexes.
        let keeps_order = matches!(self.form, Form::Stored | Form::Normalized)
            && message.child_messages().any(|one| !one.is_map_entry());
        let entries = self.entries;
        let is_declared = |entry: &MessageDescriptor| keeps_order && entries.counts(entry);
        let declares = |field: &FieldDescriptor| {
            let kind = field.kind().as_message().cloned();
            kind.filter(|kind| field.is_group() || field.is_map() && !is_declared(kind))
        };
        let place = |field: &FieldDescriptor| {
            declares(field).filter(|_| keeps_order).map(|kind| kind.path().to_vec())
        };
        let field = |page: &mut Self, one: &FieldDescriptor| {
            page.field(one, one.is_map() && declares(one).is_some());
        };
        let oneof = |page: &mut Self, choice: &OneofDescriptor| {
            page.block(&format!("oneof {}", choice.name()), |page| {
                page.options(choice.path(), &choice.options());
                let mut fields = Vec::from_iter(choice.fields());
                fields.sort_by_key(|one| (place(one), one.number()));
                fields.iter().for_each(|one| field(page, one));
            });
        };
        let of_choice = |field: &FieldDescriptor| {
            field.containing_oneof().filter(|choice| !choice.is_synthetic())
        };
        let mut fields: Vec<FieldDescriptor> = message.fields().collect();
        fields.sort_by_key(FieldDescriptor::number);
        let plain = fields.iter().filter(|one| of_choice(one).is_none() && place(one).is_none());
        plain.for_each(|one| field(self, one));
        let first_place = |of: &OneofDescriptor| of.fields().filter_map(|one| place(&one)).min();
        let mut choices = Vec::from_iter(message.oneofs());
        choices.retain(|choice| !choice.is_synthetic() && first_place(choice).is_none());
        if self.form != Form::Stored {
            choices.sort_by_key(|choice| choice.fields().map(|one| one.number()).min());
        }
        choices.iter().for_each(|choice| oneof(self, choice));
        message.child_enums().for_each(|one| self.enumeration(&one));
        let owners = fields.iter().filter_map(|one| Some((declares(one)?.path().to_vec(), one)));
        let owners = BTreeMap::from_iter(owners);
        let nested = |page: &mut Self, one: &MessageDescriptor| match owners.get(one.path()) {
            None => page.message(one),
            Some(owner) if keeps_order => match of_choice(owner) {
                None => field(page, owner),
                Some(choice) if first_place(&choice) == place(owner) => oneof(page, &choice),
                Some(_) => {}
            },
            Some(_) => {}
        };
        self.declarations(message.child_messages(), message.child_extensions(), nested);
    }

    fn field(&mut self, field: &FieldDescriptor, is_map: bool) {
        let is_free = field.parent_file().syntax() == Syntax::Proto3;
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
        print: impl Fn(&mut Self, &MessageDescriptor),
    ) {
        let of = |field: &ExtensionDescriptor| field.containing_message().full_name().to_owned();
        let extend = |page: &mut Self, field: ExtensionDescriptor| {
            page.block(&format!("extend .{}", of(&field)), |page| page.extension(&field));
        };
        let mut extensions = Vec::from_iter(extensions);
        let has_groups = self.form != Form::Early && extensions.iter().any(|one| one.is_group());
        for message in messages {
            let declares = |field: &ExtensionDescriptor| {
                field.is_group() && field.kind().as_message() == Some(&message)
            };
            match has_groups.then(|| extensions.iter().position(declares)).flatten() {
                Some(n) => extensions.drain(..=n).for_each(|field| extend(self, field)),
                None => print(self, &message),
            }
        }
        for field in self.sorted(extensions.into_iter(), |field| (of(field), field.number())) {
            extend(self, field);
        }
    }

    fn extension(&mut self, field: &ExtensionDescriptor) {
        let repeated = field.cardinality() == Cardinality::Repeated;
        let label = if repeated { "repeated" } else { "optional" };
        let is_exact = self.form != Form::Early;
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
