//! What each operation does to a platter.

use super::corruption::{Corrupted, unreadable};
use super::faults::{Harm, NOBODY, Verb, classify};
use super::file::File;
use super::names::{NodeId, ROOT};
use super::{Platter, Role};
use bytes::Bytes;
use sordini_btree::BTreeSet;
use sordini_log::disk::{
    BLOCK_BYTES, Data, DirEntry, DirName, DiskError, DiskErrorKind, DiskOk, DiskResult, FileName,
    LogFile, OpKind, Query, ReadAt, is_shared,
};
use sordini_log::names::NAME_MAX;
use sordini_log::segment::locate;
use sordini_log::{LogDir, LogId, Offset, SegmentName};

impl Platter {
    /// Does `kind`; nothing of it is made durable unless `durable` (and no fault lies about it).
    pub(super) fn perform(&mut self, kind: OpKind, durable: bool) -> DiskResult {
        let (harm, sync) = match self.harm(&kind, durable) {
            Err(e) => {
                self.withhold(&kind);
                return Err(e);
            }
            Ok(harm) => harm,
        };
        self.open.before(&kind);
        match kind {
            OpKind::Create { file, len } => self.create(&file, len, sync),
            OpKind::Write { file, at, data, sync: wanted } => {
                self.write(&file, at, &data, if wanted { sync } else { Sync::Nothing })
            }
            OpKind::Sync { .. } => unreachable!("a sync has begun, and knows its file"),
            OpKind::Truncate { file, len } => self.truncate(&file, len),
            OpKind::Rename { from, to } => {
                let replaced = self.names.find(&to.path());
                if !self.names.rename(&from.path(), &to.path()) {
                    return Err(not_found("rename", &from.path()));
                }
                self.reclaim(replaced);
                Ok(DiskOk::Unit)
            }
            OpKind::Recycle { from, .. } if self.is_foreign(&from.dir()) => Ok(DiskOk::Unit),
            OpKind::Recycle { from, to } => self.recycle(&from.path(), &to.path()),
            OpKind::Link { from, to } => self.link(&from, &to, sync),
            OpKind::RenameDir { from, to } => self.rename_dir(&from, &to),
            OpKind::Unlink { file } if self.is_foreign(&file.dir()) => Ok(DiskOk::Unit),
            OpKind::Unlink { file } => self.unlink(&file.path()),
            OpKind::MakeDir { dir } => self.make_dir(&dir),
            OpKind::RemoveDir { dir } => self.remove_dir(&dir),
            OpKind::SyncDir { dir } => {
                let node = self.dir(&dir)?;
                match sync {
                    Sync::Works | Sync::Lies { .. } => self.names.sync(node),
                    Sync::Fails => return Err(sync_failed()),
                    Sync::Nothing => {}
                }
                Ok(DiskOk::Unit)
            }
            OpKind::List { dir } => self.entries(&dir).map(DiskOk::Entries),
            OpKind::Read { file, at, len } => self.read_file(
                &file,
                at,
                if let Some(Harm::Short(max)) = harm { len.min(max) } else { len },
            ),
            OpKind::Find { dir, segment, len, end, query } => {
                self.find(&dir, segment, (len, end), &query)
            }
        }
    }

    /// Writes to the file that the operation meant when it began, if it does, and syncs it, though
    /// its name may be gone.
    pub(super) fn perform_sync(
        &mut self,
        kind: OpKind,
        node: Result<NodeId, DiskError>,
        durable: bool,
    ) -> DiskResult {
        let (_, sync) = self.harm(&kind, durable)?;
        let node = node?;
        if !self.files.contains_key(&node) {
            return Ok(DiskOk::Unit); // nobody can ever read it again
        }
        if let OpKind::Write { at, data, .. } = kind {
            self.write_to(node, at, &data, sync)?;
        }
        self.settle(node, sync)
    }

    /// The node of a file that an operation begins with: one that should be there, or is made.
    pub(super) fn begun(&mut self, file: &FileName, makes: bool) -> Result<NodeId, DiskError> {
        self.file(file, if makes { Missing::Make } else { Missing::Error })
    }

