//! Files that are removed or truncated from outside, durably, while no process runs.

use super::file::File;
use super::{Damaged, Platter};

impl Platter {
    /// Removes a file, or a directory with its files. False if there is none.
    pub fn remove(&mut self, path: &str) -> bool {
        if self.names.find(path).is_none() {
            return false;
        }
        let inside = format!("{path}/");
        for file in self.names.paths().keys().filter(|file| file.starts_with(&inside)) {
            self.names.unlink(file);
        }
        self.names.unlink(path);
        self.names.sync_all();
        self.open.clear();
        self.open.on_damage();
        self.accept_outside_changes();
        true
    }

    /// Truncates a file to `percent` of its length. False if that changes nothing.
    pub fn shorten(&mut self, path: &str, percent: u64) -> bool {
        let file = self.names.find(path).and_then(|node| self.files.get_mut(&node));
        let Some(file) = file.filter(|file| file.len() > 0) else { return false };
        let len = file.len() * percent / 100;
        self.used -= file.len() - len;
        file.truncate(len);
        file.sync();
        self.shortened.insert(path.to_owned());
        self.accept_outside_changes();
        true
    }

    /// Whether [`Platter::shorten`] has truncated this file.
    pub fn was_shortened(&self, path: &str) -> bool {
        self.shortened.contains(path)
    }

    /// Creates an empty file, and its directory, unless they exist.
    pub fn touch(&mut self, path: &str) {
        let (dir, _) = path.rsplit_once('/').expect("a file of a log");
        for (path, is_dir) in [(dir, true), (path, false)] {
            if self.names.find(path).is_none() {
                let node = self.new_node();
                self.names.link(path, node, is_dir);
                self.files.extend((!is_dir).then(|| (node, File::default())));
            }
        }
        self.names.sync_all();
    }

    /// Records that offsets went with their file.
    pub fn lose(&mut self, lost: Damaged) {
        self.has_lost_files = true;
        self.counts.bites += 1;
        self.bitten.insert(lost.log);
        self.harmed.batches.push(lost);
    }
}
