//! Draws a seed's faults.
//!
//! Each seed enables only some kinds of fault (swarm testing), so that schedules differ in
//! character. Every fault ends, and at most one takes a node away, so a majority remains.

use super::hidden::{FINAL_MOMENTS, TRANSACTION_AGE};
use super::moments::{ABSENCE_MOMENTS, FETCHES, MOMENTS, SHARE_MOMENTS, SLOW_MOMENTS};
use super::moments::{About, Moment, NEED_ACKS_ALL};
use crate::testing::fault::BEYOND_SESSION;
use crate::testing::{Action, Fault, FaultKind, When};
use serde_json::{Value, json};
use sordini_sim_disk::chance::Chance;

/// How many clients a fault of a single request may hit. Without a limit it would never end for an
/// application that takes a new client ID after each error.
const CLIENTS_MAX: u64 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Error,
    Disconnect,
    Delay,
    Outage,
    Rebalance,
    Restart,
    NodeFailure,
    Move,
    // These are not among `KINDS`: they are drawn on top of them.
    Final,
    Absence,
    SlowInput,
}

const KINDS: [Kind; 8] = [
    Kind::Error,
    Kind::Disconnect,
    Kind::Delay,
    Kind::Outage,
    Kind::Rebalance,
    Kind::Restart,
    Kind::NodeFailure,
    Kind::Move,
];

/// What can strike an acknowledgement. The seed may have its one node failure already.
const SHARE_KINDS: [Kind; 6] =
    [Kind::Error, Kind::Disconnect, Kind::Delay, Kind::Outage, Kind::Restart, Kind::Move];

/// The faults of `seed` for a broker with `nodes` nodes. They name no topic, client or group.
pub fn schedule(seed: u64, nodes: usize) -> Vec<Fault> {
    draw(seed, false).into_iter().filter(|fault| fits(fault, nodes)).collect()
}

/// Whether a broker has enough nodes for a fault.
pub(super) fn fits(fault: &Fault, nodes: usize) -> bool {
    match fault.kind {
        FaultKind::Action(Action::MoveLeader { .. } | Action::MoveCoordinator { .. }) => nodes >= 2,
        FaultKind::Action(Action::Cut { .. }) => nodes >= 3,
        _ => true,
    }
}

/// The faults of `seed` for a broker with enough nodes for all of them.
pub(super) fn draw(seed: u64, transient_only: bool) -> Vec<Fault> {
    let mut faults = draw_disruptions(seed, transient_only);
    // The oldest due fault strikes, so the others come first and keep their moments.
    let chance = &mut Chance::new(seed, 3);
    if chance.odds(1, 3) {
        faults.push(fault(Kind::Absence, ABSENCE_MOMENTS, chance));
        faults.push(fault(Kind::SlowInput, SLOW_MOMENTS, chance));
    }
    faults
}

/// All of them but a member's absence.
fn draw_disruptions(seed: u64, transient_only: bool) -> Vec<Fault> {
    let chance = &mut Chance::new(seed, 0);
    let mut kinds = KINDS.to_vec();
    for _ in 0..chance.within(2..6) {
        kinds.remove(chance.index(kinds.len()));
    }
    let (count, mut faults) = (chance.within(3..6) as usize, Vec::new());
    // Faults that need a cluster come on top, so that a single node gets as many as it can have.
    while faults.iter().filter(|fault| fits(fault, 1)).count() < count {
        let kind = *chance.pick(&kinds);
        if matches!(kind, Kind::NodeFailure | Kind::Move) {
            kinds.retain(|other| *other != kind);
        }
        faults.push(fault(kind, MOMENTS, chance));
    }
    // These come last and have their own streams, so they change none of the faults above.
    let chance = &mut Chance::new(seed, 1);
    if chance.odds(1, 2) {
        faults.push(fault(*chance.pick(&SHARE_KINDS), SHARE_MOMENTS, chance));
    }
    let chance = &mut Chance::new(seed, 2);
    if chance.odds(1, 2) && !transient_only {
        faults.push(fault(Kind::Final, FINAL_MOMENTS, chance));
    }
    faults
}

