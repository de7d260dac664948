//! Commands and options that a build without the default features lacks.

use anyhow::{Error, anyhow};

/// The arguments of a missing command. All are accepted, so that the error names the real cause.
#[derive(clap::Args, Clone, Debug)]
#[command(disable_help_flag = true)]
pub struct AnyArgs {
    /// Ignored
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, hide = true)]
    ignored: Vec<std::ffi::OsString>,
}

/// The error for a part that is not in this build.
pub fn error(part: &str, feature: &str) -> Error {
    anyhow!(
        "this build has no {part} (Cargo feature `{feature}`); `cargo build --release` builds \
         the whole program as target/release/sordini"
    )
}

/// What the help says of such a part.
pub const HELP: &str = "Not in this build: `cargo build --release` builds the whole program.";
