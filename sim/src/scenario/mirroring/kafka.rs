//! The keys of `[mirror]` that say which Kafka the source imitates.

use crate::chance::Chance;
use crate::scenario::draft::{Draft, Keys, set};
use crate::scenario::{BadInput, Params};

/// The values of `versions`. `3.4` has an inter-broker protocol without topic IDs.
const RELEASES: [&str; 6] = ["4.4", "3.4", "2.8", "2.4", "redpanda", "event_hubs"];

/// The age and the settings of the scripted Kafka.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct KafkaTraits {
    /// An index of [`RELEASES`].
    release: usize,
    /// Whether its brokers have defaults for topics that differ from the target's.
    pub inherits_configs: bool,
    /// Whether each log starts with messages from before Kafka 0.11.
    pub has_old_messages: bool,
    /// Whether a first copy gets its records more slowly than they are deleted.
    pub outruns_first_copy: bool,
    /// Whether it rejects the mirror's password for a while.
    pub rejects_logins: bool,
    /// Whether it has random ACLs, which change under a standby.
    pub has_acls: bool,
    /// `allow.everyone.if.no.acl.found`.
    pub allows_everyone: bool,
}

impl KafkaTraits {
    pub fn read(table: &Params<'_>) -> Result<KafkaTraits, BadInput> {
        Ok(KafkaTraits {
            release: table.choice("versions", &RELEASES)?.unwrap_or(0),
            inherits_configs: table.flag("inherits_configs")?.unwrap_or(false),
            has_old_messages: table.flag("has_old_messages")?.unwrap_or(false),
            outruns_first_copy: table.flag("outruns_first_copy")?.unwrap_or(false),
            rejects_logins: table.flag("rejects_logins")?.unwrap_or(false),
            has_acls: table.flag("has_acls")?.unwrap_or(false),
            allows_everyone: table.flag("allows_everyone")?.unwrap_or(false),
        })
    }

    pub fn release(&self) -> &'static str {
        RELEASES[self.release]
    }
}

/// Adds the keys to a story with a Kafka.
pub(super) fn draw(chance: &mut Chance, draft: &mut Draft) {
    let release = *chance.pick(&RELEASES);
    // Without ACLs and leader epochs, a mirror promises neither a fence nor to notice every loss.
    if release == "event_hubs" {
        set!(draft.mirror, losses = 0, stale_broker = false, hides_loss = false);
        if draft.mirror.text("ending") == Some("stop") {
            set!(draft.mirror, ending = "none");
        }
    }
    set!(draft.mirror, versions = release, inherits_configs = chance.odds(1, 2));
    set!(draft.mirror, has_old_messages = chance.odds(1, 3));
    set!(draft.mirror, outruns_first_copy = chance.odds(1, 5), rejects_logins = chance.odds(1, 8));
    set!(draft.mirror, has_acls = chance.odds(2, 3), allows_everyone = chance.odds(1, 2));
}
