//! CPU time, memory, executable and open-file limit of a process.

pub use crate::os::{executable, resident, used};
pub use sordini_disk::raise_open_files_limit;
