//! An exactly-once pipeline of confluent-kafka resumes from the backup of a secured cluster.

use crate::certificates::make_certificates;
use crate::clients::python;
use crate::shell::{root, scratch, text};
use std::process::Command;

#[test]
fn a_pipeline_resumes_from_a_cluster_backup_without_loss_or_duplicates() {
    let dir = scratch();
    make_certificates(dir.path());
    let out = Command::new(python())
        .arg(root().join("tests/clients/backup.py"))
        .arg(env!("CARGO_BIN_EXE_sordini"))
        .arg(dir.path())
        .output()
        .expect("Python starts");
    assert!(out.status.success(), "{}{}", text(&out.stdout), text(&out.stderr));
}
