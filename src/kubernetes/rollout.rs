//! Keeps a rolling update going. A StatefulSet replaces no pod while another is unready, and no
//! node is ready without a quorum, so it cannot repair a cluster by itself.

use super::api::POLL;
use super::objects::{Object, Pod, PodSpec, StatefulSet, text};
use super::release::Release;
use super::{JobArgs, certificate, checks, nodes};
use crate::output::{story, warn};
use anyhow::Result;
use std::collections::BTreeMap;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// A running pod that is unready for so long is not merely waiting for an election.
const STUCK_AFTER: Duration = Duration::from_secs(15);
/// Seconds for a pod that cannot get the stop lease, because the whole cluster is down or must be.
const SHORT_GRACE: u32 = 10;
/// How long the Job tries to settle the nodes, once all pods are updated.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(300);

/// Why an outdated pod must be replaced out of turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Obstacle {
    Broken,
    /// It cannot talk to the updated pods, which therefore never become ready.
    Incompatible,
}

/// `is_stuck` says whether a pod has been running but unready for a while.
fn obstacles<'a>(
    pods: &'a [Pod],
    replicas: i32,
    (hash, new): (&str, PodSpec<'_>),
    is_stuck: impl Fn(&Pod) -> bool,
) -> Vec<(&'a Pod, Obstacle)> {
    let updated = || pods.iter().filter(|pod| pod.template_hash() == hash);
    let is_waiting = updated().any(&is_stuck);
    let outdated = pods.iter().filter(|pod| pod.template_hash() != hash && !pod.0.is_terminating());
    let judge = |pod: &'a Pod| {
        if !pod.is_running() || is_stuck(pod) {
            return Some((pod, Obstacle::Broken));
        }
        (is_waiting && !pod.spec().accepts(new)).then_some((pod, Obstacle::Incompatible))
    };
    let mut found: Vec<(&'a Pod, Obstacle)> = outdated.filter_map(judge).collect();
    if is_waiting || updated().any(Pod::is_ready) {
        return found;
    }
    // The template may not start, while a pod that has served may only lack its quorum. So such a
    // pod is given up only if no other can try the template.
    let staying = pods.iter().filter(|pod| !pod.0.is_terminating()).count() as i32;
    let is_untried = updated().next().is_none() && staying >= replicas;
    if is_untried && found.iter().all(|(pod, _)| pod.has_served()) {
        found.sort_by_key(|(pod, _)| !pod.is_running());
        return Vec::from_iter(found.pop());
    }
    found.retain(|(pod, _)| !pod.has_served());
    found
}

/// The StatefulSet and the hash of its template, as soon as it has this Job's values.
fn applied(release: &Release) -> Result<(StatefulSet, String)> {
    let mut polls = 0_u64;
    loop {
        if let Some(live) = release.live()?.filter(|live| release.is_applied(live))
            && let Some(hash) = live.template_hash().map(str::to_owned)
        {
            return Ok((live, hash));
        }
        polls += 1;
        if polls == 10 {
            eprintln!(
                "waiting for the StatefulSet of these values; if it was rejected, reapply it"
            );
        }
        sleep(POLL);
    }
}

