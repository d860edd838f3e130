//! `shoal stack` as a process: files from disk and standard input, what is printed, and how it ends.

use crate::fake::{Fake, Ran, Script};
use proto::wire::{
    ContainerSpec, DesiredState, ResolveImageResponse, Service, ServiceSpec, ServiceView, Task, TaskSpec,
    TaskState, TaskStatus,
    service_spec::{Mode, Replicated},
};
use std::process::Stdio;

const FILE: &str = "\
name: shop
services:
  web:
    image: nginx:${TAG:-1}
    ports: ['8080:80']
    env_file: web.env
    attach: true
    depends_on: [db]
  db: {image: 'postgres:16', profiles: [all]}
";

pub fn folder() -> tempfile::TempDir {
    let folder = tempfile::tempdir().expect("a folder of the test's own");
    std::fs::write(folder.path().join("compose.yaml"), FILE.replace("    depends_on: [db]\n", ""))
        .expect("a folder of the test's own");
    std::fs::write(folder.path().join("web.env"), "A=1\nB='two words'\n")
        .expect("a folder of the test's own");
    std::fs::write(folder.path().join(".env"), "TAG=1.27\n").expect("a folder of the test's own");
    folder
}

pub fn script() -> Script {
    let spec = ServiceSpec {
        name: "shop_web".into(),
        mode: Some(Mode::Replicated(Replicated { replicas: 1 })),
        ..Default::default()
    };
    Script {
        service: Service { id: "s".repeat(25), spec: Some(spec), version: 1, ..Default::default() },
        ..Default::default()
    }
}

pub fn view(service: &Service, state: TaskState, error: &str) -> ServiceView {
    let status = TaskStatus { state: state.into(), error: error.into(), ..Default::default() };
    let task = Task {
        id: format!("{:0>25}", "t"),
        slot: "1".into(),
        desired: DesiredState::Running.into(),
        status: Some(status),
        service_id: service.id.clone(),
        ..Default::default()
    };
    ServiceView { service: Some(service.clone()), tasks: vec![task], ..Default::default() }
}

#[tokio::test]
async fn a_project_is_found_in_the_folder_and_printed_as_one_file() {
    let (fake, folder) = (Fake::start(script()), folder());
    let output = fake.command(&["stack", "config"]).current_dir(folder.path()).output().await.unwrap();
    let stdout = String::from_utf8(output.stdout).unwrap();
    let expected = "\
name: shop
services:
  web:
    image: nginx:1.27
    ports:
      - mode: ingress
        target: 80
        published: \"8080\"
        protocol: tcp
    attach: true
    environment:
      A: \"1\"
      B: two words
";
    assert_eq!(stdout, expected);
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert!(!stderr.contains("attach"), "{stderr}");
    assert!(fake.script().calls.is_empty(), "nobody was asked");
    let mut as_written = fake.command(&["stack", "config", "--skip-interpolation"]);
    let output = as_written.current_dir(folder.path()).output().await.unwrap();
    assert!(String::from_utf8(output.stdout).unwrap().contains("image: \"nginx:${TAG:-1}\"\n"));

    let nowhere = tempfile::tempdir().unwrap();
    let output = fake.command(&["stack", "deploy", "x"]).current_dir(nowhere.path()).output().await.unwrap();
    assert_eq!(output.status.code(), Some(2));
    assert!(String::from_utf8(output.stderr).unwrap().contains("specify the file with -c FILE"));
}

