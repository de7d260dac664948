//! The calls that differ between Linux and other systems. `--cfg sordini_portable` selects the
//! portable variants on Linux too.

/// Lowers the priority of the calling thread, if the system allows it.
#[cfg(all(target_os = "linux", not(sordini_portable)))]
pub(crate) fn lower_thread_priority(niceness: i32) {
    let _ = rustix::process::nice(niceness);
}

/// Does nothing: outside Linux, `nice` would lower the whole process, event loop included.
#[cfg(not(all(target_os = "linux", not(sordini_portable))))]
pub(crate) fn lower_thread_priority(_niceness: i32) {}
