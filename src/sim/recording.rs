//! `sordini sim replay FILE` of what `sordini serve --record FILE` wrote: the same shard, the same
//! events, and turn by turn the same wishes, by their hash.

use super::{ReplayArgs, Verdict};
use crate::build;
use crate::output::print;
use anyhow::{Context, Result, ensure};
use sordini_core::api::row;
use sordini_core::seam::{ConnId, Event, Fact, Job, Machine, NetOp, Outbox};
use sordini_core::trace::recording::{Next, Reader, Turn, hash};
use sordini_sim::explain::page;
use sordini_sim::failure::Failure;
use sordini_sim::watchdog;
use sordini_sim::world::trace::{LogNames, net_operation, operation};
use sordini_sim::world::{Actor, Kind, Line};
use std::collections::VecDeque;
use std::fmt::Write;
use std::path::Path;
use std::time::Instant;

/// Whether the file is a recording.
pub fn is_one(file: &Path) -> bool {
    let mut front = [0; 16];
    let read =
        std::fs::File::open(file).and_then(|mut file| std::io::Read::read(&mut file, &mut front));
    read.is_ok_and(|len| Reader::knows(&front[..len]))
}

/// Lives it again.
pub fn run(args: &ReplayArgs) -> Result<Verdict> {
    let begun = Instant::now();
    for (given, option) in [
        (args.seed.is_some(), "--seed"),
        (args.image.is_some(), "--image"),
        (args.scenario, "--scenario"),
        (args.hashes, "--hashes"),
        (args.marks, "--marks"),
    ] {
        let file = args.file.display();
        ensure!(
            !given,
            "{option} does not apply to the recording {file}; use --until, --log or --html"
        );
    }
    let named = || args.file.display().to_string();
    let bytes = std::fs::read(&args.file).with_context(named)?;
    let (program, here) = (Reader::program(&bytes).with_context(named)?, build::name()?);
    ensure!(
        program == here || args.any_program,
        "{} was recorded by sordini {program}, but this is {here}; replay it with that build, or \
         add --any-program to try this one",
        named()
    );
    let (birth, mut reader) = Reader::begin(&bytes).with_context(named)?;
    let mut shard = birth.shard().with_context(named)?;
    let mut out = Outbox::default();
    let (mut turns, mut events) = (0_u64, 0);
    let mut last_ms = 0;
    let mut story = Story::default();
    let mut names = LogNames::default();
    let mut failure = None;
    let watched = watchdog::watch(&named(), None);
    let why = loop {
        let turn = match reader.next_turn().with_context(named)? {
            Next::Turn(turn) => turn,
            Next::End(why) => break why,
        };
        let at = turn.now.mono.0;
        if args.until.is_some_and(|until| u128::from(at) > until.as_nanos()) {
            break "--until was reached".to_owned();
        }
        last_ms = at / 1_000_000;
        watchdog::beat(at);
        shard.foretell(turn.outcomes.clone());
        for event in &turn.events {
            shard.step(turn.now, event.clone(), &mut out);
        }
        shard.flush(turn.now, &mut out);
        names.learn(&out.facts);
        if args.log {
            print(&told(&turn, &out, &names))?;
        }
        if args.html.is_some() {
            story.add(&turn, &out, &names);
        }
        let came = hash(&out);
        if came != turn.hash {
            let what = format!(
                "turn {turns} at {last_ms} ms: expected effects with hash {:08x}, got {came:08x}",
                turn.hash
            );
            super::failed(format_args!("{what}\n{}", told(&turn, &out, &names).trim_end()))?;
            failure = Some(Failure { at, ..Failure::new("replay", what) });
            break "the replay diverged".to_owned();
        }
        events += turn.events.len();
        turns += 1;
        out = Outbox::default();
    };
    drop(watched);
    if let Some(file) = &args.html {
        let title = format!("{}, recorded by sordini {}", args.file.display(), birth.program);
        let given = birth.given.iter().map(|(key, value)| format!("{key}={value}\n"));
        let about = given.collect::<String>();
        // The page shows the configuration and traffic of a real broker.
        crate::private::restrict_umask();
        super::write_page(file, &page(&title, &about, story.lines(), failure.as_ref()))?;
        if story.left_out > 0 {
            eprintln!(
                "the page shows the last {LINES_MAX} lines and omits {} earlier ones; use --until \
                 to see an earlier time",
                story.left_out
            );
        }
    }
    if failure.is_some() {
        return Ok(Verdict::Failed);
    }
    print(&format!(
        "{turns} turns, {events} events, {last_ms} ms, {} bytes: the replay matches the \
         recording\nend of recording: {why}; replayed in {:.1} s\n",
        bytes.len(),
        begun.elapsed().as_secs_f64()
    ))?;
    Ok(Verdict::Held)
}

