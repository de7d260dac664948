use super::changes::{Changes, Comparison};
use super::scope::Scope;
use crate::acl::{Acl, Acls, Asker, Authorizer, Grant, Kind, Operation, Pattern};
use crate::auth::Principal;
use crate::metadata::FeatureLevel;
use proptest::prelude::*;
use sordini_btree::BTreeSet;

/// `PERMISSION USER OPERATION KIND NAME [HOST]`. A prefix ends in `+`.
fn acl(line: &str) -> Acl {
    let words = Vec::from_iter(line.split(' ').chain(["*"]));
    let operation = *Operation::ALL.iter().find(|one| one.word() == words[2]).unwrap();
    let kind = *Kind::ALL.iter().find(|one| one.word() == words[3]).unwrap();
    let (name, is_prefix) = (words[4].replace('+', ""), words[4].ends_with('+'));
    Acl {
        principal: Principal::parse(words[1]).unwrap_or(Principal::user(words[1].to_owned())),
        pattern: Pattern { kind, is_prefix, name },
        grant: Grant { host: words[5].into(), operation, allows: words[0] == "allow" },
    }
}

fn set(lines: &[&str]) -> BTreeSet<Acl> {
    lines.iter().map(|line| acl(line)).collect()
}

fn mirror(pattern: &str, copies: &[&str], foreign: &[&str]) -> Comparison {
    let mut scope = Scope::new(&[pattern.into()]);
    scope.copies.0.extend(copies.iter().map(|name| name.to_string()));
    scope.foreign.0.extend(foreign.iter().map(|name| name.to_string()));
    Comparison { scope, level: FeatureLevel::ACL_SUBNETS, ..Comparison::default() }
}

impl Comparison {
    /// Applies a survey's changes, and returns the next survey, which must change nothing.
    fn follow(&mut self, source: &[&str]) -> Changes {
        self.source = set(source);
        let changes = self.changes();
        for acls in [&mut self.local, &mut self.owned] {
            acls.extend(changes.added.iter().cloned());
            acls.retain(|acl| !changes.removed.contains(acl));
        }
        let next = self.changes();
        assert!(next.added.is_empty() && next.removed.is_empty(), "{next:?}");
        next
    }

    fn cut_over(&mut self, topic: &str) {
        self.scope.copies.0.remove(topic);
        self.scope.stopped.0.insert(topic.into());
        self.has_cut_over = true;
    }
}

#[track_caller]
fn is_noted(changes: &Changes, line: &str, why: &str) {
    let name = acl(line).to_string();
    assert!(changes.notes.iter().any(|n| n.name == name && n.why.contains(why)), "{changes:?}");
}

#[test]
fn neither_half_of_another_mirrors_fence_is_copied() {
    let fence = ["allow * all topic t", "deny * write topic t"];
    for mut mirror in [mirror("u.*", &[], &["t"]), mirror(".*", &["t"], &[])] {
        is_noted(&mirror.follow(&fence), fence[0], "fence");
        assert_eq!(mirror.local, set(&[]));
    }
    let mut public = mirror(".*", &["t"], &[]);
    public.follow(&fence[..1]);
    public.follow(&fence);
    assert_eq!(public.local, set(&fence[..1]), "an entry from before the fence stays");
}

#[test]
fn a_revocation_after_a_cut_over_reaches_the_copies_and_is_reported_for_the_rest() {
    let mut mirror = mirror(".*", &["pay.a", "pay.b"], &[]);
    mirror.follow(&["allow app read topic pay.+", "allow app read group g"]);
    mirror.cut_over("pay.a");
    let changes = mirror.follow(&[]);
    let kept = ["allow app read topic pay.a", "allow app read group g"];
    assert_eq!(mirror.local, set(&kept));
    kept.iter().for_each(|line| is_noted(&changes, line, "stays after a cut-over"));
}

