//! Whole specs, compared with files. `UPDATE=1 cargo test -p worker-core` renews the files.

use super::*;
use proto::model::{Confinement, RateKind, SwapLimit, confinement::Security};
use serde_json::Value;
use std::{collections::BTreeMap, path::PathBuf};

/// A situation; each test changes what it is about.
struct Situation {
    container: ContainerSpec,
    limits: Limits,
    image: ImageConfig,
    identity: Identity,
    mounts: Vec<ResolvedMount>,
    network: NetworkNamespace,
    cgroup_version: CgroupVersion,
    files: GeneratedFiles,
    architecture: Architecture,
    of_node: OfNode,
}

impl Situation {
    fn plain() -> Self {
        Self {
            container: ContainerSpec { image: "busybox".into(), ..Default::default() },
            limits: Limits::default(),
            image: ImageConfig { cmd: vec!["sh".into()], ..Default::default() },
            identity: Identity { uid: 0, gid: 0, groups: vec![10], home: "/root".into() },
            mounts: vec![],
            network: NetworkNamespace::Isolated,
            cgroup_version: CgroupVersion::V2,
            files: GeneratedFiles::default(),
            architecture: Architecture::X86_64,
            of_node: OfNode { hostname: "node-1".into(), kernel: (6, 1), ..Default::default() },
        }
    }

    fn build(&self) -> Result<Spec, SpecError> {
        build(&SpecInput {
            task: TaskId::from_bits(0x0123_4567_89ab_cdef_0123_4567_89ab_cdef),
            container: &self.container,
            limits: &self.limits,
            image: &self.image,
            identity: &self.identity,
            mounts: &self.mounts,
            network: &self.network,
            cgroup_path: "/shoal-abc123/task",
            node_cgroups: NodeCgroups { version: self.cgroup_version, limits_swap: true },
            files: &self.files,
            available_capabilities: &capabilities_from_mask(u64::MAX),
            architecture: self.architecture,
            of_node: &self.of_node,
        })
    }
}

/// The spec as text that is always the same: sets come in any order from the spec's types.
fn text(spec: &Spec) -> String {
    fn sorted(value: Value) -> Value {
        match value {
            Value::Object(fields) => {
                let fields: BTreeMap<String, Value> =
                    fields.into_iter().map(|(k, v)| (k, sorted(v))).collect();
                Value::Object(fields.into_iter().collect())
            }
            Value::Array(items)
                if items.iter().all(|i| i.as_str().is_some_and(|s| s.starts_with("CAP_"))) =>
            {
                let mut items = items;
                items.sort_by(|a, b| a.as_str().cmp(&b.as_str()));
                Value::Array(items)
            }
            Value::Array(items) => Value::Array(items.into_iter().map(sorted).collect()),
            other => other,
        }
    }
    let value = sorted(serde_json::to_value(spec).unwrap());
    format!("{}\n", serde_json::to_string_pretty(&value).unwrap())
}

#[expect(clippy::disallowed_methods, reason = "golden files are read and written by tests only")]
fn check(name: &str, situation: &Situation) {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(format!("src/oci_spec/golden/{name}.json"));
    let is = text(&situation.build().unwrap());
    if std::env::var("UPDATE").is_ok() {
        std::fs::write(&path, &is).unwrap();
    }
    let should = std::fs::read_to_string(&path).unwrap();
    assert!(
        is == should,
        "{} differs; if that is meant, run with UPDATE=1 and read the difference",
        path.display()
    );
}

#[test]
fn a_plain_container_has_dockers_defaults() {
    check("plain", &Situation::plain());
}

#[test]
fn everything_a_user_can_ask_for_is_in_the_spec() {
    let mut all = Situation::plain();
    all.container = ContainerSpec {
        image: "shop".into(),
        entrypoint: vec!["/bin/serve".into()],
        args: vec!["--port".into(), "80".into()],
        env: vec!["MODE=live".into()],
        labels: BTreeMap::from([("tier".into(), "front".into())]),
        workdir: Some("/srv/shop".into()),
        hostname: Some("shop-1".into()),
        read_only: true,
        cap_add: vec!["NET_ADMIN".into()],
        cap_drop: vec!["MKNOD".into(), "NET_RAW".into()],
        ulimits: ["nofile=1024:4096", "memlock=-1"].map(|text| text.parse().unwrap()).into(),
        sysctls: vec!["net.core.somaxconn=1024".parse().unwrap()],
        oom_score_adj: 500,
        ..Default::default()
    };
    all.image.labels = BTreeMap::from([("tier".into(), "none".into()), ("vendor".into(), "acme".into())]);
    all.limits = Limits {
        nano_cpus: Some(500_000_000),
        memory_bytes: Some(64 << 20),
        pids: Some(50),
        swap: SwapLimit::Total(128 << 20),
        swappiness: None,
    };
    let rate = |kind, per_second| DiskRate { kind, major: 8, minor: 0, per_second };
    all.of_node.disk_rates = vec![rate(RateKind::ReadBytes, 1 << 20), rate(RateKind::WriteOperations, 100)];
    all.of_node.io_weight = Some(300);
    all.identity = Identity { uid: 101, gid: 102, groups: vec![50], home: "/srv".into() };
    all.mounts = vec![
        ResolvedMount {
            target: "/data".into(),
            read_only: true,
            source: ResolvedSource::Path("/var/lib/shoal/volumes/data".into()),
        },
        ResolvedMount {
            target: "/run/cache".into(),
            read_only: false,
            source: ResolvedSource::Tmpfs {
                size_bytes: Some(1 << 20),
                mode: Some(0o700),
                options: Default::default(),
            },
        },
    ];
    all.network = NetworkNamespace::Path("/run/netns/t1".into());
    all.files = GeneratedFiles {
        hosts: Some("/run/t1/hosts".into()),
        hostname: Some("/run/t1/hostname".into()),
        resolv_conf: Some("/run/t1/resolv.conf".into()),
    };
    check("everything", &all);
}

