//! The report: what went wrong between an application and the broker, and after which fault.

mod bugs;
mod consumed;
mod findings;
mod owners;
mod produced;
mod quiet;
mod repeated;
mod skipped;
mod stored;
mod text;
mod unprocessed;

pub use bugs::{Bug, BugKind};

use super::State;
use super::ledger::BYTES_MAX;
use super::log::is_false;
use crate::testing::{Fault, TestBroker};
use findings::Context;
use serde::Serialize;
use sordini_btree::BTreeMap;

/// What a test broker has seen go wrong. It displays as its `text`.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Report {
    /// Whether the lists from `stored_twice` to `open_transactions` are empty.
    pub clean: bool,
    /// The mistakes of the application that the history points to.
    pub bugs: Vec<Bug>,
    /// Committed records with the key and value of an earlier one. The `reason` is `retry` or
    /// `sent_again`.
    pub stored_twice: Vec<Finding>,
    /// Records that a producer sent outside a transaction, and that the topic does not hold. The
    /// `reason` is an error's name, `no_response` or `acknowledged`.
    pub never_stored: Vec<Finding>,
    /// Records that a group was sent again. The `reason` is `processed` if it had tried to commit
    /// them, and else `refetched`. Those that it also wrote two outputs for are listed once more,
    /// with `output_twice`.
    pub delivered_twice: Vec<Finding>,
    /// Records below a group's committed offset that it was never sent.
    pub committed_undelivered: Vec<Finding>,
    /// Records of aborted transactions that `read_uncommitted` consumers were sent.
    pub aborted_delivered: Vec<Finding>,
    /// Commits that got an error, whose name is the `reason`.
    pub rejected_commits: Vec<Finding>,
    /// Transactions that have neither committed nor aborted, by partition: their records, or
    /// with a `group` its offset. The `reason` is `unconfirmed` if the partition was not read.
    pub open_transactions: Vec<Finding>,
    /// The faults that hit a request.
    pub faults: Vec<ReportedFault>,
    /// The faults that hit none.
    pub unfired_faults: Vec<ReportedFault>,
    /// Why findings may be missing: a bound was reached, or a partition could not be read.
    pub incomplete: Vec<String>,
    /// Observations that are usually harmless.
    pub notes: Vec<String>,
    /// The report covers the request log after this line: 0, or the start of the current run on
    /// a broker that an exploration's runs share.
    pub after_line: u64,
    /// All this, shortened, for people.
    pub text: String,
}

/// Records or offsets of one partition that had the same trouble.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Finding {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// Ranges of offsets, as the first and the last of each.
    pub offsets: Vec<[i64; 2]>,
    /// The number of records, or of rejected commits.
    pub count: u64,
    /// Whether ranges beyond the first 100 are left out.
    #[serde(skip_serializing_if = "is_false")]
    pub truncated: bool,
    /// The client ID; `None` for the test broker's own actions.
    pub client: Option<String>,
    /// The consumer group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// The transactional ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transactional_id: Option<String>,
    /// A distinction within the kind of finding; see [`Report`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<&'static str>,
    /// For records stored twice, the partition of the first copies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_partition: Option<i32>,
    /// Their offsets.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub first_offsets: Vec<[i64; 2]>,
    /// The line of the request log at which it first showed.
    pub line: Option<u64>,
    /// The fault, action or restart nearest before it, which need not be its cause.
    pub after: Option<Cause>,
    /// The finding as a sentence.
    pub text: String,
}

/// A fault's hit, an action or a restart.
#[derive(Clone, Debug, Serialize)]
pub struct Cause {
    /// Its line of the request log.
    pub line: u64,
    /// Milliseconds since the broker started.
    pub ms: u64,
    /// The number of the fault, if it is one.
    pub fault: Option<u64>,
    /// It in words.
    pub text: String,
}

/// A fault that is or was installed.
#[derive(Clone, Debug, Serialize)]
pub struct ReportedFault {
    /// Its number.
    pub number: u64,
    /// Its definition.
    pub fault: Fault,
    /// How many requests it hit.
    pub hits: u64,
}

impl Report {
    /// Whether there is no finding.
    pub fn is_clean(&self) -> bool {
        self.clean
    }

    /// The findings of each kind, with a heading.
    fn sections(&self) -> [(&'static str, &[Finding]); 7] {
        [
            ("Stored twice", &self.stored_twice),
            ("Sent but not stored", &self.never_stored),
            ("Delivered twice", &self.delivered_twice),
            ("Committed but never delivered", &self.committed_undelivered),
            ("Aborted but delivered", &self.aborted_delivered),
            ("Rejected commits", &self.rejected_commits),
            ("Open transactions", &self.open_transactions),
        ]
    }
}

impl TestBroker {
    /// Compares what clients sent, received and committed with what the partitions hold.
    ///
    /// It waits up to 3 seconds for partitions without a leader, and then judges them by the
    /// responses to clients alone.
    pub fn report(&self) -> Report {
        let started = self.history().lock().ledger.now();
        let mut stored = stored::read(self);
        let since = *self.history().since();
        let mut report =
            Report { incomplete: stored.gaps(), after_line: since.line, ..Report::default() };
        let mut effects = BTreeMap::new();
        for (number, fault, hits) in self.faults().ever() {
            effects.insert(number, text::effect(&fault));
            if number <= since.fault && self.faults().fault(number).is_none() {
                continue;
            }
            let list = if hits > 0 { &mut report.faults } else { &mut report.unfired_faults };
            list.push(ReportedFault { number, fault, hits });
        }
        {
            let State { ledger, .. } = &*self.history().lock();
            report.incomplete.extend(ledger.full_at.map(|line| {
                let size = BYTES_MAX >> 20;
                format!("The history reached {size} MiB; requests from line {line} on are ignored.")
            }));
            stored.link(ledger, started);
            let (since, now_ms) = (since.tick, self.history().now_ms());
            let context = Context { ledger, stored: &stored, started, since, now_ms, effects };
            produced::analyze(&context, &mut report);
            consumed::analyze(&context, &mut report);
            bugs::analyze(&context, &mut report);
            skipped::analyze(&context, &mut report);
            quiet::analyze(&context, &mut report);
        }
        report.clean = report.sections().iter().all(|(_, findings)| findings.is_empty());
        report.text = text::render(&report);
        report
    }
}

impl std::fmt::Display for Report {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.text)
    }
}
