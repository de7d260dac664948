//! Parses `listeners` and `advertised.listeners`.
//!
//! The peer port takes the place of Kafka's controller listeners. A client gets the address that is
//! advertised under the name of the listener it connected to.

use super::membership::list;
use super::properties::{Blame, ConfigError};
use super::protocols;
use crate::certificates::{HTTP, PEERS};
use anyhow::{Result, anyhow, bail, ensure};
use sordini_client::Address;
use sordini_core::config::listener::Protocol;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// One entry of a listener list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listener {
    /// The name, in upper case.
    pub name: String,
    /// The address; the host may be empty.
    pub address: Address,
    /// The security protocol.
    pub protocol: Protocol,
}

impl Listener {
    /// The default listener.
    pub fn plain(address: Address) -> Listener {
        Listener { name: "PLAINTEXT".into(), address, protocol: Protocol::default() }
    }
}

/// The client listeners in `listeners`; empty if the key is unset. `chosen` replaces the address of
/// a single listener.
pub fn listen(given: &BTreeMap<String, String>, chosen: Option<&Address>) -> Result<Vec<Listener>> {
    let Some(value) = given.get("listeners") else { return Ok(Vec::new()) };
    let mut all = for_clients("listeners", value, given)?;
    for listener in &mut all {
        let name = &listener.name;
        listener.protocol = Protocol::of_listener(name, given).ok_or_else(|| {
            anyhow!(
                "the listener {name} has no security protocol; set \
                 listener.security.protocol.map={name}:PLAINTEXT"
            )
        })?;
        if listener.address.host.is_empty() {
            listener.address.host = "0.0.0.0".into();
        }
    }
    match (&mut all[..], chosen) {
        ([one], Some(address)) => one.address = address.clone(),
        (several, Some(address)) => {
            let is_plain = several.iter().all(|one| one.protocol == Protocol::default());
            ensure!(
                is_plain,
                "--listen {address}: listeners={value} has several listeners, not all PLAINTEXT; \
                 set their addresses there"
            );
            return Ok(Vec::new());
        }
        (_, None) => {}
    }
    let names: BTreeSet<&str> = all.iter().map(|listener| &*listener.name).collect();
    ensure!(names.len() == all.len(), "listeners={value}: each listener needs a unique name");
    Ok(all)
}

/// The entries of `advertised.listeners`. An empty host means that of the listener.
pub fn advertised(
    given: &BTreeMap<String, String>,
    listeners: &[Listener],
) -> Result<Vec<Listener>> {
    const KEY: &str = "advertised.listeners";
    let Some(value) = given.get(KEY) else { return Ok(Vec::new()) };
    let mut all = for_clients(KEY, value, given)?;
    match (&mut all[..], listeners) {
        // With one listener, the name is unambiguous.
        ([one], [listener]) => {
            protocols::check_stand_in(given, &one.name, listener)
                .map_err(|why| anyhow!("{KEY}={value}: {why}"))?;
            one.name.clone_from(&listener.name);
        }
        (_, listeners) => {
            let is_there =
                |announced: &Listener| listeners.iter().any(|l| l.name == announced.name);
            if let Some(unknown) = all.iter().find(|announced| !is_there(announced)) {
                let name = &unknown.name;
                bail!("{KEY}={value}: no listener is called {name}; add it to listeners");
            }
        }
    }
    for Listener { address, .. } in &all {
        check_reachable(address).map_err(|why| anyhow!("{KEY}={value}: {why}"))?;
    }
    Ok(all)
}

/// Rejects an address that no client can connect to.
pub fn check_reachable(address: &Address) -> Result<()> {
    let is_anywhere = address.host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified());
    ensure!(
        !is_anywhere,
        "clients cannot connect to {}, which is the wildcard address; advertise a host name or IP \
         address that they can reach",
        address.host
    );
    ensure!(address.port > 0, "clients cannot connect to port 0; advertise the actual port");
    Ok(())
}

/// The entries of a list, except controller listeners.
pub fn for_clients(
    key: &str,
    value: &str,
    given: &BTreeMap<String, String>,
) -> Result<Vec<Listener>> {
    let controllers = given.get("controller.listener.names").map_or("", String::as_str);
    let is_controller =
        |name: &str| controllers.split(',').any(|c| c.trim().eq_ignore_ascii_case(name));
    let wrong = || anyhow!("{key}={value}: expected PLAINTEXT://HOST:PORT");
    let mut all = Vec::new();
    for part in value.split(',').map(str::trim).filter(|part| !part.is_empty()) {
        let (name, address) = part.split_once("://").ok_or_else(wrong)?;
        let (host, port) = address.rsplit_once(':').ok_or_else(wrong)?;
        let port = port.parse().map_err(|_| wrong())?;
        let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
        ensure!(!name.is_empty() && !bare.contains(['/', ' ', '[', ']']), wrong());
        if !is_controller(name) {
            let address = Address { host: bare.into(), port };
            let protocol = Protocol::default();
            all.push(Listener { name: name.to_uppercase(), address, protocol });
        }
    }
    ensure!(
        !all.is_empty(),
        "{key}={value}: expected a listener for clients, PLAINTEXT://HOST:PORT"
    );
    Ok(all)
}

