//! Chooses the content type of a response.

use super::KIND;
use crate::error::ApiError;

/// The types of a response, the preferred one first. All have the same body.
const KINDS: [&str; 3] = [KIND, "application/vnd.schemaregistry+json", "application/json"];

/// The type that an `Accept` header prefers.
pub fn negotiate(accept: &str) -> Result<&'static str, ApiError> {
    if accept.trim().is_empty() {
        return Ok(KIND);
    }
    let acceptable = KINDS.into_iter().map(|kind| (kind, quality(accept, kind)));
    let best = acceptable.filter(|(_, q)| *q > 0.0).min_by(|a, b| b.1.total_cmp(&a.1));
    best.map(|(kind, _)| kind).ok_or_else(|| {
        let all = KINDS.join(", ");
        ApiError::new(406, format!("cannot respond with {accept:?}; accept one of {all}"))
    })
}

/// The weight of the most specific range that covers a type.
fn quality(accept: &str, kind: &str) -> f32 {
    let weight = |wanted: &str| {
        accept.split(',').find_map(|range| {
            let mut parts = range.split(';').map(str::trim);
            parts.next().filter(|name| name.eq_ignore_ascii_case(wanted))?;
            Some(parts.find_map(|part| part.strip_prefix("q=")?.parse().ok()).unwrap_or(1.0))
        })
    };
    [kind, "application/*", "*/*"].into_iter().find_map(weight).unwrap_or(0.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_heaviest_type_wins() {
        for (accept, expected) in [
            ("", Ok(KIND)),
            ("text/html, *; q=.2, */*; q=.2", Ok(KIND)),
            ("application/json, application/vnd.schemaregistry.v1+json", Ok(KIND)),
            ("*/*;q=0.1, Application/JSON; charset=utf-8", Ok("application/json")),
            ("application/json;q=0", Err(406)),
            ("text/html", Err(406)),
        ] {
            assert_eq!(negotiate(accept).map_err(|error| error.code), expected, "{accept}");
        }
    }
}
