//! Routes, certificates and encryption against the fake daemon.

use crate::fake::{Fake, Ran, Script};
use proto::wire::{
    Cluster, DesiredState, EncryptionStage, EncryptionStatus, ListRoutesResponse, ListedRoute, Route, Routes,
    Service, ServiceSpec, ServiceView, SiteCertificate, Task, TaskState, TaskStatus,
    service_spec::{Mode, Replicated},
    site_certificate::{Source, State},
};

fn route() -> Route {
    Route {
        host: "shop.test".into(),
        path: "/".into(),
        port: 80,
        compress: Some(false),
        ..Default::default()
    }
}

fn web() -> Service {
    let spec = ServiceSpec {
        name: "web".into(),
        mode: Some(Mode::Replicated(Replicated { replicas: 1 })),
        routes: Some(Routes { list: vec![route()] }),
        ..Default::default()
    };
    Service {
        id: "s".repeat(25),
        version: 1,
        spec: Some(spec),
        running_tasks: 1,
        desired_tasks: 1,
        ..Default::default()
    }
}

fn certificate(host: &str, state: State) -> SiteCertificate {
    SiteCertificate {
        host: host.into(),
        source: Source::Acme.into(),
        state: state.into(),
        in_use: true,
        directory: "https://ca.test/dir".into(),
        ..Default::default()
    }
}

/// A cluster in which `web` converges, and its certificate passes through the given states.
fn script(states: &[State]) -> Script {
    let listed = |state: &State| ListRoutesResponse {
        routes: vec![ListedRoute {
            route: Some(route()),
            service_id: web().id,
            service: "web".into(),
            certificate: Some(certificate("shop.test", *state)),
            ..Default::default()
        }],
        skipped: Vec::new(),
        proxies_running: 1,
        proxies_desired: 1,
        ..Default::default()
    };
    let task = Task {
        id: "t".repeat(25),
        slot: "1".into(),
        service_id: web().id,
        desired: DesiredState::Running.into(),
        status: Some(TaskStatus { state: TaskState::Running.into(), ..Default::default() }),
        ..Default::default()
    };
    let mut script = Script {
        service: web(),
        views: [ServiceView { service: Some(web()), tasks: vec![task], ..Default::default() }].into(),
        cluster: Some(Cluster { feature_level: proto::feature_level::FEATURE_LEVEL, ..Default::default() }),
        ..Default::default()
    };
    script.ingress.routes = states.iter().map(listed).collect();
    script
}

async fn shoal(fake: &Fake, line: &str) -> Ran {
    fake.shoal(&line.split(' ').collect::<Vec<_>>()).await
}

#[tokio::test]
async fn a_new_service_waits_for_its_certificate_and_ends_with_its_url() {
    let fake = Fake::start(script(&[State::Pending, State::Valid]));
    let ran = shoal(&fake, "service create --name web --route Shop.test:80 nginx").await;
    assert_eq!((ran.status, ran.stdout), (0, format!("{}\n", web().id)), "{}", ran.stderr);
    assert!(ran.stderr.ends_with("\nweb is available at https://shop.test\n"), "{}", ran.stderr);
    assert_eq!(fake.script().service.spec.as_ref().unwrap().routes, Some(Routes { list: vec![route()] }));
}

#[tokio::test]
async fn a_deployment_ends_with_the_command_that_accepts_the_terms_even_if_detached() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("a.yml").display().to_string();
    std::fs::write(&file, "services: {web: {image: nginx, x-routes: ['shop.test:80']}}").unwrap();
    for detach in ["--detach=false", "--detach"] {
        let fake = Fake::start(script(&[State::NeedsTerms]));
        let Ran { stderr, status, .. } = fake.shoal(&["stack", "deploy", detach, "-c", &file, "shop"]).await;
        assert_eq!(status, i32::from(detach != "--detach"), "{stderr}");
        assert!(stderr.contains("https://shop.test has no certificate yet: the terms"), "{stderr}");
        assert!(stderr.contains("\n    shoal swarm update --acme-accept-terms\n"), "{stderr}");
    }
}

