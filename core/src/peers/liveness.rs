//! Failure detection: which peers and connections work, and the way around a broken link.
//!
//! Both connections carry heartbeats, and each [`Status`] says what its sender receives. So a node
//! learns when its own connection has stalled, closes it and dials again.

use super::frame::{Frame, Hello};
use super::status::{Link, Status};
use super::{Peer, Peers, State};
use crate::base::{Condition, ConnId};
use crate::seam::Lane;
use sordini_log::Mono;
use sordini_mutant::mutant;
use sordini_raft::NodeId;

/// After so many silent ticks a peer is suspected, and its leaderships are contested.
const SUSPECT_TICKS: u16 = 5;
/// After so many it is gone, though its connections stand.
const GONE_TICKS: u16 = 30;
/// Each false suspicion doubles [`SUSPECT_TICKS`], up to so many more ticks.
const MARGIN_TICKS_MAX: u16 = 35;
/// The margin shrinks by one tick in so many.
const MARGIN_DECAY_TICKS: u64 = 10;
/// The connection for records carries a heartbeat every so many ticks.
const PING_TICKS: u64 = 3;
/// The longest round trips that count as working, by lane. A queue that only grows delivers bytes
/// all the time, and no request in time.
const DELAY_TICKS_MAX: [u16; 2] = [15, 50];
/// After so many silent ticks a connection is reported as not received.
const STALLED_TICKS: u16 = 10;
/// A connection that its receiver has not confirmed for so many ticks is closed, by lane.
const REDIAL_TICKS: [u16; 2] = [GONE_TICKS, 20];
/// So is one with so long a round trip: old heartbeats in its queue would keep a leader in office
/// long after it has resigned.
const BACKLOG_TICKS: u16 = 45;
/// The first timeout doubles so often while no connection is confirmed: the link may only be slow.
const REDIAL_DOUBLINGS_MAX: u8 = 2;
/// A link stays up for so many ticks of trouble, which covers a reconnect.
const LINK_GRACE_TICKS: u8 = 10;
/// A link that was late for that long must work for so many ticks before it is up again. Each
/// reconnect empties its queue, and leaderships would follow it back and forth.
const PROBATION_TICKS: u8 = 60;
/// The same holds if two connections for records work at first and time out within so many ticks.
/// Such a link carries heartbeats, and may never deliver a large Append.
const RELAPSE_TICKS: u8 = 100;

/// What is known of one peer's health.
#[derive(Clone, Debug, Default)]
pub(super) struct Liveness {
    /// Its last status; none from a release that sends none.
    status: Option<Status>,
    /// Ticks since bytes came from it, by lane.
    silent: [u16; 2],
    /// The last tick that came from it, by lane.
    echo: [u64; 2],
    /// Added to all timeouts since it was suspected wrongly, as happens on starved CPUs.
    margin: u16,
    /// Timeouts in a row, by lane.
    redials: [u8; 2],
    /// Ticks for which the link still counts as up.
    grace: u8,
    /// Ticks in a row in which it was heard, but late.
    late: u8,
    /// Ticks for which the link must still work before it counts as up.
    probation: u8,
    /// Ticks for which another timeout of the connection for records is a relapse.
    relapse: u8,
    /// Ticks for which it has been healthy and its link up.
    healthy: u32,
}

impl Liveness {
    /// Bytes have arrived on a lane.
    pub fn received(&mut self, lane: Lane, is_current: bool) {
        let silent = std::mem::take(&mut self.silent[lane as usize]);
        if lane == Lane::Words && is_current && silent >= SUSPECT_TICKS + self.margin {
            self.margin = (2 * self.margin + SUSPECT_TICKS).min(MARGIN_TICKS_MAX);
        }
    }

    /// Another process of the peer has connected.
    pub fn restarted(&mut self) {
        *self = Liveness { margin: self.margin, ..Liveness::default() };
    }

    /// Ticks since its last message.
    pub fn silence(&self) -> u16 {
        self.silent[Lane::Words as usize]
    }
}

impl Peer {
    fn is_connected(&self, silent_max: u16) -> bool {
        self.heard_on.is_some()
            && self.liveness.silence() < silent_max + self.liveness.margin
            && matches!(self.lanes[Lane::Words as usize].state, State::Open(_))
    }