#[test]
fn only_a_cluster_without_topics_of_its_own_gets_wildcards_and_cluster_rights() {
    let source = ["allow app read topic *", "allow app alter cluster kafka-cluster"];
    let (mut standby, mut shared) = (mirror(".*", &["t"], &[]), mirror(".*", &["t"], &["own"]));
    assert_eq!(standby.follow(&source).notes, []);
    is_noted(&shared.follow(&source), source[1], "add it here");
    assert_eq!(shared.local, set(&["allow app read topic t"]));
    standby.scope.foreign.0.insert("later".into());
    is_noted(&standby.follow(&source), source[0], "other topics");
    assert_eq!(standby.local, set(&source));
}

#[test]
fn a_revocation_never_opens_a_copy_to_everyone() {
    let mut mirror = Comparison { is_open_by_default: true, ..mirror(".*", &["t"], &[]) };
    let source = ["allow a read topic t", "allow b read topic t"];
    mirror.follow(&source);
    mirror.follow(&source[..1]);
    is_noted(&mirror.follow(&[]), source[0], "would open");
    assert_eq!(mirror.local, set(&source[..1]));
}

#[test]
fn entries_that_cannot_apply_or_that_the_source_lacks_are_reported() {
    let mut mirror = Comparison { level: FeatureLevel(4), ..mirror(".*", &["t", "u"], &[]) };
    mirror.local = set(&["allow old read topic u"]);
    let source = ["deny a read topic t 10.0.0.0/8", "deny a read topic u gateway"];
    let changes = mirror.follow(&source);
    is_noted(&changes, source[0], "feature level 5");
    is_noted(&changes, source[1], "IP address");
    is_noted(&changes, "allow old read topic u", "does not have it");
    assert_eq!(Vec::from_iter(changes.unprotected.iter().map(|(topic, _)| topic)), ["t"]);
}

#[test]
fn a_copy_waits_while_a_deny_entry_for_a_group_has_no_effect() {
    let source = ["deny Group:interns read topic t", "allow Group:ops read topic u"];
    let mut mirror = Comparison { ignores_groups: true, ..mirror(".*", &["t", "u"], &[]) };
    let changes = mirror.follow(&source);
    source.iter().for_each(|line| is_noted(&changes, line, "groups.claim.name"));
    assert_eq!(Vec::from_iter(changes.unprotected.iter().map(|(topic, _)| topic)), ["t"]);
    mirror.ignores_groups = false;
    let changes = mirror.follow(&source);
    assert!(changes.unprotected.is_empty() && changes.notes.is_empty(), "{changes:?}");
}

fn may_read(all: &BTreeSet<Acl>, topic: &str) -> bool {
    let (mut acls, principal) = (Acls::default(), &Principal::user("app"));
    all.iter().for_each(|acl| _ = acls.add(acl));
    let asker = Asker::new(principal, &[], None);
    Authorizer::default().allows(&acls, asker, Operation::Read, Kind::Topic, topic)
}

const ENTRY: &str = r"(allow|allow|deny) (app|\*) read topic (\*|[ab]{1,3}\+?)";

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: proptest::test_runner::RngSeed::Fixed(1),
        ..ProptestConfig::default()
    })]
    #[test]
    fn copies_have_the_sources_rights_and_no_other_topic_has_more(
        history in prop::collection::vec(prop::collection::vec(ENTRY, 0..6), 1..5),
        cut_over_at in 0..8usize,
    ) {
        let mut mirror = mirror("a.*", &["a", "aa", "aaa"], &["ab", "b"]);
        for (step, source) in history.iter().enumerate() {
            if step == cut_over_at {
                mirror.cut_over("aaa");
            }
            mirror.follow(&Vec::from_iter(source.iter().map(String::as_str)));
            let Comparison { local, source, scope, has_cut_over, .. } = &mirror;
            for copy in &scope.copies.0 {
                prop_assert_eq!(may_read(local, copy), may_read(source, copy), "{}", copy);
            }
            prop_assert!(!["ab", "b", "bb"].iter().any(|other| may_read(local, other)));
            for future in ["aab", "abb", "aabb"].into_iter().filter(|_| !has_cut_over) {
                prop_assert!(!may_read(local, future) || may_read(source, future), "{}", future);
            }
        }
    }
}
