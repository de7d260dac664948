//! A data directory in memory, from which a test broker starts.

use anyhow::{Context, Result};
use sordini_sim_disk::platter::{Base, Platter};
use std::path::Path;
use std::sync::Arc;
use std::{fmt, fs};

/// The files of a stopped single broker with the ID 1, as `sordini restore` writes them. Clones
/// and the brokers that start from it share its bytes, and never change them.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct DataImage {
    dirs: Vec<String>,
    files: Vec<(String, Arc<Vec<u8>>)>,
}

impl DataImage {
    /// Reads a whole data directory.
    pub fn read(data: &Path) -> Result<DataImage> {
        let mut image = DataImage::default();
        for dir in names(data)?.into_iter().filter(|name| data.join(name).is_dir()) {
            for name in names(&data.join(&dir))? {
                let path = format!("{dir}/{name}");
                let bytes = fs::read(data.join(&path));
                let bytes = bytes.with_context(|| format!("cannot read {path} in {data:?}"))?;
                image.files.push((path, Arc::new(bytes)));
            }
            image.dirs.push(dir);
        }
        Ok(image)
    }

    pub(super) fn bytes(&self) -> u64 {
        self.files.iter().map(|(_, bytes)| bytes[..].len() as u64).sum()
    }

    pub(super) fn put_on(&self, platter: &mut Platter) {
        let files = self.files.iter().map(|(path, b)| (path.clone(), b.clone() as Arc<dyn Base>));
        platter.stand_on(&self.dirs, &files.collect::<Vec<_>>());
    }
}

impl fmt::Debug for DataImage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "DataImage({} bytes)", self.bytes())
    }
}

fn names(dir: &Path) -> Result<Vec<String>> {
    let name = |entry: fs::DirEntry| entry.file_name().to_string_lossy().into_owned();
    let names = fs::read_dir(dir).and_then(|all| all.map(|entry| entry.map(name)).collect());
    names.with_context(|| format!("cannot list {}", dir.display()))
}
