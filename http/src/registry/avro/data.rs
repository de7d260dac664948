//! Values of Avro as JSON and back, in the encoding of Avro's specification ("JSON Encoding").
//!
//! Lengths in a record are not trusted, so a damaged one is refused quickly. Long names in the
//! schema can still multiply a record's size, which is why this runs in a worker.

use super::{Avro, Kind, Type, shown};
use serde_json::{Map, Number, Value};

/// Values that a record may have beyond one per byte, since `null` takes no bytes.
const EXTRA_MAX: usize = 1000;
/// The deepest nesting of values.
const DEPTH_MAX: u32 = 200;

/// What is wrong with a value.
type Wrong = String;

impl Avro {
    /// Decodes a value.
    pub fn decode(&self, bytes: &[u8]) -> Result<Value, Wrong> {
        let mut reader = Reader { bytes, left: bytes.len() + EXTRA_MAX, depth: 0, schema: self };
        let value = reader.value(&self.root)?;
        match reader.bytes.len() {
            0 => Ok(value),
            rest => Err(format!("{rest} trailing bytes after the value")),
        }
    }

    /// Encodes a value.
    pub fn encode(&self, value: &Value) -> Result<Vec<u8>, Wrong> {
        let mut bytes = Vec::new();
        self.write(&self.root, value, &mut bytes)?;
        Ok(bytes)
    }