#[tokio::test]
async fn a_file_from_standard_input_is_deployed_under_the_name_given() {
    let fake = Fake::start(script());
    let mut deploy = fake
        .command(&["stack", "deploy", "--detach", "--prune", "-c", "-", "other"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut input = std::io::Cursor::new(b"services: {web: {image: nginx}}");
    tokio::io::copy(&mut input, &mut deploy.stdin.take().unwrap()).await.unwrap();
    let output = deploy.wait_with_output().await.unwrap();
    assert!(output.status.success());
    assert_eq!(String::from_utf8(output.stdout).unwrap(), "Creating service other_web\n");
    let script = fake.script();
    let request = &script.applied[0];
    let spec = request.spec.as_ref().unwrap();
    assert_eq!((spec.name.as_str(), request.prune, request.dry_run), ("other", true, false));
    assert_eq!(spec.networks[0].name, "other_default");
    assert_eq!(script.calls, ["list_services", "apply_stack"], "nothing was waited for");
}

#[tokio::test]
async fn a_new_published_image_replaces_the_tasks_of_a_service_without_a_digest() {
    let fake = Fake::start(script());
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("a.yml").display().to_string();
    std::fs::write(&file, "services: {web: {image: 'app:1'}}").unwrap();
    let deploy = ["stack", "deploy", "--detach", "-c", &file, "shop"];
    fake.shoal(&deploy).await;
    for replaces_published in [false, true] {
        {
            let mut script = fake.script();
            script.service.spec = script.applied[0].spec.as_ref().unwrap().services[0].spec.clone();
            let (reference, is_published) = ("app:1".into(), true);
            script.resolved = Some(ResolveImageResponse {
                reference,
                is_published,
                replaces_published,
                ..Default::default()
            });
        }
        fake.shoal(&deploy).await;
        assert_eq!(
            fake.script().applied.last().unwrap().replaced_services == ["shop_web"],
            replaces_published
        );
    }
}

#[tokio::test]
async fn a_router_keeps_the_port_of_its_image_while_the_registry_is_down() {
    let fake = Fake::start(script());
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("a.yml").display().to_string();
    std::fs::write(&file, "services: {web: {image: 'app:1', labels: ['traefik.http.routers.a.tls=true']}}")
        .unwrap();
    for (exposed, warning, expected) in
        [("53/udp 80/tcp", "", Some("80/tcp")), ("", "the registry is down", Some("80/tcp")), ("", "", None)]
    {
        fake.script().resolved = Some(ResolveImageResponse {
            reference: "app:1".into(),
            exposed_ports: exposed.split_whitespace().map(str::to_owned).collect(),
            warning: warning.into(),
            ..Default::default()
        });
        let Ran { stderr, .. } = fake.shoal(&["stack", "deploy", "--detach", "-c", &file, "shop"]).await;
        assert_eq!(stderr.contains("is down), so its routers keep 80/tcp"), !warning.is_empty(), "{stderr}");
        let mut script = fake.script();
        let spec = script.applied.pop().unwrap().spec.unwrap().services.remove(0).spec.unwrap();
        assert_eq!(spec.labels.get("shoal.image-ports").map(String::as_str), expected, "{warning}");
        script.service.spec = Some(spec);
    }
}

#[tokio::test]
async fn an_image_that_can_not_be_pinned_is_warned_of_once_whatever_number_of_services_has_it() {
    let warning = "image app:1 was loaded from an archive".to_owned();
    let resolved = ResolveImageResponse { reference: "app:1".into(), warning, ..Default::default() };
    let fake = Fake::start(Script { resolved: Some(resolved), ..script() });
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("a.yml").display().to_string();
    std::fs::write(&file, "services: {web: {image: 'app:1'}, worker: {image: 'app:1'}}").unwrap();
    let Ran { stderr, status, .. } = fake.shoal(&["stack", "deploy", "--detach", "-c", &file, "shop"]).await;
    assert_eq!(
        stderr.matches("shoal: warning: image app:1 was loaded from an archive\n").count(),
        1,
        "{stderr}"
    );
    assert_eq!(status, 0);
}

#[tokio::test]
async fn a_service_that_keeps_its_digest_because_its_tag_does_not_resolve_gets_a_warning() {
    let mut script = script();
    let container = ContainerSpec { image: format!("app:1@sha256:{}", "0".repeat(64)), ..Default::default() };
    script.service.spec.as_mut().unwrap().task =
        Some(TaskSpec { container: Some(container), ..Default::default() });
    let fake = Fake::start(script);
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("a.yml").display().to_string();
    std::fs::write(&file, "services: {web: {image: 'app:1'}}").unwrap();
    let Ran { stderr, status, .. } = fake.shoal(&["stack", "deploy", "--detach", "-c", &file, "shop"]).await;
    assert!(stderr.starts_with("shoal: warning: service shop_web keeps its current digest"), "{stderr}");
    assert_eq!(status, 0);
}

#[tokio::test]
async fn everything_that_is_wrong_is_told_and_nothing_is_sent() {
    let fake = Fake::start(script());
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(
        folder.path().join("a.yml"),
        "services:\n  web: {imge: x}\n  db: {image: DB, restart: maybe}\n",
    )
    .unwrap();
    let file = folder.path().join("a.yml").display().to_string();
    let Ran { stdout, stderr, status } = fake.shoal(&["stack", "deploy", "-c", &file]).await;
    let said = stderr.replace(&folder.path().display().to_string(), "");
    let expected = "\
shoal: error: the Compose files have 5 errors:
  /a.yml:2:3: services.web: an image is required: add image: NAME or build: DIRECTORY
  /a.yml:2:9: services.web.imge: unknown key: did you mean image?
  /a.yml:3:15: services.db.image: image name `DB` is not valid: use lower-case letters, digits and single `.`, `_`, `-` between them, with `/` between parts
  /a.yml:3:28: services.db.restart: invalid value `maybe`: expected no, always, on-failure, on-failure:ATTEMPTS or unless-stopped
  STACK: a stack name is required: pass one, or set name: in the Compose file
";
    assert_eq!(said, expected);
    assert_eq!((stdout.as_str(), status, fake.script().calls.len()), ("", 2, 0));
}

#[tokio::test]
async fn of_a_text_whose_variable_is_missing_nothing_else_is_said() {
    let fake = Fake::start(script());
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("a.yml").display().to_string();
    std::fs::write(&file, "services:\n  web:\n    image: 'nginx:${NO_SUCH_TAG:?say which}'\n").unwrap();
    let ran = fake.shoal(&["stack", "deploy", "-c", &file, "shop"]).await;
    let expected = format!(
        "shoal: error: {file}:3:12: services.web.image: variable NO_SUCH_TAG is required: say which\n"
    );
    assert_eq!(ran, Ran { stdout: String::new(), stderr: expected, status: 2 });
}

#[tokio::test]
async fn a_deployment_waits_and_tells_which_service_failed() {
    let folder = folder();
    let deploy = |views: Vec<ServiceView>| {
        let fake = Fake::start(Script { views: views.into(), log: vec!["no licence".into()], ..script() });
        let directory = folder.path().to_owned();
        async move {
            let output = fake.command(&["stack", "deploy"]).current_dir(directory).output().await.unwrap();
            (output.status.code(), String::from_utf8(output.stderr).unwrap())
        }
    };
    let service = script().service;
    let (status, said) =
        deploy(vec![view(&service, TaskState::Starting, ""), view(&service, TaskState::Running, "")]).await;
    assert_eq!(status, Some(0), "{said}");
    assert!(
        said.contains("shop_web 0/1: starting") && said.contains("verify: Stack shop converged"),
        "{said}"
    );

    let mut failed = view(&service, TaskState::Failed, "task: non-zero exit (3)");
    failed.tasks[0].desired = DesiredState::Shutdown.into();
    let never = proto::wire::RestartPolicy {
        condition: proto::wire::restart_policy::Condition::None.into(),
        ..Default::default()
    };
    let task = proto::wire::TaskSpec { restart: Some(never), ..Default::default() };
    failed.service.as_mut().unwrap().spec.as_mut().unwrap().task = Some(task);
    let (status, said) = deploy(vec![failed]).await;
    assert_eq!(status, Some(1), "{said}");
    for part in [
        "stack shop did not converge:\nservice shop_web did not converge:",
        "non-zero exit (3)",
        "no licence",
    ] {
        assert!(said.contains(part), "no {part} in {said}");
    }
}

#[tokio::test]
async fn a_script_can_tell_a_difference_from_a_failure_to_look_for_one() {
    let (fake, folder) = (Fake::start(script()), folder());
    for (words, status) in [(&["stack", "diff"][..], 1), (&["stack", "diff", "--exit-code"][..], 2)] {
        let mut diff = fake.command(words);
        let output = diff.current_dir(folder.path()).env("SHOAL_HOST", "unix:///nowhere").output();
        assert_eq!(output.await.unwrap().status.code(), Some(status));
    }
}

#[tokio::test]
async fn a_new_bridge_network_is_deployed_as_an_overlay() {
    let (fake, directory) = (Fake::start(script()), folder());
    let file = "services: {web: {image: x}}\nnetworks: {default: {driver: bridge}}";
    std::fs::write(directory.path().join("compose.yaml"), file).unwrap();
    let mut command = fake.command(&["stack", "deploy", "--detach", "shop"]);
    assert!(command.current_dir(directory.path()).output().await.unwrap().status.success());
    assert_eq!(fake.script().applied[0].spec.as_ref().unwrap().networks[0].driver, "");
}
