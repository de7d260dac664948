//! Config providers (KIP-297, KIP-421): `${NAME:[PATH:]KEY}` in a value stands for an environment
//! variable, an entry of a properties file, or a file in a directory.
//!
//! Kafka keeps a placeholder that it cannot resolve, which then is the password. Here that is an
//! error. A resolved value is as visible as one in the file: only those of password keys are
//! hidden in messages and in DescribeConfigs.

use super::properties::Keys;
use anyhow::{Context, Result, bail, ensure};
use regex::Regex;
use sordini_core::auth::java_regex;
use std::path::{Path, PathBuf};

pub const NAMES: &str = "config.providers";
const PACKAGE: &str = "org.apache.kafka.common.config.provider.";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Environment,
    File,
    Directory,
}

/// A declared provider.
struct Provider<'a> {
    name: &'a str,
    kind: Kind,
    keys: &'a Keys,
}

/// The value of a key without placeholders. The providers' own keys are checked instead.
pub fn resolve(key: &str, value: &str, keys: &Keys) -> Result<String> {
    if key.starts_with(NAMES) {
        return check(key, keys).map(|()| value.to_owned());
    }
    let (mut resolved, mut rest) = (String::new(), value);
    while let Some((before, after)) = rest.split_once("${") {
        resolved.push_str(before);
        let Some((name, reference, after)) = placeholder(after) else {
            resolved.push_str("${");
            rest = after;
            continue;
        };
        let found = Provider::named(name, keys).and_then(|provider| provider.get(reference));
        resolved += &found.with_context(|| format!("{key}: cannot resolve ${{{name}:...}}"))?;
        rest = after;
    }
    Ok((resolved + rest).trim().to_owned())
}

/// The files that the placeholders of a value refer to.
pub fn files(value: &str, keys: &Keys) -> Vec<PathBuf> {
    let file = |text: &str| {
        let (name, reference, _) = placeholder(text)?;
        let (path, key) = reference.split_once(':')?;
        match Provider::named(name, keys).ok()?.kind {
            Kind::Environment => None,
            Kind::File => Some(PathBuf::from(path)),
            Kind::Directory => Some(Path::new(path).join(key)),
        }
    };
    value.split("${").skip(1).filter_map(file).collect()
}

/// Splits the text after `${` into the provider's name, the reference and what follows.
fn placeholder(text: &str) -> Option<(&str, &str, &str)> {
    let (inner, after) = text.split_once('}')?;
    let (name, reference) = inner.split_once(':')?;
    let is_name = name.chars().all(|c| c.is_alphanumeric() || "-_.".contains(c));
    (is_name && !name.is_empty()).then_some((name, reference, after))
}

/// Whether a value has a `${...}` that names no provider, and so stays as it is.
pub fn has_literal(value: &str) -> bool {
    let mut starts = value.match_indices("${").map(|(at, start)| &value[at + start.len()..]);
    starts.any(|text| text.contains('}') && placeholder(text).is_none())
}

fn declared(keys: &Keys) -> impl Iterator<Item = &str> {
    let names = keys.get(NAMES).map_or("", String::as_str).split(',');
    names.map(str::trim).filter(|name| !name.is_empty())
}

/// Checks `config.providers`, or a key of one provider.
fn check(key: &str, keys: &Keys) -> Result<()> {
    if key == NAMES {
        return declared(keys).try_for_each(|name| Provider::named(name, keys).map(drop));
    }
    let own = key.strip_prefix(NAMES).and_then(|rest| rest.strip_prefix('.')?.split_once('.'));
    let Some((name, parameter)) = own else { return Ok(()) };
    let provider = Provider::named(name, keys)?;
    match (parameter, provider.kind) {
        ("param.allowlist.pattern", Kind::Environment) => provider.allowlist().map(drop),
        ("class", _) | ("param.allowed.paths", Kind::File | Kind::Directory) => Ok(()),
        _ => bail!(
            "{key}: expected param.allowlist.pattern for the environment, or param.allowed.paths \
             for files and directories"
        ),
    }
}

