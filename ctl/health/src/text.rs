//! The text output of `shoal status`: a row for each check, then the incidents and notices.
//! The alternate form, `{:#}`, lists all risks of node loss.

use crate::{
    NodeLoss,
    problem::{Harm, Problem},
    status::{BACKUPS, Status},
    wording::one_line,
};
use std::fmt;

/// Limits that keep the output short. JSON has everything.
const INCIDENTS_SHOWN: usize = 10;
const DETAILS_SHOWN: usize = 5;

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (title, check) in self.titled() {
            let Some(check) = check else {
                writeln!(f, "{title:<14}unknown")?;
                continue;
            };
            let verdict = match (check.healthy, check.notices.is_empty()) {
                (false, _) => "PROBLEM",
                (true, false) => "notice",
                (true, true) => "ok",
            };
            writeln!(f, "{title:<14}{verdict:<9}{}", one_line(&check.summary))?;
            if title == BACKUPS {
                for volume in self.volumes.iter().take(DETAILS_SHOWN) {
                    writeln!(f, "{:23}{}", "", one_line(&volume.line))?;
                }
                if self.volumes.len() > DETAILS_SHOWN {
                    let more = self.volumes.len() - DETAILS_SHOWN;
                    writeln!(f, "{:23}and {more} more; 'shoal volume ls --cluster' lists all", "")?;
                }
            }
            for notice in check.notices.iter().take(DETAILS_SHOWN) {
                writeln!(f, "  {}", one_line(notice))?;
            }
            write_rest(f, 2, check.notices.len().saturating_sub(DETAILS_SHOWN))?;
        }
        if let Some(loss) = &self.node_loss {
            // During an incident, what has happened matters more than what could.
            let shown = if self.healthy { DETAILS_SHOWN } else { 0 };
            let shown = if f.alternate() { usize::MAX } else { shown };
            write_node_loss(f, loss, shown)?;
        }
        write_incidents(f, self)
    }
}

fn write_node_loss(f: &mut fmt::Formatter<'_>, loss: &NodeLoss, shown: usize) -> fmt::Result {
    let verdict = if loss.risks.is_empty() { "ok" } else { "notice" };
    let hint = if shown == 0 && !loss.risks.is_empty() { "; see --node-loss" } else { "" };
    writeln!(f, "Node loss     {verdict:<9}{}{hint}", loss.summary)?;
    for risk in loss.risks.iter().take(shown) {
        writeln!(f, "  {}\n    {}", one_line(&risk.description()), one_line(&risk.command))?;
    }
    if shown > 0 && loss.risks.len() > shown {
        writeln!(f, "  and {} more; --node-loss lists all", loss.risks.len() - shown)?;
    }
    Ok(())
}

fn write_incidents(f: &mut fmt::Formatter<'_>, status: &Status) -> fmt::Result {
    let Status { incidents, notices, .. } = status;
    if !incidents.is_empty() || !notices.is_empty() {
        writeln!(f)?;
    }
    for group in incidents.iter().take(INCIDENTS_SHOWN) {
        let severity = match group.harm() {
            harm if harm.is_critical() => "CRITICAL",
            Harm::Progress => "PENDING",
            _ => "WARNING",
        };
        writeln!(f, "{severity:<10}{}", line(&group.cause))?;
        for effect in group.effects.iter().take(DETAILS_SHOWN) {
            writeln!(f, "{:12}{}", "", line(effect))?;
        }
        write_rest(f, 12, group.effects.len().saturating_sub(DETAILS_SHOWN))?;
    }
    write_rest(f, 10, incidents.len().saturating_sub(INCIDENTS_SHOWN))?;
    // A failed job is also an incident until its next run.
    let mut notices = Vec::from_iter(notices);
    notices.retain(|it| {
        !incidents.iter().any(|group| group.cause.name == it.name && group.cause.reason == it.reason)
    });
    for it in notices.iter().take(DETAILS_SHOWN) {
        writeln!(f, "NOTICE    {}", one_line(&format!("{}: {}; see '{}'", it.name, it.reason, it.command)))?;
    }
    write_rest(f, 10, notices.len().saturating_sub(DETAILS_SHOWN))
}

fn line(problem: &Problem) -> String {
    let mut line = format!("{}: {}", problem.name, problem.description());
    if problem.advice.is_none() && !problem.command.is_empty() {
        line += &format!("; see '{}'", problem.command);
    }
    one_line(&line)
}

fn write_rest(f: &mut fmt::Formatter<'_>, indent: usize, count: usize) -> fmt::Result {
    if count == 0 { Ok(()) } else { writeln!(f, "{:indent$}and {count} more; --format json lists all", "") }
}
