//! The list of the volumes on all nodes.

use crate::{
    api::Api,
    page::Page,
    ui::{
        self, Context, Tone, format,
        list::{List, Row, table},
    },
};
use maud::{Html, html};
use proto::{
    model::retired::{RETENTION, Retired, is_retired},
    wire::{
        ClusterVolume, ListClusterVolumesRequest, ListVolumeBackupsRequest, ListVolumeBackupsResponse,
        ReplicatedVolume, VolumeBackupStatus, cluster_volume, replicated_volume::State,
    },
};
use tonic::Status;

const LIST: List<8> = List {
    noun: "volumes",
    columns: ["Name", "Node", "Driver", "Used by", "Containers", "Size", "Last backup", "Created"],
    hint: (
        "A volume is created when a task mounts it:",
        "shoal service update --mount-add source=data,target=/data web",
    ),
};

const SET_POLICY: &str = "shoal volume update --backup @daily VOLUME";

pub async fn load(api: &Api, cx: &Context) -> Result<Html, Status> {
    let mut listed = api.list_cluster_volumes(ListClusterVolumesRequest::default()).await?;
    let retired = Vec::from_iter(listed.volumes.extract_if(.., |it| is_retired(it.name())));
    let backups = backups(api, "").await?;
    let replicated = health::replicated_volumes(api.0.clone()).await?;
    Ok(html! {
        (cx.heading("Persistent data on all nodes.", ui::nothing()))
        (ui::missing_nodes(&listed.failures))
        @for it in replicated.iter().filter(|it| !it.problem.is_empty()) {
            (notice(Tone::Warning, &format!("{}: {}", it.name, it.problem), None))
        }
        (notices(&listed.volumes, &backups))
        (LIST.view(cx, &listed.volumes, keywords, |it| row(cx, it, &backups, &replicated)))
        @if !retired.is_empty() { (ui::section("Retired copies", retired_copies(cx, &retired))) }
    })
}

fn retired_copies(cx: &Context, copies: &[ClusterVolume]) -> Html {
    let row = |copy: &ClusterVolume| {
        let retired = Retired::parse(copy.name());
        let at = retired.and_then(Retired::retired_at);
        let expiry = at
            .filter(|_| retired.is_some_and(|it| it.reason.expires()))
            .map(|at| cx.time((at + RETENTION).0));
        let cells = [
            ui::text(copy.name()),
            ui::link(&Page::Node(copy.node_id.clone()), &copy.hostname),
            at.map(|at| cx.time(at.0)).unwrap_or_default(),
            expiry.unwrap_or_else(|| html! { span.muted { "Not automatically" } }),
        ];
        Row(format!("{}-{}", copy.node_id, copy.name()), cells)
    };
    html! {
        p.muted { "The data that a restore, a move or a removal has replaced. No service uses it." }
        (table(["Name", "Node", "Retired", "Deleted"], copies.iter().map(row)))
    }
}

/// Lists the backups of a stack, or all for an empty name.
pub async fn backups(api: &Api, stack: &str) -> Result<ListVolumeBackupsResponse, Status> {
    api.list_volume_backups(ListVolumeBackupsRequest { stack: stack.to_owned(), ..Default::default() }).await
}

fn backup_of<'a>(
    copy: &ClusterVolume,
    backups: &'a ListVolumeBackupsResponse,
) -> Option<&'a VolumeBackupStatus> {
    backups.volumes.iter().find(|it| it.name == copy.name() && it.node_id == copy.node_id)
}

/// Renders the backup problems with their remedies, the running operations, and the count of unprotected volumes.
fn notices(copies: &[ClusterVolume], backups: &ListVolumeBackupsResponse) -> Html {
    let problems = copies.iter().filter_map(|copy| {
        let is_lost = copy.status() == cluster_volume::Status::Lost;
        Some((copy.name(), health::backup_problem(backups, backup_of(copy, backups)?, is_lost)?))
    });
    let running = backups.operations.iter().filter(|operation| !operation.is_finished);
    let unprotected = backups.volumes.iter().filter(|volume| volume.is_unprotected).count();
    html! {
        @if backups.is_standby {
            (notice(Tone::Warning, "The cluster is in standby, and schedules no backups.", Some("shoal swarm backup resume")))
        }
        @for (name, problem) in problems {
            (notice(Tone::Warning, &format!("{name}: {}", problem.reason), problem.command.as_deref()))
        }
        @for it in running {
            (notice(Tone::Busy, &format!("{}: {} ({})", it.volumes.join(", "), it.step, it.kind), None))
        }
        @if unprotected > 0 {
            (notice(Tone::Neutral, &format!("Volumes with data and no backup policy: {unprotected}"), Some(SET_POLICY)))
        }
    }
}

