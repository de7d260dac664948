//! The timeline: the report and the request log as one HTML page that needs no network.

use super::Report;
use crate::testing::TestBroker;
use serde_json::json;

const PAGE: &str = include_str!("page/timeline.html");
const STYLE: &str = include_str!("page/timeline.css");
const SCRIPT: &str = include_str!("page/timeline.js");

impl TestBroker {
    /// A page that shows the report, and each client's requests over time.
    pub fn timeline(&self) -> String {
        self.timeline_of(&self.report())
    }

    /// Like [`TestBroker::timeline`], with a report that was already made.
    pub fn timeline_of(&self, report: &Report) -> String {
        let lines = serde_json::to_string(&self.log(report.after_line)).expect("its keys are text");
        let data = format!(r#"{{"report":{},"lines":{lines}}}"#, json!(report));
        // The data go in last, so that users' text is never taken for a placeholder. Without `<`,
        // it cannot end its element.
        PAGE.replacen("/*STYLE*/", STYLE, 1).replacen("/*SCRIPT*/", SCRIPT, 1).replacen(
            "/*DATA*/",
            &data.replace('<', "\\u003c"),
            1,
        )
    }
}
