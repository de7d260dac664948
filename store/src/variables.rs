//! The environment variables that configure S3.

use std::collections::BTreeMap;

/// Not `Debug`, since it has secrets.
pub(crate) struct Variables(BTreeMap<String, String>);

impl Variables {
    /// The given variables, or those of the process. An empty one counts as unset, and the newline
    /// that often ends a Kubernetes secret is dropped.
    pub fn new(given: Option<BTreeMap<String, String>>) -> Variables {
        let mut all = given.unwrap_or_else(|| {
            std::env::vars_os()
                .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()))
                .collect()
        });
        all.retain(|_, value| {
            *value = value.trim().into();
            !value.is_empty()
        });
        Variables(all)
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    pub fn is_true(&self, name: &str) -> bool {
        self.get(name).is_some_and(|value| value == "1" || value.eq_ignore_ascii_case("true"))
    }

    /// Those whose names begin with `AWS_`.
    pub fn of_aws(&self) -> impl Iterator<Item = (&String, &String)> {
        self.0.iter().filter(|(name, _)| name.starts_with("AWS_"))
    }
}
