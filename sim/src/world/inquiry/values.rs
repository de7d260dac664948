//! Requests and responses of any API and version as TOML values. Null is the string `null`.

use crate::failure::Failure;
use bytes::BytesMut;
use sordini_btree::BTreeSet;
use sordini_wire::api::{ApiKey, request_header_version};
use sordini_wire::message::header::RequestHeader;
use sordini_wire::message::{Descriptor, Message};
use sordini_wire::primitive::{Reader, Records, Str, Uuid, Writer};
use sordini_wire::table::UnknownTags;
use sordini_wire::table::schema::{Struct, Type};
use sordini_wire::table::visit::{FieldName, Visitor};
use toml::{Table, Value};

const NULL: &str = "null";

/// A scalar without quotes.
pub(super) fn text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Integer(number) => number.to_string(),
        other => other.to_string(),
    }
}

/// The frame of `request`, in which `patch` replaces the fields of its names at any depth. `None`
/// if the version lacks one of those. Other fields are null, empty or zero.
pub(super) fn framed(
    message: &Descriptor,
    version: i16,
    request: &Table,
    patch: &Table,
) -> Option<BytesMut> {
    let header = RequestHeader {
        request_api_key: message.api_key,
        request_api_version: version,
        client_id: Some(Str::of("inquiry")),
        ..Default::default()
    };
    let is_flexible = version >= message.flexible;
    let mut encoder = Encoder { w: Writer::frame(), version, is_flexible, used: BTreeSet::new() };
    header.encode(&mut encoder.w, request_header_version(ApiKey(message.api_key), version)?);
    encoder.structure(message.schema, request, patch);
    (encoder.used.len() == patch.len()).then(|| BytesMut::from(&encoder.w.finish_joined()[..]))
}

struct Encoder {
    w: Writer,
    version: i16,
    is_flexible: bool,
    /// The fields that were patched.
    used: BTreeSet<&'static str>,
}

impl Encoder {
    fn structure(&mut self, schema: &Struct, given: &Table, patch: &Table) {
        let version = self.version;
        for field in schema.fields.iter().filter(|f| f.tag.is_none() && f.versions.has(version)) {
            let (name, is_nullable) =
                (field.name.trim_start_matches("r#"), field.nullable.has(version));
            if let Some(value) = patch.get(name) {
                self.used.insert(name);
                self.value(&field.kind, is_nullable, Some(value), &Table::new());
            } else {
                self.value(&field.kind, is_nullable, given.get(name), patch);
            }
        }
        if self.is_flexible {
            self.w.uvarint(0);
        }
    }

    fn value(&mut self, kind: &Type, is_nullable: bool, value: Option<&Value>, patch: &Table) {
        let value = value.filter(|value| value.as_str() != Some(NULL));
        let (w, is_flexible) = (&mut self.w, self.is_flexible);
        let word = || value.map(text).unwrap_or_default();
        let number = || value.map_or(0, |_| word().parse::<i64>().expect("a number"));
        match kind {
            Type::Nullable(inner) => match (inner, is_nullable, value) {
                (Type::Struct(_), true, None) => w.i8(-1),
                (Type::String, true, None) => w.string(None, is_flexible),
                (_, true, None) => w.length(None, is_flexible),
                _ => {
                    if is_nullable && matches!(inner, Type::Struct(_)) {
                        w.i8(1);
                    }
                    self.value(inner, false, value, patch);
                }
            },
            Type::Bool => w.bool(word() == "true"),
            Type::Int8 => w.i8(number() as i8),
            Type::Int16 | Type::Uint16 => w.i16(number() as i16),
            Type::Int32 | Type::Uint32 => w.i32(number() as i32),
            Type::Int64 => w.i64(number()),
            Type::Float64 => w.f64(word().parse().unwrap_or(0.0)),
            Type::Uuid => w.uuid(value.map_or(Uuid::ZERO, |_| word().parse().expect("a UUID"))),
            Type::String => w.string(Some(&word()), is_flexible),
            Type::Bytes | Type::Records => w.bytes(Some(word().as_bytes()), is_flexible),
            Type::Array(item) => {
                let items = value.map_or(&[][..], |value| value.as_array().expect("an array"));
                w.length(Some(items.len()), is_flexible);
                items.iter().for_each(|value| self.value(item, false, Some(value), patch));
            }
            Type::Struct(schema) => {
                let empty = Table::new();
                let given = value.map_or(&empty, |value| value.as_table().expect("a table"));
                self.structure(schema, given, patch);
            }
        }
    }
}

/// A response, and the first error code in it.
pub(super) fn decoded(
    message: &Descriptor,
    version: i16,
    body: &mut Reader,
) -> Result<(Value, i16), Failure> {
    let mut tree = Tree { open: vec![(Value::Array(Vec::new()), "")], error: 0 };
    (message.show)(body, version, &mut tree).map_err(|e| Failure::new("wire", e.to_string()))?;
    let Some((Value::Array(mut root), _)) = tree.open.pop() else { unreachable!("it is balanced") };
    Ok((root.remove(0), tree.error))
}

