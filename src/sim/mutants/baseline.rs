//! The swarm's runs without a mutant. They tell which seeds are worth a rerun with one.

use crate::output::print_or_stop as print;
use crate::sim::SWARM;
use crate::sim::hunt::{Run, build, hunt};
use anyhow::{Context, Result};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::sync::{Arc, Mutex};

/// Locked while its seed runs, so that other threads wait for that result.
type Slot = Arc<Mutex<Option<Arc<Run>>>>;

/// Each seed runs once, when it is first needed.
#[derive(Default)]
pub struct Baseline {
    runs: Mutex<BTreeMap<u64, Slot>>,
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
                runs.insert(run.seed, Arc::new(Mutex::new(Some(Arc::new(run)))));
            }
        }
        Ok(Baseline { runs: Mutex::new(runs), file: Some(file) })
    }

    pub fn run(&self, seed: u64) -> Result<Arc<Run>> {
        let slot = Arc::clone(self.runs.lock().expect("no panic").entry(seed).or_default());
        let mut slot = slot.lock().expect("no panic");
        if let Some(known) = &*slot {
            return Ok(Arc::clone(known));
        }
        let run = hunt(None, Path::new(SWARM), seed..seed + 1)?;
        if let Some(check) = &run.check {
            print(&format!("seed {seed} fails without any mutant: {check}\n"))?;
        }
        if let Some(mut file) = self.file.as_ref() {
            let line = format!("{}\n", serde_json::to_string(&run)?);
            file.write_all(line.as_bytes()).context("cannot write the baseline")?;
        }
        Ok(Arc::clone(slot.insert(Arc::new(run))))
    }
}
