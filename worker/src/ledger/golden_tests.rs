//! Golden ledgers, one for each format. Every later version must read them.
//!
//! A golden file is a JSON object of tables, each mapping its keys to the stored values. `SHOAL_WRITE=1` writes the file of the
//! current format if it is missing. Existing files never change.

use crate::ledger::{AnsweredPorts, Holding, LEDGER_FORMAT, Ledger, OwnTask};
use proto::model::{DataPath, MacAddress, NetworkId, NetworkTable, NodeId, ServiceId, Task, TaskId};
use proto::testing::StoredValue;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    fs,
    ops::ControlFlow,
    path::{Path, PathBuf},
    sync::Arc,
};
use storage::disk::{Disk, KeyRange, MemDisk, Op, Table};
use worker_core::{
    agent::LedgerChange,
    network::local::LocalNetwork,
    tables::{Row, Tables},
};
use worker_runtime::Stdin;

/// The stored table names, spelled out so that renaming one fails the test.
const TABLES: [&str; 10] = [
    "ledger.format",
    "ledger.tasks",
    "ledger.holdings",
    "ledger.own",
    "ledger.networks",
    "ledger.network-peers",
    "ledger.network-services",
    "ledger.ports-of-every-node",
    "ledger.local-networks",
    "ledger.data-path",
];

/// The number of tasks in a golden ledger; their ids count from 1.
const TASKS: u128 = 6;

type Dump = BTreeMap<String, BTreeMap<String, String>>;

/// Everything that a ledger stores.
#[derive(Debug, PartialEq)]
struct Content {
    tasks: Vec<Task>,
    holdings: BTreeMap<TaskId, Holding>,
    standalone: BTreeMap<TaskId, OwnTask>,
    networks: Tables,
    ports: AnsweredPorts,
    local_networks: Vec<LocalNetwork>,
    data_path: DataPath,
}

fn typed<T: DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).unwrap()
}

fn generated_tasks() -> Vec<Task> {
    let tasks = proto::testing::sample(proptest::collection::vec(proto::testing::task(), TASKS as usize));
    (1..=TASKS).zip(tasks).map(|(id, task)| Task { id: TaskId::from_bits(id), ..task }).collect()
}

/// The fields that format 2 added to the row of a standalone container.
fn standalone_sample(id: u128) -> OwnTask {
    let (other, network) = (TaskId::from_bits(4), NetworkId::from_bits(5));
    let restart = match id {
        1 => json!("Always"),
        2 => json!("UnlessStopped"),
        _ => json!({"OnFailure": {"max_retries": 3}}),
    };
    let cgroup = json!({
        "cpu_shares": 512, "cpu_period_us": 100_000, "cpu_quota_us": -1, "cpu_realtime_period_us": 1000,
        "cpu_realtime_runtime_us": 500, "cpuset_cpus": "0-1", "cpuset_mems": "0", "oom_kill_disable": true,
        "device_weights": [{"path": "/dev/sda", "weight": 200}],
    });
    let options = json!({
        "restart": restart, "network_container": other, "pid_container": other, "ipc_container": other,
        "volumes_from": ["db:ro"], "links": [{"container": other, "alias": "db"}], "cgroup": cgroup,
        "domainname": "example.com", "exposed_ports": ["80/tcp"], "publish_all": true,
        "host_port_ranges": {"80/tcp": {"start": 8000, "end": 8010}},
        "masked_paths": ["/proc/kcore"], "readonly_paths": [], "volume_driver": "nfs", "unset_env": ["LANG"],
        "client_data": "{}",
    });
    let mac: MacAddress = "02:00:00:00:00:01".parse().unwrap();
    let local = json!({
        "network": {"Local": network}, "name": "back", "internal": true, "aliases": ["www"], "ipv4": "172.31.0.9",
        "ipv6": "fd00:31::9", "mac": mac, "links": [{"container": "db", "alias": "sql"}],
    });
    let endpoints = json!([
        local,
        {"network": "Bridge", "name": "bridge"},
        {"network": {"Cluster": network}, "name": "front"},
        {"network": "Detached", "name": ""},
    ]);
    let lifecycle = json!({
        "stopped_run": 1, "canceled_run": 2, "policy_run": 3, "restart_count": 4, "backoff": {"secs": 1, "nanos": 0},
        "previous": {"started_at": 5, "finished_at": 6, "exit": {"code": 137, "oom_killed": true}},
    });
    let ports = json!([{"protocol": "Tcp", "published": null, "target": 80, "mode": "Host"}]);
    typed(json!({
        "remove_when_ended": false, "options": options, "endpoints": endpoints, "ports": ports, "lifecycle": lifecycle,
    }))
}

