//! Which topics can be copied: their names, their records and their configs.

use super::{Check, Planned};
use crate::cluster::visibility::Visibility;
use crate::mirror::findings::Level;
use crate::mirror::session::{Patterns, is_selected};
use crate::output::{Progress, count, story};
use crate::topic::SOURCE_TOPIC;
use anyhow::Result;
use sordini_client::admin::{describe_configs, describe_topics};
use sordini_client::{Consumer, ConsumerConfig, ErrorCode, error_code, is_retriable};
use sordini_core::config::remote::REMOTE_ENABLE;
use sordini_core::config::table::{self, Fate};
use sordini_core::metadata::mirrors::is_local_key;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

impl Check {
    /// Selects the topics. `mirrored` are those that this cluster has from the same source.
    pub fn names(&mut self, mirrored: &BTreeSet<&str>) -> Result<()> {
        let selector = Patterns::new(&self.patterns)?;
        let own = self.here.retry(describe_topics)?.into_iter().map(|one| one.name.to_string());
        self.own_topics =
            own.filter(|name| !mirrored.contains(&**name) && !name.starts_with("__")).collect();
        // Kafka's names collide if they differ only in dots and underscores.
        let taken = self.own_topics.iter().map(|name| (name.replace('.', "_"), name.clone()));
        let taken = BTreeMap::from_iter(taken);
        for topic in self.there.retry(|cluster| cluster.metadata(None, false))?.topics {
            let name = topic.name.as_deref().unwrap_or_default();
            if !is_selected(&topic, &selector, self.without) {
                continue;
            }
            if name.starts_with("__") {
                let why = "left out, since a name that begins with __ is a broker's own";
                self.findings.about(Level::Warning, "topics", ("topic", name), why);
                continue;
            }
            let (partitions, is_mirrored) = (topic.partitions.len(), mirrored.contains(name));
            self.topics
                .insert(name.into(), Planned { partitions, is_mirrored, ..Default::default() });
            match taken.get(&name.replace('.', "_")) {
                Some(own) if own == name => {
                    self.refuse("names", name, "exists here; delete it, or change the patterns");
                }
                Some(own) => self.refuse("names", name, &format!("collides with {own} here")),
                None => {}
            }
            if topic.error_code != 0 || topic.partitions.iter().any(|one| one.leader_id < 0) {
                let why = "partly offline on the source, which blocks the cut-over";
                self.findings.about(Level::Problem, "topics", ("topic", name), why);
            }
        }
        if !self.topics.keys().any(|name| selector.matches(name)) {
            let why = "none matches; a pattern is a regular expression for whole names";
            self.findings.add(Level::Problem, "topics", why);
        } else {
            for pattern in &self.patterns {
                let one = Patterns::new(std::slice::from_ref(pattern))?;
                if !self.topics.keys().any(|name| one.matches(name)) {
                    let subject = ("pattern", pattern.as_str());
                    self.findings.about(Level::Warning, "topics", subject, "no topic matches");
                }
            }
        }
        match Visibility::of(&mut self.there.cluster) {
            Visibility::All => {}
            Visibility::Hidden(topics) => {
                let why = format!("the source hides {} from the login", count(topics, "topic"));
                self.findings.add(Level::Warning, "rights", &why);
            }
            Visibility::Unknown => {
                let why = "the source shows only those that the login may describe";
                self.findings.add(Level::Note, "topics", why);
            }
        }
        if Visibility::of(&mut self.here.cluster) != Visibility::All {
            let why = "you may not describe all topics here, so other names may be taken";
            self.findings.add(Level::Unknown, "names", why);
        }
        Ok(())
    }

    /// Tries a Fetch of each topic, which also tests authorizers that have no ACLs.
    pub fn records(&mut self) -> Result<()> {
        let mut consumer = Consumer::new(ConsumerConfig::immediate(1));
        self.topics.keys().for_each(|name| consumer.assign((name.as_str().into(), 0), 0, None));
        let fetched =
            self.there.retry(|cluster| consumer.fetch(cluster, |_| ControlFlow::Continue(())));
        for ((name, _), error) in fetched? {
            match error_code(&error) {
                Some(ErrorCode::OFFSET_OUT_OF_RANGE) => {}
                Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED) => {
                    self.refuse("rights", &name, "the login needs Read");
                }
                _ if is_retriable(&error) => {
                    self.findings.add(Level::Unknown, "topics", &story(&error));
                }
                _ => self.refuse("topics", &name, &story(&error)),
            }
        }
        Ok(())
    }

    pub fn configs(&mut self) -> Result<()> {
        let mut progress = Progress::pieces(self.topics.len() as u64, "topics");
        for (done, name) in (0..).zip(Vec::from_iter(self.topics.keys().cloned())) {
            progress.set(done);
            let configs = match self.there.retry(|cluster| describe_configs(cluster, &name, None)) {
                Err(error) if error_code(&error) == Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED) => {
                    self.refuse("rights", &name, "the login needs DescribeConfigs");
                    continue;
                }
                configs => configs?,
            };
            if configs.is_empty() {
                self.refuse("configs", &name, "the source returns no configs");
            }
            for config in configs {
                let Some(value) = config.value.as_deref() else { continue };
                let (key, topic) = (&*config.name, ("topic", &*name));
                if let Some(why) = without_effect(key, value, config.config_source == SOURCE_TOPIC)
                {
                    self.findings.about(Level::Warning, "configs", topic, &why);
                }
                if key == REMOTE_ENABLE && value == "true" {
                    let why =
                        "the size omits offloaded records, which are copied to the disks here";
                    self.findings.about(Level::Unknown, "disk", topic, why);
                }
            }
        }
        Ok(())
    }
}

/// Why a config will not apply to the copy. An inherited one matters only if its value is refused.
fn without_effect(key: &str, value: &str, is_set: bool) -> Option<String> {
    let why = match table::topic(key) {
        _ if is_local_key(key) => format!("{key} is each cluster's own, and is not copied"),
        None => format!("{key} is unknown here"),
        Some(row) => match row.parse(value) {
            Err(why) => return Some(why.to_string()),
            Ok(_) if row.fate == Fate::Obeyed => return None,
            Ok(_) => format!("{key}: {}", row.doc),
        },
    };
    is_set.then_some(why)
}
