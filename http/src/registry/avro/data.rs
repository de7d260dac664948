//! Values of Avro as JSON and back, in the encoding of Avro's specification ("JSON Encoding").
//! Given a [`Style`], decoding writes the [readable](super::readable) form instead.
//!
//! Lengths in a record are not trusted. Few bytes can stand for many values or long names, so
//! decoding writes text directly and stops at the size limit.

use super::logical::Logical;
use super::readable::optional;
use super::{Avro, Kind, Named, Type, shown};
use crate::registry::values::{Style, to_hex};
use crate::registry::worker::protocol::OUTPUT_BYTES_MAX;
use serde::Serialize;
use serde_json::Value;
use std::str::FromStr;

/// The deepest nesting of values. It is more than JSON can have when it is encoded.
pub(super) const DEPTH_MAX: u32 = 200;

/// What is wrong with a value.
pub(super) type Wrong = String;

impl Avro {
    /// Decodes a value to JSON text.
    pub fn decode(&self, bytes: &[u8]) -> Result<Vec<u8>, Wrong> {
        self.decode_as(bytes, None)
    }

    /// Decodes a value to JSON text for people.
    pub fn show(&self, bytes: &[u8], style: Style) -> Result<Vec<u8>, Wrong> {
        self.decode_as(bytes, Some(style))
    }

    fn decode_as(&self, bytes: &[u8], style: Option<Style>) -> Result<Vec<u8>, Wrong> {
        let mut reader = Reader { bytes, json: Vec::new(), depth: 0, schema: self, style };
        reader.value(&self.root)?;
        match reader.bytes.len() {
            0 => Ok(reader.json),
            rest => Err(format!("{rest} trailing bytes after the value")),
        }
    }

    /// Encodes JSON text.
    pub fn encode(&self, json: &[u8]) -> Result<Vec<u8>, Wrong> {
        let value = serde_json::from_slice(json).map_err(|error| error.to_string())?;
        let mut bytes = Vec::new();
        self.write(&self.root, &value, &mut bytes)?;
        Ok(bytes)
    }

    pub(super) fn write(&self, kind: &Type, value: &Value, out: &mut Vec<u8>) -> Result<(), Wrong> {
        let wrong = || format!("{value} does not match the type {}", shown(kind));
        match kind {
            Type::Primitive(name, _) => match (name.as_str(), value) {
                ("null", Value::Null) => {}
                ("boolean", Value::Bool(value)) => out.push(u8::from(*value)),
                ("int", _) => {
                    let value = value.as_i64().and_then(|value| i32::try_from(value).ok());
                    long(value.ok_or_else(wrong)?.into(), out);
                }
                ("long", _) => long(value.as_i64().ok_or_else(wrong)?, out),
                ("float", _) => out.extend(float::<f32>(value).ok_or_else(wrong)?.to_le_bytes()),
                ("double", _) => out.extend(float::<f64>(value).ok_or_else(wrong)?.to_le_bytes()),
                ("string", Value::String(text)) => sized(text.as_bytes(), out),
                ("bytes", Value::String(text)) => sized(&raw(text).ok_or_else(wrong)?, out),
                _ => return Err(wrong()),
            },
            Type::Array(of) => {
                let all = value.as_array().ok_or_else(wrong)?;
                if !all.is_empty() {
                    long(all.len() as i64, out);
                }
                all.iter().try_for_each(|value| self.write(of, value, out))?;
                out.push(0);
            }
            Type::Map(of) => {
                let all = value.as_object().ok_or_else(wrong)?;
                if !all.is_empty() {
                    long(all.len() as i64, out);
                }
                for (name, value) in all {
                    sized(name.as_bytes(), out);
                    self.write(of, value, out)?;
                }
                out.push(0);
            }
            Type::Union(all) => {
                // `null`, or the value in an object that names its type.
                let named =
                    value.as_object().filter(|one| one.len() == 1).and_then(|o| o.iter().next());
                let (name, value) = match (value, named) {
                    (Value::Null, _) => ("null", value),
                    (_, Some((name, value))) => (name.as_str(), value),
                    _ => {
                        return Err(format!(
                            "{value}: a value of a union is written {{TYPE: VALUE}}"
                        ));
                    }
                };
                let found = all.iter().position(|one| one.branch() == name);
                let found = found.ok_or_else(|| format!("the union has no type {name:?}"))?;
                long(found as i64, out);
                self.write(&all[found], value, out)?;
            }
            Type::Named(name) => match &self.definition(name)?.kind {
                Kind::Record(fields) => {
                    let all = value.as_object().ok_or_else(wrong)?;
                    for field in fields {
                        let value = all.get(&field.name);
                        let value = value
                            .ok_or_else(|| format!("{name} lacks the field {}", field.name))?;
                        let written = self.write(&field.kind, value, out);
                        written.map_err(|why| format!("{}: {why}", field.name))?;
                    }
                    if all.len() > fields.len() {
                        let is_known = |key: &&String| fields.iter().any(|one| one.name == **key);
                        let unknown = all.keys().find(|key| !is_known(key));
                        return Err(format!(
                            "{name} has no field {}",
                            unknown.expect("it has more")
                        ));
                    }
                }
                Kind::Enum { symbols, .. } => {
                    let found = symbols.iter().position(|symbol| value == symbol);
                    long(found.ok_or_else(wrong)? as i64, out);
                }
                Kind::Fixed(size) => {
                    let bytes = value.as_str().and_then(raw);
                    let bytes = bytes.filter(|bytes| bytes.len() as u64 == *size);
                    out.extend(bytes.ok_or_else(wrong)?);
                }
            },
        }
        Ok(())
    }

