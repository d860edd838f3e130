//! Parser for Traefik's rules, such as ``Host(`a.test`) && (Path(`/x`) || PathPrefix(`/y`))``.

use crate::{
    convert::shown,
    http_path,
    model::{HostPattern, route::ROUTES_MAX},
};

/// The maximum length of a rule in bytes.
const RULE_BYTES_MAX: usize = 8 << 10;

/// The maximum nesting of parentheses and negations.
const DEPTH_MAX: usize = 16;

/// One alternative of a rule: conditions that must all hold. The default matches every request.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Term {
    pub(super) host: Option<HostPattern>,
    /// A normalized path.
    pub(super) path: Option<String>,
    pub(super) exact_path: bool,
    /// The reason why a further condition cannot be translated. The term then matches more than the rule does.
    pub(super) unsupported: Option<String>,
}

/// Returns the alternatives of a rule. An invalid rule has one unsupported term that matches every request.
pub(super) fn parse(rule: &str) -> Vec<Term> {
    if rule.len() > RULE_BYTES_MAX {
        return vec![Term::unsupported(format!("the rule exceeds {RULE_BYTES_MAX} bytes: split the router"))];
    }
    let mut parser = Parser { rest: rule };
    let terms = parser.alternatives(0).and_then(|terms| match parser.rest.trim() {
        "" => Ok(terms),
        _ => Err(parser.expected("`&&` or `||`")),
    });
    terms.unwrap_or_else(|reason| vec![Term::unsupported(reason)])
}

impl Term {
    fn unsupported(reason: String) -> Self {
        Self { unsupported: Some(reason), ..Self::default() }
    }

    /// Returns the conjunction; `None` if no request matches both.
    fn and(&self, other: &Term) -> Option<Term> {
        if self.host.is_some() && other.host.is_some() && self.host != other.host {
            return None;
        }
        let two_paths = (self.path.is_some() && other.path.is_some())
            .then(|| "the rule combines two paths with `&&`: keep one of them".to_owned());
        Some(Term {
            host: self.host.as_ref().or(other.host.as_ref()).cloned(),
            path: self.path.as_ref().or(other.path.as_ref()).cloned(),
            exact_path: self.exact_path || other.exact_path,
            unsupported: self.unsupported.as_ref().or(other.unsupported.as_ref()).cloned().or(two_paths),
        })
    }
}

struct Parser<'a> {
    rest: &'a str,
}

impl<'a> Parser<'a> {
    fn alternatives(&mut self, depth: usize) -> Result<Vec<Term>, String> {
        let mut terms = self.conjunction(depth)?;
        while self.accept("||") {
            terms.extend(self.conjunction(depth)?);
            check_count(terms.len())?;
        }
        Ok(terms)
    }

    fn conjunction(&mut self, depth: usize) -> Result<Vec<Term>, String> {
        let mut terms = self.operand(depth)?;
        while self.accept("&&") {
            let others = self.operand(depth)?;
            check_count(terms.len() * others.len())?;
            terms = terms
                .iter()
                .flat_map(|term| others.iter().filter_map(move |other| term.and(other)))
                .collect();
        }
        Ok(terms)
    }

    fn operand(&mut self, depth: usize) -> Result<Vec<Term>, String> {
        if depth > DEPTH_MAX {
            Err(format!("the rule is nested more than {DEPTH_MAX} levels deep: simplify it"))
        } else if self.accept("!") {
            self.operand(depth + 1)?;
            Ok(vec![Term::unsupported(
                "negation with `!` is not supported: list the hosts and paths".to_owned(),
            )])
        } else if self.accept("(") {
            let terms = self.alternatives(depth + 1)?;
            self.require(")").map(|()| terms)
        } else {
            self.matcher()
        }
    }

    /// Parses a call. In Traefik 2 it may have several arguments, which are alternatives.
    fn matcher(&mut self) -> Result<Vec<Term>, String> {
        let text = self.rest.trim_start();
        let (name, rest) = text.split_at(text.bytes().take_while(u8::is_ascii_alphabetic).count());
        if name.is_empty() {
            return Err(self.expected("Host, Path or PathPrefix"));
        }
        self.rest = rest;
        self.require("(")?;
        let mut terms = vec![condition(name, self.string()?)];
        while self.accept(",") {
            terms.push(condition(name, self.string()?));
            check_count(terms.len())?;
        }
        self.require(")").map(|()| terms)
    }

