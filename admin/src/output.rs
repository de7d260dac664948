//! What people see: tables, sizes, progress.

use crate::terminal;
use indicatif::{HumanDuration, ProgressBar, ProgressDrawTarget, ProgressState, ProgressStyle};
use serde_json::Value;
use sordini_client::{BrokerError, error_chain};
use std::io::{self, Write};
use std::time::{Duration, Instant};

/// Work that ends before this has no progress bar.
const PROGRESS_AFTER: Duration = Duration::from_millis(500);

/// The text of `--json`, indented. Members are sorted, as in every release.
pub fn json_text(value: impl Into<serde_json::Value>) -> String {
    let mut value = value.into();
    value.sort_all_objects();
    format!("{value:#}\n")
}

/// Spells out the characters that would act on a terminal or hide text, as the console does. Every
/// name that a user chose must pass through this, [`table`] or [`story`] before it is printed.
pub fn visible(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for c in text.chars() {
        match is_invisible(c) {
            true => shown += &format!("⟨U+{:04X}⟩", u32::from(c)),
            false => shown.push(c),
        }
    }
    shown
}

/// The same for a text whose line breaks are our own.
pub fn visible_lines(text: &str) -> String {
    text.split('\n').map(visible).collect::<Vec<_>>().join("\n")
}

/// Unicode's categories Cc, Cf, Zl and Zp.
fn is_invisible(c: char) -> bool {
    c.is_control()
        || matches!(u32::from(c),
            0xAD | 0x600..=0x605 | 0x61C | 0x6DD | 0x70F | 0x890..=0x891 | 0x8E2 | 0x180E
            | 0x200B..=0x200F | 0x2028..=0x202E | 0x2060..=0x2064 | 0x2066..=0x206F | 0xFEFF
            | 0xFFF9..=0xFFFB | 0x110BD | 0x110CD | 0x13430..=0x1343F | 0x1BCA0..=0x1BCA3
            | 0x1D173..=0x1D17A | 0xE0001 | 0xE0020..=0xE007F)
}

/// An error with its causes, fit for a terminal.
pub fn story(error: &anyhow::Error) -> String {
    let mut text = error_chain(error);
    // A broker's refusal is one line, so any line break in it is part of a name.
    if let Some(refusal) = error.downcast_ref::<BrokerError>().map(ToString::to_string) {
        text = text.replace(&refusal, &visible(&refusal));
    }
    visible_lines(&text)
}

/// Combines errors into one with a line for each, whatever names they quote.
pub fn combine_errors(errors: Vec<anyhow::Error>) -> anyhow::Result<()> {
    sordini_client::combine_errors(match errors.len() {
        0 | 1 => errors,
        _ => errors.iter().map(|error| anyhow::Error::msg(story(error))).collect(),
    })
}

/// Whether an error says that nobody reads our output any more.
pub fn reader_left(error: &anyhow::Error) -> bool {
    let broken = |e: &io::Error| e.kind() == io::ErrorKind::BrokenPipe;
    error.downcast_ref::<OutputError>().is_some_and(|e| broken(&e.0))
}

/// An error of our own standard output, as opposed to one of a socket.
#[derive(Debug, thiserror::Error)]
#[error("cannot write to standard output: {0}")]
pub struct OutputError(#[from] io::Error);

/// A command has done or shown what the available part of the cluster allows.
#[derive(Debug, thiserror::Error)]
#[error("the result is incomplete: {}", .0.join("; "))]
pub struct Incomplete(Vec<String>);

impl Incomplete {
    /// The exit code.
    pub const CODE: u8 = 3;
}

/// The exit code of a command that has failed.
pub fn exit_code(error: &anyhow::Error) -> u8 {
    if error.is::<Incomplete>() { Incomplete::CODE } else { 1 }
}

/// Fails if anything is missing from a result that has been printed.
pub fn complete(missing: Vec<String>) -> anyhow::Result<()> {
    if missing.is_empty() { Ok(()) } else { Err(Incomplete(missing).into()) }
}

/// Prints objects as a JSON array, or some of their members as a table.
pub fn listing(json: bool, columns: &[&str], rows: &[Value]) -> Result<(), OutputError> {
    print(&if json { json_text(rows) } else { table_of(columns, rows) })
}

/// A table of these members of objects.
pub fn table_of(columns: &[&str], rows: &[Value]) -> String {
    let cells = |row: &Value| columns.iter().map(|key| cell(&row[key.replace(' ', "_")])).collect();
    table(columns, &rows.iter().map(cells).collect::<Vec<_>>())
}

/// A JSON value in a table.
pub fn cell(value: &Value) -> String {
    let text = match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Array(all) => all.iter().map(cell).collect::<Vec<_>>().join(","),
        Value::Object(all) => {
            let pairs = all.iter().map(|(key, value)| format!("{key}={}", cell(value)));
            pairs.collect::<Vec<_>>().join(" ")
        }
        other => other.to_string(),
    };
    if text.is_empty() { "-".to_owned() } else { text }
}

/// Prints a remark: to standard error if standard output is JSON.
pub fn remark(json: bool, text: &str) -> anyhow::Result<()> {
    match json {
        true => eprint!("{text}"),
        false => print(text)?,
    }
    Ok(())
}

/// Prints a warning to standard error.
pub fn warn(text: &str) {
    eprintln!("sordini: warning: {}", visible(text));
}

