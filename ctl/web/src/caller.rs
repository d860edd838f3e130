//! Selects the pages and actions that a user is offered. The managers enforce the permissions.

use crate::page::{Page, TaskTab};
use proto::wire::{Level, User};

/// The logged-in user.
#[derive(Debug, Clone)]
pub struct Caller {
    pub name: String,
    pub role: Level,
    /// Empty for the whole cluster.
    pub stacks: Vec<String>,
}

impl Caller {
    /// Converts the response of `GetCaller`, which has no user for root.
    pub fn new(user: Option<User>) -> Self {
        match user.map(|user| user.spec.unwrap_or_default()) {
            Some(spec) => Self { role: spec.level(), name: spec.name, stacks: spec.stacks },
            None => Self { name: "root".into(), role: Level::Admin, stacks: Vec::new() },
        }
    }

    pub fn is_admin(&self) -> bool {
        self.role == Level::Admin
    }

    pub fn is_operator(&self) -> bool {
        self.role >= Level::Operator
    }

    /// Whether the user may change an object of a stack; an empty name means outside of stacks.
    pub fn may_change(&self, stack: &str) -> bool {
        let matches =
            |own: &String| own.strip_suffix('*').map_or(own == stack, |prefix| stack.starts_with(prefix));
        self.is_operator() && (self.stacks.is_empty() || self.stacks.iter().any(matches))
    }

    pub fn may_open(&self, page: &Page) -> bool {
        match page {
            Page::Users | Page::Audit => self.is_admin(),
            Page::Deploy | Page::Follow | Page::Builds | Page::Task(_, TaskTab::Terminal) => {
                self.is_operator()
            }
            Page::Events => self.stacks.is_empty(),
            _ => true,
        }
    }

    /// Formats the role and its scope, such as `operator of shop`.
    pub fn access(&self) -> String {
        let role = match self.role {
            Level::Admin => "admin",
            Level::Operator => "operator",
            Level::Viewer | Level::Unspecified => "viewer",
        };
        if self.stacks.is_empty() { role.to_owned() } else { format!("{role} of {}", self.stacks.join(", ")) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stack_operator_is_offered_only_that_stack() {
        let caller = Caller { name: "eve".into(), role: Level::Operator, stacks: vec!["shop".into()] };
        assert_eq!(["shop", "blog", ""].map(|stack| caller.may_change(stack)), [true, false, false]);
        let pages = [Page::Deploy, Page::Events, Page::Users];
        assert_eq!(pages.map(|page| caller.may_open(&page)), [true, false, false]);
    }
}
