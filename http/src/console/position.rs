//! A position in each partition of a topic, written as on the command line.

use super::partitions::{self, Lookup, Numbers, Partition};
use super::survey::Survey;
use crate::error::ApiError;
use sordini_client::Start;

/// `beginning`, `end`, an offset, `-N` or `@TIME`.
#[derive(Clone, Copy, Debug)]
pub struct Position(pub Start);

impl Position {
    /// Parses a position. A date needs no `@`.
    pub fn parse(text: &str) -> Result<Position, ApiError> {
        let text = text.trim();
        let start = text.parse().or_else(|error| match text.contains(':') {
            true => format!("@{text}").parse().map_err(|_| error),
            false => Err(error),
        });
        start.map(Position).map_err(|error: anyhow::Error| ApiError::new(400, error.to_string()))
    }

    /// The offset within the bounds of each partition whose leader has responded.
    pub fn resolve(
        self,
        survey: &Survey,
        wanted: &[Partition],
        (starts, ends): (&Numbers, &Numbers),
    ) -> Numbers {
        let [times] = match self.0 {
            Start::Time(ms) => partitions::offsets(survey, wanted, [Lookup::Time(ms)]),
            _ => [Numbers::new()],
        };
        let resolve = |Partition { id, .. }: &Partition| {
            let (start, end) = (*starts.get(id)?, *ends.get(id)?);
            let offset = match self.0 {
                Start::Beginning => start,
                Start::End => end,
                Start::Offset(offset) => offset,
                Start::Before(count) => end - count,
                // -1: no record is that late.
                Start::Time(_) => Some(*times.get(id)?).filter(|at| *at >= 0).unwrap_or(end),
            };
            Some((id.clone(), offset.min(end).max(start)))
        };
        wanted.iter().filter_map(resolve).collect()
    }
}
