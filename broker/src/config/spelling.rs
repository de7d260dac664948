//! Enumerated values in any letter case. Kafka passes many of them to Java, which ignores case.

use sordini_core::config::table::{self, Check, Fate, Satisfied, Type};

/// The value as the key's row spells it; unchanged if the row does not list it.
pub fn canonical(key: &str, value: String) -> String {
    let Some(row) = table::given(key).filter(|row| row.kind != Type::Class) else { return value };
    let known = match (row.check, row.fate) {
        (Check::OneOf(known) | Check::Each(known), _) => known.to_vec(),
        (_, Fate::Fixed(Satisfied::Also(known))) => [known, row.default.as_slice()].concat(),
        _ => return value,
    };
    let spell = |word: &str| {
        let same = known.iter().find(|one| one.eq_ignore_ascii_case(word.trim()));
        same.filter(|_| !known.contains(&word.trim())).map_or(word, |one| *one).to_owned()
    };
    value.split(',').map(spell).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_listed_values_are_respelled() {
        for (key, given, expected) in [
            ("ssl.keystore.type", "pkcs12", "PKCS12"),
            ("listener.name.a.ssl.client.auth", "Required", "required"),
            ("group.consumer.migration.policy", "UPGRADE", "UPGRADE"),
            ("group.coordinator.rebalance.protocols", "CLASSIC, consumer", "classic, consumer"),
            ("security.inter.broker.protocol", "ssl", "SSL"),
            ("ssl.trustmanager.algorithm", "pkix", "PKIX"),
            ("ssl.keystore.type", "bks", "bks"),
            ("ssl.keystore.password", "pkcs12", "pkcs12"),
        ] {
            assert_eq!(canonical(key, given.into()), expected);
        }
    }
}
