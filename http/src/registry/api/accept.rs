//! Chooses the content type of a response.

use super::KIND;

/// The types of a response, the preferred one first. All have the same body.
const KINDS: [&str; 3] = [KIND, "application/vnd.schemaregistry+json", "application/json"];

/// The type that an `Accept` header prefers; `None` if it allows none.
pub fn negotiate(accept: &str) -> Option<&'static str> {
    if accept.trim().is_empty() {
        return Some(KIND);
    }
    let acceptable = KINDS.into_iter().map(|kind| (kind, quality(accept, kind)));
    let best = acceptable.filter(|(_, q)| *q > 0.0).min_by(|a, b| b.1.total_cmp(&a.1));
    best.map(|(kind, _)| kind)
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
            ("", Some(KIND)),
            ("text/html, *; q=.2, */*; q=.2", Some(KIND)),
            ("application/json, application/vnd.schemaregistry.v1+json", Some(KIND)),
            ("*/*;q=0.1, Application/JSON; charset=utf-8", Some("application/json")),
            ("application/json;q=0", None),
            ("text/html", None),
        ] {
            assert_eq!(negotiate(accept), expected, "{accept}");
        }
    }
}