impl Kind {
    fn can_strike(self, moment: &Moment) -> bool {
        match self {
            Kind::Error => !moment.errors.is_empty(),
            // Requests that keep taking effect without a response are not an outage.
            Kind::Outage => moment.when == When::Before,
            // The client must be a member already. Its fetches are aimed at its group too.
            Kind::Rebalance if moment.apis == FETCHES => moment.has_records,
            Kind::Rebalance => moment.about == About::Group && moment.apis != ["JoinGroup"],
            Kind::Restart | Kind::Move => moment.about != About::Cluster,
            Kind::Disconnect | Kind::Delay | Kind::NodeFailure => true,
            Kind::Final | Kind::Absence | Kind::SlowInput => true,
        }
    }
}

fn fault(kind: Kind, moments: &[Moment], chance: &mut Chance) -> Fault {
    let moments = moments.iter().filter(|moment| kind.can_strike(moment));
    let weighted: Vec<_> = moments.flat_map(|m| (0..m.weight).map(move |_| m)).collect();
    let moment = *chance.pick(&weighted);
    let nth = match (moment.recurs, chance.below(10)) {
        (false, 0..8) => 1,
        (false, _) => 2,
        (true, 0..7) => chance.within(1..4),
        (true, 7..9) => chance.within(4..11),
        (true, _) => chance.within(11..101),
    };
    let (mut fault, effect) = effect(kind, moment, chance);
    fault["match"]["api"] = match moment.apis {
        [api] => json!(api),
        apis => json!(apis),
    };
    if moment.has_records {
        fault["match"]["records"] = json!(true);
    }
    if moment.is_transactional {
        fault["match"]["transactional_id"] = json!("*");
    }
    let error = fault["do"]["error"].as_str().filter(|_| moment.apis == ["Produce"]);
    if error.is_some_and(|error| NEED_ACKS_ALL.contains(&error)) {
        fault["match"]["acks"] = json!("all");
    }
    fault["when"] = json!(moment.when);
    fault["nth"] = json!(nth);
    fault["note"] = json!(format!("{}, {effect}.", moment.words.replace("{}", &ordinal(nth))));
    serde_json::from_value(fault).expect("a drawn fault is valid")
}

