//! How far a stack is: a line for each service.

use super::{
    progress::{Line, Step},
    quote,
};
use docker_core::words;
use proto::wire::TaskState;
use std::collections::BTreeMap;

/// One service of the stack.
pub struct Part {
    /// Its name.
    pub name: String,
    /// How far it is, once that is known.
    pub step: Option<Step>,
}

/// The progress without a terminal. It omits the states that every task passes through, and the progress of pulls.
#[derive(Debug, Default)]
pub struct PlainLog {
    /// The last line of each service.
    printed: BTreeMap<String, String>,
}

impl PlainLog {
    /// Returns the line to print for a service, if it has changed.
    pub fn change(&mut self, part: &Part) -> Option<String> {
        let step = part.step.as_ref()?;
        let Line { name, state, reason, pull, .. } = line(&part.name, step);
        let state = state.unwrap_or(TaskState::Pending);
        let status = match pull {
            Some(_) => "pulling image".to_owned(),
            _ if !reason.is_empty() => format!("{}: {reason}", words::task(state)),
            _ if state < TaskState::Starting && step.arrived == 0 => return None,
            _ => words::task(state.max(TaskState::Starting)).to_owned(),
        };
        let text = format!("{name}: {}", quote::one_line(&status));
        let previous = self.printed.insert(part.name.clone(), text.clone());
        (previous.as_ref() != Some(&text)).then_some(text)
    }
}

/// Returns the step of a service that has no task of the new spec, for this reason.
pub fn pending(tasks: u32, reason: &str) -> Step {
    let state = Some(TaskState::Pending);
    let line =
        Line { name: String::new(), state, reason: reason.to_owned(), before: String::new(), pull: None };
    let wanted = tasks.max(1) as usize;
    Step { arrived: 0, wanted, lines: vec![line], watching: false, look_again_ms: None, outcome: None }
}

/// All services as one step.
pub fn together<'a>(parts: impl Iterator<Item = &'a Part>) -> Step {
    let mut all =
        Step { arrived: 0, wanted: 0, lines: Vec::new(), watching: true, look_again_ms: None, outcome: None };
    for part in parts {
        let Some(step) = &part.step else {
            all.watching = false;
            continue;
        };
        all.arrived += step.arrived;
        all.wanted += step.wanted;
        all.watching &= step.watching;
        all.look_again_ms = [all.look_again_ms, step.look_again_ms].into_iter().flatten().min();
        all.lines.push(line(&part.name, step));
    }
    all
}

/// The place of a service that has come least far stands for it.
fn line(name: &str, step: &Step) -> Line {
    let behind = step.lines.iter().min_by_key(|line| line.state.map_or(0, |state| state as i32));
    let state = behind.map_or(Some(TaskState::New), |line| line.state);
    let waits = step.lines.iter().find(|line| !line.reason.is_empty());
    let arrived = step.arrived == step.wanted;
    Line {
        name: format!("{name} {}/{}", step.arrived, step.wanted),
        state,
        reason: waits
            .filter(|line| !arrived || line.state == Some(TaskState::Running))
            .map(|line| quote::short_digests(&line.reason))
            .unwrap_or_default(),
        before: behind.map(|line| line.before.clone()).unwrap_or_default(),
        pull: waits.filter(|_| !arrived).and_then(|line| line.pull.clone()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn part(name: &str, states: &[(TaskState, &str)]) -> Part {
        let line = |(state, reason): &(TaskState, &str)| Line {
            name: format!("{name}.1"),
            state: Some(*state),
            reason: reason.to_string(),
            before: String::new(),
            pull: None,
        };
        let arrived = states.iter().filter(|(state, _)| *state == TaskState::Running).count();
        let lines = states.iter().map(line).collect();
        let step = Step {
            arrived,
            wanted: states.len(),
            lines,
            watching: false,
            look_again_ms: None,
            outcome: None,
        };
        Part { name: name.into(), step: Some(step) }
    }

    #[test]
    fn a_plain_log_has_a_line_for_each_real_change() {
        use TaskState::{Assigned, New, Preparing, Ready, Running, Starting};
        let at = |state| part("web", &[(state, "")]);
        let pulling = |layers: u32| {
            let reason = format!("pulling image web@sha256:{}: {layers} of 2 layers", "a".repeat(64));
            let mut part = part("web", &[(Preparing, reason.as_str())]);
            part.step.as_mut().unwrap().lines[0].pull = Some(reason);
            part
        };
        let parts = [
            at(New),
            at(Assigned),
            pulling(1),
            pulling(2),
            at(Ready),
            at(Starting),
            at(Running),
            at(Running),
        ];
        let mut log = PlainLog::default();
        assert_eq!(
            parts.iter().filter_map(|part| log.change(part)).collect::<Vec<_>>(),
            ["web 0/1: pulling image", "web 0/1: starting", "web 1/1: running"]
        );
    }

    #[test]
    fn each_service_is_a_line_that_says_what_holds_it_up() {
        let parts = [
            part(
                "shop_web",
                &[(TaskState::Running, ""), (TaskState::Pending, "waiting for service shop_db")],
            ),
            part("shop_db", &[(TaskState::Running, "")]),
            Part { name: "shop_new".into(), step: None },
        ];
        let step = together(parts.iter());
        assert_eq!((step.arrived, step.wanted, step.watching), (2, 3, false));
        let shown: Vec<_> =
            step.lines.iter().map(|line| (line.name.as_str(), line.state, line.reason.as_str())).collect();
        assert_eq!(
            shown,
            [
                ("shop_web 1/2", Some(TaskState::Pending), "waiting for service shop_db"),
                ("shop_db 1/1", Some(TaskState::Running), "")
            ]
        );
    }
}
