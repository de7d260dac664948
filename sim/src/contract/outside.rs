//! The promises about what is not Sordini's: foreign files and hard links.

use super::{Bench, blocks, directories, log, ok, read, run, write};
use sordini_log::disk::{BLOCK_BYTES, DirName, DiskErrorKind, DiskOk, FileName, LogFile, OpKind};
use sordini_log::{LogDir, Offset};

/// A disk under test that other programs use too. Paths are below the data directory.
pub trait SharedBench: Bench {
    /// Creates a foreign file or directory.
    fn put_foreign(&mut self, path: &str, is_dir: bool);
    /// Gives a file a second name outside the data directory.
    fn hard_link(&mut self, path: &str);
    /// The first foreign entry that is gone, or hard link that has lost bytes.
    fn destroyed(&self) -> Option<String>;
}

/// A promise: its name and its check.
type Promise = (&'static str, fn(&mut dyn SharedBench));

const PROMISES: &[Promise] = &[
    ("hard links survive unlinking and removal", links_survive_removal),
    ("hard links survive truncation, overwriting and replacement", links_survive_changes),
    ("a file is recycled unless it has another link", only_unshared_files_are_recycled),
    ("a linked file outlives its first name", own_links_survive),
    ("foreign entries survive their directory's removal", foreign_entries_survive),
    ("what has the name of a new log is renamed", obstacles_are_renamed),
];

/// Checks these promises, each on a new bench; panics at the first that is broken.
pub fn check_shared<B: SharedBench>(mut make: impl FnMut() -> B) {
    for (name, check) in PROMISES {
        let mut disk = make();
        check(&mut disk);
        assert_eq!(disk.destroyed(), None, "{name}");
    }
}

/// A durable segment with a second name.
fn linked(disk: &mut dyn SharedBench, dir: &LogDir, base: u64, bytes: &[u8]) -> FileName {
    let file = FileName::Log(dir.clone(), LogFile::Segment(Offset(base).into()));
    ok(disk, write(file.clone(), 0, bytes, true));
    ok(disk, OpKind::SyncDir { dir: file.dir() });
    disk.hard_link(&file.path());
    file
}

fn links_survive_removal(disk: &mut dyn SharedBench) {
    let dir = log(disk, "orders-0", 7);
    // Real disks free large files in another way.
    let [file, _] = [0, 1].map(|base| linked(disk, &dir, base, &vec![7; 5 << 20]));
    ok(disk, OpKind::Unlink { file });
    let gone = DirName::Deleted(dir.clone());
    ok(disk, OpKind::RenameDir { from: DirName::Log(dir), to: gone.clone() });
    ok(disk, OpKind::RemoveDir { dir: gone });
}

fn links_survive_changes(disk: &mut dyn SharedBench) {
    let dir = log(disk, "orders-0", 7);
    let [cut, beside, inline, appended] = [0, 1, 2, 3].map(|n| linked(disk, &dir, n, b"01234"));
    ok(disk, OpKind::Truncate { file: cut.clone(), len: 2 });
    ok(disk, write(cut.clone(), 2, b"ab", true));
    ok(disk, write(beside.clone(), 1, b"ab", true));
    ok(disk, write(inline.clone(), 4, b"ab", false));
    ok(disk, OpKind::Sync { file: inline.clone() });
    ok(disk, write(appended.clone(), 4, b"4ab", true));
    directories(disk);
    let (journal, len) = (FileName::Journal(0), BLOCK_BYTES as u64);
    ok(disk, OpKind::Create { file: journal.clone(), len });
    ok(disk, blocks(0, 0, 1, 9, true));
    disk.hard_link(&journal.path());
    ok(disk, OpKind::Create { file: journal.clone(), len });
    assert_eq!(read(disk, journal, 0, 2), [0, 0]);
    disk.reopen();
    let found = [cut, beside, inline, appended].map(|file| read(disk, file, 0, 100));
    assert_eq!(found, ["01ab", "0ab34", "0123ab", "01234ab"].map(str::as_bytes));
}

fn only_unshared_files_are_recycled(disk: &mut dyn SharedBench) {
    let dir = log(disk, "orders-0", 7);
    let segment = |base| FileName::Log(dir.clone(), LogFile::Segment(Offset(base).into()));
    ok(disk, write(segment(0), 0, b"01234", true));
    linked(disk, &dir, 1, b"01234");
    // The third is missing.
    for base in 0..3 {
        ok(disk, OpKind::Recycle { from: segment(base), to: segment(base + 10) });
        ok(disk, write(segment(base + 10), 0, b"ab", true));
    }
    ok(disk, OpKind::SyncDir { dir: DirName::Log(dir.clone()) });
    disk.reopen();
    let found = [10, 11, 12].map(|base| read(disk, segment(base), 0, 100));
    assert_eq!(found, ["ab234", "ab", "ab"].map(str::as_bytes));
    for file in (0..3).map(segment) {
        let error = run(disk, OpKind::Read { file, at: 0, len: 1 }).expect_err("its name is gone");
        assert_eq!(error.kind, DiskErrorKind::NotFound);
    }
}

fn own_links_survive(disk: &mut dyn SharedBench) {
    let (dir, other) = (log(disk, "orders-0", 7), log(disk, "orders-1", 8));
    let segment = |dir: &LogDir, base| FileName::Log(dir.clone(), LogFile::Segment(base));
    let [first, missing] = [0, 1].map(|base| Offset(base).into());
    ok(disk, write(segment(&dir, first), 0, b"01234", true));
    for base in [first, first, missing] {
        ok(disk, OpKind::Link { from: segment(&dir, base), to: segment(&other, base) });
    }
    ok(disk, OpKind::SyncDir { dir: DirName::Log(other.clone()) });
    ok(disk, write(segment(&dir, first), 1, b"ab", true));
    ok(disk, OpKind::Unlink { file: segment(&dir, first) });
    disk.reopen();
    assert_eq!(read(disk, segment(&other, first), 0, 100), b"01234");
}

fn foreign_entries_survive(disk: &mut dyn SharedBench) {
    let dir = log(disk, "orders-0", 7);
    linked(disk, &dir, 0, b"x");
    let gone = DirName::Deleted(dir.clone());
    ok(disk, OpKind::RenameDir { from: DirName::Log(dir), to: gone.clone() });
    let foreign =
        [(".snapshot", true), ("0.log", false), ("00000000000000000009.log", true), ("@ea", true)];
    let path = |name| format!("{}/{name}", gone.path());
    foreign.iter().for_each(|(name, is_dir)| disk.put_foreign(&path(*name), *is_dir));
    disk.put_foreign(&path("@ea/index"), false);
    let mut names = |kind| match run(disk, kind) {
        Ok(DiskOk::Entries(entries)) => entries.into_iter().map(|e| e.name).collect::<Vec<_>>(),
        other => panic!("expected entries, got {other:?}"),
    };
    assert_eq!(names(OpKind::RemoveDir { dir: gone.clone() }), foreign.map(|(name, _)| path(name)));
    assert_eq!(names(OpKind::List { dir: gone.clone() }), foreign.map(|(name, _)| name));
}

fn obstacles_are_renamed(disk: &mut dyn SharedBench) {
    let segment = |dir: &LogDir| FileName::Log(dir.clone(), LogFile::Segment(Offset(0).into()));
    let copy = log(disk, "saved-0", 7);
    ok(disk, write(segment(&copy), 0, b"theirs", true));
    ok(disk, OpKind::SyncDir { dir: DirName::Log(copy.clone()) });
    disk.reopen();
    let new = log(disk, "saved-0", 8);
    ok(disk, write(segment(&new), 0, b"ours", true));
    let copy = LogDir { name: new.displaced_name(1).into(), ..copy };
    assert_eq!(read(disk, segment(&copy), 0, 9), b"theirs");
    assert_eq!(read(disk, segment(&new), 0, 9), b"ours");
}
