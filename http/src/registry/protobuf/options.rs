//! Options as text, and those that no file declares.

use prost_reflect::prost_types::UninterpretedOption;
use prost_reflect::{DynamicMessage, Kind, MapKey, ReflectMessage, Value};
use std::collections::BTreeMap;
use std::fmt::{Display, LowerExp};

/// The field of all option messages that holds options before their names are resolved.
const UNINTERPRETED: u32 = 999;

/// Names and values of undeclared options, by the path of their element in the descriptor.
pub type Undeclared = BTreeMap<Vec<i32>, Vec<(String, String)>>;

/// Moves the undeclared options of a parsed element, and of all within it, to `taken`.
pub fn take_undeclared(
    element: &mut DynamicMessage,
    path: &mut Vec<i32>,
    is_extension: &dyn Fn(&str) -> bool,
    taken: &mut Undeclared,
) {
    let descriptor = element.descriptor();
    for (field, value) in element.fields_mut() {
        match value {
            Value::List(all) if field.number() == UNINTERPRETED => all.retain(|option| {
                let option =
                    option.as_message().map(|one| one.transcode_to::<UninterpretedOption>());
                let Some(Ok(option)) = option else { return true };
                let is_declared = option.name.first().is_none_or(|name| match name.is_extension {
                    true => is_extension(&name.name_part),
                    false => descriptor.get_field_by_name(&name.name_part).is_some(),
                });
                if !is_declared {
                    taken.entry(path.clone()).or_default().push(as_written(&option));
                }
                is_declared
            }),
            Value::List(all) => {
                for (one, n) in all.iter_mut().filter_map(Value::as_message_mut).zip(0..) {
                    path.extend([field.number() as i32, n]);
                    take_undeclared(one, path, is_extension, taken);
                    path.truncate(path.len() - 2);
                }
            }
            Value::Message(options) if field.name() == "options" => {
                take_undeclared(options, path, is_extension, taken);
            }
            _ => {}
        }
    }
}

fn as_written(option: &UninterpretedOption) -> (String, String) {
    let name = option.name.iter().map(|part| match part.is_extension {
        true => format!("({})", part.name_part),
        false => part.name_part.clone(),
    });
    let value = (option.identifier_value.clone())
        .or(option.positive_int_value.map(|value| value.to_string()))
        .or(option.negative_int_value.map(|value| value.to_string()))
        .or(option.double_value.map(|value| finite(float(value))))
        .or(option.string_value.as_deref().map(quoted))
        .unwrap_or_else(|| format!("{{ {} }}", option.aggregate_value()));
    (name.collect::<Vec<_>>().join("."), value)
}

/// Names and values of the options that are set. A repeated one appears once for each value.
/// Extensions within values are printed only if `is_exact`.
pub fn print(options: &DynamicMessage, is_exact: bool) -> Vec<(String, String)> {
    let own = options.fields().filter(|(field, _)| field.name() != "map_entry");
    let own = own.map(|(field, set)| (field.name().to_owned(), field.kind(), set));
    let custom = options.extensions();
    let custom =
        custom.map(|(field, set)| (format!("(.{})", field.full_name()), field.kind(), set));
    let mut all = Vec::new();
    for (name, kind, set) in own.chain(custom) {
        for one in set.as_list().unwrap_or(std::slice::from_ref(set)) {
            let text = value(&kind, one, is_exact);
            let is_float = matches!(kind, Kind::Float | Kind::Double);
            all.push((name.clone(), if is_float { finite(text) } else { text }));
        }
    }
    all
}

/// The compiler takes `inf` in defaults and within braces, but not as the value of an option.
fn finite(float: String) -> String {
    float.replace("inf", "1e999")
}

/// A float. Without an exponent, a whole one would be read as an integer, which has a smaller
/// range and no negative zero.
pub fn float(value: impl Display + LowerExp + Into<f64> + Copy) -> String {
    match value.into() {
        wide if wide.is_nan() => "nan".to_owned(),
        wide if wide.abs() >= 1e18 || wide == 0.0 && wide.is_sign_negative() => {
            format!("{value:e}")
        }
        _ => value.to_string(),
    }
}

fn value(of: &Kind, set: &Value, is_exact: bool) -> String {
    match set {
        Value::Bool(value) => value.to_string(),
        Value::I32(value) => value.to_string(),
        Value::I64(value) => value.to_string(),
        Value::U32(value) => value.to_string(),
        Value::U64(value) => value.to_string(),
        Value::F32(value) => float(*value),
        Value::F64(value) => float(*value),
        Value::String(value) => quoted(value.as_bytes()),
        Value::Bytes(value) => quoted(value),
        Value::EnumNumber(number) => {
            let named = of.as_enum().and_then(|of| of.get_value(*number));
            named.map_or_else(|| number.to_string(), |named| named.name().to_owned())
        }
        Value::Message(message) => {
            let own = message.fields().map(|(field, set)| {
                // The text format calls a group by its type.
                let kind = field.kind();
                let group = kind.as_message().filter(|_| field.is_group());
                let name = group.map_or(field.name(), |group| group.name());
                format!("{name}: {}", value(&kind, set, is_exact))
            });
            let extensions = message.extensions().filter(|_| is_exact).map(|(field, set)| {
                format!("[{}]: {}", field.full_name(), value(&field.kind(), set, is_exact))
            });
            format!("{{ {} }}", own.chain(extensions).collect::<Vec<_>>().join(", "))
        }
        Value::List(all) => {
            let all: Vec<String> = all.iter().map(|one| value(of, one, is_exact)).collect();
            format!("[{}]", all.join(", "))
        }
        Value::Map(all) => {
            let entry = |(key, set): (&MapKey, &Value)| {
                let kinds = of.as_message().expect("a map is made of entries");
                let key =
                    value(&kinds.map_entry_key_field().kind(), &Value::from(key.clone()), is_exact);
                let set = value(&kinds.map_entry_value_field().kind(), set, is_exact);
                format!("{{ key: {key}, value: {set} }}")
            };
            let mut all: Vec<String> = all.iter().map(entry).collect();
            all.sort_unstable();
            format!("[{}]", all.join(", "))
        }
    }
}

/// A string literal.
pub fn quoted(bytes: &[u8]) -> String {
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

fn escaped(bytes: &[u8]) -> impl Iterator<Item = String> {
    bytes.iter().map(|byte| format!("\\{byte:03o}"))
}
