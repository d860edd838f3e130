//! Plans the restore of a stack: from its own snapshots, from those of another stack, or from what the last restore replaced.

use super::{
    check_node,
    choice::choose,
    clone::Pairing,
    is_deployed,
    members::{Member, members, omissions},
    scope,
};
use crate::{
    backups::{
        BackupError, mounting_services,
        plan::Planner,
        relocation,
        restore::{divergence_warning, last_replaced, undone},
        select::{check_readable, is_ready},
        sources,
        switch::replaced_name,
    },
    queries::backups::is_per_node,
    state::{
        derived::nodes::hostname,
        records::{
            backups::{Operation, OperationKind, OperationVolume, Part},
            volumes::Owner,
        },
    },
};
use proto::{
    model::{BackupMode, NodeId, retired::Retired},
    wire::start_stack_operation_request::Restore,
};

impl<'a> Planner<'a> {
    /// Plans the restore of the snapshots of `from` into the volumes of `stack`, which may be the same.
    pub(super) fn stack_restore(
        &mut self,
        stack: &str,
        from: &str,
        options: &Restore,
    ) -> Result<Operation, BackupError> {
        let state = self.state;
        let pairs = self.pairs(stack, from)?;
        let mut sets = Vec::from_iter(pairs.iter().filter_map(|(_, source)| source.as_ref()?.set));
        sets.sort_by_key(|set| (&set.name, set.id));
        sets.dedup_by_key(|set| set.id);
        let choice = choose(from, &sets, options)?;
        self.warnings.extend(choice.warnings);
        let (owner, mut volumes) = (Owner::Stack(stack.to_owned()), Vec::new());
        for (target, source) in &pairs {
            let set = source.and_then(|it| it.set).map(|set| set.id);
            let Some(&(set, snapshot)) = choice.snapshots.iter().find(|(it, _)| Some(it.id) == set) else {
                let name = target.name;
                self.omissions.push(format!(
                    "volume {name} keeps its current data: stack {from} has no snapshot for it"
                ));
                continue;
            };
            check_readable(state, self.user, set)?;
            let (volume, id) = (set.name.clone(), snapshot.id.clone());
            if snapshot.mode == BackupMode::Dump {
                return Err(BackupError::StackDump { volume, id });
            }
            if sources(state, set, snapshot, target.node).is_empty() {
                return Err(BackupError::Unreachable { volume, id });
            }
            let restored = OperationVolume {
                snapshot: id,
                from_set: (stack != from).then_some(set.id),
                part: Some(in_place(target.node)),
                ..OperationVolume::new(target.name, &owner, target.set.map(|set| set.id))
            };
            volumes.push((snapshot.created_at, restored));
        }
        // Users are shown the age of the first.
        volumes.sort_by_key(|(created_at, _)| *created_at);
        self.placed(stack, volumes.into_iter().map(|(_, volume)| volume).collect())
    }

    /// Returns the volumes that a restore may replace, each with the one whose snapshot it gets.
    fn pairs(
        &mut self,
        stack: &str,
        from: &str,
    ) -> Result<Vec<(Member<'a>, Option<Member<'a>>)>, BackupError> {
        let state = self.state;
        let (mut targets, mut sources) = (members(state, stack), members(state, from));
        if (targets.is_empty() || stack != from) && !is_deployed(state, stack) {
            return Err(BackupError::NoStack(stack.to_owned()));
        }
        self.omissions.extend(omissions(state, stack, &targets));
        sources.retain(|it| !it.is_off && !it.copy.is_some_and(|copy| self.is_restricted(copy)));
        targets.retain(|it| {
            let is_restricted = !it.is_off && it.copy.is_some_and(|copy| self.is_restricted(copy));
            if is_restricted {
                self.omissions.push(format!(
                    "{} is not restored: it is outside the project, which needs an admin",
                    it.name
                ));
            }
            !is_restricted
        });
        targets.retain(|it| {
            let is_away = !is_ready(state, it.node) && is_per_node(state, it.name, it.node);
            if is_away {
                let (name, node) = (it.name, hostname(state, it.node));
                self.omissions
                    .push(format!("volume {name} on node {node} is not restored: the node is down"));
            }
            !is_away
        });
        if stack == from {
            return Ok(targets.into_iter().filter(|it| !it.is_off).map(|it| (it, Some(it))).collect());
        }
        if sources.iter().all(|it| it.set.is_none()) {
            return Err(BackupError::NoStackSnapshot(from.to_owned()));
        }
        let pairing = Pairing { state, from, stack };
        pairing.check(&sources, &targets)?;
        let mut pairs = Vec::from_iter(targets.iter().map(|it| (*it, pairing.source_of(it, &sources))));
        pairs.retain(|(target, source)| source.is_some() || !target.is_off);
        if pairs.iter().all(|(_, source)| source.is_none()) {
            return Err(BackupError::NothingToClone { from: from.to_owned(), stack: stack.to_owned() });
        }
        for Member { name, .. } in sources {
            if pairs.iter().all(|(_, source)| source.is_none_or(|it| it.name != name)) {
                self.omissions
                    .push(format!("volume {name} is not cloned: stack {stack} has no volume with its key"));
            }
        }
        Ok(pairs)
    }

