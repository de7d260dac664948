//! Decides which ACLs a mirror adds and removes.
//!
//! An entry within the mirror's scope is copied as it is. A wider one is *narrowed* to an entry for
//! each of the mirror's topics. A copied entry stays while an entry of the source implies it, so a
//! change of the scope takes no right away. Whatever then differs from the source gets a note.

use super::scope::Scope;
use crate::acl::index::ByResource;
use crate::acl::{Acl, Flaw, Kind, Pattern};
use crate::auth::Principal;
use crate::base::mirror::Note;
use crate::metadata::FeatureLevel;
use sordini_btree::BTreeSet;
use sordini_mutant::mutant;

/// The most entries that narrowing yields: wildcard ACLs times topics.
const NARROWED_MAX: usize = 100_000;
/// The most entries that notes name for each reason, and the length of such a name.
const NAMED_MAX: usize = 8;
const NAME_CHARS_MAX: usize = 300;

const FENCE: &str = "those that deny Write on a topic to User:* count as fences";
const OPENING: &str = "it counts as a part of a fence";
const OUTSIDE: &str = "it reaches beyond this mirror's topics: add it here if you need it";
const NARROWED: &str = "it reaches beyond this mirror's topics, and was copied only for them";
const TOO_WIDE: &str = "copied earlier, it also reaches other topics here: review it";
const SHARED: &str = "it was copied, and also applies to this cluster's own groups or \
                      transactional IDs with such a name: review it";
const KEPT: &str = "the source has removed it, but it stays after a cut-over: review it";
const LAST: &str = "the source has removed it, but without it allow.everyone.if.no.acl.found \
                    would open a copy: replace or delete it here";
const LOCAL: &str = "it applies to a copy, but the source does not have it: review it";
const TOO_MANY: &str = "too many wildcard ACLs would be copied for each topic: add them here";
const NO_GROUPS: &str = "it matches no request here: set sasl.oauthbearer.groups.claim.name";
const DENIES_GROUP: &str = "an ACL of the source denies a group, which has no effect here: set \
                            sasl.oauthbearer.groups.claim.name on an OAUTHBEARER listener, or \
                            mirror --without acls";

/// The state of both clusters.
#[derive(Default)]
pub(super) struct Comparison {
    pub scope: Scope,
    /// All ACLs of the source, and those of them that it has copied from this cluster.
    pub source: BTreeSet<Acl>,
    pub echoes: BTreeSet<Acl>,
    /// All ACLs here, and those that the mirror has added, even if an operator has removed them.
    pub local: BTreeSet<Acl>,
    pub owned: BTreeSet<Acl>,
    pub has_cut_over: bool,
    /// `allow.everyone.if.no.acl.found` here.
    pub is_open_by_default: bool,
    pub level: FeatureLevel,
    /// Whether no listener here reads groups from tokens.
    pub ignores_groups: bool,
}

/// What to propose, and to report.
#[derive(Debug, Default)]
pub(super) struct Changes {
    pub added: BTreeSet<Acl>,
    pub removed: BTreeSet<Acl>,
    /// The topics that these changes do not protect as the source does, and why.
    pub unprotected: Vec<(String, String)>,
    pub notes: Vec<Note>,
}

impl Changes {
    fn note(&mut self, acl: &Acl, why: &str) {
        let name = match self.notes.iter().filter(|note| note.why == why).count() {
            ..NAMED_MAX => acl.to_string().chars().take(NAME_CHARS_MAX).collect(),
            NAMED_MAX => "further ones".to_owned(),
            _ => return,
        };
        self.notes.push(match [OPENING, OUTSIDE, NARROWED].contains(&why) {
            true => Note::new("acl", &name, why),
            false => Note::warning("acl", &name, why),
        });
    }
}

impl Comparison {
    pub fn changes(&mut self) -> Changes {
        let mut changes = Changes::default();
        let copyable = self.without_fences(&mut changes);
        let patterns = BTreeSet::from_iter(copyable.iter().map(|acl| &acl.pattern));
        let is_inside = |pattern: &&Pattern| mutant!(Y20, self.scope.contains(pattern), true);
        let inside = patterns.into_iter().filter(is_inside).collect();
        self.add(&copyable, &inside, &mut changes);
        self.remove(&mut changes);
        self.note_flaws(&mut changes);
        self.note_groups(&mut changes);
        self.note_shared(&mut changes);
        changes
    }