fn local_network_sample() -> LocalNetwork {
    let ipv4 = json!({"subnet": "172.31.0.0/24", "gateway": "172.31.0.1", "range": "172.31.0.0/25"});
    let ipv6 = json!({"subnet": "fd00:31::/64", "gateway": "fd00:31::1"});
    let spec = json!({
        "name": "back", "labels": {"a": "b"}, "ipv6": true, "internal": true, "attachable": true, "ingress": false,
        "ipv4_pool": ipv4, "ipv6_pool": ipv6, "mtu": 1400, "kind": {"Macvlan": {"parent": "eth0", "mode": "Vepa"}},
    });
    typed(json!({
        "id": NetworkId::from_bits(5), "created_at": 7, "spec": spec, "options": {"parent": "eth0"},
        "reserved": {"router": "172.31.0.2"}, "ipv4": ipv4, "ipv6": ipv6, "is_routed": true,
    }))
}

fn data_path_sample() -> DataPath {
    let peer = json!({"index": 7, "key": vec![9; 32], "addr": "192.0.2.2"});
    let peers = json!({NodeId::from_bits(2).to_string(): peer});
    let encryption = json!({"stage": "On", "port": 51820, "mtu": 1390, "key_epoch": 5, "peers": peers});
    typed(json!({"port": 7789, "encryption": encryption}))
}

impl Content {
    fn sample(format: u32, mut tasks: Vec<Task>) -> Self {
        let (task, node) = (TaskId::from_bits(1), NodeId::from_bits(2));
        let (network, service) = (NetworkId::from_bits(3), ServiceId::from_bits(4));
        let host_ip: proto::model::HostIp = "192.0.2.2".parse().unwrap();
        let mut holding: Holding = typed(json!({
            "attachment": {
                "task": task,
                "netns": "/run/shoal/netns/1",
                "addresses": [{"address": "172.30.0.2", "prefix": 16, "gateway": "172.30.0.1"}],
                "access": {"siblings": true, "host": true},
                "has_other_way_out": true,
            },
            "ports": [{"protocol": "udp", "published": 5353, "target": 53, "host_ip": host_ip}],
            "devices": [{"kind": "a.example/card", "name": "one", "files": ["/dev/card1"]}],
        }));
        let mut local_networks: Vec<_> = (format >= 2).then(local_network_sample).into_iter().collect();
        if format >= 4 {
            holding.attachment.as_mut().unwrap().bridges = typed(json!([{
                "network": local_networks[0].id, "interface": 1, "mac": [2, 0, 0, 0, 0, 9], "internal": true, "host_access": true,
                "addresses": [{"address": "172.31.0.9", "prefix": 24, "gateway": "172.31.0.1"}],
            }]));
            local_networks[0].bridge_name = Some("br-back".into());
            local_networks[0].ipv6_range = "fd00:31::1:0/112".parse().ok();
            Arc::make_mut(&mut tasks[0].spec).name = typed(json!("long-".repeat(20)));
        }
        let mut table = NetworkTable::new(typed(json!({
            "id": network,
            "name": "front",
            "vni": 4097,
            "ipv4": {"subnet": "10.9.0.0/24", "gateway": "10.9.0.1", "range": "10.9.0.0/25"},
            "ipv6": {"subnet": "fd00:9::/64", "gateway": "fd00:9::1"},
            "mtu": 1400,
            "internal": true,
            "ingress": true,
            "kind": {"Macvlan": {"parent": "eth0", "mode": "Vepa"}},
        })));
        let peer = json!({"node": node, "data_path": "192.0.2.2", "lease": {"number": 2, "blocks": [1]}, "singles": [9]});
        table.peers.insert_mut(node, typed(peer));
        let mut web = json!({
            "id": service,
            "name": "web",
            "aliases": ["www"],
            "vip": 3,
            "ports": [{
                "protocol": "Tcp", "published": 8080, "target": 80, "mode": "Ingress", "host_ip": host_ip, "traffic": "LocalFirst",
            }],
            "endpoints": {task.to_string(): {"slot": "1", "number": 17, "node": node, "state": "Draining"}},
            "by_hand": {task.to_string(): ["debug"]},
            "holds": true,
        });
        if format >= 3 {
            web["route_ports"] = json!([8000]);
            web["edge"] = json!(true);
            web["endpoints"][task.to_string()]["task_version"] = json!(4);
        }
        table.services.insert_mut(service, typed(web));
        let standalone = (1..).zip([Stdin::None, Stdin::Once, Stdin::Kept]);
        let standalone = standalone.map(|(id, stdin)| {
            let rest = if format >= 2 { standalone_sample(id) } else { OwnTask::default() };
            (TaskId::from_bits(id), OwnTask { remove_when_ended: id == 1, stdin, ..rest })
        });
        Self {
            tasks,
            holdings: [(task, holding)].into(),
            standalone: standalone.collect(),
            local_networks,
            data_path: if format >= 3 { data_path_sample() } else { DataPath::default() },
            networks: [table].into_iter().collect(),
            ports: typed(
                json!({"network": network, "ports": [{"key": {"protocol": "tcp", "port": 8080}, "host_ip": host_ip}]}),
            ),
        }
    }

