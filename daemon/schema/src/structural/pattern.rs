//! Patterns of schemas: regular expressions in Go's syntax, which [`hanse_cel::re2`] translates, and their limits.
//!
//! A compiled program can be thousands of times larger than its source. So the programs of all patterns live in one
//! cache of limited size, and a pattern whose program was evicted compiles it again.

use std::collections::VecDeque;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use hanse_cel::re2::{self, SyntaxError};
use regex::{Regex, RegexBuilder};

/// A compiled pattern.
#[derive(Clone)]
pub struct Pattern {
    source: Box<str>,
    /// The source in the syntax of the `regex` crate.
    translated: Box<str>,
    program: Arc<Mutex<Weak<Regex>>>,
    weight: usize,
}

/// The programs of the process, oldest first, with their estimated sizes.
struct Programs {
    kept: VecDeque<(Arc<Regex>, usize)>,
    bytes: usize,
    bytes_max: usize,
}

static PROGRAMS: Mutex<Programs> = Mutex::new(Programs { kept: VecDeque::new(), bytes: 0, bytes_max: 256 << 20 });

/// Lowers the capacity of the cache of compiled patterns to `bytes`.
pub fn limit_programs(bytes: usize) {
    let mut programs = PROGRAMS.lock().unwrap_or_else(PoisonError::into_inner);
    programs.bytes_max = programs.bytes_max.min(bytes);
}

fn build(translated: &str) -> Result<Regex, regex::Error> {
    RegexBuilder::new(translated)
        .size_limit(PROGRAM_BYTES_MAX)
        .dfa_size_limit(CACHE_BYTES_MAX)
        .nest_limit(NESTING_MAX)
        .build()
}

impl Pattern {
    /// Compiles a pattern.
    ///
    /// # Errors
    /// Go's words, ``error parsing regexp: missing closing ): `a(` ``.
    pub fn compile(source: &str) -> Result<Self, String> {
        let translated = re2::translate(source).map_err(|error| error.to_string())?;
        if translated.depth > DEPTH_MAX {
            return Err(SyntaxError::new("expression nests too deeply", source).to_string());
        }
        let too_large = || SyntaxError::new("expression too large", source).to_string();
        if translated.weight > WEIGHT_MAX {
            return Err(too_large());
        }
        build(&translated.text).map_err(|error| match error {
            regex::Error::CompiledTooBig(_) => too_large(),
            // The translator does not check the names of Unicode classes.
            _ => SyntaxError::new("invalid character class range", source).to_string(),
        })?;
        let weight = translated.weight;
        Ok(Self { source: source.into(), translated: translated.text.into(), program: Arc::default(), weight })
    }

    /// The program, from the cache or compiled now. The text has compiled before, so it is never `None`.
    fn program(&self) -> Option<Arc<Regex>> {
        let mut known = self.program.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(program) = known.upgrade() {
            return Some(program);
        }
        let program = Arc::new(build(&self.translated).ok()?);
        *known = Arc::downgrade(&program);
        let bytes = PROGRAM_BASE_BYTES + self.weight * BYTES_PER_WEIGHT;
        let mut programs = PROGRAMS.lock().unwrap_or_else(PoisonError::into_inner);
        while programs.bytes + bytes > programs.bytes_max {
            let Some((_, freed)) = programs.kept.pop_front() else { break };
            programs.bytes -= freed;
        }
        programs.bytes += bytes;
        programs.kept.push_back((Arc::clone(&program), bytes));
        Some(program)
    }

    /// The pattern as the schema gives it.
    #[must_use]
    pub fn source(&self) -> &str {
        &self.source
    }

    /// Whether it matches anywhere in the text.
    #[must_use]
    pub fn matches(&self, text: &str) -> bool {
        self.program().is_some_and(|program| program.is_match(text))
    }

    /// How large the compiled form is, in units of one character of the pattern.
    #[must_use]
    pub const fn weight(&self) -> usize {
        self.weight
    }
}

impl fmt::Debug for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Pattern").field(&self.source).finish()
    }
}

/// Patterns heavier than this are refused.
const WEIGHT_MAX: usize = 100_000;
/// The largest number of groups that may be open at once.
const DEPTH_MAX: usize = 199;
const PROGRAM_BYTES_MAX: usize = 10 << 20;
const CACHE_BYTES_MAX: usize = 1 << 20;
const NESTING_MAX: u32 = 250;
/// A program that has run takes about this much, plus [`BYTES_PER_WEIGHT`] for each unit of its weight.
const PROGRAM_BASE_BYTES: usize = 16 << 10;
const BYTES_PER_WEIGHT: usize = 160;

#[cfg(test)]
mod tests {
    use super::Pattern;
    use proptest::prelude::{ProptestConfig, proptest};

    #[test]
    fn deep_groups_and_unknown_classes_are_refused() {
        let nested = |depth: usize| format!("{}a{}", "(".repeat(depth), ")".repeat(depth));
        assert!(Pattern::compile(&nested(200)).unwrap_err().contains("expression nests too deeply"));
        let unknown = Pattern::compile(r"\p{Foo}").unwrap_err();
        assert_eq!(unknown, r"error parsing regexp: invalid character class range: `\p{Foo}`");
    }

    #[test]
    fn a_pattern_matches_after_its_program_was_evicted() {
        let pattern = Pattern::compile("^a+$").unwrap();
        assert!(pattern.matches("aa"));
        *pattern.program.lock().unwrap() = std::sync::Weak::new();
        assert!(pattern.matches("aa") && !pattern.matches("ab"));
    }

    #[test]
    fn what_would_take_much_memory_is_refused() {
        for pattern in ["((a{100}){100}){100}", "(x{1000}){1000}", &"\\pL".repeat(1000), &"(".repeat(1000)] {
            assert!(Pattern::compile(pattern).is_err(), "{}", pattern.len());
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(500))]
        #[test]
        fn any_text_is_compiled_or_refused_without_panic(source in r"[\[\]()\\{}^$|?*+:a-dpPxQE0-9,<>&~-]{0,24}|\PC{0,12}", text in "[a-d0-9]{0,8}") {
            if let Ok(pattern) = Pattern::compile(&source) {
                let _matched = pattern.matches(&text);
            }
        }
    }
}
