//! Translates a regular expression from Java's syntax to that of the `regex` crate.
//!
//! Both accept texts such as `\<`, `a++`, `[[:alpha:]]` and `(?U)`, with different meanings. So
//! nothing is passed through: each construct is either spelled out as Java means it, or refused.
//! Only `[[:alpha:]]` and the like keep their POSIX meaning, which earlier releases gave them.

use regex_syntax::hir::{Class, ClassUnicode, ClassUnicodeRange, Hir, HirKind};

/// The characters that `.` does not match, as pairs of first and last.
const LINE_ENDS: &str = "\n\n\r\r\u{85}\u{85}\u{2028}\u{2029}";
/// The characters of `\h`, likewise.
const HORIZONTAL_SPACES: &str = "\t\t  \u{a0}\u{a0}\u{1680}\u{1680}\u{180e}\u{180e}\
    \u{2000}\u{200a}\u{202f}\u{202f}\u{205f}\u{205f}\u{3000}\u{3000}";
/// The longest translation, in bytes. A Unicode class takes up to 10 KiB.
const TEXT_BYTES_MAX: usize = 128 << 10;
/// The deepest nesting of character classes.
const DEPTH_MAX: usize = 32;

/// The equivalent expression, or why there is none.
pub fn translate(expression: &str) -> Result<String, String> {
    let mut parser = Parser { rest: expression, flags: String::new() };
    let text = parser.all()?;
    let hir = regex_syntax::parse(&text).map_err(|error| match error {
        regex_syntax::Error::Parse(error) => error.kind().to_string(),
        other => other.to_string(),
    })?;
    if repeats_empty_group(&hir) {
        return Err(unsupported("repeating a group that can be empty"));
    }
    Ok(text)
}

/// Java ends such a loop with an empty iteration, which overwrites the group.
fn repeats_empty_group(hir: &Hir) -> bool {
    if let HirKind::Repetition(repetition) = hir.kind() {
        let inner = repetition.sub.properties();
        if repetition.max.is_none_or(|max| max > 1)
            && inner.minimum_len() == Some(0)
            && inner.explicit_captures_len() > 0
        {
            return true;
        }
    }
    hir.kind().subs().iter().any(repeats_empty_group)
}

struct Parser<'a> {
    rest: &'a str,
    /// The letters of the flags that are on.
    flags: String,
}

enum Escape {
    Char(char),
    Set(ClassUnicode),
}

impl<'a> Parser<'a> {
    fn all(&mut self) -> Result<String, String> {
        let (mut text, mut outer_flags, mut can_repeat) = (String::new(), Vec::new(), false);
        while let Some(c) = self.next_token() {
            let (piece, is_atom) = match c {
                '(' => {
                    let before = self.flags.clone();
                    let opening = self.group()?;
                    outer_flags.extend(opening.is_some().then_some(before));
                    (opening.unwrap_or_default(), false)
                }
                ')' => {
                    self.flags = outer_flags.pop().ok_or("unopened group")?;
                    (")".to_owned(), true)
                }
                '|' => ("|".to_owned(), false),
                '*' | '+' | '?' | '{' if can_repeat => (self.quantifier(c)?, false),
                '*' | '+' | '?' | '{' => return Err(format!("{c} has nothing to repeat")),
                '^' | '$' if self.flags.contains('m') => (format!("(?m:{c})"), true),
                '^' | '$' => (c.to_string(), true),
                '.' if self.flags.contains('s') => ("(?s:.)".to_owned(), true),
                '.' => (spelled(&negated(ranges(LINE_ENDS))), true),
                '[' => (spelled(&self.class(0)?), true),
                '\\' => (self.escaped_atom()?, true),
                c => (spelled(&self.range(c, c)?), true),
            };
            text += &piece;
            if text.len() > TEXT_BYTES_MAX {
                return Err("it is too large".to_owned());
            }
            can_repeat = is_atom;
        }
        Ok(text)
    }

    fn next(&mut self) -> Option<char> {
        let c = self.rest.chars().next()?;
        self.rest = &self.rest[c.len_utf8()..];
        Some(c)
    }

    /// The next character, after the blanks and comments that `(?x)` allows.
    fn next_token(&mut self) -> Option<char> {
        loop {
            match self.next()? {
                ' ' | '\t'..='\r' if self.flags.contains('x') => {}
                '#' if self.flags.contains('x') => _ = self.until("\n")?,
                c => return Some(c),
            }
        }
    }