    /// Reads raw rows through a ledger.
    fn read(dump: &Dump) -> Self {
        let disk = MemDisk::new();
        for table in TABLES {
            let put =
                |(key, value): (&String, &String)| Op::put(Table::new(table), key.clone(), value.clone());
            disk.batch(dump.get(table).into_iter().flatten().map(put).collect()).unwrap();
        }
        let ledger = Ledger::open(Arc::new(disk)).unwrap();
        Self {
            tasks: ledger.tasks().unwrap(),
            holdings: ledger.holdings().unwrap(),
            standalone: ledger.own().unwrap(),
            local_networks: ledger.local_networks().unwrap(),
            data_path: ledger.data_path().unwrap(),
            networks: ledger.networks().unwrap().unwrap(),
            ports: ledger.answered_ports().unwrap().unwrap(),
        }
    }

    /// Writes the content through a new ledger and returns its raw rows.
    fn write(&self) -> Dump {
        let disk = MemDisk::new();
        let ledger = Ledger::open(Arc::new(disk.clone())).unwrap();
        self.standalone.iter().for_each(|(task, own)| ledger.make_own(*task, own.clone()));
        self.local_networks.iter().for_each(|network| ledger.put_local_network(network).unwrap());
        self.holdings.iter().for_each(|(task, holding)| ledger.hold(*task, holding));
        let puts: Vec<_> = self.tasks.iter().map(|task| LedgerChange::Put(Box::new(task.clone()))).collect();
        ledger.apply(&puts).unwrap();
        for (id, table) in self.networks.iter() {
            let peers = table.peers.keys().map(|node| Row::Peer(id, *node));
            let services = table.services.keys().map(|service| Row::Service(id, *service));
            ledger.keep_networks(peers.chain(services).chain([Row::Network(id)]), &self.networks).unwrap();
        }
        ledger.keep_answered_ports(Some(&self.ports)).unwrap();
        ledger.put_data_path(&DataPath::default(), &self.data_path).unwrap();
        TABLES.into_iter().map(|table| (table.to_owned(), raw_rows(&disk, table))).collect()
    }
}

fn raw_rows(disk: &MemDisk, table: &'static str) -> BTreeMap<String, String> {
    let mut rows = BTreeMap::new();
    let mut visit = |key, value| {
        rows.insert(String::from_utf8(key).unwrap(), String::from_utf8(value).unwrap());
        ControlFlow::Continue(())
    };
    disk.range(Table::new(table), &KeyRange::all(), &mut visit).unwrap();
    rows
}

/// All rows but the format record as one value, with JSON rows parsed.
fn generic(dump: &Dump) -> StoredValue {
    let mut tables = json!({});
    for (table, rows) in dump.iter().filter(|(table, _)| *table != "ledger.format") {
        for (key, value) in rows {
            tables[table][key] = serde_json::from_str(value).unwrap_or_else(|_| json!(value));
        }
    }
    typed(tables)
}

fn golden_path(format: u32) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("src/ledger/golden/ledger-{format}.json"))
}

#[test]
fn ledgers_of_every_format_are_read_whole() {
    if std::env::var_os("SHOAL_WRITE").is_some() && !golden_path(LEDGER_FORMAT).exists() {
        let dump = Content::sample(LEDGER_FORMAT, generated_tasks()).write();
        fs::write(golden_path(LEDGER_FORMAT), serde_json::to_string_pretty(&dump).unwrap() + "\n").unwrap();
    }
    for format in 1..=LEDGER_FORMAT {
        let bytes = fs::read(golden_path(format)).expect("each format has a golden file; see SHOAL_WRITE");
        let dump: Dump = serde_json::from_slice(&bytes).unwrap();
        assert_eq!(dump["ledger.format"]["format"].as_bytes(), format.to_be_bytes());
        let content = Content::read(&dump);
        assert!(content.tasks.iter().map(|task| task.id).eq((1..=TASKS).map(TaskId::from_bits)));
        // The task generator may change, so the fields of tasks are checked against the stored rows only.
        assert_eq!(content, Content::sample(format, content.tasks.clone()), "format {format}");
        let (mut dump, mut written) = (dump, content.write());
        dump.remove("ledger.format");
        assert_eq!(
            written.remove("ledger.format").unwrap()["format"].as_bytes(),
            LEDGER_FORMAT.to_be_bytes()
        );
        assert_eq!(generic(&dump).lost_in(&generic(&written)), [""; 0], "format {format}");
    }
}
