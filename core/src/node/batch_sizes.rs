//! Warns of permitted batch sizes that cannot work on this node. Each node judges by its own
//! settings, whether it leads or follows.

use crate::config::batch_size::BatchBounds;
use crate::config::lookup::Lookup;
use crate::context::Local;
use crate::metadata::Effect;
use crate::replicas::Replicas;
use crate::seam::Fact;
use sordini_btree::BTreeMap;

const BROKER_KEY: &str = "message.max.bytes";

/// What was reported about the broker's key.
#[derive(Clone, Debug, Default)]
pub(super) struct BatchSizes {
    has_seen_topics: bool,
    warning: Option<String>,
}

impl BatchSizes {
    /// Judges the broker's key, and at the start the existing topics.
    pub fn check(&mut self, replicas: &Replicas, local: &Local, facts: &mut Vec<Fact>) {
        let (bounds, default) = bounds(replicas, local);
        let warning = bounds.warning(default).map(|why| format!("{BROKER_KEY}={default}: {why}"));
        if self.warning != warning {
            facts.extend(warning.clone().map(Fact::Warning));
            self.warning = warning;
        }
        if !std::mem::replace(&mut self.has_seen_topics, true) {
            let topics =
                replicas.partitions.values().map(|p| (p.config.message_bytes_max, &*p.name));
            check_topics(replicas, local, topics, facts);
        }
    }

    /// Judges the topics that these changes bring to this node, or give another size.
    pub fn check_changes(
        &self,
        replicas: &Replicas,
        local: &Local,
        effects: &[Effect],
        facts: &mut Vec<Fact>,
    ) {
        let topics = effects.iter().filter_map(|effect| match effect {
            Effect::Members { dir, name, config, .. } => {
                let is_new = !replicas.partitions.contains_key(&dir.log);
                is_new.then_some((config.message_bytes_max, &**name))
            }
            Effect::Reconfigure { log, config } => {
                let partition = replicas.partitions.get(log)?;
                let has_changed = partition.config.message_bytes_max != config.message_bytes_max;
                has_changed.then_some((config.message_bytes_max, &*partition.name))
            }
            _ => None,
        });
        if self.has_seen_topics && !effects.is_empty() {
            check_topics(replicas, local, topics, facts);
        }
    }
}

/// One warning for each size, with one of its topics.
fn check_topics<'a>(
    replicas: &Replicas,
    local: &Local,
    topics: impl Iterator<Item = (u32, &'a str)>,
    facts: &mut Vec<Fact>,
) {
    let (bounds, default) = bounds(replicas, local);
    let sizes: BTreeMap<u32, &str> =
        topics.filter(|(bytes, _)| u64::from(*bytes) != default).collect();
    for (bytes, topic) in sizes {
        let warning = bounds.warning(bytes.into());
        let warning =
            warning.map(|why| format!("max.message.bytes={bytes} of topic {topic}: {why}"));
        facts.extend(warning.map(Fact::Warning));
    }
}

/// This node's bounds, and the size for topics that set none.
fn bounds(replicas: &Replicas, local: &Local) -> (BatchBounds, u64) {
    let lookup = Lookup { metadata: &replicas.metadata, config: &local.config };
    let memory =
        lookup.broker("memory.budget.bytes").and_then(|(bytes, _)| bytes.trim().parse().ok());
    let mut bounds = BatchBounds::new(local.limits.request_bytes_max.into(), memory);
    bounds.journal_bytes = Some(replicas.batch_bytes_max() as u64);
    (bounds, lookup.number(BROKER_KEY).max(0) as u64)
}
