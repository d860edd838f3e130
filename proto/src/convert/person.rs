//! People and their roles.

use crate::{
    model::{Name, Problems, User, UserRole},
    wire,
};
use std::collections::BTreeSet;

/// The most stacks one person may be given.
const STACKS_MAX: usize = 100;

impl From<UserRole> for wire::Level {
    fn from(level: UserRole) -> Self {
        match level {
            UserRole::Viewer => wire::Level::Viewer,
            UserRole::Operator => wire::Level::Operator,
            UserRole::Admin => wire::Level::Admin,
        }
    }
}

impl From<&User> for wire::User {
    /// What the token is known by stays behind.
    fn from(person: &User) -> Self {
        wire::User {
            id: person.id.to_string(),
            created_at: person.created_at.0,
            expires_at: person.expiry.map(|expiry| expiry.at.0),
            spec: Some(wire::UserSpec {
                name: person.name.to_string(),
                level: wire::Level::from(person.level).into(),
                stacks: person.stack_patterns(),
            }),
        }
    }
}

impl wire::UserSpec {
    /// Returns the valid prefixes of the stacks that are given as `PREFIX*`.
    pub fn stack_prefixes(&self) -> BTreeSet<Name> {
        self.stacks.iter().filter_map(|stack| stack.strip_suffix('*')?.parse().ok()).collect()
    }

    /// Validates the user's name, role and stacks. The stacks include the [prefixes](Self::stack_prefixes).
    pub fn read(self) -> Result<(Name, UserRole, BTreeSet<Name>), Problems> {
        let mut problems = Problems::default();
        let level = match self.level() {
            wire::Level::Viewer => Some(UserRole::Viewer),
            wire::Level::Operator => Some(UserRole::Operator),
            wire::Level::Admin => Some(UserRole::Admin),
            wire::Level::Unspecified => {
                problems.add("--role", "is required: use viewer, operator or admin");
                None
            }
        };
        if self.stacks.len() > STACKS_MAX {
            problems.add("--stack", format!("can be specified at most {STACKS_MAX} times"));
        }
        if level == Some(UserRole::Admin) && !self.stacks.is_empty() {
            problems.add("--stack", "the admin role applies to the whole cluster: use operator");
        }
        let name = problems.take("NAME", Name::short(&self.name));
        let parse = |stack: &String| {
            let parsed = Name::short(stack.strip_suffix('*').unwrap_or(stack));
            parsed.map_err(|error| match stack.contains('*') {
                true => "a pattern must be a valid name followed by one `*`, such as 'shop-pr-*'".to_owned(),
                false => error.to_string(),
            })
        };
        let stacks = problems.take_all("--stack", self.stacks.iter().map(parse));
        match (name, level) {
            (Some(name), Some(level)) => problems.finish((name, level, stacks.into_iter().collect())),
            _ => Err(problems),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_that_is_wrong_with_a_user_is_told() {
        let spec = |name: &str, level: wire::Level, stacks: &[&str]| wire::UserSpec {
            name: name.into(),
            level: level.into(),
            stacks: stacks.iter().map(ToString::to_string).collect(),
        };
        let read = spec("eve", wire::Level::Operator, &["shop"]).read().unwrap();
        assert_eq!(read, ("eve".parse().unwrap(), UserRole::Operator, [("shop".parse().unwrap())].into()));
        let wrong = spec("e v", wire::Level::Unspecified, &["a/b"]).read().unwrap_err();
        assert_eq!(wrong.0.len(), 3, "{wrong}");
        let pattern = spec("ci", wire::Level::Operator, &["pr-*"]);
        assert_eq!(pattern.stack_prefixes(), pattern.clone().read().unwrap().2);
        assert_eq!(spec("ci", wire::Level::Operator, &["*", "a*b", "a**"]).read().unwrap_err().0.len(), 3);
        assert!(spec("eve", wire::Level::Admin, &["shop"]).read().is_err());
    }
}
