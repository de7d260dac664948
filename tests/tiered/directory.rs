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
    assert!(list(&open(root.path(), true)).is_empty() && crashed.exists());
    assert!(list(&open(root.path(), false)).is_empty());
    assert!(running.exists() && !root.path().join("a/b").exists());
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
    assert_eq!(kind(&writer, put("a/b")), StoreErrorKind::NotFound);
    assert!(files(dir.path()).is_empty());
}
