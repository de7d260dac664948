//! Broker addresses (`HOST:PORT`) and bootstrap lists.

use anyhow::{Context, Result, anyhow, ensure};
use std::fmt;
use std::io;
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::str::FromStr;
use std::time::Duration;

/// How long each of a name's addresses is tried at first.
const FIRST_ATTEMPT: Duration = Duration::from_secs(1);

/// A host name or IP address, and a port.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Address {
    /// Host name or IP address. An IPv6 address has no brackets.
    pub host: String,
    /// TCP port.
    pub port: u16,
}

impl FromStr for Address {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Address> {
        let wrong = || anyhow!("expected HOST:PORT such as 127.0.0.1:9092, got {text:?}");
        let (host, port) = text.rsplit_once(':').ok_or_else(wrong)?;
        let host = match host.strip_prefix('[') {
            Some(inner) => inner.strip_suffix(']').ok_or_else(wrong)?,
            None if host.contains(':') => {
                return Err(anyhow!("expected an IPv6 host in brackets, [::1]:9092, got {text:?}"));
            }
            None => host,
        };
        let port = port.parse().map_err(|_| wrong())?;
        if host.is_empty() {
            return Err(wrong());
        }
        Ok(Address { host: host.to_owned(), port })
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host.contains(':') {
            true => write!(f, "[{}]:{}", self.host, self.port),
            false => write!(f, "{}:{}", self.host, self.port),
        }
    }
}

/// A non-empty list of bootstrap brokers of one cluster, written `a:9092,b:9092`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Brokers(Vec<Address>);

impl FromStr for Brokers {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Brokers> {
        // Tolerate stray commas.
        let parts = text.split(',').map(str::trim).filter(|part| !part.is_empty());
        let all = parts.map(str::parse).collect::<Result<Vec<Address>>>()?;
        ensure!(!all.is_empty(), "expected HOST:PORT such as 127.0.0.1:9092, got {text:?}");
        if let Some(address) = all.iter().find(|address| address.port == 0) {
            return Err(anyhow!("expected a port from 1 to 65535, got {address}"));
        }
        Ok(Brokers(all))
    }
}

impl Brokers {
    /// The addresses, in the order given.
    pub fn iter(&self) -> std::slice::Iter<'_, Address> {
        self.0.iter()
    }
}

impl Address {
    /// Opens a TCP connection with `TCP_NODELAY`. Tries each resolved IP address for up to `wait`
    /// and returns the last error.
    pub fn connect(&self, wait: Duration) -> Result<TcpStream> {
        let numbers = (self.host.as_str(), self.port).to_socket_addrs().with_context(|| {
            format!(
                "cannot resolve the host name {:?}; check the spelling or use an IP address",
                self.host
            )
        })?;
        let connected = connect_any(numbers.collect(), wait, TcpStream::connect_timeout);
        let stream = connected
            .ok_or_else(|| anyhow!("{:?} resolves to no IP address", self.host))?
            .map_err(|error| self.unreachable(error))?;
        stream.set_nodelay(true)?;
        Ok(stream)
    }

    fn unreachable(&self, error: io::Error) -> anyhow::Error {
        let remedy = match error.kind() {
            io::ErrorKind::ConnectionRefused => {
                "no broker is listening; start one with `sordini serve`, or select another with \
                 --broker HOST:PORT"
            }
            io::ErrorKind::TimedOut => {
                "the connection timed out; check the address, the broker's --advertise and any \
                 firewall"
            }
            _ => "check the address and the network",
        };
        anyhow::Error::new(error).context(format!("cannot connect to {self}: {remedy}"))
    }
}

/// The first connection, or the last error. Several addresses are tried briefly first, so that a
/// silent one does not use up the caller's time.
fn connect_any<T>(
    mut addresses: Vec<SocketAddr>,
    wait: Duration,
    mut connect: impl FnMut(&SocketAddr, Duration) -> io::Result<T>,
) -> Option<io::Result<T>> {
    let brief = (addresses.len() > 1 && wait > FIRST_ATTEMPT).then_some(FIRST_ATTEMPT);
    let mut last = None;
    for wait in brief.into_iter().chain([wait]) {
        for address in std::mem::take(&mut addresses) {
            match connect(&address, wait) {
                Ok(connected) => return Some(Ok(connected)),
                Err(error) => {
                    addresses.extend((error.kind() == io::ErrorKind::TimedOut).then_some(address));
                    last = Some(Err(error));
                }
            }
        }
    }
    last
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_address_delays_the_next_one_briefly_and_a_slow_one_gets_its_time() {
        // The port is the number of seconds that an address takes to respond.
        let attempts = |ports: [u16; 2]| {
            let addresses = ports.map(|port| SocketAddr::from(([127, 0, 0, 1], port))).to_vec();
            let mut all = Vec::new();
            let connected = connect_any(addresses, Duration::from_secs(10), |at, wait| {
                all.push((at.port(), wait.as_secs()));
                let is_in_time = u64::from(at.port()) <= wait.as_secs();
                is_in_time.then_some(()).ok_or(io::ErrorKind::TimedOut.into())
            });
            connected.unwrap().unwrap();
            all
        };
        assert_eq!(attempts([99, 1]), [(99, 1), (1, 1)]);
        assert_eq!(attempts([5, 99]), [(5, 1), (99, 1), (5, 10)]);
    }

    #[test]
    fn addresses_are_read_as_they_are_shown() {
        for text in ["127.0.0.1:9092", "[::1]:9092", "broker.example:1", "localhost:0"] {
            assert_eq!(text.parse::<Address>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn a_list_names_at_least_one_broker_that_can_be_reached() {
        let read = |text: &str| {
            let brokers = text.parse::<Brokers>()?;
            anyhow::Ok(brokers.iter().map(Address::to_string).collect::<Vec<_>>())
        };
        assert_eq!(read("a:1").unwrap(), ["a:1"]);
        assert_eq!(read("a:1, [::1]:2,").unwrap(), ["a:1", "[::1]:2"]);
        for text in ["", ",", "a:1,b", "a:1;b:2", "a:0"] {
            let error = read(text).unwrap_err().to_string();
            assert!(error.starts_with("expected "), "{text:?}: {error}");
        }
    }

    #[test]
    fn what_is_no_address_says_what_one_looks_like() {
        for text in ["", "localhost", ":9092", "h:x", "h:70000", "::1:9092", "[::1:9092"] {
            let error = text.parse::<Address>().unwrap_err().to_string();
            assert!(error.starts_with("expected "), "{text:?}: {error}");
        }
    }
}
