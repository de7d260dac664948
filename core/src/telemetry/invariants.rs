//! The expiry index and the payload counter, compared with the client instances.

use super::Telemetry;
use crate::base::ConnId;

impl Telemetry {
    pub(crate) fn invariants(&self, is_open: &dyn Fn(&ConnId) -> bool) {
        let mut bytes = 0;
        for (id, instance) in self.instances.iter() {
            assert!(self.by_expiry.contains(&(instance.expires, *id)), "{id:?} never expires");
            bytes += instance.payload.1.len();
        }
        assert_eq!(self.by_expiry.len(), self.instances.len(), "timers of client instances");
        assert_eq!(self.payload_bytes, bytes, "bytes of client metrics");
        assert!(self.software.keys().all(is_open), "the software of a closed connection is kept");
    }
}
