//! The kernel's questions, put to the [`Model`].

use crate::model::{CTL, Model, Naming, ROOT};
use fuser::*;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The kernel remembers nothing: a power loss changes names and lengths behind its back.
const TTL: Duration = Duration::ZERO;
const BLOCK: usize = 4096;

pub struct Lossy(Mutex<State>);

struct State {
    model: Model,
    /// Whether writes through an open file are durable at once.
    durable_writes: BTreeMap<u64, bool>,
    next_handle: u64,
}

impl Lossy {
    pub fn new(model: Model) -> Lossy {
        Lossy(Mutex::new(State { model, durable_writes: BTreeMap::new(), next_handle: 1 }))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("a panic ends the only thread")
    }
}

impl State {
    fn attr(&self, number: u64) -> Option<FileAttr> {
        let node = self.model.nodes.get(&number)?;
        Some(FileAttr {
            ino: INodeNo(number),
            size: node.data.len() as u64,
            blocks: (node.data.len() as u64).div_ceil(512),
            atime: UNIX_EPOCH,
            mtime: SystemTime::now(),
            ctime: UNIX_EPOCH,
            crtime: UNIX_EPOCH,
            kind: kind(node.dir),
            perm: node.mode,
            nlink: if node.dir { 2 } else { 1 },
            uid: 0,
            gid: 0,
            rdev: 0,
            blksize: BLOCK as u32,
            flags: 0,
        })
    }

    fn kid(&self, dir: u64, name: &OsStr) -> Option<u64> {
        self.model.nodes.get(&dir)?.kids.get(name).copied()
    }

    fn handle(&mut self, flags: OpenFlags) -> FileHandle {
        let handle = self.next_handle;
        self.next_handle += 1;
        self.durable_writes.insert(handle, flags.0 & (libc::O_DSYNC | libc::O_SYNC) != 0);
        FileHandle(handle)
    }

    fn write_to(&mut self, number: u64, handle: u64, at: usize, data: &[u8]) -> Result<(), i32> {
        if number == CTL {
            let understood = self.model.control(&String::from_utf8_lossy(data));
            return if understood { Ok(()) } else { Err(libc::EINVAL) };
        }
        self.model.write(number, at, data)?;
        match self.durable_writes.get(&handle) {
            Some(true) => self.model.sync(number),
            _ => Ok(()),
        }
    }
}

fn kind(dir: bool) -> FileType {
    if dir { FileType::Directory } else { FileType::RegularFile }
}

fn answer(reply: ReplyEmpty, result: Result<(), i32>) {
    match result {
        Ok(()) => reply.ok(),
        Err(error) => reply.error(Errno::from_i32(error)),
    }
}

impl Filesystem for Lossy {
    fn lookup(&self, _: &Request, INodeNo(dir): INodeNo, name: &OsStr, reply: ReplyEntry) {
        let state = self.state();
        let control = dir == ROOT && name == ".ctl";
        let found = if control { Some(CTL) } else { state.kid(dir, name) };
        match found.and_then(|number| state.attr(number)) {
            Some(attr) => reply.entry(&TTL, &attr, Generation(0)),
            None => reply.error(Errno::ENOENT),
        }
    }

    fn getattr(
        &self,
        _: &Request,
        INodeNo(number): INodeNo,
        _: Option<FileHandle>,
        reply: ReplyAttr,
    ) {
        match self.state().attr(number) {
            Some(attr) => reply.attr(&TTL, &attr),
            None => reply.error(Errno::ENOENT),
        }
    }

    fn setattr(
        &self,
        _: &Request,
        INodeNo(number): INodeNo,
        SetAttr { mode, size, .. }: SetAttr,
        _: Option<FileHandle>,
        _kill_suid_gid: bool,
        reply: ReplyAttr,
    ) {
        let mut state = self.state();
        let Some(node) = state.model.nodes.get_mut(&number) else {
            return reply.error(Errno::ENOENT);
        };
        if let Some(mode) = mode {
            node.mode = mode.bits() & 0o7777;
        }
        if let Some(size) = size.filter(|_| number != CTL)
            && let Err(error) = state.model.resize(number, size as usize)
        {
            return reply.error(Errno::from_i32(error));
        }
        reply.attr(&TTL, &state.attr(number).expect("it is there"));
    }

    fn mkdir(
        &self,
        _: &Request,
        INodeNo(dir): INodeNo,
        name: &OsStr,
        mode: Mode,
        _umask: Mode,
        _: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let mut state = self.state();
        if state.kid(dir, name).is_some() {
            return reply.error(Errno::EEXIST);
        }
        match state.model.make(dir, name, mode.bits(), true) {
            Ok(number) => reply.entry(&TTL, &state.attr(number).expect("just made"), Generation(0)),
            Err(error) => reply.error(Errno::from_i32(error)),
        }
    }

    fn create(
        &self,
        _: &Request,
        INodeNo(dir): INodeNo,
        name: &OsStr,
        mode: Mode,
        _umask: Mode,
        flags: OpenFlags,
        _kill_suid_gid: bool,
        _: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        let mut state = self.state();
        match state.model.make(dir, name, mode.bits(), false) {
            Ok(number) => {
                let handle = state.handle(flags);
                let attr = state.attr(number).expect("just made");
                reply.created(&TTL, &attr, Generation(0), handle, FopenFlags::FOPEN_DIRECT_IO);
            }
            Err(error) => reply.error(Errno::from_i32(error)),
        }
    }

