"""A QEMU guest, controlled over SSH. It is attached to a bridge in the caller's network namespace."""

import shlex
import subprocess
import time

BRIDGE = "lan"
GATEWAY = "192.0.2.254"
# Seconds. Software emulation is about 20 times slower than the host.
TIMEOUT = 600


def run(*command, check=True):
    """Returns the output and errors of a command on the host."""
    done = subprocess.run(
        command,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=TIMEOUT,
    )
    assert not check or done.returncode == 0, f"exit {done.returncode}: {command[-1]}\n{done.stdout}"
    return done.stdout.strip()


def eventually(check, *args):
    """Retries a function until its assertions hold, and returns its result."""
    deadline = time.monotonic() + TIMEOUT
    while True:
        try:
            return check(*args)
        except AssertionError:
            if time.monotonic() > deadline:
                raise
        time.sleep(2)


def create_lan():
    run("ip", "link", "set", "lo", "up")
    run("ip", "link", "add", BRIDGE, "address", "52:54:00:00:00:fe", "up", "type", "bridge")
    run("ip", "address", "add", f"{GATEWAY}/24", "dev", BRIDGE)


class Guest:
    def __init__(self, number, image, directory):
        """`image` is a directory from make-image, whose parent has the SSH keys."""
        self.number, self.image, keys = number, image, image.parent
        self.name, self.address = f"node{number}", f"192.0.2.{number}"
        self.disk = directory / f"{self.name}.raw"
        self.console = directory / f"{self.name}.console"
        self.qemu = None
        self.ssh_options = [
            *("-F", "none", "-i", keys / "key", f"-oUserKnownHostsFile={keys / 'known_hosts'}"),
            *("-oBatchMode=yes", "-oConnectTimeout=30", "-oLogLevel=ERROR"),
            *("-oControlMaster=auto", "-oControlPersist=yes", f"-oControlPath={directory / self.name}"),
        ]
        run("cp", "--sparse=always", image / "disk.raw", self.disk)
        run("ip", "tuntap", "add", self.name, "mode", "tap")
        run("ip", "link", "set", self.name, "master", BRIDGE, "up")

    def power_on(self, *qemu_options):
        if self.image.name.endswith("-arm64"):
            # The default CPU has 32 bits, and newer ones are slower to emulate.
            machine = ("qemu-system-aarch64", "-machine", "virt", "-cpu", "cortex-a72")
            disk, devices = "nvme,drive=root,serial=root", "root=/dev/nvme0n1 rootwait console=ttyAMA0"
        else:
            machine = ("qemu-system-x86_64", "-initrd", self.image / "initrd.img")
            disk, devices = "virtio-blk-pci,drive=root", "root=/dev/vda console=ttyS0"
        kernel_options = (
            f"{devices} rw quiet mitigations=off no_timer_check net.ifnames=0 "
            f"systemd.hostname={self.name} systemd.default_timeout_start_sec={TIMEOUT} "
            f"systemd.default_device_timeout_sec={TIMEOUT} systemd.ssh_auto=no "
            f"ip={self.address}::{GATEWAY}:255.255.255.0:{self.name}:eth0:none nameserver={GATEWAY}"
        )
        self.qemu = subprocess.Popen(
            [
                *(*machine, "-accel", "tcg", "-m", "2G", "-nodefaults", "-display", "none"),
                *("-kernel", self.image / "vmlinuz", "-device", disk),
                *("-append", kernel_options, "-serial", f"file:{self.console}", "-no-reboot"),
                *("-drive", f"file={self.disk},format=raw,if=none,id=root", "-device", "virtio-rng-pci"),
                *("-netdev", f"tap,id=lan,ifname={self.name},script=no,downscript=no"),
                *("-device", f"virtio-net-pci,netdev=lan,romfile=,mac=52:54:00:00:00:{self.number:02x}"),
                *qemu_options,
            ],
            stdin=subprocess.DEVNULL,
        )

    def cut_power(self):
        """Kills QEMU, which loses the guest's page cache."""
        run("ssh", *self.ssh_options, "-O", "exit", self.address, check=False)
        if self.qemu:
            self.qemu.kill()
            self.qemu.wait()

    def reboot(self):
        self.sh("systemctl reboot", check=False)
        self.qemu.wait(TIMEOUT)
        self.cut_power()
        self.power_on()

    def reinstall(self):
        """Starts again from the empty image."""
        self.cut_power()
        run("cp", "--sparse=always", self.image / "disk.raw", self.disk)
        self.power_on()

    def sh(self, script, check=True):
        command = f"set -eo pipefail; {script}"
        return run("ssh", *self.ssh_options, f"root@{self.address}", command, check=check)

    def wait(self, script):
        """Repeats a script until it succeeds."""
        return eventually(self.sh, script)

    def expect(self, script, *texts):
        output = self.sh(script)
        assert all(text in output for text in texts), f"{script}: expected {texts} in\n{output}"

    def rejects(self, script, *texts):
        self.expect(f"! bash -c {shlex.quote(script)}", *texts)

    def upload(self, *paths, to="/root"):
        self.sh(f"mkdir -p {to}")
        run("scp", "-qr", *self.ssh_options, *paths, f"root@{self.address}:{to}")
