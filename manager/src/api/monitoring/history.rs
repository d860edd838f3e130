//! Validates a request for load history, and sums the nodes' shares.

use super::view::{View, can_report};
use crate::rpc::status::of_find;
use manager_core::queries::find;
use proto::{
    model::{
        HostPattern, NodeId, Timestamp,
        load::{self, POINTS_MAX, Steps},
    },
    wire::{LoadHistory, LoadHistoryRequest, LoadPoint, LoadSeries, load_series::Kind},
};
use std::collections::BTreeMap;
use tonic::Status;

/// Returns the request for nodes, with IDs instead of names and with `until` set.
pub(super) fn resolve(
    view: &View,
    mut request: LoadHistoryRequest,
    now: Timestamp,
) -> Result<LoadHistoryRequest, Status> {
    let unset = [request.node.is_empty(), request.services.is_empty(), request.host.is_empty()];
    if unset.into_iter().filter(|is_unset| !is_unset).count() > 1 {
        return Err(Status::invalid_argument("select only one of a node, services and a host"));
    }
    if request.points > POINTS_MAX {
        return Err(Status::invalid_argument(format!("too many points: request at most {POINTS_MAX}")));
    }
    if request.until == 0 {
        request.until = now.0;
    }
    if request.since > request.until {
        return Err(Status::invalid_argument("the time range starts after its end: use an earlier start"));
    }
    if !request.node.is_empty() {
        request.node = find::node(&view.state, &request.node).map_err(of_find)?.id.to_string();
    }
    for service in &mut request.services {
        *service = find::service(&view.state, service).map_err(of_find)?.id.to_string();
    }
    if !request.host.is_empty() {
        request.host = routed_host(view, &request.host)?.to_string();
    }
    Ok(request)
}

/// Returns a host if it has a visible route, or else the wildcard that covers it.
fn routed_host(view: &View, host: &str) -> Result<HostPattern, Status> {
    let host = host.parse::<HostPattern>().map_err(|error| Status::invalid_argument(error.to_string()))?;
    let is_routed = |host: &HostPattern| {
        view.state.services().any(|service| service.spec.routes.iter().any(|route| route.host == *host))
    };
    // A host without either may be that of a built-in server or a removed route.
    Ok(host.wildcard().filter(|wildcard| !is_routed(&host) && is_routed(wildcard)).unwrap_or(host))
}

/// The kind, name and ID of a series, which is their order in a response.
type SeriesKey = (Kind, String, String);

/// The sum of the shares that have arrived.
pub(super) struct Merge<'a> {
    view: &'a View,
    steps: Steps,
    /// The hostnames of the nodes whose share has not arrived.
    missing: BTreeMap<NodeId, String>,
    series: BTreeMap<SeriesKey, BTreeMap<i64, LoadPoint>>,
}

impl<'a> Merge<'a> {
    /// Starts with a resolved request. Any node may have run a service in the past.
    pub(super) fn new(view: &'a View, request: &LoadHistoryRequest) -> Self {
        let nodes =
            view.state.nodes().filter(|node| request.node.is_empty() || node.id.to_string() == request.node);
        let missing = nodes.filter_map(|node| Some((node.id, node.description.as_ref()?.hostname.clone())));
        Self { view, steps: Steps::of(request), missing: missing.collect(), series: BTreeMap::new() }
    }

    pub(super) fn nodes_to_query(&self) -> Vec<NodeId> {
        let nodes = self.missing.keys().copied();
        nodes.filter(|id| self.view.state.node(*id).is_some_and(|node| can_report(node))).collect()
    }

    /// Adds the visible series of a node's share.
    pub(super) fn include(&mut self, node: NodeId, share: LoadHistory) {
        let Some(hostname) = self.missing.remove(&node) else { return };
        for series in share.series {
            let Ok(kind) = Kind::try_from(series.kind) else { continue };
            let (name, id) = match kind {
                Kind::Node => (Some(hostname.clone()), node.to_string()),
                Kind::Service => (self.view.service_name(&series.id).map(str::to_owned), series.id),
                Kind::Route => (self.view.has_routes_of(&series.id).then_some(series.name), series.id),
            };
            let Some(name) = name else { continue };
            let sums = self.series.entry((kind, name, id)).or_default();
            for mut point in series.points {
                let Some(at) = self.steps.start_of(point.at) else { continue };
                // A node's requests include those of other stacks.
                if kind == Kind::Node && self.view.is_limited {
                    (point.requests, point.errors, point.latency) = (0, 0, Vec::new());
                }
                load::add(sums.entry(at).or_insert_with(|| LoadPoint { at, ..Default::default() }), &point);
            }
        }
    }

    pub(super) fn finish(self) -> LoadHistory {
        let series = self.series.into_iter().map(|((kind, name, id), points)| LoadSeries {
            kind: kind.into(),
            id,
            name,
            points: points.into_values().collect(),
        });
        let mut missing_nodes: Vec<String> = self.missing.into_values().collect();
        missing_nodes.sort();
        LoadHistory { step_ms: self.steps.step_ms.unsigned_abs(), series: series.collect(), missing_nodes }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::monitoring::view::tests::limited_view;
    use tonic::Code;

    #[test]
    fn invalid_requests_and_services_of_other_stacks_are_rejected() {
        let (view, _, [shop, _]) = limited_view();
        let named = |name: &str| LoadHistoryRequest { services: vec![name.to_owned()], ..Default::default() };
        let resolved = |request| resolve(&view, request, Timestamp(5)).map_err(|status| status.code());
        assert_eq!(resolved(named("shop_web")), Ok(LoadHistoryRequest { until: 5, ..named(&shop) }));
        assert_eq!(resolved(named("blog_web")), Err(Code::NotFound));
        for request in [
            LoadHistoryRequest { since: 6, ..named("shop_web") },
            LoadHistoryRequest { points: 1001, ..named("shop_web") },
            LoadHistoryRequest { host: "shop.example".into(), ..named("shop_web") },
        ] {
            assert_eq!(resolved(request), Err(Code::InvalidArgument));
        }
    }

    #[test]
    fn visible_shares_are_summed_and_absent_ones_are_reported() {
        let (view, nodes, [shop, blog]) = limited_view();
        let series = |(kind, id): (Kind, &String)| LoadSeries {
            kind: kind.into(),
            id: id.clone(),
            name: String::new(),
            points: vec![LoadPoint { requests: 3, ..Default::default() }],
        };
        let all = [(Kind::Node, &shop), (Kind::Service, &shop), (Kind::Service, &blog), (Kind::Route, &blog)];
        let share = LoadHistory { series: all.map(series).into(), ..Default::default() };
        let merged = |nodes: &[NodeId]| {
            let mut merge = Merge::new(&view, &LoadHistoryRequest { until: 5, ..Default::default() });
            nodes.iter().for_each(|node| merge.include(*node, share.clone()));
            let history = merge.finish();
            let requests: Vec<_> =
                history.series.iter().map(|it| (it.kind(), it.points[0].requests)).collect();
            (requests, history.missing_nodes.len())
        };
        assert_eq!(merged(&nodes), (vec![(Kind::Node, 0), (Kind::Node, 0), (Kind::Service, 6)], 0));
        assert_eq!(merged(&nodes[..1]), (vec![(Kind::Node, 0), (Kind::Service, 3)], 1));
    }
}
