//! The file system of the machine on which the tools run.
//!
//! A [`Platter`](crate::platter::Platter) has only the files of one data directory, by their roles.
//! The tools work on paths in several directories, with hard links and foreign files among them.
//! A power loss decides separately about each unsynced file and change of names.

use crate::chance::Chance;
use sordini_backup::disk::{Disk, File, Guard, Lock, Mode, Stat};
use sordini_btree::BTreeMap;
use sordini_log::names::NAME_MAX;
use std::cell::RefCell;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

type Inode = u64;
type Entries = BTreeMap<String, Inode>;
/// The files below a directory, by their paths from there.
pub type Contents = BTreeMap<PathBuf, Arc<Vec<u8>>>;

const ROOT: Inode = 0;

/// How a run of a tool is disturbed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mishap {
    /// One operation fails, and the tool goes on.
    Error,
    /// The process is killed.
    Kill,
    /// The machine loses power.
    PowerLoss,
}

/// A mishap that waits for a change of the disk.
#[derive(Clone, Copy, Debug)]
pub struct Trap {
    pub mishap: Mishap,
    /// Changes are counted from the first one whose path contains this.
    pub after: &'static str,
    /// So many succeed.
    pub changes: u64,
}

/// What a process sees, and what is durable.
#[derive(Default)]
struct Versions<T> {
    seen: T,
    durable: T,
}

type NameChanges = Vec<(String, Option<Inode>)>;

#[derive(Default)]
struct State {
    dirs: BTreeMap<Inode, Versions<Entries>>,
    files: BTreeMap<Inode, Versions<Arc<Vec<u8>>>>,
    links: BTreeMap<Inode, u64>,
    /// Atomic changes of a directory's names that are not durable yet.
    unsynced: Vec<(Inode, NameChanges)>,
    /// The top directories below which case is ignored.
    folding: Vec<&'static str>,
    trap: Option<Trap>,
    sprung: Option<Mishap>,
}

/// The file system.
pub struct Files {
    state: RefCell<State>,
    now_ms: i64,
}

impl State {
    /// Fails every operation once the process is gone.
    fn alive(&self) -> io::Result<()> {
        match self.sprung {
            Some(Mishap::Kill | Mishap::PowerLoss) => Err(io::Error::other("the process is gone")),
            _ => Ok(()),
        }
    }

    fn changing(&mut self, path: &Path) -> io::Result<()> {
        self.alive()?;
        let is_reached = |trap: &&mut Trap| path.to_string_lossy().contains(trap.after);
        let Some(trap) = self.trap.as_mut().filter(is_reached) else { return Ok(()) };
        trap.after = "";
        if trap.changes > 0 {
            trap.changes -= 1;
            return Ok(());
        }
        self.sprung = self.trap.take().map(|trap| trap.mishap);
        Err(io::Error::other("injected EIO"))
    }

    /// The directory of a path, its name as it is stored there, and what has that name.
    fn place(&self, path: &Path) -> io::Result<(Inode, String, Option<Inode>)> {
        self.alive()?;
        let path = path.to_str().expect("paths are UTF-8");
        let mut names = path.split('/').filter(|name| !name.is_empty()).peekable();
        let folds_case = names.peek().is_some_and(|top| self.folding.contains(top));
        let mut found = (ROOT, "", Some(ROOT));
        for name in names {
            if name.len() > NAME_MAX {
                return Err(ErrorKind::InvalidFilename.into());
            }
            let dir = found.2.ok_or(ErrorKind::NotFound)?;
            let entries = &self.dirs.get(&dir).ok_or(ErrorKind::NotADirectory)?.seen;
            let alike = || entries.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
            found = match entries.get_key_value(name).or_else(|| folds_case.then(alike)?) {
                Some((name, inode)) => (dir, name, Some(*inode)),
                None => (dir, name, None),
            };
        }
        Ok((found.0, found.1.to_owned(), found.2))
    }

    fn find(&self, path: &Path) -> io::Result<Inode> {
        Ok(self.place(path)?.2.ok_or(ErrorKind::NotFound)?)
    }

    fn change(&mut self, dir: Inode, names: Vec<(String, Option<Inode>)>) {
        let entries = &mut self.dirs.get_mut(&dir).expect("a directory").seen;
        for (name, inode) in &names {
            inode.iter().for_each(|new| *self.links.entry(*new).or_default() += 1);
            if let Some(old) = set(entries, name, *inode) {
                *self.links.entry(old).or_default() -= 1;
            }
        }
        self.unsynced.push((dir, names));
    }

    fn create(&mut self, path: &Path, is_dir: bool) -> io::Result<Inode> {
        let (dir, name, None) = self.place(path)? else {
            return Err(ErrorKind::AlreadyExists.into());
        };
        self.changing(path)?;
        let inode = (self.dirs.len() + self.files.len()) as Inode;
        match is_dir {
            true => drop(self.dirs.insert(inode, Versions::default())),
            false => drop(self.files.insert(inode, Versions::default())),
        }
        self.change(dir, vec![(name, Some(inode))]);
        Ok(inode)
    }