    /// Plans the return to the data that the last restore replaced.
    pub(super) fn stack_undo(&mut self, stack: &str) -> Result<Operation, BackupError> {
        let (state, mut copies) = (self.state, Vec::new());
        for member in members(state, stack) {
            let Some(copy) = member.copy else { continue };
            // Its node may have replaced data that the state does not know.
            if !member.is_off && !is_per_node(state, member.name, member.node) {
                check_node(state, member.node)?;
            }
            let replaced =
                last_replaced(state, copy).and_then(|it| Some((Retired::parse(&it.name)?.time, it)));
            copies.push((member, copy, replaced));
        }
        let last = copies.iter().filter_map(|(.., replaced)| Some(replaced.as_ref()?.0)).max();
        let last = last.ok_or_else(|| BackupError::NoStackUndo(stack.to_owned()))?;
        let took_over = |it: &Operation| {
            it.stack.as_ref().is_some_and(|it| it.name == stack && it.supersedes.is_some())
                && replaced_name(it, &it.volumes[0]).ends_with(last)
        };
        if state.backups().operations.values().any(|it| took_over(it)) {
            return Err(BackupError::MixedUndo(stack.to_owned()));
        }
        let (mut volumes, mut notes) = (Vec::new(), Vec::new());
        for (member, copy, replaced) in copies {
            match replaced.filter(|(time, _)| *time == last) {
                Some((_, replaced)) => {
                    check_node(state, copy.node)?;
                    let (volume, note) = undone(state, copy, replaced)?;
                    volumes.push(OperationVolume { part: Some(in_place(copy.node)), ..volume });
                    notes.push(note);
                }
                None if member.is_off => {}
                None => self.omissions.push(format!(
                    "volume {} keeps its current data: its node has no copy that the last restore replaced",
                    copy.name
                )),
            }
        }
        Ok(Operation { notes, ..self.placed(stack, volumes)? })
    }

    /// Returns the restore of some volumes. Those whose node is down or removed get another, together with those that they are
    /// mounted with.
    fn placed(&mut self, stack: &str, volumes: Vec<OperationVolume>) -> Result<Operation, BackupError> {
        let state = self.state;
        let first = volumes.first().and_then(|it| it.part);
        let first = first.ok_or_else(|| BackupError::NoStackSnapshot(stack.to_owned()))?;
        let mut operation = self.operation(OperationKind::Restore { new_name: None }, volumes, first.source);
        operation.stack = scope(stack);
        let is_stranded = |part: Option<Part>| part.is_some_and(|it| !is_ready(state, it.target));
        while let Some(volume) = operation.volumes.iter().find(|it| is_stranded(it.part)).cloned() {
            let source = operation.part_of(&volume).source;
            let mut group = relocation::group(state, &volume.name, source);
            if let Some(other) = group.iter().find(|name| operation.names().all(|it| it != name.as_str())) {
                let (other, node) = (other.clone(), hostname(state, source));
                return Err(BackupError::Incomplete { volume: volume.name, other, node });
            }
            // Without services, nothing shows which volumes must share a node.
            if !is_deployed(state, stack) {
                group = operation.names().map(str::to_owned).collect();
            }
            self.warnings.extend(group.iter().filter_map(|name| divergence_warning(state, name, source)));
            operation = self.relocated(&operation, &group, source)?;
        }
        operation.parts().iter().try_for_each(|part| relocation::check(state, part, self.now))?;
        operation.target = operation.part_of(&operation.volumes[0]).target;
        Ok(Operation { services: mounting_services(state, &operation), ..operation })
    }

    /// Gives a group of volumes the best target that can take them, in addition to those that it already gets from their node.
    fn relocated(
        &self,
        operation: &Operation,
        group: &[String],
        source: NodeId,
    ) -> Result<Operation, BackupError> {
        let is_moved = |it: &OperationVolume| it.part == Some(in_place(source)) && group.contains(&it.name);
        let volumes = operation.volumes.iter().filter(|it| is_moved(it)).cloned().collect();
        let mut first_error = None;
        for target in relocation::candidates(self.state, &Operation { volumes, source, ..operation.clone() })
        {
            let mut moved = operation.clone();
            for volume in moved.volumes.iter_mut().filter(|it| is_moved(it)) {
                volume.part = Some(Part { target, ..in_place(source) });
            }
            let part = moved.parts().into_iter().find(|it| (it.source, it.target) == (source, target));
            let fits = check_node(self.state, target)
                .and_then(|()| part.map_or(Ok(()), |part| relocation::check(self.state, &part, self.now)));
            match fits {
                Ok(()) => return Ok(moved),
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        Err(first_error.unwrap_or_else(|| BackupError::NoTarget(group[0].clone())))
    }
}

fn in_place(node: NodeId) -> Part {
    Part { source: node, target: node, mode: None }
}
