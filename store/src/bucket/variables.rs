//! The environment variables that configure a bucket.
//!
//! Each is read by name. Other programs share them, so one that is not read is no error.

use super::dialect::Service;
use anyhow::{Result, bail};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// Not `Debug`, since it has secrets.
pub(crate) struct Variables {
    pub service: &'static Service,
    all: BTreeMap<String, String>,
    used: RefCell<BTreeSet<String>>,
    files: RefCell<BTreeSet<PathBuf>>,
    warnings: RefCell<BTreeMap<String, String>>,
}

impl Variables {
    /// The given variables, or those of the process. An empty one counts as unset, and the newline
    /// that often ends a Kubernetes secret is dropped.
    pub fn new(service: &'static Service, given: Option<BTreeMap<String, String>>) -> Variables {
        let mut all = given.unwrap_or_else(|| {
            std::env::vars_os()
                .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()))
                .collect()
        });
        all.retain(|_, value| {
            *value = value.trim().into();
            !value.is_empty()
        });
        Variables {
            service,
            all,
            used: RefCell::default(),
            files: RefCell::default(),
            warnings: RefCell::default(),
        }
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.used.borrow_mut().insert(name.into());
        self.all.get(name).map(String::as_str)
    }

    /// A variable with the path of a file that is read when the store is opened.
    pub fn file(&self, name: &str) -> Option<&str> {
        let path = self.get(name)?;
        self.files.borrow_mut().insert(path.into());
        Some(path)
    }

    /// The paths that [`Variables::file`] has returned.
    pub fn files(&self) -> BTreeSet<PathBuf> {
        self.files.borrow().clone()
    }

    /// The first of these alternatives that is set, with its name.
    pub fn first<'a>(&self, names: &[&'a str]) -> Option<(&'a str, &str)> {
        self.used.borrow_mut().extend(names.iter().map(|name| name.to_string()));
        names.iter().find_map(|name| Some((*name, self.get(name)?)))
    }

    pub fn flag(&self, name: &str) -> Result<Option<bool>> {
        Ok(match self.get(name).map(str::to_ascii_lowercase).as_deref() {
            None => None,
            Some("true" | "1" | "on" | "yes" | "y") => Some(true),
            Some("false" | "0" | "off" | "no" | "n") => Some(false),
            Some(_) => bail!("{name} must be true or false"),
        })
    }

    pub fn warn(&self, name: &str, why: &str) {
        self.warnings.borrow_mut().insert(name.into(), why.into());
    }

    /// Warns of the settings that other clients would obey, and that nothing has read.
    pub fn warn_of_unused(&self) {
        let is_setting = |name: &str| {
            name.starts_with(self.service.variable_prefix) && (self.service.is_setting)(name)
        };
        let used = self.used.borrow();
        for name in self.all.keys().filter(|name| is_setting(name) && !used.contains(*name)) {
            let why = match name.as_str() {
                "AWS_CHECKSUM_ALGORITHM" => "It has no effect: every upload has a Content-MD5.",
                name if name.ends_with("TIMEOUT") => "It has no effect: Sordini sets the timeouts.",
                _ => "It has no effect on the object store, as that is configured.",
            };
            self.warn(name, why);
        }
    }

    pub fn into_warnings(self) -> BTreeMap<String, String> {
        self.warnings.into_inner()
    }
}
