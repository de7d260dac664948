//! Clients' regular expressions, matched against whole names with a bound on the work.
//!
//! A lazy DFA takes one step per byte, but a step that it has not taken before may visit every
//! state of the NFA. An expression can make nearly every step a new one, so those are counted.

use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::nfa::thompson::{self, NFA, WhichCaptures};
use regex_automata::util::{start, syntax};
use regex_automata::{Anchored, MatchKind};
use regex_syntax::ast::{self, Ast, ClassSetItem, Flag, Flags, FlagsItemKind};

/// Most memory that a search keeps, in bytes.
const CACHE_BYTES_MAX: usize = 1 << 20;
/// The work of compiling: for any expression, and for each NFA state.
const COMPILE_WORK: (usize, usize) = (20_000, 50);

/// What a request may still spend, in visits of NFA states.
#[derive(Debug)]
pub struct Work(usize);

impl Work {
    /// Some 20 ms. It covers the largest subscription and the longest topic name.
    pub const fn of_a_request() -> Work {
        Work(4_000_000)
    }

    /// `None` if less is left.
    pub fn spend(&mut self, work: usize) -> Option<()> {
        let left = self.0.checked_sub(work);
        self.0 = left.unwrap_or(0);
        left.map(drop)
    }
}

/// A compiled expression.
pub struct Pattern {
    dfa: DFA,
    cache: Cache,
}

impl Pattern {
    /// Compiles `text` to at most `bytes_max` bytes. With `unicode`, `.` and `[...]` match
    /// characters instead of bytes, unless `text` has a class such as `\w` or ignores case.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn new(text: &str, unicode: bool, bytes_max: usize) -> Result<Pattern, String> {
        // Unicode's tables would cost milliseconds for each use, and RE2's classes are ASCII too.
        let uses = Uses::of(text);
        if uses.tables && uses.unicode_flag {
            return Err("the flag u cannot be combined with classes or the flag i".into());
        }
        let syntax = syntax::Config::new().unicode(unicode && !uses.tables).utf8(false);
        let parse = |text: &str| {
            syntax::parse_with(text, &syntax).map_err(|e| {
                // The last line says what is wrong, those before it show where.
                let all = e.to_string();
                all.lines().last().unwrap_or_default().trim_start_matches("error: ").to_owned()
            })
        };
        // Alone first, since it must not close the group around it.
        parse(text)?;
        let whole = parse(&format!(r"\A(?:{text})\z"))?;
        let limits = thompson::Config::new()
            .utf8(false)
            .which_captures(WhichCaptures::None)
            .nfa_size_limit(Some(bytes_max));
        let nfa = NFA::compiler().configure(limits).build_from_hir(&whole);
        let nfa = nfa.map_err(|_| "it is too large")?;
        let search = DFA::config()
            .match_kind(MatchKind::All)
            .unicode_word_boundary(true)
            .cache_capacity(CACHE_BYTES_MAX)
            .skip_cache_capacity_check(true);
        let dfa = DFA::builder().configure(search).build_from_nfa(nfa);
        let dfa = dfa.map_err(|e| e.to_string())?;
        Ok(Pattern { cache: dfa.create_cache(), dfa })
    }

    /// The work that compiling it took.
    pub fn compile_work(&self) -> usize {
        COMPILE_WORK.0 + COMPILE_WORK.1 * self.dfa.get_nfa().states().len()
    }

    /// Whether it matches all of `name`. `None` if the work runs out, or if a Unicode word boundary
    /// meets a name that is not ASCII.
    pub fn matches(&mut self, name: &str, work: &mut Work) -> Option<bool> {
        let Pattern { dfa, cache } = self;
        let new_step = dfa.get_nfa().states().len();
        let mut state =
            dfa.start_state(cache, &start::Config::new().anchored(Anchored::Yes)).ok()?;
        for byte in name.bytes() {
            // Dead or quit: a match shows only at the end.
            if state.is_tagged() {
                break;
            }
            let mut next = dfa.next_state_untagged(cache, state, byte);
            if next.is_unknown() {
                work.spend(new_step)?;
                next = dfa.next_state(cache, state, byte).ok()?;
            }
            state = next;
        }
        if state.is_tagged() {
            return state.is_dead().then_some(false);
        }
        Some(dfa.next_eoi_state(cache, state).ok()?.is_match())
    }
}

