//! Properties of random histories: what is accepted is given back, also after compaction.

use super::languages::Reasons;
use super::*;
use crate::registry::content::{Content, LATEST, Reference};
use crate::registry::record::Encoded;
use crate::registry::resolved::Source;
use crate::registry::session::CheckOptions;
use crate::registry::state::VISITS;
use crate::registry::subject::context_of;
use crate::registry::worker::protocol::Digest;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use std::cell::Cell;
use std::collections::BTreeMap;

/// A language in which a schema is a word. Blanks do not count, normalizing makes it lowercase,
/// and it can read the words that are not longer.
struct Words;

thread_local! {
    /// How many schemas this thread has parsed or compared.
    static JOBS: Cell<usize> = const { Cell::new(0) };
}

impl Languages for Words {
    fn check(
        &self,
        state: &State,
        content: &Content,
        options: CheckOptions,
    ) -> Result<(Content, Digest), ApiError> {
        JOBS.set(JOBS.get() + 1);
        Source::gather(state, content)?;
        let word = content.schema.trim();
        let schema = if options.normalize { word.to_lowercase() } else { word.to_owned() };
        let identity = Sha256::digest(format!("{schema}{:?}", content.references)).into();
        Ok((Content { schema, ..content.clone() }, identity))
    }

    fn identity(&self, state: &State, content: &Content) -> Result<Option<Digest>, ApiError> {
        Ok(self.check(state, content, CheckOptions::default()).ok().map(|checked| checked.1))
    }

    fn compare(
        &self,
        _: &State,
        (new, _): (&Content, CheckOptions),
        old: &Content,
        (backward, _): (bool, bool),
    ) -> Result<Reasons, ApiError> {
        JOBS.set(JOBS.get() + 1);
        let is_shorter = backward && new.schema.trim().len() < old.schema.len();
        Ok((Vec::from_iter(is_shorter.then(|| "shorter".to_owned())), Vec::new()))
    }

    fn compile(&self, _: &State, content: &Content) -> Result<String, ApiError> {
        Ok(content.schema.clone())
    }
}

/// A topic and the state of a node that has read each record as it was written.
#[derive(Default)]
struct Log {
    records: Vec<Encoded>,
    state: State,
}

impl Log {
    fn of(records: Vec<Encoded>) -> Log {
        let mut log = Log::default();
        log.append(records);
        log
    }

    fn append(&mut self, records: Vec<Encoded>) {
        for (key, value) in &records {
            self.state.replay(key, value.as_deref()).expect("it can be read");
        }
        self.state.settle();
        self.records.extend(records);
    }

    fn change<T>(&mut self, decide: impl Fn(&State) -> Change<T>) -> Result<T, ApiError> {
        let (records, done) = decide(&self.state)?;
        if !records.is_empty() {
            self.append(self.state.encode(&records));
        }
        Ok(done)
    }

    fn register(&mut self, subject: &str, body: Value) -> Result<Arc<Entry>, ApiError> {
        let request = serde_json::from_value(body).expect("a request");
        self.change(|state| register(&Words, state, subject, &request))
    }

    /// Replayed after the first `count` records are compacted and their tombstones have expired.
    fn compacted(&self, count: usize) -> Log {
        let (head, tail) = self.records.split_at(count.min(self.records.len()));
        let last: BTreeMap<_, _> =
            head.iter().enumerate().map(|(at, (key, _))| (key, at)).collect();
        let kept = head
            .iter()
            .enumerate()
            .filter(|(at, (key, value))| value.is_some() && last[key] == *at);
        Log::of(kept.map(|(_, record)| record).chain(tail).cloned().collect())
    }

    /// All that a client can observe.
    fn view(&self) -> Value {
        let state = &self.state;
        let versions = state.subjects(true).flat_map(|subject| state.versions(subject, true));
        let referrers = |entry| state.referrers(entry, true).map(|one| one.id).collect::<Vec<_>>();
        let versions: Vec<_> = versions.map(|entry| json!([**entry, referrers(entry)])).collect();
        let settings = SCOPES.map(|scope| json!([state.config(scope), state.mode(scope)]));
        json!([versions, settings, state.id_max(""), state.id_max(":.x:")])
    }
}

const SUBJECTS: [&str; 4] = ["a", "b", ":.x:a", ":.x:b"];
const SCOPES: [&str; 5] = ["", "a", "b", ":.x:", ":.x:a"];

