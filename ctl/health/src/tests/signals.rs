//! The rules for what nodes measure.

use super::*;

#[test]
fn errors_are_a_problem_while_they_are_significant_and_continue() {
    for (counts, is_problem) in [
        ([100, 6, 10], true),
        ([100, 5, 0], false),
        ([60, 25, 1], true),
        ([20, 3, 0], false),
        ([3, 3, 0], true),
        ([2, 2, 0], false),
        ([4, 3, 1], false),
        ([1004, 1000, 4], true),
        ([1005, 1000, 5], false),
        ([0, 0, 9], false),
    ] {
        assert_eq!(status(|it| respond(it, 1, counts)).healthy, !is_problem, "{counts:?}");
    }
}

#[test]
fn the_summary_counts_the_routes_with_errors() {
    let shown = status(|it| respond(it, 1, [200, 200, 0])).to_string();
    assert!(shown.contains("1 route, 1 returning 5xx errors, 3 of 3 proxies running"), "{shown}");
}

#[test]
fn responses_are_summed_over_nodes() {
    let found = problems(|it| (1..=3).for_each(|number| respond(it, number, [1, 1, 0])));
    assert_eq!(found, ["web: 3 of 3 responses of a.test in 5 minutes were 5xx"]);
}

#[test]
fn errors_are_ignored_when_disabled_scaled_to_zero_or_no_longer_routed() {
    let edits: [fn(&mut Observed); 3] = [
        |it| it.signals.thresholds = Some(AlertThresholds { errors: 100, ..it.thresholds() }),
        |it| it.services[0].desired_tasks = 0,
        |it| it.routes.routes = vec![listed_route("b.test", State::Valid)],
    ];
    for edit in edits {
        let found = problems(|it| {
            respond(it, 1, [200, 200, 0]);
            edit(it);
        });
        assert_eq!(found, [""; 0]);
    }
}

#[test]
fn a_crash_loop_is_a_problem_between_crashes_until_it_ends() {
    let after = |ages: &[u64]| problems(|it| crash(it, ages, false));
    assert_eq!(after(&[20, 12, 4]), ["web: crash loop, 3 task failures in 10 minutes: exit 1"]);
    assert_eq!(after(&[500, 320, 140]).len(), 1);
    assert_eq!(after(&[12, 4]), [""; 0]);
    assert_eq!(after(&[86, 78, 70]), [""; 0]);
}

#[test]
fn failures_of_another_task_version_do_not_count() {
    let found = problems(|it| {
        crash(it, &[20, 12, 4], false);
        it.services[0].task_version += 1;
    });
    assert_eq!(found, [""; 0]);
}

#[test]
fn one_oom_kill_is_shown_and_three_are_a_problem() {
    let once = status(|it| crash(it, &[4], true));
    assert!(once.healthy && once.to_string().contains("converged; recent OOM kills in web"), "{once}");
    assert_eq!(
        problems(|it| crash(it, &[4, 5, 6], true)),
        ["web: out of memory, 3 OOM kills in 10 minutes: exit 1"]
    );
}

#[test]
fn resources_above_their_thresholds_are_problems() {
    let at = |disk: u64, percent: u32| {
        problems(|it| {
            *signals_of(it, 4) = NodeSignals {
                disk_used_bytes: disk * 1_000_000,
                disk_total_bytes: 100_000_000,
                memory_percent: Some(percent),
                cpu_percent: Some(percent),
                ..Default::default()
            };
        })
    };
    assert_eq!(at(85, 90), [""; 0]);
    assert_eq!(
        at(86, 91),
        [
            "host-4: CPU usage has been at least 91% for 15 minutes",
            "host-4: disk is 86% full, 14MB left",
            "host-4: memory usage has been at least 91% for 15 minutes",
        ]
    );
}

#[test]
fn an_isolated_node_is_one_problem() {
    let found = problems(|it| {
        it.data_path_port = 4789;
        for peer in [1, 3, 4] {
            signals_of(it, peer).unreachable_node_ids.push(node(2).id);
            signals_of(it, 2).unreachable_node_ids.push(node(peer).id);
        }
    });
    let advice = "check that firewalls allow UDP port 4789 between them";
    assert_eq!(found, [format!("host-2: has no data path to host-1, host-3, host-4; {advice}")]);
    // A node that has died keeps its subject when it is marked as down.
    assert_eq!(alerts(|it| signals_of(it, 4).unreachable_node_ids.push(node(2).id)), ["node/host-2"]);
}

#[test]
fn a_small_path_names_both_nodes_and_the_setting() {
    let found = |mtu| problems(|it| _ = signals_of(it, 4).path_mtus.insert(node(2).id, mtu));
    let fault =
        "host-2: loses large packets to host-4, because the path has a smaller MTU than the interfaces";
    assert_eq!(found(1460), [format!("{fault}; run 'shoal swarm update --data-path-mtu 1460'")]);
    assert_eq!(found(0), [format!("{fault}; the network must carry 1330 bytes, or let IP fragments pass")]);
}

#[test]
fn a_node_of_another_address_family_has_no_data_path() {
    let found = problems(|it| {
        it.nodes[0].manager.as_mut().unwrap().addr = "10.0.0.1:2377".into();
        it.nodes[3].status.as_mut().unwrap().addr = "2001:db8::4".into();
    });
    assert!(matches!(&found[..], [it] if it.contains("2001:db8::4 is not an IPv4 address")), "{found:?}");
}

#[test]
fn a_broken_encrypted_data_path_fails_the_encryption_check_and_names_the_wireguard_port() {
    let status = status(|it| {
        let stage = EncryptionStage::On.into();
        it.encryption = Some(EncryptionStatus { stage, port: 51820, ..Default::default() });
        signals_of(it, 4).unreachable_node_ids.push(node(2).id);
    });
    let check = status.health_checks().into_iter().find(|check| check.title == "Encryption").unwrap();
    assert!(check.problems[0].1.contains("UDP port 51820"), "{check:?}");
}

#[test]
fn a_failed_redirect_or_relay_is_a_problem_of_its_node() {
    let found = problems(|it| signals_of(it, 4).port_faults.push("cannot open IPv6 relays".to_owned()));
    assert_eq!(found, ["host-4: cannot open IPv6 relays"]);
}
