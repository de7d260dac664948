//! Finds records that `auto.offset.reset=latest` made a group skip.
//!
//! Starting at the end skips nothing that the group answers for. But if a member goes away before
//! the first commit, its successor starts at the end again, past what has arrived meanwhile.

use super::consumed::Offsets;
use super::findings::{Context, Findings};
use super::stored::Status;
use super::unprocessed::Outputs;
use super::{BugKind, Finding, Report, text};
use crate::testing::history::ledger::Delivery;
use crate::testing::history::resets::Reset;
use sordini_btree::BTreeMap;
use std::collections::{HashMap, HashSet};

pub(super) fn analyze(context: &Context<'_>, report: &mut Report) {
    let ledger = context.ledger;
    // A group that never commits, and whose lag no test asks for, wants only new records.
    let committing = ledger.commits.iter().map(|commit| &commit.group);
    let keeps_up: HashSet<_> = committing.chain(&ledger.awaited).collect();
    let (mut positions, mut jumps) = (HashMap::new(), BTreeMap::<_, Vec<(i64, &Reset)>>::new());
    for reset in ledger.resets.all.iter().filter(|reset| reset.tick > context.since) {
        let earlier = positions.insert((&reset.group, &reset.partition), reset.offset);
        if let Some(from) = earlier.filter(|from| *from < reset.offset)
            && keeps_up.contains(&reset.group)
        {
            jumps.entry(&reset.group).or_default().push((from, reset));
        }
    }
    if jumps.is_empty() || ledger.full_at.is_some() || !context.stored.gaps().is_empty() {
        return;
    }
    let (outputs, mut findings) = (Outputs::of(context), Findings::new());
    for (group, jumps) in jumps {
        let Some(clients) = ledger.members.get(group) else { continue };
        let is_ours = |delivery: &&Delivery| clients.contains(&delivery.origin.client);
        let (mut delivered, mut processed) = (HashMap::<_, Offsets>::new(), HashSet::new());
        for delivery in ledger.deliveries.iter().filter(is_ours) {
            let partition = &delivery.partition;
            delivered.entry(partition).or_default().insert(delivery.offsets.clone());
            let records = context.stored.range(partition, delivery.offsets.clone());
            let done = records.filter(|(_, record)| outputs.has_output(record.print, delivery));
            processed.extend(done.map(|(offset, _)| (partition, offset)));
        }
        for (from, Reset { origin, tick, partition, offset, .. }) in jumps {
            // Before a reset that follows a commit, the test has deleted the group's offsets.
            let mut commits = ledger.commits.iter().take_while(|commit| commit.tick < *tick);
            if commits
                .any(|c| c.group == *group && c.partition == *partition && context.has_committed(c))
            {
                continue;
            }
            for (offset, record) in context.stored.range(partition, from..*offset) {
                // Of a group without any output, only the deliveries are known.
                let is_handled = match processed.is_empty() {
                    true => delivered.get(partition).is_some_and(|all| all.contains(offset)),
                    false => processed.contains(&(partition, offset)),
                };
                if record.status == Status::Committed && !record.is_compacted && !is_handled {
                    findings.add((origin.line, partition), Some(offset), || Finding {
                        group: Some(group.to_string()),
                        ..context.finding(partition, Some(origin), context.before(*tick))
                    });
                }
            }
        }
    }
    let findings = findings.finish(&mut report.incomplete, text::skipped);
    report.add_bugs(BugKind::ResetToLatest, findings);
}
