"""Runs the outage benchmark on Swarm in a guest, whose kernel has IPVS. `deploy/bench` starts it."""

import argparse
import shlex
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from guest import Guest, create_lan, run

BENCHMARK = Path(__file__).parents[2] / "deploy/benchmark"


def main() -> int:
    parser = argparse.ArgumentParser()
    for option in ("--image", "--base-layer", "--output"):
        parser.add_argument(option, type=Path)
    given, options = parser.parse_known_args()
    # Unwinds like Ctrl-C, which stops the guest.
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    create_lan()
    with tempfile.TemporaryDirectory(prefix="shoal-vm.") as scratch:
        # scp would follow each of busybox's links.
        run("tar", "-cf", f"{scratch}/layer.tar", "-C", given.base_layer, ".")
        guest = Guest(1, given.image, Path(scratch))
        try:
            # An instruction takes 1 ns of guest time. In real time, five emulated dockerds miss heartbeats.
            guest.power_on("-icount", "shift=0")
            guest.wait("true")
            # With ASLR, QEMU translates a program again at each start.
            guest.sh("sysctl kernel.randomize_va_space=0")
            guest.upload(BENCHMARK, f"{scratch}/layer.tar")
            guest.sh("tar -xf layer.tar --one-top-level")
            command = "python3 benchmark/outages_main.py --program= --base-layer=layer --repository=."
            ssh = ["ssh", "-n", *guest.ssh_options, f"root@{guest.address}", command, shlex.join(options)]
            done = subprocess.run(ssh, stdout=subprocess.PIPE, text=True, check=False)
        finally:
            guest.cut_power()
    print(done.stdout, end="")
    if given.output and done.stdout:
        given.output.write_text(done.stdout)
    return done.returncode


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit("bench: interrupted")
