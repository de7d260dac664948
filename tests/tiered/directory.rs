//! The adapter for `file://`.

use super::{files, url};
use crate::shell::scratch;
use sordini_core::seam::store::{StoreErrorKind, StoreOk, StoreRequest};
use sordini_store::{Options, Store};
use std::fs::{self, File};
use std::path::Path;

fn open(root: &Path, is_read_only: bool) -> Store {
    Store::open(&url(root), &Options { is_read_only, ..Options::default() }).expect("it opens")
}

fn put(key: &str) -> StoreRequest {
    StoreRequest::Put { key: key.into(), body: vec!["bytes".into()] }
}

fn list(store: &Store) -> Vec<String> {
    match store.execute(StoreRequest::List { prefix: "a/".into(), after: None }) {
        Ok(StoreOk::Keys { keys, has_more: false }) => keys,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_directory_keeps_the_contract() {
    let root = scratch();
    let store = open(root.path(), false);
    sordini_sim::store::contract::run(&mut |request| store.execute(request));
    assert_eq!(fs::read_dir(root.path()).expect("the root").count(), 0);
}

#[test]
fn a_listing_removes_what_a_crash_has_left_but_no_running_upload() {
    let root = scratch();
    let [crashed, running] = ["a/b/c", "a/d"].map(|name| {
        fs::create_dir_all(root.path().join(name)).expect("created");
        root.path().join(name).join(".sordini-upload#1")
    });
    fs::write(&crashed, "half").expect("written");
    let upload = File::create(&running).expect("created");
    upload.lock().expect("locked");
    let [own, foreign] = ["topics/AAECAwQFBgcICQoLDA0ODw/0", "topics/cooking/2026"].map(|name| {
        fs::create_dir_all(root.path().join(name)).expect("created");
        root.path().join(name)
    });
    assert!(list(&open(root.path(), true)).is_empty() && crashed.exists());
    assert!(list(&open(root.path(), false)).is_empty());
    assert!(running.exists() && !root.path().join("a/b").exists());
    let topics = StoreRequest::List { prefix: "topics/".into(), after: None };
    open(root.path(), false).execute(topics).expect("a listing");
    assert!(foreign.exists() && !own.parent().expect("its topic").exists());
}

#[test]
fn writes_succeed_while_others_remove_empty_directories() {
    let root = scratch();
    let store = &open(root.path(), false);
    std::thread::scope(|scope| {
        for key in ["a/b/1", "a/b/2", "a/c/3"] {
            scope.spawn(move || {
                for _ in 0..30 {
                    store.execute(put(key)).expect("a put");
                    assert!(list(store).contains(&key.into()));
                    store.execute(StoreRequest::Delete { key: key.into() }).expect("a deletion");
                }
            });
        }
    });
    assert!(!root.path().join("a").exists());
}

#[test]
fn nothing_is_written_if_read_only_outside_the_root_or_after_its_loss() {
    let dir = scratch();
    let root = dir.path().join("store");
    let (writer, reader) = (open(&root, false), open(&root, true));
    let kind = |store: &Store, request| store.execute(request).expect_err("a failure").kind;
    assert_eq!(kind(&reader, put("a")), StoreErrorKind::Refused);
    assert_eq!(kind(&reader, StoreRequest::Delete { key: "a".into() }), StoreErrorKind::Refused);
    assert_eq!(kind(&writer, put("../a")), StoreErrorKind::Refused);
    fs::remove_dir(&root).expect("it is empty");
    assert_eq!(kind(&writer, put("a/b")), StoreErrorKind::Refused);
    assert!(files(dir.path()).is_empty());
}

#[test]
fn an_unmounted_directory_is_not_an_empty_one() {
    let dir = scratch();
    let (root, away) = (dir.path().join("store"), dir.path().join("away"));
    let store = open(&root, false);
    store.execute(put("a/b")).expect("a put");
    let assert_refused = || {
        let get = StoreRequest::Get { key: "a/b".into(), at: 0, len: 1 };
        let list = StoreRequest::List { prefix: "a/".into(), after: None };
        for request in [put("a/c"), get, list, StoreRequest::Delete { key: "a/b".into() }] {
            let error = store.execute(request).expect_err("a failure");
            assert!(error.kind == StoreErrorKind::Refused && error.detail.contains("mount it"));
            assert!(error.is_store_gone());
        }
    };
    fs::rename(&root, &away).expect("renamed");
    assert_refused();
    fs::create_dir(&root).expect("its mount point");
    assert_refused();
    assert!(files(&root).is_empty());

    // A new mount has another identity, and is known by its claims.
    fs::rename(away.join("a"), root.join("a")).expect("renamed");
    fs::create_dir(root.join("owner")).expect("created");
    assert_eq!(list(&store), ["a/b"]);
}

#[test]
fn an_empty_file_has_no_bytes_and_foreign_files_are_skipped() {
    let root = scratch();
    let store = open(root.path(), false);
    store.execute(StoreRequest::Put { key: "a/empty".into(), body: Vec::new() }).expect("a put");
    for name in ["a/two words", "a/\u{1}", "a/ü"] {
        fs::write(root.path().join(name), "foreign").expect("written");
    }
    assert_eq!(list(&store), ["a/empty"]);
    for at in [0, 7] {
        let read = store.execute(StoreRequest::Get { key: "a/empty".into(), at, len: u64::MAX });
        assert_eq!(read, Ok(StoreOk::Bytes("".into())));
    }
    let below_a_file = store.execute(put("a/empty/b")).expect_err("it is no directory");
    assert_eq!(below_a_file.kind, StoreErrorKind::Unknown);
}
