//! The volumes and snapshots on a stack's page.

use super::volumes::last_backup;
use crate::{
    actions::{Action, Kind},
    page::Page,
    ui::{
        self, Context, Tone, format,
        list::{ACTIONS, Row, table},
    },
};
use maud::{Html, html};
use proto::{
    model::BackupPolicy,
    wire::{ListVolumeBackupsResponse, StackSnapshot, VolumeBackupStatus, VolumeOperation},
};

/// The number of snapshots that are not collapsed, and of all that are shown.
const SHOWN: usize = 5;
const LISTED_MAX: usize = 100;
/// How long the outcome of an operation is shown, from its start.
const RECENT_MS: i64 = 3_600_000;

/// Renders nothing for a stack without data.
pub fn sections(cx: &Context, stack: &str, listed: &ListVolumeBackupsResponse) -> Html {
    let is_shown = |it: &&VolumeBackupStatus| {
        it.stack == stack && !it.is_removed && (!it.services.is_empty() || !it.snapshots.is_empty())
    };
    let volumes = Vec::from_iter(listed.volumes.iter().filter(is_shown));
    if volumes.is_empty() && listed.stack_snapshots.is_empty() {
        return ui::nothing();
    }
    let may_change = cx.caller.may_change(stack);
    let columns = ["Name", "Node", "Used by", "Size", "Schedule", "Last backup", ACTIONS];
    let snapshots = html! {
        @if may_change {
            div.toolbar { div.buttons {
                (Action::new(Kind::SnapshotStack, stack).button())
                (Action::new(Kind::UndoRestore, stack).button_if(listed.has_replaced_data))
            } }
        }
        (activity(stack, listed))
        (snapshots(cx, stack, &listed.stack_snapshots))
    };
    html! {
        (ui::section("Volumes", table(columns, volumes.iter().map(|it| volume_row(cx, it, may_change)))))
        (ui::section("Snapshots", snapshots))
    }
}

fn volume_row(cx: &Context, volume: &VolumeBackupStatus, may_change: bool) -> Row<7> {
    let policy =
        volume.policy.clone().and_then(|it| BackupPolicy::try_from(it).ok()).map(|it| it.to_string());
    let schedule =
        Action::new(Kind::Schedule, &volume.name).with_value(policy.as_deref().unwrap_or("@daily"));
    let cells = [
        ui::text(&volume.name),
        html! {
            (ui::link(&Page::Node(volume.node_id.clone()), &volume.hostname))
            @if volume.is_unreachable { " " (Tone::Bad.badge("Down")) }
        },
        ui::service_links(&volume.services),
        ui::text(volume.size_bytes.map(format::bytes).unwrap_or_default()),
        policy.map_or_else(|| html! { span.muted { "None" } }, |it| ui::code(&it)),
        last_backup(cx, volume),
        schedule.button_if(may_change),
    ];
    Row(format!("{}-{}", volume.node_id, volume.name), cells)
}

/// Renders the running snapshots and restores, or else the outcome of the last one, unless the list of snapshots shows it.
fn activity(stack: &str, listed: &ListVolumeBackupsResponse) -> Html {
    let is_own = |name: &String| listed.volumes.iter().any(|it| it.name == *name && it.stack == stack);
    let is_relevant = |it: &&VolumeOperation| {
        matches!(it.kind.as_str(), "snapshot" | "restore" | "move") && it.volumes.iter().any(is_own)
    };
    let (finished, running): (Vec<_>, Vec<_>) =
        listed.operations.iter().filter(is_relevant).partition(|it| it.is_finished);
    let last = finished.last().filter(|it| running.is_empty() && listed.now - it.started_at < RECENT_MS);
    html! {
        div role="status" {
            @for it in &running { (ui::notice(Tone::Busy, format!("The {} is in progress: {}", it.kind, it.step))) }
            @match last {
                Some(it) if !it.error.is_empty() => (ui::notice(Tone::Bad, format!("The {} failed: {}", it.kind, it.error))),
                Some(it) if it.kind != "snapshot" => (ui::notice(Tone::Good, html! {
                    p { "The " (it.kind) " has completed." }
                    @for note in &it.notes { (ui::detail(&format::sentence(note))) }
                })),
                _ => {},
            }
        }
    }
}

fn snapshots(cx: &Context, stack: &str, all: &[StackSnapshot]) -> Html {
    let (first, older) = all.split_at(all.len().min(SHOWN));
    let view = |snapshots: &[StackSnapshot]| {
        let rows = snapshots.iter().take(LISTED_MAX).map(|it| snapshot_row(cx, stack, it));
        table(["ID", "Taken", "Size", "Contents", ACTIONS], rows)
    };
    html! {
        @if first.is_empty() { p.muted { "No snapshots yet. Take one now, or give the volumes a schedule." } } @else { (view(first)) }
        @if !older.is_empty() {
            details {
                summary { (older.len()) " older" }
                (view(older))
                @if older.len() > LISTED_MAX { (ui::command(&format!("shoal stack snapshots {}", format::shell_word(stack)))) }
            }
        }
    }
}

fn snapshot_row(cx: &Context, stack: &str, snapshot: &StackSnapshot) -> Row<5> {
    let contents = html! {
        @if snapshot.missing_volumes.is_empty() { (Tone::Good.badge("All volumes")) } @else {
            (Tone::Warning.badge("Partial"))
            (ui::detail(&format!("Without {}", snapshot.missing_volumes.join(", "))))
        }
        @if snapshot.has_dump { (ui::detail("Has a dump, which only its database can load")) }
    };
    let restore = Action::new(Kind::RestoreStack, stack).with_value(&snapshot.id);
    let cells = [
        ui::code(&snapshot.id),
        cx.time(snapshot.created_at),
        ui::text(format::bytes(snapshot.size_bytes)),
        contents,
        restore.button_if(cx.caller.may_change(stack) && !snapshot.has_dump),
    ];
    Row(format!("snapshot-{}", snapshot.id), cells)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{context, text};
    use proto::wire::Level;

    #[test]
    fn a_viewer_sees_partial_snapshots_and_failures_without_buttons() {
        let volume = VolumeBackupStatus {
            name: "db".into(),
            stack: "shop".into(),
            services: vec!["shop_db".into()],
            ..Default::default()
        };
        let failed = VolumeOperation {
            kind: "restore".into(),
            volumes: vec!["db".into()],
            is_finished: true,
            error: "node w1 is full".into(),
            ..Default::default()
        };
        let listed = ListVolumeBackupsResponse {
            volumes: vec![volume],
            operations: vec![failed],
            stack_snapshots: vec![StackSnapshot {
                missing_volumes: vec!["uploads".into()],
                ..Default::default()
            }],
            ..Default::default()
        };
        let view = |role| sections(&context(role, ""), "shop", &listed);
        let shown = text(view(Level::Viewer));
        assert!(
            shown.contains("Partial Without uploads")
                && shown.contains("The restore failed: node w1 is full"),
            "{shown}"
        );
        assert_eq!(
            [Level::Viewer, Level::Operator].map(|role| view(role).into_string().matches("hx-get").count()),
            [0, 3]
        );
        assert_eq!(sections(&context(Level::Admin, ""), "blog", &Default::default()).into_string(), "");
    }
}
