//! What a newer program stored is refused by name, before anything on the disk is changed.

use super::*;
use crate::disk::OpKind;

/// Why a start on this disk is refused; nothing but reading was asked of it until then.
fn refused(disk: &Mem) -> String {
    let mut rig = Rig::on(disk.clone());
    rig.boot();
    while let Some(op) = rig.ops.front() {
        let reads =
            matches!(op.kind, OpKind::List { .. } | OpKind::Read { .. } | OpKind::SyncDir { .. });
        assert!(reads, "{op:?} before {:?}", rig.notes);
        rig.step();
    }
    let why = rig.fatal().expect("refused").to_owned();
    assert!(why.contains("Run the newer sordini that wrote it"), "{why}");
    why
}

#[test]
fn a_section_that_this_program_would_drop_is_refused() {
    for (name, version, said) in [(99, 0, "section 99"), (1, 99, "section 1 of the checkpoint has")]
    {
        let mut rig = Rig::booted(Mem::default());
        let log = rig.create("orders-0", 1);
        rig.append(log, 1, 10);
        let section = Section { name, log: None, version, bytes: Bytes::new() };
        let mut out = Vec::new();
        rig.storage.checkpoint(rig.now, vec![section], &mut out);
        rig.ops.extend(out);
        rig.run();
        let why = refused(&rig.disk);
        assert!(why.contains(said) && why.contains(&format!("version {version}")), "{why}");
    }
}

#[test]
fn a_hard_state_of_a_newer_version_is_refused_in_journal_and_checkpoint() {
    let mut rig = Rig::booted(Mem::default());
    let log = rig.create("orders-0", 1);
    rig.storage.hard_state(log, Bytes::from_static(&[0, 5, 1]));
    rig.run();
    assert!(refused(&rig.disk).contains("hard state has version 5"));
    rig.checkpoint();
    rig.run();
    assert!(refused(&rig.disk).contains("hard state has version 5"));
}

#[test]
fn a_metadata_record_of_a_newer_program_is_refused() {
    let mut rig = Rig::booted(Mem::default());
    let log = rig.create("__cluster_metadata-0", LogId::METADATA.0);
    for record in [[0, 1, 0, 0], [0, 88, 0, 2]] {
        let mut builder = BatchBuilder::new(Codec::None).base_offset(rig.storage.end(log).wire());
        builder.push(0, None, Some(&record), &[]);
        rig.storage.append(rig.now, log, Epoch(1), builder.build_batch());
        rig.run();
    }
    assert!(refused(&rig.disk).contains("metadata record of kind 88 has version 2"));
}
