"""A QEMU guest from make-image, whose power, link and data disk can fail.

Its root disk is reset at each boot. Its data disk persists, and is mounted at /var/lib/shoal.
eth0 is on the LAN, whose links can fail. eth1 is on the control network, which carries the test's commands.
"""

import shlex
import socket
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

from disk import Disk
from ext4 import debugfs

# Bridges and their /24 prefixes, in the order of a guest's interfaces. The host is .254 on both.
NETWORKS = {"lan": "192.0.2", "control": "198.51.100"}
GATEWAY = f"{NETWORKS['lan']}.254"
DATA = "/var/lib/shoal"
SHELL_PORT = 23
# Seconds. Software emulation is about 20 times slower than the host.
TIMEOUT = 300

# The parent-death signal is sent when the parent *thread* exits, so one lasting thread starts every QEMU.
LAUNCHER = ThreadPoolExecutor(1)


def run(*command):
    """Returns the output of a command on the host."""
    return subprocess.check_output(command, stdin=subprocess.DEVNULL, text=True, timeout=TIMEOUT).strip()


def eventually(check, *args, timeout=TIMEOUT):
    """Retries a function until its assertions hold, and returns its result."""
    deadline = time.monotonic() + timeout
    while True:
        try:
            return check(*args)
        except AssertionError:
            if time.monotonic() > deadline:
                raise
        time.sleep(1)


def concurrently(*functions):
    """Calls the functions in threads, and returns their results."""
    with ThreadPoolExecutor(len(functions)) as pool:
        return list(pool.map(lambda function: function(), functions))


def create_networks():
    assert not run("ip", "route"), "the guests need a network namespace of their own: use `unshare --net`"
    run("ip", "link", "set", "lo", "up")
    # A Shoal node in this namespace would drop the bridged frames in its `guard` chain.
    run("sysctl", "--ignore", "--write", "net.bridge.bridge-nf-call-iptables=0")
    for index, (bridge, prefix) in enumerate(NETWORKS.items()):
        run("ip", "link", "add", bridge, "address", mac_address(index, 254), "up", "type", "bridge")
        run("ip", "address", "add", f"{prefix}.254/24", "dev", bridge)


def mac_address(network_index, number):
    return f"52:54:00:00:{network_index:02x}:{number:02x}"