/// Runs until no pod is outdated, and no node is surplus.
pub fn run(release: &Release, args: &JobArgs) -> Result<()> {
    let uid = |pod: &Pod| text(&pod.0["metadata"]["uid"]).to_owned();
    let mut unready_since = BTreeMap::<String, Instant>::new();
    let (mut is_settled, mut was_rolling, mut rolling_at) = (false, false, Instant::now());
    loop {
        let ((live, hash), pods) = (applied(release)?, release.pods()?);
        let unready = pods.iter().filter(|pod| pod.is_running() && !pod.is_ready()).map(uid);
        let since = |uid: &String| unready_since.get(uid).copied().unwrap_or_else(Instant::now);
        unready_since = unready.map(|uid| (uid.clone(), since(&uid))).collect();
        let found = obstacles(&pods, live.replicas(), (hash.as_str(), live.pod()), |pod| {
            unready_since.get(&uid(pod)).is_some_and(|since| since.elapsed() >= STUCK_AFTER)
        });
        let is_switch = found.iter().any(|(_, why)| *why == Obstacle::Incompatible);
        if is_switch {
            checks::transition(&live, &release.wanted, &pods)?;
            certificate::check(args, &release.wanted, &pods)?;
        }
        let is_up = pods.iter().any(Pod::is_ready);
        for (pod, why) in found {
            let why = match why {
                Obstacle::Broken => "is outdated and not ready",
                Obstacle::Incompatible => "cannot talk to the updated pods",
            };
            eprintln!("replacing {}, which {why}", pod.0.name());
            let mut path = format!("pods/{}", pod.0.name());
            if (is_switch || !is_up) && pod.spec().founders() > 1 {
                path += &format!("?gracePeriodSeconds={SHORT_GRACE}");
            }
            release.api.delete(&path)?;
        }
        let is_rolling = pods.iter().any(|pod| pod.template_hash() != hash);
        if std::mem::replace(&mut was_rolling, is_rolling) && !is_rolling {
            // If an outdated pod's anti-affinity was in the way, the scheduler may take five
            // minutes to try again.
            for pod in pods.iter().filter(|pod| pod.is_unschedulable()) {
                release.api.delete(&format!("pods/{}", pod.0.name()))?;
            }
        }
        if is_rolling {
            rolling_at = Instant::now();
        }
        if !is_settled && (is_up || !is_rolling) {
            match nodes::settle(release, &args.broker) {
                Ok(()) => is_settled = true,
                Err(error) if rolling_at.elapsed() >= SETTLE_TIMEOUT => return Err(error),
                Err(error) => warn(&format!("{}; trying again", story(&error))),
            }
        }
        if is_settled && !is_rolling {
            eprintln!("no pod is outdated");
            return Ok(());
        }
        sleep(POLL);
    }
}

/// Waits until all pods are updated and ready.
pub fn wait(release: &Release) -> Result<()> {
    let mut reported = None;
    loop {
        let ((_, hash), pods) = (applied(release)?, release.pods()?);
        let updated = pods.iter().filter(|pod| pod.template_hash() == hash);
        let ready = updated.filter(|pod| pod.is_ready() && !pod.0.is_terminating()).count() as i32;
        if reported.replace(ready) != Some(ready) {
            eprintln!("{ready} of {} pods are updated and ready", release.wanted.replicas());
        }
        if ready >= release.wanted.replicas() {
            return Ok(());
        }
        sleep(POLL);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// `state` is `ready`, `running`, `stuck` or `waiting`. Only the template `tls` has TLS.
    fn pod(template: &str, state: &str) -> Pod {
        let container = if state == "waiting" { "waiting" } else { "running" };
        let ready = if state == "ready" { "True" } else { "False" };
        Pod(json!({
            "metadata": { "name": state, "labels": { "controller-revision-hash": template } },
            "spec": { "volumes": [{ "name": template, "secret": { "secretName": "s" } }] },
            "status": {
                "conditions": [{ "type": "Ready", "status": ready }],
                "containerStatuses": [{ "name": "sordini", "state": { container: {} } }],
            },
        }))
    }

    #[test]
    fn a_working_pod_is_replaced_only_for_an_incompatible_template_that_starts() {
        for (old, template, new, expected) in [
            ("waiting", "new", "waiting", Some(Obstacle::Broken)),
            ("stuck", "new", "running", Some(Obstacle::Broken)),
            ("running", "new", "stuck", None),
            ("ready", "new", "stuck", None),
            ("ready", "tls", "waiting", None),
            ("ready", "tls", "stuck", Some(Obstacle::Incompatible)),
        ] {
            let pods = [pod("old", old), pod(template, new)];
            let found =
                obstacles(&pods, 2, (template, pods[1].spec()), |pod| pod.0.name() == "stuck");
            let found = Vec::from_iter(found.into_iter().map(|(_, why)| why));
            assert_eq!(found, Vec::from_iter(expected), "{old}, then {template} {new}");
        }
    }

    #[test]
    fn a_lost_quorum_costs_one_pod_until_the_template_starts() {
        let served = || {
            let mut old = pod("old", "stuck");
            old.0["status"]["conditions"][0]["lastTransitionTime"] = json!("2026-01-01T00:00:00Z");
            old
        };
        for (third, expected) in [
            (Some(served()), 1_usize),
            (None, 0),
            (Some(pod("new", "waiting")), 0),
            (Some(pod("new", "stuck")), 2),
        ] {
            let mut pods = vec![served(), served()];
            pods.extend(third);
            let found = obstacles(&pods, 3, ("new", pods[0].spec()), |pod| pod.0.name() == "stuck");
            assert_eq!(found.len(), expected);
        }
    }
}
