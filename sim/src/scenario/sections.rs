//! A drawn scenario as its sections. Draws write one key per line, so no TOML parser is needed,
//! which matters to whoever looks at many thousand of them.

/// The text from one heading to the next.
#[derive(Clone, Copy, Debug)]
pub(super) struct Section<'a>(pub &'a str);

/// All of them, beginning with the keys before the first heading.
pub(super) fn sections(text: &str) -> impl Iterator<Item = Section<'_>> {
    let mut rest = text;
    std::iter::from_fn(move || {
        let end = rest.find("\n[").map_or(rest.len(), |at| at + 1);
        let section;
        (section, rest) = rest.split_at(end);
        (!section.is_empty()).then_some(Section(section))
    })
}

impl<'a> Section<'a> {
    pub fn is_load(self) -> bool {
        self.0.starts_with("[[load]]")
    }

    pub fn is_fault(self) -> bool {
        self.0.starts_with("[[fault]]")
    }

    /// The value of a key, without quotes.
    pub fn get(self, key: &str) -> Option<&'a str> {
        let value = |line: &'a str| line.strip_prefix(key)?.strip_prefix(" = ");
        self.0.lines().find_map(value).map(|value| value.trim_matches('"'))
    }
}