    fn eat(&mut self, prefix: &str) -> bool {
        self.rest.strip_prefix(prefix).map(|rest| self.rest = rest).is_some()
    }

    fn until(&mut self, end: &str) -> Option<&'a str> {
        let (text, rest) = self.rest.split_once(end)?;
        self.rest = rest;
        Some(text)
    }

    /// What opens the group after a `(`; `None` if it only sets flags.
    fn group(&mut self) -> Result<Option<String>, String> {
        if !self.eat("?") {
            return Ok(Some("(".to_owned()));
        }
        if ["=", "!", "<=", "<!", ">"].iter().any(|start| self.rest.starts_with(start)) {
            return Err(unsupported("lookaround or an atomic group"));
        }
        if self.eat("<") || self.eat("P<") {
            let name = self.until(">").ok_or("unclosed group name")?;
            return Ok(Some(format!("(?<{name}>")));
        }
        let mut is_on = true;
        loop {
            match self.next().ok_or("unclosed group")? {
                ')' => return Ok(None),
                ':' => return Ok(Some("(?:".to_owned())),
                '-' => is_on = false,
                flag @ ('i' | 'm' | 's' | 'u' | 'x') => {
                    self.flags.retain(|other| other != flag);
                    self.flags.extend(is_on.then_some(flag));
                }
                other => return Err(unsupported(&format!("the flag {other}"))),
            }
        }
    }

    fn quantifier(&mut self, first: char) -> Result<String, String> {
        let mut text = first.to_string();
        if first == '{' {
            let is_count = |text: &&str| text.chars().all(|c| c.is_ascii_digit() || c == ',');
            text += self.until("}").filter(is_count).ok_or("expected {N}, {N,} or {N,M}")?;
            text.push('}');
        }
        if self.eat("+") {
            return Err(unsupported("a possessive quantifier"));
        }
        text.extend(self.eat("?").then_some('?'));
        Ok(text)
    }

    /// What follows a backslash outside a class.
    fn escaped_atom(&mut self) -> Result<String, String> {
        if self.eat("Q") {
            let quoted = self.until(r"\E").unwrap_or_else(|| std::mem::take(&mut self.rest));
            return quoted.chars().map(|c| self.range(c, c).map(|set| spelled(&set))).collect();
        }
        let anchors =
            [("A", r"\A"), ("z", r"\z"), ("Z", r"\z"), ("b", r"(?-u:\b)"), ("B", r"(?-u:\B)")];
        if let Some((_, anchor)) = anchors.into_iter().find(|(letter, _)| self.eat(letter)) {
            return Ok(anchor.to_owned());
        }
        Ok(spelled(&match self.escape()? {
            Escape::Char(c) => self.range(c, c)?,
            Escape::Set(set) => set,
        }))
    }

    fn escape(&mut self) -> Result<Escape, String> {
        let letter = self.next().ok_or("it ends with a backslash")?;
        let set = match letter.to_ascii_lowercase() {
            'd' => ranges("09"),
            's' => ranges("\t\r  "),
            'w' => ranges("09AZ__az"),
            'h' => ranges(HORIZONTAL_SPACES),
            'v' => ranges("\n\r\u{85}\u{85}\u{2028}\u{2029}"),
            'p' => self.property()?,
            _ => return self.escaped_char(letter).map(Escape::Char),
        };
        Ok(Escape::Set(if letter.is_ascii_uppercase() { negated(set) } else { set }))
    }

    /// The class after `\p`.
    fn property(&mut self) -> Result<ClassUnicode, String> {
        let name = match self.next() {
            Some('{') => self.until("}").ok_or(r"unclosed \p{")?.to_owned(),
            letter => String::from_iter(letter),
        };
        let is_folded = self.flags.contains('i');
        match posix_class(&name) {
            Some(pairs) => Ok(ascii_folded_if(is_folded, ranges(pairs))),
            None => unicode_class(&name, is_folded)
                .ok_or_else(|| unsupported(&format!("\\p{{{name}}}"))),
        }
    }

    fn escaped_char(&mut self, letter: char) -> Result<char, String> {
        let digits = match letter {
            't' => return Ok('\t'),
            'n' => return Ok('\n'),
            'r' => return Ok('\r'),
            'f' => return Ok('\x0c'),
            'a' => return Ok('\x07'),
            'e' => return Ok('\x1b'),
            'x' if self.eat("{") => self.until("}"),
            'x' | 'u' => {
                let split = self.rest.split_at_checked(if letter == 'x' { 2 } else { 4 });
                self.rest = split.map_or("", |(_, rest)| rest);
                split.map(|(digits, _)| digits)
            }
            _ if letter.is_ascii_alphanumeric() => return Err(unsupported(&format!("\\{letter}"))),
            _ => return Ok(letter),
        };
        let digits = digits.filter(|digits| digits.bytes().all(|byte| byte.is_ascii_hexdigit()));
        let code = digits.and_then(|digits| u32::from_str_radix(digits, 16).ok());
        code.and_then(char::from_u32).ok_or_else(|| format!("\\{letter} names no character"))
    }

    /// The class after a `[`.
    fn class(&mut self, depth: usize) -> Result<ClassUnicode, String> {
        if depth > DEPTH_MAX {
            return Err("its classes are nested too deeply".to_owned());
        }
        // Java would match the letters of the name, which nobody means.
        if depth > 0 && self.rest.starts_with(':') {
            return self.bracket_class().ok_or_else(|| "unknown class in [: :]".to_owned());
        }
        let is_negated = self.eat("^");
        let (mut set, mut limit) = (ClassUnicode::empty(), negated(ClassUnicode::empty()));
        let mut is_first = true;
        loop {
            match self.next_token().ok_or("unclosed character class")? {
                ']' if !is_first => break,
                '[' => set.union(&self.class(depth + 1)?),
                '&' if self.eat("&") => {
                    if is_first || self.rest.starts_with([']', '&']) {
                        return Err("&& needs characters on both sides".to_owned());
                    }
                    limit.intersect(&std::mem::replace(&mut set, ClassUnicode::empty()));
                }
                c => set.union(&self.member(c)?),
            }
            is_first = false;
        }
        set.intersect(&limit);
        Ok(if is_negated { negated(set) } else { set })
    }

    /// The rest of `[:alpha:]` or `[:^alpha:]`.
    fn bracket_class(&mut self) -> Option<ClassUnicode> {
        let is_negated = self.eat(":") && self.eat("^");
        let pairs = match self.until(":]")? {
            "ascii" => posix_class("ASCII"),
            "xdigit" => posix_class("XDigit"),
            "word" => Some("09AZ__az"),
            name => posix_class(&(name.get(..1)?.to_uppercase() + &name[1..])),
        };
        let set = ascii_folded_if(self.flags.contains('i'), ranges(pairs?));
        Some(if is_negated { negated(set) } else { set })
    }

    /// The character, range or escape of a class that begins with `c`.
    fn member(&mut self, c: char) -> Result<ClassUnicode, String> {
        let first = match if c == '\\' { self.escape()? } else { Escape::Char(c) } {
            Escape::Set(set) => return Ok(set),
            Escape::Char(first) => first,
        };
        if self.rest.starts_with("-]") || self.rest.starts_with("-[") || !self.eat("-") {
            return self.range(first, first);
        }
        let c = self.next_token().ok_or("unclosed character class")?;
        match if c == '\\' { self.escape()? } else { Escape::Char(c) } {
            Escape::Char(last) if first <= last => self.range(first, last),
            _ => Err(format!("invalid character range from {first}")),
        }
    }

    /// `(?i)` covers only ASCII, unless `(?u)` is on too.
    fn range(&self, first: char, last: char) -> Result<ClassUnicode, String> {
        let mut set = ClassUnicode::new([ClassUnicodeRange::new(first, last)]);
        if self.flags.contains('i') && self.flags.contains('u') {
            set.try_case_fold_simple().map_err(|_| unsupported("(?iu) in this build"))?;
        }
        Ok(ascii_folded_if(self.flags.contains('i'), set))
    }
}