/// The address of the first controller listener in the list under `key`, in lower case.
pub fn of_controller(given: &BTreeMap<String, String>, key: &str) -> Option<Address> {
    let controller = *list(given, "controller.listener.names").first()?;
    let mut named = list(given, key).into_iter().filter_map(|part| part.split_once("://"));
    let (_, address) = named.find(|(name, _)| name.eq_ignore_ascii_case(controller))?;
    let anywhere = if address.starts_with(':') { "0.0.0.0" } else { "" };
    format!("{anywhere}{address}").to_lowercase().parse().ok()
}

/// The first host that is advertised to clients.
pub fn advertised_host(given: &BTreeMap<String, String>) -> Option<String> {
    const KEY: &str = "advertised.listeners";
    let all = for_clients(KEY, given.get(KEY)?, given).ok()?;
    all.into_iter().map(|listener| listener.address.host).find(|host| !host.is_empty())
}

/// Rejects a setting for an unknown listener: a typo could otherwise leave a port unprotected.
pub fn reject_unknown_listeners(
    given: &BTreeMap<String, String>,
    listeners: &[Listener],
) -> Result<(), ConfigError> {
    let all = given.get("listeners").map_or("", String::as_str).split(',');
    let mut known: BTreeSet<String> =
        all.filter_map(|part| Some(part.split_once("://")?.0.trim().to_lowercase())).collect();
    known.extend([PEERS, HTTP].map(str::to_lowercase));
    known.extend(list(given, "controller.listener.names").into_iter().map(str::to_lowercase));
    known.extend(listeners.iter().map(|listener| listener.name.to_lowercase()));
    for key in given.keys() {
        let name = key.strip_prefix("listener.name.").and_then(|rest| rest.split('.').next());
        if let Some(name) = name.filter(|name| !known.contains(*name)) {
            let why = anyhow!("{key}: no listener is called {name}; use its name in lower case");
            return Err(why).blame(key);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn given(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect()
    }

    fn shown(listeners: &[Listener]) -> String {
        let all = listeners.iter().map(|l| format!("{}={}", l.name, l.address));
        all.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn listeners_of_clients_are_found_beside_that_of_controllers() {
        let keys = given(&[
            ("listeners", "CLIENTS://:9092,CONTROLLER://:9093,host://:29092"),
            ("advertised.listeners", "HOST://localhost:29092, CLIENTS://broker:9092"),
            ("controller.listener.names", "CONTROLLER"),
            ("listener.security.protocol.map", "CONTROLLER:SSL,CLIENTS:PLAINTEXT,HOST:PLAINTEXT"),
        ]);
        let listeners = listen(&keys, None).unwrap();
        assert_eq!(shown(&listeners), "CLIENTS=0.0.0.0:9092 HOST=0.0.0.0:29092");
        let announced = advertised(&keys, &listeners).unwrap();
        assert_eq!(shown(&announced), "HOST=localhost:29092 CLIENTS=broker:9092");
        assert_eq!(listen(&given(&[]), None).unwrap(), []);
    }

    #[test]
    fn what_cannot_be_obeyed_is_refused_with_the_reason() {
        let invalid = |pairs: &[(&str, &str)]| {
            let keys = given(pairs);
            let announced = listen(&keys, None).and_then(|mut listeners| {
                if listeners.is_empty() {
                    listeners.push(Listener::plain("h:1".parse()?));
                }
                reject_unknown_listeners(&keys, &listeners).map_err(|invalid| invalid.error)?;
                advertised(&keys, &listeners)
            });
            let error = announced.unwrap_err();
            error.to_string()
        };
        let cases = [
            (
                &[("listeners", "SSL://:1"), ("listener.name.SSL.ssl.client.auth", "required")][..],
                "no listener is called SSL",
            ),
            (&[("listeners", "A://:1")], "listener.security.protocol.map=A:PLAINTEXT"),
            (&[("listeners", "PLAINTEXT://a:1,PLAINTEXT://b:2")], "a unique name"),
            (
                &[
                    ("listeners", "PLAINTEXT://:1"),
                    ("advertised.listeners", "PLAINTEXT://h:1,B://h:2"),
                ],
                "no listener is called B",
            ),
            (&[("listeners", "localhost:9092")], "expected PLAINTEXT://HOST:PORT"),
            (&[("listeners", "")], "expected a listener for clients"),
            (&[("advertised.listeners", "PLAINTEXT://0.0.0.0:1")], "cannot connect to 0.0.0.0"),
            (&[("advertised.listeners", "PLAINTEXT://[::]:1")], "cannot connect to ::"),
            (&[("advertised.listeners", "PLAINTEXT://h:0")], "cannot connect to port 0"),
        ];
        for (pairs, words) in cases {
            let said = invalid(pairs);
            assert!(said.contains(words), "{pairs:?}: {said}");
        }
    }

    #[test]
    fn another_address_changes_nothing_of_what_a_listener_speaks() {
        let address = "h:7".parse().unwrap();
        let chosen = |value: &str| listen(&given(&[("listeners", value)]), Some(&address));
        let all = chosen("SSL://:1").unwrap();
        assert_eq!((shown(&all), all[0].protocol.tls), ("SSL=h:7".into(), true));
        assert!(chosen("PLAINTEXT://:1,SSL://:2").is_err());
        let plain = "A://:1,B://:2";
        let map = ("listener.security.protocol.map", "A:PLAINTEXT,B:PLAINTEXT");
        assert_eq!(listen(&given(&[("listeners", plain), map]), Some(&address)).unwrap(), []);
    }
}