    /// Counts an operation, and says which fault strikes it and what becomes of a sync in it.
    fn harm(&mut self, kind: &OpKind, durable: bool) -> Result<(Option<Harm>, Sync), DiskError> {
        self.counts.ops += 1;
        let (role, verb) = classify(kind);
        let (mut harm, mut owner) = (None, NOBODY);
        for fault in &mut self.faults {
            if let Some(struck) = fault.strikes(role, verb) {
                harm = Some(struck);
                owner = fault.owner;
                if matches!(struck, Harm::SyncLies { .. }) {
                    continue; // nobody notices until the power fails
                }
                // Recovery must not go on while a rejected or outdated checkpoint could come back.
                let is_fault = struck != Harm::Denied
                    || matches!(role, Role::CheckpointNext | Role::CheckpointPrevious);
                self.counts.faults += u64::from(is_fault);
                self.struck.extend(Some(fault.owner).filter(|owner| *owner != NOBODY));
            }
        }
        let sync = match harm {
            Some(Harm::Io) => return Err(injected(DiskErrorKind::Io, "EIO", role, verb)),
            Some(Harm::Denied) => return Err(injected(DiskErrorKind::Io, "EPERM", role, verb)),
            // A sync that fails has lost pages, whatever the kernel's word for it.
            Some(Harm::Full) if verb == Verb::Sync && durable => Sync::Fails,
            Some(Harm::Full) if verb.changes() => {
                self.counts.refused += 1;
                return Err(injected(DiskErrorKind::Full, "ENOSPC", role, verb));
            }
            Some(Harm::SyncFails) if durable => Sync::Fails,
            Some(Harm::Lies) => Sync::Nothing,
            Some(Harm::SyncLies { forgets }) if durable => Sync::Lies { owner, forgets },
            _ if durable => Sync::Works,
            _ => Sync::Nothing,
        };
        Ok((harm, sync))
    }

    fn create(&mut self, file: &FileName, len: u64, sync: Sync) -> DiskResult {
        let held =
            self.names.find(&file.path()).and_then(|n| self.files.get(&n)).map_or(0, File::len);
        self.room_for(len.saturating_sub(held))?;
        let node = self.file(file, Missing::Make)?;
        self.detach(node, 0)?;
        let file = self.files.get_mut(&node).expect("just made");
        file.truncate(0);
        file.truncate(len);
        self.used = self.used - held + len;
        self.check_link(node);
        self.settle(node, sync)
    }

    fn write(&mut self, name: &FileName, at: u64, data: &Data, sync: Sync) -> DiskResult {
        let journal = matches!(name, FileName::Journal(_));
        let blocks = matches!(data, Data::Blocks(_));
        assert_eq!(journal, blocks, "{}: journals take blocks, others slices", name.path());
        assert!(
            !journal || at.is_multiple_of(BLOCK_BYTES as u64),
            "{}: {at} is not aligned",
            name.path()
        );
        let node = self.file(name, Missing::Make)?;
        self.write_to(node, at, data, sync)?;
        self.settle(node, sync)
    }

    /// `sync` is what follows at once.
    fn write_to(
        &mut self,
        node: NodeId,
        at: u64,
        data: &Data,
        sync: Sync,
    ) -> Result<(), DiskError> {
        let len = self.files[&node].len();
        self.room_for((at + data.len()).saturating_sub(len))?;
        let overwrites = self.is_linked(node) && self.would_change(node, at, data);
        if overwrites {
            self.detach(node, len)?;
        }
        let file = self.files.get_mut(&node).expect("just found");
        self.used += (at + data.len()).saturating_sub(len) * u64::from(!data.is_empty());
        match data {
            Data::Blocks(blocks) => {
                for (n, block) in blocks.iter().enumerate() {
                    let at = at + (n * BLOCK_BYTES) as u64;
                    match sync {
                        Sync::Works => file.write_page_durably(at, &block.0),
                        _ => file.write(at, &block.0),
                    }
                }
            }
            Data::Slices(slices) => {
                let mut at = at;
                for slice in slices {
                    file.write(at, slice);
                    at += slice.len() as u64;
                }
            }
        }
        if overwrites {
            self.check_link(node);
        }
        Ok(())
    }

    /// Whether a write changes bytes that the file has. The journal is exempt: it is a ring.
    fn would_change(&self, node: NodeId, at: u64, data: &Data) -> bool {
        let Data::Slices(slices) = data else { return false };
        let old = self.files[&node].read(at, data.len());
        old.iter().zip(slices.iter().flatten()).any(|(old, new)| old != new)
    }

