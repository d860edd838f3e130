//! The list of users.

use super::{
    listing::{Listing, Row},
    times,
};
use gotmpl::Value;
use proto::wire::{Level, User, UserSpec};

/// What a list of users shows.
pub const LISTING: Listing = Listing {
    fields: &[
        ("ID", "ID"),
        ("Name", "NAME"),
        ("Role", "ROLE"),
        ("Stacks", "STACKS"),
        ("CreatedAt", "CREATED"),
        ("ExpiresAt", "EXPIRES"),
    ],
    table: "{{.Name}}\t{{.Role}}\t{{.Stacks}}\t{{.CreatedAt}}\t{{.ExpiresAt}}",
    quiet: "{{.Name}}",
};

/// The rows.
pub fn rows(users: &[User], now_ms: i64) -> Vec<Row> {
    users.iter().map(|user| row(user, now_ms)).collect()
}

/// What a user may do, in a word.
pub fn role(spec: &UserSpec) -> &'static str {
    match spec.level() {
        Level::Viewer => "viewer",
        Level::Operator => "operator",
        Level::Admin => "admin",
        Level::Unspecified => "",
    }
}

/// Formats the expiry of a user's token.
pub fn expiry(user: &User, now_ms: i64) -> String {
    user.expires_at.map_or_else(|| "never".to_owned(), |at| times::relative(at, now_ms))
}

fn row(user: &User, now_ms: i64) -> Row {
    let spec = user.spec.clone().unwrap_or_default();
    let stacks = if spec.stacks.is_empty() { "all".to_owned() } else { spec.stacks.join(",") };
    Row::from([
        ("ID", Value::from(user.id.as_str())),
        ("Name", Value::from(spec.name.as_str())),
        ("Role", Value::from(role(&spec))),
        ("Stacks", Value::from(stacks)),
        ("CreatedAt", Value::from(times::ago(user.created_at, now_ms))),
        ("ExpiresAt", Value::from(expiry(user, now_ms))),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::listing::{Format, render};

    #[test]
    fn a_user_is_listed_with_what_they_may_do_and_where() {
        let user = |name: &str, level: Level, stacks: &[&str]| User {
            id: "1".into(),
            created_at: 0,
            expires_at: (level == Level::Operator).then_some(300_000),
            spec: Some(UserSpec {
                name: name.into(),
                level: level.into(),
                stacks: stacks.iter().map(ToString::to_string).collect(),
            }),
        };
        let users = [user("ada", Level::Admin, &[]), user("eve", Level::Operator, &["shop", "blog"])];
        let shown = render(&LISTING, &Format::choose(&LISTING, None, false), rows(&users, 0)).unwrap();
        assert_eq!(
            shown,
            "NAME      ROLE       STACKS      CREATED                  EXPIRES\n\
             ada       admin      all         Less than a second ago   never\n\
             eve       operator   shop,blog   Less than a second ago   in 5 minutes\n"
        );
    }
}
