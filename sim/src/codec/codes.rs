//! Which error codes a response may have.
//!
//! The lists are in the rows of `api::TABLE`. They are Kafka's numbers, written by hand from its
//! documents, and no handler reads them: so they are independent of the code that they judge.

/// Whether an API may respond with this code. An API without a row has no legal response.
pub fn is_legal(key: i16, code: i16) -> bool {
    sordini_core::api::row(key).is_some_and(|row| code == 0 || row.errors.contains(&code))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_code_is_legal_only_if_its_row_has_it() {
        assert!(is_legal(36, 0) && is_legal(36, 58) && !is_legal(36, 33) && !is_legal(17, -1));
        assert!(!is_legal(52, 0) && !is_legal(52, 6), "Vote has no row");
    }
}
