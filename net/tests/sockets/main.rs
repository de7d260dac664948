//! The event loop over real sockets, in one test binary.

/// Makes two tests of each function, one for each `Mode`. With `alone`, each gets a process of its
/// own.
macro_rules! in_both_modes {
    (alone $name:ident) => {
        mod $name {
            use crate::world::{Mode, alone};

            #[test]
            fn inline() {
                alone(concat!(module_path!(), "::inline"), || super::$name(Mode::Inline));
            }

            #[test]
            fn threaded() {
                alone(concat!(module_path!(), "::threaded"), || super::$name(Mode::Threaded));
            }
        }
    };
    ($($name:ident),+ $(,)?) => {$(
        mod $name {
            #[test]
            fn inline() {
                super::$name(crate::world::Mode::Inline);
            }

            #[test]
            fn threaded() {
                super::$name(crate::world::Mode::Threaded);
            }
        }
    )+};
}

// These two read /proc.
#[cfg(target_os = "linux")]
mod crowd;
#[cfg(target_os = "linux")]
mod descriptors;
mod echo;
mod event_loop;
mod files;
mod flood;
mod ports;
mod threaded;
mod tls;
mod world;
