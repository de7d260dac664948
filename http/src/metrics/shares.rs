//! The metrics of share groups. Their members and lag appear with those of all other groups.

use super::{Family, Text};
use sordini_core::report::{BrokerRow, ShareRow};
use std::fmt::Display;

pub(super) fn write(text: &mut Text, broker: &BrokerRow, rows: &[&ShareRow]) {
    let (name, counts) = ("sordini_share_records_total", broker.shares);
    text.family(name, "counter", "Records of share groups, by what happened to them.");
    for (event, count) in [
        ("acquired", counts.acquired),
        ("redelivered", counts.redelivered),
        ("accepted", counts.accepted),
        ("released", counts.released),
        ("rejected", counts.rejected),
        ("expired", counts.expired),
        ("exhausted", counts.exhausted),
        ("dead_lettered", counts.dead_lettered),
    ] {
        text.sample(name, &[("event", &event)], count);
    }
    text.one("sordini_share_sessions", "gauge", "Open share sessions.", broker.share_sessions);
    let help = "Use of max.share.state.bytes.";
    text.one("sordini_share_state_bytes", "gauge", help, broker.share_bytes);
    let families: [Family<ShareRow>; 3] = [
        ("sordini_share_in_flight_records", "Records that members hold.", |row| row.acquired),
        (
            "sordini_share_retrying_records",
            "Unsettled records whose first delivery has failed.",
            |row| row.retrying,
        ),
        (
            "sordini_share_pending_dead_letters",
            "Records that wait for their dead letter queue.",
            |row| row.dead,
        ),
    ];
    for (name, help, value) in families {
        text.family(name, "gauge", help);
        for row in rows {
            let labels: [(&str, &dyn Display); 3] = [
                ("consumergroup", &row.group),
                ("topic", &row.topic),
                ("partition", &row.partition),
            ];
            text.sample(name, &labels, value(row));
        }
    }
}