struct Tree {
    /// The unfinished arrays and tables, each with the field that comes next.
    open: Vec<(Value, &'static str)>,
    error: i16,
}

impl Tree {
    fn put(&mut self, value: impl Into<Value>) {
        let value = value.into();
        match self.open.last_mut().expect("the root stays") {
            (Value::Table(table), field) => {
                if self.error == 0 && field.ends_with("error_code") {
                    self.error = value.as_integer().unwrap_or(0) as i16;
                }
                table.insert((*field).to_owned(), value);
            }
            (array, _) => array.as_array_mut().expect("or a table").push(value),
        }
    }

    fn close(&mut self) {
        let (value, _) = self.open.pop().expect("it was opened");
        self.put(value);
    }
}

impl Visitor for Tree {
    fn begin_struct(&mut self) {
        self.open.push((Value::Table(Table::new()), ""));
    }
    fn field(&mut self, name: FieldName) {
        self.open.last_mut().expect("a field is in a struct").1 = name.0;
    }
    fn end_struct(&mut self, _: &UnknownTags) {
        self.close();
    }
    fn begin_array(&mut self, _: usize) {
        self.open.push((Value::Array(Vec::new()), ""));
    }
    fn end_array(&mut self) {
        self.close();
    }
    fn null(&mut self) {
        self.put(NULL);
    }
    fn bool(&mut self, value: bool) {
        self.put(value);
    }
    fn int(&mut self, value: i64) {
        self.put(value);
    }
    fn float(&mut self, value: f64) {
        self.put(value);
    }
    fn uuid(&mut self, value: Uuid) {
        self.put(value.to_string());
    }
    fn string(&mut self, value: &str) {
        self.put(value);
    }
    fn bytes(&mut self, value: &[u8]) {
        self.put(value.escape_ascii().to_string());
    }
    fn records(&mut self, value: &Records) {
        self.put(value.len() as i64);
    }
}

/// Whether `value` has the fields of `pattern`. An array must have a match for each item of the
/// pattern's, and an empty one matches only itself.
pub(super) fn matches(value: &Value, pattern: &Value) -> bool {
    match (value, pattern) {
        (Value::Table(fields), Value::Table(wanted)) => {
            wanted.iter().all(|(name, one)| fields.get(name).is_some_and(|own| matches(own, one)))
        }
        (Value::Array(items), Value::Array(wanted)) => {
            items.is_empty() == wanted.is_empty()
                && wanted.iter().all(|one| items.iter().any(|item| matches(item, one)))
        }
        _ => text(value) == text(pattern),
    }
}

/// Whether two values are equal in the fields that both have.
pub(super) fn agree(one: &Value, other: &Value) -> bool {
    match (one, other) {
        (Value::Table(one), Value::Table(other)) => {
            one.iter().all(|(name, one)| other.get(name).is_none_or(|other| agree(one, other)))
        }
        (Value::Array(one), Value::Array(other)) => {
            one.len() == other.len() && one.iter().zip(other).all(|(one, other)| agree(one, other))
        }
        _ => one == other,
    }
}

/// The items of nested lists such as `topics.partitions`, each with its parents' scalars.
pub(super) fn items(value: &Value, path: &str) -> Vec<Value> {
    let (list, rest) = path.split_once('.').unwrap_or((path, ""));
    let own = value.get(list).and_then(Value::as_array).into_iter().flatten();
    if rest.is_empty() {
        return own.cloned().collect();
    }
    let with_parent = |parent: &Value| {
        let fields = parent.as_table().into_iter().flatten().filter(|(_, value)| !value.is_array());
        let fields: Table = fields.map(|(name, value)| (name.clone(), value.clone())).collect();
        let join = move |item: Value| {
            let mut all = fields.clone();
            all.extend(item.as_table().cloned().unwrap_or_default());
            Value::Table(all)
        };
        items(parent, rest).into_iter().map(join)
    };
    own.flat_map(with_parent).collect()
}

/// Replaces each string `$NAME` by its binding; `None` if one has none.
pub(super) fn bound(value: &Value, bindings: &Table) -> Option<Value> {
    let field = |(name, value): (&String, _)| Some((name.clone(), bound(value, bindings)?));
    Some(match value {
        Value::String(name) if name.starts_with('$') => bindings.get(&name[1..])?.clone(),
        Value::Array(items) => {
            Value::Array(items.iter().map(|item| bound(item, bindings)).collect::<Option<_>>()?)
        }
        Value::Table(fields) => Value::Table(fields.iter().map(field).collect::<Option<_>>()?),
        other => other.clone(),
    })
}