    pub(super) fn definition(&self, name: &str) -> Result<&Named, Wrong> {
        self.named.get(name).ok_or_else(|| format!("the type {name} is undefined"))
    }
}

/// A number within the range of `T`, or Java's name of one that JSON lacks.
fn float<T: FromStr + Into<f64> + Copy>(value: &Value) -> Option<T> {
    match value {
        // Parsing the digits avoids rounding twice on the way to `f32`.
        Value::Number(number) => {
            number.to_string().parse().ok().filter(|parsed: &T| (*parsed).into().is_finite())
        }
        Value::String(name) if ["NaN", "Infinity", "-Infinity"].contains(&name.as_str()) => {
            name.parse().ok()
        }
        _ => None,
    }
}

/// Bytes from their JSON encoding, one character per byte.
pub(super) fn raw(text: &str) -> Option<Vec<u8>> {
    text.chars().map(|c| u8::try_from(u32::from(c)).ok()).collect()
}

pub(super) fn long(value: i64, out: &mut Vec<u8>) {
    let mut rest = ((value << 1) ^ (value >> 63)) as u64;
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

pub(super) fn sized(bytes: &[u8], out: &mut Vec<u8>) {
    long(bytes.len() as i64, out);
    out.extend(bytes);
}

/// Takes a variable-length number from the front of `bytes`.
pub(super) fn take_long(bytes: &mut &[u8]) -> Result<i64, Wrong> {
    let mut value = 0_u64;
    for shift in (0..64).step_by(7) {
        let byte = *bytes.split_off_first().ok_or("the data is truncated")?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok((value >> 1) as i64 ^ -((value & 1) as i64));
        }
    }
    Err("a varint is too long".to_owned())
}

struct Reader<'a> {
    bytes: &'a [u8],
    json: Vec<u8>,
    depth: u32,
    schema: &'a Avro,
    style: Option<Style>,
}