/// Rows under headings, each column as wide as its widest cell; nothing is padded at the end of a line.
pub fn table(headings: &[&str], rows: &[Vec<String>]) -> String {
    let heading: Vec<String> = headings.iter().map(|h| h.to_string()).collect();
    let rows = rows.iter().map(|row| row.iter().map(|cell| visible(cell)).collect());
    let all: Vec<Vec<String>> = std::iter::once(heading).chain(rows).collect();
    let width = |column: usize| all.iter().map(|row| row[column].chars().count()).max();
    let widths: Vec<usize> = (0..headings.len()).map(|c| width(c).unwrap_or(0)).collect();
    let mut text = String::new();
    for row in all {
        let cells = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}"));
        let line = cells.collect::<Vec<_>>().join("  ");
        text.push_str(line.trim_end());
        text.push('\n');
    }
    text
}

/// Writes to standard output. If its reader has left, the command still finishes its work and
/// exits with its real result.
pub fn print(text: &str) -> Result<(), OutputError> {
    match print_or_stop(text) {
        Err(OutputError(error)) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        printed => printed,
    }
}

/// The same for a command that has no purpose without a reader; see [`reader_left`].
pub fn print_or_stop(text: &str) -> Result<(), OutputError> {
    if terminal::capture(text) {
        return Ok(());
    }
    let mut out = io::stdout().lock();
    out.write_all(text.as_bytes())?;
    Ok(out.flush()?)
}

/// A size for people: 17 B, 1.0 KiB, 3.5 GiB.
pub fn size(bytes: u64) -> String {
    let mut value = bytes as f64;
    let mut unit = "B";
    for larger in ["KiB", "MiB", "GiB", "TiB"] {
        if value < 1024.0 {
            break;
        }
        value /= 1024.0;
        unit = larger;
    }
    if unit == "B" { format!("{bytes} B") } else { format!("{value:.1} {unit}") }
}

/// `number` of something: "1 record", "12 records", "2 batches".
pub fn count(number: u64, what: &str) -> String {
    let plural = if what.ends_with("ch") { "es" } else { "s" };
    format!("{number} {what}{}", if number == 1 { "" } else { plural })
}

/// A progress bar on standard error that shows itself only when the work takes long, and never where
/// nobody watches.
#[derive(Debug)]
pub struct Progress {
    bar: ProgressBar,
    since: Instant,
    shown: bool,
}

impl Progress {
    /// For `total` bytes of work.
    pub fn bytes(total: u64) -> Progress {
        Progress::new(total, "{binary_bytes} of {binary_total_bytes}, {binary_bytes_per_sec}")
    }

    /// For `total` pieces of work.
    pub fn pieces(total: u64, what: &str) -> Progress {
        Progress::new(total, &format!("{{human_pos}} of {{human_len}} {what}"))
    }

    fn new(total: u64, figures: &str) -> Progress {
        let left = |state: &ProgressState, out: &mut dyn std::fmt::Write| {
            let _ = out.write_str(&time_left(state.eta()));
        };
        let style = ProgressStyle::with_template(&format!("{{bar:32}} {figures}{{left}}"));
        let style = style.expect("the template is right").with_key("left", left);
        let bar = ProgressBar::with_draw_target(Some(total), ProgressDrawTarget::hidden());
        bar.set_style(style);
        Progress { bar, since: Instant::now(), shown: false }
    }

    /// Does something that prints, out of the bar's way.
    pub fn aside<T>(&self, print: impl FnOnce() -> T) -> T {
        self.bar.suspend(print)
    }

    /// The work has grown or shrunk.
    pub fn set_total(&mut self, total: u64) {
        self.bar.set_length(total);
    }

    /// So much is done now.
    pub fn set(&mut self, done: u64) {
        if !self.shown && self.since.elapsed() > PROGRESS_AFTER && !terminal::is_captured() {
            self.bar.set_draw_target(ProgressDrawTarget::stderr());
            self.shown = true;
        }
        self.bar.set_position(done);
    }
}

/// The library estimates zero while it has no estimate.
fn time_left(estimate: Duration) -> String {
    match estimate.as_secs() {
        0 => String::new(),
        _ => format!(", {:#} left", HumanDuration(estimate)),
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_as_wide_as_their_widest_cell() {
        let rows = vec![vec!["a".into(), "1".into()], vec!["long".into(), "22".into()]];
        assert_eq!(table(&["name", "n"], &rows), "name  n\na     1\nlong  22\n");
    }

    #[test]
    fn a_bar_without_an_estimate_promises_no_time() {
        assert_eq!([0, 20].map(Duration::from_secs).map(time_left), ["", ", 20s left"]);
    }

    #[test]
    fn sizes_have_one_decimal_above_bytes() {
        assert_eq!(size(1023), "1023 B");
        assert_eq!(size(1024), "1.0 KiB");
        assert_eq!(size(3 << 29), "1.5 GiB");
    }

    #[test]
    fn invisible_characters_are_spelled_out() {
        assert_eq!(visible("é\x1b[2J\u{9b}\u{202e}名"), "é⟨U+001B⟩[2J⟨U+009B⟩⟨U+202E⟩名");
        let shown = table(&["a", "b"], &[vec!["\n".into(), "1".into()]]);
        assert_eq!(shown, "a         b\n⟨U+000A⟩  1\n");
    }
}
