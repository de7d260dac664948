//! Recomputes the indexes of the fetch sessions.

use super::FetchSessions;

impl FetchSessions {
    pub(crate) fn invariants(&self) {
        let (mut partitions, mut idle) = (0_usize, Vec::new());
        for (id, session) in self.by_id.iter() {
            let size = session.partitions.len();
            let is_ranked =
                self.safe.contains(&(session.created, *id)) || self.by_size.contains(&(size, *id));
            assert!(is_ranked && self.by_use.contains(&(session.used, *id)), "fetch session {id}");
            partitions += size;
            idle.extend(session.partitions.idle().map(|(log, _)| (log, *id)));
        }
        idle.sort_unstable();
        let indexed = self.idle.iter().map(|(log, id, _)| (*log, *id));
        assert!(indexed.eq(idle), "the idle partitions of fetch sessions");
        assert_eq!(self.partitions, partitions, "the partitions of fetch sessions");
        let counts = [self.by_use.len(), self.safe.len() + self.by_size.len()];
        assert_eq!(counts, [self.by_id.len(); 2], "the eviction order of fetch sessions");
    }
}