impl<'a> Reader<'a> {
    fn take(&mut self, len: usize) -> Result<&'a [u8], Wrong> {
        let (taken, rest) = self.bytes.split_at_checked(len).ok_or("the data is truncated")?;
        self.bytes = rest;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], Wrong> {
        Ok(self.take(N)?.try_into().expect("so many were taken"))
    }

    fn long(&mut self) -> Result<i64, Wrong> {
        take_long(&mut self.bytes)
    }

    fn sized(&mut self) -> Result<&'a [u8], Wrong> {
        let len = usize::try_from(self.long()?).map_err(|_| "a length is negative")?;
        self.take(len)
    }

    fn text(&mut self) -> Result<&'a str, Wrong> {
        Ok(std::str::from_utf8(self.sized()?).map_err(|_| "a string is not valid UTF-8")?)
    }

    fn print(&mut self, value: impl Serialize) {
        serde_json::to_writer(&mut self.json, &value).expect("a scalar");
    }

    fn print_float(&mut self, value: impl Serialize + Into<f64> + Copy) {
        match value.into() {
            f64::INFINITY => self.print("Infinity"),
            f64::NEG_INFINITY => self.print("-Infinity"),
            wide if wide.is_nan() => self.print("NaN"),
            _ => self.print(value),
        }
    }

    fn print_long(&mut self, value: i64, logical: Option<Logical>) {
        let logical = logical.filter(|_| self.style == Some(Style::Readable));
        match logical.and_then(|logical| logical.show_long(value)) {
            Some(text) => self.print(text),
            None => self.print(value),
        }
    }

    fn print_bytes(&mut self, bytes: &[u8], logical: Option<Logical>) {
        if self.style.is_none() {
            return self.print(bytes.iter().copied().map(char::from).collect::<String>());
        }
        let json = logical.and_then(|logical| logical.show_bytes(bytes));
        let json = json.unwrap_or_else(|| format!(r#"{{"hex":"{}"}}"#, to_hex(bytes, "")));
        self.json.extend(json.into_bytes());
    }

    /// Reads a value and prints it as the member of an object.
    fn member(&mut self, name: &str, kind: &Type) -> Result<(), Wrong> {
        self.print(name);
        self.json.push(b':');
        self.value(kind)
    }

    /// Prints a comma, except before the first item or member.
    fn separate(&mut self) {
        if !matches!(self.json.last(), Some(b'[' | b'{')) {
            self.json.push(b',');
        }
    }

    /// The items of an array or a map, which come in blocks.
    fn blocks(
        &mut self,
        [open, close]: [u8; 2],
        mut item: impl FnMut(&mut Self) -> Result<(), Wrong>,
    ) -> Result<(), Wrong> {
        self.json.push(open);
        loop {
            let mut count = self.long()?;
            if count < 0 {
                self.long()?; // its size in bytes, for readers that skip it
                count = count.checked_neg().ok_or("a block is too long")?;
            }
            if count == 0 {
                self.json.push(close);
                return Ok(());
            }
            if count > OUTPUT_BYTES_MAX as i64 {
                return Err(format!("a block claims to have {count} items"));
            }
            for _ in 0..count {
                self.separate();
                item(self)?;
            }
        }
    }

    fn value(&mut self, kind: &Type) -> Result<(), Wrong> {
        if self.json.len() > OUTPUT_BYTES_MAX {
            return Err(format!("the converted value exceeds {OUTPUT_BYTES_MAX} bytes"));
        }
        if self.depth > DEPTH_MAX {
            return Err("its values are nested too deeply".to_owned());
        }
        self.depth += 1;
        match kind {
            Type::Primitive(name, logical) => self.primitive(name, *logical)?,
            Type::Array(of) => self.blocks(*b"[]", |reader| reader.value(of))?,
            Type::Map(of) => self.blocks(*b"{}", |reader| {
                let name = reader.text()?;
                reader.member(name, of)
            })?,
            Type::Union(all) => {
                let branch = usize::try_from(self.long()?).ok().and_then(|n| all.get(n));
                match branch.ok_or("a union index is out of range")? {
                    Type::Primitive(name, _) if name == "null" => self.print(()),
                    branch if self.style == Some(Style::Readable) && optional(all).is_some() => {
                        self.value(branch)?;
                    }
                    branch => {
                        self.json.push(b'{');
                        self.member(branch.branch(), branch)?;
                        self.json.push(b'}');
                    }
                }
            }
            Type::Named(name) => self.named(self.schema.definition(name)?)?,
        }
        self.depth -= 1;
        Ok(())
    }

    fn primitive(&mut self, name: &str, logical: Option<Logical>) -> Result<(), Wrong> {
        match name {
            "null" => {
                self.print(());
                Ok(())
            }
            "boolean" => self.array().map(|[byte]| self.print(byte != 0)),
            "int" | "long" => self.long().map(|value| self.print_long(value, logical)),
            "float" => self.array().map(|bytes| self.print_float(f32::from_le_bytes(bytes))),
            "double" => self.array().map(|bytes| self.print_float(f64::from_le_bytes(bytes))),
            "bytes" => self.sized().map(|bytes| self.print_bytes(bytes, logical)),
            _ => self.text().map(|text| self.print(text)),
        }
    }

    fn named(&mut self, named: &Named) -> Result<(), Wrong> {
        match &named.kind {
            Kind::Record(fields) => {
                self.json.push(b'{');
                for field in fields {
                    self.separate();
                    self.member(&field.name, &field.kind)?;
                }
                self.json.push(b'}');
            }
            Kind::Enum { symbols, .. } => {
                let symbol = usize::try_from(self.long()?).ok().and_then(|n| symbols.get(n));
                self.print(symbol.ok_or("an enum index is out of range")?);
            }
            Kind::Fixed(size) => {
                let bytes = self.take(usize::try_from(*size).unwrap_or(usize::MAX))?;
                self.print_bytes(bytes, named.logical);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn schema(text: &str) -> Avro {
        Avro::read(text, &[], Default::default()).unwrap_or_else(|why| panic!("{text}: {why}"))
    }

    #[test]
    fn values_are_the_bytes_of_the_specification() {
        for (text, value, bytes) in [
            ("\"long\"", json!(-64), vec![0x7f]),
            ("\"int\"", json!(64), vec![0x80, 1]),
            ("\"string\"", json!("foo"), vec![6, b'f', b'o', b'o']),
            ("\"bytes\"", json!("\u{ff}"), vec![2, 0xff]),
            ("\"double\"", json!(1.0), vec![0, 0, 0, 0, 0, 0, 0xf0, 0x3f]),
            ("\"float\"", json!(0.1), 0.1_f32.to_le_bytes().into()),
            ("\"float\"", json!(7.038531e-26), 7.038531e-26_f32.to_le_bytes().into()),
            ("\"double\"", json!("-Infinity"), f64::NEG_INFINITY.to_le_bytes().into()),
            ("\"double\"", json!("NaN"), f64::NAN.to_le_bytes().into()),
            (r#"{"type":"array","items":"null"}"#, json!(vec![(); 8192]), vec![0x80, 0x80, 1, 0]),
            ("[\"null\",\"string\"]", json!(null), vec![0]),
            ("[\"null\",\"string\"]", json!({ "string": "a" }), vec![2, 2, b'a']),
            (r#"{"type":"array","items":"long"}"#, json!([3, 27]), vec![4, 6, 54, 0]),
            (r#"{"type":"map","values":"boolean"}"#, json!({ "a": true }), vec![2, 2, b'a', 1, 0]),
            (r#"{"type":"enum","name":"E","symbols":["A","B"]}"#, json!("B"), vec![2]),
            (r#"{"type":"fixed","name":"F","size":2}"#, json!("ab"), vec![b'a', b'b']),
            (
                r#"{"type":"record","name":"a.R","fields":[{"name":"r","type":["null","a.R"]}]}"#,
                json!({ "r": { "a.R": { "r": null } } }),
                vec![2, 0],
            ),
        ] {
            let (schema, value) = (schema(text), value.to_string().into_bytes());
            assert_eq!(schema.encode(&value).as_ref(), Ok(&bytes), "{text}");
            assert_eq!(schema.decode(&bytes).as_ref(), Ok(&value), "{text}");
            let (rest, cut) = ([&bytes[..], &[0]].concat(), &bytes[..bytes.len() - 1]);
            assert!(schema.decode(&rest).is_err() && schema.decode(cut).is_err(), "{text}");
        }
        assert!(schema("\"float\"").encode(b"1e39").is_err());
        assert!(schema("\"int\"").encode(b"2147483648").is_err());
        assert!(schema("[\"null\",\"int\"]").encode(b"7").is_err(), "which of them?");
    }

    #[test]
    fn a_record_that_says_it_is_huge_takes_no_memory() {
        let (nulls, texts) =
            (r#"{"type":"array","items":"null"}"#, r#"{"type":"array","items":"string"}"#);
        let mut bytes = Vec::new();
        long(i64::MAX, &mut bytes);
        bytes.push(0);
        assert!(schema(nulls).decode(&bytes).is_err());
        assert!(schema(texts).decode(&bytes).is_err());
        assert!(schema("\"string\"").decode(&bytes).is_err());
    }
}