impl<'a> Provider<'a> {
    fn named(name: &'a str, keys: &'a Keys) -> Result<Provider<'a>> {
        ensure!(!name.contains('.'), "{name}: a config provider's name has no dots; rename it");
        ensure!(
            declared(keys).any(|declared| declared == name),
            "unknown config provider {name}; add it to {NAMES} and set {NAMES}.{name}.class"
        );
        let key = format!("{NAMES}.{name}.class");
        let kind = match keys.get(&key).and_then(|class| class.strip_prefix(PACKAGE)) {
            Some("EnvVarConfigProvider") => Kind::Environment,
            Some("FileConfigProvider") => Kind::File,
            Some("DirectoryConfigProvider") => Kind::Directory,
            _ => bail!(
                "set {key} to {PACKAGE}EnvVarConfigProvider, FileConfigProvider or \
                 DirectoryConfigProvider; other Java classes cannot be loaded"
            ),
        };
        Ok(Provider { name, kind, keys })
    }

    fn parameter(&self, parameter: &str) -> Option<&str> {
        let value = self.keys.get(&format!("{NAMES}.{}.param.{parameter}", self.name));
        value.map(String::as_str).filter(|value| !value.is_empty())
    }

    fn allowlist(&self) -> Result<Regex> {
        let pattern = self.parameter("allowlist.pattern").unwrap_or(".*");
        let whole = |pattern: &str| Regex::new(&format!("^(?:{pattern})$"));
        whole(pattern)
            .or_else(|error| java_regex::translate(pattern).map_or(Err(error), |java| whole(&java)))
            .context("allowlist.pattern is not a valid regular expression")
    }

    /// What `[PATH:]KEY` refers to.
    fn get(&self, reference: &str) -> Result<String> {
        let (path, key) = reference.split_once(':').unwrap_or(("", reference));
        ensure!(
            path.is_empty() == (self.kind == Kind::Environment),
            "expected ${{NAME:VARIABLE}} for the environment, ${{NAME:PATH:KEY}} for others"
        );
        match self.kind {
            Kind::Environment => {
                ensure!(self.allowlist()?.is_match(key), "allowlist.pattern does not allow {key}");
                let value = std::env::var(key).ok();
                value.with_context(|| format!("set the environment variable {key}"))
            }
            Kind::File => {
                let entries =
                    sordini_client::properties::read_properties(&self.allowed(Path::new(path))?)?;
                let entry = entries.into_iter().rfind(|entry| entry.key == key);
                entry.map(|entry| entry.value).with_context(|| format!("add {key} to {path}"))
            }
            Kind::Directory => {
                ensure!(!key.contains('/'), "{key}: expected the name of a file in {path}");
                let text = sordini_client::text::read(&self.allowed(&Path::new(path).join(key))?)?;
                // Editors and `echo` end a secret with a line break.
                Ok(text.trim_end_matches(['\r', '\n']).to_owned())
            }
        }
    }

    /// The canonical path, if `allowed.paths` covers it.
    fn allowed(&self, path: &Path) -> Result<PathBuf> {
        let shown = path.display();
        let real = path.canonicalize().with_context(|| format!("cannot read {shown}"))?;
        if let Some(allowed) = self.parameter("allowed.paths") {
            let allowed = allowed.split(',').map(|path| Path::new(path.trim()).canonicalize());
            let is_allowed = allowed.flatten().any(|allowed| real.starts_with(allowed));
            ensure!(is_allowed, "{shown} is outside allowed.paths; move it, or add its directory");
        }
        Ok(real)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_client::error_chain;

    fn keys(more: &[(&str, &str)]) -> Keys {
        let mut keys = Keys::from([(NAMES.to_owned(), "env, file,dir".to_owned())]);
        for (name, class) in [("env", "EnvVar"), ("file", "File"), ("dir", "Directory")] {
            keys.insert(format!("{NAMES}.{name}.class"), format!("{PACKAGE}{class}ConfigProvider"));
        }
        keys.extend(more.iter().map(|(key, value)| (format!("{NAMES}.{key}"), value.to_string())));
        keys
    }

    #[test]
    fn placeholders_are_replaced_once_and_other_text_is_kept() {
        let dir = tempfile::tempdir().unwrap();
        let at = dir.path().display();
        std::fs::write(dir.path().join("secrets"), "a=old\na=\"new\"\n").unwrap();
        std::fs::write(dir.path().join("one"), "${env:PATH}\n").unwrap();
        let value = format!("${{1}} ${{file:{at}/secrets:a}}/${{dir:{at}:one}} ${{");
        let resolved = resolve("k", &value, &keys(&[])).unwrap();
        assert_eq!(resolved, "${1} \"new\"/${env:PATH} ${");
        let path = std::env::var("PATH").unwrap();
        assert_eq!(resolve("k", "${env:PATH}", &keys(&[])).unwrap(), path);
    }

    #[test]
    fn what_cannot_or_may_not_be_resolved_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let (at, inside) = (dir.path().display(), dir.path().join("inside"));
        std::fs::create_dir(&inside).unwrap();
        std::fs::write(dir.path().join("secret"), "a=xyzzy").unwrap();
        std::os::unix::fs::symlink(dir.path().join("secret"), inside.join("link")).unwrap();
        let inside = inside.to_str().unwrap();
        let narrow = keys(&[
            ("env.param.allowlist.pattern", "PAT|SORDINI_.*"),
            ("file.param.allowed.paths", inside),
            ("dir.param.allowed.paths", inside),
        ]);
        for (value, words) in [
            ("${vault:a:b}".to_owned(), "unknown config provider vault"),
            ("${my.env:PATH}".to_owned(), "name has no dots"),
            ("${env:PATH}".to_owned(), "does not allow PATH"),
            ("${env:SORDINI_NOT_SET}".to_owned(), "set the environment variable"),
            ("${file:a}".to_owned(), "${NAME:PATH:KEY}"),
            (format!("${{file:{inside}/../secret:a}}"), "outside allowed.paths"),
            (format!("${{dir:{inside}:link}}"), "outside allowed.paths"),
            (format!("${{dir:{inside}:../secret}}"), "the name of a file"),
            (format!("${{dir:{inside}:missing}}"), "cannot read"),
        ] {
            let said = error_chain(&resolve("k", &value, &narrow).unwrap_err());
            assert!(said.contains(words) && !said.contains("xyzzy"), "{value}: {said}");
        }
        assert!(resolve("k", &format!("${{file:{at}/secret:b}}"), &keys(&[])).is_err());
        assert!(resolve(NAMES, "", &keys(&[("env.class", "a.Vault")])).is_err());
        let misplaced = format!("{NAMES}.env.param.allowed.paths");
        assert!(resolve(&misplaced, "/", &keys(&[])).is_err());
    }
}
