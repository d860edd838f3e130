//! The list of nodes.

use super::{
    listing::{Format, Listing, Row},
    networks::label_cell,
    quote,
};
use crate::parse::choice;
use docker_core::filters::Filters;
use docker_core::matching;
use docker_core::{
    generic_resource::{offered, texts},
    node::{WireGuard, hostname, pressure},
    words,
};
use gotmpl::Value;
use proto::{
    model::Problems,
    wire::{Cluster, ManagerStatus, Node, Role},
};

/// What a list of nodes shows.
pub const LISTING: Listing = Listing {
    fields: &[
        ("ID", "ID"),
        // No word: the mark stands beside the id.
        ("Self", ""),
        ("Hostname", "HOSTNAME"),
        ("Status", "STATUS"),
        ("Availability", "AVAILABILITY"),
        ("ManagerStatus", "MANAGER STATUS"),
        ("EngineVersion", "ENGINE VERSION"),
        ("TLSStatus", "TLS STATUS"),
        // Docker's list has none of these.
        ("GenericResources", "GENERIC RESOURCES"),
        ("Labels", "LABELS"),
        ("Taints", "TAINTS"),
        ("WireGuard", "WIREGUARD"),
    ],
    table: "{{.ID}} {{if .Self}}*{{else}} {{end}}\t{{.Hostname}}\t{{.Status}}\t{{.Availability}}\t{{.ManagerStatus}}\t{{.EngineVersion}}",
    quiet: "{{.ID}}",
};

/// Chooses the format. The default table is Docker's, plus columns for generic resources and WireGuard if a node has them.
pub fn format(format: Option<&str>, quiet: bool, rows: &[Row]) -> Format {
    let is_used = |field: &&str| rows.iter().any(|row| row[*field] != Value::from(""));
    match Format::choose(&LISTING, format, quiet) {
        Format::Table(table) if table == LISTING.table => {
            let extra = ["GenericResources", "WireGuard"].into_iter().filter(is_used);
            Format::Table(extra.fold(table, |table, field| format!("{table}\t{{{{.{field}}}}}")))
        }
        chosen => chosen,
    }
}

/// The keys a list of nodes can be filtered by.
pub const FILTERS: &[&str] = &["id", "label", "membership", "name", "node.label", "role"];

/// Notes values of filters that can't match anything.
pub fn check_filters(filters: &Filters, problems: &mut Problems) {
    problems.take_all("--filter role", filters.values("role").iter().map(|word| choice::role(word)));
    for word in filters.values("membership") {
        if !["accepted", "pending"].contains(&word.as_str()) {
            problems.add(
                "--filter membership",
                format!("invalid membership `{word}`: expected accepted or pending"),
            );
        }
    }
}

/// The rows of the nodes that match, by host name; `me` is the node that was asked.
pub fn rows(mut nodes: Vec<Node>, me: &str, cluster: &Cluster, filters: &Filters) -> Vec<Row> {
    nodes.retain(|node| matching::node(node, filters));
    nodes.sort_by(|a, b| (hostname(a), &a.id).cmp(&(hostname(b), &b.id)));
    nodes.iter().map(|node| row(node, me, cluster)).collect()
}

/// A manager's place in docker's words; empty for a worker.
pub fn manager_word(manager: Option<&ManagerStatus>) -> &'static str {
    match manager {
        None => "",
        Some(status) if status.leader => "Leader",
        Some(status) if status.reachable => "Reachable",
        Some(_) => "Unreachable",
    }
}

/// Whether a node has a certificate by the cluster's root, or by the one that is to take its place, in docker's words.
fn tls_word(node: &Node, cluster: &Cluster) -> &'static str {
    let root = cluster.root_rotation.as_ref().map_or(&cluster.root_identifier, |new| &new.root_identifier);
    match node.description.as_ref().map_or("", |said| &said.certificate_issuer) {
        "" => "Unknown",
        issuer if issuer == root => "Ready",
        _ => "Needs Rotation",
    }
}

