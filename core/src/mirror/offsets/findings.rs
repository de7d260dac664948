//! The groups that a mirror reports, because their offsets here may not be their true positions.

use crate::base::mirror::Note;
use crate::group::copied::Kept;
use sordini_btree::{BTreeMap, BTreeSet};
use sordini_log::Mono;
use sordini_mutant::mutant;

/// The most notes of each severity.
const NOTES_MAX: usize = 200;
const FURTHER: &str = "there are more than can be named";
const WENT_BACK: &str = "it has committed here, so its later offsets on the source are not copied. \
                         Delete the group here to have them copied, or set them with `sordini \
                         group reset`";
const BOTH: &str = "it runs here, but has later commits on the source: stop its members there";
const LATER: &str = "it keeps its own offsets, which are ahead of the source's";
const STALE: &str = "it has stopped waiting for its offsets, so it may have repeated records, or \
                     applied auto.offset.reset";

/// See the module. Each pair is of the last periodic round, and of the current one.
#[derive(Clone, Debug, Default)]
pub(in crate::mirror) struct Findings {
    notes: [BTreeSet<Note>; 2],
    /// The groups that have moved, and whether their last commit was on the source.
    moved: [BTreeMap<String, (Kept, bool)>; 2],
    /// The groups that got old offsets, and until when they are reported.
    stale: BTreeMap<String, Mono>,
}

impl Findings {
    pub fn notes(&self, now: Mono) -> Vec<Note> {
        let stale = self.stale.iter().filter(|(_, until)| now < **until);
        let stale = stale.map(|(group, _)| Note::warning("group", group, STALE));
        self.notes[0].union(&self.notes[1]).cloned().chain(stale).collect()
    }

    pub fn add(&mut self, note: Note) {
        let alike = self.notes[1].iter().filter(|known| known.severity == note.severity).count();
        let fits = alike < NOTES_MAX || self.notes[1].contains(&note);
        self.notes[1].insert(if fits {
            note
        } else {
            Note { name: String::new(), why: FURTHER.into(), ..note }
        });
    }

    /// A group gets offsets that may be old. Returns whether that is news.
    pub fn on_stale(&mut self, group: &str, now: Mono, kept_ms: u64) -> bool {
        self.stale.retain(|_, until| now < *until);
        self.stale.len() < NOTES_MAX
            && self.stale.insert(group.into(), now.after_ms(kept_ms)).is_none()
    }

    pub fn on_stored(&mut self, group: &str, result: Result<Kept, &str>) {
        // Kafka allows an empty group ID, but a note without a name is about all groups.
        if !group.is_empty() {
            self.notes.iter_mut().for_each(|notes| notes.retain(|note| note.name != group));
        }
        let kept = match result {
            Ok(kept) => kept,
            Err(why) => return self.add(Note::missing("group", group, why)),
        };
        if kept.has_later {
            self.add(Note::warning("group", group, LATER));
        }
        if kept.partitions == 0 {
            return;
        }
        let last = self.moved.iter().rev().find_map(|all| all.get(group));
        let is_there = last.is_some_and(|(last, was_there)| {
            last.partitions == kept.partitions
                && (last.sum_there != kept.sum_there
                    || *was_there && last.sum_here == kept.sum_here)
        });
        self.moved[1].insert(group.into(), (kept, is_there));
        if mutant!(Y03, kept.is_behind || is_there && kept.sum_here != kept.sum_there, false) {
            self.add(match kept.has_members {
                true => Note::warning("group", group, BOTH),
                false => Note::missing("group", group, WENT_BACK),
            });
        }
    }

    /// An incomplete round refutes nothing that is known of a group.
    pub fn end_round(&mut self, is_complete: bool) {
        if is_complete {
            self.moved[0] = std::mem::take(&mut self.moved[1]);
        } else {
            let known = std::mem::take(&mut self.notes[0]).into_iter();
            known.filter(|note| !note.name.is_empty()).for_each(|note| self.add(note));
        }
        self.notes[0] = std::mem::take(&mut self.notes[1]);
    }
}
