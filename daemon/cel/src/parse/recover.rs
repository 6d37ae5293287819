//! The parser's state and its error recovery.
//!
//! The strategy is ANTLR's default, as in the grammar's generated parser: delete one extraneous token, or insert one
//! missing token, or else skip tokens until one is in the follow set. It determines which errors are reported and how,
//! so it is reproduced exactly. `state` is the number of a position in the grammar.

use super::lexer::{self, Lexed};
use super::token::{Kind, Set, Token};
use super::{Built, DEPTH_MAX};
use crate::problem::Problem;

/// The reason why parsing stops before the end of the text.
#[derive(Debug)]
pub(crate) enum Abort {
    /// Rules nest too deeply.
    Rules,
    /// Operators nest too deeply.
    Depth,
    /// The tree has too many nodes.
    Nodes,
    /// Too many tokens were skipped.
    Lookahead,
    /// The error is already reported.
    Told,
}

impl Abort {
    /// The error message, unless one was already reported.
    pub(crate) fn message(&self) -> Option<String> {
        match self {
            Self::Rules => Some(format!("expression recursion limit exceeded: {DEPTH_MAX}")),
            Self::Depth => Some("max recursion depth exceeded".into()),
            Self::Nodes => Some("expression has too many nodes after macro expansion".into()),
            Self::Lookahead => Some(format!("error recovery token lookahead limit exceeded: {SKIPPED_MAX}")),
            Self::Told => None,
        }
    }
}

/// Rules whose nesting is limited; all others nest no deeper.
#[derive(Clone, Copy)]
pub(crate) enum Nesting {
    Expr,
    Calc,
}

/// The state of one parse.
pub(crate) struct Parser<'a> {
    source: &'a str,
    tokens: Vec<Token>,
    holes: Vec<(u32, u32)>,
    next: usize,
    /// Syntax errors.
    pub(crate) syntax: Vec<Problem>,
    /// Errors in syntactically valid input: literals, reserved words, macros.
    pub(crate) meaning: Vec<Problem>,
    /// The id of the next node.
    pub(crate) nodes: u32,
    /// The follow set of each active rule at its call site.
    follow: Vec<Set>,
    nesting: [u16; 2],
    recovering: bool,
    recoveries: u32,
    failed_at: Option<usize>,
    failed_states: [u128; 2],
}

impl<'a> Parser<'a> {
    pub(crate) fn new(source: &'a str) -> Self {
        let Lexed { tokens, problems, holes } = lexer::lex(source);
        Self {
            source,
            tokens,
            holes,
            next: 0,
            syntax: problems,
            meaning: Vec::new(),
            nodes: 1,
            follow: Vec::new(),
            nesting: [0; 2],
            recovering: false,
            recoveries: 0,
            failed_at: None,
            failed_states: [0; 2],
        }
    }

    /// Returns all reported errors. Like cel-go, after a hundred syntax errors it keeps only one more, which signals
    /// truncation, and no other errors.
    pub(crate) fn into_problems(self) -> Vec<Problem> {
        let mut problems = self.syntax;
        if problems.len() > SYNTAX_MAX {
            problems.truncate(SYNTAX_MAX + 1);
        } else {
            problems.extend(self.meaning);
        }
        problems
    }

    /// Drops the lexer errors beyond the current position: cel-go tokenizes lazily, so it never sees them.
    pub(crate) fn forget_ahead(&mut self) {
        let here = self.here();
        self.syntax.retain(|problem| problem.at.is_none_or(|at| at <= here));
    }

    pub(crate) fn enter(&mut self, rule: Nesting) -> Result<(), Abort> {
        let depth = &mut self.nesting[rule as usize];
        *depth += 1;
        if *depth > DEPTH_MAX { Err(Abort::Rules) } else { Ok(()) }
    }

    pub(crate) fn leave(&mut self, rule: Nesting) {
        self.nesting[rule as usize] -= 1;
    }

    /// Runs a rule with the follow set `follow`.
    pub(crate) fn within<T>(
        &mut self,
        follow: Set,
        rule: impl FnOnce(&mut Self) -> Result<T, Abort>,
    ) -> Result<T, Abort> {
        self.follow.push(follow);
        let result = rule(self);
        self.follow.pop();
        result
    }

    /// The kind of the next token.
    pub(crate) fn kind(&self) -> Kind {
        self.peek(0)
    }

    /// The kind of the token `ahead` tokens after the next.
    pub(crate) fn peek(&self, ahead: usize) -> Kind {
        self.token(ahead).kind
    }

    /// The offset of the next token.
    pub(crate) fn here(&self) -> u32 {
        self.token(0).start
    }

    pub(crate) fn token(&self, ahead: usize) -> Token {
        let end = self.tokens.len() - 1;
        self.tokens[(self.next + ahead).min(end)]
    }

