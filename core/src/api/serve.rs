//! The ways to call a handler, which a row chooses from, and the waits that handlers share.

use crate::base::{Call, Need, Needs, Scarce, Stop};
use crate::metadata::draft::Admin;
use crate::node::{Node, TurnContext};
use crate::response::Response;
use crate::waits::Served;
use sordini_btree::BTreeSet;
use sordini_log::{LogId, Mono, Room};
use sordini_wire::message::Message;
use sordini_wire::primitive::Reader;

/// Decodes a body, then hands it to its handler.
pub(super) fn decoded<M: Message>(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    mut body: Reader,
    handle: fn(&mut Node, &mut TurnContext<'_>, Call, M) -> Result<Served, Stop>,
) -> Result<Served, Stop> {
    let request = M::decode(&mut body, call.version)?;
    handle(node, ctx, call, request)
}

/// Decodes a body and lends its handler the committed metadata. A handler that wants a change is
/// called again on the controller, with the proposed metadata.
pub(super) fn administered<M: Message, A: Into<Response>>(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    mut body: Reader,
    answer: fn(&mut Admin<'_>, &M, i16) -> A,
) -> Result<Served, Stop> {
    let request = M::decode(&mut body, call.version)?;
    if let Some(seen) = node.read_metadata(ctx, |admin| answer(admin, &request, call.version)) {
        return Ok(Served::now(seen));
    }
    needs_controller(node)?;
    let (answer, need) = node.propose(ctx, |admin| answer(admin, &request, call.version));
    Ok(Served::after(need, answer))
}

/// Decodes a body and lends its handler the proposed metadata. The response waits until what the
/// handler saw and changed is committed. Like a Produce, the request waits for journal capacity.
pub(super) fn changed<M: Message, A: Into<Response>>(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    mut body: Reader,
    answer: fn(&mut Admin<'_>, &M, i16) -> A,
) -> Result<Served, Stop> {
    needs_controller(node)?;
    wait_for_room(node, ctx)?;
    let request = M::decode(&mut body, call.version)?;
    let (answer, need) = node.propose(ctx, |admin| answer(admin, &request, call.version));
    Ok(Served::after(everywhere(node, need), answer))
}

/// Like [`changed`], for a request that has its own timeout.
pub(super) fn changed_in_time<M: Message, A: Into<Response>>(
    node: &mut Node,
    ctx: &mut TurnContext<'_>,
    call: Call,
    mut body: Reader,
    answer: fn(&mut Admin<'_>, &M, i16) -> A,
    timeout_ms: fn(&M) -> i32,
) -> Result<Served, Stop> {
    needs_controller(node)?;
    wait_for_room(node, ctx)?;
    let request = M::decode(&mut body, call.version)?;
    let (answer, need) = node.propose(ctx, |admin| answer(admin, &request, call.version));
    let due = Some(due(ctx, timeout_ms(&request)));
    Ok(Served::Answer { answer: answer.into(), needs: everywhere(node, need), due })
}

/// What the response to a change waits for: its commit, and its propagation to all nodes.
pub(super) fn everywhere(node: &Node, committed: Need) -> Needs {
    [committed]
        .into_iter()
        .chain(node.controller.propagation_need(&node.replicas, &node.local))
        .collect()
}

/// The first item for each key. Repeating a short name must not repeat a long description.
pub(super) fn distinct<T, K: Ord>(mut items: Vec<T>, key: impl Fn(&T) -> K) -> Vec<T> {
    if items.len() > 1 {
        let mut seen = BTreeSet::new();
        items.retain(|item| seen.insert(key(item)));
    }
    items
}

/// Only one node changes the metadata.
pub fn needs_controller(node: &Node) -> Result<(), Stop> {
    let is_open = node.replicas.is_controller() && !node.replicas.transfers.has(LogId::METADATA);
    if is_open { Ok(()) } else { Err(Stop::Elsewhere) }
}

/// The deadline of a request. Time spent waiting for journal capacity counts.
pub(super) fn due(ctx: &TurnContext<'_>, timeout_ms: i32) -> Mono {
    let left_ms = (timeout_ms.max(0) as u64).saturating_sub(ctx.request.stalled_ms);
    ctx.now.mono.after_ms(left_ms.max(TIMEOUT_MS_MIN))
}

/// The shortest timeout, ms. Clients expect Kafka's page cache, but a response here needs a sync.
const TIMEOUT_MS_MIN: u64 = 100;

/// [`wait_for_room`] for the leader of any of `logs`. Any other node redirects the client at once:
/// its stalled disk may be why the leaders have moved.
pub(super) fn wait_as_leader(
    node: &Node,
    ctx: &TurnContext<'_>,
    logs: impl Iterator<Item = LogId>,
) -> Result<(), Stop> {
    match node.replicas.room_for(&node.local, logs) {
        Room::Full => wait_for_room(node, ctx),
        _ => Ok(()),
    }
}

/// The same for the coordinator of `key`.
pub(super) fn wait_as_coordinator(
    node: &Node,
    ctx: &TurnContext<'_>,
    topic: &str,
    key: &str,
) -> Result<(), Stop> {
    let Err(wait) = wait_for_room(node, ctx) else { return Ok(()) };
    if is_coordinated_elsewhere(node, topic, key) { Ok(()) } else { Err(wait) }
}

/// Whether a request for `key` gets NOT_COORDINATOR. It must then wait for nothing.
pub(super) fn is_coordinated_elsewhere(node: &Node, topic: &str, key: &str) -> bool {
    node.local.is_clustered() && node.coordinators.is_elsewhere(&node.replicas, topic, key)
}

/// Delays a small write while the journal is full, but only briefly: exceeding the capacity by so
/// little is better than never responding.
pub(super) fn wait_for_room(node: &Node, ctx: &TurnContext<'_>) -> Result<(), Stop> {
    match node.room() == Room::Full && ctx.request.stalled_ms < CHANGE_WAIT_MS {
        true => Err(Stop::Stalled { scarce: Scarce::Room, wait_ms: CHANGE_WAIT_MS }),
        false => Ok(()),
    }
}

/// How long a change of the metadata waits for room.
const CHANGE_WAIT_MS: u64 = 5000;