fn row(node: &Node, me: &str, cluster: &Cluster) -> Row {
    let spec = node.spec.clone().unwrap_or_default();
    let state = words::node(node.status.as_ref().map(|status| status.state()).unwrap_or_default());
    let version = node.description.as_ref().map_or("", |description| &description.version);
    let generic = node.description.as_ref().map(|said| texts(&offered(&said.generic))).unwrap_or_default();
    // Docker has no word for it, so it stands beside one that it has.
    let pressure = if pressure(node).is_some() { " (no room)" } else { "" };
    // Docker shows nothing of one that the others have not taken in yet, or never will.
    let is_joining = spec.role() == Role::Manager && node.manager.is_none();
    let manager = if is_joining { "Joining" } else { manager_word(node.manager.as_ref()) };
    Row::from([
        ("ID", Value::from(node.id.as_str())),
        ("Self", Value::Bool(node.id == me)),
        ("Hostname", Value::from(hostname(node))),
        ("Status", Value::from(format!("{}{pressure}", quote::capitalised(state)))),
        ("Availability", Value::from(quote::capitalised(words::availability(spec.availability())))),
        ("ManagerStatus", Value::from(manager)),
        ("EngineVersion", Value::from(version)),
        ("TLSStatus", Value::from(tls_word(node, cluster))),
        ("GenericResources", Value::from(generic)),
        ("Labels", Value::from(label_cell(&spec.labels))),
        ("Taints", Value::from(spec.taints.unwrap_or_default().list.join(","))),
        (
            "WireGuard",
            Value::from(node.tunnel.as_ref().map_or("", |tunnel| WireGuard::from(tunnel).implementation)),
        ),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::{fixtures, listing::render};
    use crate::parse::filters;
    use proto::wire::{
        self, DiskCondition, RootRotation,
        generic_resource::{Amount, Names},
    };

    fn listed(filters: &[&str], format: Option<&str>) -> String {
        let texts: Vec<String> = filters.iter().map(ToString::to_string).collect();
        let filters = Filters::new(filters::parse(&texts, FILTERS).into_iter().map(Result::unwrap));
        let nodes = vec![fixtures::node(2), fixtures::node(1)];
        let rows = rows(nodes, &fixtures::id("node1"), &Cluster::default(), &filters);
        render(&LISTING, &super::format(format, false, &rows), rows).unwrap()
    }

    #[test]
    fn nodes_are_listed_as_docker_lists_them() {
        let expected = "\
ID                            HOSTNAME   STATUS    AVAILABILITY   MANAGER STATUS   ENGINE VERSION
node100000000000000000000 *   host-1     Ready     Active         Leader           0.1.0
node200000000000000000000     host-2     Ready     Active                          0.1.0
";
        assert_eq!(listed(&[], None), expected);
        assert!(
            listed(&[], Some("json")).starts_with(r#"{"Availability":"Active","EngineVersion":"0.1.0","#)
        );
    }

    #[test]
    fn devices_of_nodes_have_a_column_where_there_are_any() {
        let mut node = fixtures::node(1);
        let names = ["0", "1"].map(String::from).to_vec();
        let cards = wire::GenericResource { amount: Some(Amount::Names(Names { names })) };
        node.description.as_mut().unwrap().generic.insert("a.example/card".into(), cards);
        let rows = rows(vec![node], "", &Cluster::default(), &Filters::new([]));
        let shown = render(&LISTING, &super::format(None, false, &rows), rows).unwrap();
        let ends: Vec<&str> = shown.lines().map(|line| line.rsplit("   ").next().unwrap()).collect();
        assert_eq!(ends, ["GENERIC RESOURCES", "a.example/card=0 a.example/card=1"]);
    }

    #[test]
    fn an_encrypted_cluster_has_a_column_for_wireguard() {
        let tunnel = wire::NodeTunnel { index: 1, userspace: true, ..Default::default() };
        let node = Node { tunnel: Some(tunnel), ..fixtures::node(1) };
        let rows = rows(vec![node], "", &Cluster::default(), &Filters::new([]));
        let shown = render(&LISTING, &super::format(None, false, &rows), rows).unwrap();
        assert!(shown.contains("   WIREGUARD\n") && shown.ends_with("   userspace\n"), "{shown}");
    }

    #[test]
    fn a_table_can_show_what_placement_goes_by() {
        let mut node = fixtures::node(1);
        node.spec.as_mut().unwrap().taints = Some(wire::Taints { list: vec!["gpu=yes:NoSchedule".into()] });
        let format = Format::choose(&LISTING, Some("{{.Hostname}} {{.Labels}} {{.Taints}}"), false);
        let shown =
            render(&LISTING, &format, rows(vec![node], "", &Cluster::default(), &Filters::new([]))).unwrap();
        assert_eq!(shown, "host-1 disk=ssd gpu=yes:NoSchedule\n");
    }

    #[test]
    fn nodes_are_filtered_by_role_name_and_labels() {
        let names = |filters: &[&str]| listed(filters, Some("{{.Hostname}}")).replace('\n', " ");
        assert_eq!(names(&["role=worker"]), "host-2 ");
        assert_eq!(names(&["node.label=disk=ssd"]), "host-1 ");
        assert_eq!(names(&["label=zone=a", "name=host"]), "host-1 host-2 ");
        assert_eq!(names(&["membership=pending"]), "");
    }

    #[test]
    fn a_node_that_takes_no_tasks_for_lack_of_room_is_marked() {
        let mut node = fixtures::node(1);
        node.description.as_mut().unwrap().disk =
            Some(DiskCondition { pressure: "full".into(), reclaimed: None });
        let rows = rows(vec![node], "", &Cluster::default(), &Filters::new([]));
        let format = Format::choose(&LISTING, Some("{{.Status}}"), false);
        assert_eq!(render(&LISTING, &format, rows).unwrap(), "Ready (no room)\n");
    }

    #[test]
    fn a_promoted_node_that_is_not_in_the_managers_group_yet_is_marked() {
        let mut node = fixtures::node(2);
        node.spec.get_or_insert_default().set_role(Role::Manager);
        let rows = rows(vec![node], "", &Cluster::default(), &Filters::new([]));
        let format = Format::choose(&LISTING, Some("{{.ManagerStatus}}"), false);
        assert_eq!(render(&LISTING, &format, rows).unwrap(), "Joining\n");
    }

    #[test]
    fn a_node_without_a_certificate_by_the_clusters_next_root_needs_a_rotation() {
        let with = |issuer: &str| {
            let mut node = fixtures::node(1);
            node.description.as_mut().unwrap().certificate_issuer = issuer.into();
            node
        };
        let words = |cluster: &Cluster| ["", "old", "new"].map(|issuer| tls_word(&with(issuer), cluster));
        let mut cluster = Cluster { root_identifier: "old".into(), ..Default::default() };
        assert_eq!(words(&cluster), ["Unknown", "Ready", "Needs Rotation"]);
        cluster.root_rotation = Some(RootRotation { root_identifier: "new".into(), ..Default::default() });
        assert_eq!(words(&cluster), ["Unknown", "Needs Rotation", "Ready"]);
    }

    #[test]
    fn an_unreachable_manager_is_marked() {
        let manager = ManagerStatus { leader: false, reachable: false, ..Default::default() };
        assert_eq!(manager_word(Some(&manager)), "Unreachable");
    }
}