    fn string(&mut self) -> Result<&'a str, String> {
        let text = self.rest.trim_start();
        let quoted = ['`', '"'].into_iter().find_map(|quote| text.strip_prefix(quote)?.split_once(quote));
        let (string, rest) = quoted.ok_or_else(|| self.expected("a string in backticks"))?;
        self.rest = rest;
        Ok(string)
    }

    fn accept(&mut self, token: &str) -> bool {
        let rest = self.rest.trim_start().strip_prefix(token);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    fn require(&mut self, token: &str) -> Result<(), String> {
        if self.accept(token) { Ok(()) } else { Err(self.expected(&format!("`{token}`"))) }
    }

    fn expected(&self, what: &str) -> String {
        match self.rest.trim() {
            "" => format!("invalid rule: expected {what} at the end"),
            rest => format!("invalid rule: expected {what} before \"{}\"", shown(rest)),
        }
    }
}

fn condition(matcher: &str, argument: &str) -> Term {
    let term = match matcher.to_ascii_lowercase().as_str() {
        "host" | "hostheader" => match argument.parse::<HostPattern>() {
            Ok(host) => Ok(Term { host: Some(host), ..Term::default() }),
            Err(error) => Err(error.to_string()),
        },
        "path" | "pathprefix" if argument.contains('{') => Err(format!(
            "path `{}` has a pattern, which is not supported: use a literal path",
            shown(argument)
        )),
        kind @ ("path" | "pathprefix") => match http_path::normalize(argument) {
            Ok(path) => {
                Ok(Term { path: Some(path.into_owned()), exact_path: kind == "path", ..Term::default() })
            }
            Err(error) => Err(format!("invalid path `{}`: {error}", shown(argument))),
        },
        _ => Err(format!("matcher {} is not supported: use Host, Path and PathPrefix", shown(matcher))),
    };
    term.unwrap_or_else(Term::unsupported)
}

fn check_count(terms: usize) -> Result<(), String> {
    if terms > ROUTES_MAX {
        return Err(format!("the rule has more than {ROUTES_MAX} hosts and paths: remove some"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{near, seeded};
    use proptest::prelude::*;

    /// A rule, and whether it matches each of three hosts.
    fn rule() -> impl Strategy<Value = (String, [bool; 3])> {
        let host =
            (0..3usize).prop_map(|nth| (format!("Host(`h{nth}.test`)"), [0, 1, 2].map(|host| host == nth)));
        host.prop_recursive(3, 8, 2, |inner| {
            (inner.clone(), inner, any::<bool>()).prop_map(|((left, a), (right, b), both)| {
                let matches =
                    [0usize, 1, 2].map(|nth| if both { a[nth] && b[nth] } else { a[nth] || b[nth] });
                (format!("({left} {} {right})", if both { "&&" } else { "||" }), matches)
            })
        })
    }

    #[test]
    fn and_binds_tighter_than_or() {
        let terms = parse("Host(`a.test`) || host(\"b.test\", `c.test`)&&Path(`/x`)");
        let paths: Vec<Option<&str>> = terms.iter().map(|term| term.path.as_deref()).collect();
        assert_eq!(paths, [None, Some("/x"), Some("/x")]);
    }

    #[test]
    fn rules_that_are_too_deep_or_too_wide_are_rejected() {
        let reason = |rule: &str| parse(rule).remove(0).unsupported.unwrap();
        assert!(reason(&"(".repeat(5000)).contains("nested"));
        assert!(reason(&"!".repeat(5000)).contains("nested"));
        assert!(reason(&["Path(`/a`, `/b`)"; 40].join("&&")).contains("more than 100"));
        assert!(reason(&" ".repeat(RULE_BYTES_MAX + 1)).contains("exceeds"));
    }

    proptest! {
        #![proptest_config(seeded())]

        #[test]
        fn the_terms_match_the_same_hosts_as_the_rule((rule, matches) in rule()) {
            let terms = parse(&rule);
            for (nth, expected) in matches.into_iter().enumerate() {
                let host: HostPattern = format!("h{nth}.test").parse().unwrap();
                prop_assert_eq!(terms.iter().any(|term| term.host.as_ref() == Some(&host)), expected);
            }
        }

        #[test]
        fn any_rule_is_survived(rule in near(&["Host(`a.test`, \"b.test\") && (Path(`/x`) || !PathPrefix(`/y`))"])) {
            let terms = parse(&rule);
            prop_assert!(terms.len() <= ROUTES_MAX);
            let mut reasons = terms.iter().filter_map(|term| term.unsupported.as_deref());
            prop_assert!(!reasons.any(|reason| reason.contains(char::is_control)));
        }
    }
}
