//! Counts client connections against the limits of the broker, each listener and each address.

use sordini_core::config::connections::{Capacity, ConnectionLimits};
use sordini_core::seam::{ListenerId, Mono};
use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::time::Duration;

/// The time over which new connections are counted.
const WINDOW: Duration = Duration::from_secs(1);

/// The connections of one listener, or of all.
#[derive(Clone, Copy, Default)]
struct Count {
    open: u32,
    /// Accepted in the current window.
    recent: u32,
}

impl Count {
    fn has_room(self, capacity: Capacity) -> bool {
        self.open < capacity.open && self.recent < capacity.rate
    }
}

/// See the module. The peer port is neither counted nor limited.
#[derive(Default)]
pub(crate) struct Admission {
    pub limits: ConnectionLimits,
    all: Count,
    listeners: BTreeMap<ListenerId, Count>,
    addresses: HashMap<IpAddr, u32>,
    /// When the current window ends; none if nobody came in it.
    window: Option<Mono>,
}

impl Admission {
    /// Begins a new window if the last one is over.
    pub fn advance(&mut self, now: Mono) {
        if self.window.take_if(|until| *until <= now).is_some() {
            let counts = self.listeners.values_mut().chain([&mut self.all]);
            counts.for_each(|count| count.recent = 0);
        }
    }

    /// When a rate that is used up allows connections again.
    pub fn deadline(&self) -> Option<Mono> {
        let is_spent =
            |(id, count): (&ListenerId, &Count)| count.recent >= self.limits.of_listener(*id).rate;
        let waits =
            || self.all.recent >= self.limits.broker.rate || self.listeners.iter().any(is_spent);
        self.window.filter(|_| waits())
    }

    /// Whether `max.connections` of the broker is reached.
    pub fn is_full(&self) -> bool {
        self.all.open >= self.limits.broker.open
    }

    /// Whether a listener may accept a connection now.
    pub fn has_room(&self, listener: ListenerId) -> bool {
        let own = self.listeners.get(&listener).copied().unwrap_or_default();
        listener == ListenerId::PEERS
            || self.all.has_room(self.limits.broker)
                && own.has_room(self.limits.of_listener(listener))
    }

    /// Counts a connection, or gives the limit of its address if that is reached.
    pub fn enter(&mut self, now: Mono, listener: ListenerId, ip: IpAddr) -> Result<(), u32> {
        if listener == ListenerId::PEERS {
            return Ok(());
        }
        let (ip, limit) = (ip.to_canonical(), self.limits.of_address(ip));
        if self.addresses.get(&ip).copied().unwrap_or(0) >= limit {
            return Err(limit);
        }
        *self.addresses.entry(ip).or_default() += 1;
        self.window.get_or_insert(now + WINDOW);
        for count in [self.listeners.entry(listener).or_default(), &mut self.all] {
            (count.open, count.recent) = (count.open + 1, count.recent + 1);
        }
        Ok(())
    }

    /// A connection that has entered is closed.
    pub fn leave(&mut self, listener: ListenerId, ip: IpAddr) {
        let Some(own) = self.listeners.get_mut(&listener) else { return };
        own.open -= 1;
        self.all.open -= 1;
        let ip = ip.to_canonical();
        if let Some(left @ 1..) = self.addresses.remove(&ip).map(|open| open - 1) {
            self.addresses.insert(ip, left);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: ListenerId = ListenerId(0);
    const B: ListenerId = ListenerId(1);
    const IP: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

    #[test]
    fn a_spent_rate_holds_clients_back_until_the_next_window() {
        let mut admission = Admission::default();
        admission.limits.broker.rate = 2;
        admission.enter(Mono(0), A, IP).unwrap();
        assert_eq!((admission.has_room(B), admission.deadline()), (true, None));
        admission.enter(Mono(5), B, IP).unwrap();
        admission.leave(A, IP);
        admission.advance(Mono(6));
        assert_eq!((admission.has_room(A), admission.deadline()), (false, Some(Mono(0) + WINDOW)));
        assert!(admission.has_room(ListenerId::PEERS));
        admission.advance(Mono(0) + WINDOW);
        assert_eq!((admission.has_room(A), admission.deadline()), (true, None));
    }

    #[test]
    fn a_full_listener_or_address_does_not_affect_others() {
        let mut admission = Admission::default();
        admission.limits.listeners.push((A, Capacity { open: 1, ..Capacity::default() }));
        admission.limits.per_ip = 2;
        admission.enter(Mono(0), A, IP).unwrap();
        assert_eq!((admission.has_room(A), admission.has_room(B)), (false, true));
        admission.enter(Mono(0), B, IP).unwrap();
        assert_eq!(admission.enter(Mono(0), B, IP), Err(2));
        assert_eq!(admission.enter(Mono(0), ListenerId::PEERS, IP), Ok(()));
        admission.leave(ListenerId::PEERS, IP);
        admission.leave(A, IP);
        assert_eq!((admission.has_room(A), admission.enter(Mono(0), A, IP)), (true, Ok(())));
    }
}
