"""Checks that the scenarios cover the endpoints in Docker's OpenAPI description."""

import re
from collections.abc import Iterator
from pathlib import Path

from session import Transcript

# Relative to the unpacked packages.
DESCRIPTION = "usr/share/gocode/src/github.com/docker/docker/api/swagger.yaml"
TAGS = {"Container", "Exec", "Image", "Network", "Volume"}


def uncovered(description: Path, transcripts: list[Transcript]) -> list[str]:
    """Lists the endpoints that lack a good or a bad request."""
    described = list(operations(description.read_text()))
    problems = [f"{description} has no {tag} endpoint" for tag in TAGS - {tag for _, tag in described}]
    # Literal paths first: /images/json is not an image.
    templates = sorted((template for template, _ in described), key=lambda it: "{" in it)
    covered = {
        (next((it for it in templates if fits(it, request)), None), is_good)
        for transcript in transcripts
        for _, request, is_good in transcript.requests
    }
    return problems + [
        f"no {'good' if is_good else 'bad'} request for {template}"
        for template, tag in described
        for is_good in (True, False)
        if tag in TAGS and (template, is_good) not in covered
    ]


def operations(description: str) -> Iterator[tuple[str, str]]:
    """Yields `METHOD /PATH` and the tag of each operation. The standard library has no YAML parser."""
    paths = re.split(r"^  (/\S+):$", description.partition("\npaths:\n")[2], flags=re.MULTILINE)
    for path, item in zip(paths[1::2], paths[2::2], strict=True):
        methods = re.split(r"^    (get|head|post|put|delete):$", item, flags=re.MULTILINE)
        for method, operation in zip(methods[1::2], methods[2::2], strict=True):
            yield f"{method.upper()} {path}", re.search(r"^      tags:\W+(\w+)", operation, re.MULTILINE)[1]


def fits(template: str, request: str) -> bool:
    return bool(re.fullmatch(re.sub(r"\{\w+\}", ".+", template), request))