    pub(crate) fn text(&self, token: Token) -> &'a str {
        &self.source[token.start as usize..token.end as usize]
    }

    pub(crate) fn problem(&mut self, at: u32, message: impl Into<String>) -> Built {
        self.meaning.push(Problem::at(at, message));
        self.broken(at)
    }

    /// Consumes the next token, which is known to match.
    pub(crate) fn advance(&mut self) -> Token {
        self.recovered();
        self.consume()
    }

    fn consume(&mut self) -> Token {
        let token = self.token(0);
        self.next = (self.next + 1).min(self.tokens.len() - 1);
        token
    }

    /// Consumes a token of `kind`; `next` is the set of tokens that may follow it. Returns false after an error that
    /// ends the rule.
    pub(crate) fn expect(&mut self, state: u8, kind: Kind, next: Set) -> Result<bool, Abort> {
        if self.kind() == kind {
            self.advance();
            return Ok(true);
        }
        self.count_recovery()?;
        let expected = Set::of(kind);
        if expected.has(self.peek(1)) {
            self.unwanted(expected);
            self.consume();
            self.advance();
            return Ok(true);
        }
        if self.resolve(next).has(self.kind()) {
            if !self.recovering {
                self.recovering = true;
                let message = format!("missing {expected} at {}", self.quoted());
                self.tell(message);
            }
            return Ok(true);
        }
        self.mismatched(state, expected)?;
        Ok(false)
    }

    /// ANTLR's `sync`: checks at the start of a subrule that the next token is in `set`. Returns false after an error
    /// that ends the rule.
    pub(crate) fn sync(&mut self, state: u8, set: Set) -> Result<bool, Abort> {
        if self.recovering || set.ends() || set.has(self.kind()) {
            return Ok(true);
        }
        if set.has(self.peek(1)) {
            self.unwanted(set);
            self.consume();
            self.recovered();
            return Ok(true);
        }
        self.mismatched(state, set)?;
        Ok(false)
    }

    /// Like `sync`, for a loop, which continues after an error.
    pub(crate) fn sync_loop(&mut self, set: Set) -> Result<(), Abort> {
        if self.recovering || set.has(self.kind()) {
            return Ok(());
        }
        self.unwanted(set);
        let stop = self.recovery().union(set);
        while self.kind() != Kind::Eof && !stop.has(self.kind()) {
            self.consume();
        }
        Ok(())
    }

    /// Reports that no alternative of the rule begins with the next two tokens, and recovers.
    pub(crate) fn no_viable(&mut self, state: u8) -> Result<(), Abort> {
        if !self.recovering {
            self.recovering = true;
            let (first, last) = (self.token(0), self.token(1));
            let input = self.between(first.start, last.end);
            // A reserved word after a dot gets the message of an earlier version of the generated parser.
            let message = match input.strip_prefix('.') {
                Some(word @ ("true" | "false" | "null")) => format!("mismatched input '{word}' expecting IDENTIFIER"),
                _ => format!("no viable alternative at input {}", quote(&input)),
            };
            self.syntax.push(Problem::at(last.start, format!("Syntax error: {message}")));
        }
        self.recover(state)
    }

    fn mismatched(&mut self, state: u8, set: Set) -> Result<(), Abort> {
        if !self.recovering {
            self.recovering = true;
            let message = format!("mismatched input {} expecting {}", self.quoted(), self.resolve(set));
            self.tell(message);
        }
        self.recover(state)
    }

    fn unwanted(&mut self, set: Set) {
        if !self.recovering {
            self.recovering = true;
            let message = format!("extraneous input {} expecting {}", self.quoted(), self.resolve(set));
            self.tell(message);
        }
    }

    /// Skips to a token that can follow one of the active rules.
    fn recover(&mut self, state: u8) -> Result<(), Abort> {
        self.count_recovery()?;
        let mut skipped = 0;
        let (word, bit) = (usize::from(state / 128), 1_u128 << (state % 128));
        if self.failed_at == Some(self.next) && self.failed_states[word] & bit != 0 {
            self.consume();
            skipped += 1;
        }
        self.failed_at = Some(self.next);
        self.failed_states[word] |= bit;
        let stop = self.recovery();
        while self.kind() != Kind::Eof && !stop.has(self.kind()) {
            if skipped >= SKIPPED_MAX {
                return Err(Abort::Lookahead);
            }
            self.consume();
            skipped += 1;
        }
        Ok(())
    }

    fn recovered(&mut self) {
        self.recovering = false;
        self.failed_at = None;
        self.failed_states = [0; 2];
    }

    fn count_recovery(&mut self) -> Result<(), Abort> {
        if self.recoveries == RECOVERIES_MAX {
            self.tell(format!("error recovery attempt limit exceeded: {RECOVERIES_MAX}"));
            return Err(Abort::Told);
        }
        self.recoveries += 1;
        Ok(())
    }

    /// The union of the follow sets of the active rules.
    fn recovery(&self) -> Set {
        self.follow.iter().fold(Set::EMPTY, |all, set| all.union(set.inner()))
    }

    /// Extends `set` by the enclosing follow sets, for as long as the rule can end there.
    fn resolve(&self, set: Set) -> Set {
        let mut all = set;
        for follow in self.follow.iter().rev() {
            if !all.ends() {
                break;
            }
            all = all.inner().union(*follow);
        }
        if all.ends() { all.inner().and(Kind::Eof) } else { all }
    }

    fn tell(&mut self, message: String) {
        self.syntax.push(Problem::at(self.here(), format!("Syntax error: {message}")));
    }

    fn quoted(&self) -> String {
        let token = self.token(0);
        if token.kind == Kind::Eof { "'<EOF>'".into() } else { quote(self.text(token)) }
    }

    /// The source between two offsets, without the bytes that the lexer skipped.
    fn between(&self, start: u32, end: u32) -> String {
        let mut text = String::new();
        let mut at = start;
        for (from, to) in self.holes.iter().filter(|(from, _)| (start..end).contains(from)) {
            text.push_str(&self.source[at as usize..*from as usize]);
            at = *to;
        }
        text.push_str(&self.source[at as usize..end as usize]);
        text
    }
}

fn quote(text: &str) -> String {
    format!("'{}'", text.replace('\t', "\\t").replace('\n', "\\n").replace('\r', "\\r"))
}

/// Limit of reported syntax errors.
const SYNTAX_MAX: usize = 100;
/// Limit of tokens skipped after one error.
const SKIPPED_MAX: u32 = 256;
/// Limit of recovery attempts.
const RECOVERIES_MAX: u32 = 30;
