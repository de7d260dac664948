//! HTTPS, users, tokens and limits of the HTTP port.
