//! The allocator, and when it returns freed memory to the system.
//!
//! By itself mimalloc purges every second under load, which costs page faults and splits the huge
//! pages that direct writes benefit from, and never while it is idle. A broker wants the opposite,
//! as far as its budget allows. The calls for that have no safe binding, and are the project's
//! only `unsafe` code.

#![allow(unsafe_code)]

use libmimalloc_sys::{
    mi_any_heap_contains, mi_collect, mi_option_allow_thp, mi_option_arena_purge_mult,
    mi_option_purge_delay, mi_option_set_default,
};
use mimalloc::MiMalloc;
use rustix::time::{ClockId, clock_gettime};
use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::ffi::c_long;
use std::sync::atomic::{AtomicI16, AtomicU64, Ordering};
use std::time::{Duration, Instant};
use std::{io, thread};

/// Frames of some kilobytes are freed in any order, which costs glibc's allocator long searches.
#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

/// Counts the requests to release the free pages that threads keep for themselves.
///
/// Every allocation reads this and [`IS_COMPACT`]. At this crate's optimization level, the load of
/// a common atomic type is a call into another crate, while that of an `AtomicI16` is inlined.
static RELEASES: AtomicI16 = AtomicI16::new(0);

thread_local! {
    /// The last of those that this thread has served.
    static RELEASED: Cell<i16> = const { Cell::new(0) };
}

/// Beyond this resident size, freed memory is not kept.
static BUDGET_BYTES: AtomicU64 = AtomicU64::new(u64::MAX);

/// 1 if new blocks come from the system's allocator. It is never reset.
static IS_COMPACT: AtomicI16 = AtomicI16::new(0);

/// A smaller budget cannot afford mimalloc's pages for each thread and size, of about 10 MiB.
const MIMALLOC_BUDGET_BYTES_MIN: u64 = 64 << 20;
const BUSY_PURGE_MS: c_long = 60_000;
const INTERVAL: Duration = Duration::from_secs(2);
/// A process that used less CPU in an interval is idle.
const IDLE_CPU: Duration = Duration::from_millis(100);
/// One that used less has a light load, under which it may never be idle.
const LIGHT_CPU: Duration = Duration::from_millis(500);
/// A small heap is released after so many such intervals in a row.
const LIGHT_INTERVALS: u32 = 5;
/// The least and the most time between two checks of the resident size, ms.
const CHECK_MS: (u64, u64) = (5, 100);
/// Threads release their pages when the resident size has changed by more than this.
const RELEASE_BYTES_MIN: u64 = 1 << 20;
/// Up to this resident size, even busy threads can afford that.
const SMALL_HEAP_BYTES: u64 = 128 << 20;
/// Huge pages add tens of MiB, so they need this much room within the budget.
const HUGE_PAGES_ROOM_BYTES: u64 = 128 << 20;

/// mimalloc, in which only the thread that owns a page can release it.
struct Allocator;

// SAFETY: every call is passed on unchanged, and a block goes back to the allocator that it came
// from. `mi_collect` does not call back into Rust.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if is_compact() {
            return unsafe { System.alloc(layout) };
        }
        let releases = RELEASES.load(Ordering::Relaxed);
        if releases != 0 && RELEASED.replace(releases) != releases {
            unsafe { mi_collect(true) };
        }
        unsafe { MiMalloc.alloc(layout) }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        if is_compact() {
            return unsafe { System.alloc_zeroed(layout) };
        }
        unsafe { MiMalloc.alloc_zeroed(layout) }
    }

    #[inline]
    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        if is_from_system(pointer) {
            return unsafe { System.dealloc(pointer, layout) };
        }
        unsafe { MiMalloc.dealloc(pointer, layout) }
    }

    #[inline]
    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        if is_from_system(pointer) {
            return unsafe { System.realloc(pointer, layout, size) };
        }
        unsafe { MiMalloc.realloc(pointer, layout, size) }
    }
}