    fn is_linked(&self) -> bool {
        self.liveness.grace > 0 && self.is_connected(GONE_TICKS)
    }

    fn is_timely(&self, lane: Lane) -> bool {
        let lane = lane as usize;
        self.liveness.status.is_none() || self.lanes[lane].delay <= DELAY_TICKS_MAX[lane]
    }

    fn receives(&self) -> [bool; 2] {
        let limit = STALLED_TICKS + self.liveness.margin;
        self.liveness.silent.map(|silent| self.heard_on.is_some() && silent < limit)
    }

    /// Whether it says that it receives what `me` sends, by lane.
    fn confirms(&self, me: NodeId) -> [bool; 2] {
        let status = self.liveness.status.as_ref();
        status.map_or([true; 2], |status| status.link(me).map_or([false; 2], |link| link.receives))
    }

    /// It has sent a heartbeat, which confirms some of this node's connections.
    fn confirm(&mut self, me: NodeId) {
        for (lane, is_confirmed) in self.confirms(me).into_iter().enumerate() {
            if is_confirmed {
                (self.lanes[lane].unconfirmed, self.liveness.redials[lane]) = (0, 0);
            }
        }
    }

    /// A tick has passed. Returns the connections that have timed out.
    fn age(&mut self, me: NodeId, decays: bool) -> [bool; 2] {
        let is_mutual = self.liveness.status.is_none()
            || self.receives() == [true; 2] && self.is_timely(Lane::Words);
        let works = self.is_connected(SUSPECT_TICKS) && is_mutual && self.confirms(me) == [true; 2];
        let is_late = self.is_connected(SUSPECT_TICKS) && !self.is_timely(Lane::Words);
        let liveness = &mut self.liveness;
        liveness.late = if is_late { liveness.late.saturating_add(1) } else { 0 };
        liveness.probation = match liveness.late >= LINK_GRACE_TICKS {
            true => PROBATION_TICKS,
            false => liveness.probation.saturating_sub(works.into()),
        };
        let works = works && liveness.probation == 0;
        liveness.grace = if works { LINK_GRACE_TICKS } else { liveness.grace.saturating_sub(1) };
        liveness.silent = liveness.silent.map(|silent| silent.saturating_add(1));
        liveness.margin = liveness.margin.saturating_sub(decays.into());
        let is_healthy = self.is_linked() && self.condition() == Condition::Healthy;
        self.liveness.healthy =
            if is_healthy { self.liveness.healthy.saturating_add(1) } else { 0 };
        let delay = self.lanes[Lane::Words as usize].delay;
        let is_backlogged = is_late && delay >= BACKLOG_TICKS + self.liveness.margin;
        let has_worked = self.liveness.redials[Lane::Records as usize] == 0;
        let timed_out = [0, 1].map(|lane| {
            let (way, redials) = (&mut self.lanes[lane], &mut self.liveness.redials[lane]);
            way.delay = way.delay.saturating_add(matches!(way.state, State::Open(_)).into());
            way.unconfirmed += u16::from(matches!(way.state, State::Open(_)));
            let is_over =
                way.unconfirmed >= (REDIAL_TICKS[lane] << *redials) + self.liveness.margin;
            *redials = (*redials + u8::from(is_over)).min(REDIAL_DOUBLINGS_MAX);
            mutant!(A02, is_over || is_backlogged, false)
        });
        self.liveness.relapse = self.liveness.relapse.saturating_sub(1);
        if timed_out[Lane::Records as usize] && has_worked && self.is_connected(SUSPECT_TICKS) {
            if self.liveness.relapse > 0 {
                self.liveness.probation = PROBATION_TICKS;
            }
            self.liveness.relapse = RELAPSE_TICKS;
        }
        timed_out
    }

    fn condition(&self) -> Condition {
        self.liveness.status.as_ref().map_or(Condition::Healthy, |status| status.condition)
    }

    /// Whether it is heard, and says that its link to `node` is up.
    fn reaches(&self, node: NodeId) -> bool {
        let status = self.liveness.status.as_ref();
        self.is_connected(SUSPECT_TICKS) && status.is_some_and(|status| status.reaches(node))
    }
}

