"""Scenarios: each server is rebooted under a steady client, by hand and by `node reboot --all`."""

import contextlib
import itertools
import socket
import threading
import time

from guest import TIMEOUT, eventually
from rig import IMAGE, MARKER

WEB_PORT, LEDGER_PORT = 7070, 7071
ROWS = itertools.count()


def two_services_run_on_both_servers(rig):
    page = f"echo {MARKER} >/tmp/index.html; exec httpd -f -h /tmp"
    append = "read row && echo \\$row >>/data/rows && sync /data/rows && echo ok"
    rig.manager.sh(
        f"shoal service create -q --name web --init --replicas 2 -p {WEB_PORT}:80 {IMAGE} sh -c '{page}'; "
        "shoal service create -q --name ledger --init --mount source=rows,target=/data "
        f'-p {LEDGER_PORT}:80 {IMAGE} nc -ll -p 80 -e sh -c "{append}"'
    )
    wait_until_spread(rig)


def each_server_is_rebooted_by_hand(rig):
    with steady_client(rig):
        for guest in rig.guests:
            guest.reboot()
            wait_until_spread(rig)
            check_handover(guest)


def the_cluster_reboots_all_servers(rig):
    with steady_client(rig):
        rig.manager.expect("shoal node reboot --all --detach", "ledger pauses")
        for guest in (rig.worker, rig.manager):
            guest.qemu.wait(TIMEOUT)
            guest.cut_power()
            guest.power_on()
        wait_until_spread(rig)
        for guest in rig.guests:
            check_handover(guest)
        rig.manager.wait("status=$(shoal status || true); [[ $status == *ready* && $status != *reboot* ]]")
    rig.manager.sh("shoal service rm web ledger")
    rig.wait_for_traffic()


def check_handover(guest):
    """Under emulation, it can reach its time limit, but it must take place."""
    guest.sh("journalctl --boot=-1 --unit shoal --grep 'handover (is )?complete'")


def wait_until_spread(rig):
    for guest in rig.guests:
        guest.wait("systemctl is-active shoal")
    tasks = "shoal service ps --filter desired-state=running --format '{{.Node}} {{.CurrentState}}' web"
    rig.manager.wait(
        f"{tasks} | cut -d' ' -f1,2 | sort | xargs | tee /dev/stderr | grep -x 'node1 Running node2 Running'"
    )


@contextlib.contextmanager
def steady_client(rig):
    """No page may fail, and no acknowledged row may be lost. Writes fail while their server is away."""
    pages, rows, stopping = [], set(), threading.Event()

    def get():
        while not stopping.wait(0.2):
            pages.append(request(rig, WEB_PORT, "GET / HTTP/1.0\r\n\r\n"))

    def write():
        while not stopping.wait(1):
            row = str(next(ROWS))
            if request(rig, LEDGER_PORT, f"{row}\n") == "ok\n":
                rows.add(row)

    def check_progress(count):
        assert len(rows) > count, "no write is acknowledged"

    threads = [threading.Thread(target=target) for target in (get, write)]
    for thread in threads:
        thread.start()
    try:
        eventually(check_progress, 3)
        yield
        eventually(check_progress, len(rows))
        assert pages and all(thread.is_alive() for thread in threads), "a client has stopped"
    finally:
        stopping.set()
        for thread in threads:
            thread.join()
    failed = [page for page in pages if MARKER not in page]
    lost = rows - set(rig.manager.sh("shoal exec ledger cat /data/rows").split())
    assert not lost, f"lost rows: {lost}"
    assert not failed, f"{len(failed)} of {len(pages)} requests failed: {sorted(set(failed))}"
    print(f"{len(pages)} pages and {len(rows)} rows", end=" ... ")


def request(rig, port, text):
    """Returns the response or the error. It tries the next address only if it cannot connect."""
    start = time.strftime("%T", time.gmtime())
    for guest in rig.guests:
        try:
            connection = socket.create_connection((guest.address, port), 2)
        except OSError:
            continue
        try:
            with connection:
                connection.settimeout(30)
                connection.sendall(text.encode())
                return connection.makefile().read()
        except OSError as error:
            return f"{start} {guest.name}: {error!r}"
    return f"{start} no server accepts a connection"
