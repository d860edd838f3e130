"""Sends the same requests to dockerd and to Shoal at API 1.41, and compares status, fields and effect.

Needs root. The Shoal node must be outside a cluster and have no containers, volumes or networks, and no
image but that of the archive, because the scenarios prune. known_differences.toml lists the accepted
differences.
"""

import argparse
import contextlib
import json
import signal
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import compare
import dockerd
import endpoints
from engine import Engine, Image, SetupError
from scenarios import SCENARIOS
from session import Transcript, play

KNOWN = Path(__file__).with_name("known_differences.toml")
# The exit code that docker_differential.rs reports as a missing tool.
OTHER_VERSION = 77


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    subject = parser.add_mutually_exclusive_group(required=True)
    subject.add_argument("--shoal-socket", type=Path, help="the Docker API socket of the Shoal node")
    subject.add_argument(
        "--self-check", action="store_true", help="compare with a second dockerd, to test the normalization"
    )
    parser.add_argument("--dockerd-root", type=Path, required=True, help="as unpacked by deploy/check long")
    parser.add_argument("--image", type=Path, required=True, help="a docker-archive of a static busybox")
    parser.add_argument("--only", action="append", choices=SCENARIOS, help="run this scenario (repeatable)")
    parser.add_argument("--verbose", action="store_true", help="print dockerd's normalized responses")
    return parser.parse_args()


def main() -> int:
    args = parse_arguments()
    known = compare.KnownDifferences(KNOWN)
    image = Image.read(args.image)
    with contextlib.ExitStack() as stack:
        binds = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="binds-")))
        reference = stack.enter_context(dockerd.running(args.dockerd_root))
        if not (version := reference.get("/version")["Version"]).startswith(known.dockerd_version):
            print(f"{KNOWN.name} is for dockerd {known.dockerd_version}, and this is {version}")
            return OTHER_VERSION
        subject = args.shoal_socket or stack.enter_context(dockerd.running(args.dockerd_root)).socket
        engines = [Engine(reference.socket, image, binds / "a"), Engine(subject, image, binds / "b")]
        for engine in engines:
            stack.enter_context(engine.prepared())
        transcripts = run(engines, args.only or list(SCENARIOS), args.verbose)

    differences = [found for pair in transcripts for found in compare.differences(*pair)]
    problems = [problem for expected, _ in transcripts for problem in expected.mistakes()]
    unexpected = differences if args.self_check else known.reject(differences)
    if not args.only:
        description = args.dockerd_root / endpoints.DESCRIPTION
        problems += endpoints.uncovered(description, [expected for expected, _ in transcripts])
        if not args.self_check:
            problems += [f"no longer differs, remove it from {KNOWN.name}: {it}" for it in known.unused()]
    for line in [*compare.report(unexpected), *problems]:
        print(line)
    print(
        f"{sum(len(expected.observations) for expected, _ in transcripts)} comparisons: "
        f"{len(unexpected)} unexpected differences, {len(differences) - len(unexpected)} known, "
        f"{len(problems)} other problems"
    )
    return int(bool(unexpected or problems))


def run(engines: list[Engine], names: list[str], verbose: bool) -> list[list[Transcript]]:
    """Plays each scenario on all engines concurrently."""
    transcripts = []
    with ThreadPoolExecutor() as pool:
        for name in names:
            futures = [pool.submit(play, engine, name, SCENARIOS[name]) for engine in engines]
            played = [future.result() for future in futures]
            transcripts.append(played)
            print(f"{name}: {' and '.join(f'{it.seconds:.1f} s' for it in played)}", flush=True)
            if verbose:
                for label, value in played[0].observations.items():
                    print(f"  {label} -> {json.dumps(value)}")
    return transcripts


if __name__ == "__main__":
    # Unwinds, so that dockerd and its cgroups are removed.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    try:
        sys.exit(main())
    except SetupError as error:
        sys.exit(str(error))