#[tokio::test]
async fn nothing_is_sent_to_a_daemon_before_the_previous_release() {
    let mut old = script(&[]);
    old.info.description = Some(proto::wire::NodeDescription { feature_level: 13, ..Default::default() });
    let fake = Fake::start(old);
    let Ran { stderr, status, .. } = shoal(&fake, "service create --route shop.test:80 nginx").await;
    assert!(status == 1 && stderr.contains("upgrade all nodes to 0.4"), "{status}: {stderr}");
    assert_eq!(fake.script().calls, [""; 0]);
}

#[tokio::test]
async fn the_list_of_routes_warns_if_no_proxy_runs() {
    let mut script = script(&[State::Valid]);
    script.ingress.routes[0].proxies_running = 0;
    let ran = shoal(&Fake::start(script), "route ls -q").await;
    assert_eq!((ran.stdout.as_str(), ran.status), ("https://shop.test\n", 0));
    assert!(ran.stderr.starts_with("shoal: warning: no proxy is running"), "{}", ran.stderr);
}

#[tokio::test]
async fn one_failed_renewal_does_not_stop_the_others() {
    let mut script = script(&[]);
    let limited = SiteCertificate { error: "rate limited".into(), ..certificate("a.test", State::Valid) };
    script.ingress.certificates = vec![limited, certificate("b.test", State::Valid)];
    let fake = Fake::start(script);
    let ran = shoal(&fake, "cert renew a.test gone.test b.test").await;
    let stderr = "shoal: error: no such certificate: gone.test\ncannot renew the certificate of a.test: rate limited\n";
    assert_eq!(ran, Ran { stdout: "b.test\n".into(), stderr: stderr.into(), status: 1 });
    assert_eq!(shoal(&fake, "cert rm a.test").await.stdout, "a.test\n");
    assert_eq!(shoal(&fake, "cert ls -q").await.stdout, "b.test\n");
    assert_eq!(shoal(&fake, "cert ca").await.stdout, "PEM\n");
}

#[tokio::test]
async fn a_switch_to_encryption_names_its_port_first_and_follows_the_stages() {
    let status = |stage: EncryptionStage, waiting: Vec<String>| EncryptionStatus {
        stage: stage.into(),
        port: 51820,
        mtu: 1390,
        obstacles: Some(waiting.len() as u32),
        waiting,
        ..Default::default()
    };
    let encryption = [
        status(EncryptionStage::Connecting, vec!["no handshake".into()]),
        status(EncryptionStage::On, vec![]),
    ];
    let fake = Fake::start(Script { encryption: encryption.into(), ..script(&[]) });
    let ran = shoal(&fake, "swarm update --encrypt").await;
    assert_eq!((ran.stdout.as_str(), ran.status), ("Swarm updated.\n", 0), "{}", ran.stderr);
    let lines: Vec<&str> = ran.stderr.lines().collect();
    assert!(lines[0].starts_with("Encryption needs UDP port 51820 open between all nodes."), "{lines:?}");
    assert_eq!(
        lines[1..],
        [
            "stage 1 of 3, connecting the nodes: no handshake",
            "stage 2 of 3, lowering MTUs",
            "Traffic between nodes is encrypted (WireGuard on UDP port 51820, MTU 1390).",
        ]
    );
    assert_eq!(
        shoal(&fake, "swarm update --rotate-wireguard-keys").await.stderr,
        "All nodes have new WireGuard keys.\n"
    );
    let spec = fake.script().cluster.clone().unwrap().spec.unwrap();
    assert_eq!(spec.data_path.map(|it| (it.encrypted, it.key_epoch)), Some((true, 1)));
    assert!(shoal(&fake, "swarm update --encrypt=false").await.stderr.contains("no longer encrypted"));
}
