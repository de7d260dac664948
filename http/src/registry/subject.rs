//! Subject names, which may be qualified with a context: `:.CONTEXT:SUBJECT`.
//!
//! A context has its own schema IDs. It is represented by its prefix, `:.CONTEXT:`, which is empty
//! for the default context.

use std::borrow::Cow;

/// The explicit prefix of the default context.
pub const DEFAULT: &str = ":.:";
/// In a subject prefix, all contexts.
pub const WILDCARD: &str = ":*:";
/// Holds the config and the mode that all contexts inherit, but no subjects.
pub const GLOBAL: &str = ":.__GLOBAL:";

/// The context and the unqualified name.
pub fn split(subject: &str) -> (&str, &str) {
    match subject.strip_prefix(":.").and_then(|rest| rest.find(':')) {
        None | Some(0) => ("", subject),
        Some(length) => subject.split_at(length + DEFAULT.len()),
    }
}

/// The context of a subject.
pub fn context_of(subject: &str) -> &str {
    split(subject).0
}

/// Whether it names a whole context.
pub fn is_context(subject: &str) -> bool {
    split(subject).1.is_empty()
}

/// A subject in `context`, unless it names its own.
pub fn qualify<'a>(context: &str, subject: &'a str) -> Cow<'a, str> {
    match context.is_empty() || subject.starts_with(":.") || subject.starts_with(WILDCARD) {
        true => subject.into(),
        false => format!("{context}{subject}").into(),
    }
}

/// The one spelling under which a name is stored.
pub fn normalize(subject: &str) -> Cow<'_, str> {
    let subject = subject.trim_start_matches(DEFAULT);
    match subject.strip_prefix(":.") {
        Some("") => "".into(),
        Some(context) if !context.contains(':') => format!("{subject}:").into(),
        _ => subject.into(),
    }
}

/// The topic whose ACLs apply. Contexts are ignored, so that no prefix can bypass a DENY.
pub fn topic_of(mut subject: &str) -> &str {
    while subject.starts_with(":.") || subject.starts_with(WILDCARD) {
        let Some((_, rest)) = subject[1..].split_once(':') else { break };
        subject = rest;
    }
    let topic = subject.strip_suffix("-key").or_else(|| subject.strip_suffix("-value"));
    topic.filter(|topic| !topic.is_empty()).unwrap_or(subject)
}

/// Whether a subject matches the parameter `subjectPrefix`.
pub fn has_prefix(subject: &str, prefix: &str) -> bool {
    let (context, name) = split(subject);
    if let Some(prefix) = prefix.strip_prefix(WILDCARD) {
        return name.starts_with(prefix);
    }
    let prefix = normalize(prefix);
    let (wanted, prefix) = split(&prefix);
    context == wanted && name.starts_with(prefix)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_spelling_belongs_to_the_same_topic() {
        for name in ["t", "t-key", ":.:t-value", ":.a:t-key", ":.a::.b:t", ":*:t", ":.::.a:t-key"] {
            assert_eq!((topic_of(name), topic_of(&normalize(name))), ("t", "t"), "{name}");
        }
        assert_eq!([topic_of("t-key-value"), topic_of("-key")], ["t-key", "-key"]);
    }

    #[test]
    fn a_prefix_selects_one_context_or_all() {
        let all = ["ab", "b", ":.x:ab", ":.xy:b"];
        let select = |prefix| all.into_iter().filter(|s| has_prefix(s, prefix)).collect::<Vec<_>>();
        assert_eq!(select(""), ["ab", "b"]);
        assert_eq!(select(":.:a"), ["ab"]);
        assert_eq!(select(":.x"), [":.x:ab"]);
        assert_eq!(select(":*:a"), ["ab", ":.x:ab"]);
        assert_eq!(select(":*:"), all);
    }
}
