use super::*;
use crate::metadata::{Committed, FeatureLevel, Fold, NodeId, TopicId};
use sordini_log::LogId;

pub(super) const PLACE: PartitionId = (TopicId([7; 16]), 0);
pub(super) const OWNER: Owner = Owner { cluster: u64::MAX, number: 1, bucket: 5 };

pub(super) fn commit(metadata: &mut Metadata, record: MetadataRecord) -> bool {
    assert_eq!(MetadataRecord::decode(&record.encode()).as_ref(), Ok(&record));
    let is_applied = metadata.apply(metadata.end(), &record).is_ok();
    assert_eq!(Metadata::given(&Committed::new(metadata.clone()).give()).as_ref(), Ok(&*metadata));
    is_applied
}

fn update(metadata: &Metadata, epoch: u32, change: Change) -> MetadataRecord {
    let update = Box::new(Update { place: PLACE, epoch, seen: metadata.end(), change });
    MetadataRecord::ManifestUpdated { update }
}

pub(super) fn change(metadata: &mut Metadata, epoch: u32, change: Change) -> bool {
    commit(metadata, update(metadata, epoch, change))
}

/// The next ten offsets.
pub(super) fn upload(metadata: &Metadata) -> (ChunkName, MetadataRecord) {
    let Manifest { epoch, end: base, .. } = *metadata.manifest(PLACE).unwrap();
    let name = ChunkName { base, owner: 1, seen: metadata.end(), attempt: 9 };
    let chunk = Chunk { name, next: Offset(base.0 + 10), bytes: 100, ..Chunk::default() };
    let epochs = EpochHistory::from_entries(vec![(epoch, base.0)]).unwrap();
    let markers =
        vec![PendingMarker { producer_id: 3, producer_epoch: 4, is_aborted: true, is_open: false }];
    (name, update(metadata, epoch, Change::Add { chunk, epochs, markers }))
}

pub(super) fn with_chunks(count: usize) -> (Metadata, Vec<ChunkName>) {
    let (mut metadata, (topic, partition)) = (Metadata::new(), PLACE);
    for record in [
        MetadataRecord::FeatureLevelRaised { level: FeatureLevel::TIERING },
        MetadataRecord::StoreClaimed { owner: OWNER },
        MetadataRecord::TopicCreated { topic, name: "t".into() },
        MetadataRecord::PartitionCreated {
            topic,
            partition,
            log: LogId(1),
            replicas: vec![NodeId(1)],
        },
    ] {
        assert!(commit(&mut metadata, record));
    }
    assert!(change(&mut metadata, 1, Change::Claim { end: Offset(0) }));
    let mut names = Vec::new();
    for _ in 0..count {
        let (name, add) = upload(&metadata);
        assert!(commit(&mut metadata, add.clone()));
        assert!(!commit(&mut metadata, add), "a duplicate");
        names.push(name);
    }
    (metadata, names)
}

#[test]
fn a_claim_fences_the_previous_leader() {
    let (mut metadata, _) = with_chunks(1);
    let (name, add) = upload(&metadata);
    assert!(!metadata.is_garbage(PLACE, name));
    assert!(change(&mut metadata, 2, Change::Claim { end: Offset(10) }));
    assert!(metadata.is_garbage(PLACE, name));
    assert!(!commit(&mut metadata, add));
    assert!(!change(&mut metadata, 1, Change::Start { start: Offset(5) }));
    assert!(!change(&mut metadata, 1, Change::Claim { end: Offset(10) }));
}

#[test]
fn a_claim_from_outdated_metadata_truncates_nothing() {
    let claim = update(&with_chunks(1).0, 2, Change::Claim { end: Offset(10) });
    assert!(!commit(&mut with_chunks(2).0, claim));
}

#[test]
fn only_chunks_outside_the_log_are_garbage() {
    let (mut metadata, names) = with_chunks(3);
    let garbage = |m: &Metadata| names.iter().map(|n| m.is_garbage(PLACE, *n)).collect::<Vec<_>>();
    for outdated in [Metadata::new(), with_chunks(0).0, with_chunks(1).0] {
        assert_eq!(garbage(&outdated), [false; 3]);
    }
    assert!(change(&mut metadata, 1, Change::Start { start: Offset(15) }));
    assert_eq!(garbage(&metadata), [true, false, false]);
    assert!(change(&mut metadata, 2, Change::Claim { end: Offset(17) }));
    assert_eq!(garbage(&metadata), [true, false, true]);
    assert_eq!(metadata.manifest(PLACE).unwrap().chunks[0].next, Offset(17));
    assert!(commit(&mut metadata, MetadataRecord::TopicDeleted { topic: PLACE.0 }));
    assert_eq!(garbage(&metadata), [true; 3]);
    assert!(!metadata.is_garbage(PLACE, ChunkName { owner: 2, ..names[0] }));
}

#[test]
fn only_our_own_keys_and_claims_parse() {
    let name = with_chunks(1).1[0];
    let key = name.key(PLACE);
    assert_eq!(ChunkName::parse(&key), Some((PLACE, name)));
    for suffix in [".bak", "-1", "/x"] {
        assert_eq!(ChunkName::parse(&format!("{key}{suffix}")), None);
    }
    assert_eq!((Owner::number_of(&Owner::key(3)), Owner::number_of("owner/3")), (Some(3), None));
    assert_eq!(Owner::decode(&OWNER.encode()), Some(OWNER));
    for at in 0..OWNER.encode().len() {
        let mut bytes = OWNER.encode().to_vec();
        bytes[at] ^= 1;
        assert_eq!(Owner::decode(&bytes), None);
    }
}
