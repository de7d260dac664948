//! Configs and modes, and how subjects inherit them.
//!
//! A scope is a subject or a context. The empty one is the default context, whose settings the API
//! calls global although other contexts do not inherit them.

use super::State;
use crate::registry::subject::{GLOBAL, context_of};
use serde_json::{Map, Value};

/// The default compatibility level.
pub const DEFAULT_LEVEL: &str = "BACKWARD";
/// The default mode.
pub const DEFAULT_MODE: &str = "READWRITE";
/// The config field that holds the compatibility level.
pub const LEVEL: &str = "compatibilityLevel";
/// Whether schemas are always normalized.
pub const NORMALIZE: &str = "normalize";
/// Only versions that agree in this metadata property must be compatible.
pub const GROUP: &str = "compatibilityGroup";
/// The fields that are merged under and over a new version's metadata.
pub const METADATA: [&str; 2] = ["defaultMetadata", "overrideMetadata"];
/// The same for its rules.
pub const RULES: [&str; 2] = ["defaultRuleSet", "overrideRuleSet"];
/// The config fields that are implemented.
pub const FIELDS: [&str; 7] =
    [LEVEL, NORMALIZE, GROUP, METADATA[0], METADATA[1], RULES[0], RULES[1]];

/// The subject in the key of a scope's records.
pub fn key(scope: &str) -> Option<String> {
    Some(scope.to_owned()).filter(|scope| !scope.is_empty())
}

/// The scopes whose settings apply, the nearest first.
fn inherited(scope: &str) -> impl Iterator<Item = &str> {
    [scope, context_of(scope), GLOBAL].into_iter()
}

impl State {
    /// A scope's own config.
    pub fn config(&self, scope: &str) -> Option<&Map<String, Value>> {
        self.configs.get(&key(scope))
    }

    /// The effective value of a config field.
    pub fn setting(&self, scope: &str, field: &str) -> Option<&Value> {
        let of = |scope| self.config(scope)?.get(field).filter(|value| !value.is_null());
        inherited(scope).find_map(of)
    }

    /// The effective compatibility level.
    pub fn level(&self, scope: &str) -> &str {
        self.setting(scope, LEVEL).and_then(Value::as_str).unwrap_or(DEFAULT_LEVEL)
    }

    /// A scope's own mode.
    pub fn mode(&self, scope: &str) -> Option<&str> {
        self.modes.get(&key(scope)).map(String::as_str)
    }

    /// The effective mode. An override wins over nearer scopes, and the global one holds for all
    /// contexts.
    pub fn mode_of(&self, scope: &str) -> &str {
        let mut all = inherited(scope).chain([""]).filter_map(|scope| self.mode(scope));
        let nearest = || inherited(scope).find_map(|scope| self.mode(scope));
        all.find(|mode| *mode == "READONLY_OVERRIDE").or_else(nearest).unwrap_or(DEFAULT_MODE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::registry::record::Record;

    #[test]
    fn a_subject_inherits_from_its_context() {
        let mut state = State::default();
        assert_eq!((state.level("a"), state.mode_of("a")), ("BACKWARD", "READWRITE"));
        for (scope, level) in [("", "FULL"), ("a", "NONE"), (":.x:", "FORWARD")] {
            let config = Some(Map::from_iter([(LEVEL.to_owned(), level.into())]));
            state.apply(Record::Config { subject: key(scope), config });
        }
        let levels = ["a", "b", ":.x:a", ":.y:a"].map(|subject| state.level(subject));
        assert_eq!(levels, ["NONE", "FULL", "FORWARD", "BACKWARD"]);
        let mode =
            |scope, mode: &str| Record::Mode { subject: key(scope), mode: Some(mode.into()) };
        state.apply(mode("a", "IMPORT"));
        state.apply(mode(GLOBAL, "READONLY"));
        assert_eq!([state.mode_of("a"), state.mode_of(":.x:a")], ["IMPORT", "READONLY"]);
        state.apply(mode("", "READONLY_OVERRIDE"));
        assert_eq!([state.mode_of("a"), state.mode_of(":.x:a")], ["READONLY_OVERRIDE"; 2]);
    }
}
