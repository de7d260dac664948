//! Decides whether one schema accepts every document that another accepts.
//!
//! This is decided keyword by keyword: the writer must guarantee each constraint of the reader.
//! The writer's alternatives are checked separately. As in Confluent's registry, a required
//! property may be added if it has a default.

use super::super::assumed::Assumed;
use super::part::{ANY, ARRAY, Guarantee, KINDS, NUMBER, OBJECT, Part, STRING};
use super::same::Sameness;
use serde_json::Value;
use std::collections::BTreeSet;

/// Keywords for upper (1) and lower (-1) bounds, with the types that they apply to.
const BOUNDS: [(&str, f64, u8); 12] = [
    ("maximum", 1.0, NUMBER),
    ("exclusiveMaximum", 1.0, NUMBER),
    ("minimum", -1.0, NUMBER),
    ("exclusiveMinimum", -1.0, NUMBER),
    ("maxLength", 1.0, STRING),
    ("minLength", -1.0, STRING),
    ("maxItems", 1.0, ARRAY),
    ("minItems", -1.0, ARRAY),
    ("maxContains", 1.0, ARRAY),
    ("minContains", -1.0, ARRAY),
    ("maxProperties", 1.0, OBJECT),
    ("minProperties", -1.0, OBJECT),
];

/// Why the reader may reject the writer's documents; empty if it accepts all.
pub fn incompatibilities(reader: Part<'_>, writer: Part<'_>) -> Vec<String> {
    let mut check = Check { assumed: Assumed::new(), sameness: Sameness::default() };
    check.allows(reader, Guarantee::of(vec![writer]), "#");
    check.assumed.into_reasons()
}

/// A comparison in progress. Parts are identified by their address.
struct Check {
    assumed: Assumed<(usize, Vec<usize>, u8)>,
    sameness: Sameness,
}

impl Check {
    /// Checks that the reader accepts every value that satisfies the guarantees.
    fn allows(&mut self, reader: Part<'_>, guarantee: Guarantee<'_>, at: &str) {
        if self.assumed.enter() {
            self.allows_each(reader, guarantee, at);
        }
        self.assumed.leave();
    }

    /// The same test without recording reasons.
    fn would_allow(&mut self, reader: Part<'_>, guarantee: &Guarantee<'_>, at: &str) -> bool {
        let trial = self.assumed.begin_trial();
        self.allows(reader, guarantee.clone(), at);
        self.assumed.end_trial(trial)
    }

    /// Checks each alternative of the writer separately.
    fn allows_each(&mut self, reader: Part<'_>, mut guarantee: Guarantee<'_>, at: &str) {
        guarantee.complete();
        if guarantee.kinds == 0 {
            return; // there is no such value
        }
        // The keywords alone cannot prove every schema compatible with itself.
        if guarantee.parts.iter().any(|part| self.sameness.holds(reader, *part)) {
            return;
        }
        let is_open = |part: &Part<'_>| !part.is_split && part.alternatives().is_some();
        let Some(n) = guarantee.parts.iter().position(is_open) else {
            return self.allows_plain(reader, guarantee, at);
        };
        guarantee.parts[n].is_split = true;
        for alternative in guarantee.parts[n].alternatives().unwrap_or_default() {
            let mut guarantee = guarantee.clone();
            guarantee.parts.push(alternative);
            self.allows(reader, guarantee, at);
        }
    }

    /// The writer has no alternatives left.
    fn allows_plain(&mut self, reader: Part<'_>, guarantee: Guarantee<'_>, at: &str) {
        if !self.assumed.begin(guarantee.compared_with(reader)) {
            return;
        }
        for part in reader.followed().into_iter().chain(reader.list("allOf")) {
            self.allows(part, guarantee.clone(), at);
        }
        if let Some(alternatives) = reader.alternatives() {
            self.allows_some(&alternatives, &guarantee, at);
        }
        self.allows_one_of(reader, &guarantee, at);
        self.allows_kinds(reader, &guarantee, at);
        self.allows_bounds(reader, &guarantee, at);
        self.allows_others(reader, &guarantee, at);
        if guarantee.kinds & OBJECT != 0 {
            self.allows_object(reader, &guarantee, at);
            self.allows_dependencies(reader, &guarantee, at);
        }
        if guarantee.kinds & ARRAY != 0 {
            self.allows_array(reader, &guarantee, at);
        }
        self.assumed.end();
    }

