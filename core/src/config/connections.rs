//! Limits on client connections. They can change while the broker runs; the network enforces them.

use super::listener::{ListenerConfig, own_key};
use super::table::ValueError;
use crate::base::ListenerId;
use std::collections::BTreeMap;
use std::net::IpAddr;

/// The key of the limits of single addresses.
pub const OVERRIDES: &str = "max.connections.per.ip.overrides";
/// The key of the limit of every other address.
pub const PER_IP: &str = "max.connections.per.ip";
/// The key of the limit on open connections.
pub const OPEN: &str = "max.connections";
const RATE: &str = "max.connection.creation.rate";

/// Kafka's default of all these keys.
const UNLIMITED: u32 = i32::MAX as u32;

/// The limits of one listener, or of all together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Capacity {
    /// `max.connections`.
    pub open: u32,
    /// `max.connection.creation.rate`: new connections in a second.
    pub rate: u32,
}

/// All limits. None applies to the peer port, or a wrong one could split the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectionLimits {
    /// Of all client listeners together.
    pub broker: Capacity,
    /// Of listeners that have their own.
    pub listeners: Vec<(ListenerId, Capacity)>,
    /// `max.connections.per.ip`.
    pub per_ip: u32,
    /// `max.connections.per.ip.overrides`, sorted by address.
    pub overrides: Vec<(IpAddr, u32)>,
}

impl Capacity {
    fn is_closed(self) -> bool {
        self.open == 0 || self.rate == 0
    }
}

impl Default for Capacity {
    fn default() -> Capacity {
        Capacity { open: UNLIMITED, rate: UNLIMITED }
    }
}

impl Default for ConnectionLimits {
    fn default() -> ConnectionLimits {
        let (listeners, overrides) = (Vec::new(), Vec::new());
        ConnectionLimits { broker: Capacity::default(), listeners, per_ip: UNLIMITED, overrides }
    }
}

impl ConnectionLimits {
    /// Reads them from the values in effect. Malformed overrides, which only older releases have
    /// stored, count as none.
    pub fn read<'a>(
        listeners: &[ListenerConfig],
        value: impl Fn(&str) -> Option<&'a str>,
    ) -> ConnectionLimits {
        let number = |key: &str| value(key).and_then(|text| text.trim().parse().ok());
        let capacity = |open: &str, rate: &str| Capacity {
            open: number(open).unwrap_or(UNLIMITED),
            rate: number(rate).unwrap_or(UNLIMITED),
        };
        let listeners = listeners.iter().zip(0..).map(|(ListenerConfig { name, .. }, n)| {
            (ListenerId(n), capacity(&own_key(name, OPEN), &own_key(name, RATE)))
        });
        ConnectionLimits {
            broker: capacity(OPEN, RATE),
            listeners: listeners.filter(|(_, own)| *own != Capacity::default()).collect(),
            per_ip: number(PER_IP).unwrap_or(UNLIMITED),
            overrides: overrides(value(OVERRIDES).unwrap_or_default()).unwrap_or_default(),
        }
    }

    /// How many connections an address may have.
    pub fn of_address(&self, ip: IpAddr) -> u32 {
        let found = self.overrides.binary_search_by_key(&ip.to_canonical(), |(ip, _)| *ip);
        found.map_or(self.per_ip, |at| self.overrides[at].1)
    }

    /// The limits of one listener alone.
    pub fn of_listener(&self, listener: ListenerId) -> Capacity {
        let own = self.listeners.iter().find(|(id, _)| *id == listener);
        own.map_or(Capacity::default(), |(_, capacity)| *capacity)
    }

    /// Refuses limits that admit nobody: no administrator could connect to lift them.
    pub fn check(&self, listeners: usize) -> Result<(), ValueError> {
        let own = self.listeners.iter().map(|(_, own)| *own).filter(|own| own.is_closed());
        let own: Vec<Capacity> = own.collect();
        let all_closed = own.first().copied().filter(|_| own.len() == listeners);
        let closed = Some(self.broker).filter(|all| all.is_closed()).or(all_closed);
        let (name, remedy) = if let Some(closed) = closed {
            (if closed.open == 0 { OPEN } else { RATE }, "set at least 1".to_owned())
        } else if self.per_ip == 0 && self.overrides.iter().all(|(_, count)| *count == 0) {
            (PER_IP, format!("allow some addresses in {OVERRIDES}"))
        } else {
            return Ok(());
        };
        let why = format!("no client could connect; {remedy}");
        Err(ValueError { name: name.into(), value: "0".into(), why })
    }
}

/// Parses `ADDRESS:COUNT,...`. Host names cannot be resolved here.
pub fn overrides(text: &str) -> Result<Vec<(IpAddr, u32)>, ValueError> {
    let read = |entry: &str| {
        let (host, count) = entry.rsplit_once(':')?;
        let ip: IpAddr = host.trim().trim_matches(['[', ']']).parse().ok()?;
        Some((ip.to_canonical(), count.trim().parse().ok()?))
    };
    let entries = text.split(',').map(str::trim).filter(|entry| !entry.is_empty());
    let entries = entries.map(|entry| {
        read(entry).ok_or_else(|| ValueError {
            name: OVERRIDES.into(),
            value: entry.into(),
            why: "expected IP-ADDRESS:COUNT; host names work only in the configuration file".into(),
        })
    });
    Ok(entries.collect::<Result<BTreeMap<_, _>, _>>()?.into_iter().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_override_wins_in_either_form_of_an_address() {
        let keys = BTreeMap::from([(PER_IP, "5"), (OVERRIDES, "10.0.0.2:0, [::1]:7,10.0.0.1:9")]);
        let limits = ConnectionLimits::read(&[], |key| keys.get(key).copied());
        let of = |ip: &str| limits.of_address(ip.parse().unwrap());
        assert_eq!([of("10.0.0.1"), of("::ffff:10.0.0.2"), of("::1"), of("::2")], [9, 0, 7, 5]);
        for wrong in ["host:1", "10.0.0.1", "10.0.0.1:-1"] {
            assert_eq!(overrides(wrong).unwrap_err().value, wrong);
        }
    }
}
