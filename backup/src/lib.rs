//! Backup, restore and import from Kafka.
//!
//! Nothing here uses a file, clock, socket or thread directly. The caller supplies them as a
//! [`Host`], so the simulator runs the same code as the program, with power losses and damage.
//!
//! | module | what |
//! |---|---|
//! | [`single`] | backs up a running broker through its data directory |
//! | [`cluster`] | backs up a cluster over the Kafka protocol |
//! | [`restore`] | makes a data directory of a backup, an object store, or stopped nodes |
//! | [`import`] | makes one of Kafka's log directories; has the writer that `restore` shares |
//! | [`export`] | writes the groups of stopped nodes for Kafka |
//! | [`host`], [`disk`] | what the caller supplies |
//!
//! The tools remove only directories that they have recorded as theirs, and never write to a file
//! that has a second name.

#![warn(missing_docs)]

mod blocked;
mod bucket;
pub mod cluster;
pub mod disk;
pub mod export;
pub mod host;
pub mod import;
mod owned;
mod resting;
pub mod restore;
pub mod single;
mod text;
mod workers;

pub use blocked::{Blocked, Remedy};
pub use host::Host;

/// The file that has a data directory's format.
pub const FORMAT_FILE: &str = ".sordini";
/// The file that is locked while a directory is in use.
pub const LOCK_FILE: &str = ".lock";
/// The file that keeps brokers from a directory until an import or restore has filled it.
pub const INCOMPLETE: &str = ".incomplete";
/// The file that describes the backup of a cluster.
pub const BACKUP_MANIFEST: &str = "backup.json";
/// The file whose creation asks a running broker for a checkpoint.
pub const CHECKPOINT_REQUEST: &str = ".checkpoint-wanted";
