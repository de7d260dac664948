//! Finds a bootstrap broker that responds, without waiting for those that are silent.

use crate::oauth::source::NoToken;
use crate::{Address, AuthenticationFailed, Connection, Security};
use anyhow::{Error, Result};
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

/// How long a broker is tried alone, as in RFC 8305.
const HEAD_START: Duration = Duration::from_millis(250);

/// Connects to the first broker that responds, dividing `wait` among them. Only that one gets the
/// credentials. The error is a rejected login, or else that of the last broker.
pub(super) fn open_any<'a>(
    brokers: impl Iterator<Item = &'a Address>,
    security: &Security,
    wait: Duration,
) -> Result<Connection> {
    let brokers = Vec::from_iter(brokers);
    if let [only] = brokers[..] {
        return Connection::open(only, security, wait);
    }
    if crate::host::is_installed() {
        let open =
            |address: &Address| Connection::open(address, security, wait / brokers.len() as u32);
        return brokers[1..]
            .iter()
            .fold(open(brokers[0]), |last, next| last.or_else(|_| open(next)));
    }
    let (started, (sender, results)) = (Instant::now(), channel());
    let (mut sender, mut waiting) = (Some(sender), brokers.iter().enumerate());
    let mut errors: Vec<((bool, usize), Error)> = Vec::new();
    loop {
        let next = waiting.next().zip(sender.clone());
        let result = if let Some(((index, address), sender)) = next {
            let wait = wait.saturating_sub(started.elapsed()) / (brokers.len() - index) as u32;
            let (address, security) = (Address::clone(address), security.clone());
            std::thread::Builder::new().name("bootstrap".into()).spawn(move || {
                let opened = Connection::unauthenticated(&address, &security, wait);
                let _ = sender.send((index, opened)); // another broker may have been faster
            })?;
            let Ok(result) = results.recv_timeout(HEAD_START) else { continue };
            Some(result)
        } else {
            sender = None;
            match errors.iter().any(|((is_rejected, _), _)| *is_rejected) {
                true => results.recv_timeout(HEAD_START).ok(),
                false => results.recv().ok(),
            }
        };
        let Some((index, opened)) = result else { break };
        match opened.and_then(|mut one| security.authenticate(&mut one).map(|()| one)) {
            Ok(connection) => return Ok(connection),
            Err(error) if error.is::<NoToken>() => return Err(error),
            Err(error) => errors.push(((error.is::<AuthenticationFailed>(), index), error)),
        }
    }
    Err(errors.into_iter().max_by_key(|(rank, _)| *rank).expect("there is a broker").1)
}