#[derive(Clone, Debug)]
enum Step {
    Register(&'static str, Value),
    Import(&'static str, Value, i32, i32),
    Delete(&'static str, Option<i32>, bool),
    Config(&'static str, Option<Value>),
    Mode(&'static str, Option<&'static str>, bool),
}

fn bodies() -> impl Strategy<Value = Value> {
    let rarely = |values| prop::option::weighted(0.25, select(values));
    let reference =
        |subject, version| json!([{ "name": "r", "subject": subject, "version": version }]);
    let properties = |owner| json!({ "properties": { "owner": owner, "all": "1" } });
    let rule = |name| json!({ "domainRules": [{ "name": name }] });
    (
        select(vec!["w", " w", "W", "v", "ww", "Ww ", "www"]),
        rarely(vec![reference("a", 1), reference("a", -1), reference(":.x:b", -1)]),
        rarely(vec![json!({}), properties("me"), properties("you")]),
        rarely(vec![rule("r"), rule("s")]),
    )
        .prop_map(|(schema, references, metadata, rules)| {
            json!({
                "schema": schema, "references": references, "metadata": metadata, "ruleSet": rules,
            })
        })
}

fn steps() -> impl Strategy<Value = Step> {
    let (subject, scope) = (|| select(&SUBJECTS[..]), || select(&SCOPES[..]));
    let config = select(vec![
        json!({ "compatibility": "NONE" }),
        json!({ "normalize": true }),
        json!({ "defaultMetadata": { "properties": { "owner": "nobody", "d": "1" } } }),
        json!({ "overrideRuleSet": { "domainRules": [{ "name": "r", "expr": "x" }] } }),
    ]);
    let mode = select(vec!["READWRITE", "READONLY", "IMPORT", "IMPORT"]);
    prop_oneof![
        8 => (subject(), bodies()).prop_map(|(subject, body)| Step::Register(subject, body)),
        3 => (subject(), bodies(), 1..5, 1..5).prop_map(|(s, b, i, v)| Step::Import(s, b, i, v)),
        8 => (subject(), prop::option::of(1..4), any::<bool>())
            .prop_map(|(subject, version, permanent)| Step::Delete(subject, version, permanent)),
        2 => (scope(), prop::option::of(config)).prop_map(|(s, c)| Step::Config(s, c)),
        2 => (scope(), prop::option::of(mode), any::<bool>())
            .prop_map(|(scope, mode, force)| Step::Mode(scope, mode, force)),
    ]
}

/// The schema that each context and ID was last given to.
type Assigned = BTreeMap<(String, i32), Content>;

fn register_and_read_back(log: &mut Log, assigned: &mut Assigned, subject: &str, body: &Value) {
    let Ok(entry) = log.register(subject, body.clone()) else { return };
    let (state, context) = (&log.state, context_of(subject));
    let before = assigned.insert((context.to_owned(), entry.id), entry.content.clone());
    let is_import = !body["id"].is_null();
    assert!(is_import || before.is_none_or(|before| before == entry.content), "an ID was reused");
    assert!(state.versions_of_id(context, entry.id).all(|one| one.content == entry.content));
    assert_eq!(version_of(state, subject, &entry.version.to_string(), false), Ok(entry.clone()));
    assert!(entry.content.references.iter().all(|one| one.version != LATEST));
    // A reference to the subject's own latest version means another one now.
    let uses = |one: &Reference| state.referenced(&entry.content, one) == subject;
    if entry.content.references.iter().any(uses) {
        return;
    }
    let request: SchemaRequest = serde_json::from_value(body.clone()).expect("a request");
    let found = look_up(&Words, state, subject, &request, false).expect("it is found");
    assert!(found == entry || is_import, "{found:?} is not {entry:?}");
    assert_eq!(register(&Words, state, subject, &request), Ok((Vec::new(), entry)));
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 200,
        rng_seed: RngSeed::Fixed(41),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn what_is_accepted_is_given_back(
        steps in prop::collection::vec(steps(), 1..60),
        cut in 0..30_usize,
    ) {
        let (mut log, mut assigned) = (Log::default(), Assigned::new());
        for step in steps {
            // A change may be refused; the properties hold either way.
            match step {
                Step::Register(subject, body) => {
                    register_and_read_back(&mut log, &mut assigned, subject, &body);
                }
                Step::Import(subject, mut body, id, version) => {
                    (body["id"], body["version"]) = (id.into(), version.into());
                    register_and_read_back(&mut log, &mut assigned, subject, &body);
                }
                Step::Delete(subject, None, permanent) => {
                    _ = log.change(|state| delete_subject(state, subject, permanent));
                }
                Step::Delete(subject, Some(version), permanent) => {
                    let version = version.to_string();
                    _ = log.change(|state| delete_version(state, subject, &version, permanent));
                }
                Step::Config(scope, None) => _ = log.change(|state| delete_config(state, scope)),
                Step::Config(scope, Some(body)) => {
                    let changes = config_changes(serde_json::from_value(body)?).expect("valid");
                    _ = log.change(|state| set_config(state, scope, &changes));
                }
                Step::Mode(scope, mode, force) => {
                    _ = log.change(|state| set_mode(state, scope, mode, force));
                }
            }
        }
        let state = &log.state;
        for entry in state.subjects(true).flat_map(|subject| state.versions(subject, true)) {
            let id = (entry.content.context.clone(), entry.id);
            prop_assert_eq!(&assigned[&id], &entry.content);
            prop_assert!(Source::gather(state, &entry.content).is_ok(), "a reference is gone");
        }
        for count in [0, cut, usize::MAX] {
            prop_assert_eq!(log.compacted(count).view(), log.view());
        }
    }
}

fn stored(subject: &str, version: i32, id: i32, references: Value) -> Encoded {
    let entry = json!({
        "subject": subject, "version": version, "id": id, "references": references,
        "metadata": { "properties": { "a": "1", "b": "2" } }, "schema": "w".repeat(id as usize),
    });
    serde_json::from_value::<Entry>(entry).expect("an entry").into_record().write()
}

#[test]
fn a_stored_reference_to_the_latest_version_stops_drifting() {
    let latest = || json!([{ "name": "r", "subject": "a", "version": -1 }]);
    let a = |version| stored("a", version, version, Value::Null);
    let records = vec![a(1), a(2), stored("b", 1, 9, latest()), a(3), stored("c", 1, 9, latest())];
    let pins = |log: &Log| {
        let all = log.state.versions_of_id("", 9);
        all.map(|entry| entry.content.references[0].version).collect::<Vec<_>>()
    };
    let mut log = Log::of(records.clone());
    assert_eq!(pins(&log), [2, 2]);
    let delete = |state: &State| delete_version(state, "a", "2", false);
    assert_eq!(log.change(delete).map_err(|error| error.code), Err(crate::registry::IN_USE));
    for subject in ["b", "c"] {
        log.change(|state| delete_subject(state, subject, false)).unwrap();
    }
    log.change(delete).unwrap();
    assert_eq!(pins(&log.compacted(usize::MAX)), [2, 2], "although version 2 now comes last");

    let mut log = Log::of(records);
    log.append(vec![(a(2).0, None)]);
    assert_eq!(pins(&log), [3, 3], "an earlier release has deleted version 2");
}

#[test]
fn stored_metadata_equals_the_same_in_another_order() {
    let mut log = Log::of(vec![stored("a", 1, 1, Value::Null)]);
    let body = json!({ "schema": "w", "metadata": { "properties": { "b": "2", "a": "1" } } });
    assert_eq!(log.register("a", body.clone()).unwrap().version, 1);
    assert_eq!(log.register("b", body).unwrap().id, 1);
}

#[test]
fn a_tombstone_covers_every_spelling_of_its_key() {
    let key = br#"{"keytype":"CONFIG","subject":null,"magic":0}"#.to_vec();
    let mut log = Log::of(vec![(key, Some(br#"{"compatibilityLevel":"NONE"}"#.to_vec()))]);
    log.change(|state| delete_config(state, "")).unwrap();
    assert_eq!(log.compacted(usize::MAX).state.level(""), "BACKWARD");
}

#[test]
fn a_requested_version_is_kept_in_the_metadata() {
    let mut log = Log::default();
    log.register("a", json!({ "schema": "w" })).unwrap();
    let forced = log.register("a", json!({ "schema": "w", "version": 2 })).unwrap();
    assert_eq!((forced.id, forced.content.property("confluent:version")), (2, Some("2".into())));
    assert_eq!(log.register("a", json!({ "schema": "w" })).unwrap().version, 2);
    let next = log.register("a", json!({ "schema": "ww" })).unwrap();
    assert_eq!(next.content.property("confluent:version"), Some("3".into()));
    assert!(log.register("a", json!({ "schema": "www", "version": 9 })).is_err());
}

#[test]
fn the_work_of_a_registration_does_not_grow_with_the_versions() {
    let mut log = Log::default();
    let mut work = |number: usize| {
        let before = (JOBS.get(), VISITS.get());
        log.register("s", json!({ "schema": format!("{number:04}") })).unwrap();
        assert_eq!(log.register("s", json!({ "schema": " 0001" })).unwrap().version, 1);
        (JOBS.get() - before.0, VISITS.get() - before.1)
    };
    let all: Vec<_> = (1..=300).map(&mut work).collect();
    assert_eq!(all[299], all[29]);
}

#[test]
fn a_version_is_found_by_its_identity_after_its_number_was_reused() {
    // Stored with a blank, so that no text matches.
    let version = |version: i32, id: i32, word: &str| {
        let content = Content { schema: format!("{word} "), ..Content::default() };
        Entry { subject: "s".into(), version, id, content, deleted: false }
    };
    let found = |state: &State, word: &str| {
        let request = SchemaRequest::new(Content { schema: word.into(), ..Content::default() });
        look_up(&Words, state, "s", &request, false).ok().map(|entry| entry.version)
    };
    let registered = |state: &State, word: &str| {
        let request = SchemaRequest::new(Content { schema: word.into(), ..Content::default() });
        register(&Words, state, "s", &request).unwrap().1.version
    };
    let mut state = State::default();
    state.apply(version(1, 1, "a").into_record());
    state.apply(version(5, 2, "b").into_record());
    let old = state.clone();
    state.apply(version(5, 2, "b").tombstone());
    state.apply(version(7, 3, "c").into_record());
    assert_eq!((registered(&state, "c"), found(&state, "b")), (7, None));
    assert_eq!(registered(&old, "b"), 5, "a snapshot keeps its own index");
    state.apply(version(5, 4, "d").into_record());
    state.apply(version(1, 5, "e").into_record());
    assert_eq!(["d", "e"].map(|word| registered(&state, word)), [5, 1]);
    assert_eq!(found(&state, "a"), None);
}
