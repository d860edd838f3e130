"""Finds the differences between two transcripts, and matches them with the known ones."""

import json
import re
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from session import Transcript

ABSENT = "<absent>"
# The API's schema is open: a server may add fields to an object. These objects are maps, where an additional
# key is a difference.
MAPS = {"Labels", "Networks", "Ports", "PortBindings", "ExposedPorts", "Volumes", "Containers", "Options"}
MAPS |= {"Sysctls", "Tmpfs", "entries", "events", "by name"}
VALUE_WIDTH = 240


@dataclass(frozen=True)
class Difference:
    scenario: str
    request: str
    path: str
    dockerd: Any
    shoal: Any
    # The error messages of both, which are shown but not compared.
    messages: str = ""


def differences(expected: Transcript, actual: Transcript) -> Iterator[Difference]:
    for label, value in expected.observations.items():
        if label not in actual.observations:
            if not actual.failure:
                yield Difference(expected.scenario, label, "request", "sent", ABSENT)
            continue
        other = actual.observations[label]
        found = list(walk(value, other, ()))
        # With another status, the bodies are unrelated.
        found = [it for it in found if it[0] == ("status",)] or found
        errors = {"dockerd": expected.errors.get(label), "shoal": actual.errors.get(label)}
        messages = "; ".join(f"{name}: {error[:VALUE_WIDTH]}" for name, error in errors.items() if error)
        for path, left, right in found:
            yield Difference(expected.scenario, label, ".".join(path) or "value", left, right, messages)
    if actual.failure:
        yield Difference(expected.scenario, "the scenario", "failure", expected.failure, actual.failure)


def walk(left: Any, right: Any, path: tuple[str, ...]) -> Iterator[tuple[tuple[str, ...], Any, Any]]:
    # Go writes an empty slice or map as null or as empty, depending on how it was made.
    if (left is None and right in ([], {})) or (right is None and left in ([], {})):
        return
    if isinstance(left, dict) and isinstance(right, dict):
        for key in left | right if path and path[-1] in MAPS else left:
            yield from walk(left.get(key, ABSENT), right.get(key, ABSENT), (*path, key))
    elif isinstance(left, list) and isinstance(right, list) and is_pairwise(left, right):
        for index, pair in enumerate(zip(left, right, strict=True)):
            yield from walk(*pair, (*path, str(index)))
    elif left != right or isinstance(left, bool) != isinstance(right, bool):
        yield path, left, right


def is_pairwise(left: list, right: list) -> bool:
    return len(left) == len(right) and any(isinstance(item, dict | list) for item in left)


def report(found: list[Difference]) -> Iterator[str]:
    """Formats the differences. A field that differs in the same way in several responses is shown once."""
    groups: dict[tuple, list[Difference]] = {}
    for it in found:
        values = (json.dumps(it.dockerd), json.dumps(it.shoal))
        groups.setdefault((it.path, *values, it.request if it.path == "status" else ""), []).append(it)
    heading = ""
    for (path, left, right, _), (first, *others) in groups.items():
        if heading != (heading := f"{first.scenario}: {first.request}"):
            yield heading + (f"\n    [{first.messages}]" if first.messages else "")
        repeats = f" (and in {len(others)} more)" if others else ""
        yield f"    {path}: dockerd {left[:VALUE_WIDTH]}, shoal {right[:VALUE_WIDTH]}{repeats}"


class KnownDifferences:
    """The accepted differences. The file describes its format."""

    def __init__(self, path: Path):
        document = tomllib.loads(path.read_text())
        self.dockerd_version: str = document["dockerd"]
        self.patterns: list[str] = []
        for entry in document["difference"]:
            if not entry.get("reason"):
                raise ValueError(f"{path}: {entry} needs a reason")
            self.patterns += entry["where"]
        self.used: set[str] = set()

    def reject(self, found: list[Difference]) -> list[Difference]:
        """Returns the differences that are not known."""
        unknown = []
        for it in found:
            place = f"{it.request} -> {it.path}"
            if it.path == "status":
                place += f" {it.dockerd} {it.shoal}"
            matching = {pattern for pattern in self.patterns if matches(pattern, place)}
            self.used |= matching
            if not matching:
                unknown.append(it)
        return unknown

    def unused(self) -> list[str]:
        return [pattern for pattern in self.patterns if pattern not in self.used]


def matches(pattern: str, text: str) -> bool:
    return bool(re.fullmatch(".*".join(map(re.escape, pattern.split("*"))), text, re.DOTALL))
