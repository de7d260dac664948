//! Connection properties of clients, by the names of Kafka's Java client or of librdkafka.

use crate::oauth::settings as oauth;
use crate::{properties, text};
use anyhow::{Context, Result, bail};
use std::collections::BTreeMap;
use std::path::Path;

/// Values by key.
pub type Properties = BTreeMap<String, String>;

/// The supported properties of the Java client.
const JAVA: [&str; 17] = [
    "bootstrap.servers",
    "sasl.jaas.config",
    "sasl.mechanism",
    "security.protocol",
    "ssl.cipher.suites",
    "ssl.enabled.protocols",
    "ssl.endpoint.identification.algorithm",
    "ssl.key.password",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.truststore.certificates",
    "ssl.truststore.location",
    "ssl.truststore.password",
    // The type of a store is detected from its contents.
    "ssl.keystore.type",
    "ssl.truststore.type",
];

const TRUSTSTORE: [&str; 2] = ["ssl.truststore.certificates", "ssl.truststore.location"];
const CHAIN: [&str; 2] = ["ssl.keystore.certificate.chain", "ssl.keystore.location"];
const KEY: [&str; 2] = ["ssl.keystore.key", "ssl.keystore.location"];

/// librdkafka's own names, each with Java's keys for the same setting. The first of those takes
/// the translated value.
const LIBRDKAFKA: [(&str, &[&str]); 12] = [
    ("metadata.broker.list", &["bootstrap.servers"]),
    ("sasl.mechanisms", &["sasl.mechanism"]),
    ("sasl.oauthbearer.client.id", &[oauth::CLIENT_ID]),
    ("sasl.oauthbearer.client.secret", &[oauth::CLIENT_SECRET]),
    ("sasl.password", &["sasl.jaas.config"]),
    ("sasl.username", &["sasl.jaas.config"]),
    ("ssl.ca.location", &[TRUSTSTORE[1], TRUSTSTORE[0]]),
    ("ssl.ca.pem", &TRUSTSTORE),
    ("ssl.certificate.location", &CHAIN),
    ("ssl.certificate.pem", &CHAIN),
    ("ssl.key.location", &KEY),
    ("ssl.key.pem", &KEY),
];

/// Whether [`Security`](crate::Security) obeys a key.
pub fn is_supported(key: &str) -> bool {
    JAVA.contains(&key) || oauth::is_supported(key) || !java_keys(key).is_empty()
}

fn java_keys(key: &str) -> &'static [&'static str] {
    LIBRDKAFKA.iter().find(|(name, _)| *name == key).map_or(&[], |(_, keys)| keys)
}

/// Reads a client's file. A file of librdkafka's has no escapes, so `\` in a password is itself.
pub fn read(path: &Path) -> Result<Properties> {
    if let Some(literal) = text::read(path).ok().as_deref().and_then(literal) {
        return Ok(literal);
    }
    Ok(properties::read(path)?.into_iter().map(|entry| (entry.key, entry.value)).collect())
}

/// The `KEY=VALUE` lines of a file that only librdkafka can have been meant to read.
fn literal(text: &str) -> Option<Properties> {
    let text = text::with_line_feeds(text);
    let mut all = Properties::new();
    for line in text.lines().map(str::trim).filter(|l| !l.is_empty() && !l.starts_with('#')) {
        let (key, value) = line.split_once('=')?;
        all.insert(key.trim_end().to_owned(), value.trim_start().to_owned());
    }
    let is_toml = toml::de::DeTable::parse(&text).is_ok();
    let is_java = ["sasl.jaas.config", TRUSTSTORE[0], TRUSTSTORE[1], CHAIN[0]];
    let is_java = is_java.iter().any(|key| all.contains_key(*key));
    (!is_toml && !is_java && all.keys().any(|key| !java_keys(key).is_empty())).then_some(all)
}

/// Adds `overrides`. Each replaces the same setting under any other name.
pub fn merge(base: &mut Properties, overrides: &Properties) {
    for (name, java) in overrides.keys().map(|key| (key, java_keys(key))) {
        // A user name and a password complement each other.
        let is_same = |key: &str| name.starts_with("ssl.") && java_keys(key).contains(&java[0]);
        base.retain(|key, _| java.is_empty() || !java.contains(&key.as_str()) && !is_same(key));
    }
    base.extend(overrides.clone());
}

/// The bootstrap brokers.
pub fn brokers(given: &Properties) -> Option<&str> {
    let values = ["bootstrap.servers", "metadata.broker.list"].map(|key| given.get(key));
    values.into_iter().flatten().map(String::as_str).find(|value| !value.is_empty())
}