    fn write(&self, kind: &Type, value: &Value, out: &mut Vec<u8>) -> Result<(), Wrong> {
        let wrong = || format!("{value} does not match the type {}", shown(kind));
        match kind {
            Type::Primitive(name) => match (name.as_str(), value) {
                ("null", Value::Null) => {}
                ("boolean", Value::Bool(value)) => out.push(u8::from(*value)),
                ("int", _) => {
                    let value = value.as_i64().and_then(|value| i32::try_from(value).ok());
                    long(value.ok_or_else(wrong)?.into(), out);
                }
                ("long", _) => long(value.as_i64().ok_or_else(wrong)?, out),
                ("float", _) => {
                    out.extend((value.as_f64().ok_or_else(wrong)? as f32).to_le_bytes());
                }
                ("double", _) => out.extend(value.as_f64().ok_or_else(wrong)?.to_le_bytes()),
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
            Type::Named(name) => match self.kind(name)? {
                Kind::Record(fields) => {
                    let all = value.as_object().ok_or_else(wrong)?;
                    for field in fields {
                        let value = all.get(&field.name);
                        let value = value
                            .ok_or_else(|| format!("{name} lacks the field {}", field.name))?;
                        self.write(&field.kind, value, out)?;
                    }
                    if all.len() != fields.len() {
                        return Err(format!("{name} has unknown fields"));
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

    fn kind(&self, name: &str) -> Result<&Kind, Wrong> {
        let known = self.named.get(name).ok_or_else(|| format!("the type {name} is undefined"))?;
        Ok(&known.kind)
    }
}

/// Bytes from their JSON encoding, one character per byte.
fn raw(text: &str) -> Option<Vec<u8>> {
    text.chars().map(|c| u8::try_from(u32::from(c)).ok()).collect()
}

fn long(value: i64, out: &mut Vec<u8>) {
    let mut rest = ((value << 1) ^ (value >> 63)) as u64;
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

fn sized(bytes: &[u8], out: &mut Vec<u8>) {
    long(bytes.len() as i64, out);
    out.extend(bytes);
}

struct Reader<'a> {
    bytes: &'a [u8],
    /// The remaining budget of values.
    left: usize,
    depth: u32,
    schema: &'a Avro,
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
        let mut value = 0_u64;
        for shift in (0..64).step_by(7) {
            let [byte] = self.array()?;
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok((value >> 1) as i64 ^ -((value & 1) as i64));
            }
        }
        Err("a varint is too long".to_owned())
    }

    fn sized(&mut self) -> Result<&'a [u8], Wrong> {
        let len = usize::try_from(self.long()?).map_err(|_| "a length is negative")?;
        self.take(len)
    }

    fn text(&mut self) -> Result<String, Wrong> {
        let text = std::str::from_utf8(self.sized()?).map_err(|_| "a string is not valid UTF-8")?;
        Ok(text.to_owned())
    }

    /// The items of an array or a map, which come in blocks.
    fn blocks(
        &mut self,
        mut item: impl FnMut(&mut Self) -> Result<(), Wrong>,
    ) -> Result<(), Wrong> {
        loop {
            let mut count = self.long()?;
            if count < 0 {
                self.long()?; // its size in bytes, for readers that skip it
                count = count.checked_neg().ok_or("a block is too long")?;
            }
            if count == 0 {
                return Ok(());
            }
            for _ in 0..count {
                item(self)?;
            }
        }
    }

    fn value(&mut self, kind: &Type) -> Result<Value, Wrong> {
        self.left = self.left.checked_sub(1).ok_or("it has too many values")?;
        if self.depth > DEPTH_MAX {
            return Err("its values are nested too deeply".to_owned());
        }
        self.depth += 1;
        let value = self.inner(kind)?;
        self.depth -= 1;
        Ok(value)
    }

    fn inner(&mut self, kind: &Type) -> Result<Value, Wrong> {
        let number = |value: f64| {
            // JSON has no such numbers.
            Number::from_f64(value).map_or_else(|| value.to_string().into(), Value::Number)
        };
        Ok(match kind {
            Type::Primitive(name) => match name.as_str() {
                "null" => Value::Null,
                "boolean" => Value::Bool(self.array::<1>()? != [0]),
                "int" | "long" => self.long()?.into(),
                "float" => number(f32::from_le_bytes(self.array()?).into()),
                "double" => number(f64::from_le_bytes(self.array()?)),
                "bytes" => {
                    self.sized()?.iter().map(|byte| char::from(*byte)).collect::<String>().into()
                }
                _ => self.text()?.into(),
            },
            Type::Array(of) => {
                let mut all = Vec::new();
                self.blocks(|reader| {
                    all.push(reader.value(of)?);
                    Ok(())
                })?;
                all.into()
            }
            Type::Map(of) => {
                let mut all = Map::new();
                self.blocks(|reader| {
                    let name = reader.text()?;
                    all.insert(name, reader.value(of)?);
                    Ok(())
                })?;
                all.into()
            }
            Type::Union(all) => {
                let branch = usize::try_from(self.long()?).ok().and_then(|n| all.get(n));
                let branch = branch.ok_or("a union index is out of range")?;
                match (branch.branch(), self.value(branch)?) {
                    (_, Value::Null) => Value::Null,
                    (name, value) => Map::from_iter([(name.to_owned(), value)]).into(),
                }
            }
            Type::Named(name) => match self.schema.kind(name)? {
                Kind::Record(fields) => {
                    let mut all = Map::new();
                    for field in fields {
                        all.insert(field.name.clone(), self.value(&field.kind)?);
                    }
                    all.into()
                }
                Kind::Enum { symbols, .. } => {
                    let symbol = usize::try_from(self.long()?).ok().and_then(|n| symbols.get(n));
                    symbol.ok_or("an enum index is out of range")?.clone().into()
                }
                Kind::Fixed(size) => {
                    let bytes = self.take(usize::try_from(*size).unwrap_or(usize::MAX))?;
                    bytes.iter().map(|byte| char::from(*byte)).collect::<String>().into()
                }
            },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn schema(text: &str) -> Avro {
        Avro::read(text, &[]).unwrap_or_else(|why| panic!("{text}: {why}"))
    }

    #[test]
    fn values_are_the_bytes_of_the_specification() {
        for (text, value, bytes) in [
            ("\"long\"", json!(-64), vec![0x7f]),
            ("\"int\"", json!(64), vec![0x80, 1]),
            ("\"string\"", json!("foo"), vec![6, b'f', b'o', b'o']),
            ("\"bytes\"", json!("\u{ff}"), vec![2, 0xff]),
            ("\"double\"", json!(1.0), vec![0, 0, 0, 0, 0, 0, 0xf0, 0x3f]),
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
            let schema = schema(text);
            assert_eq!(schema.encode(&value).as_ref(), Ok(&bytes), "{text}");
            assert_eq!(schema.decode(&bytes).as_ref(), Ok(&value), "{text}");
            let (rest, cut) = ([&bytes[..], &[0]].concat(), &bytes[..bytes.len() - 1]);
            assert!(schema.decode(&rest).is_err() && schema.decode(cut).is_err(), "{text}");
        }
        assert!(schema("\"int\"").encode(&json!(1_i64 << 40)).is_err());
        assert!(schema("[\"null\",\"int\"]").encode(&json!(7)).is_err(), "which of them?");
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