fn posix_class(name: &str) -> Option<&'static str> {
    Some(match name {
        "Lower" => "az",
        "Upper" => "AZ",
        "ASCII" => "\0\x7f",
        "Alpha" => "AZaz",
        "Digit" => "09",
        "Alnum" => "09AZaz",
        "Punct" => "!/:@[`{~",
        "Graph" => "!~",
        "Print" => " ~",
        "Blank" => "\t\t  ",
        "Cntrl" => "\0\x1f\x7f\x7f",
        "XDigit" => "09AFaf",
        "Space" => "\t\r  ",
        _ => return None,
    })
}

/// A general category such as `Lu`, a script such as `IsLatin`, or `IsAlphabetic`.
fn unicode_class(name: &str, is_folded: bool) -> Option<ClassUnicode> {
    let query = match name.strip_prefix("Is").unwrap_or(name) {
        "Lu" | "Ll" | "Lt" if is_folded => "gc=LC".to_owned(),
        short if short.len() <= 2 && short.starts_with(char::is_uppercase) => format!("gc={short}"),
        _ if !name.starts_with("Is") => return None,
        "Alphabetic" => "Alphabetic".to_owned(),
        "Letter" => "gc=L".to_owned(),
        "Digit" => "gc=Nd".to_owned(),
        script => format!("sc={script}"),
    };
    match regex_syntax::parse(&format!(r"\p{{{query}}}")).ok()?.into_kind() {
        HirKind::Class(Class::Unicode(set)) => Some(set),
        _ => None,
    }
}

