//! `sordini sim replay FILE...` of what `sordini serve --record FILE` wrote: the same shard, the
//! same events, and turn by turn the same effects, by their hash.
//!
//! Each recording replays alone. Several take their turns in the order of their wall clocks.

mod story;

use super::{ReplayArgs, Verdict};
use crate::build;
use crate::output::print_or_stop as print;
use anyhow::{Context, Result, ensure};
use sordini_core::Shard;
use sordini_core::seam::source::{SourceOp, SourceRequest};
use sordini_core::seam::store::{StoreOp, StoreRequest};
use sordini_core::seam::{Fact, Job, Machine, Now, Outbox};
use sordini_core::trace::recording::{MachineSetup, Next, Reader, Turn, hash};
use sordini_sim::explain::page;
use sordini_sim::failure::Failure;
use sordini_sim::watchdog;
use sordini_sim::world::trace::{LogNames, net_operation, operation};
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::time::Instant;
use story::{LINES_MAX, Story};

const MS: u64 = 1_000_000;
/// Turns from which the start of a recording is estimated.
const CLOCK_SAMPLES: usize = 200;

/// Whether the file is a recording.
pub fn is_one(file: &Path) -> bool {
    let mut front = [0; 16];
    let read =
        std::fs::File::open(file).and_then(|mut file| std::io::Read::read(&mut file, &mut front));
    read.is_ok_and(|len| Reader::knows(&front[..len]))
}

/// One recording, and how far its replay has come.
struct Replay<'a> {
    file: &'a Path,
    /// Its place among the arguments.
    number: usize,
    bytes: usize,
    setup: MachineSetup,
    reader: Reader<'a>,
    shard: Shard,
    names: LogNames,
    /// When its process started on the common timeline, ns.
    start: u64,
    next: Next,
    turns: u64,
    events: usize,
    /// The process's own time in its last turn, ns.
    last: u64,
}

impl<'a> Replay<'a> {
    fn open(file: &'a Path, bytes: &'a [u8], number: usize) -> Result<Replay<'a>> {
        let (setup, mut reader) = Reader::begin(bytes)?;
        Ok(Replay {
            shard: setup.shard()?,
            start: wall_start(reader.clone()),
            next: reader.next_turn()?,
            file,
            number,
            bytes: bytes.len(),
            setup,
            reader,
            names: LogNames::default(),
            turns: 0,
            events: 0,
            last: 0,
        })
    }

    fn is_clustered(&self) -> bool {
        !self.setup.members.is_empty()
    }

    /// The number of its node's lane on the page.
    fn lane(&self) -> u32 {
        self.shard.node().me().0 as u32
    }

    /// When its next turn is on the common timeline; none at its end.
    fn due(&self) -> Option<u64> {
        match &self.next {
            Next::Turn(turn) => Some(self.start.saturating_add(turn.now.mono.0)),
            Next::End(_) => None,
        }
    }

    /// Takes the next turn, and returns it with its effects.
    fn step(&mut self) -> (Turn, Outbox) {
        let ended = Next::End("the replay diverged".into());
        let Next::Turn(turn) = std::mem::replace(&mut self.next, ended) else {
            unreachable!("a turn is due")
        };
        let mut out = Outbox::default();
        self.shard.foretell(turn.outcomes.clone());
        turn.events.iter().for_each(|event| self.shard.step(turn.now, event.clone(), &mut out));
        self.shard.flush(turn.now, &mut out);
        self.names.learn(&out.facts);
        if out.facts.iter().any(|fact| matches!(fact, Fact::Recovered { .. })) {
            self.names.learn_recovered(self.shard.node());
        }
        self.last = turn.now.mono.0;
        (turn, out)
    }
}