    fn read_file(&mut self, name: &FileName, at: u64, len: u64) -> DiskResult {
        let node = self.file(name, Missing::Error)?;
        let direct = Role::of_file(name) == Role::Journal;
        let mut met = BTreeSet::new();
        let read = self.files[&node].read_veiled(at, len, direct, &mut met);
        self.met(name, node, met);
        read.map(|bytes| DiskOk::Bytes(Bytes::from(bytes))).map_err(unreadable)
    }

    fn find(
        &mut self,
        dir: &LogDir,
        segment: SegmentName,
        (len, end): (u64, Offset),
        query: &Query,
    ) -> DiskResult {
        let name = |file| FileName::Log(dir.clone(), file);
        let log = self.file(&name(LogFile::Segment(segment)), Missing::Error)?;
        let hint = |file: LogFile| {
            let name = name(file);
            self.open.get(&name).or_else(|| self.names.find(&name.path()))
        };
        let (index, timeindex) = (hint(LogFile::Index(segment)), hint(LogFile::TimeIndex(segment)));
        let missing = File::default();
        let veiled = |node: Option<NodeId>| {
            Corrupted::new(node.and_then(|node| self.files.get(&node)).unwrap_or(&missing))
        };
        let files = [Some(log), index, timeindex].map(veiled);
        let [of_log, of_index, of_timeindex] = &files;
        let found = locate(query, (segment.base(), end), of_log, of_index, of_timeindex, len);
        let [in_log, in_index, in_timeindex] = files.map(|file| file.met.into_inner());
        self.met(&name(LogFile::Segment(segment)), log, in_log);
        for (node, file, met) in [
            (index, LogFile::Index(segment), in_index),
            (timeindex, LogFile::TimeIndex(segment), in_timeindex),
        ] {
            if let Some(node) = node {
                self.met(&name(file), node, met);
            }
        }
        found.map(DiskOk::Found)
    }

    fn settle(&mut self, node: NodeId, sync: Sync) -> DiskResult {
        let file = self.files.get_mut(&node).expect("looked up before");
        match sync {
            Sync::Works => file.sync(),
            Sync::Fails => {
                file.sync_fails();
                return Err(sync_failed());
            }
            Sync::Lies { owner, forgets } => file.sync_lies(owner, forgets),
            Sync::Nothing => {}
        }
        Ok(DiskOk::Unit)
    }

    fn truncate(&mut self, name: &FileName, len: u64) -> DiskResult {
        let node = match self.file(name, Missing::Error) {
            Err(e) if e.kind == DiskErrorKind::NotFound => return Ok(DiskOk::Unit),
            node => node?,
        };
        if self.files[&node].len() > len {
            self.detach(node, len)?;
            let file = self.files.get_mut(&node).expect("just found");
            self.used -= file.len() - len;
            file.truncate(len);
            self.check_link(node);
        }
        Ok(DiskOk::Unit)
    }

    fn make_dir(&mut self, dir: &DirName) -> DiskResult {
        let path = dir.path();
        check_length(&path)?;
        if let DirName::Log(log) = dir
            && self.is_foreign(dir)
            && self.names.entries(ROOT).any(|(name, _)| name == path)
        {
            let mut targets = (1..).map(|attempt| log.displaced_name(attempt));
            let target = targets.find(|name| self.names.find(name).is_none()).expect("endless");
            self.names.rename(&path, &target);
        }
        if self.names.find(&path).is_none() {
            let node = self.new_inode()?;
            if !self.names.link(&path, node, true) {
                return Err(not_found("make directory", &path));
            }
        }
        Ok(DiskOk::Unit)
    }

    fn rename_dir(&mut self, from: &DirName, to: &DirName) -> DiskResult {
        let (source, target) = (from.path(), to.path());
        if self.is_foreign(from) || self.names.find(&source).is_none() {
            return Ok(DiskOk::Unit);
        }
        check_length(&target)?;
        if self.names.find(&target).is_some_and(|node| self.names.entries(node).next().is_some()) {
            return Err(error(DiskErrorKind::Io, format!("{target}: directory not empty")));
        }
        self.names.rename(&source, &target);
        self.check_foreign();
        Ok(DiskOk::Unit)
    }

