"""Writes the linker script that puts together what a cluster runs all the time. See deploy/hot-code."""

import collections
import glob
import os
import subprocess
import sys
import time

from link_map import functions
from tracer import Tracer

CLUSTER = f"hot{os.getpid()}"
# By then daemons have done what they do once, and what they do now and then.
SETTLED_SECONDS, IDLE_SECONDS = 25, 65
IMAGE = "example:1"

HEAD = """\
/* Written by deploy/hot-code. What is run all the time lies together, on few pages: see ctl/build.rs.
   Names that the program no longer has do no harm, and functions that are not named lie where they would anyway. */
SECTIONS { .text.hot : {"""
TAIL = "} } INSERT BEFORE .text;"


def daemons():
    for path in glob.glob("/proc/[0-9]*/cmdline"):
        try:
            with open(path, encoding="utf-8") as file:
                arguments = file.read().split("\0")
        except (FileNotFoundError, ProcessLookupError):
            continue
        if arguments[1:2] == ["daemon"] and any(f"/{CLUSTER}/" in argument for argument in arguments):
            yield int(path.split("/")[2])


def measure(program, image, addresses):
    """What is run, by the words for who does."""
    def shoal(*arguments):
        host = f"unix:///run/shoal/{CLUSTER}/m1/shoal.sock"
        subprocess.run([program, "--host", host, *arguments], check=True, stdout=subprocess.DEVNULL)

    shoal("up", "--name", CLUSTER, "--managers", "3", "--workers", "1", "--no-host-link")
    shoal("image", "load", "--input", image)
    shoal("service", "create", "--quiet", "--name", "hot", "--mode", "global", IMAGE)
    time.sleep(SETTLED_SECONDS)
    tracer, met = Tracer(addresses), []
    for daemon in daemons():
        # One after the other: all at once would stand still for so long that they give each other up.
        tracer.follow(daemon)
        met += tracer.watch(2)
    met += tracer.watch(IDLE_SECONDS)
    of_worker = [address for arguments, address in met if "w1" in arguments]
    return {"an idle worker": of_worker, "idle managers": [address for _, address in met]}


def script(groups, known):
    lines, named = [HEAD], set()
    for who, addresses in groups.items():
        patterns = collections.defaultdict(set)
        for function in map(known.get, addresses):
            if (function.crate, function.pattern) not in named:
                named.add((function.crate, function.pattern))
                patterns[function.crate].add(function.pattern)
        lines.append(f"/* {who} */")
        for crate, names in sorted(patterns.items()):
            lines += [f"*/lib{crate}-*.rlib:*(", *(f" {name}" for name in sorted(names)), ")"]
        size = sum(it.size for it in known.values() if (it.crate, it.pattern) in named)
        print(f"with {who}: {len(named)} names for {size >> 10} KiB", file=sys.stderr)
    return "\n".join([*lines, TAIL, ""])


def main(program, link_map, image, output):
    known = functions(link_map)
    if not known:
        sys.exit(f"{link_map} names no functions: it has to be a map by lld")
    # The daemons end with who traces them, and only then can their cluster be removed.
    if tracing := os.fork():
        _, status = os.waitpid(tracing, 0)
        subprocess.run([program, "down", "--name", CLUSTER], check=True)
        sys.exit(os.waitstatus_to_exitcode(status))
    text = script(measure(program, image, known), known)
    with open(output, "w", encoding="utf-8") as file:
        file.write(text)


if __name__ == "__main__":
    main(*sys.argv[1:])
