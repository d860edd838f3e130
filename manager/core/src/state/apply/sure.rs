//! Transactions of which it is clear beforehand that nothing in them is refused, or only the first change, which then has changed
//! nothing.

use crate::state::{Change, IpamOwner, State, TaskKey};
use proto::model::NetworkAddress;

impl State {
    /// Whether all changes will surely go well, one after the other, once the first one has. It is only said of those that there
    /// are many of; others may go well as well.
    pub(super) fn surely_takes(&self, changes: &[Change]) -> bool {
        let changes = match changes {
            // These look at all that may speak against them before they change anything.
            [
                Change::PutService(_)
                | Change::UpdateService(_)
                | Change::PutPayload(_)
                | Change::AddEdition { .. },
                rest @ ..,
            ] => rest,
            all => all,
        };
        let (mut made, mut numbers) = (Vec::new(), Vec::new());
        let is_sure = |change: &Change| match change {
            Change::SetPending { .. }
            | Change::SetDesired { .. }
            | Change::ReportStatus { .. }
            | Change::DeleteTask(_)
            | Change::DropEditions { .. }
            | Change::Audit(_) => true,
            Change::CreateTask(new) => {
                made.push(new.id);
                !self.tasks.contains_key(&TaskKey(new.id)) && self.services.contains_key(&new.service)
            }
            Change::AssignTask { task, node, addresses, .. } => {
                numbers.extend(addresses.iter().map(|address| (address.network, address.number)));
                let is_free = |&NetworkAddress { network, number }: &NetworkAddress| {
                    self.check_number(network, number, IpamOwner::Task(*task)).is_ok()
                        && self.check_takes_part(network, *node).is_ok()
                };
                self.nodes.contains_key(node) && addresses.iter().all(is_free)
            }
            _ => false,
        };
        changes.iter().all(is_sure) && are_distinct(made) && are_distinct(numbers)
    }
}

fn are_distinct<T: Ord>(mut items: Vec<T>) -> bool {
    items.sort_unstable();
    items.is_sorted_by(|one, next| one < next)
}