/// The set of these pairs of first and last characters.
fn ranges(pairs: &str) -> ClassUnicode {
    let ends: Vec<char> = pairs.chars().collect();
    ClassUnicode::new(ends.chunks(2).map(|pair| ClassUnicodeRange::new(pair[0], pair[1])))
}

fn negated(mut set: ClassUnicode) -> ClassUnicode {
    set.negate();
    set
}

fn ascii_folded_if(is_folded: bool, mut set: ClassUnicode) -> ClassUnicode {
    let mut letters = ranges("AZaz");
    letters.intersect(&set);
    if let Some(mut bytes) = letters.to_byte_class().filter(|_| is_folded) {
        bytes.case_fold_simple();
        set.union(&bytes.to_unicode_class().expect("they are ASCII"));
    }
    set
}

/// One atom that matches the characters of a set.
fn spelled(set: &ClassUnicode) -> String {
    format!("(?:{})", Hir::class(Class::Unicode(set.clone())))
}

fn unsupported(what: &str) -> String {
    format!("{what} is not supported; rewrite the expression without it")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The verdicts are those of `String.matches` in Java 17.
    #[test]
    fn an_expression_matches_what_it_matches_in_java() {
        for (expression, matching, other) in [
            (r"[\w-.]+", "a-._1", "é"),
            (r"\p{Alpha}\P{Alpha}", "aé", "éa"),
            (r"[\p{L} ]+\pN", "Zoë Ω٣", "a-1"),
            (r"\p{Lu}\P{IsLl}", "ÉÉ", "Éé"),
            (r"(?i)\p{Lu}", "é", "1"),
            (r"\p{IsLatin}\p{IsAlphabetic}", "éΩ", "Ωé"),
            (r"\h\H\v\V", "\u{a0}a\nb", "\na\nb"),
            (r".", "é", "\r"),
            (r"a.", "a\u{1f600}", "a\u{85}"),
            (r"(?s).", "\n", "ab"),
            (r"[^,]{2}", "éé", "é"),
            (r"[ä-ü]", "ö", "o"),
            (r"\<a\>", "<a>", "a"),
            (r"\Qa.+\E+", "a.++", "ab+"),
            (r"(?i)cn=é", "CN=é", "CN=É"),
            (r"(?i)k", "K", "\u{212a}"),
            (r"(?i)[^a]", "b", "A"),
            (r"((?i)a)a", "Aa", "AA"),
            (r"(?i:a)a|b", "Aa", "B"),
            (r"[a-z&&[^b]]", "a", "b"),
            (r"[a~~b]", "~", "c"),
            (r"[[:alpha:]_]+[[:^digit:]]", "Xy_-", "Xy_1"),
            (r"[]a-]+", "]a-", "b"),
            (r"[^a[b]]", "c", "b"),
            (r"\d\s\x41\u00e9\x{3a9}", "1\x0bAéΩ", "١ AéΩ"),
            (r"(?x) a \  b # c", "a b", "ab"),
            (r"a\b-\B-}]", "a--}]", "a"),
        ] {
            let text = translate(expression).unwrap_or_else(|why| panic!("{expression}: {why}"));
            let whole = regex::Regex::new(&format!(r"\A(?:{text})\z")).unwrap();
            assert!(whole.is_match(matching) && !whole.is_match(other), "{expression} as {text}");
        }
    }

    #[test]
    fn what_has_no_equivalent_is_refused() {
        let all = r"a++ a{2}+ a** (?=a) (?<!a) (?>a) (a)\1 (?U)a [[:alfa:]] \p{InGreek} \R (.*)*
                    a{ a{,2} (a a) [a [b-a] [a&&] \xZZ \ud800 \b{start} *a \";
        for expression in all.split_whitespace().chain([&*"[".repeat(100_000)]) {
            assert!(translate(expression).is_err(), "{expression}");
        }
    }
}
