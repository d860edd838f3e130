//! Wildcard patterns, matched in time linear in the length of a path.
//!
//! All patterns of a set form one nondeterministic automaton with a state for each token. The active states are a bit set,
//! so a character costs a few operations for every 64 tokens, and nothing backtracks.

use std::collections::BTreeMap;

/// A Unicode code point, or [`INVALID`] plus a byte that is not UTF-8.
type Symbol = u32;

const INVALID: Symbol = 0x11_0000;
const SLASH: Symbol = b'/' as Symbol;
const ASCII: Symbol = 128;

/// The named classes, as pairs of first and last characters.
const NAMED_CLASSES: [(&str, &[u8]); 14] = [
    ("alnum", b"09AZaz"),
    ("alpha", b"AZaz"),
    ("ascii", b"\0\x7f"),
    ("blank", b"\t\t  "),
    ("cntrl", b"\0\x1f\x7f\x7f"),
    ("digit", b"09"),
    ("graph", b"!~"),
    ("lower", b"az"),
    ("print", b" ~"),
    ("punct", b"!/:@[`{~"),
    ("space", b"\t\r  "),
    ("upper", b"AZ"),
    ("word", b"09AZaz__"),
    ("xdigit", b"09AFaf"),
];

/// A pattern syntax.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Syntax {
    /// Go's `filepath.Match`, for the sources of `COPY`.
    Source,
    /// `.dockerignore`, which adds `**`. Docker translates it to a regular expression, whose classes and escapes apply.
    Ignore,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Class {
    ranges: Vec<(Symbol, Symbol)>,
    is_negated: bool,
}

impl Class {
    fn new(pairs: &[u8], is_negated: bool) -> Self {
        Self { ranges: pairs.chunks(2).map(|pair| (pair[0].into(), pair[1].into())).collect(), is_negated }
    }

    fn contains(&self, symbol: Symbol) -> bool {
        self.ranges.iter().any(|(first, last)| (*first..=*last).contains(&symbol)) != self.is_negated
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Token {
    Literal(Symbol),
    Class(Class),
    /// Any characters except `/`.
    Star,
    /// Any characters.
    Anything,
    /// Nothing, or any characters that end with `/`.
    Directories,
}

fn symbols(bytes: &[u8]) -> impl Iterator<Item = Symbol> {
    bytes.utf8_chunks().flat_map(|chunk| {
        let invalid = chunk.invalid().iter().map(|byte| INVALID + Symbol::from(*byte));
        chunk.valid().chars().map(Symbol::from).chain(invalid)
    })
}

/// Returns whether a pattern has an unescaped `*`, `?` or `[`.
pub(crate) fn has_wildcards(pattern: &[u8]) -> bool {
    let mut bytes = pattern.iter();
    while let Some(byte) = bytes.next() {
        match byte {
            b'\\' => _ = bytes.next(),
            b'*' | b'?' | b'[' => return true,
            _ => {}
        }
    }
    false
}

/// Parses a pattern. The error is the cause and the next step.
pub(crate) fn parse(pattern: &[u8], syntax: Syntax) -> Result<Vec<Token>, &'static str> {
    let mut parser = Parser { symbols: symbols(pattern).collect(), position: 0, syntax };
    let mut tokens = Vec::new();
    while let Some(symbol) = parser.take() {
        tokens.push(match u8::try_from(symbol) {
            Ok(b'*') if syntax == Syntax::Ignore && parser.accept("*") => {
                parser.accept("/");
                if parser.position == parser.symbols.len() { Token::Anything } else { Token::Directories }
            }
            Ok(b'*') => Token::Star,
            Ok(b'?') => Token::Class(Class::new(b"//", true)),
            Ok(b'[') => Token::Class(parser.class()?),
            Ok(b'\\') => parser.escape()?,
            _ => Token::Literal(symbol),
        });
    }
    // Docker matches `**` before plain text as a suffix, so `**.log` matches `a.log`, but `**.lo?` does not.
    if let [first @ Token::Directories, ..] = tokens.as_mut_slice()
        && pattern[2] != b'/'
        && !pattern[2..].iter().any(|byte| b"*?[]\\".contains(byte))
    {
        *first = Token::Anything;
    }
    Ok(tokens)
}

struct Parser {
    symbols: Vec<Symbol>,
    position: usize,
    syntax: Syntax,
}

impl Parser {
    fn take(&mut self) -> Option<Symbol> {
        let symbol = *self.symbols.get(self.position)?;
        self.position += 1;
        Some(symbol)
    }

    /// Skips an ASCII string if it comes next.
    fn accept(&mut self, expected: &str) -> bool {
        let next = self.symbols[self.position..].iter().copied().take(expected.len());
        let is_next = next.eq(expected.bytes().map(Symbol::from));
        if is_next {
            self.position += expected.len();
        }
        is_next
    }

