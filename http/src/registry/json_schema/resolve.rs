//! Resolves `$ref` within a schema and its registered references. Nothing is ever retrieved.

use super::adapt::{Adapter, escape};
use jsonschema::{PatternOptions, PatternSyntax, ValidationError, ValidationOptions, Validator};
use referencing::{DefaultRetriever, Draft, Registry, SPECIFICATIONS, uri};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The base of a schema without an `$id`.
const BASE: &str = "json-schema:///";

/// The target of each `$ref`, by the [`place`] of the subschema that has it.
pub type Links<'a> = BTreeMap<usize, &'a Value>;

/// The address of a subschema, as its identity.
pub fn place(schema: &Value) -> usize {
    std::ptr::from_ref(schema) as usize
}

/// A schema and then its references, each with its URI and draft.
#[derive(Debug)]
pub struct Documents(Vec<(String, Draft, Value)>);

impl Documents {
    /// Fails unless every `$ref` resolves.
    pub fn new(root: &Value, references: &[(&str, Value)]) -> Result<Documents, String> {
        let read = |default, has_scopes| {
            let documents = Documents::adapt(root, references, default, has_scopes)?;
            documents.link(&documents.registry()?)?;
            Ok(documents)
        };
        // Draft 7 is Confluent's default. Schemas in use also have `$anchor` without naming a
        // draft, and pointers from the root within subschemas that have an `$id`.
        read(Draft::Draft7, true).or_else(|why: String| {
            read(Draft::Draft202012, true).or_else(|_| read(Draft::Draft7, false)).map_err(|_| why)
        })
    }

    fn adapt(
        root: &Value,
        references: &[(&str, Value)],
        default: Draft,
        has_scopes: bool,
    ) -> Result<Documents, String> {
        let draft_of = |json: &Value, default: Draft| match default.detect(json) {
            Draft::Unknown => default,
            known => known,
        };
        let draft = draft_of(root, default);
        let base = uri::from_str(&escape(id(root).unwrap_or(BASE))).map_err(|e| e.to_string())?;
        let mut uris = vec![base.strip_fragment().as_str().to_owned()];
        let mut names = Vec::new();
        for (n, (name, json)) in references.iter().enumerate() {
            // References may share a name, or an `$id` with an earlier version of the schema.
            let uri = uri::resolve_against(&base.borrow(), &escape(name)).ok();
            let uri = uri.map(|uri| uri.strip_fragment().as_str().to_owned());
            let uri = uri.filter(|uri| !uris.contains(uri));
            let uri = uri.unwrap_or_else(|| format!("{BASE}reference-{n}"));
            names.extend(
                [Some(*name), id(json)].into_iter().flatten().map(|name| (name, uri.clone())),
            );
            uris.push(uri);
        }
        let all = [root].into_iter().chain(references.iter().map(|(_, json)| json));
        let adapt = |(n, (uri, json)): (usize, (&String, &Value))| {
            let (draft, mut json) = (draft_of(json, draft), json.clone());
            let keeps_id = n == 0 || id(&json) != id(root);
            Adapter { draft, names: &names, has_scopes }.schema(&mut json, keeps_id);
            (uri.clone(), draft, json)
        };
        Ok(Documents(uris.iter().zip(all).enumerate().map(adapt).collect()))
    }

    /// An index of the documents.
    pub fn registry(&self) -> Result<Registry<'_>, String> {
        let all = self.0.iter().map(|(uri, draft, json)| (uri, draft.create_resource_ref(json)));
        // This retriever refuses every URI.
        let registry = Registry::new().retriever(DefaultRetriever).extend(all);
        registry.and_then(|all| all.prepare()).map_err(unresolved)
    }

    /// The root, and the targets of all `$ref`s that are in it or can be reached from it.
    pub fn link<'r>(&self, registry: &'r Registry<'_>) -> Result<(&'r Value, Links<'r>), String> {
        let base = uri::from_str(&self.0[0].0).map_err(unresolved)?;
        let first = registry.resolver(base).lookup("#").map_err(unresolved)?.into_inner();
        let (root, mut links, mut seen) = (first.0, Links::new(), BTreeSet::new());
        let mut open = vec![first];
        while let Some((schema, resolver, draft)) = open.pop() {
            if !seen.insert(place(schema)) {
                continue;
            }
            if let Some(to) = schema["$ref"].as_str() {
                let target = resolver.lookup(to).map_err(unresolved)?.into_inner();
                links.insert(place(schema), target.0);
                open.push(target);
            }
            // The comparison knows the keywords of all drafts.
            let inner = Draft::Draft7.subresources_of(schema);
            for inner in inner.chain(Draft::Draft202012.subresources_of(schema)) {
                let scope = resolver.in_subresource(draft.create_resource_ref(inner));
                open.push((inner, scope.map_err(unresolved)?, draft));
            }
        }
        Ok((root, links))
    }

    /// Checks the schema against its draft, and compiles it.
    pub fn validator(&self) -> Result<Validator, String> {
        let ((base, draft, root), registry) = (&self.0[0], self.registry()?);
        let meta = match draft {
            Draft::Draft4 => "http://json-schema.org/draft-04/schema",
            Draft::Draft6 => "http://json-schema.org/draft-06/schema",
            Draft::Draft7 => "http://json-schema.org/draft-07/schema",
            Draft::Draft201909 => "https://json-schema.org/draft/2019-09/schema",
            _ => "https://json-schema.org/draft/2020-12/schema",
        };
        // The library would check the root itself, but with formats, which exclude Java's patterns.
        let options = jsonschema::options().with_draft(*draft);
        let checks = options.clone().with_registry(&SPECIFICATIONS).should_validate_formats(false);
        compile(checks, &json!({ "$ref": meta }))?.validate(root).map_err(located)?;
        let options = options.with_registry(&registry).with_base_uri(format!("{BASE}entry-point"));
        compile(options, &json!({ "$ref": base }))
    }
}

/// Compiles with ECMAScript's patterns, or else with the engine's, which has Java's `(?i)`.
pub fn compile(options: ValidationOptions<'_>, schema: &Value) -> Result<Validator, String> {
    let options = options.offline();
    options.build(schema).or_else(|error| {
        let engine = PatternOptions::fancy_regex().syntax(PatternSyntax::Engine);
        let built = options.with_pattern_options(engine).build(schema);
        built.map_err(|_| located(error))
    })
}

/// An error with the JSON pointer of the value that caused it.
pub fn located(error: ValidationError<'_>) -> String {
    format!("#{}: {error}", error.instance_path())
}

fn id(document: &Value) -> Option<&str> {
    let id = document["$id"].as_str().or(document["id"].as_str())?;
    id.split('#').next().filter(|id| !id.is_empty())
}

fn unresolved(error: referencing::Error) -> String {
    format!("{error}; a $ref must lead into the schema or one of its registered references")
}
