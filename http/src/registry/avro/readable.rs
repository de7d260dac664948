//! Encodes the JSON that [`Avro::show`] writes. It differs from the specification's encoding in
//! three ways: logical types are values, other bytes are `{"hex": "00ff"}`, and a union of one type
//! with null does not name its branch. The specification's form is accepted too, except for the
//! bytes of a logical type, since `"91"` must not stand for 146.41.

use super::data::{DEPTH_MAX, Wrong, long, raw, sized};
use super::logical::Logical;
use super::{Avro, Field, Kind, Type, shown};
use crate::registry::values::{Members, from_hex, from_uuid, scalar};
use serde_json::Value;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// The index of a union's only branch that is not null.
pub fn optional(branches: &[Type]) -> Option<usize> {
    let mut others = (0..branches.len()).filter(|at| branches[*at].branch() != "null");
    others.next().filter(|_| others.next().is_none())
}

impl Avro {
    /// Encodes readable JSON text.
    pub fn accept(&self, json: &[u8]) -> Result<Vec<u8>, Wrong> {
        let json = serde_json::from_slice(json).map_err(|error| error.to_string())?;
        let mut writer = Writer { schema: self, out: Vec::new() };
        writer.value(&self.root, json, 0)?;
        Ok(writer.out)
    }
}

struct Writer<'a> {
    schema: &'a Avro,
    out: Vec<u8>,
}

impl Writer<'_> {
    fn value(&mut self, kind: &Type, json: &RawValue, depth: u32) -> Result<(), Wrong> {
        if depth > DEPTH_MAX {
            return Err("its values are nested too deeply".to_owned());
        }
        let wrong = || format!("{json} does not match the type {}", shown(kind));
        match kind {
            Type::Primitive(name, logical) if name == "bytes" => {
                sized(&bytes(json, *logical, None)?, &mut self.out);
            }
            Type::Primitive(_, Some(logical)) if json.get().starts_with('"') => {
                let text = scalar(json).ok_or_else(wrong)?;
                let value = match logical {
                    Logical::Uuid => from_uuid(&text).map(|_| Value::from(text)),
                    _ => logical.parse_long(&text).map(Value::from),
                };
                let value = value.ok_or_else(|| expected(*logical, json))?;
                self.schema.write(kind, &value, &mut self.out)?;
            }
            Type::Primitive(..) => self.plain(kind, json)?,
            Type::Array(of) => {
                let all: Vec<&RawValue> = serde_json::from_str(json.get()).map_err(|_| wrong())?;
                self.block(all, |writer, item| writer.value(of, item, depth + 1))?;
            }
            Type::Map(of) => {
                self.block(Members::of(json).ok_or_else(wrong)?.0, |writer, (name, value)| {
                    sized(name.as_bytes(), &mut writer.out);
                    writer.value(of, value, depth + 1)
                })?;
            }
            Type::Union(_) if json.get() == "null" => self.plain(kind, json)?,
            Type::Union(branches) => self.union(branches, json, depth + 1)?,
            Type::Named(name) => {
                let named = self.schema.definition(name)?;
                match &named.kind {
                    Kind::Record(fields) => {
                        self.record(name, fields, Members::of(json).ok_or_else(wrong)?, depth + 1)?;
                    }
                    Kind::Enum { .. } => self.plain(kind, json)?,
                    Kind::Fixed(size) => {
                        let bytes = bytes(json, named.logical, Some(*size))?;
                        if bytes.len() as u64 != *size {
                            return Err(format!("{name} has {size} bytes, not {}", bytes.len()));
                        }
                        self.out.extend(bytes);
                    }
                }
            }
        }
        Ok(())
    }

    /// Writes what both forms have in common.
    fn plain(&mut self, kind: &Type, json: &RawValue) -> Result<(), Wrong> {
        let value: Value = serde_json::from_str(json.get()).map_err(|error| error.to_string())?;
        self.schema.write(kind, &value, &mut self.out)
    }

    fn block<T>(
        &mut self,
        items: Vec<T>,
        write: impl Fn(&mut Self, T) -> Result<(), Wrong>,
    ) -> Result<(), Wrong> {
        if !items.is_empty() {
            long(items.len() as i64, &mut self.out);
        }
        items.into_iter().try_for_each(|item| write(self, item))?;
        self.out.push(0);
        Ok(())
    }

    fn union(&mut self, branches: &[Type], json: &RawValue, depth: u32) -> Result<(), Wrong> {
        let named = Members::of(json).and_then(|Members(members)| {
            let [(name, value)] = <[_; 1]>::try_from(members).ok()?;
            Some((branches.iter().position(|one| one.branch() == name)?, value))
        });
        let (start, bare) = (self.out.len(), optional(branches).map(|index| (index, json)));
        let mut result = Err(None);
        // A map or a record may have one member that is called like its type.
        for (index, value) in bare.into_iter().chain(named) {
            self.out.truncate(start);
            long(index as i64, &mut self.out);
            result = self.value(&branches[index], value, depth).map_err(Some);
            if result.is_ok() {
                break;
            }
        }
        result.map_err(|why| {
            why.unwrap_or_else(|| {
                let names = Vec::from_iter(branches.iter().map(Type::branch)).join(", ");
                format!("{json}: write {{\"TYPE\": VALUE}} with one of the types {names}")
            })
        })
    }

    fn record(
        &mut self,
        name: &str,
        fields: &[Field],
        Members(members): Members<'_>,
        depth: u32,
    ) -> Result<(), Wrong> {
        let mut members = BTreeMap::from_iter(members);
        for field in fields {
            let written = match (members.remove(&field.name), &field.default) {
                (Some(value), _) => self.value(&field.kind, value, depth),
                (None, Some(value)) => self.default(&field.kind, value, depth),
                (None, None) => return Err(format!("{name} lacks the field {}", field.name)),
            };
            written.map_err(|why| format!("{}: {why}", field.name))?;
        }
        members.keys().next().map_or(Ok(()), |extra| Err(format!("{name} has no field {extra}")))
    }

    /// Writes a field's default, in which a union names no branch and the first that fits applies.
    fn default(&mut self, kind: &Type, value: &Value, depth: u32) -> Result<(), Wrong> {
        if depth > DEPTH_MAX {
            return Err("its default is nested too deeply".to_owned());
        }
        let wrong = || format!("its default {value} does not match the type {}", shown(kind));
        let schema = self.schema;
        match (kind, value) {
            (Type::Union(branches), _) => {
                let start = self.out.len();
                let fits = branches.iter().zip(0..).any(|(branch, index)| {
                    self.out.truncate(start);
                    long(index, &mut self.out);
                    self.default(branch, value, depth + 1).is_ok()
                });
                fits.then_some(()).ok_or_else(wrong)
            }
            (Type::Array(of), Value::Array(items)) => self
                .block(Vec::from_iter(items), |writer, item| writer.default(of, item, depth + 1)),
            (Type::Map(of), Value::Object(members)) => {
                self.block(Vec::from_iter(members), |writer, (name, item)| {
                    sized(name.as_bytes(), &mut writer.out);
                    writer.default(of, item, depth + 1)
                })
            }
            (Type::Named(name), Value::Object(members)) => {
                let Kind::Record(fields) = &schema.definition(name)?.kind else {
                    return Err(wrong());
                };
                fields.iter().try_for_each(|field| {
                    let item = members.get(&field.name).or(field.default.as_ref());
                    self.default(&field.kind, item.ok_or_else(wrong)?, depth + 1)
                })
            }
            _ => schema.write(kind, value, &mut self.out).map_err(|_| wrong()),
        }
    }
}

