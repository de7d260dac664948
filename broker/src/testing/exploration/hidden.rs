//! The faults that clients' default timeouts hide.
//!
//! A producer gives up after two minutes, a commit after one, and a transaction times out after
//! one. No test waits that long, so these faults bring about the same result at once.

use super::moments::{About, Moment, moment};
use crate::testing::When::{After, Before};
use crate::testing::{Action, Fault, FaultKind};

/// Clients do not retry it, and it claims nothing lasting, so the application's next attempt works.
pub const FINAL_ERROR: &str = "UNKNOWN_SERVER_ERROR";
/// Longer than the default `transaction.timeout.ms` of any client.
pub const TRANSACTION_AGE: &str = "2m";

/// Where a request fails for good. A moment without errors times out the transaction.
#[rustfmt::skip]
pub const FINAL_MOMENTS: &[Moment] = &[
    moment(5, (Before, &["Produce"]), About::Partition, &[FINAL_ERROR],
        "Before a client's {} write is stored"),
    moment(2, (After, &["Produce"]), About::Partition, &[FINAL_ERROR],
        "After a client's {} write is stored").with_records(),
    moment(1, (Before, &["OffsetCommit"]), About::Group, &[FINAL_ERROR],
        "Between a fetch and a client's {} offset commit"),
    moment(2, (Before, &["EndTxn"]), About::Transaction, &[],
        "Before a client's {} transaction ends"),
];

/// How clients name the final error, in lower case and without spaces and underscores.
const ERROR_WORDS: [&str; 4] =
    ["unknownserver", "unknownbrokererror", "unknownerror", "unexpectederrorwhenprocessing"];
/// The same for the errors of a transaction that has timed out.
const TIMEOUT_WORDS: [&str; 5] =
    ["fenced", "producerepoch", "oldepoch", "invalidtxnstate", "transactionabortable"];

/// Whether a test's failure `message` quotes the error that `fault` gave the client. Then the
/// application has told its caller, which is all that it can be asked to do.
pub fn has_surfaced(fault: &Fault, message: &str) -> bool {
    let words: &[&str] = match &fault.kind {
        FaultKind::Error(name) if name == FINAL_ERROR => &ERROR_WORDS,
        FaultKind::Action(Action::Age { .. }) => &TIMEOUT_WORDS,
        _ => return false,
    };
    let message = message.to_lowercase().replace([' ', '_'], "");
    words.iter().any(|word| message.contains(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_has_surfaced_in_the_words_of_any_client() {
        let fault = Fault::new(FaultKind::Error(FINAL_ERROR.into()));
        for message in [
            "org.apache.kafka.common.errors.UnknownServerException",
            r#"KafkaError{code=UNKNOWN,val=-1,str="Unknown broker error"}"#,
            "kafka.errors.UnknownError: [Error -1] UnknownError",
            "The server experienced an unexpected error when processing the request",
            "UNKNOWN_SERVER_ERROR",
        ] {
            assert!(has_surfaced(&fault, message), "{message}");
            assert!(!has_surfaced(&Fault::new(FaultKind::Disconnect), message));
        }
        assert!(!has_surfaced(&fault, "confirmed, but never billed: ['order-1']"));
        assert!(!has_surfaced(&fault, "ProducerFencedException"));
    }
}
