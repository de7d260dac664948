//! What a node keeps about its clients, beyond their sessions.

use crate::auth::accounts::Accounts;
use crate::config::broker::BrokerConfig;
use crate::quota::Meters;
use crate::telemetry::Telemetry;

#[derive(Clone, Debug)]
pub(crate) struct Clients {
    /// Who may log in.
    pub accounts: Accounts,
    /// How much of their quotas they have used.
    pub meters: Meters,
    /// The metrics that they push.
    pub telemetry: Telemetry,
}

impl Clients {
    pub fn new(config: &BrokerConfig, seed: [u8; 32]) -> Clients {
        let accounts = Accounts::new(config, seed);
        Clients { accounts, meters: Meters::default(), telemetry: Telemetry::default() }
    }
}
