"""Reads the table of steps, and finds the documented commands and routes that are not in it."""

import re
from dataclasses import dataclass
from pathlib import Path

TABLE = Path(__file__).with_name("commands.txt")
# The steps of these sections change nothing, so they can be repeated.
READS = ("reads", "api-reads", "dashboard")
# Top-level commands that are short for a subcommand of another name.
SHORT_FORMS = {"ps": "container ls", "images": "image ls", "rmi": "image rm"}


@dataclass(frozen=True, eq=False)
class Step:
    text: str
    is_read: bool
    is_timed: bool
    has_timer: bool
    # The variable that receives its output, or an empty string.
    variable: str


def read_steps() -> dict[str, list[Step]]:
    """Returns the steps of each section."""
    sections: dict[str, list[Step]] = {}
    for name, body in re.findall(r"^\[(\S+)\]$([^\0]*?)(?=^\[|\Z)", TABLE.read_text(), re.MULTILINE):
        lines = re.findall(r"^(?:([~+]) )?(\w.*?)(?: -> (\w+))?$", body, re.MULTILINE)
        sections[name] = [
            Step(text, name in READS, mark != "+", mark == "~", kept) for mark, text, kept in lines
        ]
    return sections


def untimed_commands(reference: Path, timed: list[str]) -> list[str]:
    """A short form such as `shoal stop` counts as timed with `shoal container stop`."""
    pages = "".join(page.read_text() for page in sorted(reference.glob("cli/*.md")))
    names = re.findall(r"^#+ shoal (.+)$", pages, re.MULTILINE)

    def is_timed(name: str) -> bool:
        forms = (
            SHORT_FORMS.get(name, name),
            *(f"{group} {name}" for group in ("container", "image", "system")),
        )
        return any(f"{text} ".startswith(f"shoal {form} ") for form in forms for text in timed)

    leaves = (name for name in names if not any(other.startswith(f"{name} ") for other in names))
    return sorted(name for name in leaves if not is_timed(name))


def untimed_routes(reference: Path, timed: list[str]) -> list[str]:
    """Leaves out the routes that Shoal does not support."""
    routes = re.findall(
        r"^\| `(.+?)` \| (?:yes|partly)", (reference / "docker-api.md").read_text(), re.MULTILINE
    )
    patterns = {route: re.sub(r"\{\w+\}", "[^/ ?]+", route) + "([ ?]|$)" for route in routes}
    return [
        route for route, pattern in patterns.items() if not any(re.match(pattern, text) for text in timed)
    ]
