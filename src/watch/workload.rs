//! Runs the writers and readers, and gathers what they have found.

use super::meter::Meter;
use super::offsets::{Committer, Register};
use super::reader::{Cursor, Reader};
use super::report::{Report, Row};
use super::run::{LANES_MAX, Ledger, RESPONSE_TIMEOUT, ROUNDS, Run};
use super::transactions::{self, RECORDS, Transactor};
use super::writer::Writer;
use super::{Check, WatchArgs};
use crate::interrupt;
use crate::output::count;
use anyhow::{Error, Result, anyhow};
use sordini_client::consumer::Isolation;
use sordini_client::time::now_ms;
use sordini_client::{Cluster, Topic};
use std::thread::{self, ScopedJoinHandle, sleep};
use std::time::Duration;

const PROGRESS_EVERY: Duration = Duration::from_secs(10);
const POLL_EVERY: Duration = Duration::from_millis(20);

/// A writer with its connections and its meter.
struct Job<W> {
    writer: W,
    cluster: Cluster,
    meter: Meter,
}

/// Watches `topic`, and with transactions a second one, until the time is over or Ctrl-C comes.
pub fn run(args: &WatchArgs, topic: &Topic, second: Option<&Topic>) -> Result<Report> {
    let lanes = topic.partitions.len().min(LANES_MAX);
    let checks_offsets = args.checks(Check::Offsets);
    let connect = |_| {
        let mut cluster = args.broker.connect()?;
        cluster.set_response_timeout(RESPONSE_TIMEOUT).map(|()| cluster)
    };
    let threads = 2 * (lanes + usize::from(second.is_some())) + usize::from(checks_offsets);
    let mut clusters: Vec<Cluster> = (0..threads).map(connect).collect::<Result<_>>()?;
    let mut cluster = || clusters.pop().expect("one for each thread");
    let ledgers: Vec<Ledger> = topic.partitions.iter().map(|_| Ledger::default()).collect();
    let (transaction_ledger, offset_ledger) = (Ledger::default(), Ledger::default());
    let run = &Run::new(args.broker.timeout(), args.stall);
    let mut report = Report { begun_ms: now_ms(), ..Report::default() };

    let records = u64::from(args.rate).div_ceil(u64::from(args.partitions) * u64::from(ROUNDS));
    let (mut writers, mut readers) = (Vec::new(), Vec::new());
    for lane in 0..lanes {
        let partitions: Vec<_> = (0..).zip(&ledgers).skip(lane).step_by(lanes).collect();
        let name = match partitions.len() {
            1 => format!("partition {lane}"),
            2 => format!("partitions {lane}, {}", lane + lanes),
            _ => format!("partitions {lane}, {}, ...", lane + lanes),
        };
        let (source, meter) =
            ((topic.name.clone(), Isolation::default()), format!("reads of {name}"));
        readers.push(Reader::new(run, cluster(), source, &partitions, run.meter(meter)));
        let writer = Writer { run, topic: &topic.name, partitions, records };
        writers.push(Job {
            writer,
            cluster: cluster(),
            meter: run.meter(format!("writes to {name}")),
        });
    }
    let mut transactor = second.map(|topic| {
        let ledger = &transaction_ledger;
        let partitions: Vec<_> = topic.partitions.iter().map(|p| (p.index, ledger)).collect();
        let source = (topic.name.clone(), Isolation::ReadCommitted);
        let meter = run.meter("reads of transactions".into());
        readers.push(Reader::new(run, cluster(), source, &partitions, meter));
        let writer = Transactor { run, topic, ledger, aborted: 0 };
        Job { writer, cluster: cluster(), meter: run.meter("transactions".into()) }
    });
    let mut committer = checks_offsets.then(|| {
        let (partition, register) = ((topic.name.clone(), 0), Register::default());
        let writer = Committer { run, partition, ledger: &offset_ledger, register };
        Job { writer, cluster: cluster(), meter: run.meter("offset commits".into()) }
    });

    let records = || ledgers.iter().map(|ledger| ledger.lock().acknowledged).sum::<u64>();
    let commits = || transaction_ledger.lock().acknowledged / RECORDS;
    // The first check that has nothing to judge yet.
    let unverified = || match () {
        () if records() == 0 => Some("nothing was acknowledged, so nothing was verified"),
        () if second.is_some() && commits() == 0 => Some("no transaction was committed"),
        () if checks_offsets && offset_ledger.lock().acknowledged == 0 => {
            Some("no offset was committed")
        }
        () => None,
    };
    thread::scope(|scope| {
        let mut writing = Vec::new();
        for Job { writer, cluster, meter } in &mut writers {
            writing.push(scope.spawn(|| {
                let written = writer.write(cluster, meter);
                meter.close(run.now());
                written
            }));
        }
        if let Some(Job { writer, cluster, meter }) = &mut transactor {
            writing.push(scope.spawn(|| writer.write(cluster, meter)));
        }
        if let Some(Job { writer, cluster, meter }) = &mut committer {
            writing.push(scope.spawn(|| writer.write(cluster, meter)));
        }
        let reading = readers.iter_mut().map(|reader| scope.spawn(|| reader.read())).collect();
        wait(args, run, records, || unverified().is_some());
        run.stop();
        report.errors = join(writing);
        report.length = run.now();
        run.finish_writing();
        report.errors.extend(join(reading));
    });
    report.errors.extend(unverified().map(|why| anyhow!(why)));
    report.records = records();
    report.slowest = writers.iter().map(|job| job.meter.slowest).max().unwrap_or_default();

    for (job, reader) in writers.into_iter().zip(&readers) {
        report.add_partitions("", job.meter, reader);
    }
    if let (Some(job), Some(reader)) = (transactor, readers.last()) {
        report.transactions = Some((commits(), job.writer.aborted));
        let row = report.add_partitions("transactions, ", job.meter, reader);
        let complete: Vec<_> = reader.cursors.iter().filter_map(Cursor::complete).collect();
        let partial = transactions::partial(&complete, &transaction_ledger.lock());
        if !partial.is_empty() {
            report.violations.push(format!("transactions that are partly visible: {partial}"));
            let records = partial.iter().map(|range| range.start * RECORDS..range.end * RECORDS);
            report.rows[row].mark_records("partly visible", &records.collect());
        }
    }
    if let Some(Job { writer, meter, .. }) = committer {
        report.commits = Some(offset_ledger.lock().acknowledged);
        let mut row = Row::new(meter);
        for (at, violation) in writer.register.violations {
            let seconds = at.as_secs_f64();
            report.violations.push(format!("committed offset at {seconds:.1} s: {violation}"));
            row.marks.push((at..at, violation));
        }
        report.rows.push(row);
    }
    Ok(report)
}

/// Returns when the run should end. It first waits for something to judge, up to the timeout.
fn wait(args: &WatchArgs, run: &Run, records: impl Fn() -> u64, is_empty: impl Fn() -> bool) {
    let mut reported = Duration::ZERO;
    while !run.is_over() {
        let now = run.now();
        let is_due = args.seconds.is_some_and(|seconds| now.as_secs_f64() >= seconds);
        if (is_due || interrupt::came().is_some()) && (!is_empty() || now >= run.timeout) {
            return;
        }
        if now >= reported + PROGRESS_EVERY {
            reported = now;
            eprintln!("{} acknowledged", count(records(), "record"));
        }
        sleep(POLL_EVERY);
    }
}

fn join(threads: Vec<ScopedJoinHandle<'_, Result<()>>>) -> Vec<Error> {
    let join = |thread: ScopedJoinHandle<'_, Result<()>>| {
        thread.join().unwrap_or_else(|_| Err(anyhow!("a thread of the check has panicked")))
    };
    threads.into_iter().map(join).filter_map(Result::err).collect()
}
