//! The forecast of a node's loss, and the check of replicated volumes.

use super::*;
use proto::wire::replicated_volume::State as Replication;

/// Returns the risks of a cluster with a database on the worker.
fn risks(edit: impl FnOnce(&mut Observed, &mut NodeLossForecast)) -> Vec<String> {
    let (node_id, snapshot_at) = (node(4).id, Some(NOW_MS - 300_000));
    let volume = VolumeAtRisk { node_id: node(4).id, name: "db".into(), snapshot_at, ..Default::default() };
    let tasks = StrandedTasks { node_id, service: "pg".into(), volume: "db".into(), ..Default::default() };
    let mut forecast = NodeLossForecast { volumes: vec![volume], tasks: vec![tasks], ..Default::default() };
    let status = status(|it| {
        edit(it, &mut forecast);
        it.forecast = Some(forecast);
    });
    assert!(status.healthy && status.alerts().is_empty(), "{status}");
    let text = status.to_string();
    text.lines()
        .skip_while(|it| !it.starts_with("Node loss"))
        .skip(1)
        .map(|it| it.trim().to_owned())
        .collect()
}

fn replicated(state: Replication) -> ReplicatedVolume {
    ReplicatedVolume { name: "db".into(), node_id: node(4).id, state: state.into(), ..Default::default() }
}

#[test]
fn a_volume_is_a_risk_until_it_is_in_sync() {
    assert_eq!(
        risks(|_, _| {}),
        [
            "if host-4 dies: db loses the writes since its snapshot 5 minutes ago, which stops pg",
            "shoal volume update --replication on db"
        ]
    );
    assert!(risks(|it, _| it.replicated = vec![replicated(Replication::InSync)]).is_empty());
}

#[test]
fn a_single_node_is_advised_to_add_managers_and_a_bucket() {
    let found = risks(|it, forecast| {
        it.nodes.truncate(1);
        forecast.volumes[0] = VolumeAtRisk { node_id: node(1).id, name: "db".into(), ..Default::default() };
    });
    assert_eq!(
        found,
        [
            "if host-1 dies: everything stops, and the cluster state is lost; failover needs three managers",
            "shoal node add --role manager USER@HOST",
            "if host-1 dies: db loses all data, with no snapshot elsewhere",
            "shoal swarm backup target set --access-key ID --secret-key-stdin URL"
        ]
    );
}

#[test]
fn nodes_share_a_risk_and_each_risk_has_a_command() {
    let found = risks(|it, forecast| {
        (it.nodes[2].manager, it.autolock) = (None, true);
        it.routes = route_list(vec![listed_route("a.test", State::Valid)]);
        (it.routes.proxies_running, it.routes.proxies_desired) = (1, 1);
        it.edge.constraints = vec!["node.labels.edge==1".into()];
        forecast.only_proxy_node_id = Some(node(1).id);
        forecast.hosts = vec![PinnedHost { node_id: node(1).id, host: "a.test".into() }];
        forecast.volumes.clear();
        forecast.tasks[0] = StrandedTasks { node_id: node(4).id, lacks_capacity: true, ..Default::default() };
    });
    assert!(found[0].starts_with("if one of host-1, host-2 dies: quorum is lost"), "{found:?}");
    assert_eq!(
        found.into_iter().skip(1).step_by(2).collect::<Vec<_>>(),
        [
            "shoal node promote host-3",
            "shoal swarm update --edge-constraint none",
            "shoal swarm update --edge-dns NAME",
            "shoal node add USER@HOST",
            "shoal swarm update --autolock=false"
        ]
    );
}

#[test]
fn hundreds_of_risks_are_cut_short() {
    let volume =
        |number| VolumeAtRisk { node_id: node(4).id, name: format!("v{number}"), ..Default::default() };
    let found = risks(|_, forecast| forecast.volumes.extend((1..300).map(volume)));
    assert_eq!(found[10..], ["and 295 more; --node-loss lists all"]);
}

#[test]
fn a_volume_that_is_not_in_sync_alerts_unless_it_progresses_normally() {
    let alerts_for = |volume: ReplicatedVolume| {
        let status = status(|it| it.replicated = vec![volume]);
        assert!(!status.healthy, "{status}");
        !status.alerts().is_empty()
    };
    let syncing =
        |ms: i64| ReplicatedVolume { degraded_since: NOW_MS - ms, ..replicated(Replication::CatchingUp) };
    assert!(
        !alerts_for(replicated(Replication::Converting)) && !alerts_for(replicated(Replication::Reverting))
    );
    assert!(!alerts_for(syncing(300_000)) && alerts_for(syncing(DAY_MS)));
    assert!(
        alerts_for(replicated(Replication::Degraded)) && alerts_for(replicated(Replication::Unavailable))
    );
    assert!(alerts_for(ReplicatedVolume { problem: "disk full".into(), ..replicated(Replication::InSync) }));
    let continued = alerts(|it| {
        it.replicated = vec![syncing(300_000)];
        it.firing.insert("replication/db".into());
    });
    assert_eq!(continued, ["replication/db"]);
}

#[test]
fn a_distant_standby_is_noted_but_is_no_problem() {
    let volume = ReplicatedVolume { round_trip_us: 5001, ..replicated(Replication::InSync) };
    let status = status(|it| it.replicated = vec![volume]);
    assert!(status.healthy && status.to_string().contains("over 5 ms slows the writes of db"), "{status}");
}

#[test]
fn no_restore_is_advised_for_a_volume_with_a_standby() {
    let listed =
        backups_of(vec![VolumeBackupStatus { is_unreachable: true, has_standby: true, ..database() }]);
    assert!(!crate::awaits_restore(&listed, &listed.volumes[0]));
    assert!(problems(|it| it.backups = listed).is_empty());
}

#[test]
fn tasks_that_would_overcommit_a_node_are_a_risk() {
    let found = risks(|_, forecast| {
        forecast.volumes.clear();
        let tasks = &mut forecast.tasks[0];
        (tasks.volume, tasks.tasks, tasks.measured_bytes) = (String::new(), 2, 3 << 29);
    });
    let reason = "if host-4 dies: no other node has the memory for 2 tasks of pg, at about 1.5GiB each";
    assert_eq!(found, [reason, "shoal node add USER@HOST"]);
}