    /// A fence is recognised by its shape, since another mirror may have set it.
    fn without_fences(&self, changes: &mut Changes) -> Vec<Acl> {
        let fenced = BTreeSet::from_iter(self.source.iter().filter_map(Acl::fenced_topic));
        if fenced.iter().any(|topic| !self.scope.fenced.contains(*topic)) {
            changes.notes.push(Note::new("acl", "", FENCE));
        }
        let is_copyable = |acl: &&Acl| match acl.opened_topic() {
            Some(topic) if self.scope.opened.contains(topic) => false,
            Some(topic) if mutant!(Y18, fenced.contains(&topic), false) => {
                if !self.local.contains(*acl) {
                    changes.note(acl, OPENING);
                }
                false
            }
            _ => acl.fenced_topic().is_none(),
        };
        self.source.iter().filter(is_copyable).cloned().collect()
    }

    /// After a cut-over, what an operator has removed stays removed.
    fn is_lacking(&self, acl: &Acl) -> bool {
        !(self.local.contains(acl) || self.has_cut_over && self.owned.contains(acl))
    }

    fn add(&self, copyable: &[Acl], inside: &BTreeSet<&Pattern>, changes: &mut Changes) {
        let is_whole = |acl: &Acl| inside.contains(&&acl.pattern) && !self.echoes.contains(acl);
        // Wherever a copied entry allows, the source's deny entries must apply too.
        let allowing = copyable.iter().filter(|acl| is_whole(acl));
        let allowing = allowing.chain(self.owned.iter().filter(|acl| self.local.contains(*acl)));
        let allowing = Vec::from_iter(allowing.filter(|acl| acl.grant.allows));
        let (allowed, mut wide) = (ByResource::of(allowing.iter().copied()), Vec::new());
        for acl in copyable.iter().filter(|acl| self.is_lacking(acl)) {
            let (pattern, is_echo) = (&acl.pattern, self.echoes.contains(acl));
            let restricts = !acl.grant.allows && allowed.covering(pattern).next().is_some();
            if is_whole(acl) || restricts && !is_echo {
                changes.added.insert(acl.clone());
                continue;
            }
            wide.push(acl);
            if self.scope.copies.overlaps(pattern) || self.scope.stopped.overlaps(pattern) {
                changes.note(acl, NARROWED);
            } else if !is_echo && (pattern.kind != Kind::Topic || pattern.prefix().is_some()) {
                changes.note(acl, OUTSIDE);
            }
        }
        let topics = self.scope.copies.0.iter().chain(&self.scope.stopped.0);
        let topics = BTreeSet::from_iter(topics.map(|name| Pattern::topic(name)));
        let others = allowing.iter().map(|acl| &acl.pattern).filter(|one| !topics.contains(*one));
        let others = BTreeSet::from_iter(others);
        let denying = wide.iter().copied().filter(|acl| !acl.grant.allows);
        let denying = ByResource::of(denying.filter(|acl| !self.echoes.contains(*acl)));
        let wide = ByResource::of(wide);
        let targets = topics.iter().map(|topic| (topic, &wide));
        let (mut budget, mut skipped) = (NARROWED_MAX, BTreeSet::new());
        for (target, acls) in targets.chain(others.into_iter().map(|other| (other, &denying))) {
            let Some(left) = budget.checked_sub(acls.groups(target).map(Vec::len).sum()) else {
                skipped.insert(target);
                continue;
            };
            budget = left;
            let narrowed = acls.covering(target).map(|acl| acl.on(target.clone()));
            changes.added.extend(narrowed.filter(|acl| self.is_lacking(acl)));
        }
        if !skipped.is_empty() {
            changes.added.retain(|acl| !(acl.grant.allows && skipped.contains(&&acl.pattern)));
            changes.unprotected.extend(skipped.iter().map(|on| (on.name.clone(), TOO_MANY.into())));
            changes.notes.push(Note::new("acl", "", TOO_MANY));
        }
    }

