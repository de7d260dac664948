//! Compares committed offsets, and the start offsets of share groups.

use super::Run;
use crate::mirror::findings::{Findings, Level};
use crate::mirror::pair::Pair;
use crate::mirror::reverse::groups::read;
use crate::mirror::session::POLL_INTERVAL;
use crate::output::story;
use anyhow::{Context, Result};
use sordini_client::admin::groups::{SHARE, list_available};
use sordini_client::admin::mirror::TopicStatus;
use sordini_client::group_offsets::Offsets;
use sordini_client::host::{Instant, sleep};
use sordini_client::{ErrorCode, Str, error_code};
use std::collections::{BTreeMap, BTreeSet};

/// The source's offsets in the selected topics: of ordinary groups, and of share groups.
pub type Groups = [BTreeMap<Str, Offsets>; 2];

pub fn begin(pair: &mut Pair, topics: &[TopicStatus], findings: &mut Findings) -> Groups {
    if pair.mirror.without.offsets {
        findings.add(Level::Note, "groups", "not compared, since the mirror leaves out offsets");
        return Groups::default();
    }
    let (there, wait) = (&mut pair.there, pair.here.timeout);
    let listed = there.retry(|cluster| list_available(cluster, wait));
    let Some(listed) = findings.or_unknown("groups", listed) else { return Groups::default() };
    listed.missing.iter().for_each(|why| findings.add(Level::Unknown, "groups", why));
    let may_describe = there.is_granted(sordini_core::acl::Operation::Describe);
    if findings.or_unknown("groups", may_describe.context("some may be hidden")) == Some(false) {
        let why = "without Describe on its cluster, the source may hide some";
        findings.add(Level::Unknown, "groups", why);
    }
    if let Some(why) = findings.or_unknown("groups", there.doubt_about_groups()).flatten() {
        findings.add(Level::Unknown, "groups", why);
    }
    let topics = BTreeSet::from_iter(topics.iter().map(|one| one.topic.as_str()));
    [false, true].map(|is_share| {
        let own = listed.found.iter().filter(|(_, one)| (one.protocol_type == SHARE) == is_share);
        let names = own.map(|(_, one)| one.group_id.clone()).collect();
        let all = findings.or_unknown("groups", read(there, &names, is_share)).unwrap_or_default();
        let selected = |(name, offsets): (Str, Result<Offsets>)| {
            let mut offsets = findings.or_unknown("groups", offsets)?;
            offsets.retain(|(topic, _), _| topics.contains(&**topic));
            (!offsets.is_empty()).then_some((name, offsets))
        };
        all.into_iter().filter_map(selected).collect()
    })
}

/// Waits until the deadline for the offsets to be copied. Returns how many groups are equal.
pub fn compare(run: &mut Run, topics: &[TopicStatus], groups: Groups) -> u64 {
    let copies = topics.iter().filter(|one| one.phase.is_copy());
    let (copies, mut equal) = (BTreeSet::from_iter(copies.map(|one| one.topic.as_str())), 0);
    for (is_share, mut left) in [false, true].into_iter().zip(groups) {
        while !left.is_empty() {
            let (names, is_last) = (left.keys().cloned().collect(), Instant::now() >= run.deadline);
            let both = read(&mut run.pair.here, &names, is_share)
                .and_then(|ours| Ok([ours, read(&mut run.pair.there, &names, is_share)?]));
            let Some([mut ours, mut theirs]) = run.findings.or_unknown("groups", both) else {
                break;
            };
            left.retain(|name, before| {
                let verdict = match (take(&mut ours, name), take(&mut theirs, name)) {
                    (Ok(here), Ok(now)) => judge(before, &now, &here, &copies),
                    (Err(error), _) | (_, Err(error)) => Some((Level::Unknown, story(&error))),
                };
                match verdict {
                    None => equal += 1,
                    Some((level, _)) if level > Level::Note && !is_last => return true,
                    Some((level, why)) => {
                        run.findings.about(level, "groups", ("group", name), &why)
                    }
                }
                false
            });
            if !left.is_empty() {
                sleep(5 * POLL_INTERVAL);
            }
        }
    }
    equal
}

fn take(all: &mut BTreeMap<Str, Result<Offsets>>, name: &Str) -> Result<Offsets> {
    match all.remove(name).context("the response omits it")? {
        Err(error) if error_code(&error) == Some(ErrorCode::GROUP_ID_NOT_FOUND) => {
            Ok(Offsets::new())
        }
        offsets => offsets,
    }
}

/// The worst finding of a group. A running one is equal if it is between the source's two offsets.
fn judge(
    before: &Offsets,
    now: &Offsets,
    here: &Offsets,
    copies: &BTreeSet<&str>,
) -> Option<(Level, String)> {
    let findings = before.iter().filter_map(|(place @ (topic, index), first)| {
        let (first, last) = (first.offset, now.get(place)?.offset);
        let Some(own) = here.get(place).map(|one| one.offset) else {
            let why = format!("no offset in {topic}-{index} here, but {last} on the source");
            return Some((Level::Problem, why));
        };
        let both = format!("at offset {own} of {topic}-{index} here, but {last} on the source");
        if own < first.min(last) {
            Some((Level::Problem, both))
        } else if own <= first.max(last) {
            None
        } else if copies.contains(&**topic) {
            Some((Level::Unknown, both + "; that is right only if the group has moved here"))
        } else {
            Some((Level::Note, "ahead here after the cut-over, so not comparable".into()))
        }
    });
    findings.max()
}
