//! Progress as text: bars that are drawn over on a terminal, changes a line each elsewhere.

use super::{
    progress::{Line, Step},
    quote,
};
use docker_core::words;
use proto::wire::TaskState;
use std::fmt::Write;

/// The most places that get a line of their own.
pub const LINES_MAX: usize = 20;
const BAR_CHARS: usize = 50;
/// A terminal narrower than this has no room for bars.
const BAR_WIDTH_MIN: usize = 80;

/// The states a task goes through on its way, in order.
const WAY: [TaskState; 8] = [
    TaskState::New,
    TaskState::Pending,
    TaskState::Assigned,
    TaskState::Accepted,
    TaskState::Preparing,
    TaskState::Ready,
    TaskState::Starting,
    TaskState::Running,
];

/// What changed since the step before, a line each. Services with many places only tell how many run
/// and what is wrong.
pub fn changes(before: Option<&Step>, step: &Step) -> Vec<String> {
    let many = step.lines.len() > LINES_MAX;
    let was = |line: &Line| before.and_then(|step| step.lines.iter().find(|old| old.name == line.name));
    let same = |old: &Line, line: &Line| (old.state, &old.reason) == (line.state, &line.reason);
    let mut lines: Vec<String> = step
        .lines
        .iter()
        .filter(|line| line.state.is_some() && (!many || !line.reason.is_empty()))
        .filter(|line| !was(line).is_some_and(|old| same(old, line)))
        .map(|line| format!("{}: {}", line.name, standing(line)))
        .collect();
    if before.is_none_or(|before| (before.arrived, before.wanted) != (step.arrived, step.wanted)) {
        lines.push(overall(step));
    }
    if step.watching && step.look_again_ms.is_some() && !before.is_some_and(|before| before.watching) {
        lines.push(WATCHING.to_owned());
    }
    lines
}

const WATCHING: &str = "verify: checking that the tasks stay up";

fn overall(step: &Step) -> String {
    format!("overall progress: {} out of {} tasks", step.arrived, step.wanted)
}

fn standing(line: &Line) -> String {
    let state = line.state.map_or("", words::task);
    if line.reason.is_empty() {
        state.to_owned()
    } else {
        format!("{state}: {}", quote::one_line(&line.reason))
    }
}

/// The whole state for a terminal of so many columns and lines. If not all places have room there, those are shown that something is
/// wrong with.
pub fn picture(step: &Step, [width, height]: [usize; 2]) -> Vec<String> {
    // Beside the first line, the last one and that of the cursor.
    let room = height.saturating_sub(3).min(LINES_MAX);
    let places = if step.lines.iter().all(is_slot) { step.wanted } else { 0 }.max(step.lines.len());
    let shown = |line: &Line| places <= room || !line.reason.is_empty();
    let begun = step.lines.iter().enumerate().filter(|(_, line)| shown(line));
    let mut lines = vec![overall(step)];
    lines.extend(begun.take(room).map(|(nth, line)| place(nth, line, step, width)));
    if places <= room {
        lines.extend((step.lines.len()..places).map(|nth| format!("{}/{places}:", nth + 1)));
    }
    if step.watching && step.outcome.is_none() {
        lines.push(WATCHING.to_owned());
    }
    lines.iter().map(|line| quote::shorten(line.trim_end(), width)).collect()
}

/// Whether a line is about one of a service's numbered places, and not about a node or a whole service.
fn is_slot(line: &Line) -> bool {
    line.name.rsplit('.').next().is_some_and(|slot| slot.parse::<u64>().is_ok())
}

fn place(nth: usize, line: &Line, step: &Step, width: usize) -> String {
    let name = if is_slot(line) { format!("{}/{}", nth + 1, step.wanted) } else { line.name.clone() };
    if let Some(pull) = &line.pull {
        return format!("{name}: {}", quote::one_line(pull));
    }
    match line.state {
        Some(state) if line.reason.is_empty() && !line.before.is_empty() => {
            format!("{name}: {} (before: {})", words::task(state), quote::one_line(&line.before))
        }
        Some(state) if line.reason.is_empty() && width >= BAR_WIDTH_MIN => {
            format!("{name}: {:<9} {}", words::task(state), bar(state))
        }
        _ => format!("{name}: {}", standing(line)),
    }
}

