//! Patterns for names.

/// Matches a pattern in which `*` stands for any text, in linear time.
pub fn glob_matches(pattern: &str, text: &str) -> bool {
    let Some((head, rest)) = pattern.split_once('*') else { return pattern == text };
    let (middle, tail) = rest.rsplit_once('*').unwrap_or(("", rest));
    let Some(text) = text.strip_prefix(head).and_then(|text| text.strip_suffix(tail)) else {
        return false;
    };
    // The leftmost occurrence of each piece leaves the most text for the others.
    middle.split('*').try_fold(text, |text, piece| Some(text.split_once(piece)?.1)).is_some()
}
