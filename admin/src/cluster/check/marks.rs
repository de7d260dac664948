//! Judges what the balancer knows: nodes that are up but unfit, and goals that it cannot reach.

use crate::cluster::balance::show;
use crate::remedy::Action;
use crate::store::issues::{Issue, Issues};
use anyhow::Result;
use sordini_client::Cluster;
use sordini_client::admin::balance::{self, BalanceStatus, Mark, Unsupported};
use std::collections::BTreeSet;

/// Nothing is known of a cluster without a balancer.
pub fn survey(cluster: &mut Cluster, copies: Option<&BTreeSet<String>>) -> Result<Issues> {
    match balance::status(cluster) {
        Ok(status) => Ok(judge(&status, copies)),
        Err(error) if error.is::<Unsupported>() => Ok(Issues::default()),
        Err(error) => Err(error),
    }
}

fn judge(status: &BalanceStatus, copies: Option<&BTreeSet<String>>) -> Issues {
    let Issues { mut problems, mut warnings } = Issues::default();
    for node in &status.nodes {
        for mark in &node.marks {
            let (all, kind) = match mark.mark {
                Mark::Slow => (&mut problems, "node_slow"),
                Mark::Flapping => (&mut problems, "node_flapping"),
                Mark::Failing => (&mut problems, "node_failing"),
                Mark::Lost if node.is_up => (&mut problems, "node_lost"),
                Mark::Demoted => (&mut warnings, "node_demoted"),
                // Other rules report a node that is down, and a draining one has another mark.
                _ => continue,
            };
            let remedy = (!matches!(mark.mark, Mark::Demoted)).then(|| Action::RepairNode.into());
            all.push(Issue { remedy, ..Issue::of_node(kind, node.node, &show::mark(mark)) });
        }
    }
    if status.is_paused {
        let message = "balancing is paused, so no lost node is replaced; `sordini cluster balance \
                       resume` ends that";
        let remedy = Action::ResumeBalancing.by("cluster balance resume");
        warnings.push(Issue::new("balance_paused", message.into()).with(remedy));
    }
    for one in status.blocked.iter().filter(|one| one.needs_operator()) {
        let message = format!("balancing is blocked: {}", show::obstacle(one));
        let (topic, _) = one.partition.rsplit_once('-').unwrap_or_default();
        let remedy = Action::unblocking(one).and_then(|action| match action {
            Action::Trim if copies?.contains(topic) => Some(Action::CopyAgain.into()),
            action => Some(action.into()),
        });
        warnings.push(Issue { node: one.node, remedy, ..Issue::new("balance_blocked", message) });
    }
    Issues { problems, warnings }
}