/// How far along the way a task is.
fn bar(state: TaskState) -> String {
    let Some(done) = WAY.iter().position(|&on_way| on_way == state) else { return String::new() };
    let filled = BAR_CHARS * (done + 1) / WAY.len();
    format!("[{}>{}]", "=".repeat(filled), " ".repeat(BAR_CHARS - filled))
}

/// Draws `lines` over the `drawn` lines that were drawn before.
pub fn redraw(drawn: usize, lines: &[String]) -> String {
    let mut text = String::new();
    if drawn > 0 {
        // Writing to a String can't fail.
        let _ = write!(text, "\x1b[{drawn}A");
    }
    for line in lines {
        let _ = writeln!(text, "\x1b[2K{line}");
    }
    if lines.len() < drawn {
        text.push_str("\x1b[J");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step(lines: &[(&str, Option<TaskState>, &str)]) -> Step {
        let line = |(name, state, reason): &(&str, Option<TaskState>, &str)| Line {
            name: name.to_string(),
            state: *state,
            reason: reason.to_string(),
            before: String::new(),
            pull: None,
        };
        Step {
            arrived: 1,
            wanted: 3,
            lines: lines.iter().map(line).collect(),
            watching: false,
            look_again_ms: None,
            outcome: None,
        }
    }

    #[test]
    fn a_terminal_shows_a_bar_for_each_task() {
        let step = step(&[
            ("web.1", Some(TaskState::Running), ""),
            ("web.2", Some(TaskState::Pending), "0 of 2 nodes\nfit"),
        ]);
        let expected = [
            "overall progress: 1 out of 3 tasks",
            "1/3: running   [==================================================>]",
            "2/3: pending: 0 of 2 nodes fit",
            "3/3:",
        ];
        assert_eq!(picture(&step, [100, 24]), expected);
        assert_eq!(picture(&step, [20, 24])[1..], ["1/3: running", "2/3: pending: 0 of …", "3/3:"]);
        assert_eq!(
            picture(&step, [20, 5])[1..],
            ["2/3: pending: 0 of …"],
            "a taller one would run on and on"
        );
    }

    #[test]
    fn services_of_a_stack_have_a_line_each_however_many_tasks_are_wanted() {
        let step = step(&[("shop_web 1/2", Some(TaskState::Running), ""), ("shop_db 0/1", None, "")]);
        assert_eq!(picture(&step, [20, 24])[1..], ["shop_web 1/2: runni…", "shop_db 0/1:"]);
    }

    #[test]
    fn a_replacement_shows_why_the_task_before_it_ended() {
        let mut step = step(&[("web.1", Some(TaskState::Starting), "")]);
        step.lines[0].before = "exited with code 1".into();
        assert_eq!(picture(&step, [100, 24])[1], "1/3: starting (before: exited with code 1)");
        assert_eq!(changes(None, &step)[0], "web.1: starting", "a line above has told it");
    }

    #[test]
    fn many_tasks_are_only_counted_and_their_troubles_told() {
        let names: Vec<String> = (1..=21).map(|nth| format!("web.{nth}")).collect();
        let mut lines: Vec<_> =
            names.iter().map(|name| (name.as_str(), Some(TaskState::Running), "")).collect();
        lines[4] = ("web.5", Some(TaskState::Rejected), "no such image");
        assert_eq!(picture(&step(&lines), [100, 50])[1..], ["5/3: rejected: no such image"]);
        assert_eq!(
            changes(None, &step(&lines)),
            ["web.5: rejected: no such image", "overall progress: 1 out of 3 tasks"]
        );
    }

    #[test]
    fn a_picture_is_drawn_over_the_one_before() {
        assert_eq!(redraw(0, &["a".into()]), "\x1b[2Ka\n");
        assert_eq!(redraw(3, &["b".into()]), "\x1b[3A\x1b[2Kb\n\x1b[J");
    }
}
