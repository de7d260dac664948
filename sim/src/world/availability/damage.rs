//! Which damaged records a majority can neither repair nor give up.
//!
//! A damage mark outlasts a transient disk fault, so healthy nodes may have some. Only those of the
//! most up-to-date voter count: it has every committed record, so another replica's damaged record
//! is repaired from it, or damaged there too, or truncated.

use sordini_raft::consensus::{Configuration, Log, Offset, Replica, ReplicaId, Span};

/// Whether the healthy `replicas` of a log need a record at `from` or above that none can read.
pub(super) fn is_irreparable(replicas: &[&Replica], from: Offset) -> bool {
    let voters = replicas.iter().filter(|replica| is_voter(replica));
    let Some(best) = voters.max_by_key(|replica| (replica.hard().log_epoch, replica.log().end()))
    else {
        return false;
    };
    let logs: Vec<_> = replicas.iter().map(|replica| (replica.me(), replica.log())).collect();
    let spans = best.log().faulty().iter().map(|span| Span { from: span.from.max(from), ..*span });
    spans.filter_map(|span| unreadable_rest(&logs, span)).any(|rest| {
        rest.from < best.high_watermark()
            || may_be_committed(&logs, &best.hard().configuration, rest)
    })
}

pub(super) fn is_voter(replica: &Replica) -> bool {
    replica.hard().configuration.is_voter(replica.me())
}

/// `span` from its first record that no log can supply, and that none has deleted.
fn unreadable_rest(logs: &[(ReplicaId, &Log)], mut span: Span) -> Option<Span> {
    while span.from < span.to {
        let reach = |log: &Log| match span.from < log.start() {
            true => log.start(),
            false => log.agrees(span).min(log.readable(span.from).to),
        };
        match logs.iter().map(|(_, log)| reach(log)).max() {
            Some(to) if to > span.from => span.from = to,
            _ => return Some(span),
        }
    }
    None
}

/// Whether a majority may hold the first record of `span`. A voter that is not among `logs` may.
fn may_be_committed(logs: &[(ReplicaId, &Log)], voters: &Configuration, span: Span) -> bool {
    let lacks = |voter| logs.iter().any(|(id, log)| *id == voter && log.agrees(span) <= span.from);
    voters.may_have_been_quorum(|voter| !lacks(voter))
}

#[cfg(test)]
mod tests {
    use super::*;
    use sordini_raft::{EpochHistory, NodeId};

    const SPAN: Span = Span { epoch: 1, from: 2, to: 8 };

    fn id(node: i32) -> ReplicaId {
        ReplicaId { node: NodeId(node), ..ReplicaId::default() }
    }

    /// A log that one epoch wrote, with one damaged range.
    fn log(epoch: u32, (start, end): (Offset, Offset), (from, to): (Offset, Offset)) -> Log {
        let mut history = EpochHistory::default();
        history.begin(epoch, 0);
        let mut log = Log::recovered(start, end, history);
        log.lose(Span { epoch, from, to });
        log
    }

    #[test]
    fn replicas_supply_a_span_together() {
        let rest = |a: Log, b: Log| {
            unreadable_rest(&[(id(1), &a), (id(2), &b)], SPAN).map(|rest| rest.from)
        };
        let short = || log(1, (0, 5), (0, 0));
        assert_eq!(rest(short(), log(1, (0, 9), (0, 5))), None);
        assert_eq!(rest(short(), log(1, (0, 9), (0, 6))), Some(5));
        assert_eq!(rest(short(), log(2, (0, 9), (0, 0))), Some(5), "records of another epoch");
        assert_eq!(rest(log(1, (6, 9), (6, 7)), log(1, (0, 7), (2, 6))), None, "2..6 is deleted");
    }

    #[test]
    fn a_record_that_no_majority_can_hold_may_be_truncated() {
        let (damaged, short) = (log(1, (0, 8), (2, 8)), log(1, (0, 2), (0, 0)));
        let logs = [(id(0), &damaged), (id(1), &short), (id(2), &short)];
        let is_kept = |healthy: usize, voters: i32| {
            let voters = (0..voters).map(id).collect();
            may_be_committed(
                &logs[..healthy],
                &Configuration { voters, ..Default::default() },
                SPAN,
            )
        };
        assert!(is_kept(2, 3) && is_kept(3, 5));
        assert!(!is_kept(2, 2) && !is_kept(3, 3) && !is_kept(3, 4));
    }
}
