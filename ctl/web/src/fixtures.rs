//! Sample values for tests.

use crate::{caller::Caller, page::Page, params::Params, ui::Context, wording::Wording};
use proptest::test_runner::{Config, RngSeed};
use proto::wire::{
    Incident, Level, ListNodeDataResponse, Node, NodeFit, ReplicatedVolume, Service, ServiceSpec,
};
use std::sync::Arc;

pub const SCRIPT: &str = "\"><script>alert(1)</script>";

struct Verbatim;

impl Wording for Verbatim {
    fn fit_reason(&self, fit: &NodeFit) -> String {
        fit.reasons.join("; ")
    }

    fn drain_warning(
        &self,
        node: &Node,
        data: ListNodeDataResponse,
        _: &[ReplicatedVolume],
    ) -> Option<String> {
        self.removal_warning(node, &data)
    }

    fn removal_warning(&self, _: &Node, data: &ListNodeDataResponse) -> Option<String> {
        data.data.first().map(|it| it.name.clone())
    }

    fn spec_diff(&self, before: &ServiceSpec, after: &ServiceSpec) -> Vec<String> {
        vec![format!("~ {} to {}", before.name, after.name)]
    }
}

pub fn seeded() -> Config {
    Config { rng_seed: RngSeed::Fixed(1), ..Config::default() }
}

pub fn context(role: Level, query: &str) -> Context {
    Context {
        page: Page::Services,
        params: Params::parse(query.as_bytes()),
        caller: Caller { name: "eve".into(), role, stacks: Vec::new() },
        now_ms: 0,
        incidents: Vec::new(),
        wording: Arc::new(Verbatim),
    }
}

pub fn service(name: &str) -> Service {
    Service { spec: Some(ServiceSpec { name: name.into(), ..Default::default() }), ..Default::default() }
}

pub fn incident(kind: &str, name: &str) -> Incident {
    Incident {
        subject: format!("{kind}/{name}"),
        name: name.into(),
        reason: "down".into(),
        command: format!("shoal {kind} ps {name}"),
        is_critical: true,
        page: format!("{kind}s/{name}"),
        ..Default::default()
    }
}

/// Returns the text of markup, with one space in place of tags.
pub fn text(markup: maud::Html) -> String {
    let html = markup.clone().into_string();
    let parts = html.split('<').filter_map(|part| Some(part.split_once('>')?.1));
    parts.flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ")
}
