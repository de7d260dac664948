//! The links to a source, compared with the routes of the copies.

use super::Fetcher;

impl Fetcher {
    pub fn invariants(&self) {
        assert!(self.reported_bytes <= self.shared.fetched_bytes, "unfetched bytes are reported");
        for (log, copier) in self.copiers.iter() {
            assert_eq!(*log, copier.log, "the index of copiers");
            copier.invariants();
        }
        for (address, link) in self.links.iter() {
            link.invariants();
            assert!(!link.logs.is_empty(), "the link to {address} has no copy");
            assert!(link.logs.is_sorted_by(|a, b| a < b), "{address}: a copy is fetched twice");
            for log in &link.logs {
                let route = self.copiers.get(log).and_then(|copier| copier.route.as_ref());
                assert_eq!(route.map(|route| &route.address), Some(address), "{log}: its link");
            }
        }
    }
}