impl Peers {
    /// Whether a node hears and is heard, or was until a moment ago.
    pub fn is_alive(&self, node: NodeId) -> bool {
        self.all.get(&node).is_some_and(|peer| peer.is_connected(GONE_TICKS))
    }

    /// Whether a node hears and is heard.
    pub fn is_heard(&self, node: NodeId) -> bool {
        self.all.get(&node).is_some_and(|peer| peer.is_connected(SUSPECT_TICKS))
    }

    /// Whether both connections with a node work in both directions.
    pub fn is_linked(&self, node: NodeId) -> bool {
        self.all.get(&node).is_some_and(Peer::is_linked)
    }

    /// Whether peer `from` says that its link to `to` is up.
    pub fn reaches(&self, from: NodeId, to: NodeId) -> bool {
        self.all.get(&from).is_some_and(|peer| peer.reaches(to))
    }

    /// Whether records go from one node to another without a long queue. Either may be this one.
    pub fn carries(&self, from: NodeId, to: NodeId) -> bool {
        if from == self.me {
            return self.all.get(&to).is_some_and(|p| p.is_linked() && p.is_timely(Lane::Records));
        }
        let link = self.all.get(&from).and_then(|peer| peer.liveness.status.as_ref()?.link(to));
        self.reaches(from, to) && link.is_some_and(|link| link.is_timely)
    }

    /// Whether a node is alive for this one, or for one of its peers.
    pub fn is_reachable(&self, node: NodeId) -> bool {
        self.is_alive(node) || self.all.values().any(|peer| peer.reaches(node))
    }

    /// Whether a node has announced its shutdown, and then closed its connections.
    pub fn has_stopped(&self, node: NodeId) -> bool {
        self.all.get(&node).is_some_and(|peer| {
            // Other peers vouch for it until their next status. Later, they mean its next process.
            let is_back = peer.liveness.silence() >= SUSPECT_TICKS && self.is_reachable(node);
            peer.condition() == Condition::Stopping && !self.is_alive(node) && !is_back
        })
    }

    /// The condition of a node that is alive.
    pub fn condition(&self, node: NodeId) -> Option<Condition> {
        self.all.get(&node).filter(|peer| peer.is_connected(GONE_TICKS)).map(Peer::condition)
    }

    /// For how many ticks a node has been healthy and linked.
    pub fn healthy_ticks(&self, node: NodeId) -> u32 {
        self.all.get(&node).map_or(0, |peer| peer.liveness.healthy)
    }

    /// For how many ticks what was sent on the connection for records may still be on its way.
    pub fn records_delay(&self, node: NodeId) -> u16 {
        let peer = self.all.get(&node).filter(|peer| peer.liveness.status.is_some());
        peer.map_or(0, |peer| peer.lanes[Lane::Records as usize].delay)
    }

    /// The bytes for a node's record connection that the kernel has not taken yet.
    pub(crate) fn unsent_record_bytes(&self, node: NodeId) -> u64 {
        self.all.get(&node).map_or(0, |peer| peer.lanes[Lane::Records as usize].waiting)
    }

    /// The round trip of control messages to a node, in ticks. The echo adds up to two.
    pub fn round_trip(&self, node: NodeId) -> u16 {
        let peer = self.all.get(&node).filter(|peer| peer.liveness.status.is_some());
        let delay = peer.map_or(0, |peer| peer.lanes[Lane::Words as usize].delay);
        delay.min(DELAY_TICKS_MAX[Lane::Words as usize]).saturating_sub(2)
    }

    /// The shortest round trip to a node that is alive. It grows when this node or all are slow.
    pub fn overload(&self) -> u16 {
        let alive = self.all.keys().filter(|node| self.is_alive(**node));
        alive.map(|node| self.round_trip(*node)).min().unwrap_or(0)
    }

    /// The largest margin that false suspicions have added to a peer's timeouts, in ticks.
    pub fn margin(&self) -> u16 {
        self.all.values().map(|peer| peer.liveness.margin).max().unwrap_or(0)
    }

    /// The connection on which a node's control messages arrive. Some are lost when it changes.
    pub fn heard_on(&self, node: NodeId) -> Option<ConnId> {
        self.all.get(&node)?.heard_on
    }

