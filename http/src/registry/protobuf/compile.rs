//! Compiles a file with its imports, which are its references or built in. `protox` parses and
//! `prost-reflect` links; neither gets access to the file system.

use super::options::{Undeclared, take_undeclared};
use super::{builtin, repair};
use crate::registry::resolved::Referenced;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost::Message;
use prost_reflect::prost_types::{DescriptorProto, FileDescriptorProto};
use prost_reflect::{DescriptorPool, FileDescriptor, ReflectMessage};
use protox::file::{File, FileResolver, GoogleFileResolver};
use std::collections::BTreeSet;
use std::fmt::Debug;

/// What the file is called, unless a reference has this name.
const NAME: &str = "schema.proto";

/// A compiled file.
pub struct Compiled {
    /// Its descriptor, in a pool with all its imports.
    pub file: FileDescriptor,
    /// Options that the descriptor cannot hold.
    pub undeclared: Undeclared,
    /// Whether it came as text rather than as a descriptor.
    pub is_text: bool,
}

/// Compiles .proto text or a descriptor in base64.
pub fn compile(text: &str, references: &[Referenced]) -> Result<Compiled, String> {
    let mut name = NAME.to_owned();
    while references.iter().any(|one| one.name == name) {
        name.insert(0, '_');
    }
    Compiler { pool: DescriptorPool::new(), references, open: Vec::new() }.add(&name, text)
}

/// Parses either form without resolving its imports.
pub fn parse(text: &str) -> Result<FileDescriptorProto, String> {
    match descriptor(text) {
        Some(bytes) => FileDescriptorProto::decode(&bytes[..]).map_err(|error| error.to_string()),
        None => parse_text(NAME, text),
    }
}

/// No .proto source is valid base64.
fn descriptor(text: &str) -> Option<Vec<u8>> {
    STANDARD.decode(text.trim()).ok()
}

fn parse_text(name: &str, text: &str) -> Result<FileDescriptorProto, String> {
    let parsed = File::from_source(name, text).or_else(|error| {
        File::from_source(name, &repair::repair(text)).map_err(|_| located(error))
    });
    parsed.map(FileDescriptorProto::from)
}

struct Compiler<'a> {
    pool: DescriptorPool,
    references: &'a [Referenced],
    /// The chain of imports that is being followed.
    open: Vec<String>,
}

impl Compiler<'_> {
    fn add(&mut self, name: &str, text: &str) -> Result<Compiled, String> {
        let descriptor = descriptor(text);
        let is_text = descriptor.is_none();
        let undeclared = match descriptor {
            Some(mut bytes) => {
                // Appending renames the file and keeps custom options, which decoding would drop.
                let renamed = FileDescriptorProto { name: Some(name.into()), ..Default::default() };
                bytes.extend(renamed.encode_to_vec());
                let file = FileDescriptorProto::decode(&bytes[..]).map_err(|e| e.to_string())?;
                self.import_all(&file)?;
                self.pool.decode_file_descriptor_proto(&bytes[..]).map_err(located)?;
                Undeclared::new()
            }
            None => self.add_text(name, text)?,
        };
        let file = self.pool.get_file_by_name(name).ok_or("it is not a .proto file")?;
        Ok(Compiled { file, undeclared, is_text })
    }

    fn add_text(&mut self, name: &str, text: &str) -> Result<Undeclared, String> {
        let mut file = parse_text(name, text)?;
        self.import_all(&file)?;
        let mut undeclared = Undeclared::new();
        if self.pool.add_file_descriptor_proto(file.clone()).is_err() {
            // Confluent accepts options whose declarations are not imported.
            let (visible, source) = (self.extensions(&file), file.source_code_info.take());
            let is_extension = |name: &str| visible.contains(name);
            let mut dynamic = file.transcode_to_dynamic();
            take_undeclared(&mut dynamic, &mut Vec::new(), &is_extension, &mut undeclared);
            file = dynamic.transcode_to().map_err(|error| error.to_string())?;
            file.source_code_info = source;
            let added = self.pool.add_file_descriptor_proto(file);
            added.map_err(|error| located(error.with_source_code(text)))?;
        }
        Ok(undeclared)
    }

    fn import_all(&mut self, file: &FileDescriptorProto) -> Result<(), String> {
        self.open.push(file.name().to_owned());
        file.dependency.iter().try_for_each(|name| self.import(name))?;
        self.open.pop();
        Ok(())
    }

    fn import(&mut self, name: &str) -> Result<(), String> {
        if self.open.iter().any(|open| open == name) {
            return Err(format!("the imports form a cycle: {} -> {name}", self.open.join(" -> ")));
        }
        if self.pool.get_file_by_name(name).is_some() {
            return Ok(());
        }
        let registered = self.references.iter().find(|one| one.name == name);
        if let Some(text) = registered.map(|one| one.text.clone()).or_else(|| builtin::text(name)) {
            return self.add(name, &text).map(drop);
        }
        let file = GoogleFileResolver::new().open_file(name).map_err(|_| {
            format!("the import {name:?} is not built in; register it and add it as a reference")
        })?;
        self.import_all(file.file_descriptor_proto())?;
        self.pool.add_file_descriptor_proto(file.into()).map_err(located)
    }

    /// The names by which a file may mean an extension that it declares or imports.
    fn extensions(&self, file: &FileDescriptorProto) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        declared(file, &mut names);
        let imports = file.dependency.iter().filter_map(|name| self.pool.get_file_by_name(name));
        let (mut imports, mut seen) = (Vec::from_iter(imports), BTreeSet::new());
        while let Some(import) = imports.pop() {
            if seen.insert(import.name().to_owned()) {
                declared(import.file_descriptor_proto(), &mut names);
                imports.extend(import.public_dependencies());
            }
        }
        names
    }
}

/// Adds the names of a file's extensions, with each degree of qualification.
fn declared(file: &FileDescriptorProto, names: &mut BTreeSet<String>) {
    let package = format!(".{}", file.package()).trim_end_matches('.').to_owned();
    let mut scopes: Vec<(String, _, &[DescriptorProto])> =
        vec![(package, &file.extension, &file.message_type)];
    while let Some((scope, extensions, messages)) = scopes.pop() {
        for extension in extensions {
            let full = format!("{scope}.{}", extension.name());
            names.extend(full.match_indices('.').map(|(dot, _)| full[dot + 1..].to_owned()));
            names.insert(full);
        }
        for one in messages {
            scopes.push((format!("{scope}.{}", one.name()), &one.extension, &one.nested_type));
        }
    }
}

/// The debug form of these errors begins with their file, line and column.
fn located(error: impl Debug) -> String {
    format!("{error:?}")
}