fn notice(tone: Tone, text: &str, command: Option<&str>) -> Html {
    ui::notice(tone, html! { p { (text) } @if let Some(command) = command { (ui::command(command)) } })
}

fn keywords(listed: &ClusterVolume) -> String {
    format!("{} {} {}", listed.name(), listed.hostname, listed.services.join(" "))
}

fn row(
    cx: &Context,
    listed: &ClusterVolume,
    backups: &ListVolumeBackupsResponse,
    replicated: &[ReplicatedVolume],
) -> Row<8> {
    let replicated = replicated.iter().find(|it| it.name == listed.name() && it.node_id == listed.node_id);
    let backup = backup_of(listed, backups);
    let volume = listed.volume.clone().unwrap_or_default();
    let cells = [
        html! {
            (volume.name)
            @if listed.status() == cluster_volume::Status::Abandoned { " " (Tone::Warning.badge("Abandoned")) }
            @if listed.is_unreachable { " " (Tone::Bad.badge("Unreachable")) }
        },
        match listed.status() {
            cluster_volume::Status::Lost => ui::text(format!("{} (removed)", listed.hostname)),
            _ => ui::link(&Page::Node(listed.node_id.clone()), &listed.hostname),
        },
        html! { (volume.driver) @if let Some(it) = replicated { " " (replication(it)) } },
        html! { @if listed.status() != cluster_volume::Status::Abandoned { (ui::service_links(&listed.services)) } },
        ui::text(volume.containers),
        ui::text(backup.and_then(|it| it.size_bytes).map(format::bytes).unwrap_or_default()),
        backup.map_or_else(ui::nothing, |it| last_backup(cx, it)),
        html! { @if volume.created_at > 0 { (cx.time(volume.created_at)) } },
    ];
    Row(format!("{}-{}", listed.node_id, volume.name), cells)
}

fn replication(volume: &ReplicatedVolume) -> Html {
    let tone = match volume.state() {
        State::Unavailable => Tone::Bad,
        State::Degraded => Tone::Warning,
        _ if !volume.problem.is_empty() => Tone::Warning,
        State::InSync => Tone::Good,
        _ => Tone::Busy,
    };
    let standby = match (volume.standby_hostname.as_str(), volume.round_trip_us) {
        ("", _) => "No standby".to_owned(),
        (name, 0) => format!("Standby on {name}"),
        (name, us) => format!("Standby on {name}, {:.1} ms away", us as f64 / 1e3),
    };
    html! { (tone.badge(&format::sentence(&health::replication_state(volume)))) (ui::detail(&standby)) }
}

pub fn last_backup(cx: &Context, volume: &VolumeBackupStatus) -> Html {
    html! {
        @if let Some(snapshot) = volume.snapshots.first() { (cx.time(snapshot.created_at)) " " }
        @if !volume.error.is_empty() { (Tone::Bad.badge("Failed")) }
        @else if volume.is_late { (Tone::Warning.badge("Late")) }
        @else if volume.is_unprotected { (Tone::Neutral.badge("Unprotected")) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::text;
    use proto::wire::VolumeSummary;

    #[test]
    fn only_the_copy_on_the_failed_node_gets_the_restore_command() {
        let copies = ["w1", "w2"].map(|node| ClusterVolume {
            node_id: node.into(),
            volume: Some(VolumeSummary { name: "db".into(), ..Default::default() }),
            ..Default::default()
        });
        let failed = VolumeBackupStatus {
            name: "db".into(),
            node_id: "w2".into(),
            is_unreachable: true,
            hostname: "w2".into(),
            services: vec!["db".into()],
            snapshots: vec![Default::default()],
            ..Default::default()
        };
        let backups = ListVolumeBackupsResponse { volumes: vec![failed], ..Default::default() };
        let view = notices(&copies, &backups);
        assert_eq!(
            text(view),
            "db: its node w2 is down; last snapshot less than a second ago shoal volume restore --node NODE db"
        );
    }
}