fn bytes(json: &RawValue, logical: Option<Logical>, size: Option<u64>) -> Result<Vec<u8>, Wrong> {
    let wrong = || format!("expected bytes such as {{\"hex\": \"00ff\"}}, got {json}");
    let string = |json: &RawValue| serde_json::from_str::<String>(json.get()).ok();
    match (Members::only(json, "hex"), logical) {
        (Some(hex), _) => string(hex).and_then(|hex| from_hex(&hex)).ok_or_else(wrong),
        (None, Some(logical)) => scalar(json)
            .and_then(|text| logical.parse_bytes(&text, size))
            .ok_or_else(|| expected(logical, json)),
        (None, None) => string(json).and_then(|text| raw(&text)).ok_or_else(wrong),
    }
}

fn expected(logical: Logical, json: &RawValue) -> Wrong {
    format!("expected {}, got {json}", logical.expectation())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::registry::values::Style;
    use serde_json::json;

    fn schema(json: &Value) -> Avro {
        let options =
            crate::registry::session::CheckOptions { lenient: true, ..Default::default() };
        Avro::read(&json.to_string(), &[], options).unwrap_or_else(|why| panic!("{json}: {why}"))
    }

    fn logical(kind: &str, name: &str) -> Value {
        json!({ "type": kind, "logicalType": name })
    }

    fn fixed(size: u32, name: &str) -> Value {
        json!({
            "type": "fixed", "name": "F", "size": size, "logicalType": name, "precision": 9,
            "scale": 2,
        })
    }

    fn decimal(precision: u32, scale: u32) -> Value {
        json!({ "type": "bytes", "logicalType": "decimal", "precision": precision, "scale": scale })
    }

    #[test]
    fn logical_types_are_shown_as_values_and_accepted_again() {
        let record = json!({ "type": "record", "name": "R", "fields": [
            { "name": "a", "type": ["null", fixed(2, "decimal")] },
            { "name": "b", "type": { "type": "map", "values": { "type": "array", "items": "F" } } },
        ] });
        let uuid = "00112233445566778899aabbccddeeff";
        for (kind, hex, text) in [
            (decimal(10, 2), "04 3931", "146.41"),
            (decimal(10, 2), "02 ff", "-0.01"),
            (decimal(10, 0), "02 00", "0"),
            (decimal(10, 2), "00", r#"{"hex":""}"#),
            (decimal(38, 18), "12 010000000000000001", "18.446744073709551617"),
            (decimal(1, 2), "04 3931", r#"{"hex":"3931"}"#),
            (fixed(4, "decimal"), "ffffff80", "-1.28"),
            (logical("bytes", "big-decimal"), "08 04 0096 04", "1.50"),
            (logical("bytes", "big-decimal"), "06 02 07 05", "7e3"),
            (fixed(16, "uuid"), uuid, r#""00112233-4455-6677-8899-aabbccddeeff""#),
            (fixed(12, "duration"), "01000000 02000000 bc0b0000", r#""P1M2DT3.004S""#),
            (logical("int", "date"), "01", r#""1969-12-31""#),
            (logical("int", "date"), "feffffff0f", "2147483647"),
            (logical("int", "time-millis"), "d00f", r#""00:00:01.000""#),
            (logical("int", "time-millis"), "01", "-1"),
            (logical("long", "time-micros"), "02", r#""00:00:00.000001""#),
            (logical("long", "timestamp-millis"), "01", r#""1969-12-31T23:59:59.999Z""#),
            (logical("long", "timestamp-millis"), "feffffffffffffffff01", "9223372036854775807"),
            (logical("long", "timestamp-micros"), "02", r#""1970-01-01T00:00:00.000001Z""#),
            (
                logical("long", "timestamp-nanos"),
                "feffffffffffffffff01",
                r#""2262-04-11T23:47:16.854775807Z""#,
            ),
            (logical("long", "local-timestamp-millis"), "02", r#""1970-01-01T00:00:00.001""#),
            (logical("long", "date"), "02", "1"),
            (json!(["string", decimal(4, 1)]), "02 02 0f", r#"{"bytes":1.5}"#),
            (
                json!(["null", { "type": "map", "values": "int" }]),
                "02 02 066d6170 02 00",
                r#"{"map":1}"#,
            ),
            (record, "02 3931 02 026b 02 0001 00 00", r#"{"a":146.41,"b":{"k":[0.01]}}"#),
        ] {
            let (schema, bytes) = (schema(&kind), from_hex(hex).expect(hex));
            let shown = schema.show(&bytes, Style::Readable).expect(text);
            assert_eq!(String::from_utf8_lossy(&shown), text, "{kind}");
            assert_eq!(schema.accept(&shown).as_ref(), Ok(&bytes), "{text}");
            let explicit = schema.show(&bytes, Style::Explicit).expect(text);
            assert_eq!(schema.accept(&explicit).as_ref(), Ok(&bytes), "{text}");
        }
        let for_programs = schema(&json!(["null", decimal(10, 2)])).decode(b"\x02\x0491");
        assert_eq!(for_programs.as_deref(), Ok(&br#"{"bytes":"91"}"#[..]));
    }

    #[test]
    fn an_omitted_field_gets_its_default() {
        let inner = json!({ "type": "record", "name": "I", "fields": [
            { "name": "x", "type": ["int", "null"], "default": 1 },
            { "name": "y", "type": "string" },
        ] });
        let list = json!({ "type": "array", "items": inner });
        let record = schema(&json!({ "type": "record", "name": "R", "fields": [
            { "name": "id", "type": "int" },
            { "name": "note", "type": ["null", "string"], "default": null },
            { "name": "price", "type": decimal(10, 2), "default": "91" },
            { "name": "items", "type": list, "default": [{ "y": "a" }] },
        ] }));
        let bytes = record.accept(br#"{"id":7}"#).unwrap();
        let shown = String::from_utf8(record.show(&bytes, Style::Readable).unwrap()).unwrap();
        assert_eq!(shown, r#"{"id":7,"note":null,"price":146.41,"items":[{"x":1,"y":"a"}]}"#);
        assert_eq!(record.accept(b"{}"), Err("R lacks the field id".to_owned()));
    }

    #[test]
    fn a_value_that_would_be_rounded_or_misread_is_refused() {
        let deep = format!("{}{}", r#"{"r":"#.repeat(5000), "null".to_owned() + &"}".repeat(5000));
        let list = json!({ "type": "record", "name": "R", "fields": [
            { "name": "r", "type": ["null", "R"] },
        ] });
        for (kind, text, why) in [
            (decimal(4, 2), "1.005", "2 digits before the point and 2 after it"),
            (decimal(4, 2), "100", "2 digits before the point"),
            (decimal(4, 2), "1e999999999", "expected a number"),
            (decimal(4, 2), r#""1,5""#, "expected a number"),
            (fixed(1, "decimal"), "1.28", "expected a number"),
            (logical("string", "uuid"), r#""x""#, "a UUID"),
            (logical("long", "timestamp-millis"), r#""2026-01-31T12:00:00.0001Z""#, "00.000Z"),
            (logical("long", "timestamp-millis"), r#""2026-01-31T12:00:00""#, "00.000Z"),
            (json!(["int", "string"]), "1", "int, string"),
            (list.clone(), r#"{"r":null,"s":1}"#, "no field s"),
            (list, &deep, "too deeply"),
        ] {
            let error = schema(&kind).accept(text.as_bytes()).expect_err(why);
            assert!(error.contains(why), "{error}");
        }
        assert_eq!(schema(&decimal(4, 2)).accept(br#""1""#), Ok(vec![2, 100]));
    }
}
