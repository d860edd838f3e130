//! The `RUN` instruction.

use super::{evaluator::Evaluator, state::State};
use crate::{
    dockerfile::ast::{CommandLine, RunCommand},
    plan::{Mount, Operation, Run},
};
use std::collections::BTreeMap;

const PROXY_ARGS: [&str; 5] = ["HTTP_PROXY", "HTTPS_PROXY", "FTP_PROXY", "NO_PROXY", "ALL_PROXY"];

pub(super) fn is_proxy_arg(name: &str) -> bool {
    PROXY_ARGS.iter().any(|proxy| proxy.eq_ignore_ascii_case(name))
}

/// Returns `NAME=VALUE`, in uppercase and in lowercase, for each proxy among the build arguments.
pub fn proxy_env(build_args: &BTreeMap<String, String>) -> Vec<String> {
    let mut env = Vec::new();
    for proxy in PROXY_ARGS {
        let given =
            build_args.iter().find(|(name, value)| name.eq_ignore_ascii_case(proxy) && !value.is_empty());
        if let Some((_, value)) = given {
            env.push(format!("{proxy}={value}"));
            env.push(format!("{}={value}", proxy.to_ascii_lowercase()));
        }
    }
    env
}

impl Evaluator<'_> {
    pub(super) fn run(
        &mut self,
        stage: usize,
        state: &State,
        run: &RunCommand,
    ) -> Option<(String, Option<Operation>)> {
        let mut mounts = self.mounts(stage, state, &run.mounts)?;
        let args = match (&run.line, &run.heredocs[..]) {
            (CommandLine::Exec(args), _) => args.clone(),
            (CommandLine::Shell(_), [heredoc]) if run.is_script => {
                let content = heredoc.content();
                if content.starts_with("#!") {
                    let name = heredoc.name.replace(|c: char| !c.is_alphanumeric() && c != '-', "_");
                    let target = format!("/dev/pipes/{name}");
                    self.budget.spend(content.len());
                    mounts.push(Mount::Script { target: target.clone(), content: content.into_bytes() });
                    state.with_shell(target)
                } else {
                    state.with_shell(content)
                }
            }
            (CommandLine::Shell(command), heredocs) => {
                let bodies = heredocs.iter().map(|heredoc| format!("\n{}{}", heredoc.body, heredoc.name));
                state.with_shell(command.clone() + &bodies.collect::<String>())
            }
        };
        let mut words: Vec<String> = (state.args.names())
            .map(|name| format!("{name}={}", state.variables.get(name).unwrap_or_default()))
            .collect();
        if !words.is_empty() {
            words.insert(0, format!("|{}", words.len()));
        }
        words.extend_from_slice(&args);
        let is_unset = |entry: &&String| {
            entry.split_once('=').is_some_and(|(name, _)| state.variables.get(name).is_none())
        };
        let run = Run {
            args,
            env: state.variables.assignments(),
            proxy_env: self.proxy_env.iter().filter(is_unset).cloned().collect(),
            user: state.string("User").to_owned(),
            workdir: state.absolute(""),
            mounts,
            network: run.network,
            is_insecure: run.is_insecure,
        };
        for strings in [&run.args, &run.env, &run.proxy_env] {
            self.budget.spend_on(strings);
        }
        self.budget.spend(run.user.len() + run.workdir.len());
        Some((format!("RUN {} # buildkit", words.join(" ")), Some(Operation::Run(run))))
    }
}