    /// Makes the changes durable that are `kept`. The others stay unsynced.
    fn settle(&mut self, mut kept: impl FnMut(Inode) -> bool) {
        for (dir, names) in self.unsynced.extract_if(.., |(dir, _)| kept(*dir)) {
            let entries = &mut self.dirs.get_mut(&dir).expect("a directory").durable;
            names.iter().for_each(|(name, inode)| _ = set(entries, name, *inode));
        }
    }

    fn collect(&self, dir: Inode, path: &Path, into: &mut Contents) {
        for (name, inode) in &self.dirs[&dir].seen {
            match self.files.get(inode) {
                Some(file) => _ = into.insert(path.join(name), Arc::clone(&file.seen)),
                None => self.collect(*inode, &path.join(name), into),
            }
        }
    }
}

fn set(entries: &mut Entries, name: &str, inode: Option<Inode>) -> Option<Inode> {
    match inode {
        Some(inode) => entries.insert(name.to_owned(), inode),
        None => entries.remove(name),
    }
}

/// What the simulator does between the runs of a tool. It is durable with the next [`Files::sync`].
impl Files {
    /// An empty file system that ignores case below these top directories.
    pub fn new(folding: Vec<&'static str>, now_ms: i64) -> Files {
        let dirs = BTreeMap::from([(ROOT, Versions::default())]);
        Files { state: RefCell::new(State { dirs, folding, ..State::default() }), now_ms }
    }

    /// Creates a directory and its parents.
    pub fn make_dirs(&self, dir: &Path) {
        if self.stat(dir).is_err() {
            self.make_dirs(dir.parent().expect("the root exists"));
            self.create_dir(dir).expect("a free name");
        }
    }

    /// Gives a name to a new file with these bytes.
    pub fn put(&self, path: &Path, bytes: Vec<u8>) {
        self.make_dirs(path.parent().expect("a directory"));
        let _ = self.remove_file(path);
        let state = &mut *self.state.borrow_mut();
        let inode = state.create(path, false).expect("a free name");
        let bytes = Arc::new(bytes);
        state.files.insert(inode, Versions { seen: Arc::clone(&bytes), durable: bytes });
    }

    /// `cp -al`.
    pub fn link_all(&self, from: &Path, to: &Path) {
        for file in self.contents(from).keys() {
            self.make_dirs(to.join(file).parent().expect("a directory"));
            let state = &mut *self.state.borrow_mut();
            let inode = state.find(&from.join(file)).expect("it was listed");
            let (dir, name, _) = state.place(&to.join(file)).expect("its directory was made");
            state.change(dir, vec![(name, Some(inode))]);
        }
    }

    /// The bytes of a file.
    pub fn content(&self, path: &Path) -> Arc<Vec<u8>> {
        let state = self.state.borrow();
        Arc::clone(&state.files[&state.find(path).expect("a file")].seen)
    }

    /// Everything below a directory; nothing if it is missing.
    pub fn contents(&self, dir: &Path) -> Contents {
        let (state, mut all) = (self.state.borrow(), Contents::new());
        state.find(dir).iter().for_each(|dir| state.collect(*dir, Path::new(""), &mut all));
        all
    }

    /// Makes everything durable.
    pub fn sync(&self) {
        let state = &mut *self.state.borrow_mut();
        state.settle(|_| true);
        state.files.values_mut().for_each(|file| file.durable = Arc::clone(&file.seen));
    }

    /// Sets the mishap for the next run of a tool.
    pub fn arm(&self, trap: Option<Trap>) {
        self.state.borrow_mut().trap = trap;
    }

    /// Ends the process at once.
    pub fn kill(&self) {
        self.state.borrow_mut().sprung = Some(Mishap::Kill);
    }

    /// The tool has ended. Returns the mishap that it met.
    pub fn disarm(&self) -> Option<Mishap> {
        let state = &mut *self.state.borrow_mut();
        state.trap = None;
        state.sprung.take()
    }

    /// The power fails.
    pub fn crash(&self, chance: &mut Chance) {
        let state = &mut *self.state.borrow_mut();
        let [names, bytes] = [(); 2].map(|()| *chance.pick(&[0, 1, 2, 3, 4]));
        state.settle(|_| chance.odds(names, 4));
        state.unsynced.clear();
        state.links.clear();
        for dir in state.dirs.values_mut() {
            dir.seen = dir.durable.clone();
            dir.seen.values().for_each(|inode| *state.links.entry(*inode).or_default() += 1);
        }
        for file in state.files.values_mut().filter(|f| !Arc::ptr_eq(&f.seen, &f.durable)) {
            if chance.odds(bytes, 4) {
                file.durable = Arc::clone(&file.seen);
            } else if chance.odds(1, 2) {
                // The length is new, and behind the old bytes is what the device had there.
                let filler = *chance.pick(&[0, 0xa5]);
                Arc::make_mut(&mut file.durable).resize(file.seen.len(), filler);
            }
            file.seen = Arc::clone(&file.durable);
        }
    }