/// Translates librdkafka's keys that begin with `prefix`. Java's key for a setting wins.
pub(crate) fn to_java(given: &Properties, prefix: &str) -> Result<Properties> {
    let get = |key: &str| given.get(key).filter(|value| !value.is_empty());
    let mut all = given.clone();
    for (name, java) in LIBRDKAFKA.iter().filter(|(name, _)| name.starts_with(prefix)) {
        let Some(value) = get(name).filter(|_| java.iter().all(|key| get(key).is_none())) else {
            continue;
        };
        let path = Path::new(value);
        let (key, value) = match *name {
            "ssl.ca.location" if value == "probe" => continue, // the system's CAs
            "ssl.ca.location" if path.is_dir() => (TRUSTSTORE[0], certificates(path)?),
            "ssl.certificate.location" | "ssl.key.location" => {
                (java[0], text::read(path).context(*name)?)
            }
            "sasl.username" | "sasl.password" => (java[0], jaas(given)?),
            _ => (java[0], value.clone()),
        };
        all.insert(key.to_owned(), value);
    }
    if let Some(algorithm) = all.get_mut("ssl.endpoint.identification.algorithm")
        && algorithm.eq_ignore_ascii_case("none")
    {
        algorithm.clear();
    }
    Ok(all)
}

fn jaas(given: &Properties) -> Result<String> {
    let (Some(user), Some(password)) = (given.get("sasl.username"), given.get("sasl.password"))
    else {
        bail!("sasl.username and sasl.password must be given together");
    };
    let [user, password] =
        [user, password].map(|text| text.replace('\\', r"\\").replace('"', "\\\""));
    Ok(format!("Login required username=\"{user}\" password=\"{password}\";"))
}

/// The CAs of a directory. As in OpenSSL, only the names that `openssl rehash` creates count.
fn certificates(directory: &Path) -> Result<String> {
    let context = || format!("ssl.ca.location={}", directory.display());
    let mut all = String::new();
    for entry in directory.read_dir().with_context(context)? {
        let path = entry.with_context(context)?.path();
        let name = path.file_name().and_then(|name| name.to_str()?.split_once('.'));
        let is_hashed = name.is_some_and(|(hash, number)| {
            hash.len() == 8 && u32::from_str_radix(hash, 16).is_ok() && number.parse::<u8>().is_ok()
        });
        if is_hashed && path.exists() {
            all += &text::read(&path).with_context(context)?;
        }
    }
    if all.is_empty() {
        bail!("{}: the directory has no hashed certificate names; run `openssl rehash`", context());
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_core::auth::jaas::Login;

    fn properties(pairs: &[(&str, &str)]) -> Properties {
        pairs.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect()
    }

    #[test]
    fn a_password_survives_its_file_and_its_translation_to_jaas() {
        let password = r#""a" \u \n;#\"#;
        let file = format!("security.protocol=sasl_ssl\rsasl.password={password}\rsasl.username=a");
        let given = to_java(&literal(&file).unwrap(), "sasl.").unwrap();
        let login = Login::read(&given["sasl.jaas.config"]).unwrap();
        assert_eq!((&*login.options["username"], &*login.options["password"]), ("a", password));
        assert!(to_java(&properties(&[("sasl.username", "a")]), "sasl.").is_err());
    }

    #[test]
    fn javas_files_and_toml_keep_their_escapes() {
        for file in [
            "security.protocol=SSL\nssl.key.password=a\\\\b",
            "security.protocol=SASL_SSL\nsasl.mechanisms=PLAIN\nsasl.jaas.config=a\\\\b",
            "security.protocol = \"SASL_SSL\"\nsasl.password = \"a\\\\b\"",
        ] {
            assert_eq!(literal(file), None, "{file}");
        }
    }

    #[test]
    fn an_override_wins_under_either_name() {
        for (base, overrides, key, expected) in [
            ("sasl.mechanism", "sasl.mechanisms", "sasl.mechanism", Some("new")),
            ("sasl.mechanisms", "sasl.mechanism", "sasl.mechanism", Some("new")),
            ("ssl.keystore.location", "ssl.key.pem", "ssl.keystore.location", None),
            ("ssl.key.pem", "ssl.certificate.pem", "ssl.keystore.key", Some("old")),
            ("ssl.ca.location", "ssl.ca.pem", "ssl.truststore.location", None),
            ("ssl.ca.pem", "ssl.ca.location", "ssl.truststore.certificates", None),
            ("sasl.username", "sasl.password", "sasl.username", Some("old")),
        ] {
            let mut all = properties(&[(base, "old")]);
            merge(&mut all, &properties(&[(overrides, "new")]));
            let all = to_java(&all, "").unwrap();
            assert_eq!(all.get(key).map(String::as_str), expected, "{base} {overrides}");
        }
    }
}
