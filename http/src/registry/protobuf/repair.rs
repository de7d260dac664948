//! Rewrites what early releases printed and stored, but the compiler rejects: repeated options
//! as lists, and large floats as integers. They printed one statement a line, without comments.

/// The text in valid syntax.
pub fn repair(text: &str) -> String {
    text.lines().map(|line| repair_line(line) + "\n").collect()
}

fn repair_line(line: &str) -> String {
    let between = if line.trim_start().starts_with("option ") { "; option " } else { ", " };
    let (mut out, mut rest) = (String::new(), line);
    // Within a list: the name of its option, and the depth of brackets.
    let mut list: Option<(String, usize)> = None;
    while !rest.is_empty() {
        let token;
        (token, rest) = rest.split_at(token_len(rest));
        match (token, &mut list) {
            ("[", None) if out.ends_with(" = ") => {
                let name = out[..out.len() - 3].rsplit([' ', '[']).next().unwrap_or_default();
                list = Some((name.to_owned(), 0));
            }
            ("]", Some((_, 0))) => list = None,
            (",", Some((name, 0))) => out.push_str(&format!("{between}{name} =")),
            ("[" | "{" | "]" | "}", Some((_, depth))) => {
                let is_opening = matches!(token, "[" | "{");
                *depth = if is_opening { *depth + 1 } else { depth.saturating_sub(1) };
                out.push_str(token);
            }
            _ => {
                let digits = token.trim_start_matches('-');
                let is_huge = digits.len() > 18
                    && digits.bytes().all(|byte| byte.is_ascii_digit())
                    && token.parse::<u64>().is_err()
                    && token.parse::<i64>().is_err();
                out.extend([token, if is_huge { ".0" } else { "" }]);
            }
        }
    }
    out
}

/// The length of the string literal, word or single character at the start.
fn token_len(text: &str) -> usize {
    let mut chars = text.char_indices();
    if text.starts_with('"') {
        chars.next();
        while let Some((at, c)) = chars.next() {
            match c {
                '"' => return at + 1,
                '\\' => _ = chars.next(),
                _ => {}
            }
        }
        return text.len();
    }
    match chars.find(|(_, c)| !c.is_alphanumeric() && !"_.-".contains(*c)) {
        Some((0, c)) => c.len_utf8(),
        Some((at, _)) => at,
        None => text.len(),
    }
}
