//! CPU time and memory of a process on this machine. Other processes are visible only on Linux.

pub use sordini_broker::process::{resident, used};
use std::collections::BTreeSet;
use std::fs;
use std::net::Ipv4Addr;

/// State of a listening socket in /proc/net/tcp.
const LISTENING: &str = "0A";

/// Which process of this machine listens on a port, if any does and we may know.
pub fn listener(port: u16) -> Option<u32> {
    let mut inodes = BTreeSet::new();
    for table in ["/proc/net/tcp", "/proc/net/tcp6"] {
        let text = fs::read_to_string(table).unwrap_or_default();
        inodes.extend(text.lines().skip(1).filter_map(|line| inode(line, port)));
    }
    let processes = fs::read_dir("/proc").ok()?.flatten();
    let mut pids = processes.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    pids.find(|pid| {
        let Ok(open) = fs::read_dir(format!("/proc/{pid}/fd")) else { return false };
        let mut targets = open.flatten().filter_map(|fd| fs::read_link(fd.path()).ok());
        targets.any(|target| {
            let target = target.to_string_lossy();
            let socket = target.strip_prefix("socket:[").and_then(|t| t.strip_suffix(']'));
            socket.and_then(|inode| inode.parse().ok()).is_some_and(|i: u64| inodes.contains(&i))
        })
    })
}

/// Inode of the socket in a line of /proc/net/tcp, if it listens on the port.
fn inode(line: &str, port: u16) -> Option<u64> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    let (_, hex) = fields.get(1)?.rsplit_once(':')?;
    let listens = *fields.get(3)? == LISTENING && u16::from_str_radix(hex, 16).ok()? == port;
    if listens { fields.get(9)?.parse().ok() } else { None }
}

/// Whether a host is this machine, as far as its name tells.
pub fn is_local(host: &str) -> bool {
    let loopback = |ip: Ipv4Addr| ip.is_loopback();
    host == "localhost" || host == "::1" || host.parse::<Ipv4Addr>().is_ok_and(loopback)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
    fn a_listener_is_found_by_its_port() {
        let listener_socket = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener_socket.local_addr().unwrap().port();
        assert_eq!(listener(port), Some(std::process::id()));
        drop(listener_socket);
        assert_eq!(listener(port), None);
    }

    #[test]
    fn our_own_use_is_known() {
        assert!(used(std::process::id()).is_some());
        assert!(resident(std::process::id()).unwrap() > 1 << 20);
    }
}
