//! Recomputes the indexes of the waiting requests.

use super::{Wait, Waits};
use crate::base::RequestId;
use sordini_btree::BTreeSet;

impl Waits {
    /// The requests that wait here, or whose responses are ready.
    pub(crate) fn owed(&self) -> impl Iterator<Item = RequestId> {
        self.waits.keys().copied().chain(self.replies.iter().map(|(id, _)| *id))
    }

    pub(crate) fn invariants(&self) {
        let (mut timers, mut answers, mut stalled) = (BTreeSet::new(), 0_usize, 0_usize);
        for (id, (due, wait)) in self.waits.iter() {
            if let Some(at) = due {
                timers.insert((*at, *id));
            }
            match wait {
                Wait::Answer { .. } => answers += 1,
                Wait::Stalled(scarce) => {
                    stalled += 1;
                    assert!(self.stalled[*scarce as usize].contains(id), "{id:?} is in no queue");
                }
                Wait::Fetch(fetch) if !self.moved.contains(id) => {
                    for log in fetch.watches() {
                        let wakes = self.logs.get(&log).is_some_and(|of| of.watching.contains(id));
                        assert!(wakes, "{log} would not wake {id:?}");
                    }
                }
                _ => {}
            }
        }
        assert_eq!(self.due, timers, "the timers of requests");
        assert_eq!(self.answers, answers, "the waiting responses");
        assert_eq!(self.stalled[0].len() + self.stalled[1].len(), stalled, "the stalled requests");
    }
}
