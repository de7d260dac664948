//! Copies the offsets of groups back to a cluster that cannot mirror.

use super::Pair;
use crate::mirror::session::Session;
use crate::output::{story, visible};
use anyhow::Result;
use sordini_client::admin::groups::{SHARE, list_available};
use sordini_client::group_offsets::{self, Committed, Offsets};
use sordini_client::{ErrorCode, Str, TopicPartition, error_code, share_offsets};
use std::collections::{BTreeMap, BTreeSet};

/// No offset there is lowered: a group may have stayed, or have moved back after an earlier run.
/// Returns what is not done.
pub fn copy_back(pair: &mut Pair, topics: &BTreeSet<&str>) -> Result<Vec<String>> {
    let wait = pair.here.timeout;
    let listed = pair.here.retry(|cluster| list_available(cluster, wait))?;
    let (mut missing, mut active) = (listed.missing, BTreeSet::new());
    let [mut ordinary, mut shares] = [BTreeSet::new(), BTreeSet::new()];
    for (_, group) in listed.found {
        if !["", "Empty", "Dead"].contains(&&*group.group_state) {
            active.insert(group.group_id.clone());
        }
        let kind = if group.protocol_type == SHARE { &mut shares } else { &mut ordinary };
        kind.insert(group.group_id);
    }
    for (groups, is_share) in [(ordinary, false), (shares, true)] {
        for (group, ours) in read(&mut pair.here, &groups, is_share)? {
            let mut copy = |mut ours: Offsets| {
                ours.retain(|(topic, _), _| topics.contains(&**topic));
                if ours.is_empty() {
                    return Ok(());
                }
                copy_group(&mut pair.there, (&group, is_share), ours)?;
                anyhow::ensure!(
                    !active.contains(&group),
                    "it has members here; stop them, and run this command again"
                );
                Ok(())
            };
            if let Err(error) = ours.and_then(&mut copy) {
                let (group, why) = (visible(&group), story(&error));
                missing.push(format!("the group {group} may lack its last offsets: {why}"));
            }
        }
    }
    Ok(missing)
}

fn copy_group(
    there: &mut Session,
    (group, is_share): (&Str, bool),
    mut offsets: Offsets,
) -> Result<()> {
    let only = BTreeSet::from([group.clone()]);
    let theirs = match read(there, &only, is_share)?.remove(group).transpose() {
        Err(error) if error_code(&error) == Some(ErrorCode::GROUP_ID_NOT_FOUND) => None,
        theirs => theirs?,
    };
    let theirs = theirs.unwrap_or_default();
    let is_ahead = |place: &TopicPartition, ours: &Committed| {
        theirs.get(place).is_none_or(|known| known.offset < ours.offset)
    };
    if offsets
        .iter()
        .any(|(place, ours)| theirs.get(place).is_some_and(|known| known.offset > ours.offset))
    {
        let group = visible(group);
        eprintln!("sordini: warning: the group {group} keeps its later offsets on the old cluster");
    }
    offsets.retain(|place, ours| {
        theirs.get(place).is_none_or(|known| known.offset <= ours.offset && known != &*ours)
    });
    if offsets.is_empty() {
        return Ok(());
    }
    let wait = there.timeout;
    let stored =
        there.retry(|cluster| {
            if is_share {
                let starts = offsets.iter().map(|(place, start)| (place.clone(), start.offset));
                return share_offsets::set(cluster, group, &starts.collect(), wait);
            }
            let done = cluster.call_coordinators(only.clone(), wait, |link, _| {
                match group_offsets::commit_at(link, group, None, &offsets, &BTreeMap::new()) {
                    Err(error) if error_code(&error).is_none() => Err(error),
                    done => Ok(vec![(group.clone(), done)]),
                }
            })?;
            done.into_values().collect()
        });
    const ACTIVE: [ErrorCode; 2] = [ErrorCode::UNKNOWN_MEMBER_ID, ErrorCode::NON_EMPTY_GROUP];
    match stored {
        Err(error) if error_code(&error).is_some_and(|code| ACTIVE.contains(&code)) => {
            // Otherwise it has never left the old cluster.
            anyhow::ensure!(
                !offsets.iter().any(|(place, ours)| is_ahead(place, ours)),
                "it has members on the old cluster; stop them, and run this command again"
            );
            Ok(())
        }
        stored => stored,
    }
}

/// The committed offsets of groups, or the start offsets of share groups.
pub fn read(
    session: &mut Session,
    groups: &BTreeSet<Str>,
    is_share: bool,
) -> Result<BTreeMap<Str, Result<Offsets>>> {
    let wait = session.timeout;
    if !is_share {
        return session.retry(|cluster| group_offsets::committed(cluster, groups.clone(), wait));
    }
    let starts = |all: share_offsets::ShareOffsets| {
        let known = all.into_iter().filter_map(|(place, progress)| Some((place, progress.start?)));
        known.map(|(place, offset)| (place, Committed { offset, metadata: Str::EMPTY })).collect()
    };
    let all = session.retry(|cluster| share_offsets::list(cluster, groups.clone(), wait))?;
    Ok(all.into_iter().map(|(group, offsets)| (group, offsets.map(starts))).collect())
}
