//! Clients' regular expressions, matched against whole names with a bound on the work.
//!
//! A lazy DFA takes one step per byte, but a step that it has not taken before may visit every
//! state of the NFA. An expression can make nearly every step a new one, so those are counted.

use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::nfa::thompson::{self, NFA, WhichCaptures};
use regex_automata::util::{start, syntax};
use regex_automata::{Anchored, MatchKind};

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
    /// Compiles `text` to at most `bytes_max` bytes. Without `unicode`, classes are ASCII.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn new(text: &str, unicode: bool, bytes_max: usize) -> Result<Pattern, String> {
        let syntax = syntax::Config::new().unicode(unicode).utf8(false);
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

#[cfg(test)]
mod tests {
    use super::*;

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
