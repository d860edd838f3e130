//! Routes that are translated from Traefik's labels. They are stored in the spec, so everything else treats them like any route.

use crate::state::State;
use proto::{model::ServiceSpec, traefik};

/// Returns whether the cluster translates Traefik's labels.
pub(crate) fn translates_labels(state: &State) -> bool {
    state.cluster().is_some_and(|cluster| cluster.spec.edge.traefik_labels)
}

/// Replaces a spec's translated routes with those that its labels and the cluster's setting call for.
pub(crate) fn with_label_routes(state: &State, mut spec: ServiceSpec) -> ServiceSpec {
    spec.routes.retain(|route| route.traefik_router.is_none());
    if translates_labels(state) {
        let translated = traefik::translate(&spec).routes;
        spec.routes.extend(translated);
    }
    spec
}
