//! The table of requests tells the truth: what it calls varied is varied by that load.

use sordini_sim::requests::{REQUESTS, Said, Values};
use sordini_sim::scenario::Scenario;
use sordini_sim::world::World;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The fields that a load does not vary with any parameters that the first seeds draw.
fn constant_fields(load: &'static str) -> Vec<String> {
    let row = sordini_sim::load::LOADS.iter().find(|row| row.name == load).expect("a load");
    let (mut all, mut constant) = (Said::default(), Vec::new());
    for seed in 0..48 {
        let mut chance = sordini_sim::chance::Chance::new(seed, 0);
        let own = (row.draw)(&mut chance);
        let text = format!(
            "title = \"{load}\"\nspan = \"8s\"\ntopic = {{ name = \"t\", partitions = 3 }}\n\
             [broker]\n\"group.min.session.timeout.ms\" = 1\n\"group.initial.rebalance.delay.ms\" = 0\n\
             \"group.consumer.session.timeout.ms\" = 1000\n\
             [[load]]\nkind = \"{load}\"\nrate = \"60/s\"\nclients = 3\n{own}\
             [[load]]\nkind = \"produce\"\nrate = \"20/s\"\n\
             [[fault]]\nkind = \"process_crash\"\ntimes = 2\nwhen = \"2s..6s\"\n"
        );
        let scenario = Arc::new(Scenario::parse(load, &text).expect("a scenario"));
        let mut world = World::new(seed, Arc::clone(&scenario));
        world.said = Some(Said::default());
        while world.next().is_some_and(|(at, _)| at <= scenario.span) {
            world.step().unwrap_or_else(|failure| panic!("{load}, seed {seed}: {failure}"));
        }
        for (field, values) in world.said.expect("set above").0 {
            let known: &mut Values = all.0.entry(field).or_default();
            known.seen.extend(values.seen);
            known.items_max = known.items_max.max(values.items_max);
        }
        constant = unvaried(load, &all);
        if constant.is_empty() {
            break;
        }
    }
    constant
}

/// The fields that the table calls varied by a load, and that have had only one value.
fn unvaried(load: &str, said: &Said) -> Vec<String> {
    let mut wrong = Vec::new();
    for request in REQUESTS {
        let own = request.varied.iter().filter(|(by, _)| *by == load);
        for field in own.flat_map(|(_, fields)| fields.split_whitespace()) {
            let values = said.0.get(&(request.api, field.to_owned()));
            let is_varied = values.is_some_and(|values| match values.items_max {
                Some(most) => most > 1,
                None => values.seen.len() > 1,
            });
            if !is_varied {
                wrong.push(format!("{load} {} {field}: {values:?}", request.api));
            }
        }
    }
    wrong
}

#[test]
fn what_the_table_calls_varied_is_varied_by_that_load() {
    let varied = REQUESTS.iter().flat_map(|request| request.varied);
    let loads: BTreeSet<&str> = varied.map(|(load, _)| *load).collect();
    let wrong: Vec<String> = loads.into_iter().flat_map(constant_fields).collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
