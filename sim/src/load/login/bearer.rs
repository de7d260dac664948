//! Carol's OAuth tokens. They were signed once, with a key that was then discarded.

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
