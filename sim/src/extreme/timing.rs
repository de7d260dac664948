//! How long requests of 1 MiB hold a broker's event loop.
//!
//! Each array of each API is filled in turn, in its oldest and newest version, with as many items
//! as the broker decodes. The caller supplies the clock.

use super::actor::{self, tables};
pub use super::cluster::Stopwatch;
use super::cluster::{Cluster, Received};
use super::generate::{Fill, Huge};
use super::{Clients, setup};
use crate::chance::Chance;
use crate::failure::Failure;
use bytes::Bytes;
use sordini_core::acl::authorizer;
use sordini_core::api::{self, Row, TABLE};
use sordini_wire::api::{ApiKey, request_header_version};
use sordini_wire::message::Message;
use sordini_wire::message::header::RequestHeader;
use sordini_wire::primitive::{Reader, Writer};

const REQUEST_BYTES: usize = 1 << 20;
/// Partitions of the topic that requests name.
const PARTITIONS: i32 = 1000;

/// One request.
#[derive(Clone, Debug)]
pub struct Timed {
    /// Its API.
    pub api: &'static str,
    /// Its version.
    pub version: i16,
    /// The array that fills it, and how.
    pub shape: String,
    /// Items in that array.
    pub items: usize,
    /// Bytes of the response; `None` if there was none.
    pub response_bytes: Option<usize>,
    /// The longest turn from the request to its response, ns.
    pub longest_turn: u64,
}

/// Times all shapes of one API, each against a new broker with a live group and transaction.
///
/// # Errors
/// If the broker fails.
pub fn measure(api: &'static Row, stopwatch: Stopwatch) -> Result<Vec<Timed>, Failure> {
    let mut all = Vec::new();
    let mut versions = vec![*api.versions.start(), *api.versions.end()];
    versions.dedup();
    for version in versions {
        for array in 0.. {
            let before = all.len();
            for fill in [Fill::Duplicates, Fill::Distinct, Fill::UnderLongNames] {
                let huge = Huge { array, items: usize::MAX, fill };
                all.extend(measure_one(api, version, huge, stopwatch)?);
                // A request for over 10,000 partitions is refused at once. One for fewer is not.
                if (api.name, array, fill) == ("CreateTopics", 0, Fill::Distinct) {
                    all.extend(measure_one(api, version, Huge { items: 2800, ..huge }, stopwatch)?);
                }
            }
            if all.len() == before {
                break;
            }
        }
    }
    Ok(all)
}

/// The APIs to measure.
pub fn apis() -> &'static [Row] {
    TABLE
}

/// `None` if the request has no such array.
fn measure_one(
    api: &'static Row,
    version: i16,
    huge: Huge,
    stopwatch: Stopwatch,
) -> Result<Option<Timed>, Failure> {
    let mut setup = setup(1);
    setup.settings.insert("authorizer.class.name".into(), authorizer::CLASS.into());
    setup.settings.insert("allow.everyone.if.no.acl.found".into(), "true".into());
    let mut clients = Clients::new(Cluster::start(setup, 0)?, Chance::new(0, 0));
    let generate = |clients: &mut Clients, items| {
        clients.chance = Chance::new(0, 0);
        let mut generator = clients.generator(0, 0);
        generator.huge = Some(Huge { items, ..huge });
        let request = generator.request(api, version);
        generator.arrays.get(huge.array).map(|at| (format!("{}.{}", at.parent, at.field), request))
    };
    let Some((path, empty)) = generate(&mut clients, 0) else { return Ok(None) };
    warm_up(&mut clients)?;
    let sample = generate(&mut clients, 5000).expect("as before").1;
    let mut items = REQUEST_BYTES * 5000 / (sample.len().saturating_sub(empty.len())).max(5000);
    let items_max = clients.cluster.node(0).expect("it runs").request_items_max(api.key);
    items = items.min(items_max).min(huge.items);
    let request = loop {
        let request = generate(&mut clients, items).expect("as before").1;
        // Trailing bytes are ignored, but raise the decoder's memory budget.
        let padding = vec![0; REQUEST_BYTES.saturating_sub(request.len())];
        let request = Bytes::from([&request[..], &padding].concat());
        if request.len() == REQUEST_BYTES && decodes(api, version, &request, items_max)
            || items == 0
        {
            break request;
        }
        items = items * 19 / 20;
    };
    (clients.cluster.stopwatch, clients.cluster.longest_turn) = (stopwatch, 0);
    let conn = clients.send(0, api, version, &request)?;
    clients.cluster.run(1000)?;
    let response_bytes = clients.cluster.received.iter().find_map(|received| match received {
        (at, Received::Response(frame)) if *at == conn => Some(frame.len()),
        _ => None,
    });
    let shape = format!("{} ({:?})", path.trim_start_matches('.'), huge.fill);
    let longest_turn = clients.cluster.longest_turn;
    Ok(Some(Timed { api: api.name, version, shape, items, response_bytes, longest_turn }))
}

/// Gives the first actor a share session, a group with committed offsets and an open transaction.
fn warm_up(clients: &mut Clients) -> Result<(), Failure> {
    clients.actors[0].topic = "t0".into();
    clients.cluster.prepare(&[("t0", PARTITIONS)])?;
    clients.configure()?;
    let steps = [
        (actor::SHARE_GROUP_HEARTBEAT, 1),
        (actor::SHARE_FETCH, 2),
        (actor::JOIN_GROUP, 3),
        (actor::SYNC_GROUP, 3),
        (actor::OFFSET_COMMIT, 8),
        (actor::INIT_PRODUCER_ID, 4),
        (actor::ADD_PARTITIONS_TO_TXN, 3),
        (actor::PRODUCE, 9),
        (actor::ADD_OFFSETS_TO_TXN, 3),
    ];
    for (key, version) in steps {
        let api = api::row(key).expect("a served API");
        let mut generator = clients.generator(0, 0);
        if matches!(key, actor::OFFSET_COMMIT | actor::ADD_PARTITIONS_TO_TXN | actor::SHARE_FETCH) {
            generator.huge =
                Some(Huge { array: 1, items: PARTITIONS as usize, fill: Fill::Distinct });
        }
        let request = generator.request(api, version);
        clients.send(0, api, version, &request)?;
        clients.cluster.run(50)?;
        clients.receive()?;
        if !clients.tally.accepted.contains_key(api.name) {
            return Err(Failure::new(
                "harness",
                format!("a baseline {} request was rejected", api.name),
            ));
        }
    }
    Ok(())
}

fn decodes(api: &Row, version: i16, request: &Bytes, items_max: usize) -> bool {
    let mut reader = Reader::new(request.clone());
    let header = request_header_version(ApiKey(api.key), version).expect("a served API");
    RequestHeader::decode(&mut reader, header).expect("a generated header");
    reader.limit_request(items_max);
    (tables(api.key).0.copy)(&mut reader, version, &mut Writer::new(), version).is_ok()
}
