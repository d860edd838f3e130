//! The pages and their URLs, which are relative to the dashboard's base path.

use crate::log_query::LogTarget;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Page {
    Overview,
    Alerts,
    Services,
    Service(String, ServiceTab),
    Task(String, TaskTab),
    Stacks,
    Stack(String),
    StackLogs(String),
    StackSource(String),
    Deploy,
    Follow,
    Jobs,
    Nodes,
    Node(String),
    Routes,
    /// The routes of a host.
    Route(String, RouteTab),
    Certificates,
    Networks,
    Volumes,
    Secrets,
    Configs,
    Images,
    Builds,
    Users,
    Events,
    Audit,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServiceTab {
    Overview,
    Logs,
    Placement,
    History,
    Spec,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TaskTab {
    Overview,
    Logs,
    Terminal,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RouteTab {
    Overview,
    Requests,
}

impl RouteTab {
    /// Each tab with its path suffix and title.
    pub const ALL: [(Self, &'static str, &'static str); 2] =
        [(Self::Overview, "", "Overview"), (Self::Requests, "/requests", "Requests")];
}

impl ServiceTab {
    /// Each tab with its path suffix and title.
    pub const ALL: [(Self, &'static str, &'static str); 5] = [
        (Self::Overview, "", "Overview"),
        (Self::Logs, "/logs", "Logs"),
        (Self::Placement, "/placement", "Placement"),
        (Self::History, "/history", "History"),
        (Self::Spec, "/spec", "Spec"),
    ];
}

impl TaskTab {
    /// Each tab with its path suffix and title.
    pub const ALL: [(Self, &'static str, &'static str); 3] = [
        (Self::Overview, "", "Overview"),
        (Self::Logs, "/logs", "Logs"),
        (Self::Terminal, "/terminal", "Terminal"),
    ];
}

/// Each page without an object, with its path and title.
static FIXED: [(Page, &str, &str); 19] = [
    (Page::Overview, "", "Overview"),
    (Page::Alerts, "alerts", "Alerts"),
    (Page::Services, "services", "Services"),
    (Page::Stacks, "stacks", "Stacks"),
    (Page::Deploy, "deploy", "Deploy a stack"),
    (Page::Follow, "follow", "Deploy from Git"),
    (Page::Jobs, "jobs", "Jobs"),
    (Page::Nodes, "nodes", "Nodes"),
    (Page::Routes, "routes", "Routes"),
    (Page::Certificates, "certificates", "Certificates"),
    (Page::Networks, "networks", "Networks"),
    (Page::Volumes, "volumes", "Volumes"),
    (Page::Secrets, "secrets", "Secrets"),
    (Page::Configs, "configs", "Configs"),
    (Page::Images, "images", "Images"),
    (Page::Builds, "builds", "Builds"),
    (Page::Users, "users", "Users"),
    (Page::Events, "events", "Events"),
    (Page::Audit, "audit", "Audit log"),
];

impl Page {
    pub fn service(name: &str) -> Self {
        Self::Service(name.to_owned(), ServiceTab::Overview)
    }

    pub fn parse(path: &str) -> Option<Self> {
        let Some((kind, rest)) = path.split_once('/') else { return at_path(&FIXED, path) };
        let (name, tab) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let name = percent_decode_str(name).decode_utf8().ok().filter(|name| !name.is_empty())?.into_owned();
        match (kind, tab) {
            ("services", _) => Some(Self::Service(name, at_path(&ServiceTab::ALL, tab)?)),
            ("tasks", _) => Some(Self::Task(name, at_path(&TaskTab::ALL, tab)?)),
            ("stacks", "") => Some(Self::Stack(name)),
            ("stacks", "/logs") => Some(Self::StackLogs(name)),
            ("stacks", "/source") => Some(Self::StackSource(name)),
            ("routes", _) => Some(Self::Route(name, at_path(&RouteTab::ALL, tab)?)),
            ("nodes", "") => Some(Self::Node(name)),
            _ => None,
        }
    }

    pub fn url(&self) -> String {
        let (kind, name, tab) = match self {
            Self::Service(name, tab) => ("services", name, path_of(&ServiceTab::ALL, tab)),
            Self::Task(id, tab) => ("tasks", id, path_of(&TaskTab::ALL, tab)),
            Self::Stack(name) => ("stacks", name, ""),
            Self::StackLogs(name) => ("stacks", name, "/logs"),
            Self::StackSource(name) => ("stacks", name, "/source"),
            Self::Route(host, tab) => ("routes", host, path_of(&RouteTab::ALL, tab)),
            Self::Node(id) => ("nodes", id, ""),
            Self::Overview => return "./".to_owned(),
            fixed => return path_of(&FIXED, fixed).to_owned(),
        };
        format!("{kind}/{}{tab}", utf8_percent_encode(name, ESCAPED))
    }

    pub fn title(&self) -> &str {
        match self {
            Self::Service(name, _)
            | Self::Stack(name)
            | Self::StackLogs(name)
            | Self::StackSource(name)
            | Self::Route(name, _) => name,
            Self::Task(..) => "Task",
            Self::Node(_) => "Node",
            fixed => FIXED.iter().find(|(page, ..)| page == fixed).map_or("", |(.., title)| title),
        }
    }

    /// Returns the sidebar entry that the page belongs to.
    pub fn section(&self) -> Self {
        match self {
            Self::Service(..) | Self::Task(..) => Self::Services,
            Self::Stack(_) | Self::StackLogs(_) | Self::StackSource(_) | Self::Deploy | Self::Follow => {
                Self::Stacks
            }
            Self::Route(..) => Self::Routes,
            Self::Node(_) => Self::Nodes,
            other => other.clone(),
        }
    }

    /// Returns the object whose logs the page shows.
    pub fn log_target(&self) -> Option<LogTarget> {
        match self.clone() {
            Self::Service(name, ServiceTab::Logs) | Self::Task(name, TaskTab::Logs) => {
                Some(LogTarget::Service(name))
            }
            Self::StackLogs(name) => Some(LogTarget::Stack(name)),
            Self::Route(host, RouteTab::Requests) => Some(LogTarget::Requests(host)),
            _ => None,
        }
    }
}

fn at_path<T: Clone>(table: &[(T, &str, &str)], wanted: &str) -> Option<T> {
    table.iter().find(|(_, path, _)| *path == wanted).map(|(value, ..)| value.clone())
}

fn path_of<T: PartialEq>(table: &[(T, &'static str, &str)], wanted: &T) -> &'static str {
    table.iter().find(|(value, ..)| value == wanted).map_or("", |(_, path, _)| *path)
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #![proptest_config(crate::fixtures::seeded())]

        #[test]
        fn any_name_survives_its_url(name in ".{1,20}", tab in 0..5usize) {
            let service = Page::Service(name.clone(), ServiceTab::ALL[tab].0);
            let route = Page::Route(name.clone(), RouteTab::ALL[tab % 2].0);
            for page in [service, route, Page::StackLogs(name.clone()), Page::Stack(name)] {
                assert_eq!(Page::parse(&page.url()), Some(page));
            }
        }
    }

    #[test]
    fn unknown_paths_are_no_pages() {
        for path in ["x", "/services", "services/", "services/web/x", "nodes/a/logs", "stacks/%ff"] {
            assert_eq!(Page::parse(path), None, "{path}");
        }
    }
}