#[inline]
fn is_compact() -> bool {
    IS_COMPACT.load(Ordering::Relaxed) != 0
}

#[inline]
fn is_from_system(pointer: *mut u8) -> bool {
    // SAFETY: it accepts any address.
    is_compact() && !unsafe { mi_any_heap_contains(pointer.cast()) }
}

/// Undoes what the process does first: it disables huge pages, since mimalloc's first ones would
/// stay for good, whatever the budget.
pub fn restore_huge_pages() {
    os::allow_huge_pages(os::allows_huge_pages());
}

fn set_options() {
    // SAFETY: it has no preconditions.
    unsafe {
        mi_option_set_default(mi_option_purge_delay, BUSY_PURGE_MS);
        // The default would multiply that delay by four.
        mi_option_set_default(mi_option_arena_purge_mult, 1);
        // The default, 2, purges only whole huge pages, which a fragmented heap rarely frees.
        mi_option_set_default(mi_option_allow_thp, 1);
    }
}

/// Keeps freed memory for a minute, since each run of the simulator needs what the last one freed.
/// Must be called before any other thread is started.
#[cfg(feature = "sim")]
pub fn keep_freed_memory() {
    set_options();
}

/// Keeps freed memory while the process is busy and within its budget, and releases it otherwise.
/// Must be called before any other thread is started.
pub fn release_when_idle() -> io::Result<()> {
    set_options();
    let has_huge_pages = os::allows_huge_pages();
    os::allow_huge_pages(false);
    thread::Builder::new().name("allocator".into()).spawn(move || watch(has_huge_pages)).map(drop)
}

/// Sets the memory budget of the whole process.
pub fn set_budget(bytes: u64) {
    BUDGET_BYTES.store(bytes, Ordering::Relaxed);
    if bytes < MIMALLOC_BUDGET_BYTES_MIN && system::configure() {
        IS_COMPACT.store(1, Ordering::Relaxed);
        // SAFETY: it has no preconditions.
        unsafe { mi_collect(true) };
    }
}

fn watch(has_huge_pages: bool) {
    let (mut is_busy, mut is_huge, mut released_at) = (false, false, 0);
    let (mut interval, mut light_intervals) = ((Instant::now(), cpu_time()), 0);
    loop {
        let is_over = interval.0.elapsed() >= INTERVAL;
        let used = cpu_time().saturating_sub(interval.1);
        is_busy = is_busy && !is_over || used >= IDLE_CPU;
        if is_over {
            light_intervals =
                if used < LIGHT_CPU { light_intervals % LIGHT_INTERVALS + 1 } else { 0 };
            interval = (Instant::now(), cpu_time());
        }
        let resident = os::resident_bytes().unwrap_or(0);
        let budget = BUDGET_BYTES.load(Ordering::Relaxed);
        let room = budget.saturating_sub(resident);
        // In an idle process, the kernel would fill the released ranges again to make huge pages.
        let wants_huge = has_huge_pages && is_busy && room >= HUGE_PAGES_ROOM_BYTES;
        if std::mem::replace(&mut is_huge, wants_huge) != wants_huge {
            os::allow_huge_pages(wants_huge);
        }
        let is_small = resident <= SMALL_HEAP_BYTES;
        let has_time = is_over && (!is_busy || is_small && light_intervals == LIGHT_INTERVALS);
        if room == 0 || has_time {
            // SAFETY: it has no preconditions, and is thread-safe.
            unsafe { mi_collect(true) };
            if is_compact() {
                system::trim();
            }
        }
        // It takes a pass over the event loop's pages, so it must be worth that.
        let is_due = has_time || room == 0 && is_small;
        if is_due && resident.abs_diff(released_at) > RELEASE_BYTES_MIN {
            released_at = resident;
            RELEASES.fetch_add(1, Ordering::Relaxed);
        }
        // A busy broker can grow by about 1 MiB in a millisecond.
        // Far beyond the budget, partitions or clients hold the memory, and haste would not help.
        let ms = if is_busy && resident / 2 < budget {
            (room >> 20).clamp(CHECK_MS.0, CHECK_MS.1)
        } else {
            CHECK_MS.1
        };
        thread::sleep(Duration::from_millis(ms));
    }
}

