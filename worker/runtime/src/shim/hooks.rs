//! Programs of the node that are run for a container, as the descriptions of some devices ask for.
//!
//! libcontainer runs those that belong into the container, the shim the others. The two wait for each other.

use super::{Assignment, channels::ShimsEnds};
use crate::container_dir::ContainerDir;
use libcontainer::{
    container::{Container, ContainerStatus},
    hooks::{HookError, run_hooks},
};
use nix::unistd::Pid;
use oci_spec::runtime::{self, Hook, Spec};
use proto::error_chain::compact_chain;
use std::{collections::BTreeSet, env};

/// Those of a container, as the shim runs them.
pub(super) struct Hooks {
    all: runtime::Hooks,
    container: Container,
}

impl Hooks {
    /// Takes those of a container whose folder is the working directory, if it has any.
    pub fn take(spec: &Spec) -> Result<Option<Self>, String> {
        let Some(all) = spec.hooks().clone() else { return Ok(None) };
        let folder = env::current_dir()
            .map_err(|error| format!("cannot determine the container directory: {error}"))?;
        let id = folder.file_name().unwrap_or_default().to_string_lossy();
        let state = ContainerDir::at(&folder).runtime_state();
        let container = Container::new(&id, ContainerStatus::Creating, None, &folder, &state);
        Ok(Some(Self { all, container: container.map_err(|error| compact_chain(&error))? }))
    }

    /// What they are told of the container.
    pub fn container(&self) -> Container {
        self.container.clone()
    }

    /// Waits until the container has its namespaces, runs those that change them, and lets it go on.
    pub fn before_root(&mut self, process: Pid, shims: &mut ShimsEnds) -> Result<(), String> {
        self.container.set_pid(process.as_raw());
        shims.hears.wait_for_hook_request().map_err(|error| compact_chain(&error))?;
        // Whatever comes of it, those for the time after its end may have to undo what these do.
        self.container.save().map_err(|error| compact_chain(&error))?;
        run(self.all.create_runtime(), &self.container)?;
        shims.tells.hook_done().map_err(|error| compact_chain(&error))
    }

    /// Runs those that wait for the container's program.
    pub fn after_start(mut self) -> Result<(), String> {
        self.container.set_status(ContainerStatus::Running);
        run(self.all.poststart(), &self.container)
    }
}

/// Runs those for the time after a container's end, if others were run before. Another runtime does so by itself.
pub(super) fn after_end(assignment: &Assignment) -> Result<(), String> {
    let Assignment { container, config, spec, .. } = assignment;
    let Some(all) = spec.hooks().as_ref().filter(|_| config.runtime.is_none()) else { return Ok(()) };
    let Ok(known) = Container::load(container.runtime_state()) else { return Ok(()) };
    run(all.poststop(), &known)
}

fn run(hooks: &Option<Vec<Hook>>, container: &Container) -> Result<(), String> {
    let ran = run_hooks(hooks.as_ref(), Some(&container.state), None, None, None);
    ran.map_err(|error| failed(&error, hooks.as_ref()))
}

/// Why those failed that libcontainer ran in the container. Only what it `said` tells at which moment that was.
pub(super) fn failed_inside(error: &HookError, spec: &Spec, said: &str) -> String {
    let hooks = spec.hooks().as_ref().and_then(|all| match said.contains("start container hooks") {
        true => all.start_container().as_ref(),
        false => all.create_container().as_ref(),
    });
    failed(error, hooks)
}

/// Why one of these failed; libcontainer does not say which.
fn failed(error: &HookError, hooks: Option<&Vec<Hook>>) -> String {
    if !matches!(error, HookError::Timeout) {
        return format!("a container hook failed: {}", compact_chain(error));
    }
    let shown = |hook: &Hook| Some(format!("`{}` within {} s", hook.path().display(), hook.timeout()?));
    let limited: BTreeSet<String> = hooks.into_iter().flatten().filter_map(shown).collect();
    format!(
        "a device hook did not finish: {}; check why it hangs, or raise its `timeout` in the CDI spec",
        limited.into_iter().collect::<Vec<_>>().join(", or ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use oci_spec::runtime::{HookBuilder, HooksBuilder};

    #[test]
    fn a_hook_that_hangs_is_named_with_the_time_that_it_had() {
        let hook = |path: &str| vec![HookBuilder::default().path(path).timeout(30).build().unwrap()];
        let hooks = HooksBuilder::default()
            .create_container(hook("/bin/first"))
            .start_container(hook("/bin/second"))
            .build()
            .unwrap();
        let mut spec = Spec::default();
        spec.set_hooks(Some(hooks));
        for (moment, path) in [("create", "/bin/first"), ("start", "/bin/second")] {
            let said = format!("ERROR failed to run {moment} container hooks err=Timeout\n");
            let told = failed_inside(&HookError::Timeout, &spec, &said);
            assert!(told.contains(&format!("did not finish: `{path}` within 30 s; ")), "{told}");
        }
    }
}
