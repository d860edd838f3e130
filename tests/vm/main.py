"""Runs the VM scenarios in order; each builds on the previous ones. `deploy/check vm` starts it."""

import shutil
import sys
import tempfile
import time
from pathlib import Path

import architectures
import bridges
import dashboard
import handbook
import installation
import kernel
import neighbors
import reboots
import rolling_reboots
import sources
from rig import Rig

SCENARIOS = [
    handbook.three_commands_go_from_empty_servers_to_https,
    installation.the_install_script_checks_the_digest_and_installs_the_deb,
    bridges.a_network_from_before_the_cluster_is_local,
    installation.a_stack_goes_from_source_to_https,
    installation.node_add_installs_and_joins_once,
    dashboard.the_worker_relays_the_hosted_dashboard,
    kernel.the_kernels_wireguard_hides_traffic_between_nodes,
    kernel.cgroup_v2_enforces_limits,
    kernel.exec_enters_a_container_with_nested_cgroups,
    kernel.apparmor_confines_containers_and_allows_unix_sockets,
    kernel.cgroups_and_apparmor_work_on_debian_13,
    sources.a_stack_follows_a_repository,
    installation.an_upgrade_restarts_the_daemon_and_no_container,
    sources.a_followed_stack_keeps_its_data_through_a_move_and_a_restore,
    architectures.node_add_installs_the_arm64_deb,
    architectures.an_amd64_image_gets_no_task_on_the_arm64_node,
    architectures.the_arm64_node_builds_and_serves_an_image,
    architectures.a_build_runs_on_a_node_of_its_platform,
    architectures.the_arm64_node_leaves,
    bridges.local_networks_are_linux_bridges,
    handbook.uploads_move_to_nfs_and_replicas_spread,
    reboots.a_service_writes_to_an_nfs_volume,
    reboots.a_reboot_stops_containers_before_the_network_and_restarts_them,
    rolling_reboots.two_services_run_on_both_servers,
    rolling_reboots.each_server_is_rebooted_by_hand,
    rolling_reboots.the_cluster_reboots_all_servers,
    neighbors.a_flushed_ruleset_is_restored,
    neighbors.containers_resolve_names_through_systemd_resolved,
    neighbors.network_managers_leave_our_interfaces_alone,
    neighbors.the_printed_commands_open_firewalld,
    neighbors.dockerd_and_shoal_both_publish_ports,
    neighbors.the_printed_commands_open_ufw,
    reboots.everything_returns_after_all_nodes_lose_power,
    installation.node_add_replaces_a_copied_binary_with_a_package,
    installation.removal_needs_an_empty_node_and_keeps_volumes,
    installation.the_rpms_install_and_uninstall,
    installation.the_tarball_installs,
]


def run_scenarios(rig):
    for scenario in SCENARIOS:
        start = time.monotonic()
        print(scenario.__name__, end=" ... ", flush=True)
        try:
            scenario(rig)
        except Exception:
            print(f"FAILED; the guests' consoles and journals are in {rig.work}")
            for guest in (*rig.guests, rig.arm64):
                if not guest.qemu:
                    continue
                shutil.copy(guest.console, rig.work)
                (rig.work / f"{guest.name}.journal").write_text(guest.sh("journalctl", check=False))
            raise
        print(f"ok, {time.monotonic() - start:.0f} s")


def main(work):
    with tempfile.TemporaryDirectory(prefix="shoal-vm.") as scratch:
        rig = Rig(work, Path(scratch))
        try:
            for guest in rig.guests:
                guest.power_on()
            run_scenarios(rig)
        finally:
            for guest in (*rig.guests, rig.arm64):
                guest.cut_power()


if __name__ == "__main__":
    main(Path(sys.argv[1]))