fn cpu_time() -> Duration {
    clock_gettime(ClockId::ProcessCPUTime).try_into().unwrap_or_default()
}

#[cfg(all(target_os = "linux", not(sordini_portable)))]
mod os {
    use libmimalloc_sys::{mi_option_allow_thp, mi_option_is_enabled};
    use rustix::thread::{disable_transparent_huge_pages, transparent_huge_pages_are_disabled};
    use std::sync::atomic::{AtomicBool, Ordering};

    static WERE_ALLOWED: AtomicBool = AtomicBool::new(false);

    // SAFETY: the function needs no runtime. Its priority puts it before mimalloc's constructor.
    #[used]
    #[unsafe(link_section = ".init_array.00100")]
    static START: extern "C" fn() = start;

    extern "C" fn start() {
        WERE_ALLOWED.store(transparent_huge_pages_are_disabled() == Ok(false), Ordering::Relaxed);
        allow_huge_pages(false);
    }

    /// False if the operator has turned them off, as with `MIMALLOC_ALLOW_THP=0`.
    pub fn allows_huge_pages() -> bool {
        // SAFETY: it only reads an option that mimalloc's constructor has set.
        WERE_ALLOWED.load(Ordering::Relaxed) && unsafe { mi_option_is_enabled(mi_option_allow_thp) }
    }

    pub fn allow_huge_pages(is_allowed: bool) {
        _ = disable_transparent_huge_pages(!is_allowed); // a sandbox may refuse it
    }

    pub fn resident_bytes() -> Option<u64> {
        let sizes = std::fs::read_to_string("/proc/self/statm").ok()?;
        let pages: u64 = sizes.split(' ').nth(1)?.parse().ok()?;
        Some(pages * rustix::param::page_size() as u64)
    }
}

#[cfg(not(all(target_os = "linux", not(sordini_portable))))]
mod os {
    pub fn allows_huge_pages() -> bool {
        false
    }

    pub fn allow_huge_pages(_: bool) {}

    pub fn resident_bytes() -> Option<u64> {
        None
    }
}

#[cfg(all(target_os = "linux", target_env = "gnu", not(sordini_portable)))]
mod system {
    /// Larger blocks are mapped, so they are returned as soon as they are freed.
    const HEAP_BLOCK_BYTES_MAX: i32 = 256 << 10;

    /// Returns whether the allocator is compact now.
    pub fn configure() -> bool {
        // SAFETY: both only set a number, under the allocator's lock.
        unsafe {
            libc::mallopt(libc::M_ARENA_MAX, 1) == 1
                && libc::mallopt(libc::M_MMAP_THRESHOLD, HEAP_BLOCK_BYTES_MAX) == 1
        }
    }

    pub fn trim() {
        // SAFETY: it has no preconditions, and is thread-safe.
        unsafe { libc::malloc_trim(0) };
    }
}

#[cfg(not(all(target_os = "linux", target_env = "gnu", not(sordini_portable))))]
mod system {
    /// musl's allocator is compact by design.
    pub fn configure() -> bool {
        cfg!(target_env = "musl")
    }

    pub fn trim() {}
}

#[cfg(test)]
mod tests {
    use super::*;
    use libmimalloc_sys::{mi_option_arena_purge_min_size, mi_option_get};

    #[test]
    fn ranges_smaller_than_a_huge_page_are_purged_after_a_minute() {
        set_options();
        // SAFETY: it has no preconditions.
        let get = |option| unsafe { mi_option_get(option) };
        assert_eq!(get(mi_option_purge_delay) * get(mi_option_arena_purge_mult), 60_000);
        assert_eq!((get(mi_option_allow_thp), get(mi_option_arena_purge_min_size)), (1, 0));
    }
}