#[test]
fn labels_are_no_orders_to_the_runtime() {
    let mut labelled = Situation::plain();
    let labels = BTreeMap::from([("run.oci.seccomp_bpf_data".to_owned(), "BgAAAAAA/38=".to_owned())]);
    labelled.container.labels.clone_from(&labels);
    labelled.image.labels = labels;
    assert_eq!(labelled.build().unwrap(), Situation::plain().build().unwrap());
}

#[test]
fn version_1_cgroups_are_made_read_only_one_by_one() {
    let mut v1 = Situation::plain();
    v1.cgroup_version = CgroupVersion::V1;
    v1.network = NetworkNamespace::Host;
    v1.architecture = Architecture::Aarch64;
    check("version_1_host_network_arm", &v1);
}

#[test]
fn all_capabilities_open_what_is_filtered_by_capability() {
    let mut all = Situation::plain();
    all.container.cap_add = vec!["ALL".into()];
    check("all_capabilities", &all);
}

#[test]
fn a_privileged_container_is_let_out_of_everything() {
    let mut privileged = Situation::plain();
    privileged.cgroup_version = CgroupVersion::V1;
    privileged.container.confinement.privileged = true;
    privileged.of_node.devices = vec![fuse("rwm")];
    check("privileged", &privileged);
}

#[test]
fn every_way_to_be_confined_otherwise_is_in_the_spec() {
    let mut open = Situation::plain();
    let mut security = Security::default();
    for option in ["no-new-privileges", "seccomp=unconfined", "apparmor=web", "systempaths=unconfined"] {
        security.set(option).unwrap();
    }
    open.container.confinement = Confinement {
        device_rules: vec!["c 81:* rw".parse().unwrap()],
        host_pid: true,
        ipc: IpcNamespace::Host,
        host_uts: true,
        cgroup_namespace: Some(CgroupNamespace::Host),
        security,
        ..Default::default()
    };
    open.of_node.devices = vec![fuse("rw")];
    check("unconfined", &open);
}

#[test]
fn shared_memory_has_the_size_that_was_asked_for_or_is_not_there() {
    let shm = |confinement| {
        let mut one = Situation::plain();
        one.container.confinement = confinement;
        let mounts = one.build().unwrap().mounts().clone().unwrap();
        let shm = mounts.into_iter().find(|mount| mount.destination().ends_with("shm"));
        shm.and_then(|shm| shm.options().clone()).map(|options| options.join(","))
    };
    let sized = shm(Confinement { shm_bytes: Some(1 << 20), ..Default::default() }).unwrap();
    assert!(sized.ends_with("size=1048576"), "{sized}");
    assert_eq!(shm(Confinement { ipc: IpcNamespace::None, ..Default::default() }), None);
}

#[test]
fn a_volume_in_place_of_dev_is_refused() {
    let mut one = Situation::plain();
    let source = ResolvedSource::Path("/dev".into());
    one.mounts = vec![ResolvedMount { target: "/dev/".into(), read_only: false, source }];
    assert_eq!(one.build(), Err(SpecError::DevMounted));
}

#[test]
fn the_nodes_dev_covers_the_containers_and_nothing_is_made_in_it() {
    let bind = |target: &str| {
        let (propagation, recursion) = (Propagation::default(), Recursion::default());
        let source = ResolvedSource::Bind { path: "/dev".into(), propagation, recursion };
        ResolvedMount { target: target.into(), read_only: false, source }
    };
    let mut one = Situation::plain();
    one.mounts = vec![bind("/dev")];
    one.of_node.devices = vec![fuse("rwm")];
    let spec = one.build().unwrap();
    let mounts = spec.mounts().as_ref().unwrap();
    let at_dev = mounts.iter().filter(|mount| mount.destination() == Path::new("/dev"));
    let kinds: Vec<_> = at_dev.filter_map(|mount| mount.typ().as_deref()).collect();
    assert_eq!(
        (kinds, mounts.last().unwrap().destination().as_path()),
        (vec!["tmpfs", "bind"], Path::new("/dev"))
    );
    assert_eq!(spec.linux().as_ref().unwrap().devices(), &None);

    one.mounts.push(bind("/dev/x"));
    assert_eq!(one.build(), Err(SpecError::WithinDev { target: "/dev/x".into() }));
}

fn fuse(access: &str) -> HostDevice {
    HostDevice {
        path: "/dev/fuse".into(),
        kind: oci_spec::runtime::LinuxDeviceType::C,
        major: 10,
        minor: 229,
        mode: 0o666,
        uid: 0,
        gid: 0,
        access: access.parse().unwrap(),
    }
}

#[test]
fn a_spec_can_be_read_back() {
    let spec = Situation::plain().build().unwrap();
    let read: Spec = serde_json::from_str(&text(&spec)).unwrap();
    assert_eq!(read, spec);
}

#[test]
fn a_host_name_the_kernel_would_not_take_is_refused() {
    for name in ["x".repeat(65), "a b".into(), "-a".into()] {
        let mut long = Situation::plain();
        long.container.hostname = Some(name);
        assert!(matches!(long.build(), Err(SpecError::Hostname { .. })));
    }
}