    /// Parses the rest of an escape sequence.
    fn escape(&mut self) -> Result<Token, &'static str> {
        let symbol = self.take().ok_or("it ends with a backslash: remove it, or write `\\\\`")?;
        let letter = match u8::try_from(symbol) {
            Ok(letter) if self.syntax == Syntax::Ignore && letter.is_ascii_alphanumeric() => letter,
            _ => return Ok(Token::Literal(symbol)),
        };
        let pairs: &[u8] = match letter {
            b'd' | b'D' => b"09",
            b's' | b'S' => b"\t\n\x0c\r  ",
            b'w' | b'W' => b"09AZaz__",
            b'a' => b"\x07\x07",
            b'f' => b"\x0c\x0c",
            b'n' => b"\n\n",
            b'r' => b"\r\r",
            b't' => b"\t\t",
            b'v' => b"\x0b\x0b",
            _ => return Err("it has an unknown escape sequence: separate directories with `/`"),
        };
        Ok(Token::Class(Class::new(pairs, letter.is_ascii_uppercase())))
    }

    /// Parses the rest of a character class.
    fn class(&mut self) -> Result<Class, &'static str> {
        let mut class = Class { ranges: Vec::new(), is_negated: self.accept("^") };
        while class.ranges.is_empty() || !self.accept("]") {
            if self.syntax == Syntax::Ignore && self.accept("[:") {
                let named = NAMED_CLASSES.iter().find(|(name, _)| self.accept(&format!("{name}:]")));
                let (_, pairs) = named.ok_or("it has an unknown class name: use one such as `[:digit:]`")?;
                class.ranges.extend(Class::new(pairs, false).ranges);
                continue;
            }
            let first = self.class_member()?;
            let last = if self.accept("-") { self.class_member()? } else { first };
            if last < first && self.syntax == Syntax::Ignore {
                return Err("a range ends before it starts: swap its ends");
            }
            class.ranges.push((first, last));
        }
        Ok(class)
    }

    fn class_member(&mut self) -> Result<Symbol, &'static str> {
        if self.accept("-") || self.accept("]") {
            return Err("a character class has a stray `-` or `]`: escape it with a backslash");
        }
        self.accept("\\");
        self.take().ok_or("a `[` is not closed: add `]`, or write `[[]` to match the bracket")
    }
}

type Bits = Vec<u64>;

fn set(bits: &mut [u64], state: usize) {
    bits[state / 64] |= 1 << (state % 64);
}

/// A set of patterns. Each has a state before every token, and a final state.
#[derive(Debug, Clone, Default)]
pub(crate) struct GlobSet {
    /// The first state of each pattern, in ascending order.
    starts: Vec<usize>,
    initial: Bits,
    finals: Bits,
    stars: Bits,
    anything: Bits,
    directories: Bits,
    /// The states that each ASCII character advances.
    ascii: Vec<Bits>,
    /// The states that other characters advance.
    literals: BTreeMap<Symbol, Vec<usize>>,
    classes: Vec<(usize, Class)>,
}

/// The result of matching a path. Patterns are identified by their index.
#[derive(Debug)]
pub(crate) struct Matches<'a> {
    set: &'a GlobSet,
    active: Bits,
    /// The final states that were active at the end of a component.
    matched: Bits,
}

impl GlobSet {
    pub(crate) fn new(patterns: Vec<Vec<Token>>) -> Self {
        let states: usize = patterns.iter().map(|tokens| tokens.len() + 1).sum();
        let empty = vec![0; states.div_ceil(64)];
        let mut globs = Self {
            initial: empty.clone(),
            finals: empty.clone(),
            stars: empty.clone(),
            anything: empty.clone(),
            directories: empty.clone(),
            ascii: vec![empty; ASCII as usize],
            ..Self::default()
        };
        let mut state = 0;
        for tokens in patterns {
            globs.starts.push(state);
            set(&mut globs.initial, state);
            for token in tokens {
                globs.add(state, token);
                state += 1;
            }
            set(&mut globs.finals, state);
            state += 1;
        }
        let mut carry = false;
        for word in 0..globs.initial.len() {
            globs.initial[word] = globs.skip_optional(word, globs.initial[word], &mut carry);
        }
        globs
    }

    fn add(&mut self, state: usize, token: Token) {
        match token {
            Token::Literal(symbol) if symbol < ASCII => set(&mut self.ascii[symbol as usize], state),
            Token::Literal(symbol) => self.literals.entry(symbol).or_default().push(state),
            Token::Class(class) => {
                for symbol in (0..ASCII).filter(|symbol| class.contains(*symbol)) {
                    set(&mut self.ascii[symbol as usize], state);
                }
                self.classes.push((state, class));
            }
            Token::Star => set(&mut self.stars, state),
            Token::Anything => set(&mut self.anything, state),
            Token::Directories => set(&mut self.directories, state),
        }
    }

