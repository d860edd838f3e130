//! Golden ledgers, one for each format. Every later version must read them.
//!
//! A golden file is a JSON object of tables, each mapping its keys to the stored values. `SHOAL_WRITE=1` writes the file of the
//! current format if it is missing. Existing files never change.

use crate::ledger::{AnsweredPorts, Holding, LEDGER_FORMAT, Ledger, OwnTask};
use proto::model::{NetworkId, NetworkTable, NodeId, ServiceId, Task, TaskId};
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
    tables::{Row, Tables},
};
use worker_runtime::Stdin;

/// The stored table names, spelled out so that renaming one fails the test.
const TABLES: [&str; 8] = [
    "ledger.format",
    "ledger.tasks",
    "ledger.holdings",
    "ledger.own",
    "ledger.networks",
    "ledger.network-peers",
    "ledger.network-services",
    "ledger.ports-of-every-node",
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
}

fn typed<T: DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).unwrap()
}

fn generated_tasks() -> Vec<Task> {
    let tasks = proto::testing::sample(proptest::collection::vec(proto::testing::task(), TASKS as usize));
    (1..=TASKS).zip(tasks).map(|(id, task)| Task { id: TaskId::from_bits(id), ..task }).collect()
}

impl Content {
    fn sample(tasks: Vec<Task>) -> Self {
        let (task, node) = (TaskId::from_bits(1), NodeId::from_bits(2));
        let (network, service) = (NetworkId::from_bits(3), ServiceId::from_bits(4));
        let host_ip: proto::model::HostIp = "192.0.2.2".parse().unwrap();
        let holding = typed(json!({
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
        let web = json!({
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
        table.services.insert_mut(service, typed(web));
        let standalone = (1..).zip([Stdin::None, Stdin::Once, Stdin::Kept]);
        let standalone = standalone
            .map(|(id, stdin)| (TaskId::from_bits(id), OwnTask { remove_when_ended: id == 1, stdin }));
        Self {
            tasks,
            holdings: [(task, holding)].into(),
            standalone: standalone.collect(),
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
            disk.batch(dump[table].iter().map(put).collect()).unwrap();
        }
        let ledger = Ledger::open(Arc::new(disk)).unwrap();
        Self {
            tasks: ledger.tasks().unwrap(),
            holdings: ledger.holdings().unwrap(),
            standalone: ledger.own().unwrap(),
            networks: ledger.networks().unwrap().unwrap(),
            ports: ledger.answered_ports().unwrap().unwrap(),
        }
    }

    /// Writes the content through a new ledger and returns its raw rows.
    fn write(&self) -> Dump {
        let disk = MemDisk::new();
        let ledger = Ledger::open(Arc::new(disk.clone())).unwrap();
        self.standalone.iter().for_each(|(task, own)| ledger.make_own(*task, *own));
        self.holdings.iter().for_each(|(task, holding)| ledger.hold(*task, holding));
        let puts: Vec<_> = self.tasks.iter().map(|task| LedgerChange::Put(Box::new(task.clone()))).collect();
        ledger.apply(&puts).unwrap();
        for (id, table) in self.networks.iter() {
            let peers = table.peers.keys().map(|node| Row::Peer(id, *node));
            let services = table.services.keys().map(|service| Row::Service(id, *service));
            ledger.keep_networks(peers.chain(services).chain([Row::Network(id)]), &self.networks).unwrap();
        }
        ledger.keep_answered_ports(Some(&self.ports)).unwrap();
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
        let dump = Content::sample(generated_tasks()).write();
        fs::write(golden_path(LEDGER_FORMAT), serde_json::to_string_pretty(&dump).unwrap() + "\n").unwrap();
    }
    for format in 1..=LEDGER_FORMAT {
        let bytes = fs::read(golden_path(format)).expect("each format has a golden file; see SHOAL_WRITE");
        let dump: Dump = serde_json::from_slice(&bytes).unwrap();
        assert_eq!(dump["ledger.format"]["format"].as_bytes(), format.to_be_bytes());
        let content = Content::read(&dump);
        assert!(content.tasks.iter().map(|task| task.id).eq((1..=TASKS).map(TaskId::from_bits)));
        // The task generator may change, so the fields of tasks are checked against the stored rows only.
        assert_eq!(content, Content::sample(content.tasks.clone()), "format {format}");
        assert_eq!(generic(&dump).lost_in(&generic(&content.write())), [""; 0], "format {format}");
    }
}
