//! Carol's OAuth tokens. They were signed once, with a key that was then discarded.

use crate::chance::Chance;

/// A token that no broker may accept.
pub(super) fn forge(token: &str, chance: &mut Chance) -> String {
    let mut parts: Vec<&str> = token.split('.').collect();
    match chance.below(4) {
        // {"sub":"carol","exp":100000000000}, which was never signed.
        0 => parts[1] = "eyJzdWIiOiJjYXJvbCIsImV4cCI6MTAwMDAwMDAwMDAwfQ",
        // {"alg":"none"}
        1 => (parts[0], parts[2]) = ("eyJhbGciOiJub25lIn0", ""),
        2 => parts[2] = &parts[2][4..],
        _ => parts.truncate(2),
    }
    parts.join(".")
}

/// The groups in each token, and the token. None expires before the year 5000.
pub(super) const TOKENS: &[(&[&str], &str)] = &[
    (
        &[],
        "eyJhbGciOiJFZERTQSJ9.eyJzdWIiOiJjYXJvbCIsImV4cCI6MTAwMDAwMDAwMDAwLCJncm91cHMiOltdfQ.bV5c\
         ZQ1034yeLgmEEX-1eb2f-19LyqJAKxWEoUiLNZIG_u9o7WXWVyIQg7ZM1yEviFkUM0YlxYS1qwEqSXvyCg",
    ),
    (
        &["Group:ops"],
        "eyJhbGciOiJFZERTQSJ9.eyJzdWIiOiJjYXJvbCIsImV4cCI6MTAwMDAwMDAwMDAwLCJncm91cHMiOlsib3BzIl1\
         9.7p6VLUoYEfoyG0ihptWu685FmjJ8pf1jIns0xxbnU0FxxdcxmR4wc7RcgjW6z-tcSUHjdThgFZ9Bu4JZQUWpAA",
    ),
    (
        &["Group:interns"],
        "eyJhbGciOiJFZERTQSJ9.eyJzdWIiOiJjYXJvbCIsImV4cCI6MTAwMDAwMDAwMDAwLCJncm91cHMiOlsiaW50ZXJ\
         ucyJdfQ.-Nnu94UGooYOTdtKWizYFQmu0YYiltKsEco-xRGdOBxAKj8j29i-RbWFQDNsTLPof2W0bVTUnD35Cuh7\
         rOVNCA",
    ),
    (
        &["Group:interns", "Group:ops"],
        "eyJhbGciOiJFZERTQSJ9.eyJzdWIiOiJjYXJvbCIsImV4cCI6MTAwMDAwMDAwMDAwLCJncm91cHMiOlsiaW50ZXJ\
         ucyIsIm9wcyJdfQ.Cyox6h_s_Ivxq1Rcl2iJaMdcqFJ4gy88BUSOipnM0NdaYWjsWu3FE2ijgpBNZEhNW7ochl_m\
         -CYy915yQWnyAw",
    ),
];
