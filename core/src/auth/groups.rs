//! The groups of a user, from a claim of its OAuth token.
//!
//! A list is never shortened, since that would drop deny entries. A claim that cannot be read whole
//! refuses the login.

use super::Principal;
use crate::acl::ANY;
use crate::metadata::FeatureLevel;
use serde_json::Value;
use sordini_wire::primitive::Str;
use std::sync::Arc;

const GROUPS_MAX: usize = 256;
const NAME_BYTES_MAX: usize = 1024;
const MISTYPED: &str = "the token has a groups claim that is neither an array of strings nor one \
                        name (sasl.oauthbearer.groups.claim.name)";
const TOO_MANY: &str = "the token has more than 256 groups; have the provider send fewer";
const TOO_LONG: &str = "the token has a group name of more than 1024 bytes";
const ELSEWHERE: &str = "the token only refers to its groups (_claim_names or hasgroups); have the \
                         provider send fewer";

/// `Group:` principals, sorted and cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Groups(Option<Arc<[Principal]>>);

impl Groups {
    /// The groups with these names, except for `*`, which no ACL can name.
    pub fn new<'a>(names: impl IntoIterator<Item = &'a str>) -> Groups {
        let group = |name: &str| Principal { kind: Principal::GROUP, name: Str::from(name) };
        let mut all = Vec::from_iter(names.into_iter().filter(|name| *name != ANY).map(group));
        all.sort();
        all.dedup();
        Groups((!all.is_empty()).then(|| all.into()))
    }

    /// Reads the claim with this name, or at this JSON pointer if it begins with `/`.
    pub(super) fn read(claims: &Value, claim: &str) -> Result<Groups, &'static str> {
        let unescape = |step: &str| step.replace("~1", "/").replace("~0", "~");
        let path: Vec<String> = match claim.strip_prefix('/') {
            Some(pointer) => pointer.split('/').map(unescape).collect(),
            None => vec![claim.to_owned()],
        };
        let is_left_out = path[0] == "groups" && claims["hasgroups"] == true;
        if is_left_out || !claims["_claim_names"][&path[0]].is_null() {
            return Err(ELSEWHERE);
        }
        let mut value = claims;
        for step in &path {
            value = match value {
                Value::Null | Value::Object(_) => &value[step],
                Value::Array(_) => &value[step.parse::<usize>().map_err(|_| MISTYPED)?],
                _ => return Err(MISTYPED),
            };
        }
        let names: Vec<&str> = match value {
            Value::Null => Vec::new(),
            // With a separator it could be one name or several.
            Value::String(one) if !one.contains([',', ';', ' ', '[']) => vec![one.as_str()],
            Value::Array(all) if all.len() > GROUPS_MAX => return Err(TOO_MANY),
            Value::Array(all) => {
                all.iter().map(Value::as_str).collect::<Option<Vec<_>>>().ok_or(MISTYPED)?
            }
            _ => return Err(MISTYPED),
        };
        let is_too_long = names.iter().any(|name| name.len() > NAME_BYTES_MAX);
        if is_too_long { Err(TOO_LONG) } else { Ok(Groups::new(names)) }
    }

    /// Whether a token was refused only because its groups cannot be read whole.
    pub fn is_refusal(why: &str) -> bool {
        [MISTYPED, TOO_MANY, TOO_LONG, ELSEWHERE].contains(&why)
    }

    /// Those that count at a feature level: none while some node may not know groups.
    pub fn at(&self, level: FeatureLevel) -> Groups {
        if level >= FeatureLevel::ACL_GROUPS { self.clone() } else { Groups::default() }
    }
}

impl std::ops::Deref for Groups {
    type Target = [Principal];

    fn deref(&self) -> &[Principal] {
        self.0.as_deref().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_claim_is_read_whole_or_refused() {
        for (claim, claims, expected) in [
            ("groups", json!({}), Ok("")),
            ("groups", json!({"groups": ["b", "a", "b", "*"]}), Ok("a b")),
            ("groups", json!({"groups": "a"}), Ok("a")),
            ("https://a.invalid/g", json!({"https://a.invalid/g": ["a"]}), Ok("a")),
            ("/realm/a~1b", json!({"realm": {"a/b": ["a"]}}), Ok("a")),
            ("/realm/roles", json!({}), Ok("")),
            ("/realm/roles", json!({"realm": "a"}), Err(MISTYPED)),
            ("/realm/roles", json!({"realm": [{"roles": ["a"]}]}), Err(MISTYPED)),
            ("groups", json!({"groups": "a,b"}), Err(MISTYPED)),
            ("groups", json!({"groups": ["a", 1]}), Err(MISTYPED)),
            ("groups", json!({"groups": vec!["a"; 256]}), Ok("a")),
            ("groups", json!({"groups": vec!["a"; 257]}), Err(TOO_MANY)),
            ("groups", json!({"groups": ["a".repeat(1025)]}), Err(TOO_LONG)),
            ("/groups", json!({"_claim_names": {"groups": "src1"}}), Err(ELSEWHERE)),
            ("groups", json!({"hasgroups": true}), Err(ELSEWHERE)),
        ] {
            let expected = expected.map(|names| Groups::new(names.split_whitespace()));
            assert_eq!(Groups::read(&claims, claim), expected, "{claims}");
        }
    }
}
