//! A stack that people deploy in many forms, and remove.

use super::{requests::Request, rng::Rng, wishes, world::World};
use manager_core::{
    requests::stack::NewIds,
    state::State,
    testing::{service, stack},
};
use proto::model::{Name, StackCondition, StackSpec};

/// The stack's name, and those of what it may consist of.
const NAMES: [&str; 4] = ["shop", "shop_web", "shop_db", "shop_front"];

impl World {
    /// The stack as somebody wants it now; or nobody wants it any more.
    pub(super) fn stack_request(&mut self) -> Option<Request> {
        let state = self.group.state.clone();
        let [name, ..] = NAMES.map(|name| name.parse::<Name>().expect("they are good names"));
        if let Some(known) = state.stack_named(&name).filter(|_| self.rng.chance(25)) {
            return Some(Request::RemoveStack(known.id));
        }
        let with_network = self.rng.chance(40);
        let mut spec = any_stack(&mut self.rng, with_network);
        let ids = NewIds::draw(&spec, &mut self.rng);
        if with_network {
            attach(&mut spec, &state, &ids);
        }
        Some(Request::DeployStack(Box::new(spec), Box::new(ids), self.rng.chance(50)))
    }
}

fn any_stack(rng: &mut Rng, with_network: bool) -> StackSpec {
    let [name, web, db, front] = NAMES;
    let mut wanted = stack(name).service(service(web).image(&wishes::image(rng)).replicas(2)).of_any_scale();
    if rng.chance(60) {
        let condition = if rng.chance(50) { StackCondition::Healthy } else { StackCondition::Started };
        let database = service(db).image(&format!("app:{}", rng.between(1, 3)));
        wanted = wanted.after(db, condition).service(database);
    }
    if with_network {
        wanted = wanted.network(front);
    }
    wanted.build()
}

/// Connects the first service to the stack's network, as it is or as it will be.
fn attach(spec: &mut StackSpec, state: &State, ids: &NewIds) {
    let Some(name) = spec.networks.first().map(|network| network.name.clone()) else { return };
    let present = state.network_named(&name).map(|network| network.id);
    let network = present.or(ids.networks.get(&name).copied());
    let attachment = proto::model::NetworkAttachment::new;
    if let Some(first) = spec.services.first_mut() {
        first.spec.task.attachments = network.map(attachment).into_iter().collect();
    }
}