    fn remove(&self, changes: &mut Changes) {
        let (source, scope) = (ByResource::of(&self.source), &self.scope);
        let is_implied = |acl: &Acl| {
            let mut wider = source.groups(&acl.pattern).map(|all| acl.on(all[0].pattern.clone()));
            wider.any(|wider| self.source.contains(&wider))
        };
        for acl in self.local.iter().filter(|acl| acl.grant.allows) {
            match self.owned.contains(acl) {
                true if scope.reaches_foreign(&acl.pattern) => changes.note(acl, TOO_WIDE),
                false if scope.copies.overlaps(&acl.pattern) && !is_implied(acl) => {
                    changes.note(acl, LOCAL);
                }
                _ => {}
            }
        }
        for acl in self.owned.iter().filter(|acl| !is_implied(acl)) {
            if !self.has_cut_over || mutant!(Y19, scope.copies.overlaps(&acl.pattern), false) {
                changes.removed.insert(acl.clone());
            } else if self.local.contains(acl) {
                changes.note(acl, KEPT);
            }
        }
        if self.is_open_by_default {
            self.keep_copies_closed(changes);
        }
        // The source is being dismantled, which must not affect the topics that have moved.
        for acl in changes.removed.iter().filter(|acl| self.local.contains(*acl)) {
            let kept = scope.stopped.matching(&acl.pattern).map(|one| acl.on(Pattern::topic(one)));
            changes.added.extend(kept.filter(|acl| !self.local.contains(acl)));
        }
    }

    /// A topic without ACLs may be closed on the source, or deleted. Here it would be open.
    fn keep_copies_closed(&self, changes: &mut Changes) {
        let staying = self.local.iter().filter(|acl| !changes.removed.contains(*acl));
        let staying = ByResource::of(staying.chain(&changes.added));
        let is_open = |topic: &String| staying.covering(&Pattern::topic(topic)).next().is_none();
        let leaving = changes.removed.iter().filter(|acl| self.local.contains(*acl));
        let last = leaving.filter(|acl| self.scope.copies.matching(&acl.pattern).any(is_open));
        for acl in Vec::from_iter(last.cloned()) {
            changes.removed.remove(&acl);
            changes.note(&acl, LAST);
        }
    }

    /// The metadata does not say whose a group or transactional ID is, so their entries cannot be
    /// narrowed. A cluster with other topics has applications that may use the same names.
    fn note_shared(&self, changes: &mut Changes) {
        if self.scope.foreign.0.is_empty() {
            return;
        }
        let copied = self.owned.iter().filter(|acl| self.local.contains(*acl));
        let shared = copied.chain(&changes.added).filter(|acl| {
            matches!(acl.pattern.kind, Kind::Group | Kind::TransactionalId)
                && !changes.removed.contains(*acl)
        });
        let mut shared = Vec::from_iter(shared.cloned());
        // Only the first few are named, so the widest come first.
        shared.sort_by_key(|acl| acl.pattern.prefix().map_or(usize::MAX, str::len));
        for acl in &shared {
            changes.note(acl, SHARED);
        }
    }

    /// Without a groups claim, a copy would be open to those whom the source denies by group.
    fn note_groups(&self, changes: &mut Changes) {
        let mut dormant = BTreeSet::<&Pattern>::new();
        for acl in self.source.iter().filter(|acl| acl.principal.kind == Principal::GROUP) {
            if self.ignores_groups && acl.flaw(self.level).is_none() {
                changes.note(acl, NO_GROUPS);
                dormant.extend((!acl.grant.allows).then_some(&acl.pattern));
            }
        }
        let topics = dormant.into_iter().flat_map(|pattern| self.scope.copies.matching(pattern));
        changes.unprotected.extend(topics.map(|topic| (topic.clone(), DENIES_GROUP.to_owned())));
    }

    fn note_flaws(&self, changes: &mut Changes) {
        let mut dormant = BTreeSet::<&Pattern>::new();
        for (acl, flaw) in self.source.iter().filter_map(|acl| Some((acl, acl.flaw(self.level)?))) {
            changes.note(acl, &format!("it matches no request here: {flaw}"));
            dormant.extend((flaw == Flaw::Level && !acl.grant.allows).then_some(&acl.pattern));
        }
        let why = format!("an ACL of the source denies a subnet or group, and {}", Flaw::Level);
        let topics = dormant.into_iter().flat_map(|pattern| self.scope.copies.matching(pattern));
        changes.unprotected.extend(topics.map(|topic| (topic.clone(), why.clone())));
    }
}
