//! Maps record numbers to line numbers in an input whose blank lines are skipped.

/// The skipped lines.
#[derive(Debug, Default)]
pub struct BlankLines {
    /// Those before the first record that can still fail.
    settled: u64,
    /// For each later one, the number of records before it.
    recent: Vec<u64>,
}

impl BlankLines {
    /// Notes that this line is no record.
    pub fn skip(&mut self, line: u64) {
        self.recent.push(line - 1 - self.settled - self.recent.len() as u64);
    }

    /// Whether the caller should flush and [settle](BlankLines::settle), to bound the memory.
    pub fn is_full(&self) -> bool {
        self.recent.len() >= 1 << 16
    }

    /// Notes that all records so far are stored.
    pub fn settle(&mut self) {
        self.settled += self.recent.drain(..).len() as u64;
    }

    /// The line of a record. Both count from 1.
    pub fn line_of(&self, record: u64) -> u64 {
        record + self.settled + self.recent.partition_point(|before| *before < record) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_keeps_its_line_number() {
        let mut blanks = BlankLines::default();
        [1, 3, 4].into_iter().for_each(|line| blanks.skip(line));
        assert_eq!([1, 2, 3].map(|record| blanks.line_of(record)), [2, 5, 6]);
        blanks.settle();
        blanks.skip(6);
        assert_eq!([2, 3].map(|record| blanks.line_of(record)), [5, 7]);
    }
}