    /// One alternative of the reader must allow everything, or one for each kind of value.
    fn allows_some(&mut self, all: &[Part<'_>], guarantee: &Guarantee<'_>, at: &str) {
        if all.iter().any(|one| self.would_allow(*one, guarantee, at)) {
            return;
        }
        for (name, kind) in KINDS.map(|(name, bit)| (name, if bit == NUMBER { 8 } else { bit })) {
            let part = Guarantee { kinds: guarantee.kinds & kind, ..guarantee.clone() };
            let is_allowed =
                part.kinds == 0 || all.iter().any(|one| self.would_allow(*one, &part, at));
            if !is_allowed {
                self.assumed.fail(format!(
                    "{at}: no alternative accepts every {name} that was valid before"
                ));
            }
        }
    }

    /// `oneOf` rejects a value that matches two alternatives, which `anyOf` accepted.
    fn allows_one_of(&mut self, reader: Part<'_>, guarantee: &Guarantee<'_>, at: &str) {
        let Some(all) = reader.schema.get("oneOf") else { return };
        let mut promised = guarantee.parts.iter().filter_map(|part| part.schema.get("oneOf"));
        if reader.schema.get("anyOf").is_some() {
            // Only the alternatives of `anyOf` were compared.
            if !promised.any(|before| before == all) {
                self.assumed.fail(format!("{at}/oneOf: it was added or changed"));
            }
            return;
        }
        let was_any_of = guarantee.parts.iter().any(|part| part.list("anyOf").len() > 1);
        if !was_any_of || promised.next().is_some() {
            return;
        }
        let mut taken = 0;
        for alternative in reader.list("oneOf") {
            let mut own = Guarantee::of(vec![alternative]);
            own.complete();
            if taken & own.kinds & guarantee.kinds != 0 {
                let why = "it was anyOf, and a value may match more than one alternative";
                return self.assumed.fail(format!("{at}/oneOf: {why}"));
            }
            taken |= own.kinds;
        }
    }

    /// What a property's presence demands now, it must have demanded before.
    fn allows_dependencies(&mut self, reader: Part<'_>, guarantee: &Guarantee<'_>, at: &str) {
        const KEYWORDS: [&str; 3] = ["dependencies", "dependentRequired", "dependentSchemas"];
        for keyword in KEYWORDS {
            for name in reader.keys(keyword) {
                let Some(demand) = reader.get(keyword).and_then(|all| all.get(name)) else {
                    continue;
                };
                let before = guarantee.parts.iter().flat_map(|part| {
                    KEYWORDS.into_iter().filter_map(move |keyword| part.get(keyword)?.get(name))
                });
                let (lists, mut parts): (Vec<_>, Vec<_>) =
                    before.partition(|part| part.schema.is_array());
                let is_promised = |other: &Value| {
                    let required = guarantee.parts.iter().filter_map(|part| part.get("required"));
                    let all = lists.iter().copied().chain(required);
                    all.filter_map(|list| list.schema.as_array()).any(|list| list.contains(other))
                };
                let at = format!("{at}/{keyword}/{name}");
                match demand.schema.as_array() {
                    Some(others) if others.iter().all(is_promised) => {}
                    Some(_) => self.assumed.fail(format!("{at}: it requires more properties")),
                    None => {
                        parts.extend(&guarantee.parts);
                        self.allows(demand, Guarantee { parts, kinds: OBJECT }, &at);
                    }
                }
            }
        }
    }

    fn allows_kinds(&mut self, reader: Part<'_>, guarantee: &Guarantee<'_>, at: &str) {
        let missing = guarantee.kinds & !reader.kinds();
        if missing != 0 {
            let names = KINDS.iter().filter(|(_, bit)| bit & missing != 0).map(|(name, _)| *name);
            let names = names.collect::<Vec<_>>().join(", ");
            return self.assumed.fail(format!("{at}: it no longer allows {names}"));
        }
        let Some(values) = reader.values() else { return };
        let mut promised = guarantee.parts.iter().filter_map(|part| part.values());
        if !promised.any(|all| all.iter().all(|value| values.contains(value))) {
            self.assumed.fail(format!("{at}: it allows fewer values"));
        }
    }

    fn allows_bounds(&mut self, reader: Part<'_>, guarantee: &Guarantee<'_>, at: &str) {
        let number = |part: &Part<'_>, name: &str| part.schema.get(name).and_then(Value::as_f64);
        for (name, sign, kinds) in BOUNDS {
            let Some(bound) = number(&reader, name).filter(|_| guarantee.kinds & kinds != 0) else {
                continue;
            };
            let mut promised = guarantee.parts.iter().filter_map(|part| number(part, name));
            let other = match name {
                "maximum" => "exclusiveMaximum",
                "minimum" => "exclusiveMinimum",
                "exclusiveMaximum" => "maximum",
                "exclusiveMinimum" => "minimum",
                _ => name,
            };
            let implies = |other: f64| {
                sign * other < sign * bound || other == bound && !name.starts_with("exclusive")
            };
            if !promised.any(|promised| sign * promised <= sign * bound)
                && !guarantee.parts.iter().filter_map(|part| number(part, other)).any(implies)
            {
                self.assumed.fail(format!("{at}/{name}: it is new or narrower"));
            }
        }
        let step = number(&reader, "multipleOf").filter(|_| guarantee.kinds & NUMBER != 0);
        let mut steps = guarantee.parts.iter().filter_map(|part| number(part, "multipleOf"));
        if step.is_some_and(|step| !steps.any(|promised| is_multiple(promised, step))) {
            self.assumed.fail(format!("{at}/multipleOf: it was added or changed"));
        }
    }

    /// Keywords that the writer must also have, at least as strictly.
    fn allows_others(&mut self, reader: Part<'_>, guarantee: &Guarantee<'_>, at: &str) {
        const SAME: [(&str, u8); 6] = [
            ("pattern", STRING),
            ("uniqueItems", ARRAY),
            ("if", ANY),
            ("then", ANY),
            ("else", ANY),
            ("unevaluatedItems", ARRAY),
        ];
        for (name, kinds) in SAME {
            let value = reader.schema.get(name).filter(|value| **value != Value::Bool(false));
            let Some(value) = value.filter(|_| guarantee.kinds & kinds != 0) else { continue };
            if !guarantee.parts.iter().any(|part| part.schema.get(name) == Some(value)) {
                self.assumed.fail(format!("{at}/{name}: it was added or changed"));
            }
        }
        for (name, kinds) in [("not", ANY), ("contains", ARRAY), ("propertyNames", OBJECT)] {
            let Some(inner) = reader.get(name).filter(|_| guarantee.kinds & kinds != 0) else {
                continue;
            };
            let promised: Vec<Part<'_>> =
                guarantee.parts.iter().filter_map(|part| part.get(name)).collect();
            let is_kept = promised.into_iter().any(|before| match name {
                // What is forbidden now must have been forbidden then.
                "not" => self.would_allow(before, &Guarantee::of(vec![inner]), at),
                _ => self.would_allow(inner, &Guarantee::of(vec![before]), at),
            });
            if !is_kept {
                self.assumed.fail(format!("{at}/{name}: it is new or narrower"));
            }
        }
    }

    fn allows_object(&mut self, reader: Part<'_>, guarantee: &Guarantee<'_>, at: &str) {
        for name in reader.names("required") {
            let was = guarantee.parts.iter().any(|part| part.names("required").any(|n| n == name));
            let properties = reader.schema.get("properties");
            let has_default = properties.is_some_and(|all| all[name].get("default").is_some());
            if !was && !has_default {
                let why = "it was not required before, and has no default";
                self.assumed.fail(format!("{at}/properties/{name}: {why}"));
            }
        }
        let known =
            guarantee.parts.iter().chain([&reader]).flat_map(|part| part.keys("properties"));
        let mut known = Vec::from_iter(known.collect::<BTreeSet<_>>());
        // Scalars such as tags come first, so that the trial of a wrong alternative ends at once.
        known.sort_by_cached_key(|name| {
            let mut own = Guarantee::of(reader.property(name));
            own.complete();
            own.kinds & (OBJECT | ARRAY) != 0
        });
        for name in known {
            let parts = guarantee.parts.iter().flat_map(|part| part.property(name)).collect();
            let guarantee = Guarantee::of(parts);
            for part in reader.property(name) {
                self.allows(part, guarantee.clone(), &format!("{at}/properties/{name}"));
            }
        }
        let others: Vec<Part<'_>> =
            guarantee.parts.iter().filter_map(|part| part.others()).collect();
        for pattern in reader.keys("patternProperties") {
            let all = guarantee.parts.iter().filter_map(|part| part.get("patternProperties"));
            let same: Vec<Part<'_>> = all.filter_map(|all| all.get(pattern)).collect();
            let guarantee = Guarantee::of(if same.is_empty() { others.clone() } else { same });
            let inner = reader.get("patternProperties").and_then(|all| all.get(pattern));
            self.allows(inner.expect("as listed"), guarantee, &format!("{at}/{pattern}"));
        }
        if let Some(inner) = reader.others() {
            let at = format!("{at}/additionalProperties");
            self.allows(inner, Guarantee::of(others), &at);
            // What only the writer's patterns cover is now additional, unless a part of the
            // writer without such patterns restricts it too.
            let lost = guarantee.parts.iter().filter(|part| part.others().is_some()).map(|part| {
                let is_lost = |key: &&str| !reader.keys("patternProperties").any(|own| own == *key);
                let keys = part.keys("patternProperties").filter(is_lost);
                Vec::from_iter(keys.filter_map(|key| part.get("patternProperties")?.get(key)))
            });
            for before in lost.min_by_key(Vec::len).unwrap_or_default() {
                self.allows(inner, Guarantee::of(vec![before]), &at);
            }
        }
    }

    fn allows_array(&mut self, reader: Part<'_>, guarantee: &Guarantee<'_>, at: &str) {
        let (counted, rest) = reader.items();
        let promised: Vec<_> = guarantee.parts.iter().map(|part| part.items()).collect();
        let longest = promised.iter().map(|(all, _)| all.len()).max().unwrap_or_default();
        // The last round covers the items beyond all positional ones.
        for n in 0..=counted.len().max(longest) {
            let Some(inner) = counted.get(n).copied().or(rest) else { continue };
            let items = promised.iter().filter_map(|(all, rest)| all.get(n).copied().or(*rest));
            let guarantee = Guarantee::of(items.collect());
            self.allows(inner, guarantee, &format!("{at}/items/{n}"));
        }
    }
}

/// Allows for the error of decimal fractions in binary: 0.3 / 0.1 is not quite 3.
fn is_multiple(value: f64, step: f64) -> bool {
    let ratio = value / step;
    (ratio - ratio.round()).abs() <= 4.0 * f64::EPSILON * ratio
}