    /// Adds the states that follow tokens which may match nothing. The carry of an addition runs through each
    /// sequence of such tokens.
    fn skip_optional(&self, word: usize, states: u64, carry: &mut bool) -> u64 {
        let optional = self.stars[word] | self.anything[word] | self.directories[word];
        let (sum, overflow) = (states & optional).carrying_add(optional, *carry);
        *carry = overflow;
        states | (sum ^ optional)
    }

    fn advanced_by(&self, symbol: Symbol) -> Bits {
        let mut bits = vec![0; self.initial.len()];
        let classes = self.classes.iter().filter(|(_, class)| class.contains(symbol)).map(|(state, _)| state);
        for state in self.literals.get(&symbol).into_iter().flatten().chain(classes) {
            set(&mut bits, *state);
        }
        bits
    }

    /// Consumes a character, and returns whether any state is still active.
    fn step(&self, active: &mut [u64], symbol: Symbol) -> bool {
        let computed;
        let advancing = match self.ascii.get(symbol as usize) {
            Some(bits) => bits,
            None => {
                computed = self.advanced_by(symbol);
                &computed
            }
        };
        let (mut shifted_out, mut carry, mut any) = (0, false, 0);
        for (word, states) in active.iter_mut().enumerate() {
            let advanced = *states & advancing[word];
            let may_end = if symbol == SLASH { self.directories[word] } else { self.stars[word] };
            let next = (advanced << 1) | shifted_out | (*states & (may_end | self.anything[word]));
            shifted_out = advanced >> 63;
            *states = self.skip_optional(word, next, &mut carry) | (*states & self.directories[word]);
            any |= *states;
        }
        any != 0
    }

    /// Matches a path and each of its parents.
    pub(crate) fn matches(&self, path: &[u8]) -> Matches<'_> {
        let mut matches =
            Matches { set: self, active: self.initial.clone(), matched: vec![0; self.initial.len()] };
        for symbol in symbols(path).chain([SLASH]) {
            if symbol == SLASH {
                for (word, matched) in matches.matched.iter_mut().enumerate() {
                    *matched |= matches.active[word] & self.finals[word];
                }
            }
            if !self.step(&mut matches.active, symbol) {
                break;
            }
        }
        matches
    }

    /// Returns the pattern of each state in a set, the last first.
    fn patterns(&self, bits: &[u64]) -> impl Iterator<Item = usize> {
        let words = bits.iter().enumerate().rev().filter(|(_, states)| **states != 0);
        words
            .flat_map(|(word, states)| {
                (0..64usize)
                    .rev()
                    .filter(move |bit| (*states >> *bit) & 1 == 1)
                    .map(move |bit| word * 64 + bit)
            })
            .map(|state| self.starts.partition_point(|start| *start <= state) - 1)
    }
}

impl Matches<'_> {
    /// Returns the last pattern that matches the path or one of its parents.
    pub(crate) fn last(&self) -> Option<usize> {
        self.set.patterns(&self.matched).next()
    }

    /// Returns the patterns that may match a longer path below this one, the last first, possibly repeated.
    pub(crate) fn possible_below(&self) -> impl Iterator<Item = usize> {
        self.set.patterns(&self.active)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Matches by backtracking.
    fn reference(tokens: &[Token], path: &[Symbol]) -> bool {
        let Some((token, rest)) = tokens.split_first() else { return path.is_empty() };
        (0..=path.len()).any(|length| {
            let taken = &path[..length];
            let fits = match token {
                Token::Literal(symbol) => taken == [*symbol],
                Token::Class(class) => length == 1 && class.contains(taken[0]),
                Token::Star => !taken.contains(&SLASH),
                Token::Anything => true,
                Token::Directories => taken.last().is_none_or(|last| *last == SLASH),
            };
            fits && reference(rest, &path[length..])
        })
    }

    proptest! {
        #![proptest_config(crate::ignore::tests::seeded())]

        #[test]
        fn the_automaton_agrees_with_backtracking(
            patterns in prop::collection::vec("(a|é|/|\\*|\\*\\*|\\?|\\[\\^a\\]){1,7}", 1..30),
            names in prop::collection::vec("[abé]{1,3}", 1..5),
        ) {
            let patterns: Vec<_> = patterns.iter().map(|pattern| parse(pattern.as_bytes(), Syntax::Ignore).unwrap()).collect();
            let globs = GlobSet::new(patterns.clone());
            let matches = globs.matches(names.join("/").as_bytes());
            let mut found: Vec<usize> = globs.patterns(&matches.matched).collect();
            found.reverse();
            let paths: Vec<Vec<Symbol>> = (1..=names.len()).map(|count| symbols(names[..count].join("/").as_bytes()).collect()).collect();
            let expected: Vec<usize> = (0..patterns.len()).filter(|index| paths.iter().any(|path| reference(&patterns[*index], path))).collect();
            prop_assert_eq!(found, expected);
        }
    }
}
