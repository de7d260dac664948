//! The files of the page, which are compiled into the program.

use crate::request::ApiResponse;

macro_rules! files {
    ($($name:literal),* $(,)?) => { &[$(($name, include_str!(concat!("page/", $name)))),*] };
}

const FILES: &[(&str, &str)] = files![
    "index.html",
    "page.css",
    "acls.js",
    "api.js",
    "audit.js",
    "balancing.js",
    "broker.js",
    "chart.js",
    "cluster.js",
    "configs.js",
    "dialog.js",
    "diff.js",
    "dom.js",
    "download.js",
    "format.js",
    "groups.js",
    "main.js",
    "mirrors.js",
    "quotas.js",
    "rates.js",
    "reassignments.js",
    "record.js",
    "records.js",
    "route.js",
    "schemas.js",
    "sign-in.js",
    "subjects.js",
    "tiers.js",
    "topic-admin.js",
    "topics.js",
    "transactions.js",
    "units.js",
    "users.js",
    "widgets.js",
    "writes.js",
];

/// The file of this name.
pub fn find(name: &str) -> Option<ApiResponse> {
    let (_, text) = FILES.iter().find(|(known, _)| *known == name)?;
    let kind = match name.rsplit_once('.')?.1 {
        "html" => "text/html",
        "css" => "text/css",
        _ => "text/javascript",
    };
    Some(ApiResponse::File(kind, text))
}