    fn describe(&self, inode: Inode) -> Stat {
        let state = self.state.borrow();
        let file = state.files.get(&inode);
        Stat {
            is_dir: file.is_none(),
            is_symlink: false,
            len: file.map_or(0, |file| file.seen.len() as u64),
            modified_ms: self.now_ms,
            id: (0, inode),
            links: state.links.get(&inode).copied().unwrap_or(0),
        }
    }

    fn unlink(&self, path: &Path, is_dir: bool) -> io::Result<()> {
        let state = &mut *self.state.borrow_mut();
        let (dir, name, inode) = state.place(path)?;
        match state.dirs.get(&inode.ok_or(ErrorKind::NotFound)?) {
            Some(_) if !is_dir => return Err(ErrorKind::IsADirectory.into()),
            Some(own) if !own.seen.is_empty() => return Err(ErrorKind::DirectoryNotEmpty.into()),
            None if is_dir => return Err(ErrorKind::NotADirectory.into()),
            _ => state.changing(path)?,
        }
        state.change(dir, vec![(name, None)]);
        Ok(())
    }
}

impl Disk for Files {
    fn stat(&self, path: &Path) -> io::Result<Stat> {
        let inode = self.state.borrow().find(path)?;
        Ok(self.describe(inode))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let state = self.state.borrow();
        let dir = state.dirs.get(&state.find(dir)?).ok_or(ErrorKind::NotADirectory)?;
        Ok(dir.seen.keys().cloned().collect())
    }

    fn canonical(&self, path: &Path) -> io::Result<PathBuf> {
        self.stat(path).map(|_| path.into())
    }

    fn open(&self, path: &Path, mode: Mode) -> io::Result<Box<dyn File + '_>> {
        let state = &mut *self.state.borrow_mut();
        let inode =
            if mode == Mode::Create { state.create(path, false) } else { state.find(path) }?;
        if !state.files.contains_key(&inode) {
            return Err(ErrorKind::IsADirectory.into());
        }
        Ok(Box::new(Opened { files: self, inode, path: path.into() }))
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        self.state.borrow_mut().create(path, true).map(drop)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let state = &mut *self.state.borrow_mut();
        let ((dir, old, inode), (other, new, _)) = (state.place(from)?, state.place(to)?);
        assert_eq!(dir, other, "the tools rename only within a directory");
        let inode = inode.ok_or(ErrorKind::NotFound)?;
        state.changing(to)?;
        state.change(dir, vec![(old, None), (new, Some(inode))]);
        Ok(())
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.unlink(path, false)
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        self.unlink(path, true)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        let state = &mut *self.state.borrow_mut();
        let inode = state.find(dir)?;
        // The tools may be unable to sync the parent of their directory, and go on.
        if inode != ROOT {
            state.changing(dir)?;
        }
        state.settle(|dir| dir == inode);
        Ok(())
    }

    fn lock(&self, path: &Path, kind: Lock) -> io::Result<Guard> {
        match self.stat(path) {
            Err(_) if kind == Lock::Exclusive => drop(self.open(path, Mode::Create)?),
            found => drop(found?),
        }
        Ok(Box::new(()))
    }
}

struct Opened<'a> {
    files: &'a Files,
    inode: Inode,
    path: PathBuf,
}

impl Opened<'_> {
    fn change(&self, how: impl FnOnce(&mut Versions<Arc<Vec<u8>>>)) -> io::Result<()> {
        let state = &mut *self.files.state.borrow_mut();
        state.changing(&self.path)?;
        how(state.files.get_mut(&self.inode).expect("files are never forgotten"));
        Ok(())
    }
}

/// Copies what a file has at a position, and returns how much that is.
pub fn read_at(file: &[u8], bytes: &mut [u8], at: u64) -> usize {
    let rest = file.get(at as usize..).unwrap_or_default();
    let len = rest.len().min(bytes.len());
    bytes[..len].copy_from_slice(&rest[..len]);
    len
}

impl File for Opened<'_> {
    fn read_at(&self, bytes: &mut [u8], at: u64) -> io::Result<usize> {
        let state = self.files.state.borrow();
        state.alive().map(|()| read_at(&state.files[&self.inode].seen, bytes, at))
    }

    fn write_at(&self, bytes: &[u8], at: u64) -> io::Result<()> {
        self.change(|file| {
            let (seen, end) = (Arc::make_mut(&mut file.seen), at as usize + bytes.len());
            seen.resize(end.max(seen.len()), 0);
            seen[at as usize..end].copy_from_slice(bytes);
        })
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.change(|file| Arc::make_mut(&mut file.seen).resize(len as usize, 0))
    }

    fn sync(&self) -> io::Result<()> {
        self.change(|file| file.durable = Arc::clone(&file.seen))
    }

    fn stat(&self) -> io::Result<Stat> {
        Ok(self.files.describe(self.inode))
    }
}
