//! One more process in a container that runs: like its main process, except for what is asked for.

use super::{
    SpecError, UserError, built,
    process::{DEFAULT_PATH, held, no_nul, set_variable, user_of},
    users,
};
use oci_spec::runtime::{Box as ConsoleSize, BoxBuilder, Capability, Process, Spec};
use serde::{Deserialize, Serialize};

/// What is to be run beside a container's own program.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ExecSpec {
    /// The program and its arguments.
    pub args: Vec<String>,
    /// `NAME=value`, beside the container's own variables; a name alone takes one away.
    pub env: Vec<String>,
    /// `USER[:GROUP]` by the container's files; the main process' if it is not given.
    pub user: Option<String>,
    /// An absolute path; the main process' if it is not given.
    pub workdir: Option<String>,
    /// Its terminal, if it is to have one.
    pub terminal: Option<TerminalSize>,
    /// What it may do instead of what the main process may.
    pub capabilities: Option<Vec<Capability>>,
}

/// How large a terminal is; zeros if that is not known.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct TerminalSize {
    /// Characters in a line.
    pub columns: u16,
    /// Lines.
    pub rows: u16,
}

/// Says why a process can't be described.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ExecSpecError {
    /// An option is wrong.
    #[error(transparent)]
    Spec(#[from] SpecError),
    /// There is no such user.
    #[error(transparent)]
    User(#[from] UserError),
}

/// Describes the process, given the container's main one and its files of users and groups (empty if it has none).
pub fn process(main: &Process, spec: &ExecSpec, passwd: &str, group: &str) -> Result<Process, ExecSpecError> {
    if spec.args.first().is_none_or(String::is_empty) {
        return Err(SpecError::EmptyProgram.into());
    }
    let mut process = main.clone();
    let mut env = main.env().clone().unwrap_or_else(|| vec![format!("PATH={DEFAULT_PATH}")]);
    if let Some(user) = spec.user.as_deref().filter(|user| !user.is_empty()) {
        let identity = users::resolve(Some(user), &[], passwd, group)?;
        let main_user = users::resolve(Some(&main.user().uid().to_string()), &[], passwd, group)?;
        // One that the image or the service chose stays.
        if let Some(home) = env.iter_mut().find(|variable| **variable == format!("HOME={}", main_user.home)) {
            *home = format!("HOME={}", identity.home);
        }
        process.set_user(user_of(&identity));
    }
    if spec.terminal.is_some() && !env.iter().any(|variable| variable.starts_with("TERM=")) {
        env.push("TERM=xterm".to_owned());
    }
    for variable in &spec.env {
        set_variable(&mut env, variable)?;
    }
    if let Some(workdir) = spec.workdir.as_deref().filter(|path| !path.is_empty()) {
        if !workdir.starts_with('/') {
            return Err(SpecError::Workdir { path: workdir.to_owned() }.into());
        }
        process.set_cwd(workdir.into());
    }
    if let Some(capabilities) = &spec.capabilities {
        process.set_capabilities(Some(held(capabilities))).set_apparmor_profile(None);
        process.set_no_new_privileges(None);
    }
    process
        .set_console_size(spec.terminal.and_then(console_size))
        .set_args(Some(no_nul("argument", spec.args.clone())?))
        .set_env(Some(no_nul("environment variable", env)?))
        .set_terminal(Some(spec.terminal.is_some()));
    Ok(process)
}

/// Has a container's main process find its terminal as large as this.
pub fn size_terminal(spec: &mut Spec, size: TerminalSize) {
    if let Some(process) = spec.process_mut() {
        process.set_console_size(console_size(size));
    }
}

fn console_size(size: TerminalSize) -> Option<ConsoleSize> {
    let is_known = size != TerminalSize::default();
    is_known.then(|| built(BoxBuilder::default().width(size.columns).height(size.rows).build()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use oci_spec::runtime::{ProcessBuilder, UserBuilder};

    const PASSWD: &str = "root:x:0:0::/root:\nweb:x:101:102::/srv:\n";
    const GROUP: &str = "web:x:102:\nlogs:x:50:web\n";

    fn main_process(env: &[&str]) -> Process {
        let env: Vec<String> = env.iter().map(ToString::to_string).collect();
        let user = UserBuilder::default().uid(0u32).gid(0u32).build().unwrap();
        ProcessBuilder::default().args(["serve".to_owned()]).env(env).cwd("/data").user(user).build().unwrap()
    }

    fn command(word: &str) -> ExecSpec {
        ExecSpec { args: vec![word.to_owned()], ..Default::default() }
    }

    fn described(spec: &ExecSpec) -> Result<Process, ExecSpecError> {
        process(&main_process(&["PATH=/bin", "HOME=/root", "MODE=main"]), spec, PASSWD, GROUP)
    }

    #[test]
    fn what_is_not_asked_for_is_as_the_main_process_has_it() {
        let same = described(&command("ls")).unwrap();
        assert_eq!(same.args().as_deref(), Some(&["ls".to_owned()][..]));
        assert_eq!(same.env().clone().unwrap(), ["PATH=/bin", "HOME=/root", "MODE=main"]);
        assert_eq!((same.cwd().to_str().unwrap(), same.user().uid()), ("/data", 0));
    }

    #[test]
    fn another_user_has_a_home_of_its_own_unless_one_was_chosen() {
        let spec = ExecSpec { user: Some("web".into()), env: vec!["MODE".into()], ..command("id") };
        let web = described(&spec).unwrap();
        assert_eq!((web.user().uid(), web.user().gid()), (101, 102));
        assert_eq!(web.user().additional_gids().clone().unwrap(), [102, 50]);
        assert_eq!(web.env().clone().unwrap(), ["PATH=/bin", "HOME=/srv"]);
        let chosen = process(&main_process(&["HOME=/chosen"]), &spec, PASSWD, GROUP).unwrap();
        assert_eq!(chosen.env().clone().unwrap(), ["HOME=/chosen"]);
    }

    #[test]
    fn options_that_are_wrong_are_named() {
        let said = |spec: ExecSpec| described(&spec).unwrap_err().to_string();
        assert!(said(ExecSpec::default()).contains("name is empty"));
        assert!(said(ExecSpec { workdir: Some("srv".into()), ..command("ls") }).contains("`srv`"));
        assert!(said(ExecSpec { user: Some("nobody".into()), ..command("ls") }).contains("`nobody`"));
        assert!(said(ExecSpec { env: vec!["=x".into()], ..command("ls") }).contains("`=x`"));
    }

    #[test]
    fn a_program_with_a_terminal_knows_its_kind() {
        let spec = ExecSpec { terminal: Some(TerminalSize::default()), ..command("top") };
        let process = described(&spec).unwrap();
        assert_eq!(
            (process.terminal(), process.env().clone().unwrap()[3].as_str()),
            (Some(true), "TERM=xterm")
        );
    }
}
