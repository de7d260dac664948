//! The run-time switch of generated mutants. `instrument.py` adds it to a copy of `core/mutant`.
//!
//! `SORDINI_GENERATED` has the numbers of the active mutants. With `SORDINI_REACHED`, each mutant
//! that would have changed a value or skipped a statement is appended to that file, once.

use std::io::Write;
use std::sync::OnceLock;

static IS_ACTIVE: [OnceLock<bool>; 1 << 16] = [const { OnceLock::new() }; 1 << 16];

/// Whether mutant `number` is active. The caller would behave differently if it were.
#[inline(never)]
pub fn hit(number: usize) -> bool {
    *IS_ACTIVE[number].get_or_init(|| {
        if let Some(path) = std::env::var_os("SORDINI_REACHED") {
            let file = std::fs::File::options().create(true).append(true).open(path);
            let line = format!("{number}\n");
            file.and_then(|mut file| file.write_all(line.as_bytes())).expect("SORDINI_REACHED");
        }
        let active = std::env::var("SORDINI_GENERATED").unwrap_or_default();
        active.split(',').any(|one| one.parse() == Ok(number))
    })
}

/// `value`, or `wrong` if the mutant is active.
#[inline]
pub fn force(number: usize, value: bool, wrong: bool) -> bool {
    if value != wrong && hit(number) { wrong } else { value }
}

/// `a < b`, or `a <= b` if `or_equal`; the mutant moves the boundary.
#[inline]
pub fn less<A: PartialOrd<B> + ?Sized, B: ?Sized>(
    number: usize,
    a: &A,
    b: &B,
    or_equal: bool,
) -> bool {
    if a == b { or_equal != hit(number) } else { a < b }
}

/// The same for `>` and `>=`.
#[inline]
pub fn greater<A: PartialOrd<B> + ?Sized, B: ?Sized>(
    number: usize,
    a: &A,
    b: &B,
    or_equal: bool,
) -> bool {
    if a == b { or_equal != hit(number) } else { a > b }
}
