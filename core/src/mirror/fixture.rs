//! Metadata and clocks for tests of mirrors that need no node.

use super::port::{Port, Source};
use crate::base::mirror::Phase;
use crate::metadata::mirrors::{Mirror, MirrorChange, MirrorTopic};
use crate::metadata::{FeatureLevel, Fold, Metadata, MetadataRecord, TopicId};
use crate::seam::NodeId;
use sordini_log::{Mono, Now, Wall};

pub const NAME: &str = "m";

pub fn port_at(ms: u64) -> Port {
    Port::at(Now { mono: Mono::default().after_ms(ms), wall: Wall(ms as i64), disk_free: 0 })
}

pub fn id_of(topic: &str) -> TopicId {
    TopicId([topic.as_bytes()[0]; 16])
}

pub fn source() -> Source {
    let (source, patterns) = ("old:1".into(), vec![".*".into()]);
    let mirror = Mirror { source, patterns, stop_timeout_ms: 30_000, ..Mirror::default() };
    Source { name: NAME.into(), mirror, credentials: None }
}

pub fn apply(metadata: &mut Metadata, record: MetadataRecord) {
    metadata.apply(metadata.end(), &record).expect("it fits");
}

/// A cluster whose mirror has these topics, each with one partition and its own initial.
pub fn metadata(topics: &[(&str, Phase)]) -> Metadata {
    let mut all = Metadata::new();
    apply(&mut all, MetadataRecord::ClusterId { id: "new".into() });
    apply(&mut all, MetadataRecord::FeatureLevelRaised { level: FeatureLevel::LATEST });
    apply(
        &mut all,
        MirrorChange::Mirror { name: NAME.into(), mirror: Some(source().mirror) }.into(),
    );
    for &(name, phase) in topics {
        let (topic, log, replicas) = (id_of(name), all.log_next(), vec![NodeId(1)]);
        apply(&mut all, MetadataRecord::TopicCreated { topic, name: name.into() });
        apply(&mut all, MetadataRecord::PartitionCreated { topic, partition: 0, log, replicas });
        let (mirror, source_id) = (NAME.into(), topic.0);
        let entry =
            MirrorTopic { mirror, source_id, phase, has_caught_up: true, ..MirrorTopic::default() };
        apply(&mut all, MirrorChange::Topic { topic, entry }.into());
    }
    all
}