/// The wall time in ns at which a recording's monotonic clock was 0. The wall clock has only whole
/// milliseconds, so each turn gives a lower bound; one far from the first is a step of the clock.
fn wall_start(mut reader: Reader<'_>) -> u64 {
    let bound = |now: Now| (now.wall.0.max(0) as u64).saturating_mul(MS).saturating_sub(now.mono.0);
    let mut bounds = std::iter::from_fn(|| match reader.next_turn() {
        Ok(Next::Turn(turn)) => Some(bound(turn.now)),
        _ => None,
    });
    let first = bounds.next().unwrap_or(0);
    bounds.take(CLOCK_SAMPLES).filter(|bound| bound.abs_diff(first) < MS).fold(first, u64::max)
}

/// Reads a recording that this program may replay.
fn read(file: &Path, any_program: bool) -> Result<Vec<u8>> {
    let named = || file.display().to_string();
    let bytes = std::fs::read(file).with_context(named)?;
    let (program, here) = (Reader::program(&bytes).with_context(named)?, build::name()?);
    ensure!(
        program == here || any_program,
        "{} was recorded by sordini {program}, but this is {here}; replay it with that build, or \
         add --any-program to try this one",
        named()
    );
    Ok(bytes)
}

/// Replays the recordings.
pub fn run(args: &ReplayArgs) -> Result<Verdict> {
    let begun = Instant::now();
    for (given, option) in [
        (args.seed.is_some(), "--seed"),
        (args.image.is_some(), "--image"),
        (args.scenario, "--scenario"),
        (args.hashes, "--hashes"),
        (args.marks, "--marks"),
        (args.cost, "--cost"),
    ] {
        let file = args.file.display();
        ensure!(
            !given,
            "{option} does not apply to the recording {file}; use --until, --log or --html"
        );
    }
    let files: Vec<&PathBuf> = std::iter::once(&args.file).chain(&args.more).collect();
    let contents = files.iter().map(|file| read(file, args.any_program));
    let contents = contents.collect::<Result<Vec<_>>>()?;
    let mut replays = Vec::new();
    for (number, (file, bytes)) in files.iter().zip(&contents).enumerate() {
        replays
            .push(Replay::open(file, bytes, number).with_context(|| file.display().to_string())?);
    }
    let started = replays.iter().filter(|replay| replay.due().is_some());
    let origin = started.map(|replay| replay.start).min().unwrap_or(0);
    replays.iter_mut().for_each(|replay| replay.start = replay.start.saturating_sub(origin));
    let mut story = args.html.as_ref().map(|_| Story::of(&replays));
    let failure = replay_all(&mut replays, args, story.as_mut())?;
    if let Some((file, story)) = args.html.as_ref().zip(story.as_mut()) {
        write_page(file, &replays, story, failure.as_ref())?;
    }
    if failure.is_some() {
        return Ok(Verdict::Failed);
    }
    for replay @ Replay { turns, events, bytes, .. } in &replays {
        let why = match &replay.next {
            Next::Turn(_) => "--until was reached",
            Next::End(why) => why,
        };
        print(&format!(
            "{}{turns} turns, {events} events, {} ms, {bytes} bytes: the replay matches the \
             recording\nend of recording: {why}; replayed in {:.1} s\n",
            label(replay, args),
            replay.last / MS,
            begun.elapsed().as_secs_f64()
        ))?;
    }
    Ok(Verdict::Held)
}

/// What precedes a line about one of several recordings.
fn label(replay: &Replay<'_>, args: &ReplayArgs) -> String {
    if args.more.is_empty() { String::new() } else { format!("{}: ", replay.file.display()) }
}

