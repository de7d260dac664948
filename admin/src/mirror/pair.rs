//! Connections to both clusters of an existing mirror.

use super::session::Session;
use super::source::Source;
use crate::connect::BrokerArg;
use crate::output::visible;
use anyhow::{Context, Result, ensure};
use sordini_client::Brokers;
use sordini_client::admin::mirror::MirrorStatus;

/// "Here" is the cluster that has the mirror, and "there" its source.
pub struct Pair {
    pub here: Session,
    pub there: Session,
    pub here_id: String,
    pub there_id: String,
    /// How this machine reaches the source.
    pub there_brokers: Brokers,
    /// The mirror here, when the command began.
    pub mirror: MirrorStatus,
}

impl Pair {
    /// Fails unless `source` leads to the cluster that the mirror has copied from.
    pub fn open(broker: &BrokerArg, name: &str, source: &Source) -> Result<Pair> {
        let mut here = Session::open(broker)?;
        let mirror = here.status(name)?;
        ensure!(
            source.properties.is_some() || !mirror.has_credentials,
            "give the client properties for the old cluster with --source-config: the nodes do not \
             reveal theirs"
        );
        let there_brokers = source.brokers.clone().map_or_else(|| mirror.source.parse(), Ok)?;
        let there = broker.connect_to(&there_brokers, source.security()?);
        let there = there.context("cannot reach the old cluster (--source, --source-config)")?;
        let mut there = Session::new(there, broker.timeout())?;
        let (here_id, there_id) = (cluster_id(&mut here)?, cluster_id(&mut there)?);
        ensure!(
            mirror.cluster_id.as_ref() == Some(&there_id),
            "{} belongs to the cluster {}, which the mirror {name} has not copied from; correct \
             --source",
            there.cluster.bootstrap_address(),
            visible(&there_id)
        );
        Ok(Pair { here, there, here_id, there_id, there_brokers, mirror })
    }
}

pub fn cluster_id(session: &mut Session) -> Result<String> {
    let metadata = session.retry(|cluster| cluster.metadata(Some(Vec::new()), false))?;
    Ok(metadata.cluster_id.context("the cluster has no ID")?.to_string())
}