/// The fields that say what a fault does and when it ends, and the same in words.
fn effect(kind: Kind, moment: &Moment, chance: &mut Chance) -> (Value, String) {
    let per_client = |effect: Value| json!({ "do": effect, "total": CLIENTS_MAX });
    let once = |effect: Value| json!({ "do": effect, "total": 1 });
    let action = |action: Value| once(json!({ "action": action }));
    match kind {
        Kind::Error => {
            let (error, times) = (chance.pick(moment.errors), *chance.pick(&[1, 1, 3]));
            let total = times * CLIENTS_MAX;
            let fault = json!({ "do": { "error": error }, "times": times, "total": total });
            let repeated = if times > 1 { format!(", {times} times") } else { String::new() };
            (fault, format!("the broker responds with {error}{repeated}"))
        }
        Kind::Disconnect if moment.when == When::After && chance.odds(1, 3) => {
            (per_client(json!("cut")), "the connection breaks within the response".into())
        }
        Kind::Disconnect => (per_client(json!("disconnect")), "the connection closes".into()),
        Kind::Delay => {
            let time = chance.pick(&["100ms", "300ms", "1s", "3s"]);
            (per_client(json!({ "delay": time })), format!("the connection stalls for {time}"))
        }
        Kind::Outage => {
            let time = chance.pick(&["500ms", "2s", "3s", "5s"]);
            let (effect, words) = match moment.errors.is_empty() || chance.odds(1, 3) {
                true => (json!("disconnect"), "a closed connection"),
                false => {
                    let error = *chance.pick(moment.errors);
                    (json!({ "error": error }), error)
                }
            };
            let words = format!("an outage begins: for {time}, all such requests get {words}");
            (json!({ "do": effect, "for": time }), words)
        }
        Kind::Final => match moment.errors {
            [error, ..] => (
                per_client(json!({ "error": error })),
                format!("the request fails for good, as after a client timeout ({error})"),
            ),
            [] => (action(json!({ "do": "age", "by": TRANSACTION_AGE })), "it times out".into()),
        },
        Kind::Rebalance => {
            (action(json!({ "do": "rebalance" })), "the member is evicted from its group".into())
        }
        Kind::Absence => {
            let time = chance.pick(&["500ms", "1s", "2s", "3s"]);
            let words = format!("the member goes away, for {time} beyond the end of its session");
            (once(json!({ "delay": format!("{BEYOND_SESSION}{time}") })), words)
        }
        Kind::SlowInput => {
            let (delay, time) = (chance.pick(&["30ms", "100ms"]), chance.pick(&["2s", "5s"]));
            let words = format!("producers are slow: for {time}, each write takes {delay}");
            (json!({ "do": { "delay": delay }, "for": time }), words)
        }
        Kind::Restart => (once(json!("restart")), "the application is killed and restarted".into()),
        Kind::NodeFailure => {
            let time = chance.pick(&["300ms", "1s", "3s"]);
            let (name, words) = chance.pick(&[
                ("crash", "crashes and stays down"),
                ("stop", "shuts down"),
                ("cut", "is cut off from its peers"),
            ]);
            (action(json!({ "do": name, "for": time })), format!("the node {words} for {time}"))
        }
        Kind::Move => {
            let (name, role) = match moment.about {
                About::Partition => ("move_leader", "partition's leadership"),
                About::Transaction => ("move_coordinator", "transaction coordinator"),
                About::Group | About::Cluster => ("move_coordinator", "group coordinator"),
            };
            (action(json!({ "do": name })), format!("the {role} moves to another node"))
        }
    }
}

fn ordinal(number: u64) -> String {
    let suffix = match (number % 100, number % 10) {
        (11..=13, _) => "th",
        (_, 1) => "st",
        (_, 2) => "nd",
        (_, 3) => "rd",
        _ => "th",
    };
    format!("{number}{suffix}")
}

#[cfg(test)]
mod tests {
    use super::super::faults_file::{format_faults, parse_faults};
    use super::super::hidden::FINAL_ERROR;
    use super::*;
    use std::collections::BTreeSet;

    const SEEDS: std::ops::Range<u64> = 0..1000;

    #[test]
    fn a_schedule_is_a_short_valid_faults_file_that_names_nothing() {
        for seed in SEEDS {
            let faults = schedule(seed, 3);
            assert_eq!(faults, schedule(seed, 3));
            assert_eq!(parse_faults(&format_faults(&faults)).unwrap(), faults);
            assert!((3..=11).contains(&faults.len()), "seed {seed}");
            assert!(schedule(seed, 1).len() >= 3, "seed {seed}");
            for Fault { matches, note, .. } in faults {
                assert_eq!((matches.topic, matches.client, matches.group), (None, None, None));
                assert!(matches.transactional_id.is_none_or(|pattern| pattern == "*"));
                assert!(note.is_some_and(|note| !note.contains('{')));
            }
        }
    }

    #[test]
    fn errors_about_replicas_hit_only_producers_that_wait_for_them() {
        let mut seen = BTreeSet::new();
        for fault in SEEDS.flat_map(|seed| schedule(seed, 3)) {
            match fault.kind {
                FaultKind::Error(name) if fault.matches.api == ["Produce"] => {
                    let expected =
                        (!["NOT_LEADER_OR_FOLLOWER", FINAL_ERROR].contains(&&*name)).then_some(-1);
                    assert_eq!(fault.matches.acks, expected, "{name}");
                    seen.insert(name);
                }
                _ => assert_eq!(fault.matches.acks, None),
            }
        }
        assert_eq!(seen.len(), 5, "{seen:?}");
    }