    /// A node has only one name here, so this is a copy that a full disk does not refuse.
    fn link(&mut self, from: &FileName, to: &FileName, sync: Sync) -> DiskResult {
        let source = match self.file(from, Missing::Error) {
            Err(e) if e.kind == DiskErrorKind::NotFound => return Ok(DiskOk::Unit),
            source => source?,
        };
        if self.names.find(&to.path()).is_some() {
            return Ok(DiskOk::Unit);
        }
        let node = self.file(to, Missing::Make)?;
        let mut copy = File::default();
        copy.write(0, &self.files[&source].read(0, u64::MAX));
        self.used += copy.len();
        self.files.insert(node, copy);
        self.settle(node, sync)
    }

    fn recycle(&mut self, from: &str, to: &str) -> DiskResult {
        let is_free = |node: NodeId| {
            self.files.contains_key(&node)
                && !is_shared(1 + u64::from(self.is_linked(node)))
                && !self.syncs.iter().any(|(_, file)| file.as_ref() == Ok(&node))
        };
        if !self.names.find(from).is_some_and(is_free) {
            return self.unlink(from);
        }
        let replaced = self.names.find(to);
        self.names.rename(from, to);
        self.reclaim(replaced);
        Ok(DiskOk::Unit)
    }

    fn unlink(&mut self, path: &str) -> DiskResult {
        let node = self.names.find(path);
        if node.is_some_and(|node| self.names.is_dir(node)) {
            return Err(error(DiskErrorKind::Io, format!("cannot remove {path}: is a directory")));
        }
        self.names.unlink(path);
        self.reclaim(node);
        Ok(DiskOk::Unit)
    }

    /// A file has lost its name.
    fn reclaim(&mut self, node: Option<NodeId>) {
        let Some(node) = node else { return };
        match self.files.get(&node) {
            Some(file) if self.file_system.reclaims && !self.is_linked(node) => {
                self.used -= file.len();
            }
            Some(_) => {}
            None => self.check_foreign(),
        }
    }

    fn remove_dir(&mut self, dir: &DirName) -> DiskResult {
        let path = dir.path();
        check_length(&path)?;
        let Ok(entries) = self.entries(dir) else { return Ok(DiskOk::Unit) };
        let mut foreign = Vec::new();
        for entry in entries {
            let inside = format!("{path}/{}", entry.name);
            if entry.is_log_file() {
                self.unlink(&inside)?;
            } else {
                foreign.push(DirEntry { name: inside, ..entry });
            }
        }
        if !foreign.is_empty() {
            return Ok(DiskOk::Entries(foreign));
        }
        self.names.unlink(&path);
        self.check_foreign();
        Ok(DiskOk::Unit)
    }

    fn entries(&self, dir: &DirName) -> Result<Vec<DirEntry>, DiskError> {
        let node = self.dir(dir)?;
        let entry = |(name, node): (&str, NodeId)| DirEntry {
            name: name.to_string(),
            is_dir: self.names.is_dir(node),
            len: self.files.get(&node).map_or(0, File::len),
        };
        Ok(self.names.entries(node).map(entry).collect())
    }

    fn dir(&self, dir: &DirName) -> Result<NodeId, DiskError> {
        let path = dir.path();
        let node = self.names.find(&path).filter(|node| self.names.is_dir(*node));
        node.ok_or_else(|| not_found("open directory", &path))
    }

    /// The file, verified to lie in its log's directory.
    fn file(&mut self, name: &FileName, missing: Missing) -> Result<NodeId, DiskError> {
        if let Some(node) = self.open.get(name) {
            return Ok(node);
        }
        let found = match self.look_up(name, missing) {
            Err(e) if e.kind == DiskErrorKind::NotFound && missing == Missing::Make => {
                self.dir(&name.dir())?;
                let node = self.new_inode()?;
                self.files.insert(node, File::default());
                assert!(
                    self.names.link(&name.path(), node, false),
                    "its directory was found above"
                );
                node
            }
            found => found?,
        };
        self.open.insert(name, found);
        Ok(found)
    }

