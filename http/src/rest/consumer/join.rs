//! Joins a group without holding a thread while the other members are awaited.
//!
//! A pending JoinGroup or SyncGroup occupies its connection, and a large group may have more
//! members than the server has Kafka clients. But the coordinator counts a member as joined even
//! after its connection has closed, and answers a repeated request with the same generation. So
//! members that find no client to wait on hang up and ask again.

use super::instance::Instance;
use super::nodes::{RESPONSE_TIMEOUT, Work};
use crate::caller::Client;
use anyhow::Result;
use sordini_client::consumer::{Assignment, GroupMember};
use sordini_client::{Cluster, Request};
use std::os::fd::{AsFd, OwnedFd};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{sleep, timeout};

/// How long a member waits before it checks that the coordinator is still the same.
const LONG_WAIT: Duration = Duration::from_secs(10);
/// How long it waits, and then pauses, while clients are scarce.
const BRIEF_WAIT: Duration = Duration::from_millis(100);
const BRIEF_PAUSE: Duration = Duration::from_millis(500);
const BRIEF_SLOTS: usize = 16;

/// The Kafka clients that joins may occupy. The rest is left to heartbeats, polls and producers.
pub struct Slots {
    long: Semaphore,
    brief: Semaphore,
}

impl Slots {
    /// For a server that has about half as many Kafka clients as `connections_max`.
    pub fn new(connections_max: usize) -> Slots {
        Slots { long: Semaphore::new(connections_max * 3 / 8), brief: Semaphore::new(BRIEF_SLOTS) }
    }

    /// A slot, and whether it is a brief one.
    async fn take(&self) -> Result<(SemaphorePermit<'_>, bool)> {
        tokio::select! {
            biased;
            slot = self.long.acquire() => Ok((slot?, false)),
            slot = self.brief.acquire() => Ok((slot?, true)),
        }
    }
}

/// One attempt to join the next generation. Pass its error to [`GroupMember::state`].
pub async fn join(instance: &Instance, member: &mut GroupMember) -> Result<Assignment> {
    let mut link = Link { instance, node: 0, client: None, slot: None };
    let joined = loop {
        let request = member.join_request();
        let is_first = request.member_id.is_empty();
        let response = link.exchange(request, is_first).await?;
        if !member.accept_id(&response) {
            break response;
        }
        // A DELETE during the wait needs the ID to leave.
        instance.state().member = Some(member.clone());
    };
    let mut next = member.clone();
    let accept = move |cluster: &mut Cluster| {
        let request = next.accept_join(cluster, joined)?;
        Ok((next, request))
    };
    let (next, request) = link.run(accept).await?;
    *member = next;
    member.accept_sync(link.exchange(request, false).await?)
}

/// The connection of a joining member to its coordinator.
struct Link<'a> {
    instance: &'a Instance,
    node: i32,
    /// `None` after an error.
    client: Option<Client>,
    slot: Option<(SemaphorePermit<'a>, bool)>,
}

impl Link<'_> {
    /// Sends a request until it is answered. One that `is_immediate` does not wait for members.
    async fn exchange<R>(&mut self, request: R, is_immediate: bool) -> Result<R::Response>
    where
        R: Request<Response: Send> + Send + Sync + 'static,
    {
        let request = Arc::new(request);
        loop {
            if self.slot.is_none() {
                self.slot = Some(self.instance.shared.slots.take().await?);
                self.node = self.instance.find_coordinator().await?;
            }
            let (node, request) = (self.node, request.clone());
            let send = move |cluster: &mut Cluster| {
                let link = cluster.broker(node)?;
                let handle = link.send(&*request, link.version::<R>(i16::MAX)?)?;
                Ok((handle, link.as_fd().try_clone_to_owned()?))
            };
            let (handle, socket) = self.run(send).await?;
            let is_brief = !is_immediate && matches!(self.slot, Some((_, true)));
            // If this fails or is cancelled, the client must be closed instead of pooled.
            let client = self.client.take();
            let wait = if is_brief { BRIEF_WAIT } else { LONG_WAIT };
            let has_response = is_readable(socket, wait).await?;
            self.client = client;
            if has_response {
                return self.run(move |cluster| cluster.broker(node)?.receive::<R>(handle)).await;
            }
            self.client.iter_mut().for_each(|client| client.disconnect(node));
            self.release();
            if is_brief {
                sleep(BRIEF_PAUSE).await;
            }
        }
    }

    /// Runs a blocking step with the member's client.
    async fn run<T: Send + 'static>(
        &mut self,
        step: impl FnOnce(&mut Cluster) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let (client, caller) = (self.client.take(), self.instance.caller());
        let job = move || {
            let mut client = client.map_or_else(|| caller.client(), Ok)?;
            client.set_response_timeout(RESPONSE_TIMEOUT)?;
            Ok((step(&mut client)?, client))
        };
        let (done, client) = self.instance.shared.nodes.run(self.node, Work::Join, job).await?;
        self.client = Some(client);
        Ok(done)
    }

    fn release(&mut self) {
        self.client.take().into_iter().for_each(|client| self.instance.caller().release(client));
        self.slot = None;
    }
}

impl Drop for Link<'_> {
    fn drop(&mut self) {
        self.release();
    }
}

/// Waits for data on a duplicate of a blocking socket. The two share their blocking mode.
async fn is_readable(socket: OwnedFd, wait: Duration) -> Result<bool> {
    let socket = std::net::TcpStream::from(socket);
    socket.set_nonblocking(true)?;
    let socket = tokio::net::TcpStream::from_std(socket)?;
    let is_readable = timeout(wait, socket.readable()).await.is_ok();
    socket.into_std()?.set_nonblocking(false)?;
    Ok(is_readable)
}
