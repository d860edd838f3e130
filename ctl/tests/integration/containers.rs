//! The commands for standalone containers and local networks, against the fake daemon.

use crate::{
    fake::{Fake, Ran, Script},
    fake_engine::EngineScript,
};
use proto::wire::{
    ContainerDetails, ContainerState, InfoResponse, LocalContainer, LocalNetwork, NetworkSpec, ServiceSpec,
    Task, container_restart_policy::Condition,
};
use std::fs;
use tonic::Status;

fn id(name: &str) -> String {
    format!("id{name:0<23}")
}

fn container(name: &str, slot: &str, state: ContainerState, created_at: i64) -> LocalContainer {
    let spec = Some(ServiceSpec { name: name.into(), ..Default::default() });
    let task = Some(Task { id: id(name), slot: slot.into(), spec, created_at, ..Default::default() });
    LocalContainer {
        task,
        details: Some(ContainerDetails { state: state.into(), ..Default::default() }),
        ..Default::default()
    }
}

/// A manager with the standalone containers `box` and `old`, and the task `web.1`.
fn script() -> Script {
    let containers = vec![
        container("box", "", ContainerState::Running, 1),
        container("web", "1", ContainerState::Exited, 2),
        container("old", "", ContainerState::Exited, 3),
    ];
    let spec = Some(NetworkSpec { name: "bridge".into(), driver: "bridge".into(), ..Default::default() });
    let networks = vec![LocalNetwork { id: "bridge".into(), spec, predefined: true, ..Default::default() }];
    Script { engine: EngineScript { containers, networks, ..Default::default() }, ..Default::default() }
}

fn outside_a_cluster() -> Script {
    let info = InfoResponse { state: "inactive".into(), ..Default::default() };
    Script { info, refusal: Some(Status::failed_precondition("not a manager")), ..script() }
}

async fn shoal(fake: &Fake, line: &str) -> Ran {
    fake.shoal(&line.split(' ').collect::<Vec<_>>()).await
}

fn printed(stdout: &str, stderr: &str, status: i32) -> Ran {
    Ran { stdout: stdout.into(), stderr: stderr.into(), status }
}

#[tokio::test]
async fn create_sends_the_options_and_writes_the_id_file_once() {
    let fake = Fake::start(script());
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("id");
    let line = format!("create --restart always --cidfile {} app:1", path.display());
    let created = proto::container_id::long(&"c".repeat(25));
    assert_eq!(shoal(&fake, &line).await, printed(&format!("{created}\n"), "shoal: warning: no swap\n", 0));
    assert_eq!(fs::read_to_string(&path).unwrap(), created);
    let again = shoal(&fake, &line).await;
    assert!(again.status == 1 && again.stderr.contains("cannot write the container ID"), "{again:?}");
    let requests = fake.script().engine.created.clone();
    let policies: Vec<_> =
        requests.into_iter().filter_map(|request| Some(request.options?.restart?.condition())).collect();
    assert_eq!(policies, [Condition::Always]);
}

#[tokio::test]
async fn lifecycle_commands_find_tasks_and_continue_after_a_missing_container() {
    let fake = Fake::start(script());
    let missing = "no such container: gone\n";
    assert_eq!(
        shoal(&fake, "restart gone web.1 box").await,
        printed("web.1\nbox\n", &format!("shoal: error: {missing}"), 1)
    );
    assert_eq!(shoal(&fake, "container stop -s QUIT -t 3 box").await, printed("box\n", "", 0));
    assert_eq!(shoal(&fake, "start old").await, printed("old\n", "", 0));
    assert_eq!(
        shoal(&fake, "rm -f gone old").await,
        printed("old\n", &format!("shoal: warning: {missing}"), 0)
    );
    let expected =
        format!("restart {}, restart box, stop QUIT Some(3000) box, start old, remove old", id("web"));
    assert_eq!(fake.script().engine.actions.join(", "), expected);
}

#[tokio::test]
async fn ps_measures_on_demand_and_prune_removes_only_stopped_standalone_containers() {
    let fake = Fake::start(script());
    assert_eq!(
        shoal(&fake, "ps -l --format {{.Names}}:{{.Size}}").await,
        printed("old:2kB (virtual 5kB)\n", "", 0)
    );
    let expected = format!("Deleted Containers:\n{}\n\nTotal reclaimed space: 2kB\n", id("old"));
    assert_eq!(shoal(&fake, "container prune -f").await, printed(&expected, "", 0));
    assert_eq!(shoal(&fake, "container prune -f --filter until=never").await.status, 2);
}

#[tokio::test]
async fn an_exported_archive_is_imported_with_its_options_first() {
    let fake = Fake::start(script());
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("box.tar").display().to_string();
    assert_eq!(fake.shoal(&["export", "-o", &path, "box"]).await, printed("", "", 0));
    assert_eq!(
        fake.shoal(&["import", "-c", "ENV A=b", &path, "flat:1"]).await,
        printed("sha256:abc\n", "", 0)
    );
    let messages = fake.script().engine.imported.clone();
    let options = messages[0].options.as_ref().unwrap();
    assert_eq!((options.reference.as_str(), options.changes.concat().as_str()), ("flat:1", "ENV A=b"));
    assert_eq!(messages[1].data, b"first second");
}

#[tokio::test]
async fn a_node_outside_a_cluster_uses_only_local_networks() {
    let fake = Fake::start(outside_a_cluster());
    assert_eq!(shoal(&fake, "network create lab").await.status, 0);
    let list = "network ls --format {{.Name}}:{{.Driver}}:{{.Scope}}";
    assert_eq!(shoal(&fake, list).await, printed("bridge:bridge:local\nlab:bridge:local\n", "", 0));
    assert_eq!(shoal(&fake, "network inspect -f {{.Scope}} lab").await, printed("local\n", "", 0));
    assert_eq!(shoal(&fake, "network prune -f").await, printed("Deleted Networks:\nlab\n", "", 0));
    assert!(fake.script().calls.is_empty());
    let missing = shoal(&fake, "network connect bridge gone").await;
    assert_eq!(missing, printed("", "shoal: error: no such container on this node: gone\n", 1));
}

#[tokio::test]
async fn a_manager_creates_cluster_networks_unless_the_scope_is_local() {
    let fake = Fake::start(script());
    for line in ["network create front", "network create --scope local lab"] {
        assert_eq!(shoal(&fake, line).await.status, 0, "{line}");
    }
    let list = "network ls --format {{.Name}}:{{.Scope}}";
    assert_eq!(shoal(&fake, list).await, printed("front:swarm\nlab:local\n", "", 0));
    assert_eq!(shoal(&fake, &format!("{list} -f type=builtin")).await, printed("bridge:local\n", "", 0));
    assert_eq!(shoal(&fake, "network rm front lab").await, printed("front\nlab\n", "", 0));
    assert_eq!(shoal(&fake, list).await, printed("", "", 0));
}
