//! The route from an edge proxy's container to the ingress subnet. Other containers of that network have none.

use std::collections::BTreeSet;
use std::net::IpAddr;

use proto::model::{NetworkInfo, TaskId};
use worker_core::overlay::names::{container_link, short};
use worker_core::overlay::{Interface, Plan, Step};

use crate::link_error::LinkError;
use crate::links::{Link, Links};
use crate::namespace::Namespace;
use crate::overlay::error::OverlayFault;
use crate::overlay::settle::Ground;
use crate::present::PresentRoute;
use crate::routes::{NextHop, Route};

/// Returns the edge proxies of this node in a plan.
pub(crate) fn of(plan: &Plan) -> BTreeSet<TaskId> {
    plan.desired().rules.mesh.iter().flat_map(|mesh| mesh.access.proxies.keys().copied()).collect()
}

/// Adds the route to the proxies that lack it after `steps`; those in `routed` had it before. A proxy's link and its entry in
/// the table may arrive in either order.
pub(crate) async fn put_routes(
    ground: Ground<'_>,
    info: &NetworkInfo,
    plan: &Plan,
    steps: &[Step],
    routed: BTreeSet<TaskId>,
) -> Result<(), OverlayFault> {
    for task in of(plan) {
        let Some(link) = plan.desired().kernel.links.get(&container_link(task)) else { continue };
        let is_new = steps.iter().any(|step| matches!(step, Step::AddLink(_, added) if added.task == task));
        if is_new || !routed.contains(&task) {
            let container = Namespace::open(&ground.config.netns_of(&short(task)))?;
            put_route(&container, info, link.container.interface).await?;
        }
    }
    Ok(())
}

/// Adds the route to one container.
pub(crate) async fn put_route(
    container: &Namespace,
    info: &NetworkInfo,
    interface: Interface,
) -> Result<(), LinkError> {
    let links = Links::of(container).await?;
    let link = links.expect(&interface.to_string()).await?;
    links.put_route(route(info, &link)).await
}

/// Returns whether a container's routes include it.
pub(crate) fn has_route(info: &NetworkInfo, link: &Link, routes: &[PresentRoute]) -> bool {
    let wanted = route(info, link);
    routes.iter().any(|found| {
        found.made
            && (found.destination, found.prefix) == (wanted.destination, wanted.prefix)
            && (found.link, found.gateway) == (Some(link.index), Some(IpAddr::V4(info.ipv4.gateway)))
    })
}

fn route(info: &NetworkInfo, link: &Link) -> Route {
    let subnet = info.ipv4.subnet;
    let way = NextHop::Gateway(info.ipv4.gateway.into(), link.index);
    Route { destination: subnet.network().into(), prefix: subnet.prefix_len(), way }
}
