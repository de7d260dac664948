//! Whatever holds records is kept from other users, even under the most permissive umask.

use crate::broker::Broker;
use crate::certificates::path;
use crate::cluster::PROGRAM;
use crate::ports::reserve;
use crate::shell::{Shell, scratch, text};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

fn with_umask(umask: &str) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-c", "umask $0 && exec \"$@\"", umask, PROGRAM]);
    shell
}

#[track_caller]
fn run(umask: &str, args: &[&str]) {
    let out = with_umask(umask).args(args).output().expect("it runs");
    assert!(out.status.success(), "{args:?}: {}", text(&out.stderr));
}

/// Everything below a directory.
fn contents(dir: impl AsRef<Path>) -> Vec<PathBuf> {
    let mut all: Vec<PathBuf> = fs::read_dir(dir).unwrap().map(|e| e.unwrap().path()).collect();
    all.extend(all.clone().into_iter().filter(|path| path.is_dir()).flat_map(contents));
    all
}

fn mode(path: impl AsRef<Path>) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o777
}

#[track_caller]
fn assert_withheld(dir: &str, bits: u32) {
    let all = contents(dir);
    assert!(all.iter().any(|path| path.extension().is_some_and(|end| end == "log")), "{all:?}");
    let open: Vec<&PathBuf> = all.iter().filter(|path| mode(path) & bits != 0).collect();
    assert!(open.is_empty(), "too permissive: {open:?}");
}

#[test]
fn backups_restored_copies_and_recordings_are_private() {
    let dir = scratch();
    let [data, backup, restored, strict, recording, page] =
        ["data", "backup", "restored", "strict", "recording", "page"].map(|n| path(dir.path(), n));
    let (listen, args) = (reserve().to_string(), ["--record", &recording]);
    let shell = Shell { broker: Broker::start_by(with_umask("0"), &listen, data.as_ref(), &args) };
    shell.fed("produce t", "confidential\n");
    run("0", &["backup", &backup, "--data", &data]);
    run("0", &["restore", &backup, "--data", &restored]);
    for copy in [&backup, &restored] {
        assert_withheld(copy, 0o027);
        assert_eq!(mode(copy), 0o750);
    }
    run("077", &["restore", &backup, "--data", &strict]);
    assert_withheld(&strict, 0o077);

    // As earlier versions left a backup.
    for path in contents(&backup) {
        fs::set_permissions(&path, fs::Permissions::from_mode(mode(&path) | 0o044)).unwrap();
    }
    run("0", &["backup", &backup, "--data", &data]);
    assert_withheld(&backup, 0o027);
    let foreign = ["notes.txt", "t-0/notes.txt"].map(|name| Path::new(&backup).join(name));
    for path in &foreign {
        fs::write(path, "the operator's").unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(0o664)).unwrap();
    }
    run("0", &["backup", &backup, "--data", &data]);
    assert_eq!(foreign.map(mode), [0o664; 2]);

    shell.broker.stop();
    assert_withheld(&data, 0o027);
    run("0", &["sim", "replay", &recording, "--html", &page]);
    assert_eq!([recording, page].map(mode), [0o640; 2]);
}

#[test]
fn an_imported_directory_is_private() {
    let dir = scratch();
    let (kafka, data) = (crate::import::kafka(dir.path()), path(dir.path(), "data"));
    run("0", &["import", kafka.to_str().unwrap(), "--data", &data]);
    assert_withheld(&data, 0o027);
}