/// As many lines as a browser can show.
const LINES_MAX: usize = 100_000;

/// What happened to the broker, as the simulator tells a run: one node, and a client for each
/// connection.
#[derive(Default)]
struct Story {
    lines: VecDeque<Line>,
    /// Lines before those.
    left_out: usize,
}

impl Story {
    /// Adds a turn.
    fn add(&mut self, turn: &Turn, out: &Outbox, names: &LogNames) {
        let node = Actor::Node(0);
        let at = turn.now.mono.0;
        let client = |conn: ConnId| Actor::Client(u32::try_from(conn.0).unwrap_or(u32::MAX));
        let mut add = |kind, actor, text| {
            if self.lines.len() == LINES_MAX {
                self.lines.pop_front();
                self.left_out += 1;
            }
            self.lines.push_back(Line { at, kind, actor, text });
        };
        for event in &turn.events {
            let (kind, actor) = match event {
                Event::Boot => (Kind::Boot, node),
                Event::Bytes { conn, .. } => (Kind::Send { to: node, arrives: at }, client(*conn)),
                Event::Disk(_) => (Kind::Disk, node),
                _ => (Kind::Take, node),
            };
            let text = match event {
                Event::Bytes { bytes, .. } => sent(bytes),
                other => names.event(other),
            };
            add(kind, actor, text);
        }
        out.disk.iter().for_each(|op| add(Kind::Submit, node, operation(op)));
        for op in &out.net {
            match op {
                NetOp::Send { conn, body } => {
                    let kind = Kind::Send { to: client(*conn), arrives: at };
                    add(kind, node, format!("responds with {} bytes", body.len()));
                }
                other => add(Kind::Note, node, net_operation(other)),
            }
        }
        for fact in &out.facts {
            let is_watermark = matches!(fact, Fact::HighWatermark { .. });
            add(if is_watermark { Kind::Watermark } else { Kind::Fact }, node, names.fact(fact));
        }
    }

    fn lines(&mut self) -> &[Line] {
        self.lines.make_contiguous()
    }
}

/// Bytes that a client sent, with the name of the request if they begin with one.
fn sent(bytes: &[u8]) -> String {
    let name = bytes.get(4..8).and_then(|head| {
        let row = row(i16::from_be_bytes([head[0], head[1]]))?;
        let version = i16::from_be_bytes([head[2], head[3]]);
        row.versions.contains(&version).then(|| format!("{} {version}, ", row.name))
    });
    format!("{}{} bytes", name.unwrap_or_default(), bytes.len())
}

/// A turn in lines: what happened, and what followed.
fn told(turn: &Turn, out: &Outbox, names: &LogNames) -> String {
    let (ms, us) = (turn.now.mono.0 / 1_000_000, turn.now.mono.0 / 1000 % 1000);
    let mut text = String::new();
    let mut line = |what: String| {
        let _ = writeln!(text, "{ms:>8}.{us:03} ms  {what}");
    };
    turn.events.iter().for_each(|event| line(names.event(event)));
    out.disk.iter().for_each(|op| line(format!("  disk: {}", operation(op))));
    out.net.iter().for_each(|op| line(format!("  net: {}", net_operation(op))));
    for job in &out.jobs {
        line(match job {
            Job::Check { log, .. } => format!("  job: validate a batch for {}", names.of(*log)),
            Job::Compact { number, .. } => format!("  job: step of compaction {number}"),
        });
    }
    out.facts.iter().for_each(|fact| line(format!("  {}", names.fact(fact))));
    text
}
