//! Loads a pasted stack. The loader's only files and variables are the pasted ones.

use super::{
    LoadedProject, Origin,
    files::{PORTAINER_ENV_FILE, raw_lines},
};
use crate::{TextDeployment, error::ComposeErrors};
use compose::{
    At, Files, KeyPath, Report, Source, SourceLocation,
    model::{MountKind, Project},
};
use proto::{
    model::{PayloadKind, variables::STORED_BYTES_MAX},
    wire::StackText,
};
use std::io;

/// The name of the pasted file in diagnostics.
const COMPOSE_FILE: &str = "compose.yaml";
/// The name of the pasted variables, which `env_file` can also use.
const VARIABLES_FILE: &str = ".env";
const NO_FILES: &str = "a pasted stack cannot read files";

struct PastedFiles<'a>(&'a TextDeployment);

impl Files for PastedFiles<'_> {
    fn read_raw(&self, path: &str) -> io::Result<Vec<u8>> {
        match path {
            VARIABLES_FILE | PORTAINER_ENV_FILE => raw_lines(&self.0.variables).map(String::into_bytes),
            _ => self.read(path),
        }
    }

    fn read(&self, path: &str) -> io::Result<Vec<u8>> {
        match path {
            COMPOSE_FILE => Ok(self.0.text.clone().into_bytes()),
            VARIABLES_FILE | PORTAINER_ENV_FILE => {
                Ok(compose::format_env_file(&self.0.variables.0).into_bytes())
            }
            _ => {
                Err(io::Error::other(format!("{NO_FILES}: inline the content, or use `shoal stack deploy`")))
            }
        }
    }
}

/// Loads the file with its variables.
pub(crate) fn load(pasted: &TextDeployment) -> Result<LoadedProject, ComposeErrors> {
    let report = Report::unattended();
    if pasted.text.len() > STORED_BYTES_MAX {
        let message = format!("exceeds the limit of {STORED_BYTES_MAX} bytes: use `shoal stack deploy`");
        report.error(&SourceLocation::outside(COMPOSE_FILE), &KeyPath::root(), message);
    }
    report.take(&SourceLocation::outside(VARIABLES_FILE), &KeyPath::root(), pasted.variables.check());
    check(&report)?;
    let name = pasted.stack.trim();
    let variable = |key: &str| (key == "COMPOSE_PROJECT_NAME" && !name.is_empty()).then(|| name.to_owned());
    let source = Source {
        paths: &[COMPOSE_FILE.to_owned()],
        // Relative paths stay relative, so that they can be rejected.
        directory: Some("."),
        env_files: &[],
        files: &PastedFiles(pasted),
        variable: &variable,
        keeps_variables: false,
    };
    let loaded = compose::read(&source, &[], &report).ok_or_else(|| ComposeErrors(report.errors()))?;
    let project = &loaded.project;
    let stack = project.name.as_ref().map(|name| name.value.clone()).unwrap_or_default();
    if stack.is_empty() {
        let message = "a stack name is required: enter one, or set name: in the Compose file";
        report.error(&SourceLocation::outside(COMPOSE_FILE), &KeyPath::root(), message);
    }
    reject_project_paths(project, &report);
    check(&report)?;
    let variables = pasted.variables.0.clone().into_iter().collect();
    let origin =
        Origin::Pasted(StackText { text: pasted.text.clone(), variables, revision: pasted.revision });
    Ok(LoadedProject {
        loaded,
        stack,
        report,
        checkout: Default::default(),
        origin,
        read_files: Default::default(),
    })
}

fn check(report: &Report) -> Result<(), ComposeErrors> {
    if report.has_errors() { Err(ComposeErrors(report.errors())) } else { Ok(()) }
}

pub(super) fn reject_file(kind: PayloadKind, _path: &str) -> Result<Vec<u8>, String> {
    Err(format!("{NO_FILES}: use environment: with a pasted variable, or an external {kind}"))
}

/// Rejects builds and relative binds, which need a project directory.
fn reject_project_paths(project: &Project, report: &Report) {
    let require_absolute = |path: &At<String>| {
        if !path.starts_with('/') {
            let message =
                "a pasted stack has no project or home directory: use an absolute path, or a named volume";
            report.error(&path.place, &path.path, message);
        }
    };
    for service in project.services.values() {
        if service.build.is_some() {
            let message =
                "a pasted stack cannot build images: replace build: with image:, or use `shoal stack deploy`";
            report.error(&service.key.place, &service.key.path.key("build"), message);
        }
        let binds = service.mounts.iter().filter(|mount| mount.kind.value == MountKind::Bind);
        binds.filter_map(|mount| mount.source.as_ref()).for_each(require_absolute);
    }
    for volume in project.volumes.values() {
        let option =
            |name: &str| volume.driver_opts.iter().find(|(key, _)| key == name).map(|(_, value)| value);
        if let (Some(flags), Some(device)) = (option("o"), option("device"))
            && flags.split(',').any(|flag| matches!(flag, "bind" | "rbind"))
        {
            require_absolute(device);
        }
    }
}