class Guest:
    def __init__(self, number, image, scratch, memory_mib=512, extra=None, data_size="4G"):
        """`image` is make-image's directory. A copy of the directory `extra` is at /extra, and in PATH."""
        self.number, self.image, self.memory_mib = number, image, memory_mib
        self.name, self.address = f"node{number}", f"{NETWORKS['lan']}.{number}"
        self.console = scratch / f"{self.name}.console"
        self.disk = Disk(scratch / f"{self.name}.data")
        self.qemu = None
        self._extra_disk = extra and scratch / f"{self.name}.extra"
        mke2fs = ("mke2fs", "-q", "-t", "ext4", "-m", "0", "-E", "assume_storage_prezeroed=1")
        run(*mke2fs, self.disk.path, data_size)
        if extra:
            run(*mke2fs, "-d", extra, self._extra_disk, "16G")
        for bridge in NETWORKS:
            run("ip", "tuntap", "add", f"{bridge}{number}", "mode", "tap")
            run("ip", "link", "set", f"{bridge}{number}", "master", bridge, "up")

    def power_on(self):
        """Boots the guest, and waits until it accepts commands."""
        assert not self.qemu, f"{self.name} is already on"
        with self.disk.connect() as nbd, self.console.open("a") as console:
            command = ("setpriv", "--pdeathsig", "KILL", *self._qemu_command(nbd.fileno()))
            files = {"stdin": subprocess.DEVNULL, "stdout": console, "pass_fds": [nbd.fileno()]}
            self.qemu = LAUNCHER.submit(subprocess.Popen, command, **files).result()
        self.wait("true")

    def _qemu_command(self, nbd_fd):
        kernel_options = "console=ttyS0 quiet mitigations=off no_timer_check cryptomgr.notests panic=-1"
        drives = [
            f"file={self.image / 'root.raw'},snapshot=on",
            f"file.driver=nbd,file.server.type=fd,file.server.str={nbd_fd},werror=report",
        ]
        if self._extra_disk:
            drives.append(f"file={self._extra_disk},readonly=on")
        command = [
            *("qemu-system-x86_64", "-accel", "tcg", "-m", str(self.memory_mib), "-nodefaults", "-no-reboot"),
            *("-kernel", self.image / "vmlinuz", "-initrd", self.image / "initrd.img"),
            *("-append", f"{kernel_options} NUMBER={self.number}", "-display", "none", "-serial", "stdio"),
            # RDRAND seeds the kernel's random numbers at boot. AES-GCM uses the rest.
            *("-cpu", "qemu64,+rdrand,+aes,+pclmulqdq,+ssse3,+sse4.1"),
        ]
        for drive in drives:
            command += ("-drive", f"{drive},format=raw,if=virtio")
        for index, bridge in enumerate(NETWORKS):
            mac = mac_address(index, self.number)
            command += ("-netdev", f"tap,id={bridge},ifname={bridge}{self.number},script=no,downscript=no")
            command += ("-device", f"virtio-net-pci,netdev={bridge},romfile=,mac={mac}")
        return command

    def cut_power(self):
        """Loses the guest's memory, and the writes that it has not flushed to its data disk."""
        if self.qemu:
            self.qemu.kill()
            self.qemu.wait()
            self.disk.wait_until_off()
            self.qemu = None

    def export(self, path):
        """Copies an idle file of the data disk to the host. Reading it in the guest would be slow."""
        copy = self.disk.path.with_suffix(".image")
        # Freezing empties the journal, which debugfs ignores.
        self.sh(f"fsfreeze --freeze {DATA}; fsfreeze --unfreeze {DATA}")
        debugfs(self.disk.path, f"dump {path.removeprefix(DATA)} {copy}")
        return copy

    def link_down(self, inbound=True, outbound=True):
        """Drops the guest's IP packets on the LAN. ARP passes, so that a one-way partition stays one-way."""
        table, tap = f"bridge {self.name}", f"lan{self.number}"
        commands = [f"add table {table}", f"flush table {table}"]
        for drop, hook, match in ((inbound, "postrouting", "oifname"), (outbound, "prerouting", "iifname")):
            if drop:
                commands.append(f"add chain {table} {hook} {{ type filter hook {hook} priority 0; }}")
                commands.append(f"add rule {table} {hook} {match} {tap} ether type != arp drop")
        run("nft", "; ".join(commands))

    def link_up(self):
        self.link_down(inbound=False, outbound=False)

    def spawn(self, script):
        """Starts a bash script, and returns a socket that is its stdin, stdout and stderr."""
        if not self.qemu or self.qemu.poll() is not None:
            raise RuntimeError(f"{self.name} is off")
        connection = socket.create_connection((f"{NETWORKS['control']}.{self.number}", SHELL_PORT), TIMEOUT)
        connection.sendall(f"eval {shlex.quote(script)}; exit\n".encode())
        return connection

    def sh(self, script, timeout=TIMEOUT, check=True):
        """Returns the output and errors of a bash script. Its background jobs must redirect their output."""
        marker, received = "\0exit ", b""
        wrapped = f"(set -eo pipefail; eval {shlex.quote(script)}) </dev/null; printf '\\0exit %03d' $?"
        deadline = time.monotonic() + timeout
        try:
            with self.spawn(wrapped) as connection:
                while not received[:-3].endswith(marker.encode()):
                    connection.settimeout(max(deadline - time.monotonic(), 0.001))
                    chunk = connection.recv(65536)
                    if not chunk:
                        raise ConnectionResetError("the shell exited")
                    received += chunk
        except OSError as error:
            output = received.decode(errors="replace")
            raise AssertionError(f"{self.name}: {error}: {script}\n{output}") from error
        output, _, status = received.decode(errors="replace").rpartition(marker)
        assert not check or int(status) == 0, f"{self.name}: exit {int(status)}: {script}\n{output}"
        return output.strip()

    def wait(self, script, timeout=TIMEOUT):
        """Repeats a script until it succeeds."""
        return eventually(self.sh, script, timeout, timeout=timeout)
