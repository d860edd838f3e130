//! A part of the state, for those who may not see all of it.

use super::{ObjectId, State, btree::Map};

impl State {
    /// Returns the state with only some of the services, tasks, networks, secrets, configs, stacks and certificates. It is for
    /// reading: a decision made from it may conflict with the rest.
    pub fn part(&self, keeps: impl Fn(ObjectId) -> bool) -> State {
        /// Those of one kind that are kept.
        macro_rules! kept {
            ($objects:ident, $kind:ident) => {{
                let own = self.$objects.iter().filter(|(id, _)| keeps(ObjectId::$kind(**id)));
                own.map(|(id, object)| (*id, object.clone())).collect::<Map<_, _>>()
            }};
        }
        let tasks = self.tasks.iter().filter(|(key, _)| keeps(ObjectId::Task(key.0)));
        // Names and other ways to what is not kept lead nowhere.
        State {
            services: kept!(services, Service),
            tasks: tasks.map(|(key, task)| (*key, task.clone())).collect(),
            networks: kept!(networks, Network),
            payloads: kept!(payloads, Payload),
            stacks: kept!(stacks, Stack),
            releases: kept!(releases, Stack),
            certificates: self.certificates.part(|id| keeps(ObjectId::Certificate(id))),
            audit: Default::default(),
            ..self.clone()
        }
    }
}