/// What an expression uses.
#[derive(Default)]
struct Uses {
    /// Named classes, word boundaries or case folding.
    tables: bool,
    unicode_flag: bool,
}

impl Uses {
    fn of(text: &str) -> Uses {
        // An invalid expression is reported when it is compiled.
        let parsed = ast::parse::Parser::new().parse(text).ok();
        parsed.and_then(|ast| ast::visit(&ast, Uses::default()).ok()).unwrap_or_default()
    }

    fn add(&mut self, flags: &Flags) {
        let has = |flag| flags.items.iter().any(|item| item.kind == FlagsItemKind::Flag(flag));
        self.tables |= has(Flag::CaseInsensitive);
        self.unicode_flag |= flags.flag_state(Flag::Unicode) == Some(true);
    }
}

impl ast::Visitor for Uses {
    type Output = Uses;
    type Err = ();

    fn finish(self) -> Result<Uses, ()> {
        Ok(self)
    }

    fn visit_pre(&mut self, ast: &Ast) -> Result<(), ()> {
        use ast::AssertionKind::{EndLine, EndText, StartLine, StartText};
        match ast {
            Ast::ClassPerl(_) | Ast::ClassUnicode(_) => self.tables = true,
            Ast::Assertion(one) => {
                self.tables |= !matches!(one.kind, StartLine | EndLine | StartText | EndText);
            }
            Ast::Flags(set) => self.add(&set.flags),
            Ast::Group(group) => group.flags().into_iter().for_each(|flags| self.add(flags)),
            _ => {}
        }
        Ok(())
    }

    fn visit_class_set_item_pre(&mut self, item: &ClassSetItem) -> Result<(), ()> {
        self.tables |= matches!(item, ClassSetItem::Perl(_) | ClassSetItem::Unicode(_));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unicode_tables_are_never_used() {
        for text in [r"\pL", r"[\pL]", r"(?u)\w", r"(?iu:a)", r"(?u)[a\d]"] {
            assert!(Pattern::new(text, true, 1 << 18).is_err(), "{text}");
        }
        let mut pattern = Pattern::new(r"(?i)tx-\w+", true, 1 << 18).expect("valid");
        let mut matches = |name| pattern.matches(name, &mut Work::of_a_request());
        assert_eq!((matches("TX-7"), matches("tx-é")), (Some(true), Some(false)));
    }

    #[test]
    fn it_agrees_with_the_regex_crate() {
        let names = ["", "a", "ab", "abab", "a-b", "b.a", "orders-12", "é", "aé"];
        let texts = ["", "a|ab", "a*?b", "(ab)+", r"a\b.*", "^a.$", "[^a]", r"\w+-\d+", "(?i)A.?"];
        for text in texts {
            let mut builder = regex::bytes::RegexBuilder::new(&format!("^(?:{text})$"));
            let model = builder.unicode(false).build().expect("valid");
            let mut pattern = Pattern::new(text, false, 1 << 18).expect("valid");
            for name in names {
                let matches = pattern.matches(name, &mut Work::of_a_request());
                assert_eq!(matches, Some(model.is_match(name.as_bytes())), "{text} {name}");
            }
        }
        let mut pattern = Pattern::new("a[éè]", true, 1 << 18).expect("valid");
        assert_eq!(pattern.matches("aé", &mut Work::of_a_request()), Some(true));
    }

    #[test]
    fn only_new_steps_cost_work() {
        let name = |n: u64| format!("{:b}", n.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let finishes = |text: &str| {
            let mut pattern = Pattern::new(text, false, 1 << 18).expect("valid");
            let mut work = Work::of_a_request();
            (0..2000).all(|n| pattern.matches(&name(n), &mut work).is_some())
        };
        assert!(finishes(".*0110.*") && !finishes("(?:(?:.*1.{20})?){100}[cd]"));
    }
}
