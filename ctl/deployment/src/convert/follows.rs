//! Converts the `service:NAME` modes of a follower.

use super::{converter::Converter, spec::scoped};
use compose::model::{Condition, Service};
use proto::{model::field_path::FOLLOWS, wire::Follows};

pub(super) fn convert(service: &Service, stack: &str, cx: &mut Converter) -> Option<Follows> {
    let compose::model::Follows { owner, network, pid, ipc } = service.follows.as_ref()?;
    cx.record(FOLLOWS, owner);
    let mut on_owner = service.depends_on.iter().filter(|it| it.service.value == owner.value);
    let awaits_health = on_owner.any(|it| it.condition == Condition::Healthy);

    Some(Follows { owner: scoped(stack, owner), network: *network, pid: *pid, ipc: *ipc, awaits_health })
}