    #[test]
    fn every_fault_ends_and_a_majority_remains() {
        for seed in SEEDS {
            let mut nodes_lost = 0;
            for fault in schedule(seed, 3) {
                assert!(fault.total.is_some() || fault.duration.is_some(), "{fault:?}");
                if let FaultKind::Action(
                    Action::Crash { duration, .. }
                    | Action::Stop { duration, .. }
                    | Action::Cut { duration, .. },
                ) = &fault.kind
                {
                    assert!(duration.is_some(), "{fault:?}");
                    nodes_lost += fault.total.unwrap();
                }
            }
            assert!(nodes_lost <= 1, "seed {seed}");
        }
    }

    #[test]
    fn fifty_seeds_draw_every_effect_that_the_nodes_allow() {
        let effects = |nodes| {
            let name = |fault: Fault| match json!(fault.kind) {
                Value::String(name) => name,
                Value::Object(fields) => match fields.get("action") {
                    Some(action) => format!("action {}", action["do"].as_str().unwrap()),
                    None => fields.keys().next().unwrap().clone(),
                },
                other => panic!("{other}"),
            };
            let names = (1..=50).flat_map(|seed| schedule(seed, nodes)).map(name);
            Vec::from_iter(names.collect::<BTreeSet<_>>()).join(", ")
        };
        let others = "action rebalance, action stop, cut, delay, disconnect, error, restart";
        let moves = "action move_coordinator, action move_leader";
        assert_eq!(effects(1), format!("action age, action crash, {others}"));
        assert_eq!(effects(2), format!("action age, action crash, {moves}, {others}"));
        assert_eq!(effects(3), format!("action age, action crash, action cut, {moves}, {others}"));
    }

    /// The manual and CI logs name seeds, so a change of their meaning must be deliberate.
    #[test]
    fn a_seed_keeps_its_meaning() {
        let notes: Vec<_> = schedule(1, 3).into_iter().filter_map(|fault| fault.note).collect();
        let expected = [
            "Between a fetch and a client's 3rd offset commit, the node shuts down for 3s.",
            "While a client's 2nd fetch with records is on its way, the member is evicted from its \
             group.",
            "Before a client's 2nd metadata request, an outage begins: for 5s, all such requests \
             get a closed connection.",
        ];
        assert_eq!(notes[..3], expected);
    }

    #[test]
    fn fifty_seeds_draw_an_absence_at_each_moment_after_their_other_faults() {
        let mut places = BTreeSet::new();
        for (seed, transient_only) in (1..=50).flat_map(|seed| [(seed, false), (seed, true)]) {
            let (all, others) =
                (draw(seed, transient_only), draw_disruptions(seed, transient_only));
            assert!(all.starts_with(&others), "seed {seed}");
            if let [absence, slow] = &all[others.len()..] {
                assert!(matches!(&absence.kind, FaultKind::Delay(d) if d.starts_with("session+")));
                assert!(slow.matches.api == ["Produce"] && slow.duration.is_some());
                places.insert(absence.matches.api.clone());
            }
        }
        assert_eq!(places.len(), ABSENCE_MOMENTS.len());
    }

    #[test]
    fn fifty_seeds_draw_every_final_fault_and_faults_for_acknowledgements() {
        let (mut finals, mut acknowledgements) = (BTreeSet::new(), BTreeSet::new());
        for seed in 1..=50 {
            let (all, transient) = (draw_disruptions(seed, false), draw_disruptions(seed, true));
            assert!(all.starts_with(&transient), "seed {seed}");
            let place = |fault: &Fault| (fault.matches.api.join(","), fault.when == When::After);
            finals.extend(all[transient.len()..].iter().map(place));
            let places = transient.iter().map(place);
            acknowledgements.extend(places.filter(|(api, _)| api == "ShareAcknowledge"));
        }
        assert_eq!((finals.len(), acknowledgements.len()), (FINAL_MOMENTS.len(), 2));
    }
}
