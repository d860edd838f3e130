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
            spec: Some(wire::UserSpec {
                name: person.name.to_string(),
                level: wire::Level::from(person.level).into(),
                stacks: person.stacks.iter().map(ToString::to_string).collect(),
            }),
        }
    }
}

impl wire::UserSpec {
    /// Who is to be added: their name, what they may do, and to which stacks.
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
        let name = problems.take("NAME", self.name.parse::<Name>());
        let stacks = problems.take_all("--stack", self.stacks.iter().map(|stack| stack.parse::<Name>()));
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
        assert!(spec("eve", wire::Level::Admin, &["shop"]).read().is_err());
    }
}