    /// Closes stalled connections, and sends heartbeats. `ticks` counts the calls.
    pub fn tick(&mut self, now: Mono, ticks: u64, condition: Condition) {
        let decays = ticks.is_multiple_of(MARGIN_DECAY_TICKS);
        for peer in self.all.values_mut() {
            let timed_out = peer.age(self.me, decays);
            for (way, _) in peer.lanes.iter_mut().zip(timed_out).filter(|(_, is_over)| *is_over) {
                self.refused.extend(way.abandon(now).map(|conn| (conn, None)));
            }
        }
        (self.condition, self.ticks) = (condition, ticks);
        let status = self.status();
        let alive = Frame::Alive { groups: self.durable };
        for peer in self.all.values_mut().filter(|_| self.is_admitted) {
            peer.send(Lane::Words, self.durable, &status, &[]);
            peer.send(Lane::Words, self.durable, &alive, &[]);
            if ticks.is_multiple_of(PING_TICKS) {
                peer.send(Lane::Records, self.durable, &Frame::Ping { tick: ticks }, &[]);
            }
        }
    }

    /// Sends a heartbeat ahead of the next tick.
    pub fn send_alive(&mut self, to: NodeId) {
        self.say(to, &self.status(), &[]);
        self.say(to, &Frame::Alive { groups: self.durable }, &[]);
    }

    fn status(&self) -> Frame {
        let link = |(node, peer): (&NodeId, &Peer)| Link {
            node: *node,
            receives: peer.receives(),
            echo: peer.liveness.echo,
            is_up: peer.is_linked(),
            is_timely: peer.is_timely(Lane::Records),
        };
        Frame::Status(Status {
            condition: self.condition,
            tick: self.ticks,
            links: self.all.iter().map(link).collect(),
        })
    }

    /// A peer has sent its status.
    pub fn status_received(&mut self, from: NodeId, status: Status) {
        let Some(peer) = self.all.get_mut(&from) else { return };
        let echoes = status.link(self.me).map_or([0; 2], |link| link.echo);
        for (way, echo) in peer.lanes.iter_mut().zip(echoes).filter(|(_, echo)| *echo > 0) {
            let delay = self.ticks.checked_sub(echo).and_then(|delay| u16::try_from(delay).ok());
            way.delay = way.delay.min(delay.unwrap_or(u16::MAX));
        }
        peer.liveness.echo[Lane::Words as usize] = status.tick;
        peer.liveness.status = Some(status);
    }

    /// A peer's heartbeat has arrived on its connection for records.
    pub fn ping_received(&mut self, from: NodeId, tick: u64) {
        if let Some(peer) = self.all.get_mut(&from) {
            peer.liveness.echo[Lane::Records as usize] = tick;
        }
    }

    /// A peer's heartbeat has arrived on its control connection.
    pub(super) fn heartbeat_received(&mut self, from: NodeId, conn: ConnId) {
        if let Some(peer) = self.all.get_mut(&from) {
            peer.heard_on = Some(conn);
            peer.liveness.received(Lane::Words, false);
            peer.confirm(self.me);
        }
    }

    /// The peer that relays control messages to `to`, if the direct way is broken.
    pub fn relay_to(&self, to: NodeId) -> Option<NodeId> {
        let peer = self.all.get(&to)?;
        if peer.is_connected(SUSPECT_TICKS) && peer.confirms(self.me)[Lane::Words as usize] {
            return None;
        }
        let can_relay = |peer: &Peer| peer.is_linked() && mutant!(A07, peer.reaches(to), false);
        self.all.iter().find(|(_, peer)| can_relay(peer)).map(|(node, _)| *node)
    }

    /// Sends a control message, through another node if need be.
    pub fn route(&mut self, to: NodeId, frame: Frame) {
        match self.relay_to(to) {
            None => self.say(to, &frame, &[]),
            Some(relay) => {
                self.say(relay, &Frame::Relay { from: self.me, to, frame: Box::new(frame) }, &[]);
            }
        }
    }

    /// A node that cannot connect has introduced itself through a relay.
    pub fn introduced_by_relay(&mut self, hello: Hello) {
        if let Some(peer) = self.all.get_mut(&hello.node) {
            peer.relayed_hello = Some(hello);
        }
    }
}
