//! Puts dynamic broker settings into effect outside the core, and reports those that have none.

use crate::config::broker::BrokerConfig;
use crate::config::connections::ConnectionLimits;
use crate::config::fate::Verdict;
use crate::config::lookup::Lookup;
use crate::config::table;
use crate::context::Local;
use crate::metadata::settings::{INSYNC, Settings};
use crate::metadata::{Metadata, Resource};
use crate::seam::{Fact, NetOp, Outbox};
use sordini_log::Offset;

/// What was last put into effect.
#[derive(Clone, Debug, Default)]
pub(super) struct DynamicSettings {
    /// The end of the committed metadata at that time; none before the first time.
    end: Option<Offset>,
    /// The settings of this broker, and of all brokers.
    settings: [Settings; 2],
    limits: ConnectionLimits,
}

impl DynamicSettings {
    /// Follows the committed metadata. Returns whether those have changed, and is cheap if not.
    pub fn apply(&mut self, metadata: &Metadata, local: &Local, out: &mut Outbox) -> bool {
        let end = metadata.end();
        if self.end.replace(end) == Some(end) {
            return false;
        }
        let resources = [Some(local.config.node_id), None].map(Resource::broker);
        let mut has_changed = false;
        for (resource, old) in resources.iter().zip(&mut self.settings) {
            let new = metadata.configs(resource);
            if new != old {
                let changed = new.iter().filter(|(key, value)| old.get(*key) != Some(*value));
                let warnings = changed.filter_map(|(key, value)| warning(key, value));
                out.facts.extend(warnings.map(Fact::Warning));
                old.clone_from(new);
                has_changed = true;
            }
        }
        let lookup = Lookup { metadata, config: &local.config };
        let value = |key: &str| lookup.broker(key).map(|(value, _)| value);
        // Founding stores this key unasked, so an operator expects the file to count.
        if let Some((given, stored)) = local.config.given.get(INSYNC).zip(value(INSYNC))
            && has_changed
            && given.trim() != stored.trim()
        {
            out.facts.push(Fact::Warning(format!(
                "{INSYNC}={given} has no effect: the cluster has stored {stored}, at its first \
                 start or later. Change it with `sordini broker config --set`"
            )));
        }
        let mut limits = ConnectionLimits::read(&local.config.listeners, value);
        // Older releases stored such limits unchecked, and only a client can delete them.
        if let Err(error) = limits.check(local.config.listeners.len()) {
            if has_changed {
                let what = format!("the dynamic connection limits have no effect: {error}");
                out.facts.push(Fact::Warning(what));
            }
            limits = local.config.connections.clone();
        }
        if limits != self.limits {
            self.limits = limits.clone();
            out.net.push(NetOp::Limit(Box::new(limits)));
        }
        true
    }
}

/// Why a stored setting has no effect. Older releases stored some that are refused now.
fn warning(key: &str, value: &str) -> Option<String> {
    const REMEDY: &str = "Delete it with `sordini broker config --unset`.";
    let is_static = table::given(key).is_some_and(|row| !row.is_dynamic());
    let why = match BrokerConfig::judge(key, value) {
        _ if is_static => format!("It is read from the configuration file only. {REMEDY}"),
        Ok(Verdict::Irrelevant(why) | Verdict::Warned(why)) => why.to_owned(),
        Ok(_) => return None,
        Err(error) => format!("{}. {REMEDY}", error.to_string().trim_end_matches('.')),
    };
    Some(format!("the dynamic setting {key} has no effect: {why}"))
}
