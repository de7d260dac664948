//! The ordinary workloads move to a copy of their first topic, with their ledger and their state.

use super::{Client, World};
use crate::check::CHECKS;
use crate::failure::Failure;
use crate::heap::SECOND;
use crate::ledger::{Ledger, Part, TopicNo, Views};
use crate::load::wire;

/// The checks whose promises a mirror takes over.
const OF_RECORDS: &[&str] =
    &["acked_durability", "agreement", "dense_offsets", "idempotence", "no_invention", "retention"];

impl World {
    /// Holds this cluster to what the source has told its clients.
    pub(crate) fn adopt_ledger(&mut self, source: Ledger) -> Result<(), Failure> {
        let own = std::mem::replace(&mut self.ledger, source);
        let ledger = &mut self.ledger;
        (ledger.fleet, ledger.balance, ledger.releases) = (own.fleet, own.balance, own.releases);
        (ledger.causes, ledger.lives, ledger.configs) = (own.causes, own.lives, own.configs);
        (ledger.is_cluster, ledger.reads_nearby) = (own.is_cluster, own.reads_nearby);
        (ledger.intervals, ledger.batch_bytes_max) = (own.intervals, own.batch_bytes_max);
        ledger.insync_replicas_min = own.insync_replicas_min;
        ledger.ahead_ms = ledger.ahead_ms.max(own.ahead_ms);
        ledger.behind_ms = ledger.behind_ms.max(own.behind_ms);
        self.check_first_topic()
    }

    /// After the cut-over, those of the source's clients go on here that need no restart.
    pub(crate) fn adopt_clients(&mut self, mut clients: Vec<Client>) -> Result<(), Failure> {
        self.pause(SECOND)?;
        let now = self.now;
        let moves = |client: &mut Client| client.change_cluster(now).then_some(client.id);
        let moved: Vec<u32> = clients.iter_mut().filter_map(moves).collect();
        self.clients = clients;
        self.keep_working(&moved);
        self.pause(SECOND)?;
        self.keep_working(&[]);
        let is_done =
            |world: &World| moved.iter().all(|id| world.clients[*id as usize].is_finished());
        let within = self.scenario.checks.converged_within;
        self.run_until(within, "converged", "the work of the moved clients", is_done)?;
        self.check_first_topic()
    }

    fn check_first_topic(&mut self) -> Result<(), Failure> {
        let (topic, mut views) = (self.ledger.topics[0].clone(), Views::new());
        let mut conn = self.connect(None, self.home(0));
        for partition in 0..topic.partitions {
            let part = Part { topic: TopicNo(0), partition };
            let view = self.view(&mut conn, &topic.name, part, wire::by_value, 0)?;
            let wall_ms = self.wall_ms();
            self.ledger.found_start(part, view.start, wall_ms);
            views.insert(part, view);
        }
        self.hang_up(conn);
        // The source's retention may have counted batches that a failover has truncated.
        let mut ledger = self.ledger.clone();
        ledger.is_cluster = true;
        for row in CHECKS.iter().filter(|row| OF_RECORDS.contains(&row.name)) {
            let looks = self.looks.entry(row.name).or_default();
            (row.check)(&ledger, &views, looks).map_err(|what| Failure::new(row.name, what))?;
        }
        Ok(())
    }
}
