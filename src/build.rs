//! Which build of the program this is, for what only the same build can go on from.

use anyhow::{Context, Result};
use std::hash::{DefaultHasher, Hasher};

/// A hash of this program's file: another build has another one.
pub fn hash() -> Result<String> {
    let program = std::env::current_exe().and_then(std::fs::read);
    let mut hasher = DefaultHasher::new();
    hasher.write(&program.context("cannot read the sordini executable")?);
    Ok(format!("{:016x}", hasher.finish()))
}

/// Version and build, for people.
pub fn name() -> Result<String> {
    Ok(format!("{} build {}", env!("CARGO_PKG_VERSION"), hash()?))
}
