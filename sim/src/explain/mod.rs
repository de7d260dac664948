//! Explaining: a run as one page that a browser shows without a network.
//!
//! The page is `page.html` with the run as data in it. It opens on an overview: the nodes with
//! their faults and roles, a lane for each workload, the failed check, and a list of the key
//! events with repeats folded. Messages, disk operations and single clients are a click away.
//! Everything that a person does there (zoom, filter, search) happens in the browser.

use crate::failure::Failure;
use crate::fault::FAULTS;
use crate::scenario::Scenario;
use crate::world::stands::{Role, Stand};
use crate::world::{Actor, Kind, Line};
use sordini_btree::BTreeSet;
use std::fmt::Write;
use toml::{Table, Value};

/// Styles, drawing and controls; the data go where it says `DATA`.
const PAGE: &str = include_str!("page.html");

/// The page of a run.
pub fn html(scenario: &Scenario, seed: u64, story: &[Line], failure: Option<&Failure>) -> String {
    let name = &scenario.title;
    let title = if scenario.is_drawn { name.clone() } else { format!("{name}, seed {seed}") };
    let faults: BTreeSet<usize> = scenario.faults.iter().map(|fault| fault.row).collect();
    let about = |row: usize| format!("{}:{}", quoted(FAULTS[row].name), quoted(FAULTS[row].about));
    let legend = format!(
        "\"span\":{},\"workloads\":[{}],\"faults\":{{{}}},",
        scenario.span,
        list(workloads(scenario).into_iter()),
        list(faults.into_iter().map(about))
    );
    render(&title, &scenario.text, &legend, story, failure)
}

/// The workload of each client, quoted.
fn workloads(scenario: &Scenario) -> Vec<String> {
    let table: Table = scenario.text.parse().unwrap_or_default();
    let loads = match table.get("load") {
        Some(Value::Array(loads)) => &loads[..],
        one => one.map_or(&[][..], std::slice::from_ref),
    };
    let kinds = loads.iter().map(|load| load.get("kind").and_then(Value::as_str).unwrap_or(""));
    let named = kinds.zip(&scenario.loads);
    named.flat_map(|(kind, spec)| vec![quoted(kind); spec.clients as usize]).collect()
}

/// The page of anything that happened: its name, what it was made of, and what happened.
pub fn page(title: &str, about: &str, story: &[Line], failure: Option<&Failure>) -> String {
    render(title, about, "", story, failure)
}

/// `legend` has the members of the data that only a scenario knows.
fn render(
    title: &str,
    about: &str,
    legend: &str,
    story: &[Line],
    failure: Option<&Failure>,
) -> String {
    let mut lanes: Vec<Actor> = story.iter().flat_map(actors).collect();
    lanes.sort_by_key(|actor| match actor {
        Actor::World => (0, 0),
        Actor::Client(n) => (1, *n),
        Actor::Node(n) => (2, *n),
    });
    lanes.dedup();
    let lane =
        |actor: &Actor| lanes.iter().position(|l| l == actor).expect("every actor has a lane");
    let mut data = format!("{{{legend}");
    let _ = write!(data, "\"title\":{},\"about\":{},", quoted(title), quoted(about));
    if let Some(failure) = failure {
        let (check, what) = (quoted(failure.check), quoted(&failure.what));
        let _ = write!(
            data,
            "\"failure\":{{\"check\":{check},\"what\":{what},\"at\":{}}},",
            failure.at
        );
    }
    let names = lanes.iter().map(|actor| quoted(&actor.to_string()));
    let _ = write!(data, "\"lanes\":[{}],", list(names));
    let logs = logs(story);
    let replicas = story.iter().filter_map(|line| {
        let stand = stand(line)?;
        let role = match stand.role {
            Role::Waits => -1,
            Role::Stands => -2,
            Role::Leads => -3,
            Role::Follows(node) => lanes.iter().position(|l| *l == Actor::Node(node))? as i64,
        };
        let (at, lane_of, log) = (line.at, lane(&line.actor), logs.binary_search(&&*stand.name));
        let (log, Stand { epoch, committed, end, .. }) = (log.expect("it is listed"), stand);
        Some(format!("[{at},{lane_of},{log},{epoch},{role},{committed},{end}]"))
    });
    let _ = write!(data, "\"replicas\":[{}],", list(replicas));
    let names = logs.iter().map(|name| quoted(name));
    let _ = writeln!(data, "\"logs\":[{}],\"lines\":[", list(names));
    let lines = story.iter().filter(|line| !matches!(line.kind, Kind::Extent(_)));
    for (n, line) in lines.enumerate() {
        let comma = if n == 0 { "" } else { ",\n" };
        let (at, lane_of) = (line.at, lane(&line.actor));
        let _ =
            write!(data, "{comma}[{at},{lane_of},\"{}\",{}", name(&line.kind), quoted(&line.text));
        let _ = match &line.kind {
            Kind::Send { to, arrives } => write!(data, ",{},{arrives}", lane(to)),
            Kind::Stand(stand) => {
                let log = logs.binary_search(&&*stand.name).expect("it is listed");
                write!(data, ",{log}")
            }
            _ => Ok(()),
        };
        data.push(']');
    }
    data.push_str("\n]}");
    PAGE.replacen("DATA", &data, 1)
}

fn list(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join(",")
}

/// What a line says of a replica.
fn stand(line: &Line) -> Option<&Stand> {
    match &line.kind {
        Kind::Stand(stand) | Kind::Extent(stand) => Some(stand),
        _ => None,
    }
}

/// The logs of which a story has replicas, sorted.
fn logs(story: &[Line]) -> Vec<&str> {
    let names: BTreeSet<&str> = story.iter().filter_map(stand).map(|s| &*s.name).collect();
    names.into_iter().collect()
}

/// Who has a part in a line.
fn actors(line: &Line) -> impl Iterator<Item = Actor> + use<> {
    let to = match line.kind {
        Kind::Send { to, .. } => Some(to),
        _ => None,
    };
    std::iter::once(line.actor).chain(to)
}

/// What the page calls it.
fn name(kind: &Kind) -> &'static str {
    match kind {
        Kind::Pop => "pop",
        Kind::Take => "take",
        Kind::Send { .. } => "send",
        Kind::Submit => "submit",
        Kind::Disk => "disk",
        Kind::Sync => "sync",
        Kind::Fact => "fact",
        Kind::Watermark => "watermark",
        Kind::Stand(_) => "stand",
        Kind::Extent(_) => "extent",
        Kind::Fault => "fault",
        Kind::Mended => "mended",
        Kind::Down => "down",
        Kind::Boot => "boot",
        Kind::Ask => "ask",
        Kind::Ack => "ack",
        Kind::Refused => "refused",
        Kind::Unknown => "unknown",
        Kind::Note => "note",
    }
}

/// As a text of JSON that may stand within a script.
fn quoted(text: &str) -> String {
    let mut out = String::from("\"");
    for c in text.chars() {
        match c {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            // A script ends at `</script>` wherever that stands.
            '<' => out.push_str("\\u003c"),
            c if c < ' ' => {
                let _ = write!(out, "\\u{:04x}", c as u32);
            }
            c => out.push(c),
        }
    }
    out.push('"');
    out
}

#[cfg(test)]
mod tests;