    /// The same without making it. Whoever owns its directory is looked at first.
    fn look_up(&mut self, name: &FileName, missing: Missing) -> Result<NodeId, DiskError> {
        let path = name.path();
        self.dir(&name.dir())?;
        let found = self.names.find(&path);
        if let FileName::Log(dir, file) = name
            && *file != LogFile::Metadata
        {
            match self.owner(&name.dir()) {
                Some(log) if log == dir.log => {}
                None if missing == Missing::Make => {}
                owner => {
                    self.met_owner(dir);
                    let detail =
                        format!("{path} was asked for {}, but belongs to {owner:?}", dir.log);
                    return Err(error(DiskErrorKind::Stale, detail));
                }
            }
        }
        if let (FileName::Log(dir, LogFile::Metadata), Missing::Make) = (name, missing)
            && self.is_foreign(&name.dir())
            && !self.names.entries(ROOT).any(|(entry, _)| entry == &*dir.name)
        {
            let detail = format!("cannot create {}: another spelling of it exists", dir.name);
            return Err(error(DiskErrorKind::Io, detail));
        }
        found.ok_or_else(|| not_found("open", &path))
    }

    /// Somebody read the owner file of a log's directory.
    fn met_owner(&mut self, dir: &LogDir) {
        let owner = FileName::Log(dir.clone(), LogFile::Metadata);
        if let Some(node) = self.names.find(&owner.path()) {
            self.met(&owner, node, BTreeSet::from([0]));
        }
    }

    /// Whether a log's directory is another log's now.
    fn is_foreign(&self, dir: &DirName) -> bool {
        match dir {
            DirName::Log(of) => {
                self.names.find(&of.name).is_some_and(|node| !self.names.is_dir(node))
                    || self.owner(dir).is_some_and(|log| log != of.log)
            }
            _ => false,
        }
    }

    /// The log that a directory's `partition.metadata` names.
    pub(super) fn owner(&self, dir: &DirName) -> Option<LogId> {
        self.owner_of(&dir.path())
    }

    /// The same by the directory's path.
    pub(super) fn owner_of(&self, dir: &str) -> Option<LogId> {
        let node = self.names.find(&format!("{dir}/partition.metadata"))?;
        let mut text = [0; 4096];
        let len = Corrupted::new(self.files.get(&node)?).read_at(0, &mut text).ok()?;
        sordini_log::directory_owner::log_id(&text[..len])
    }

    pub(super) fn room_for(&mut self, bytes: u64) -> Result<(), DiskError> {
        if bytes == 0 || bytes <= self.free() {
            return Ok(());
        }
        self.counts.full += 1;
        Err(error(DiskErrorKind::Full, format!("no space for {bytes} bytes more")))
    }

    /// A node for a file or directory of the broker, if inodes are free.
    fn new_inode(&mut self) -> Result<NodeId, DiskError> {
        let Some(fault) = self.faults.iter().find(|fault| fault.harm == Harm::NoInodes) else {
            return Ok(self.new_node());
        };
        self.struck.extend(Some(fault.owner).filter(|owner| *owner != NOBODY));
        self.counts.full += 1;
        Err(error(DiskErrorKind::Full, "no free inodes".into()))
    }

    pub(super) fn new_node(&mut self) -> NodeId {
        self.next_node += 1;
        self.next_node
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Missing {
    Error,
    Make,
}

/// What the sync within an operation does.
#[derive(Clone, Copy)]
enum Sync {
    Works,
    Fails,
    /// It says that it works: see [`Harm::SyncLies`].
    Lies {
        owner: u32,
        forgets: bool,
    },
    Nothing,
}

fn error(kind: DiskErrorKind, detail: String) -> DiskError {
    DiskError { kind, detail }
}

pub(super) fn injected(kind: DiskErrorKind, name: &str, role: Role, verb: Verb) -> DiskError {
    error(kind, format!("injected {name}: {verb:?} {role:?}"))
}

fn check_length(name: &str) -> Result<(), DiskError> {
    match name.len() {
        ..=NAME_MAX => Ok(()),
        _ => Err(error(DiskErrorKind::Io, format!("{name}: file name too long"))),
    }
}

fn sync_failed() -> DiskError {
    error(DiskErrorKind::Io, "injected EIO: the sync failed and dirty pages count as clean".into())
}

fn not_found(what: &str, path: &str) -> DiskError {
    error(DiskErrorKind::NotFound, format!("cannot {what} {path}: no such file or directory"))
}
