//! `sordini sim check-determinism`: each seed in two processes, hash by hash.
//!
//! Two processes, because within one a second run shares addresses and statics with the first. Where hashes part, the first
//! event that differs is printed as both saw it.

use super::{DeterminismArgs, SWARM, Verdict, planted, quoted, repeat, scenario};
use crate::output::print_or_stop as print;
use anyhow::{Context, Result, ensure};
use std::io::{BufRead, BufReader, Lines};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};

/// Runs the command.
pub fn run(args: &DeterminismArgs) -> Result<Verdict> {
    if args.file != Path::new(SWARM) {
        scenario(&args.file)?;
    }
    let (mut events, mut next) = (0, args.seeds.from);
    while next < args.seeds.to {
        let last = args.seeds.to.min(next + args.jobs as u64);
        let compared: Vec<Result<Compared>> = std::thread::scope(|scope| {
            let work = |seed| scope.spawn(move || compare(&args.file, seed, false));
            let threads: Vec<_> = (next..last).map(work).collect();
            threads.into_iter().map(|t| t.join().expect("comparing does not panic")).collect()
        });
        for (seed, compared) in (next..).zip(compared) {
            match compared? {
                Compared::Same(count) => events += count,
                Compared::Hung(what) => {
                    let again = repeat(&args.file, seed, None);
                    return super::failed(format_args!("{what}\n  reproduce: {again}"));
                }
                Compared::Different(n, _) => {
                    let (file, after) = (quoted(&args.file), seed + 1);
                    let again = format!("sim check-determinism {file} --seeds {seed}..{after}");
                    let verdict = super::failed(format_args!(
                        "seed {seed}: event {n} differs\n  reproduce: {}sordini {again}",
                        planted()
                    ))?;
                    show(&args.file, seed)?;
                    return Ok(verdict);
                }
            }
        }
        next = last;
    }
    let seeds = args.seeds.to - args.seeds.from;
    print(&format!("{seeds} seeds, {events} events: identical in two processes\n"))?;
    Ok(Verdict::Held)
}

enum Compared {
    Same(u64),
    /// What a process said whose run did not end.
    Hung(String),
    /// The first event that differs, as both saw it.
    Different(u64, [Option<String>; 2]),
}

/// Compares the hashes of two processes; the number of the first event that differs, if one does.
fn compare(file: &Path, seed: u64, log: bool) -> Result<Compared> {
    let mut twins =
        [ReplayProcess::begin(file, seed, log)?, ReplayProcess::begin(file, seed, log)?];
    for n in 0.. {
        let [one, two] = twins.each_mut().map(ReplayProcess::line);
        let (one, two) = (one?, two?);
        if let Some(what) = one.iter().chain(&two).find_map(|line| line.strip_prefix("FAILED ")) {
            return Ok(Compared::Hung(what.to_owned()));
        }
        match (one, two) {
            (None, None) => {
                twins.iter_mut().try_for_each(ReplayProcess::end)?;
                // The last line is how the run ended.
                return Ok(Compared::Same(n - 1));
            }
            (one, two) if one == two => {}
            (one, two) => return Ok(Compared::Different(n, [one, two])),
        }
    }
    unreachable!("runs end")
}

/// Prints what both processes saw at the first event that differs, with their stories. They are two others: what is not
/// repeatable parts somewhere else the next time.
fn show(file: &Path, seed: u64) -> Result<()> {
    let lines = match compare(file, seed, true)? {
        Compared::Different(n, lines) => {
            print(&format!("rerun with logging: event {n} differs\n"))?;
            lines
        }
        Compared::Hung(what) => return Ok(print(&format!("rerun: {what}\n"))?),
        Compared::Same(_) => {
            return Ok(print("rerun with logging: no difference\n")?);
        }
    };
    for (twin, line) in ["one", "other"].into_iter().zip(lines) {
        let line = line.unwrap_or_else(|| "end of log".into());
        print(&format!("{twin}: {}\n", line.replace('\t', "\n    ")))?;
    }
    Ok(())
}

/// A process of our own that prints a hash for each event.
struct ReplayProcess {
    process: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl ReplayProcess {
    fn begin(file: &Path, seed: u64, log: bool) -> Result<ReplayProcess> {
        let program = std::env::current_exe().context("cannot locate the sordini executable")?;
        let mut command = Command::new(program);
        command.args(["sim", "replay", "--hashes", "--seed", &seed.to_string()]).arg(file);
        if log {
            command.arg("--log");
        }
        let mut process =
            command.stdout(Stdio::piped()).spawn().context("cannot start a second process")?;
        let lines = BufReader::new(process.stdout.take().expect("piped")).lines();
        Ok(ReplayProcess { process, lines })
    }

    fn line(&mut self) -> Result<Option<String>> {
        Ok(self.lines.next().transpose()?)
    }

    /// It has nothing more to say. One that could not run says nothing at all, and so does its twin.
    fn end(&mut self) -> Result<()> {
        let status = self.process.wait().context("cannot wait for a second process")?;
        ensure!(status.success(), "the second process failed: {status}");
        Ok(())
    }
}

impl Drop for ReplayProcess {
    fn drop(&mut self) {
        // It may still be running when the other one parted from it.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