/// Takes all turns in the order of time, up to the first that diverges.
fn replay_all(
    replays: &mut [Replay<'_>],
    args: &ReplayArgs,
    mut story: Option<&mut Story>,
) -> Result<Option<Failure>> {
    let _watched = watchdog::watch(&args.file.display().to_string(), None);
    while let Some((at, number)) = replays.iter().filter_map(|r| Some((r.due()?, r.number))).min()
        && args.until.is_none_or(|until| u128::from(at) <= until.as_nanos())
    {
        watchdog::beat(at);
        let replay = &mut replays[number];
        let (turn, out) = replay.step();
        if args.log {
            print(&told(at, &label(replay, args), &turn, &out, &replay.names))?;
        }
        story.iter_mut().for_each(|story| story.add(replay, at, &turn, &out));
        let came = hash(&out);
        if came != turn.hash {
            let what = format!(
                "{}turn {} at {} ms: expected effects with hash {:08x}, got {came:08x}",
                label(replay, args),
                replay.turns,
                at / MS,
                turn.hash
            );
            let lines = told(at, "", &turn, &out, &replay.names);
            super::failed(format_args!("{what}\n{}", lines.trim_end()))?;
            return Ok(Some(Failure { at, ..Failure::new("replay", what) }));
        }
        replay.events += turn.events.len();
        replay.turns += 1;
        replay.next =
            replay.reader.next_turn().with_context(|| replay.file.display().to_string())?;
        if let (Some(story), Next::End(why), false) =
            (&mut story, &replay.next, args.more.is_empty())
        {
            story.end_of(replay, at, why);
        }
    }
    Ok(None)
}

fn write_page(
    file: &Path,
    replays: &[Replay<'_>],
    story: &mut Story,
    failure: Option<&Failure>,
) -> Result<()> {
    let files: Vec<String> = replays.iter().map(|r| r.file.display().to_string()).collect();
    let title = format!("{}, recorded by sordini {}", files.join(", "), replays[0].setup.program);
    let mut about = String::new();
    for (replay, file) in replays.iter().zip(&files) {
        if replays.len() > 1 {
            let _ = writeln!(about, "# {file}, started at {} ms", replay.start / MS);
        }
        about.extend(replay.setup.given.iter().map(|(key, value)| format!("{key}={value}\n")));
    }
    // The page shows the configuration and traffic of a real broker.
    crate::private::restrict_umask();
    super::write_page(file, &page(&title, &about, story.lines(), failure))?;
    if story.left_out > 0 {
        eprintln!(
            "the page shows the last {LINES_MAX} lines and omits {} earlier ones; use --until to \
             see an earlier time",
            story.left_out
        );
    }
    Ok(())
}

/// A turn in lines: what happened, and what followed.
fn told(at: u64, who: &str, turn: &Turn, out: &Outbox, names: &LogNames) -> String {
    let (ms, us) = (at / 1_000_000, at / 1000 % 1000);
    let mut text = String::new();
    let mut line = |what: String| {
        let _ = writeln!(text, "{ms:>8}.{us:03} ms  {who}{what}");
    };
    turn.events.iter().for_each(|event| line(names.event(event)));
    out.disk.iter().for_each(|op| line(format!("  disk: {}", operation(op))));
    out.net.iter().for_each(|op| line(format!("  net: {}", net_operation(op))));
    out.store.iter().for_each(|op| line(format!("  store: {}", store_operation(op))));
    out.source.iter().for_each(|op| line(format!("  source: {}", source_operation(op))));
    for job in &out.jobs {
        line(match job {
            Job::Check { log, .. } => format!("  job: validate a batch for {}", names.of(*log)),
            Job::Compact { number, .. } => format!("  job: step of compaction {number}"),
        });
    }
    out.facts.iter().for_each(|fact| line(format!("  {}", names.fact(fact))));
    text
}

fn source_operation(SourceOp { id, request, .. }: &SourceOp) -> String {
    let what = match request {
        SourceRequest::Call(call) => {
            let api = sordini_core::api::row(call.key).map_or("a request", |row| row.name);
            format!("{api} to {} for the mirror {}", call.address, call.mirror)
        }
        SourceRequest::Load => "load the credentials".into(),
        _ => "store the credentials".into(),
    };
    format!("request {id}, {what}")
}

fn store_operation(StoreOp { id, request, .. }: &StoreOp) -> String {
    let what = match request {
        StoreRequest::Put { key, .. } => format!("put {key}"),
        StoreRequest::Create { key, .. } => format!("create {key}"),
        StoreRequest::Get { key, at, len } => format!("get {len} bytes at {at} of {key}"),
        StoreRequest::List { prefix, .. } => format!("list {prefix}"),
        StoreRequest::Delete { key } => format!("delete {key}"),
    };
    format!("request {id}, {what}")
}
