//! The swarm's runs without a mutant. They tell which seeds are worth a rerun with one.

use crate::output::print_or_stop as print;
use crate::sim::SWARM;
use crate::sim::hunt::{Run, build, hunt};
use anyhow::{Context, Result};
use std::collections::btree_map::{BTreeMap, Entry};
use std::fs::File;
use std::io::Write;
use std::path::Path;

/// Each seed runs once, when it is first needed.
#[derive(Default)]
pub struct Baseline {
    runs: BTreeMap<u64, Run>,
    /// With one line of JSON for each run.
    file: Option<File>,
}

impl Baseline {
    /// Continues with the runs of this build in a file, which is created if it is missing.
    pub fn open(path: &Path) -> Result<Baseline> {
        let context = || format!("cannot use {} as a baseline: name a new file", path.display());
        let file = File::options().create(true).append(true).open(path).with_context(context)?;
        let (mut runs, build) = (BTreeMap::new(), build()?);
        for line in std::fs::read_to_string(path).with_context(context)?.lines() {
            let run: Run = serde_json::from_str(line).with_context(context)?;
            if run.build == build {
                runs.insert(run.seed, run);
            }
        }
        Ok(Baseline { runs, file: Some(file) })
    }

    pub fn run(&mut self, seed: u64) -> Result<&Run> {
        let entry = match self.runs.entry(seed) {
            Entry::Occupied(known) => return Ok(known.into_mut()),
            Entry::Vacant(entry) => entry,
        };
        let run = hunt(None, Path::new(SWARM), seed..seed + 1)?;
        if let Some(check) = &run.check {
            print(&format!("seed {seed} fails without any mutant: {check}\n"))?;
        }
        if let Some(file) = &mut self.file {
            let line = format!("{}\n", serde_json::to_string(&run)?);
            file.write_all(line.as_bytes()).context("cannot write the baseline")?;
        }
        Ok(entry.insert(run))
    }
}