    fn open(
        &self,
        _: &Request,
        _: INodeNo,
        flags: OpenFlags,
        _kill_suid_gid: bool,
        reply: ReplyOpen,
    ) {
        let handle = self.state().handle(flags);
        reply.opened(handle, FopenFlags::FOPEN_DIRECT_IO);
    }

    fn release(
        &self,
        _: &Request,
        _: INodeNo,
        FileHandle(handle): FileHandle,
        _: OpenFlags,
        _: Option<LockOwner>,
        _flush: bool,
        reply: ReplyEmpty,
    ) {
        self.state().durable_writes.remove(&handle);
        reply.ok();
    }

    fn unlink(&self, _: &Request, INodeNo(dir): INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let mut state = self.state();
        match state.kid(dir, name) {
            Some(_) => {
                state.model.name(Naming::Unlink(dir, name.into()));
                reply.ok();
            }
            None => reply.error(Errno::ENOENT),
        }
    }

    fn rmdir(&self, _: &Request, INodeNo(dir): INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let mut state = self.state();
        match state.kid(dir, name).and_then(|number| state.model.nodes.get(&number)) {
            None => reply.error(Errno::ENOENT),
            Some(node) if !node.kids.is_empty() => reply.error(Errno::ENOTEMPTY),
            Some(_) => {
                state.model.name(Naming::Unlink(dir, name.into()));
                reply.ok();
            }
        }
    }

    fn rename(
        &self,
        _: &Request,
        INodeNo(from): INodeNo,
        name: &OsStr,
        INodeNo(to): INodeNo,
        new: &OsStr,
        _: RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        let mut state = self.state();
        match state.kid(from, name) {
            Some(_) => {
                state.model.name(Naming::Move(from, name.into(), to, new.into()));
                reply.ok();
            }
            None => reply.error(Errno::ENOENT),
        }
    }

    fn read(
        &self,
        _: &Request,
        INodeNo(number): INodeNo,
        _: FileHandle,
        at: u64,
        len: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let mut state = self.state();
        if number == CTL {
            let text = state.model.counters();
            return reply.data(text.as_bytes().get(at as usize..).unwrap_or_default());
        }
        match state.model.read(number, at as usize, len as usize) {
            Ok(data) => reply.data(data),
            Err(error) => reply.error(Errno::from_i32(error)),
        }
    }

    fn write(
        &self,
        _: &Request,
        INodeNo(number): INodeNo,
        FileHandle(handle): FileHandle,
        at: u64,
        data: &[u8],
        _: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        match self.state().write_to(number, handle, at as usize, data) {
            Ok(()) => reply.written(data.len() as u32),
            Err(error) => reply.error(Errno::from_i32(error)),
        }
    }

    fn fallocate(
        &self,
        _: &Request,
        INodeNo(number): INodeNo,
        _: FileHandle,
        at: u64,
        len: u64,
        mode: FallocateFlags,
        reply: ReplyEmpty,
    ) {
        let mut state = self.state();
        if mode.bits() & !libc::FALLOC_FL_KEEP_SIZE != 0 {
            return reply.error(Errno::EOPNOTSUPP);
        }
        let wanted = (at + len) as usize;
        let grows = mode.is_empty()
            && state.model.nodes.get(&number).is_some_and(|n| n.data.len() < wanted);
        answer(reply, if grows { state.model.resize(number, wanted) } else { Ok(()) });
    }

    fn fsync(
        &self,
        _: &Request,
        INodeNo(number): INodeNo,
        _: FileHandle,
        _: bool,
        reply: ReplyEmpty,
    ) {
        answer(reply, self.state().model.sync(number));
    }

    fn fsyncdir(
        &self,
        _: &Request,
        INodeNo(number): INodeNo,
        _: FileHandle,
        _: bool,
        reply: ReplyEmpty,
    ) {
        answer(reply, self.state().model.sync(number));
    }

    fn flush(&self, _: &Request, _: INodeNo, _: FileHandle, _: LockOwner, reply: ReplyEmpty) {
        reply.ok();
    }

    fn opendir(&self, _: &Request, _: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        reply.opened(FileHandle(0), FopenFlags::empty());
    }

    fn readdir(
        &self,
        _: &Request,
        INodeNo(dir): INodeNo,
        _: FileHandle,
        at: u64,
        mut reply: ReplyDirectory,
    ) {
        let state = self.state();
        let Some(node) = state.model.nodes.get(&dir) else { return reply.error(Errno::ENOENT) };
        let own = [(dir, true, OsStr::new(".")), (node.parent, true, OsStr::new(".."))];
        let is_dir = |number: &u64| state.model.nodes[number].dir;
        let kids = node.kids.iter().map(|(name, n)| (*n, is_dir(n), name.as_os_str()));
        for (place, (number, dir, name)) in
            own.into_iter().chain(kids).enumerate().skip(at as usize)
        {
            if reply.add(INodeNo(number), place as u64 + 1, kind(dir), name) {
                break;
            }
        }
        reply.ok();
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        let state = self.state();
        let blocks = (state.model.capacity() / BLOCK) as u64;
        let free = (state.model.free() / BLOCK) as u64;
        reply.statfs(blocks, free, free, 1 << 20, 1 << 20, BLOCK as u32, 255, BLOCK as u32);
    }
}
